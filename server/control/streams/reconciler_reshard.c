/* Splits and merges, one small step after another, each an entry of the controller's log. What the shards do themselves (create the children, CLOSE, OPEN) they do when
 * their maps say so; here it is only noted that they did. A new leader goes on where the log ends:
 *
 *   undecided   the children and the parents are led, and all of the children have begun -> DECIDE; not within PATIENCE_MS -> UNDO
 *   decided     a parent says that it is closed -> ENDED; a child says that it is open -> OPENED. Never back (rule F29), however long it takes
 *   target      what can begin on the way to the wanted number of shards -> BEGIN
 *   open        the shard reports too many aborted ranges -> SHARD_ROLL
 *   closed      the shard says that nothing is left that its retention keeps -> GONE */
#include "server/control/streams/streams_impl.h"

#include <stdlib.h>
#include <string.h>

#include "raft/links.h"
#include "server/control/health/node_verdicts.h"
#include "server/control/limit_messages.h"
#include "server/state/reshard_plan.h"

enum { PATIENCE_MS = 10000, DEAD_MS = 5000, IMPATIENCE_MS = 1000, BEGINS_MAX = 16 };

static void propose_step(struct controller *c, const struct map_stream *s, enum reshard_step step, uint64_t reshard, const struct map_shard *of)
{
    struct controller_entry e = {.kind = CONTROLLER_RESHARD_STEP, .step = step, .reshard = reshard};
    memcpy(e.stream_id, s->id, 16);
    if (of != NULL) {
        const struct actual_group *a = actual_group(c, of->group);
        e.shard = of->shard;
        e.offset = step == RESHARD_STEP_ENDED ? a->ended_offset : 0;
        e.time_ms = step == RESHARD_STEP_ENDED ? a->ended_ms : 0;
        e.kafka_producers = step == RESHARD_STEP_ENDED ? a->kafka_producers : 0;
    }
    reconciler_propose(c, &e);
}

/* By the log's time, so that a new leader does not begin to wait anew. That time stands still after
 * the clocks were set back, so this leader's monotonic clock limits the wait too. */
static bool out_of_patience(struct controller *c, const struct map_stream *s,
                            const struct map_reshard *x, uint64_t ms)
{
    struct actual_group *a = actual_group(c, cluster_map_shard(s, x->parents[0])->group);
    if (a != NULL && a->reshard.id != x->id) {
        a->reshard.id = x->id;
        a->reshard.noticed_ms = controller_now(c);
    }
    return controller_time(c) > x->began_ms + ms ||
           (a != NULL && controller_now(c) > a->reshard.noticed_ms + ms);
}

static bool led(const struct controller *c, const struct map_stream *s, const uint32_t *shards, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        if (!group_led(c, actual_group(c, cluster_map_shard(s, shards[i])->group))) {
            return false;
        }
    }
    return true;
}

/* A node that is down gets time to return, since the parents accept records meanwhile. A wanted
 * Kafka partition accepts none until the stream's reshards have finished. A node with a slow
 * network counts as down, because it may receive the map much later than the others. */
static bool may_go_without(struct controller *c, const struct map_stream *s,
                           const struct map_reshard *x, uint32_t node)
{
    bool stalled = node_reports(c, node) && !node_up(c, node);
    bool slow = (verdicts_faults(c, node) & CONDITION(SLOW_NETWORK)) != 0;
    bool disconnected =
        slow || stalled || (node != c->self && !links_peer_up(groups_links(c->o.groups), node));
    for (unsigned i = 0; i < s->n_partitions && disconnected; i++) {
        if (s->partitions[i].wanted) {
            return true;
        }
    }
    return node_down_ms(c, node) >= DEAD_MS ||
           ((slow || !node_up(c, node)) && out_of_patience(c, s, x, DEAD_MS));
}

/* Each member of the children has taken an entry, so its log is there. A child whose members did not all begin has less left to lose than its parent had: one disk, and
 * it would be without a quorum. */
