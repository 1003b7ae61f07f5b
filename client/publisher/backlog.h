/* backlog.h: a FIFO queue of records, packed into large blocks to avoid an allocation per record.
 * For one thread at a time. */
#ifndef SLUICE_BACKLOG_H
#define SLUICE_BACKLOG_H

#include "client/sluice.h"
#include "proto/record_extras.h"

struct sluice_publisher_stream;

struct backlog_record {
    struct sluice_publisher_stream *stream;
    sluice_put_cb cb;
    void *user;
    uint64_t created_ns;
    uint32_t data_len;
    uint16_t key_len;
    bool has_hash, has_extras;
    struct hash128 hash;
    uint8_t bytes[]; /* the key, the data, and with has_extras a copy of the extras */
};

struct backlog_block {
    struct backlog_block *next;
    size_t len, pos, cap;
    uint8_t records[];
};

struct backlog {
    struct backlog_block *first, *last;
    size_t bytes; /* sum of backlog_cost() over the queued records */
};

/* Free list of blocks for reuse. */
struct backlog_spare {
    struct backlog_block *first;
    unsigned n;
};
void backlog_spare_free(struct backlog_spare *s);
/* moves blocks until `to` is full */
void backlog_spare_move(struct backlog_spare *to, struct backlog_spare *from);

static inline size_t backlog_cost(size_t key_len, size_t data_len, const struct batch_extras *x)
{
    return sizeof(struct backlog_record) + key_len + data_len + extras_copy_size(x);
}

/* Returns the record's extras, or NULL. */
static inline const struct batch_extras *backlog_extras(const struct backlog_record *r)
{
    return r->has_extras ? extras_copy_at(r->bytes + r->key_len + r->data_len) : NULL;
}

/* Appends a copy of a record. Returns false if out of memory. */
bool backlog_add(struct backlog *b, const struct backlog_record *head, const void *key,
                 const void *data, const struct batch_extras *x, struct backlog_spare *spare);
/* Returns the oldest record, valid until backlog_drop(), or NULL if the backlog is empty. */
struct backlog_record *backlog_first(struct backlog *b);
/* Stores pointers to up to `max` of the oldest records in `out`, in order. Returns their number,
 * which is 0 only if the backlog is empty. */
size_t backlog_oldest(struct backlog *b, struct backlog_record **out, size_t max);
/* Removes the oldest record. */
void backlog_drop(struct backlog *b, struct backlog_spare *spare);
/* Appends all records of `from` to `to`, leaving `from` empty. */
void backlog_move(struct backlog *to, struct backlog *from);

/* Returns the record as a batch_record, for producers and aggregates. The result points into r. */
static inline struct batch_record backlog_view(const struct backlog_record *r)
{
    return (struct batch_record){.key = r->bytes,
                                 .data = r->bytes + r->key_len,
                                 .key_len = r->key_len,
                                 .data_len = r->data_len,
                                 .has_hash = r->has_hash,
                                 .hash = r->hash};
}

#endif
