#include "client/worker/functions/mapping_group.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/record_extras.h"

void key_group_init(struct key_group *l, struct sluice_consumer_position from)
{
    *l = (struct key_group){.from = from};
    STAILQ_INIT(&l->records);
}

/* A record needs memory for its own copy and for its share of the event. */
size_t key_group_record_memory(const struct sluice_consumer_record *r, size_t size)
{
    return sizeof(struct group_record) + r->key_len + r->data_len + extras_copy_size(r->extras) +
           size;
}

size_t key_group_add(struct key_group *l, const struct sluice_consumer_record *r, size_t size)
{
    struct group_record *one =
        xmalloc(sizeof *one + r->key_len + r->data_len + extras_copy_size(r->extras));
    uint8_t *key = (uint8_t *)(one + 1), *data = key + r->key_len;
    *one = (struct group_record){.r = *r, .size = size, .memory = key_group_record_memory(r, size)};
    if (r->key_len > 0) {
        memcpy(key, r->key, r->key_len);
    }
    if (r->data_len > 0) {
        memcpy(data, r->data, r->data_len);
    }
    one->r.key = key;
    one->r.data = data;
    one->r.extras = extras_copy(r->extras, data + r->data_len);
    STAILQ_INSERT_TAIL(&l->records, one, next);
    l->last = one;
    l->n++;
    l->size += size;
    return one->memory;
}

struct sluice_consumer_position key_group_position(const struct key_group *l,
                                                   struct sluice_consumer_position next)
{
    const struct group_record *first = STAILQ_FIRST(&l->records);
    return first != NULL                         ? position_of(&first->r)
           : l->left                             ? l->skipped_at
           : position_compare(l->from, next) > 0 ? l->from
                                                 : next;
}

void key_group_make_batch(struct key_group *l, size_t n)
{
    sluice_assert(l->batch == NULL && n <= l->n);
    l->batch = xmalloc((n + 1) * sizeof *l->batch);
    const struct group_record *one = STAILQ_FIRST(&l->records);
    for (l->n_batch = 0; l->n_batch < n; one = STAILQ_NEXT(one, next)) {
        l->batch[l->n_batch++] = &one->r;
    }
}

/* Nested parts of a bisected batch may share an end position, so several can be popped at once. */
void key_group_prune_ends(struct key_group *l, struct sluice_consumer_position next)
{
    struct sluice_consumer_position position = key_group_position(l, next);
    while (l->n_ends > 0 && position_compare(position, l->ends[l->n_ends - 1]) >= 0) {
        l->n_ends--;
        l->attempts = l->invokes = 0;
    }
}

size_t key_group_drop(struct key_group *l, size_t n, struct sluice_consumer_position next)
{
    size_t memory = 0;
    free(l->batch);
    l->batch = NULL;
    l->n_batch = 0;
    for (size_t i = 0; i < n; i++) {
        struct group_record *one = STAILQ_FIRST(&l->records);
        STAILQ_REMOVE_HEAD(&l->records, next);
        l->n--;
        l->size -= one->size;
        memory += one->memory;
        free(one);
    }
    if (n > 0) {
        l->attempts = l->invokes = 0;
        key_group_prune_ends(l, next);
        key_group_clear_error(l);
    }
    return memory;
}

void key_group_clear_error(struct key_group *l)
{
    l->tries = 0;
    l->not_before_ms = 0;
    l->err[0] = '\0';
    l->error = NULL;
    l->first_failed = false;
}

bool key_group_split(struct key_group *l, size_t from, bool named, bool bisect)
{
    size_t n = l->n_batch - from;
    if (l->n_ends == 0) {
        l->ends[l->n_ends++] = position_after(l->batch[l->n_batch - 1]);
    }
    if (!bisect || n < 2 || l->n_ends == GROUP_ENDS_MAX) {
        return false;
    }
    size_t part = named ? 1 : n / 2;
    l->ends[l->n_ends++] = position_after(l->batch[from + part - 1]);
    return true;
}

size_t key_group_free(struct key_group *l)
{
    size_t memory = key_group_drop(l, l->n, (struct sluice_consumer_position){0});
    free(l->message);
    l->message = NULL;
    return memory;
}
