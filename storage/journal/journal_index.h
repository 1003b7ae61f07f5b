/* journal_index.h: the journal's index files, as batch logs and Raft groups use them.
 *
 * Everything runs on the journal's loop. Only the functions for recovery block. */
#ifndef SLUICE_JOURNAL_INDEX_H
#define SLUICE_JOURNAL_INDEX_H

#include "storage/journal/batch_log.h"
#include "storage/journal/cache.h"
#include "storage/journal/index_format.h"

/* ---- recovery ---- */

struct recovered_move {
    struct journal_record record;
    struct place from, to;
};

/* The records of a group that recovery did not list one by one: seeded batches, and entries at or
 * below the snapshot that no truncate affects. All copies of a recovered_group share it. */
struct recovered_runs {
    struct index_run *runs; /* in jseq order */
    size_t n;
    struct recovered_move *moves; /* batches that were carried before the group started */
    size_t n_moves, cap_moves;
    /* The bytes of the entries from the index `preloaded_from` on. Each may be NULL. */
    void **preloaded;
    uint64_t preloaded_from;
    size_t n_preloaded;
    bool released;
};

/* Like journal_read_blocking() for one of the group's entries. The first call takes the bytes that
 * recovery has read in advance, if there are any. */
int recovered_read_entry(struct journal *j, const struct recovered_group *g,
                         const struct recovered_entry *e, void **out);
/* Like journal_read_blocking() for g->snapshot or g->group_data, but from memory if possible. */
int recovered_read_state(struct journal *j, const struct recovered_group *g,
                         const struct place *place, void **out);

/* Moves the entries of every run that reaches above `index` to g->entries, which it reallocates.
 * Blocks, and must precede the first journal_collect(). Returns 0, or -EIO with g unchanged. */
int journal_list_runs(struct journal *j, struct recovered_group *g, uint64_t index);
/* Returns the highest index of an entry in a run, or 0. */
uint64_t recovered_runs_last_index(const struct recovered_group *g);
/* Records a carried batch for a later batch_log_recover(). */
void recovered_runs_note_move(const struct recovered_group *g, const struct journal_record *r,
                              const struct place *from, const struct place *to);
/* Frees the runs and the preloaded entries once the group has started or cannot start. */
void recovered_runs_release(const struct recovered_group *g);

/* ---- replacing locators with runs ---- */

/* A run that a batch log may use in place of its locators. Valid during the callback. */
struct index_offer {
    struct index_run run;
    const uint8_t *details;
    uint64_t salt;
    bool decoded, damaged; /* set by index_offer_decode() */
};
/* Writes the run's records to out[INDEX_RUN_MAX]. Returns their number, or 0 after damage. */
size_t index_offer_decode(struct index_offer *offer, struct jf_dirent *out);

/* The owner passes the offer to the group's batch_log_fold(), if the group is open. */
typedef void (*journal_indexed_fn)(void *arg, struct index_offer *offer);
void journal_set_indexed(struct journal *j, journal_indexed_fn indexed);
/* Reports a new locator. If its segment is already indexed, the runs are offered again. */
void journal_index_note_locator(struct journal *j, uint64_t segment);

/* ---- loading runs ---- */

/* The data of a cache entry: the run's batches, with consecutive offsets. After damage to both the
 * index file and the segment, the first ones may be missing. */
struct index_locators {
    size_t n;
    struct locator v[];
};
/* Returns the run's cache entry, pinned, or NULL if it is not in memory. */
struct cache_entry *journal_index_cached(struct journal *j, const struct index_ref *ref);

struct index_load {
    struct index_ref ref;
    uint64_t group;
    /* Runs later. It receives a pin on `entry`, or NULL if the run cannot be read. */
    void (*done)(struct index_load *load, struct cache_entry *entry);
    struct index_load *next; /* the journal's own */
};
/* Loads a run from the index file, or else from the segment. `done` also runs if the journal was
 * closed in the meantime, and journal_is_closed() is then the only function that it may call. */
void journal_index_load(struct journal *j, struct index_load *load);
bool journal_is_closed(const struct journal *j);

/* Returns the memory of the run cache, the segments' summaries and the directories in memory. */
uint64_t journal_index_memory(const struct journal *j);

#endif
