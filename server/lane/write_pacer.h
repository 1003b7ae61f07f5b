/* write_pacer.h: keeps a lane's queue of uncommitted batches short while several users write.
 *
 * A put waits for every batch before it in the journal and on the links. The pool raft_log_bytes
 * therefore shrinks to a window, so that a heavy user's batches wait outside. See README.md. */
#ifndef SLUICE_WRITE_PACER_H
#define SLUICE_WRITE_PACER_H

#include "proto/util/fair_pool.h"

enum { WRITE_WINDOW_MIN = 256 << 10 };

struct lane;

struct write_pacer {
    uint64_t window_max;            /* the memory for uncommitted batches */
    uint64_t committed;             /* users' bytes since the last tick */
    uint64_t refusals;              /* of the pool, at that tick */
    const struct fair_share *share; /* of the last put since that tick; only compared */
    uint64_t writer;                /* a hash of the last user who wrote on this node */
    uint64_t writer_until_ms;       /* when that user is forgotten */
    uint64_t shared_until_ms;       /* until then, the node has more than one writer */
    uint64_t announced_ms[2];       /* when the other lanes learned of one writer, and of several */
};

/* Call when a put is proposed whose share of raft_log_bytes differs from write_pacer.share. */
void write_pacer_note_writer(struct lane *l, const struct fair_share *share);
/* Returns true if a user other than the tenant has recently written to a leader on this node. */
bool write_pacer_has_other_writer(const struct lane *l, const struct tenant *tenant);
/* Adapts the window. The lane was busy for `busy_ns` of the `elapsed_ns` since the last tick. */
void write_pacer_tick(struct lane *l, uint64_t elapsed_ns, uint64_t busy_ns);

#endif
