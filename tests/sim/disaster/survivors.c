/* survivors.c: samples the replicas' real logs. It uses nothing that the recovery computes.
 *
 * An entry is identified by its index and term. The terms of committed entries are noted while the
 * replicas apply them, so that a survivor's log can be compared with them after the loss. */
#include <inttypes.h>

#include "raft/group_impl.h"
#include "server/shard/shard.h"
#include "server/state/restore/backup_entry.h"
#include "server/tiering/control/store_control.h"
#include "tests/sim/disaster/disaster_impl.h"

enum { SETTLE_MS = 2500 /* for a leader's report to reach the controller's leader */ };

/* Returns the replica if its machine survives and the map lists it, or else NULL. */
static const struct shard *find_replica(const struct disaster *d, const struct world_node *n,
                                        const struct map_shard *m)
{
    const struct map_replica *listed = cluster_map_replica(m, n->number);
    const struct group *g =
        listed != NULL && !disaster_is_dead(d, n) ? truth_replica(n, m->group) : NULL;
    if (g == NULL || g->state != GROUP_RUNNING || !g->started) {
        return NULL;
    }
    return g->raft_id == raft_id_make(listed->node, listed->generation) ? g->sink.arg : NULL;
}

struct world_node *survivors_controller_leader(const struct disaster *d)
{
    struct world_node *leader = NULL;
    uint64_t term = 0;
    FOR_EACH_MACHINE(&d->op, n)
    {
        const struct group *g = disaster_is_dead(d, n) ? NULL : truth_replica(n, CONTROLLER_GROUP);
        if (g != NULL && group_ready(g) && group_term(g) > term) {
            leader = n;
            term = group_term(g);
        }
    }
    return leader;
}

/* ---- sampling ---- */

static void note_recovery(struct disaster *d, struct disaster_shard *s, const struct map_shard *m)
{
    if (!d->confirmed || s->has_majority) {
        operator_fail(&d->op, ANOMALY_METADATA, "%s, shard %u, was recovered %s", m->stream->name,
                      m->shard, d->confirmed ? "although it had a majority" : "without a command");
    }
    operator_log(&d->op, "sees the recovery of %s, shard %u: committed %" PRIu64 ", held %" PRIu64,
                 m->stream->name, m->shard, s->committed_end, s->held_end);
    s->recovered_at = s->recoveries == 0 ? d->sampled_at : s->recovered_at;
    s->recoveries = m->recovery.number;
    s->term_before = m->recovery.node != 0 ? s->highest_term : 0;
    s->highest_term = 0;
    s->n_terms = 0; /* the indexes after the copy's end are used again */
    s->held_trim = max_u64(s->held_trim, s->trim.value);
    s->trim = s->term = (struct settled_value){0};
}

static void note_map_shard(struct disaster *d, struct disaster_shard *s, const struct map_shard *m)
{
    uint64_t base = m->has_base ? m->base : NO_OFFSET;
    uint32_t child = m->n_children > 0 ? m->children[0] : NO_SHARD;
    if ((s->base != NO_OFFSET && s->base != base) || (s->child != NO_SHARD && s->child != child)) {
        operator_fail(&d->op, ANOMALY_METADATA, "%s, shard %u, has changed its base or children",
                      m->stream->name, m->shard);
    }
    if (m->recovery.number > s->recoveries) {
        note_recovery(d, s, m);
    }
    s->group = m->group;
    s->partition = m->partition;
    s->base = base;
    s->child = child;
    s->exists = true;
}

static void note_terms(struct disaster_shard *s, const struct group *g)
{
    uint64_t applied = min_u64(g->raft.last_applied, group_log_last(&g->log));
    if (applied >= s->n_terms) {
        s->terms = xrealloc(s->terms, (applied + 1) * sizeof *s->terms);
        memset(s->terms + s->n_terms, 0, (applied + 1 - s->n_terms) * sizeof *s->terms);
        s->n_terms = applied + 1;
    }
    for (uint64_t i = applied; i > 0 && i + 1 >= g->log.first && s->terms[i] == 0; i--) {
        s->terms[i] = group_log_term(&g->log, i);
    }
}

static void settle(struct settled_value *v, uint64_t current, uint64_t now)
{
    if (v->since != 0 && now >= v->since + SETTLE_MS * MS) {
        v->value = max_u64(v->value, v->candidate);
        v->since = 0;
    }
    if (v->since == 0 && current > v->value) {
        v->candidate = current;
        v->since = now;
    }
}

/* Returns true if most of the leader's voters run. */
static bool leads_majority(const struct disaster *d, const struct group *leader)
{
    struct group_peer peers[2 * IDS_MAX];
    unsigned n = group_peers(leader, peers, ARRAY_LEN(peers)), voters = 0, running = 0;
    for (const struct group_peer *p = peers; p < peers + n; p++) {
        const struct world_node *machine = d->op.members[raft_id_node(p->raft_id)];
        const struct group *g = machine != NULL && !disaster_is_dead(d, machine)
                                    ? truth_replica(machine, leader->id)
                                    : NULL;
        voters += p->voter;
        running += p->voter && g != NULL && g->raft_id == p->raft_id;
    }
    return 2 * running > voters && !group_changing(leader);
}

