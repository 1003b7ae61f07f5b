/* lane_shards.c: which replicas run on a lane: those its journal holds, at start; then what the cluster map says.
 *
 * A replica is created as a first member only if the map says that it belongs to the first configuration, nothing was ever replaced in the group, and this disk never knew it
 * (F5). Everything else joins under the generation that the controller gave it, or is not opened. */
#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/compaction/compactor.h"
#include "server/kafka/front.h"
#include "server/node/node_impl.h"
#include "server/shard/heat.h"
#include "server/shard/shard.h"

static struct lane_past *lane_past_add(struct lane *l, uint64_t group, uint64_t raft_id, bool lost)
{
    struct lane_past *p = xcalloc(1, sizeof *p);
    *p = (struct lane_past){ .next = l->past, .group = group, .raft_id = raft_id, .lost = lost };
    l->past = p;
    return p;
}

void lane_take_past(struct lane *l, uint64_t group, uint64_t raft_id) { lane_past_add(l, group, raft_id, false); }

/* The newest replica of a group that was here; NULL if there never was one. */
static struct lane_past *past_of(struct lane *l, uint64_t group)
{
    struct lane_past *found = NULL;
    for (struct lane_past *p = l->past; p != NULL; p = p->next) {
        if (p->group == group && (found == NULL || p->raft_id > found->raft_id)) {
            found = p;
        }
    }
    return found;
}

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

/* Returns true if the replica that was removed last is still closing. */
static bool is_removing(struct lane *l)
{
    const struct shard *s = l->past != NULL ? shard_find(l, l->past->group) : NULL;
    return s != NULL && s->phase == SHARD_CLOSING && s->remove;
}

/* Thousands of replicas may be removed at once, so only the last of them has the map examined. */
static void shard_gone(struct lane *l)
{
    if (l->closing) {
        lane_close_step(l);
    } else if (!is_removing(l)) {
        lane_reconcile(l);
    }
}

static void remove_unwanted(struct lane *l)
{
    uint32_t self = l->node->identity.node_id;
    struct shard *s, *next;
    LIST_FOREACH_SAFE (s, &l->shards, others, next) {
        if (s->phase != SHARD_RUNNING) {
            continue;
        }
        const struct map_replica *want = NULL;
        enum replica_verdict v = cluster_map_verdict(l->map, s->group_id, self, (uint32_t)s->raft_id, &want);
        if (v == REPLICA_REMOVE || v == REPLICA_REPLACED) {
            log_info(&l->log, "replica removed", "group=%llu generation=%u", (unsigned long long)s->group_id, (uint32_t)s->raft_id);
            lane_past_add(l, s->group_id, s->raft_id, false);
            shard_close(s, true, shard_gone);
        }
    }
}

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
    struct lane_past *past = past_of(l, m->group);
    if (past == NULL && perhaps_forgotten(l, m)) {
        if (l->new_groups != 0) {
            log_error(&l->log, "replica possibly lost because of damage; it will be rebuilt",
                      "group=%llu generation=%u", (unsigned long long)m->group, mine->generation);
            lane_past_add(l, m->group, raft_id, true)->pinned = true;
            lane_status_changed(l);
        }
        return;
    }
    if (past != NULL && past->lost && !past->pinned) {
        /* What the damage took may have been the record of a newer life than the newest one that can still be read: so no generation that the map knew
         * when this node came back is ever used again (F5). */
        past->pinned = true;
        past->raft_id = max_u64(past->raft_id, raft_id);
        lane_status_changed(l);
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
    log_info(&l->log, "replica opened", "group=%llu generation=%u first=%d shard=%u stream=%s", (unsigned long long)m->group, mine->generation, o.members != NULL, m->shard,
             m->stream->name);
}

void lane_reconcile(struct lane *l)
{
    if (l->map == NULL || l->closing || l->stopping) {
        return;
    }
    remove_unwanted(l);
    uint32_t self = l->node->identity.node_id;
    const struct map_node *own = cluster_map_node(l->map, self);
    bool late = l->new_groups != 0;
    if (l->new_groups == 0 && own != NULL && own->incarnation >= l->node->identity.incarnation) {
        l->new_groups = l->map->next_group; /* the first map that shows this life of the node: it has every group that there was when the node came back */
    }
    for (unsigned i = 0; i < l->map->n_streams; i++) {
        const struct map_stream *stream = cluster_map_at(l->map, i);
        for (unsigned k = 0; k < stream->n_shards; k++) {
            const struct map_shard *m = &stream->shards[k];
            const struct map_replica *mine = cluster_map_replica(m, self);
            if (mine == NULL || mine->leaving || lane_for_group(l, m->group) != l || shard_find(l, m->group) != NULL) {
                continue;
            }
            open_wanted(l, m, mine, late);
        }
    }
}

