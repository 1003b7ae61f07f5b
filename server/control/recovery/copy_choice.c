/* See copy_choice.h. */
#include "server/control/recovery/copy_choice.h"

#include "proto/base.h"
#include "raft/group.h"

/* The new term passes those of the elections that no survivor has seen. */
enum { TERM_JUMP = 1 << 20 };

static bool is_older(uint64_t term, uint64_t index, uint64_t other_term, uint64_t other_index)
{
    return term != other_term ? term < other_term : index < other_index;
}

static bool would_vote_for(const struct shard_evidence *e, uint64_t raft_id,
                           const Sluice__ReplicaCopy *candidate)
{
    for (unsigned i = 0; i < e->shard->n_replicas; i++) {
        const Sluice__ReplicaCopy *c = e->copies[i];
        if (c != NULL && c->raft_id == raft_id) {
            return !c->damaged && !c->installing &&
                   !is_older(candidate->last_term, candidate->last_index, c->last_term,
                             c->last_index);
        }
    }
    return false;
}

/* The replica's own configuration decides that, which may differ from the map (V2). */
static bool can_be_elected(const struct shard_evidence *e, const Sluice__ReplicaCopy *c)
{
    size_t votes = 0;
    bool is_voter = false;
    for (size_t i = 0; i < c->n_voters; i++) {
        is_voter |= c->voters[i] == c->raft_id;
        votes += would_vote_for(e, c->voters[i], c);
    }
    return is_voter && 2 * votes > c->n_voters;
}

static bool survivors_can_elect(const struct shard_evidence *e)
{
    for (unsigned i = 0; i < e->shard->n_replicas; i++) {
        if (e->copies[i] != NULL && can_be_elected(e, e->copies[i])) {
            return true;
        }
    }
    return false;
}

/* Only a restart shows how much of an installing replica's log is void, so all of it counts. */
static bool ends_before(const Sluice__ReplicaCopy *c, uint64_t term, uint64_t index)
{
    return c->installing ? is_older(c->last_term, c->last_index, term, index)
                         : is_older(c->kept_term, c->kept_index, term, index);
}

static bool precedes(const Sluice__ReplicaCopy *a, const Sluice__ReplicaCopy *b)
{
    return b->installing ? ends_before(a, b->last_term, b->last_index)
                         : ends_before(a, b->kept_term, b->kept_index);
}

/* A copy that has not opened has nothing to keep. */
static const Sluice__ReplicaCopy *find_newest(const struct shard_evidence *e)
{
    const Sluice__ReplicaCopy *newest = NULL;
    for (unsigned i = 0; i < e->shard->n_replicas; i++) {
        const Sluice__ReplicaCopy *c = e->copies[i];
        bool has_log = c != NULL && (c->installing ? c->last_index > 1 : c->opened);
        if (has_log && (newest == NULL || precedes(newest, c) ||
                        (!precedes(c, newest) && newest->installing))) {
            newest = c;
        }
    }
    return newest;
}

/* A section has all entries that were committed in its leader's term and before, up to its index.
 * A log that is at least as new by Raft's rule therefore has all of the section (V4). */
static bool backup_is_newer(const struct backup_entry *b, const Sluice__ReplicaCopy *c)
{
    return c == NULL || ends_before(c, b->term, b->index);
}

/* Another survivor may keep its log if the source has all that it knows to be committed. */
static bool may_keep_log(const Sluice__ReplicaCopy *c, const Sluice__ReplicaCopy *source)
{
    return c != NULL && !c->damaged && !c->installing && c->commit_index <= source->kept_index &&
           (c->kept_term == source->kept_term || c->commit_index <= source->commit_index);
}

/* Such a voter has every committed entry, even if a joining replica's log is longer. */
static bool is_one_of_two(const Sluice__ReplicaCopy *c, const struct map_replica *r)
{
    return c != NULL && c->n_voters == 2 && !r->joining && !r->leaving && !r->doubtful;
}

static void choose_replica(const struct shard_evidence *e, const struct backup_entry *backup,
                           struct copy_choice *out)
{
    const Sluice__ReplicaCopy *source = out->newest;
    struct shard_recovery *r = &out->recovery;
    r->node = raft_id_node(source->raft_id);
    r->generation = (uint32_t)source->raft_id;
    r->index = source->kept_index;
    r->end = source->next_offset;
    r->last_ms = source->log_time_ms;
    r->confirmed = max_u64(source->confirmed_offset, backup != NULL ? backup->end : 0);
    if (source->kept_term == e->reported.term) {
        r->confirmed = max_u64(r->confirmed, e->reported.next);
    }
    bool has_known_end = source->closed && e->shard->ended && r->end == e->shard->ended_offset;
    r->confirmed = has_known_end ? r->end : min_u64(r->confirmed, r->end);
    r->term = max_u64(e->reported.term, e->shard->recovery.term);
    for (unsigned i = 0; i < e->shard->n_replicas; i++) {
        r->term = max_u64(r->term, e->copies[i] != NULL ? e->copies[i]->current_term : 0);
        out->kept_replicas |= (uint32_t)may_keep_log(e->copies[i], source) << i;
        out->is_one_of_two |= is_one_of_two(e->copies[i], &e->shard->replicas[i]);
    }
    r->term += TERM_JUMP;
}

static void choose_section(struct tail_place section, uint64_t end, uint64_t captured_ms,
                           struct copy_choice *out)
{
    out->section = section;
    out->recovery.end = out->recovery.confirmed = end;
    out->recovery.last_ms = captured_ms;
}

struct copy_choice copy_choose(const struct shard_evidence *e)
{
    const struct map_shard *m = e->shard;
    struct copy_choice out = {.verdict = COPY_CHOSEN};
    for (unsigned i = 0; i < m->n_replicas; i++) {
        const Sluice__ReplicaCopy *c = e->copies[i];
        if (c != NULL && c->busy) {
            return (struct copy_choice){.verdict = COPY_UNSETTLED, .node = m->replicas[i].node};
        }
        out.may_improve |= c != NULL && (c->damaged || c->installing);
        out.damaged_node = c != NULL && c->damaged ? m->replicas[i].node : out.damaged_node;
    }
    if (survivors_can_elect(e)) {
        return (struct copy_choice){.verdict = COPY_CAN_ELECT};
    }
    const struct backup_entry *backup =
        e->backup != NULL && e->backup->group == m->group && e->backup->section.len > 0 ? e->backup
                                                                                        : NULL;
    out.newest = find_newest(e);
    out.recovery.first = backup != NULL ? backup->first : 0;
    if (e->reported.term >= m->recovery.term) { /* otherwise its offsets may have been reused */
        out.recovery.first = max_u64(out.recovery.first, e->reported.first);
        out.recovery.known_end = e->reported.next;
    }
    if (backup != NULL && backup_is_newer(backup, out.newest)) {
        choose_section(backup->section, backup->end, backup->captured_ms, &out);
    } else if (out.newest != NULL && out.newest->installing) {
        out.verdict = COPY_NEEDS_RESTART;
        out.node = raft_id_node(out.newest->raft_id);
    } else if (out.newest != NULL) {
        choose_replica(e, backup, &out);
    } else if (m->origin.restored && m->origin.section.len > 0) {
        choose_section(m->origin.section, m->origin.end, m->origin.captured_ms, &out);
    }
    return out;
}
