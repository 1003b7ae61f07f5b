/* See replica_inspect.h. The request visits the lanes in turn, and each adds its part. */
#include "server/node/replica_inspect.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/node/node_impl.h"
#include "server/node/replica_names.h"
#include "server/shard/shard_recovery.h"

struct inspection_query {
    Sluice__ReplicaQuery m;
    const struct lane *lane;
};

struct inspection {
    struct node_shared *node;
    uint32_t lost_nodes[NODES_MAX];
    size_t n_lost_nodes;
    Sluice__ReplicaInspectReply *reply;
    bool is_stopping;
    inspect_done done;
    void *arg;
    size_t n_queries;
    struct inspection_query queries[];
};

static void describe_log(struct shard *s, const struct map_shard *m, const Sluice__ReplicaQuery *q,
                         Sluice__ReplicaCopy *out)
{
    struct shard_state state;
    const struct group_log_end superseded = {.term = q->void_term, .index = q->void_index};
    const struct group_log_end kept = shard_recovery_predict(s, m, superseded, &state);
    out->commit_index = group_commit_index(s->group);
    out->voters = xcalloc(REPLICAS_MAX + 2, sizeof *out->voters);
    out->n_voters = group_list_voters(s->group, out->voters, REPLICAS_MAX + 2);
    out->kept_term = kept.term;
    out->kept_index = kept.index;
    out->opened = state.opened;
    out->closed = state.closed;
    out->next_offset = state.next;
    out->log_time_ms = state.time_ms;
    out->confirmed_offset = s->state.next;
    if (q->with_names) {
        replica_names_collect(m->stream, &state, out);
    }
    shard_state_deinit(&state);
}

/* Returns false only if the node certainly has no log under the Raft id. The leader gives such a
 * replica up, so whatever is uncertain counts as busy. */
static bool describe_replica(struct lane *l, const Sluice__ReplicaQuery *q,
                             Sluice__ReplicaCopy *out)
{
    const struct map_shard *m = cluster_map_shard_by_group(l->map, q->group);
    const struct map_replica *own =
        m != NULL ? cluster_map_replica(m, l->node->identity.node_id) : NULL;
    struct shard *s = shard_find(l, q->group);
    uint64_t index;
    out->busy = true;
    if (own == NULL || raft_id_make(own->node, own->generation) != q->raft_id ||
        lane_for_group(l, q->group) != l) {
        return true;
    }
    if (s == NULL) {
        const struct lane_past *past = id_table_get(&l->newest_past, q->group);
        return !own->leaving && (past == NULL || past->raft_id < q->raft_id);
    }
    if (s->phase != SHARD_RUNNING || s->raft_id != q->raft_id || shard_recovery_is_due(s)) {
        return true;
    }
    out->damaged = group_damage(s->group, &index) != GROUP_SOUND;
    out->installing = group_is_installing(s->group) && group_leader(s->group) == 0;
    out->busy = !out->damaged && !out->installing && !group_is_at_rest(s->group);
    if (!out->busy && !out->damaged) {
        const struct group_log_end last = group_own_log_end(s->group);
        out->current_term = group_term(s->group);
        out->last_term = last.term;
        out->last_index = last.index;
        if (!out->installing) {
            describe_log(s, m, q, out);
        }
    }
    return true;
}

static void note_contacts(struct lane *l, struct inspection *x)
{
    Sluice__ReplicaInspectReply *r = x->reply;
    for (size_t i = 0; i < x->n_lost_nodes && r->n_contacts == 0; i++) {
        if (links_peer_up(groups_links(l->groups), x->lost_nodes[i])) {
            r->contacts[r->n_contacts++] = x->lost_nodes[i];
        }
    }
}

static void finish_inspection(struct lane *zero, void *arg)
{
    (void)zero;
    struct inspection *x = arg;
    x->done(x->arg, x->is_stopping ? NULL : x->reply);
    sluice__replica_inspect_reply__free_unpacked(x->reply, NULL);
    free(x);
}

static void inspect_lane(struct lane *l, void *arg)
{
    struct inspection *x = arg;
    Sluice__ReplicaInspectReply *r = x->reply;
    x->is_stopping = !l->serving || l->stopping || l->closing || l->map == NULL;
    if (!x->is_stopping) {
        r->map_version = min_u64(r->map_version, l->map->version);
        note_contacts(l, x);
    }
    for (size_t i = 0; i < x->n_queries && !x->is_stopping; i++) {
        Sluice__ReplicaCopy copy = SLUICE__REPLICA_COPY__INIT;
        copy.group = x->queries[i].m.group;
        copy.raft_id = x->queries[i].m.raft_id;
        if (x->queries[i].lane == l && describe_replica(l, &x->queries[i].m, &copy)) {
            r->copies[r->n_copies++] = memcpy(xmalloc(sizeof copy), &copy, sizeof copy);
        }
    }
    if (x->is_stopping || l->number + 1 == x->node->n_lanes) {
        lane_run(x->node->lanes[0], finish_inspection, x);
    } else {
        lane_run(x->node->lanes[l->number + 1], inspect_lane, x);
    }
}

void node_inspect_replicas(void *node, const Sluice__ReplicaInspect *m, inspect_done done,
                           void *arg)
{
    struct node_shared *shared = &((struct node *)node)->shared;
    struct inspection *x = xcalloc(1, sizeof *x + m->n_replicas * sizeof x->queries[0]);
    x->node = shared;
    x->done = done;
    x->arg = arg;
    for (; x->n_lost_nodes < min_u64(m->n_lost_nodes, NODES_MAX); x->n_lost_nodes++) {
        x->lost_nodes[x->n_lost_nodes] = m->lost_nodes[x->n_lost_nodes];
    }
    for (; x->n_queries < m->n_replicas; x->n_queries++) {
        const Sluice__ReplicaQuery *q = m->replicas[x->n_queries];
        x->queries[x->n_queries] =
            (struct inspection_query){.m = *q, .lane = lane_for_group(shared->lanes[0], q->group)};
    }
    x->reply = xmalloc(sizeof *x->reply);
    sluice__replica_inspect_reply__init(x->reply);
    x->reply->map_version = UINT64_MAX;
    x->reply->contacts = xcalloc(1, sizeof *x->reply->contacts);
    x->reply->copies = xcalloc(m->n_replicas + 1, sizeof(void *));
    lane_run(shared->lanes[0], inspect_lane, x);
}
