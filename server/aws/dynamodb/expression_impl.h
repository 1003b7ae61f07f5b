/* expression_impl.h: private declarations of the files that implement expression.h. */
#ifndef SLUICE_DYNAMODB_EXPRESSION_IMPL_H
#define SLUICE_DYNAMODB_EXPRESSION_IMPL_H

#include "server/aws/dynamodb/expression.h"

enum {
    EXPRESSION_MAX = 4096, /* bytes */
    EXPRESSION_OPERATORS_MAX = 300,
    EXPRESSION_IN_MAX = 100,
    EXPRESSION_INDEX_SIZE = 24 /* a list index as a key of a selection */
};

/* After the first error, the parsers consume no more input and return incomplete trees. */
struct expression_compiler {
    struct dynamodb_expressions *all;
    json_t *input;
    const char *parameter; /* the member of `input` that is being compiled */
    const char *at;        /* the rest of the expression */
    unsigned depth, n_operators;
    bool in_update, failed;
    char *err;
};

void expression_fail(struct expression_compiler *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Returns a new node, which takes ownership of `json` (may be NULL). */
struct dynamodb_expression *expression_new(struct expression_compiler *c, enum expression_kind kind,
                                           json_t *json);
/* Returns a new node with its first argument. */
struct dynamodb_expression *expression_wrap(struct expression_compiler *c,
                                            enum expression_kind kind,
                                            struct dynamodb_expression *first);
void expression_append(struct dynamodb_expression *e, struct dynamodb_expression *argument);
/* Checks the number and types of an operator's arguments. Returns `e`. */
struct dynamodb_expression *expression_check(struct expression_compiler *c,
                                             struct dynamodb_expression *e);
/* Adds a path or an action to a selection, unless it overlaps with an earlier one. */
void expression_select(struct expression_compiler *c, struct dynamodb_expression *selection,
                       struct dynamodb_expression *e);

/* expression_parse.c: these parse c->at up to the first token that does not continue the rule. */
struct dynamodb_expression *expression_parse_condition(struct expression_compiler *c);
struct dynamodb_expression *expression_parse_update(struct expression_compiler *c);
struct dynamodb_expression *expression_parse_projection(struct expression_compiler *c);
void expression_parse_end(struct expression_compiler *c);

/* expression_legacy.c: these compile the member c->parameter. */
struct dynamodb_expression *expression_legacy_condition(struct expression_compiler *c);
struct dynamodb_expression *expression_legacy_update(struct expression_compiler *c);
struct dynamodb_expression *expression_legacy_projection(struct expression_compiler *c);

/* Evaluates a PATH, VALUE or SIZE. Returns a new reference, or NULL if there is no such value. */
json_t *expression_operand(const struct dynamodb_expression *e, const json_t *item);

#endif
