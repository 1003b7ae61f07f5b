/* Tests the loss of one of a shard's three disks while a replica is moving or has not started yet.
 * The other two have all acknowledged records, so the shard must become available again. */
#define node_up controller_node_up /* the fixture has a function of this name */
#include "server/control/controller_impl.h"
#undef node_up
#define CLUSTER_NODES 5
#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum { RECORDS = 10 };

/* Node indexes by role. `leader`, `follower` and `leaves` hold the shard; `comes` and `other` do
 * not. */
struct shard_roles {
    unsigned leader, follower, leaves, comes, other;
};

static unsigned feature_level;
static char accept_loss[32];

static void tune(struct settings *s, unsigned node)
{
    (void)node;
    s->test_features = feature_level;
    s->controller_nodes = CLUSTER_NODES;
    s->rebalance = false;
    s->snapshot_bytes = 1; /* a node that catches up gets a snapshot, not old maps */
    s->trailing_bytes = 1;
    s->replica_lag = 0;
    snprintf(s->accept_loss, sizeof s->accept_loss, "%s", accept_loss);
}

static const struct map_shard *shard_as_seen(const struct world *w, unsigned by)
{
    return cluster_map_shard_by_group(w->nodes[by].node->map, w->group);
}

static const struct map_replica *replica_on(const struct world *w, unsigned by, unsigned node)
{
    return cluster_map_replica(shard_as_seen(w, by), node + 1);
}

static unsigned controller_on(const struct world *w)
{
    for (unsigned i = 0; i < NODES; i++) {
        const struct node *n = w->nodes[i].node;
        if (n != NULL && controller_ready(n->controller)) {
            return i;
        }
    }
    return NO_NODE;
}

static struct shard_roles find_roles(struct world *w)
{
    unsigned with[NODES], n_with = 0, without[NODES], n_without = 0, l = await_leader(w, NO_NODE);
    for (unsigned i = 0; i < NODES; i++) {
        if (replica_on(w, l, i) == NULL) {
            without[n_without++] = i;
        } else if (i != l) {
            with[n_with++] = i;
        }
    }
    CHECK(n_with == 2 && n_without == 2);
    return (struct shard_roles){l, with[0], with[1], without[0], without[1]};
}

/* Creates a stream with records and no replica on the controller's leader, which is returned as
 * `other`. */
static struct shard_roles away_from_controller(struct world *w)
{
    w->tune = tune;
    world_open(w, NODES);
    for (char name[] = "a"; name[0] <= 'z'; name[0]++) {
        create_stream(w, 0, name, 3);
        struct shard_roles r = find_roles(w);
        if (r.comes == controller_on(w)) {
            r.comes = r.other;
            r.other = controller_on(w);
        }
        if (r.other == controller_on(w)) {
            put_some(w, RECORDS);
            run_ms(w, 1000);
            return r;
        }
    }
    CHECK(!"some stream lies elsewhere");
    return (struct shard_roles){0};
}

static void lose_disk(struct world *w, unsigned i)
{
    node_down(w, i, SIM_CRASH_POWER);
    sim_disk_wipe(w->nodes[i].host);
}

static void check_served(struct world *w)
{
    struct answer a = {.code = -1};
    for (unsigned i = 0; i < 20 && a.code != 0; i++) {
        struct client *c = dial(w, await_leader(w, NO_NODE));
        a = put(c, NULL, 0, 1);
        CHECK(a.code != 0 || fetch(c, RECORDS - 1, 0).payload > 0);
        env_conn_close(&c->conn);
    }
    CHECK(a.code == 0 && a.offset >= RECORDS);
}

struct move_proposal {
    struct controller *c;
    struct controller_entry entry;
};

static void propose_move(void *arg)
{
    struct move_proposal *m = arg;
    CHECK(reconciler_propose(m->c, &m->entry));
}

/* Moves a replica and runs until its successor is a voter, before the old replica is removed. */
static void move_until_joined(struct world *w, const struct shard_roles *r)
{
    struct move_proposal m = {.c = w->nodes[r->other].node->controller,
                              .entry = {.kind = CONTROLLER_REPLICA,
                                        .op = REPLICA_OP_MOVE,
                                        .group = w->group,
                                        .replica_node = r->leaves + 1,
                                        .replica_generation = 1,
                                        .to_node = r->comes + 1}};
    sim_call(m.c->o.node->env, sim_now_ns(w->sim), propose_move, &m);
    for (unsigned i = 0; i < 20000; i++) {
        run_ms(w, 1);
        if (replica_on(w, r->other, r->leaves)->leaving) {
            return;
        }
    }
    CHECK(!"the successor votes");
}

struct hand_over {
    struct controller *c;
    uint64_t raft_id;
};

static void hand_over(void *arg)
{
    const struct hand_over *h = arg;
    CHECK(controller_hand_over(h->c, h->raft_id));
}

static void hand_controller_over(struct world *w, unsigned from, unsigned to)
{
    struct hand_over h = {.c = w->nodes[from].node->controller};
    const struct cluster_map *map = w->nodes[from].node->map;
    for (unsigned i = 0; i < map->n_controller; i++) {
        const struct map_replica *m = &map->controller[i];
        h.raft_id = m->node == to + 1 ? raft_id_make(m->node, m->generation) : h.raft_id;
    }
    sim_call(h.c->o.node->env, sim_now_ns(w->sim), hand_over, &h);
    for (unsigned i = 0; controller_on(w) != to; i++) {
        CHECK(i < 1000);
        run_ms(w, 1);
    }
}

/* ---- test cases ---- */

