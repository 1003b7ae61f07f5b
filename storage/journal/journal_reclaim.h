/* journal_reclaim.h: the state and the decisions of reclaiming (journal_reclaim.c). It is a part of
 * journal_impl.h. */
#ifndef SLUICE_JOURNAL_RECLAIM_H
#define SLUICE_JOURNAL_RECLAIM_H

#include "storage/journal/journal.h"
#include "storage/journal/journal_format.h"

struct segment;
struct segment_group;

/* An estimate of a segment's dead records from its groups, in bytes. */
struct dead_count {
    uint64_t removed, trimmed;
    uint64_t replaced; /* entries without records, below their groups' snapshots */
    bool expiring;     /* a group's trim point is inside the segment */
};
/* What journal_reclaim.c keeps for a segment. */
struct segment_dead {
    struct dead_count count;
    uint64_t counted_ms, trimmed_ms, removed_ms; /* the last count, and its last increases */
    uint64_t copy_from_ms;                       /* further removals are expected until then */
    uint64_t has_copies_until_ms;                /* its records count as just copied until then */
    bool has_unpacked_copies;                    /* of records that were packed */
    /* A survey reads the directory. It found `surveyed` dead bytes, with those in holes, when the
     * count's sum was `count_at_survey`. Before the first, `surveyed` is the recovered holes. */
    bool has_survey;
    uint64_t surveyed, count_at_survey;
};

struct journal_reclaim {
    bool tight;             /* the disk is full enough to reclaim space, or recently was */
    bool punching, copying; /* enough is dead for each kind of work */
    bool surveying;         /* a segment waits for a survey. Copies come after those */
    bool resting;           /* the timer runs */
    struct env_timer timer;
    uint64_t started_ms, tight_until_ms;
    uint64_t peak, peak_from_ms; /* the most reclaimable bytes since then */
    uint64_t pack_backlog;       /* bytes that packing will save in segments with recent copies */
    _Atomic uint64_t *claims, own_claims; /* journal_options.claimed_bytes, or its substitute */
    uint64_t claimed;      /* this journal's part of *claims; 0 unless a paced copy runs */
    uint64_t headroom_min; /* that copy pauses here */
};

int reclaim_open(struct journal *j);
void reclaim_close(struct journal *j);
void reclaim_count_group(struct dead_count *count, const struct segment_group *g,
                         const struct journal_needs *needs);
void reclaim_note_count(struct segment *s, const struct dead_count *count);
/* Updates the state and the reclaimable bytes from the counts. May seal the active segment. */
void reclaim_update(struct journal *j);
/* Returns the segment that should be surveyed for holes now, or NULL. */
struct segment *reclaim_choose_survey(const struct journal *j);
/* Records a survey's dead bytes and possible holes. Returns true if those are worth punching. */
bool reclaim_note_survey(struct segment *s, uint64_t dead, uint64_t holes);
bool reclaim_wants_copy(const struct journal *j, const struct segment *s);
/* Returns true if even a half-dead segment should wait, for more deaths or for holes. */
bool reclaim_defers_copy(const struct journal *j, const struct segment *s);
/* Counts the dead bytes in the segment's directory. Returns false if they justify no copy. */
bool reclaim_confirm_copy(struct journal *j, struct segment *s, const struct jf_dirent *dir,
                          size_t n);
/* Sorts the part of a directory that has the entry `next`, by group. A group's copies then follow
 * each other, so that holes can free them later. Returns the end of that part. */
size_t reclaim_sort_part(struct jf_dirent *dir, size_t n, size_t next);
/* Claims the space for a paced copy until reclaim_end_copy(). Returns false if it does not fit. */
bool reclaim_begin_copy(struct journal *j, const struct segment *s);
/* Returns false if the paced copy must pause, because puts need the space. */
bool reclaim_may_copy(const struct journal *j);
void reclaim_end_copy(struct journal *j);
/* Records that the active segment has received a copy of a record in `from`. */
void reclaim_note_copy(struct journal *j, const struct segment *from);
/* Schedules the next step, after one has ended. */
void reclaim_rest(struct journal *j, uint64_t rest_ns);
/* Returns the size beyond which the pool must not grow. */
uint64_t reclaim_pool_limit(const struct journal *j);

#endif
