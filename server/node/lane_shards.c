/* lane_shards.c: which replicas run on a lane: those its journal holds, at start; then what the cluster map says.
 *
 * A replica is created as a first member only if the map says that it belongs to the first configuration, nothing was ever replaced in the group, and this disk never knew it
 * (F5). Everything else joins under the generation that the controller gave it, or is not opened. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/kafka/front.h"
#include "server/node/node_impl.h"
#include "server/shard/shard.h"
#include "server/shard/shard_walks.h"

static struct lane_past *lane_past_add(struct lane *l, uint64_t group, uint64_t raft_id, bool lost)
{
    struct lane_past *p = xcalloc(1, sizeof *p);
    *p = (struct lane_past){ .next = l->past, .group = group, .raft_id = raft_id, .lost = lost };
    l->past = p;
    l->has_lost |= lost;
    const struct lane_past *newest = id_table_get(&l->newest_past, group);
    if (newest == NULL || newest->raft_id <= raft_id) {
        id_table_put(&l->newest_past, group, p);
    }
    return p;
}

void lane_take_past(struct lane *l, uint64_t group, uint64_t raft_id) { lane_past_add(l, group, raft_id, false); }

void lane_open_recovered(struct lane *l)
{
    unsigned n = 0;
    for (size_t i = 0; i < l->recovered->n_groups; i++) {
        const struct recovered_group *g = &l->recovered->groups[i];
        if (g->group == CONTROLLER_GROUP || g->group == 0) {
            continue;
        }
        if (g->removed) {
            groups_set_removed(l->groups, g->group);
        }
        if (g->removed || g->lost || g->raft_id == 0) {
            bool lost = g->lost || (g->raft_id == 0 && !g->removed); /* without its first record nobody knows whose votes these are */
            lane_past_add(l, g->group, g->raft_id, lost);
            if (lost && !g->removed) {
                log_error(&l->log, "replica lost because of damage; it will be rebuilt",
                          "group=%llu generation=%u", (unsigned long long)g->group,
                          (uint32_t)g->raft_id);
            }
            continue;
        }
        struct shard_open_options o = { .group = g->group, .raft_id = g->raft_id, .recovered = g };
        struct shard *s;
        int rc = shard_open(l, &o, &s);
        if (rc == -EIO || rc == ENV_EXIT_DAMAGE) {
            /* Part of its Raft log is damaged: it must not vote with what is left. */
            log_error(&l->log, "replica damaged; it will be rebuilt", "group=%llu code=%d",
                      (unsigned long long)g->group, rc);
            lane_past_add(l, g->group, g->raft_id, true);
            continue;
        }
        if (rc != 0) {
            log_error(&l->log, "cannot open a replica", "group=%llu code=%d", (unsigned long long)g->group, rc);
            env_fatal(l->env, rc > 0 ? rc : ENV_EXIT_DAMAGE, "cannot open a replica");
            return;
        }
        n++;
    }
    if (n > 0) {
        log_info(&l->log, "replicas recovered", "lane=%u replicas=%u", l->number, n);
    }
}

/* ---- what should be here ---- */

/* False for a first member that comes late, when another one was replaced already: the first configuration is not known any more. It gets the log from the others.
 * Its id is as good as new: it has neither voted nor acknowledged anything. */
static bool first_creation(const struct map_shard *m, const struct map_replica *mine)
{
    if (!mine->first || mine->leaving || mine->joining || m->generation > 1) {
        return false;
    }
    for (unsigned i = 0; i < m->n_replicas; i++) {
        if (!m->replicas[i].first || m->replicas[i].leaving || m->replicas[i].joining) {
            return false;
        }
    }
    return true;
}

/* Returns true if a replica that the journal does not know may have been here under this id (F5).
 * Damage may have taken all its records (F6), or the map is from before the node's start, and the
 * shard has been deleted and forgotten since (lane_forget.c). */
static bool perhaps_forgotten(const struct lane *l, const struct map_shard *m)
{
    return l->new_groups == 0 || (l->gaps && m->group < l->new_groups);
}

