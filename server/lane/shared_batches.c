/* See shared_batches.h. */
#include "server/lane/shared_batches.h"

#include "proto/batch_layout.h"

static uint64_t header_id(const uint8_t *stored)
{
    return get_u32(stored + POS_HEADER_CRC);
}

static size_t allocated_size(const struct shared_batch *b)
{
    return sizeof *b + get_u32(b->stored_header + POS_TOTAL_LEN);
}

void shared_batches_init(struct shared_batches *s)
{
    *s = (struct shared_batches){0};
    TAILQ_INIT(&s->by_age);
}

struct shared_batch *shared_batches_find(struct shared_batches *s, const void *stored)
{
    struct shared_batch *found =
        ID_TABLE_FIND(&s->by_header, header_id(stored), struct shared_batch, b,
                      memcmp(b->stored_header, stored, BATCH_HEADER_SIZE) == 0);
    if (found != NULL) {
        found->references++;
    }
    return found;
}

void shared_batches_add(struct shared_batches *s, struct shared_batch *b, uint64_t now_ms)
{
    if (id_table_reserve(&s->by_header, s->by_header.n + 1)) {
        b->references++;
        b->added_ms = now_ms;
        id_table_add(&s->by_header, header_id(b->stored_header), b);
        TAILQ_INSERT_TAIL(&s->by_age, b, by_age);
        s->bytes += allocated_size(b);
    }
}

void shared_batches_evict(struct shared_batches *s, uint64_t max_bytes, uint64_t before_ms)
{
    struct shared_batch *b = TAILQ_FIRST(&s->by_age);
    while (b != NULL && (s->bytes > max_bytes || b->added_ms < before_ms)) {
        struct shared_batch *next = TAILQ_NEXT(b, by_age);
        TAILQ_REMOVE(&s->by_age, b, by_age);
        id_table_remove(&s->by_header, header_id(b->stored_header), b);
        s->bytes -= allocated_size(b);
        shared_batch_release(b);
        b = next;
    }
    if (b == NULL) {
        id_table_deinit(&s->by_header);
    }
}

struct shared_batch *shared_batch_create(const void *stored, size_t len)
{
    struct shared_batch *b = malloc(sizeof *b + len);
    if (b != NULL) {
        b->references = 1;
        memcpy(b->stored_header, stored, BATCH_HEADER_SIZE);
    }
    return b;
}

void shared_batch_release(struct shared_batch *b)
{
    if (b != NULL && --b->references == 0) {
        free(b);
    }
}
