/* batch_log_impl.h: the structure of a batch log, shared by the files batch_log*.c.
 *
 * A log is an array of chunks, sorted by offset. Chunks never overlap, and holes lie only between
 * them. A chunk either has its locators in memory, or is a range of a run (index_format.h) whose
 * locators are loaded into the journal's run cache on demand. */
#ifndef SLUICE_BATCH_LOG_IMPL_H
#define SLUICE_BATCH_LOG_IMPL_H

#include "proto/base.h"
#include "storage/journal/batch_log.h"
#include "storage/journal/journal_index.h"

struct batch_chunk {
    /* Offsets. A run that was cut while it was not loaded may begin inside a batch. */
    uint64_t offset, end;
    /* Limits for the batches' times. last_ms never decreases from chunk to chunk, and a batch of a
     * run counts as no later than it. */
    uint64_t first_ms, last_ms;
    uint32_t bytes; /* an estimate for a run that was cut while it was not loaded */
    bool is_run;
    bool damaged;                 /* a single bad batch, or a run that cannot be loaded */
    bool first_exact, last_exact; /* first_ms and last_ms are the times of those batches */
    union {
        struct index_ref ref;
        struct {
            struct locator *items;
            uint32_t n, cap;
        };
    };
};

struct batch_wait;

struct batch_log {
    struct journal *journal;
    uint64_t group;
    uint64_t first, next;
    struct batch_chunk *chunks;
    size_t n, cap;
    uint64_t bytes, damaged;
    uint64_t locators_cap;       /* sum over the chunks */
    struct batch_wait *prefetch; /* the load that nobody waits for, if any */
    void (*on_damage)(void *arg);
    void *on_damage_arg;
};

/* The locators of a chunk. Their times still need chunk_view_locator(). */
struct chunk_view {
    const struct locator *v;
    size_t n;
    uint64_t last_ms;
    struct cache_entry *pin; /* NULL unless the chunk is a run */
};

/* ---- batch_log_chunks.c ---- */

/* Returns the position of the first chunk that ends after `offset`. */
size_t chunk_position(const struct batch_log *b, uint64_t offset);
/* Returns the chunk that holds `offset`, or NULL. */
struct batch_chunk *chunk_find(const struct batch_log *b, uint64_t offset);
/* Returns false for a run that is not in memory, or is damaged. */
bool chunk_view_open(const struct batch_log *b, const struct batch_chunk *c,
                     struct chunk_view *view);
void chunk_view_close(struct chunk_view *view);
/* Returns the position of the first locator that ends after `offset`. */
size_t chunk_view_position(const struct chunk_view *view, uint64_t offset);
struct locator chunk_view_locator(const struct chunk_view *view, size_t i);

/* Makes the offsets, times and bytes of chunk i exact. Returns false if it cannot be viewed. */
bool chunk_refresh(struct batch_log *b, size_t i);
/* Inserts a chunk at position i, and limits the times of the chunks before it. */
void chunk_insert(struct batch_log *b, size_t i, const struct batch_chunk *c);
/* Like chunk_insert(), for one batch. */
void chunk_insert_locator(struct batch_log *b, size_t i, const struct locator *l);
/* Like chunk_insert_locator(), after the last chunk. */
void chunk_append_locator(struct batch_log *b, const struct locator *l);
/* Removes the offsets [from, to), which must not divide a batch that is in memory. If the range is
 * one batch, `known` describes it. Returns the position for a chunk that replaces the range. */
size_t chunks_remove(struct batch_log *b, uint64_t from, uint64_t to, const struct locator *known);
/* Marks chunk i as damaged and notifies the log's watcher. */
void chunk_mark_damaged(struct batch_log *b, size_t i);

/* ---- batch_log_read.c ---- */

/* Starts a load for the query, unless the log already has one that nobody waits for. */
void batch_log_prefetch(struct batch_log *b, const struct batch_query *q);
void batch_log_cancel_prefetch(struct batch_log *b);

/* ---- batch_log.c ---- */

/* Searches for the first batch at or after a time. Returns false if there is none. If the result
 * is only a lower limit, *missing is the run that must be loaded; otherwise it is NULL. */
bool batch_log_search(const struct batch_log *b, uint64_t time_ms, struct locator *out,
                      const struct batch_chunk **missing);

#endif
