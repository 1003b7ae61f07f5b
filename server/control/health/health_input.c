/* health_input.c: describes the cluster for health_evaluate(), from the map and the reports. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "raft/links.h"
#include "raft/links_timing.h"
#include "server/control/config/config.h"
#include "server/control/controller_links.h"
#include "server/control/controller_status.h"
#include "server/control/formation/replacement.h"
#include "server/control/health/health_impl.h"
#include "server/control/health/leader_change.h"
#include "server/control/health/node_verdicts.h"
#include "server/control/placement/placement.h"
#include "server/control/streams/migration_progress.h"
#include "server/state/map/replica_count.h"
#include "server/tiering/store/store_role.h"

enum { REPORT_STALE_MS = 2 * REPORT_IDLE_MS, FIRST_ELECTION_MS = 2000 };

/* ---- nodes ---- */

static uint64_t fault_if(bool condition, enum health_kind kind)
{
    return (uint64_t)condition << kind;
}

/* Returns true if the latest report is recent, and from the process that is running now. */
static bool is_report_current(const struct controller *c, const struct actual_node *n)
{
    uint64_t running =
        n->id == c->self ? 0 : links_live_incarnation(groups_links(c->o.groups), n->id);
    return n->complete && controller_now(c) - n->heard_ms < REPORT_STALE_MS &&
           running <= n->incarnation;
}

static uint64_t node_faults(const struct controller *c, uint32_t id, bool leads)
{
    const struct actual_node *n = leads ? actual_node(c, id) : NULL;
    uint64_t findings = leads ? verdicts_consequences(c, id).findings : 0;
    if ((findings & health_bit(HEALTH_STALLED)) != 0 && node_reports(c, id)) {
        return fault_if(true, HEALTH_STALLED);
    }
    const struct links *links = groups_links(c->o.groups);
    bool is_reported = n != NULL && is_report_current(c, n);
    if (links_peer_up(links, id) && links_node_is(links, id, LINK_EXPIRED) &&
        !(is_reported && controller_node_alive(c, id))) {
        return fault_if(true, HEALTH_CERTIFICATE_EXPIRED);
    }
    if (!controller_node_alive(c, id)) {
        return fault_if(true, HEALTH_DOWN);
    }
    if (!is_reported) {
        return fault_if(leads, HEALTH_UNREPORTED);
    }
    return fault_if(n->phase == SLUICE__REPORT__PHASE__UNREPORTED, HEALTH_OLD_VERSION) | findings;
}

static uint64_t notable_reclaimable_bytes(const struct controller *c, uint32_t id)
{
    enum { FREE_SPACE_DIVISOR = 10, BYTES_MIN = 1 << 20 };
    const struct actual_node *n = actual_node(c, id);
    uint64_t bytes = n != NULL && controller_node_alive(c, id) ? n->journals.reclaimable : 0;
    return bytes >= BYTES_MIN && bytes >= n->disk_free / FREE_SPACE_DIVISOR ? bytes : 0;
}

static void gather_settings(struct controller *c, struct health_input *in)
{
    in->level_held = controller_holds_level(c);
    in->unsafe_grants = c->review.unsafe > 0;
    for (struct health_node *n = in->nodes; n < in->nodes + in->n_nodes; n++) {
        struct config_check buffer;
        const Sluice__ConfigCheck *check = config_check_node(c, n->id, &buffer);
        n->faults |= fault_if(check != NULL && check->n_differing > 0, HEALTH_SETTINGS_DIFFER);
    }
}

/* Returns the position of the node's zone. As for placement, a node without a zone is a zone of its
 * own. */
static unsigned add_zone(struct health_input *in, const struct map_node *n)
{
    char name[sizeof in->zones[0].name];
    if (n->zone[0] != '\0') {
        snprintf(name, sizeof name, "%s", n->zone);
    } else {
        snprintf(name, sizeof name, "node %u", n->id);
    }
    for (unsigned i = 0; i < in->n_zones; i++) {
        if (strcmp(in->zones[i].name, name) == 0) {
            return i;
        }
    }
    memcpy(in->zones[in->n_zones].name, name, sizeof name);
    return in->n_zones++;
}

