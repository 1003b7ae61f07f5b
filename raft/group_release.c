/* See group_release.h.
 *
 * libraft keeps at least one entry behind a snapshot. For an idle group that is its last batch, and
 * a few such batches could fill a lane's log memory for good. The entry is never sent, because the
 * term of its predecessor is unknown: a follower that needs it receives the snapshot. */
#include "raft/group_release.h"

#include "group_impl.h"

/* Returns true if the journal, a link or libraft may hold a pointer to an entry. */
static bool may_lend_entries(const struct group *g)
{
    return g->depth > 0 || g->busy > 0 || g->n_sent > 0 || g->put != NULL ||
           !STAILQ_EMPTY(&g->ops) || !STAILQ_EMPTY(&g->held);
}

void group_release_oldest(struct group *g)
{
    const struct raft_log *log = &g->raft.log;
    uint64_t index = g->log.first;
    const struct slot *slot = group_log_at(&g->log, index);
    if (!g->started || g->state != GROUP_RUNNING || slot == NULL || may_lend_entries(g) ||
        index == 1 || index != log->offset + 1 || index > log->snapshot.last_index) {
        return;
    }
    struct raft_entry *e = &log->entries[log->front];
    if (e->type == RAFT_COMMAND && e->batch == NULL && e->buf.len > GROUP_SHARE_MIN) {
        raft_free(e->buf.base);
        e->buf = (struct raft_buffer){0};
        g->gs->log_bytes -= slot->bytes - g->log.base_bytes;
        g->log.base_bytes = slot->bytes;
    }
}
