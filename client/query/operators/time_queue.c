/* time_queue.c: see time_queue.h. A node has an i64 time, followed by the key. */
#include "client/query/operators/time_queue.h"

#include "client/query/db/cells.h"

struct queue_search {
    int64_t time;
    const uint8_t *key;
    size_t len;
};

static bool is_before_pair(const struct row_node *node, const void *search)
{
    const struct queue_search *s = search;
    int64_t time = (int64_t)get_u64(node->data);
    if (time != s->time) {
        return time < s->time;
    }
    const uint8_t *key = node->data + sizeof time;
    return cell_compare_bytes(key, node->len - sizeof time, s->key, s->len) < 0;
}

static size_t find_position(const struct time_queue *q, int64_t time, const uint8_t *key,
                            size_t len)
{
    return row_tree_search(q->root, is_before_pair, &(struct queue_search){time, key, len});
}

void time_queue_deinit(struct time_queue *q)
{
    row_tree_free(&q->root, q->pool);
}

void time_queue_add(struct time_queue *q, int64_t time, const uint8_t *key, size_t len)
{
    struct row_node *node = row_node_alloc(q->pool, sizeof time + len);
    put_u64(node->data, (uint64_t)time);
    if (len > 0) {
        memcpy(node->data + sizeof time, key, len);
    }
    row_tree_insert(&q->root, find_position(q, time, key, len), node);
}

void time_queue_remove(struct time_queue *q, int64_t time, const uint8_t *key, size_t len)
{
    row_node_free(q->pool, row_tree_remove(&q->root, find_position(q, time, key, len)));
}

int64_t time_queue_get_first_time(const struct time_queue *q)
{
    return q->root != NULL ? (int64_t)get_u64(row_tree_get(q->root, 0)->data) : INT64_MAX;
}

struct key_probe time_queue_get_first_key(const struct time_queue *q)
{
    const struct row_node *node = row_tree_get(q->root, 0);
    return key_probe_make(node->data + sizeof(int64_t), node->len - sizeof(int64_t));
}

void time_queue_visit(const struct time_queue *q,
                      void (*visit)(void *user, int64_t time, const struct key_probe *key),
                      void *user)
{
    struct row_iterator it;
    row_iterator_init(&it, q->root);
    for (const struct row_node *node, *last = NULL; (node = row_iterator_next(&it)) != NULL;
         last = node) {
        if (last == NULL || cell_compare_bytes(last->data, last->len, node->data, node->len) != 0) {
            const struct key_probe key =
                key_probe_make(node->data + sizeof(int64_t), node->len - sizeof(int64_t));
            visit(user, (int64_t)get_u64(node->data), &key);
        }
    }
}