static bool whole(struct controller *c, const struct map_stream *s, const struct map_reshard *x)
{
    for (unsigned i = 0; i < x->n_children; i++) {
        const struct map_shard *child = cluster_map_shard(s, x->children[i]);
        const struct actual_group *a = actual_group(c, child->group);
        for (unsigned k = 0; k < child->n_replicas; k++) {
            uint64_t raft_id = raft_id_make(child->replicas[k].node, child->replicas[k].generation);
            bool there = raft_id == a->leader_raft_id ||
                         may_go_without(c, s, x, child->replicas[k].node);
            for (unsigned p = 0; p < a->n_peers && !there; p++) {
                there = a->peers[p].raft_id == raft_id && a->peers[p].voter && a->peers[p].match_index > 0;
            }
            if (!there) {
                return false;
            }
        }
    }
    return true;
}

static const char *reshard_noun(const struct map_reshard *x)
{
    return x->n_parents > 1 ? "merge" : x->n_children > 1 ? "split" : "roll";
}

static void prepare(struct controller *c, const struct map_stream *s, const struct map_reshard *x)
{
    bool children = led(c, s, x->children, x->n_children);
    if (children && whole(c, s, x) && led(c, s, x->parents, x->n_parents)) {
        propose_step(c, s, RESHARD_STEP_DECIDE, x->id, NULL);
    } else if (out_of_patience(c, s, x, PATIENCE_MS)) {
        propose_step(c, s, RESHARD_STEP_UNDO, x->id, NULL);
    } else {
        reconciler_note(
            c, "stream %.40s: the %s of shard %u is waiting for the %s shards to elect leaders",
            s->name, reshard_noun(x), x->parents[0],
            children ? "old" : "new");
    }
}

static void go_forward(struct controller *c, const struct map_stream *s, const struct map_reshard *x)
{
    unsigned steps = 0;
    for (unsigned i = 0; i < x->n_parents; i++) {
        const struct map_shard *parent = cluster_map_shard(s, x->parents[i]);
        const struct actual_group *a = actual_group(c, parent->group);
        if (!parent->ended && a != NULL && a->closed) {
            propose_step(c, s, RESHARD_STEP_ENDED, x->id, parent);
            steps++;
        }
    }
    for (unsigned i = 0; i < x->n_children; i++) {
        const struct map_shard *child = cluster_map_shard(s, x->children[i]);
        const struct actual_group *a = actual_group(c, child->group);
        if (!child->opened && a != NULL && a->opened) {
            propose_step(c, s, RESHARD_STEP_OPENED, x->id, child);
            steps++;
        }
    }
    if (steps == 0) {
        reconciler_note(c,
                        "stream %.40s: the %s of shard %u is committed; closing the old shards, "
                        "then opening the new ones",
                        s->name, reshard_noun(x), x->parents[0]);
    }
    if ((c->settings->test_disable_server & SERVER_RULE_DECIDE) != 0 && out_of_patience(c, s, x, IMPATIENCE_MS)) {
        propose_step(c, s, RESHARD_STEP_UNDO, x->id, NULL);
    }
}

static void scale(struct controller *c, const struct map_stream *s)
{
    struct reshard_step_plan plan[BEGINS_MAX];
    unsigned n = reshard_plan(s, s->target, scaling_partitions_max(c, s), c->map->level, plan,
                              (unsigned)min_u64(BEGINS_MAX, RESHARDS_MAX - s->n_reshards));
    for (unsigned i = 0; i < n; i++) {
        struct controller_entry e = {.kind = CONTROLLER_RESHARD_BEGIN,
                                     .n_parents = plan[i].n_parents,
                                     .at = plan[i].at, .target = s->target};
        if (!limit_fits_shards(c, plan[i].n_parents == 1 ? CHILDREN_MAX : 1)) {
            char action[80], why[ERR_MAX];
            snprintf(action, sizeof action, "stream %.40s cannot finish resharding", s->name);
            reconciler_note(c, "%s", limit_explain_shards(c, action, why));
            return;
        }
        memcpy(e.stream_id, s->id, 16);
        memcpy(e.parents, plan[i].parents, sizeof e.parents);
        bool begun = reshard_place(c, s, &e) && reconciler_propose(c, &e);
        free(e.placement);
        if (!begun) {
            reconciler_note(
                c, "stream %.40s: resharding to %u shards will continue when enough nodes are up",
                s->name, s->target);
            return;
        }
    }
    reconciler_note(c, "stream %.40s: resharding to %u shards; it has %u now", s->name, s->target,
                    s->n_open);
}