/* A node that was added and has never started is not part of the cluster yet. */
static bool is_member(const struct controller *c, const struct map_node *n)
{
    return n->state != NODE_REMOVED &&
           (n->state != NODE_JOINING || n->incarnation != 0 || actual_node(c, n->id) != NULL);
}

static void gather_nodes(const struct controller *c, const struct cluster_map *map,
                         struct health_input *in)
{
    bool has_zones = false;
    for (unsigned i = 0; i < map->n_nodes; i++) {
        has_zones = has_zones || (is_member(c, &map->nodes[i]) && map->nodes[i].zone[0] != '\0');
    }
    for (unsigned i = 0; i < map->n_nodes; i++) {
        const struct map_node *n = &map->nodes[i];
        if (is_member(c, n)) {
            struct health_node *to = &in->nodes[in->n_nodes++];
            to->id = n->id;
            to->zone = has_zones ? add_zone(in, n) : 0;
            to->faults = n->lost ? health_bit(HEALTH_LOST) : node_faults(c, n->id, in->has_leader);
            to->faults |= fault_if(to->faults == 0 && n->state == NODE_JOINING, HEALTH_CATCHING_UP);
            to->faults |= fault_if(replacement_is_waiting(c, n->id), HEALTH_DUPLICATE);
            to->faults |= fault_if(has_zones && n->zone[0] == '\0' && !n->lost, HEALTH_NO_ZONE);
            to->reclaimable = in->has_leader ? notable_reclaimable_bytes(c, n->id) : 0;
        }
    }
    for (unsigned i = 0; in->has_leader && i < in->n_nodes; i++) {
        for (unsigned k = 0; k <= i; k++) {
            if (k == i || controller_nodes_linked(c, in->nodes[i].id, in->nodes[k].id)) {
                in->nodes[i].links |= health_bit(k);
                in->nodes[k].links |= health_bit(i);
            }
        }
    }
}

/* ---- groups ---- */

struct health_gathering {
    const struct controller *c;
    struct health_input *in;
    struct id_table nodes; /* id -> struct health_node */
};

/* Returns the node's position, or HEALTH_NO_LEADER_NODE if it is not a member. */
static uint8_t position_of(const struct health_gathering *x, uint32_t id)
{
    const struct health_node *n = id != 0 ? id_table_get(&x->nodes, id) : NULL;
    return n != NULL ? (uint8_t)(n - x->in->nodes) : HEALTH_NO_LEADER_NODE;
}

static uint64_t node_set_of(const struct health_gathering *x, uint32_t id)
{
    uint8_t position = position_of(x, id);
    return position != HEALTH_NO_LEADER_NODE ? health_bit(position) : 0;
}

static void add_voter(const struct health_gathering *x, struct health_group *g, uint32_t id,
                      bool responsive, bool behind)
{
    uint64_t node = node_set_of(x, id);
    g->n_voters++;
    g->voters |= node;
    g->responsive |= responsive ? node : 0;
    g->current |= responsive && !behind ? node : 0;
}

static void gather_controller(const struct health_gathering *x, struct health_group *g)
{
    const struct controller *c = x->c;
    uint64_t possible = min_u64(voters_count_wanted(c, c->map), x->in->n_nodes);
    *g = (struct health_group){.leader = position_of(x, c->self),
                               .wanted = (uint8_t)(possible - (possible % 2 == 0))};
    struct group_peer peers[NODES_MAX * 2];
    unsigned n = group_peers(c->group, peers, ARRAY_LEN(peers));
    for (unsigned i = 0; i < n; i++) {
        if (peers[i].voter) {
            add_voter(x, g, raft_id_node(peers[i].raft_id), peers[i].recent, peers[i].behind);
        }
    }
}

/* Returns true if the map has this replica, and its node has not reported it as lost. */
static bool is_intact(const struct map_shard *s, const struct actual_group *a, uint64_t raft_id)
{
    for (unsigned i = 0; a != NULL && i < LOST_MAX; i++) {
        if (a->lost[i] == raft_id) {
            return false;
        }
    }
    const struct map_replica *r = cluster_map_replica(s, raft_id_node(raft_id));
    return r != NULL && raft_id_make(r->node, r->generation) == raft_id;
}

