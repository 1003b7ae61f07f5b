/* restore_source_impl.h: what restore_source.c and restore_batches.c share. */
#ifndef SLUICE_RESTORE_SOURCE_IMPL_H
#define SLUICE_RESTORE_SOURCE_IMPL_H

#include "server/tiering/shard/manifest_check.h"
#include "server/tiering/shard/restore_source.h"
#include "server/tiering/shard/tail_search.h"

#define OFFSET_UNKNOWN UINT64_MAX

/* Bytes of an object that should hold the records in [from, to). */
struct batch_location {
    enum { LOCATION_PIECE, LOCATION_EXTENT, LOCATION_UNINDEXED } kind;
    char name[OBJECT_NAME_MAX];
    uint64_t position, len;
    uint64_t from, to;
    struct tail_piece piece; /* of an extent: only its reference */
};

enum restore_phase {
    READING_SECTION,
    SEARCHING_SECTION,
    CHECKING_MANIFEST,
    SEARCHING_EXTENTS,
    READING_BATCHES,
    RESTORE_COMPLETE
};

struct restore_source {
    struct shard *shard;
    struct restore_request request;
    struct shard_origin origin;
    enum restore_phase phase;
    struct restore_io io;
    struct tail_query query;
    bool searching; /* `query` has been started, and its result has not been taken */
    struct manifest_check check;
    struct shard_state state;
    bool has_items, may_have_expired, may_have_transactions;
    bool is_recovery; /* the rest of the cluster has continued, so coordinators have the outcomes */
    bool rewinds;     /* its lost offsets are reused, and records of two histories must not mix */
    bool own_objects; /* only the objects that its section names may be used */
    /* The state has nothing of the records from this offset on, and the tails were searched for
     * them. OFFSET_UNKNOWN if the section is intact. */
    uint64_t outdated_from;
    bool has_undecided; /* a transactional batch from that offset on has been read */

    struct open_transaction *aborted; /* copies of the open transactions that had records */
    size_t n_aborted;

    struct batch_location *locations; /* in the order of preference */
    size_t n_locations;
    struct shard_loss *suspects; /* missing and damaged objects, with the records that they held */
    size_t n_suspects;

    /* The records in [next, wanted) are lost. */
    uint64_t start, next, wanted;
    size_t ranges_taken;             /* of `check` */
    uint64_t searched_to;            /* the tails were searched for the records below this */
    struct offset_range lost_rounds; /* that may have copies of the last unusable location */
    struct batch_location current;   /* that is being read, if its `to` is not 0 */
    size_t position, len;            /* of its batches in io.result; `len` is 0 until verified */
    /* The result of the last peek, or NULL. */
    const uint8_t *batch;
    struct batch_header header;
    uint8_t placeholder[LOST_BATCH_SIZE];
};

/* ---- restore_source.c ---- */

/* Returns the rounds whose tails may have records with these times. */
struct offset_range restore_estimate_rounds(const struct restore_source *x, uint64_t first_ms,
                                            uint64_t last_ms);
/* Starts x->query, which has its wanted records. */
void restore_search_start(struct restore_source *x, struct offset_range rounds);
/* Returns false while the query runs. Otherwise it adds the runs that were found as locations. */
bool restore_search_take(struct restore_source *x);

/* ---- restore_batches.c ---- */

void restore_add_location(struct restore_source *x, const struct batch_location *location);
void restore_add_suspect(struct restore_source *x, const struct shard_loss *suspect);
/* Records that [from, to) is lost, and names the objects that held these records. */
void restore_add_loss(struct restore_source *x, uint64_t from, uint64_t to,
                      enum loss_outcome outcome);
/* Works toward the next batch, which it puts into x->batch. Returns false if it has to wait. */
bool restore_batches_step(struct restore_source *x);

#endif