static bool propose_roll(struct controller *c, const struct map_shard *m)
{
    struct controller_entry e = {
        .kind = CONTROLLER_SHARD_ROLL, .n_parents = 1, .parents = {m->shard}};
    memcpy(e.stream_id, m->stream->id, sizeof e.stream_id);
    bool proposed =
        limit_fits_shards(c, 1) && reshard_place(c, m->stream, &e) && reconciler_propose(c, &e);
    free(e.placement);
    bool replaced = m->shard < m->stream->replacing_below;
    if (proposed && !replaced) {
        log_info(c->o.log, "rolling a shard with many aborted transactions", "stream=%s shard=%u",
                 m->stream->name, m->shard);
    } else if (!proposed) {
        reconciler_note(c,
                        "stream %.40s: shard %u %s, and waits for a successor; that needs enough "
                        "nodes and a free shard",
                        m->stream->name, m->shard,
                        replaced ? "is being replaced" : "has many aborted transactions");
    }
    return proposed;
}

/* Aborted ranges exist only from feature level 15, which SHARD_ROLL needs too. */
static void roll_shards(struct controller *c, const struct map_stream *s)
{
    unsigned running = s->n_reshards;
    for (unsigned i = 0; i < s->n_open && running < BEGINS_MAX; i++) {
        const struct map_shard *m = s->open[i];
        const struct actual_group *a = actual_group(c, m->group);
        bool is_due = m->shard < s->replacing_below || (a != NULL && a->must_roll);
        if (is_due && m->reshard == 0 && group_led(c, a)) {
            if (!propose_roll(c, m)) {
                return;
            }
            running++;
        }
    }
}

static bool has_expired(struct controller *c, const struct map_shard *m)
{
    const struct actual_group *a = m->ended && m->reshard == 0 ? actual_group(c, m->group) : NULL;
    return a != NULL && a->expired && group_led(c, a);
}

/* The shards at the trim horizon must cover all hash keys. With unlimited retention, the horizon
 * never passes a merge, so its two parents are removed together. */
static bool waits_for_merge_partner(struct controller *c, const struct map_shard *m)
{
    const struct map_shard *child = cluster_map_shard(m->stream, m->children[0]);
    if (child == NULL || m->stream->settings.retention_hours != RETENTION_FOREVER_HOURS) {
        return false;
    }
    for (unsigned i = 0; i < child->n_parents; i++) {
        const struct map_shard *parent = cluster_map_shard(m->stream, child->parents[i]);
        if (parent != NULL && !has_expired(c, parent)) {
            return true;
        }
    }
    return false;
}

void reconcile_reshards(struct controller *c, const struct map_stream *s)
{
    if (s->status == STREAM_DELETING) {
        return;
    }
    for (unsigned i = 0; i < s->n_reshards; i++) {
        const struct map_reshard *x = &s->reshards[i];
        if (x->decided) {
            go_forward(c, s, x);
        } else {
            prepare(c, s, x);
        }
    }
    reconcile_partitions(c, s);
    if (s->target != 0) {
        scale(c, s);
    } else if (s->status == STREAM_ACTIVE) {
        roll_shards(c, s);
    }
    for (unsigned i = 0; i < s->n_shards; i++) {
        const struct map_shard *m = &s->shards[i];
        if (has_expired(c, m) && !waits_for_merge_partner(c, m)) {
            propose_step(c, s, RESHARD_STEP_GONE, 0, m);
        }
    }
}