/* Every replica that may have lacked records has a successor here that votes, so the journal need not remember what is missing. */
static bool all_joined_anew(const struct lane *l)
{
    for (const struct lane_past *p = l->past; p != NULL; p = p->next) {
        const struct shard *s = shard_find((struct lane *)(uintptr_t)l, p->group);
        if (p->lost && (s == NULL || !group_joined(s->group))) {
            return false;
        }
    }
    return l->new_groups != 0;
}

/* ---- reports ---- */

struct status_message {
    struct env_msg msg;
    struct node *node;
    unsigned lane;
    struct replica_status *status;
    unsigned n, not_caught_up, lost_copies;
    uint64_t flush_ms;
    struct journal_usage journal;
    enum journal_trouble disk_trouble;
    bool has_map;
};

static void status_arrived(struct env_msg *m)
{
    struct status_message *s = container_of(m, struct status_message, msg);
    s->node->flush_ms[s->lane] = s->flush_ms;
    s->node->journal_usage[s->lane] = s->journal;
    node_lane_disk(s->node, s->lane, s->disk_trouble);
    node_lane_status(s->node, s->lane, s->status, s->n, s->not_caught_up, s->lost_copies, s->has_map);
    node_share_disk(s->node);
    free(s);
}

/* False: it has cooled down. */
static bool fill_heat(const struct shard *s, struct replica_heat *h)
{
    enum { KEYS_LEAST_PERMILLE = 75 }; /* with it, none of a tenth is missing */
    enum { CUTS_LEAST_PERMILLE = 300 }; /* a lighter shard is at most halved */
    uint64_t now = env_now_ms(s->lane->env);
    struct heat_rates rates;
    heat_rates(s->heat, now, &rates);
    *h = (struct replica_heat){.bytes_per_s = (uint64_t)rates.bytes_per_s, .records_per_s = (uint64_t)rates.records_per_s, .refused_bytes_per_s = (uint64_t)rates.refused_bytes_per_s,
                               .refused_records_per_s = (uint64_t)rates.refused_records_per_s, .observed_ms = rates.observed_ms, .full = rates.full, .load_permille = (uint32_t)fmin(rates.load * 1000, UINT32_MAX / 2),
                               .rest_permille = (uint32_t)fmin(rates.rest * 1000, UINT32_MAX / 2)};
    if (h->load_permille == 0 || rates.idle) {
        return false;
    }
    h->throttled_ms = rates.throttled_ms;
    h->busy_ago_ms = rates.busy_ago_ms;
    h->overload_permille = (uint32_t)fmin(rates.overload * 1000, UINT32_MAX / 2);
    h->overload_s = (uint32_t)rates.overload_s;
    h->kafka_records_per_s = (uint64_t)fmax(rates.kafka_records_per_s, 0);
    h->has_cuts = h->load_permille >= CUTS_LEAST_PERMILLE &&
                  heat_cuts(s->heat, HEAT_REPORTED_CUTS, h->cuts) == HEAT_REPORTED_CUTS;
    h->half = h->cuts[HEAT_REPORTED_CUTS / 2];
    h->has_half = h->has_cuts || heat_cuts(s->heat, 1, &h->half) == 1;
    struct heat_key keys[HEAT_KEYS];
    unsigned n = heat_keys(s->heat, KEYS_LEAST_PERMILLE / 1000.0, keys);
    for (h->n_keys = 0; h->n_keys < n && h->n_keys < REPLICA_HOT_KEYS; h->n_keys++) {
        struct replica_hot_key *k = &h->keys[h->n_keys];
        k->hash = keys[h->n_keys].hash;
        k->permille = (uint32_t)(keys[h->n_keys].share * 1000);
        snprintf(k->name, sizeof k->name, "%s", keys[h->n_keys].name);
    }
    return true;
}

static bool written_to(const struct shard *s) { return s->leading && s->heat != NULL; }

static unsigned count_written(const struct lane *l)
{
    unsigned n = 0;
    const struct shard *s;
    LIST_FOREACH (s, &l->shards, others) {
        n += written_to(s);
    }
    return n;
}

