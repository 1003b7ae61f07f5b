/* The state of a compactor, shared by the files of this directory.
 *
 * A compactor is a chain of steps. Each step sends at most one request, and is repeated if that
 * fails. It runs from a timer, and only while the lane leads the shard in the compactor's term. */
#ifndef SLUICE_COMPACTOR_IMPL_H
#define SLUICE_COMPACTOR_IMPL_H

#include "server/compaction/copy_manifest.h"
#include "server/partition/partition_offsets.h"
#include "server/partition/partition_read.h"
#include "server/shard/shard.h"

/* Each batch of the copy begins with a control record, whose origin (stored_records.h) has this
 * partition. Its offset is 1 + the position of the newest manifest, or 0 if there is none. Its data
 * is that manifest if the position is its own, and otherwise empty. */
#define CONTROL_PARTITION UINT32_MAX

struct compactor;

/* Valid during one step. */
struct compactor_view {
    struct shard *shard;
    const struct map_shard *copy;
    const struct map_stream *source;
};
typedef void (*compactor_step)(struct compactor *c, const struct compactor_view *v);

struct compaction_position {
    uint32_t shard;
    uint64_t offset; /* the shard's own */
};

/* What the next pass does with one partition. */
struct compaction_goal {
    uint64_t start; /* it deletes the records below this offset */
    uint64_t end;   /* it compacts those below this one */
    uint64_t dirty; /* how many of them are not in the copy yet */
    /* If any are dirty: where they begin and end in the source. */
    struct compaction_position first_dirty, cutoff;
    bool has_current_key; /* all of the source's records, as of the compactor's settings_version */
};

struct compactor {
    struct lane *lane;
    LIST_ENTRY(compactor) others;
    uint64_t group, term;
    uint32_t shard, n_shards; /* of the copy */

    bool loaded;
    struct copy_manifest manifest;
    uint64_t manifest_end; /* 1 + the manifest's position, or 0 */
    uint64_t position;     /* where the next batch must be appended */
    bool trimmed;          /* the source has been trimmed to the manifest */
    bool waits_for_backup; /* before it trims the source */

    uint64_t copy_version;     /* of the copy's settings, when its key was last checked */
    bool copy_has_current_key; /* the whole generation, as of that version */

    /* Set by a review for its pass. The goals are numbered like the manifest's partitions. */
    struct compaction_goal *goals;
    uint32_t n_goals;
    uint64_t settings_version; /* of the source */
    uint64_t now_ms;           /* as retention sees it; 0 while the clocks are in doubt */
    bool compacts, removes_tombstones;
    struct compaction_pass *pass;
    STAILQ_HEAD(, request) trims; /* COMPACTION_TRIM requests that wait for a pass */
    unsigned n_trims;

    compactor_step step, after_confirm;
    struct env_timer timer;
    bool idle;                  /* the timer waits for the next regular review */
    uint32_t slot;              /* the goal that the step works on */
    uint32_t next_shard;        /* of that goal's partition */
    uint64_t base;              /* of that shard */
    struct partition_read read; /* its link carries all requests */
    struct kafka_offsets_query *range;
    struct map_confirm *confirm;
    unsigned retries, restarts; /* of the step, and of the whole chain, since they last succeeded */
    int code;                   /* of the last failure; 0 after a complete review or pass */
    char error[ERR_MAX];
};

struct lane_compaction {
    LIST_HEAD(, compactor) compactors;
    struct id_table by_group;
    bool has_pass; /* one at a time, to limit memory */
};

static inline struct compactor *compactor_of(struct partition_link *link)
{
    return container_of(link, struct compactor, read.link);
}

/* ---- compactor.c ---- */

/* Returns the shard's compactor, and starts it if necessary. Returns NULL unless this is the ready
 * leader of a copy whose source exists. */
struct compactor *compactor_for(struct shard *s);
/* Continues with a step, in a later turn or after a delay. */
void compactor_next(struct compactor *c, compactor_step step);
void compactor_wait(struct compactor *c, compactor_step step, uint64_t delay_ms);
/* Repeats the current step after a delay, or restarts if it keeps failing. */
void compactor_retry(struct compactor *c, const char *action, int code);
/* Abandons any pass, and starts over from the stored manifest after a growing delay. */
void compactor_restart(struct compactor *c, const char *action, int code);
/* Points the link to the partition of a goal. */
void compactor_select(struct compactor *c, uint32_t slot);
/* Queries the start of that partition. The callback must clear c->range. */
void compactor_query_start(struct compactor *c, kafka_offsets_cb cb);

/* ---- compaction_review.c ---- */

/* Trims what the manifest has replaced, and starts a pass if one is due. */
void compaction_review(struct compactor *c, const struct compactor_view *v);
/* These end a review: with a pass, or by waiting for the next review. */
void compaction_review_accept(struct compactor *c, const struct compactor_view *v);
void compaction_review_decline(struct compactor *c, const struct compactor_view *v);

/* ---- compaction_keys.c ---- */

/* Ends a review, with a pass if that would replace batches that have a previous key. */
void compaction_check_keys(struct compactor *c, const struct compactor_view *v);

/* ---- compaction_pass.c ---- */

/* Writes and commits a new generation by the goals, and continues with a review. */
void compaction_pass_start(struct compactor *c, const struct compactor_view *v);
void compaction_pass_free(struct compactor *c);

/* ---- compaction_requests.c ---- */

/* Returns how many records of the copy have offsets that no shard of the source has. */
uint64_t compaction_count_orphans(const struct compactor *c);
/* Replies to the waiting trims that are complete or have timed out, and sets goals for the rest. */
void compaction_retry_trims(struct compactor *c);
void compaction_abort_trims(struct compactor *c);

#endif