static void sample_replicas(struct disaster *d, struct disaster_shard *s, const struct map_shard *m,
                            bool reports_arrive)
{
    const struct shard *leader = NULL;
    FOR_EACH_MACHINE(&d->op, n)
    {
        const struct shard *replica = find_replica(d, n, m);
        if (replica == NULL) {
            continue;
        }
        s->committed_end = max_u64(s->committed_end, replica->state.next);
        s->highest_term = max_u64(s->highest_term, group_term(replica->group));
        note_terms(s, replica->group);
        /* A leader may promote a replica whose loss it has not noticed yet. */
        s->has_majority = s->has_majority && !group_changing(replica->group);
        if (group_ready(replica->group) && n != d->laggard && leads_majority(d, replica->group)) {
            leader = replica;
        }
    }
    s->has_majority = s->has_majority || leader != NULL;
    if (leader != NULL && leader->term <= s->term_before) {
        operator_fail(&d->op, ANOMALY_TWO_VALUES, "%s, shard %u, uses the term %" PRIu64 " again",
                      m->stream->name, m->shard, leader->term);
    }
    if (leader != NULL && reports_arrive) {
        settle(&s->trim, leader->state.opened ? leader->state.first : 0, disaster_now(d));
        settle(&s->term, leader->term, disaster_now(d));
    } else {
        s->trim.since = s->term.since = 0;
    }
}

static struct disaster_shard *add_shard(struct disaster_stream *stream, uint32_t number)
{
    sluice_assert(stream->n_shards < KNOWN_SHARDS_MAX);
    struct disaster_shard *s = &stream->shards[stream->n_shards++];
    *s = (struct disaster_shard){.number = number,
                                 .base = NO_OFFSET,
                                 .child = NO_SHARD,
                                 .diverged_from = NO_OFFSET,
                                 .report = {.lost_from = NO_OFFSET}};
    return s;
}

static void sample_stream(struct disaster *d, struct disaster_stream *stream,
                          const struct map_stream *m, bool reports_arrive)
{
    FOR_EACH_SHARD(stream, s)
    {
        s->exists = false;
    }
    stream->n_partitions = m->n_partitions;
    for (const struct map_shard *shard = m->shards; shard < m->shards + m->n_shards; shard++) {
        if (!shard->coming) {
            struct disaster_shard *s = disaster_find_shard(stream, shard->shard);
            s = s != NULL ? s : add_shard(stream, shard->shard);
            note_map_shard(d, s, shard);
            sample_replicas(d, s, shard, reports_arrive);
        }
    }
}

/* A new leader of the controller knows nothing of earlier reports. */
static bool sample_controller(struct disaster *d)
{
    const struct world_node *leader = survivors_controller_leader(d);
    uint64_t term = leader != NULL ? group_term(truth_replica(leader, CONTROLLER_GROUP)) : 0;
    for (unsigned i = 0; i < ALL_STREAMS && term != d->controller_term; i++) {
        FOR_EACH_SHARD(&d->streams[i], s)
        {
            s->trim = s->term = (struct settled_value){0};
            s->divergence_known = s->divergence_known && s->recoveries > 0;
        }
    }
    d->controller_term = term;
    return leader != NULL && leader != d->laggard;
}

void survivors_sample(struct disaster *d)
{
    const struct cluster_map *map = world_map(d->world);
    if (map == NULL || map->version < d->map_version) { /* the nodes are restarting */
        return;
    }
    d->map_version = map->version;
    bool reports_arrive = sample_controller(d);
    for (unsigned i = 0; i < ALL_STREAMS; i++) {
        const struct map_stream *m = disaster_map_stream(d, i);
        if (m != NULL) {
            sample_stream(d, &d->streams[i], m, reports_arrive);
        }
    }
    d->sampled_at = disaster_now(d);
}

/* ---- losses ---- */

static void forget_copies(struct disaster *d, unsigned stream, struct disaster_shard *s)
{
    s->held_end = s->held_trim = 0;
    s->has_majority = false;
    for (uint32_t i = 1; i <= d->n_writes; i++) {
        d->writes[i].held = d->writes[i].held && d->writes[i].stream != stream;
    }
}

/* The map may lag, so a shard also counts as affected if a lost node ran a replica of it. */
static bool is_affected(const struct disaster *d, const struct map_shard *m, uint32_t ids)
{
    bool affected = false;
    for (unsigned id = 1; id < IDS_MAX; id++) {
        affected = affected ||
                   ((ids >> id & 1) != 0 && (cluster_map_replica(m, id) != NULL ||
                                             truth_replica(d->op.members[id], m->group) != NULL));
    }
    return affected;
}

/* Returns true if no replica is moving, and most of them have never been on a lost node. */
static bool keeps_majority(const struct disaster *d, const struct map_shard *m)
{
    unsigned left = 0;
    for (const struct map_replica *r = m->replicas; r < m->replicas + m->n_replicas; r++) {
        if (r->joining || r->leaving) {
            return false;
        }
        left += (d->lost >> r->node & 1) == 0;
    }
    return 2 * left > m->n_replicas && m->recovery.number == 0;
}

