/* time_queue.h: keys that are due at a time, in the order of that time and then of their bytes.
 * The order is thus independent of how the queue was filled. A pair may occur several times. */
#ifndef SLUICE_QUERY_TIME_QUEUE_H
#define SLUICE_QUERY_TIME_QUEUE_H

#include "client/query/operators/key_table.h"
#include "client/query/operators/row_tree.h"

/* An empty queue has only its pool set. */
struct time_queue {
    struct row_node *root;
    struct state_pool *pool;
};

void time_queue_deinit(struct time_queue *q);
void time_queue_add(struct time_queue *q, int64_t time, const uint8_t *key, size_t len);
/* Removes a pair that is in the queue. `key` may point into that pair. */
void time_queue_remove(struct time_queue *q, int64_t time, const uint8_t *key, size_t len);
/* Returns the first time, or INT64_MAX if the queue is empty. */
int64_t time_queue_get_first_time(const struct time_queue *q);
/* Returns the first key of a queue that is not empty. Its bytes are valid until it is removed. */
struct key_probe time_queue_get_first_key(const struct time_queue *q);

/* Calls visit() once for each distinct pair, in order. The queue must not change meanwhile. */
void time_queue_visit(const struct time_queue *q,
                      void (*visit)(void *user, int64_t time, const struct key_probe *key),
                      void *user);

static inline size_t time_queue_get_size(const struct time_queue *q)
{
    return row_tree_get_size(q->root);
}

#endif
