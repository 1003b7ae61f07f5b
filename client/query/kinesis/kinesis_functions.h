/* kinesis_functions.h: translates calls of the Kinesis dialect's functions. Each lookup returns
 * NULL if it has no function of that name. */
#ifndef SLUICE_QUERY_KINESIS_FUNCTIONS_H
#define SLUICE_QUERY_KINESIS_FUNCTIONS_H

#include "client/query/kinesis/kinesis_tree.h"

/* Translates a call of an aggregate or window function, and parses the OVER clause that follows, if
 * any. Returns NULL if `name` is not such a function. */
struct kda_node *kda_aggregate(struct kda *k, const struct kda_token *name, size_t n,
                               struct kda_node **of, bool distinct);
/* Translates a call of a log parsing function, whose result is a record. Returns NULL if `name` is
 * not such a function. */
struct kda_node *kda_parsed_log(struct kda *k, const struct kda_token *name, size_t n,
                                struct kda_node **of);
struct kda_node *kda_scalar(struct kda *k, const struct kda_token *name, size_t n,
                            struct kda_node **of);
struct kda_node *kda_cast(struct kda *k, struct kda_node *of, const struct kda_declared *to);

/* A user-defined function, from CREATE FUNCTION. */
struct kda_function {
    const char *name, *parameters[KDA_ARGUMENTS_MAX];
    struct kda_declared types[KDA_ARGUMENTS_MAX], returns;
    /* arguments of the call, set while the body is being parsed */
    struct kda_node *of[KDA_ARGUMENTS_MAX];
    size_t n, body; /* n: number of parameters; body: index of the body's first token */
    struct kda_function *next;
};

#endif