static void open_wanted(struct lane *l, const struct map_shard *m, const struct map_replica *mine, bool late)
{
    uint32_t self = l->node->identity.node_id;
    uint64_t raft_id = raft_id_make(self, mine->generation);
    struct lane_past *past = id_table_get(&l->newest_past, m->group);
    if (past == NULL && perhaps_forgotten(l, m)) {
        if (l->new_groups != 0) {
            log_error(&l->log, "replica possibly lost because of damage; it will be rebuilt",
                      "group=%llu generation=%u", (unsigned long long)m->group, mine->generation);
            lane_past_add(l, m->group, raft_id, true)->pinned = true;
            lane_send_status_soon(l);
        }
        return;
    }
    if (past != NULL && past->lost && !past->pinned) {
        /* What the damage took may have been the record of a newer life than the newest one that can still be read: so no generation that the map knew
         * when this node came back is ever used again (F5). */
        past->pinned = true;
        past->raft_id = max_u64(past->raft_id, raft_id);
        lane_send_status_soon(l);
    }
    if (past != NULL && past->raft_id >= raft_id) {
        return; /* this very life of the replica ended here: only a newer generation may come */
    }
    struct shard_open_options o = { .group = m->group, .raft_id = raft_id };
    struct group_member members[REPLICAS_MAX];
    if (past == NULL && first_creation(m, mine)) {
        for (unsigned i = 0; i < m->n_replicas; i++) {
            members[i] = (struct group_member){ .raft_id = raft_id_make(m->replicas[i].node, m->replicas[i].generation), .voter = true };
        }
        o.members = members;
        o.n_members = m->n_replicas;
        o.prefer_leader = m->preferred_leader == self;
    }
    struct shard *s;
    int rc = shard_open(l, &o, &s);
    if (rc != 0) {
        log_error(&l->log, "cannot create a replica", "group=%llu code=%d", (unsigned long long)m->group, rc);
        env_fatal(l->env, rc > 0 ? rc : ENV_EXIT_MEMORY, "cannot create a replica");
        return;
    }
    s->late = late && past == NULL;
    if (map_stream_hidden(m->stream)) {
        shard_mark_internal(s);
    }
    log_info(&l->log, "replica opened", "group=%llu generation=%u first=%d shard=%u stream=%s", (unsigned long long)m->group, mine->generation, o.members != NULL, m->shard,
             m->stream->name);
}

void lane_open_if_wanted(struct lane *l, const struct map_shard *m, bool late)
{
    const struct map_replica *mine = cluster_map_replica(m, l->node->identity.node_id);
    if (mine != NULL && !mine->leaving && !l->closing && !l->stopping && lane_for_group(l, m->group) == l && shard_find(l, m->group) == NULL) {
        open_wanted(l, m, mine, late);
    }
}

static void open_successor(struct lane *l, void *group)
{
    const struct map_shard *m = l->map != NULL ? cluster_map_shard_by_group(l->map, *(uint64_t *)group) : NULL;
    if (m != NULL) {
        lane_open_if_wanted(l, m, l->new_groups != 0);
    }
    free(group);
}

/* A newer generation has waited for this one to close, and may belong to another lane. */
static void shard_gone(struct lane *l, uint64_t group)
{
    if (l->closing) {
        lane_close_step(l);
    } else if (!l->stopping && cluster_map_shard_by_group(l->map, group) != NULL) {
        lane_run(lane_for_group(l, group), open_successor, memcpy(xmalloc(sizeof group), &group, sizeof group));
    }
}

bool lane_is_unwanted(const struct shard *s)
{
    const struct lane *l = s->lane;
    enum replica_verdict v = cluster_map_verdict(l->map, s->group_id, l->node->identity.node_id, (uint32_t)s->raft_id, NULL);
    return s->phase == SHARD_RUNNING && !l->stopping && (v == REPLICA_REMOVE || v == REPLICA_REPLACED);
}

void lane_remove_replica(struct shard *s)
{
    log_info(&s->lane->log, "replica removed", "group=%llu generation=%u", (unsigned long long)s->group_id, (uint32_t)s->raft_id);
    lane_past_add(s->lane, s->group_id, s->raft_id, false);
    shard_close(s, true, shard_gone);
}

/* ---- hand-over before a stop ---- */

static void transferred(void *arg, int status)
{
    struct lane *l = arg;
    (void)status; /* what did not go is tried again */
    l->transfers--;
    if (l->transfers == 0 && !l->closing) {
        lane_transfer_step(l);
    }
}

static void tell_quiet(struct lane *zero, void *arg)
{
    (void)arg;
    node_lane_quiet(lane_node(zero));
}

void lane_transfer_step(struct lane *l)
{
    if (!l->stopping || l->quiet || l->transfers > 0) {
        return;
    }
    unsigned left = 0;
    struct shard *s;
    LIST_FOREACH (s, &l->shards, others) {
        if (s->phase != SHARD_RUNNING || group_role(s->group) != GROUP_LEADER) {
            continue;
        }
        struct group_peer peers[REPLICAS_MAX + 2];
        unsigned n = group_peers(s->group, peers, ARRAY_LEN(peers));
        bool other = false;
        for (unsigned i = 0; i < n; i++) {
            other = other || (peers[i].voter && peers[i].recent && peers[i].raft_id != s->raft_id);
        }
        if (!other) {
            continue; /* nobody to hand it to */
        }
        left++;
        if (group_transfer(s->group, 0, transferred, l) == 0) {
            l->transfers++;
        }
    }
    if (left == 0 && l->kinesis == NULL && (l->kafka == NULL || kafka_front_is_quiet(l->kafka))) {
        l->quiet = true;
        lane_run(l->node->lanes[0], tell_quiet, NULL);
    }
}