/* *heats: room for another one; moves on when it was needed. */
static void fill_status(struct shard *s, struct replica_status *st, struct replica_heat **heats)
{
    if (written_to(s) && fill_heat(s, *heats)) {
        st->heat = (*heats)++;
    }
    st->group = s->group_id;
    st->raft_id = s->raft_id;
    st->term = group_term(s->group);
    st->last_index = group_last_index(s->group);
    st->commit_index = group_commit_index(s->group);
    st->leader = group_leader(s->group);
    st->role = group_role(s->group);
    st->ready = s->ready;
    st->joined = group_joined(s->group);
    uint64_t index;
    st->damage = group_damage(s->group, &index);
    st->write_bytes_per_s = s->write_bytes_per_s;
    st->local_bytes = batch_log_bytes(s->batches);
    st->opened = s->state.opened;
    const struct shard_manifest *manifest = &s->state.manifest;
    st->released_bytes = manifest_bytes(manifest, s->state.first, manifest->released);
    st->closed = s->state.closed;
    st->next_offset = s->state.next;
    st->log_time_ms = s->state.time_ms;
    st->kafka_producers = s->state.closed ? (uint8_t)dedupe_kafka_status(s->state.dedupe) : 0;
    st->oversize = s->oversize;
    const struct transactions *t = s->state.transactions;
    st->must_roll = t != NULL && t->n_ranges >= TRANSACTIONS_RANGES_ROLL;
    st->expired = s->expired || shard_direct_drained(s);
    if (s->leading) {
        st->n_peers = group_peers(s->group, st->peers, ARRAY_LEN(st->peers));
        st->changing = group_changing(s->group);
        st->long_pass = compaction_has_long_pass(s->lane, s->group_id);
    }
}

/* Nothing in it changes without an event that is told by lane_status_changed(). */
static bool settled(const struct replica_status *st)
{
    for (unsigned i = 0; i < st->n_peers; i++) {
        const struct group_peer *p = &st->peers[i];
        if (!p->voter || !p->recent || p->match_index != st->last_index) {
            return false;
        }
    }
    return st->leader != 0 && st->joined && !st->changing;
}

void lane_send_status(struct lane *l)
{
    if (l->closing) {
        return;
    }
    unsigned n_past = 0;
    for (const struct lane_past *p = l->past; p != NULL; p = p->next) {
        n_past += p->lost;
    }
    l->status_settled = n_past == 0;
    struct status_message *m = xcalloc(1, sizeof *m);
    *m = (struct status_message){ .node = lane_node(l), .lane = l->number, .has_map = l->map != NULL, .flush_ms = journal_pace_ns(l->journal) / 1000000u,
                                  .disk_trouble = journal_trouble(l->journal) };
    struct journal_stats journal;
    journal_stats(l->journal, &journal);
    m->journal = (struct journal_usage){.segments = journal.segment_bytes, .pool = journal.pool_bytes};
    size_t n_status = l->n_shards + n_past + 1;
    m->status = xcalloc(1, n_status * sizeof *m->status + count_written(l) * sizeof(struct replica_heat)); /* one block, so that they go together */
    struct replica_heat *heats = (struct replica_heat *)(void *)(m->status + n_status);
    unsigned late = 0;
    struct shard *s;
    LIST_FOREACH (s, &l->shards, others) {
        if (s->phase != SHARD_RUNNING || s->group == NULL) {
            continue;
        }
        struct replica_status *st = &m->status[m->n++];
        fill_status(s, st, &heats);
        l->status_settled = l->status_settled && settled(st);
        const struct map_shard *wanted = l->map != NULL ? cluster_map_shard_by_group(l->map, s->group_id) : NULL;
        const struct map_replica *mine = wanted != NULL ? cluster_map_replica(wanted, l->node->identity.node_id) : NULL;
        st->copying = mine != NULL && mine->joining;
        if (st->damage == GROUP_ALL_COPIES_DAMAGED && wanted != NULL && wanted->n_replicas == 1) {
            m->lost_copies++; /* nobody else has it */
            continue;
        }
        if (!s->caught_up || (mine != NULL && mine->joining)) { /* before it votes the group has a replica less than it should */
            *(s->late ? &late : &m->not_caught_up) += 1;
        }
    }
    for (const struct lane_past *p = l->past; p != NULL; p = p->next) {
        if (p->lost && shard_find(l, p->group) == NULL) {
            m->status[m->n++] = (struct replica_status){ .group = p->group, .raft_id = p->raft_id, .lost = true };
            const struct map_shard *wanted = l->map != NULL ? cluster_map_shard_by_group(l->map, p->group) : NULL;
            bool here = wanted != NULL && cluster_map_replica(wanted, l->node->identity.node_id) != NULL;
            m->lost_copies += here && wanted->n_replicas == 1; /* nobody else has it */
            m->not_caught_up += here && wanted->n_replicas > 1; /* not ready before it joined anew */
        }
    }
    if (l->recovered->missing_to != 0 && m->not_caught_up + late + m->lost_copies == 0 && all_joined_anew(l)) {
        journal_forget_loss(l->journal);
    }
    env_post(l->node->env, &m->msg, status_arrived);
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
