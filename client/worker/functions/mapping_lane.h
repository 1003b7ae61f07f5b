/* mapping_lane.h: records of a shard that go to a function one batch after another. */
#ifndef SLUICE_FUNCTIONS_MAPPING_LANE_H
#define SLUICE_FUNCTIONS_MAPPING_LANE_H

#include <sys/queue.h>

#include "client/worker/functions/event.h"
#include "proto/util/err.h"

enum {
    LANE_ENDS_MAX = 20 /* halves of halves of 10,000 records are 14 */
};

struct lane_record {
    STAILQ_ENTRY(lane_record) next;
    struct sluice_consumer_record r; /* key and data are behind it */
    size_t size;                     /* in an event */
    size_t memory;
};

/* What is being done with the first records. */
enum lane_work { LANE_IDLE, LANE_CALLING, LANE_FAILING };

struct lane {
    STAILQ_HEAD(, lane_record) records;
    size_t n, size;
    uint64_t gather_ms; /* since when the next batch is gathered */

    enum lane_work work;
    const struct sluice_consumer_record **batch; /* that is under way */
    size_t n_batch;

    /* A batch that failed comes again with the same records: up to the last of these places, then up to
     * the one before it. */
    struct sluice_consumer_position ends[LANE_ENDS_MAX];
    unsigned n_ends;
    uint32_t attempts; /* that failed, of what is tried now; halving does not count */
    uint32_t invokes;
    uint32_t tries; /* in a row without progress, for the pause between them */
    uint64_t not_before_ms;
    uint64_t mark; /* this save is awaited before the next call */
    char why[ERR_MAX];
    const char *error; /* "Handled" or "Unhandled"; NULL: it answered */

    char *message; /* about the batch that is given up; NULL: none */

    struct sluice_consumer_position from; /* records before it were done by a predecessor */
    bool left; /* records from left_at on were left out: the lane had no room */
    struct sluice_consumer_position left_at;
};

static inline int position_compare(struct sluice_consumer_position a,
                                   struct sluice_consumer_position b)
{
    return a.offset != b.offset ? (a.offset < b.offset ? -1 : 1)
                                : (a.sub > b.sub) - (a.sub < b.sub);
}
static inline struct sluice_consumer_position position_of(const struct sluice_consumer_record *r)
{
    return (struct sluice_consumer_position){r->offset, r->sub};
}
static inline struct sluice_consumer_position position_after(const struct sluice_consumer_record *r)
{
    return r->sub + 1 < r->subs ? (struct sluice_consumer_position){r->offset, r->sub + 1}
                                : (struct sluice_consumer_position){r->offset + 1, 0};
}

void mapping_lane_init(struct lane *l, struct sluice_consumer_position from);
/* Copies the record. Returns the memory that it takes. */
size_t mapping_lane_add(struct lane *l, const struct sluice_consumer_record *r, size_t size);
/* What mapping_lane_add() will return. */
size_t mapping_lane_memory(const struct sluice_consumer_record *r, size_t size);
/* Before it all records of the lane are done. next: of the shard. */
struct sluice_consumer_position mapping_lane_place(const struct lane *l,
                                                   struct sluice_consumer_position next);
/* Makes a batch of the first n records. */
void mapping_lane_batch(struct lane *l, size_t n);
/* The batch has ended, and its first n records are done. Returns the memory that they took. */
size_t mapping_lane_drop(struct lane *l, size_t n, struct sluice_consumer_position next);
/* Forgets parts of failed batches that are done. */
void mapping_lane_end_parts(struct lane *l, struct sluice_consumer_position next);
/* There is no trouble any more. */
void mapping_lane_calm(struct lane *l);
/* The batch failed from its record `from` on, which the function named or not: how it is tried again. True:
 * in a smaller part, which is no attempt. */
bool mapping_lane_split(struct lane *l, size_t from, bool named, bool bisect);
/* Returns the memory that it gives back. */
size_t mapping_lane_free(struct lane *l);

#endif