/* Lists the Raft ids of a shard's voters, as its last leader has reported them. Otherwise they come
 * from the map, where a joining replica that replaces no other stands for a lost voter. */
static unsigned list_last_voters(const struct map_shard *s, const struct actual_group *a,
                                 struct group_peer voters[REPLICAS_MAX + 2])
{
    unsigned n = 0;
    for (unsigned i = 0; a != NULL && i < a->n_peers; i++) {
        if (a->peers[i].voter) {
            voters[n++] = a->peers[i];
        }
    }
    bool reported = n > 0;
    for (unsigned i = 0; !reported && i < s->n_replicas; i++) {
        const struct map_replica *r = &s->replicas[i];
        if (!r->leaving && r->replaces_node == 0) {
            voters[n++].raft_id = r->joining ? 0 : raft_id_make(r->node, r->generation);
        }
    }
    return n;
}

static bool has_fault(const struct health_gathering *x, uint32_t id, enum health_kind kind)
{
    const struct health_node *n = id_table_get(&x->nodes, id);
    return n != NULL && (n->faults & health_bit(kind)) != 0;
}

/* Finds the nodes whose start would give a shard without a leader its majority. */
static void gather_missing(const struct health_gathering *x, const struct map_shard *s,
                           struct health_group *g)
{
    const struct actual_group *a = actual_group(x->c, s->group);
    for (const struct map_replica *r = s->replicas; r < s->replicas + s->n_replicas; r++) {
        g->down |= has_fault(x, r->node, HEALTH_DOWN) ? node_set_of(x, r->node) : 0;
    }
    struct group_peer voters[REPLICAS_MAX + 2];
    unsigned n = list_last_voters(s, a, voters), running = 0, without_log = 0;
    for (unsigned i = 0; i < n; i++) {
        uint32_t node = raft_id_node(voters[i].raft_id);
        if (node == 0 || !is_intact(s, a, voters[i].raft_id)) {
            without_log++;
        } else if ((g->down & node_set_of(x, node)) != 0) {
            g->missing |= node_set_of(x, node);
        } else {
            running += !has_fault(x, node, HEALTH_LOST);
        }
    }
    /* One of two voters continues alone if the other has lost its log (reconciler_survivor.c). */
    unsigned majority = n == 2 && without_log == 1 ? 1 : n / 2 + 1;
    g->needed = (uint8_t)(majority > running ? majority - running : 0);
    g->down = g->needed > 0 ? g->down : 0;
}

/* Returns true if a new shard has had the time for its first election. */
static bool is_overdue(const struct controller *c, const struct map_shard *s)
{
    uint64_t began_ms = s->stream->created_ms, now = env_wall_ms(c->o.env);
    for (unsigned i = 0; i < s->stream->n_reshards; i++) {
        if (s->stream->reshards[i].id == s->reshard) {
            began_ms = s->stream->reshards[i].began_ms;
        }
    }
    return max_u64(now, began_ms) - min_u64(now, began_ms) >= FIRST_ELECTION_MS;
}

/* The leader's configuration decides who votes. Without a leader, no replica is known to be
 * current, except in a new shard, which has no records, and during a change of leader. */
