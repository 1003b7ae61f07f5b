/* kinesis_write.h: the state for writing one translated SELECT, including its window. */
#ifndef SLUICE_QUERY_KINESIS_WRITE_H
#define SLUICE_QUERY_KINESIS_WRITE_H

#include "client/query/kinesis/kinesis_tree.h"

struct kda_writer {
    struct kda *k;
    FILE *out;
    const struct kda_select *s;
    enum kda_window { KDA_EACH, KDA_TUMBLE, KDA_STAGGER, KDA_SLIDE } window;
    int64_t us;
    const struct kda_node *time; /* for KDA_TUMBLE: the event time column; NULL to use ROWTIME */
    bool grouped;                /* each result row represents a window, whose end is its ROWTIME */
    bool in_aggregate; /* writing an expression over input rows: inside an aggregate or WHERE */
    bool unqualified;  /* write column names without a table qualifier */
    bool lenient;      /* write expressions that return NULL instead of raising errors */
    unsigned depth;
};

/* Determines the SELECT's window from its clauses, and sets w->window, us, time and grouped. */
void kda_find_window(struct kda_writer *w);
/* Returns true if the node is ROWTIME, or a column derived from it, rounded down to an interval. */
bool kda_is_time_step(const struct kda_node *n);
/* Sets the fields of a column that describe how its value, the expression n, rises with time. */
void kda_describe_time(const struct kda_node *n, struct kda_column *c);
/* Returns true if ORDER BY requests an order other than the arrival order. */
bool kda_needs_sort(const struct kda_select *s);
/* Version 2: rewrites the keys, sort keys and DISTINCT of a parsed SELECT to their basic forms. */
void kda_normalize(struct kda *k, struct kda_select *s);

/* If s joins streams and then groups, sorts or windows the rows, moves the join into a statement of
 * its own (kinesis_split.c). */
void kda_split(struct kda *k, struct kda_select *s);
/* Rewrites a LEFT or RIGHT JOIN of two streams as an inner join, and emits statements that insert
 * the unmatched rows into `into` (kinesis_outer.c). */
void kda_outer(struct kda *k, struct kda_select *s, struct kda_stream *into, const size_t *targets);
/* Version 2: converts the items of s to the columns of `into`, and emits intermediate statements
 * for what cannot be part of the window's own. Returns the last SELECT, which is still to be
 * written (kinesis_steps.c). */
struct kda_select *kda_make_steps(struct kda *k, const struct kda_select *s,
                                  const struct kda_stream *into, const size_t *targets);

/* Returns true for ROWTIME and for a STEP of it. */
bool kda_is_rowtime(const struct kda_node *n);

#endif