static void drain(struct world *w, unsigned by, unsigned node)
{
    Sluice__NodeChange m = SLUICE__NODE_CHANGE__INIT;
    m.kind = SLUICE__NODE_CHANGE__KIND__DRAIN;
    m.node = node + 1;
    struct client *c = dial(w, by);
    CHECK(decode(client_await(c, client_send(c, FRAME_NODE_CHANGE, &m, NULL, 0), 20000)).code == 0);
}

/* A draining node is unreachable, and its successor is still empty when another disk is lost. */
STORY(a_node_out_of_reach_keeps_its_replica)
{
    struct shard_roles r = away_from_controller(w);
    cut_off(w, r.leaves, true);
    run_ms(w, 10000);
    drain(w, r.leader, r.leaves);
    unsigned to = NO_NODE;
    for (unsigned i = 0; i < 30000 && to == NO_NODE; i++) {
        run_ms(w, 1);
        to = replica_on(w, r.leader, r.comes) != NULL   ? r.comes
             : replica_on(w, r.leader, r.other) != NULL ? r.other
                                                        : NO_NODE;
    }
    CHECK(to != NO_NODE);
    node_down(w, to, SIM_CRASH_KILL);
    run_ms(w, 5000);
    cut_off(w, r.leaves, false);
    run_ms(w, 2000);
    lose_disk(w, r.follower);
    check_served(w);
}

/* A stream is created while one of its nodes is partitioned. One of the other two then loses its
 * disk. */
STORY(a_first_member_may_come_late)
{
    w->tune = tune;
    world_open(w, NODES);
    unsigned late = NO_NODE;
    for (char name[] = "a"; late == NO_NODE; name[0]++) {
        CHECK(name[0] <= 'z');
        unsigned away = controller_on(w) == NODES - 1 ? 0 : NODES - 1;
        cut_off(w, away, true);
        create_stream(w, 1, name, 3);
        if (replica_on(w, 1, away) != NULL) {
            late = away;
        } else {
            cut_off(w, away, false);
            run_ms(w, 5000);
        }
    }
    put_some(w, RECORDS);
    run_ms(w, 1000);
    struct shard_roles r = find_roles(w);
    unsigned lost = r.follower == late ? r.leaves : r.follower;
    const struct map_node *n = cluster_map_node(w->nodes[r.leader].node->map, lost + 1);
    snprintf(accept_loss, sizeof accept_loss, "node%u:%u", n->id, (unsigned)n->incarnation + 1);
    lose_disk(w, lost);
    node_up(w, lost);
    for (unsigned i = 0; i < 300 && replica_on(w, r.leader, lost)->generation == 1; i++) {
        run_ms(w, 100);
    }
    CHECK(replica_on(w, r.leader, lost)->generation > 1);
    run_ms(w, 10000);                   /* the shard has no leader now */
    node_down(w, late, SIM_CRASH_KILL); /* drops the messages in flight to it */
    cut_off(w, late, false);
    node_up(w, late);
    check_served(w);
}

/* The leader has removed a member but not replicated the change when its disk is lost. */
STORY(what_a_lost_leader_removed_is_still_there)
{
    w->without_relays = true;
    struct shard_roles r = away_from_controller(w);
    move_until_joined(w, &r);
    const struct group *g = shard_on(w, r.leader)->group;
    struct group_peer peers[REPLICAS_MAX + 2];
    for (uint64_t end = now_ms(w) + 2000; group_peers(g, peers, ARRAY_LEN(peers)) == 4;) {
        CHECK(now_ms(w) < end);
        sim_run_until(w->sim, sim_now_ns(w->sim) + MS / 20); /* faster than the network */
    }
    cut(w, r.leader, r.follower, true);
    cut(w, r.leader, r.comes, true);
    put_send(dial(w, r.leader), NULL, 0, 1, 50); /* an active shard is reported every second */
    run_ms(w, 1000);
    CHECK(group_changing(g));
    hand_controller_over(w, r.other, r.leaves);
    run_ms(w, 700);
    lose_disk(w, r.leader);
    check_served(w);
}

static bool has_generation(const struct map_replica *r, uint32_t generation)
{
    return r != NULL && r->generation == generation;
}

/* The successor loses its disk as soon as it is a voter, and later another replica does too. */
static void lose_successor(struct world *w)
{
    w->without_relays = true;
    struct shard_roles r = away_from_controller(w);
    move_until_joined(w, &r);
    cut(w, r.leader, r.other, true); /* keeps the old replica from being removed */
    lose_disk(w, r.comes);
    node_up(w, r.comes);
    uint32_t generation = replica_on(w, r.other, r.comes)->generation;
    for (unsigned i = 0; i < 2000 && has_generation(replica_on(w, r.other, r.comes), generation);
         i++) {
        run_ms(w, 10);
    }
    CHECK(!has_generation(replica_on(w, r.other, r.comes), generation));
    node_down(w, r.comes, SIM_CRASH_KILL);
    sim_reset_connections(w->sim, w->nodes[r.leader].host, w->nodes[r.other].host);
    cut(w, r.leader, r.other, false);
    run_ms(w, 10000);
    lose_disk(w, r.follower);
    check_served(w);
}

/* At level 14 the old replica waits as a leaving one, and the successor joins again. */
STORY(a_replica_stays_when_its_successor_is_lost)
{
    feature_level = 14;
    lose_successor(w);
}

STORY(a_replica_is_kept_in_place_of_its_lost_successor)
{
    lose_successor(w);
    CHECK(shard_as_seen(w, await_leader(w, NO_NODE))->n_replicas >= 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_out_of_reach_keeps_its_replica),
        cmocka_unit_test(a_first_member_may_come_late),
        cmocka_unit_test(what_a_lost_leader_removed_is_still_there),
        cmocka_unit_test(a_replica_stays_when_its_successor_is_lost),
        cmocka_unit_test(a_replica_is_kept_in_place_of_its_lost_successor),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