static void gather_shard(const struct health_gathering *x, const struct map_shard *s,
                         struct health_group *g)
{
    const struct actual_group *a = actual_group(x->c, s->group);
    bool led = group_led(x->c, a), is_new = s->coming || s->stream->status == STREAM_CREATING;
    bool electing = leader_change_is_pending(x->c, a);
    x->in->leaders_pending |= !is_new && leader_change_is_possible(x->c, a);
    g->leader = led && !electing ? position_of(x, a->leader) : HEALTH_NO_LEADER_NODE;
    g->forming = is_new || electing;
    g->starting = is_new && !led && !electing && is_overdue(x->c, s);
    if (led && !is_new) {
        for (const struct group_peer *p = a->peers; p < a->peers + a->n_peers; p++) {
            uint32_t node = raft_id_node(p->raft_id);
            bool responsive = p->recent || leader_change_vouches(x->c, a, node);
            if (p->voter) {
                add_voter(x, g, node, responsive && is_intact(s, a, p->raft_id), p->out_of_sync);
            }
        }
    } else {
        for (const struct map_replica *r = s->replicas; r < s->replicas + s->n_replicas; r++) {
            if (!r->joining) {
                add_voter(x, g, r->node,
                          g->forming && is_intact(s, a, raft_id_make(r->node, r->generation)),
                          !is_new && !leader_change_vouches(x->c, a, r->node));
            } else if (!led) {
                g->voters |= node_set_of(x, r->node); /* the last leader may have promoted it */
            }
        }
    }
    struct shard_look look;
    controller_look(x->c, s, &look);
    g->under_replicated = look.under_replicated;
    g->leaderless = look.leader == 0;
    if (g->leaderless) {
        gather_missing(x, s, g);
    }
}

static void gather_streams(const struct health_gathering *x, const struct cluster_map *map,
                           bool internal, struct health_group *groups)
{
    for (unsigned at = 0; at < map->n_streams; at++) {
        const struct map_stream *s = cluster_map_at(map, at);
        if (map_stream_hidden(s) != internal || s->status == STREAM_DELETING) {
            continue;
        }
        uint32_t wanted = replica_count_wanted(map, s, x->c->settings->replicas);
        uint32_t min_in_sync = internal ? 0 : replica_count_in_sync(map, s);
        Sluice__MigrationProgress progress = {0};
        if (migration_progress_get(x->c, s, &progress)) {
            x->in->migration_lag += progress.lag;
            x->in->migration_contact_age_ms =
                max_u64(x->in->migration_contact_age_ms, progress.contact_age_ms);
        }
        for (unsigned k = 0; k < s->n_shards; k++) {
            struct health_group *g = &groups[x->in->n_groups++];
            g->migration_stalled = progress.stalled && !s->shards[k].closed;
            g->wanted = (uint8_t)wanted;
            g->min_in_sync = s->shards[k].closed ? 0 : (uint8_t)min_in_sync;
            g->shard = &s->shards[k];
        }
    }
}

static void gather_groups(const struct controller *c, const struct cluster_map *map,
                          struct health_input *in)
{
    struct health_gathering x = {.c = c, .in = in};
    for (unsigned i = 0; i < in->n_nodes; i++) {
        id_table_put(&x.nodes, in->nodes[i].id, &in->nodes[i]);
    }
    struct health_group *groups = xcalloc(map->n_shards + 1, sizeof *groups);
    in->groups = groups;
    gather_controller(&x, &groups[in->n_groups++]);
    /* A finding names its first shards, which should be of streams that the operator knows. */
    gather_streams(&x, map, false, groups);
    if (map->n_hidden > 0) {
        gather_streams(&x, map, true, groups);
    }
    for (size_t i = 1; i < in->n_groups; i++) {
        if (i + PREFETCH_SHARDS < in->n_groups) {
            controller_prefetch_shard(c, groups[i + PREFETCH_SHARDS].shard);
        }
        gather_shard(&x, groups[i].shard, &groups[i]);
    }
    id_table_deinit(&x.nodes);
}

struct health_input *health_input_gather(struct controller *c, bool leads)
{
    struct health_input *in = xcalloc(1, sizeof *in);
    const struct cluster_map *map = leads ? controller_fresh_map(c) : c->map;
    if (map == NULL) {
        return in;
    }
    in->has_leader = leads;
    enum store_role role = store_role_in_map(map);
    in->replaced = role == STORE_ROLE_REPLACED;
    in->drill = role == STORE_ROLE_DRILL;
    gather_nodes(c, map, in);
    if (leads) {
        gather_settings(c, in);
        gather_groups(c, map, in);
        health_space_fill(c, map, in);
    }
    return in;
}

void health_input_free(struct health_input *in)
{
    free((void *)in->groups);
    free(in);
}