void survivors_note_loss(struct disaster *d, uint32_t ids)
{
    for (unsigned i = 0; i < ALL_STREAMS; i++) {
        const struct map_stream *stream = disaster_map_stream(d, i);
        FOR_EACH_SHARD(&d->streams[i], s)
        {
            const struct map_shard *m =
                stream != NULL ? cluster_map_shard(stream, s->number) : NULL;
            if (m == NULL || is_affected(d, m, ids)) {
                forget_copies(d, i, s);
            }
            s->has_majority = s->has_majority || (m != NULL && keeps_majority(d, m));
        }
    }
}

/* ---- the time of the command ---- */

struct log_comparison {
    uint64_t last_term, last_index;
    uint64_t end;           /* of all its records */
    uint64_t committed_end; /* of the records that it shares with the committed log */
    uint64_t other_term;    /* of the first committed entry that differs from it; 0: none does */
};

static struct log_comparison compare_log(const struct disaster_shard *s,
                                         const struct shard *replica)
{
    const struct group *g = replica->group;
    uint64_t last = min_u64(g->raft.last_stored, group_log_last(&g->log));
    uint64_t applied_end = replica->state.next;
    struct log_comparison c = {group_log_term(&g->log, last), last, applied_end, applied_end, 0};
    for (uint64_t i = max_u64(g->raft.last_applied + 1, g->log.first); i <= last; i++) {
        const struct slot *slot = group_log_at(&g->log, i);
        uint64_t term = i < s->n_terms ? s->terms[i] : 0;
        c.end = slot->count > 0 ? slot->offset + slot->count : c.end;
        if (c.other_term == 0 && term == slot->term) {
            c.committed_end = c.end;
        } else if (c.other_term == 0) {
            c.other_term = term;
        }
    }
    return c;
}

static void note_items(struct disaster *d, unsigned stream, const struct items *items)
{
    for (uint32_t i = 1; i <= d->n_writes && items != NULL; i++) {
        uint32_t key = htobe32(i);
        struct item item;
        if (d->writes[i].stream == stream && items_get(items, &key, sizeof key, &item)) {
            d->writes[i].held = true;
        }
    }
}

static void note_replica_copies(struct disaster *d, unsigned stream, struct disaster_shard *s,
                                const struct map_shard *m)
{
    struct log_comparison newest = {0};
    FOR_EACH_MACHINE(&d->op, n)
    {
        const struct shard *replica = find_replica(d, n, m);
        if (replica == NULL) {
            continue;
        }
        struct log_comparison c = compare_log(s, replica);
        s->held_end = max_u64(s->held_end, c.committed_end);
        s->held_trim = max_u64(s->held_trim, replica->state.opened ? replica->state.first : 0);
        s->longest_end = max_u64(s->longest_end, c.end);
        note_items(d, stream, replica->state.items);
        if (c.last_term > newest.last_term ||
            (c.last_term == newest.last_term && c.last_index > newest.last_index)) {
            newest = c;
        }
    }
    if (newest.other_term != 0 && !s->has_majority) {
        s->diverged_from = min_u64(s->diverged_from, newest.committed_end);
        s->divergence_known = s->term.value >= newest.other_term;
    }
}

/* A survivor that lags keeps rounds from completing, so the last restore point counts too. */
static uint64_t find_section_end(const struct disaster *d, const struct map_shard *m)
{
    const struct world_node *leader = survivors_controller_leader(d);
    const struct backup_table *table = NULL;
    char err[ERR_MAX];
    if (leader != NULL) {
        store_backup_sections(leader->node->controller, &table, err);
    }
    const struct backup_entry *e =
        table != NULL ? backup_table_find(table, m->stream->id, m->shard) : NULL;
    return e != NULL ? e->end : 0;
}

static void note_backup_copy(struct disaster *d, struct disaster_shard *s,
                             const struct map_shard *m)
{
    if (m->recovery.number == 0) {
        s->backed_before = (max_u64(d->backup_ms, SIM_WALL_START_MS) - SIM_WALL_START_MS) * MS;
        s->section_end = max_u64(s->section_end, find_section_end(d, m));
    } else if (d->backup_ms > m->recovery.at_ms && s->report.listed) {
        s->backed_end = min_u64(s->report.lost_from, s->committed_end);
    }
}

void survivors_note_copies(struct disaster *d)
{
    survivors_sample(d);
    for (unsigned i = 0; i < ALL_STREAMS; i++) {
        const struct map_stream *stream = disaster_map_stream(d, i);
        FOR_EACH_SHARD(&d->streams[i], s)
        {
            const struct map_shard *m =
                stream != NULL ? cluster_map_shard(stream, s->number) : NULL;
            if (m != NULL) {
                note_replica_copies(d, i, s, m);
            }
            if (m != NULL && d->has_backup) {
                note_backup_copy(d, s, m);
            }
        }
    }
}
