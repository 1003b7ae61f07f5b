/* Lasting partial network faults under clients of every protocol: all of them recover within 10 s,
 * leaders come to rest, and a node that some peer reaches is never declared dead.
 * SEEDS=n runs more seeds, and STALLS=1 prints each client's longest stall. */
#define CLUSTER_NODES 6
#include "tests/unit/server/cluster/server_all_clients_fixture.h"

enum {
    RECOVERY_MS = 10000,
    SETTLING_MS = 20000, /* the balancer returns a leadership 10 s after an election */
    STEADY_MS = 15000,
    STEADY_STALL_MS = 1400 /* a probe's pause and no timeout */
};

static void run_seeds(void (*story)(struct world *w))
{
    const char *more = getenv("SEEDS");
    uint64_t seeds = more != NULL ? strtoull(more, NULL, 10) : 1;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        if (!story_holds(story, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

#define SEEDED_STORY(name) \
    static void name##_story(struct world *w); \
    static void name(void **state) \
    { \
        (void)state; \
        run_seeds(name##_story); \
    } \
    static void name##_story(struct world *w)

static struct {
    unsigned cut_off;   /* a bit for each node that has no path to the majority */
    unsigned resets[2]; /* the connections between these nodes are reset, if they differ */
    unsigned reset_every_ms;
} fault;

static unsigned find_controller(const struct world *w)
{
    return controller_leader_node(w->nodes[0].node->controller) - 1;
}

/* Returns a number that grows with every election in any group. */
static uint64_t count_elections(const struct world *w)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < w->first; i++) {
        const struct node_shared *n = &w->nodes[i].node->shared;
        for (unsigned k = 0; k < n->n_lanes; k++) {
            struct groups_stats stats;
            groups_stats(n->lanes[k]->groups, &stats);
            sum += stats.term_changes;
        }
    }
    return sum;
}

static void check_nobody_dead(const struct world *w)
{
    for (unsigned i = 0; i < w->first; i++) {
        for (unsigned k = 0; k < w->first; k++) {
            CHECK((fault.cut_off & (1u << i | 1u << k)) != 0 ||
                  cluster_map_node(w->nodes[i].node->map, k + 1)->state == NODE_ALIVE);
        }
    }
}

static void run_load(struct world *w, uint64_t ms)
{
    uint64_t reset_ms = 0;
    for (uint64_t end_ms = now_ms(w) + ms; now_ms(w) < end_ms;) {
        if (fault.resets[0] != fault.resets[1] && now_ms(w) >= reset_ms) {
            sim_reset_connections(w->sim, w->nodes[fault.resets[0]].host,
                                  w->nodes[fault.resets[1]].host);
            reset_ms = now_ms(w) + fault.reset_every_ms;
        }
        load_poll();
        check_nobody_dead(w);
    }
}

/* Lanes that a peer lacks receive nothing from it, and must follow lane 0. */
static void tune(struct settings *s, unsigned node)
{
    all_ports_on(s, node);
    s->rebalance = false;
    s->lanes = 1 + node % 3;
}

static void open_cluster(struct world *w, unsigned nodes)
{
    w->tune = tune;
    load_open(w, nodes);
    run_load(w, 2000);
}

static void check_recovery(struct world *w)
{
    run_load(w, SETTLING_MS);
    CHECK(load_stalled_at_most(RECOVERY_MS));
    uint64_t elections = count_elections(w);
    run_load(w, STEADY_MS);
    CHECK(count_elections(w) == elections);
    CHECK(load_stalled_at_most(STEADY_STALL_MS));
    for (unsigned i = 0; i < w->first; i++) {
        CHECK(is_node_ready(w, i) == ((fault.cut_off >> i & 1) == 0));
    }
    load_check_records();
}

static void check_healing(struct world *w)
{
    fault.resets[0] = fault.resets[1];
    for (unsigned i = 0; i < w->first; i++) {
        cut_off(w, i, false);
    }
    run_load(w, STEADY_MS);
    CHECK(load_stalled_at_most(RECOVERY_MS));
    for (unsigned i = 0; i < w->first; i++) {
        CHECK(is_node_ready(w, i));
    }
    load_check_records();
}

SEEDED_STORY(one_link_of_the_controller_fails)
{
    open_cluster(w, 3);
    cut(w, find_controller(w), (find_controller(w) + 1) % 3, true);
    check_recovery(w);
    check_healing(w);
}

SEEDED_STORY(the_link_between_the_other_nodes_fails)
{
    open_cluster(w, 3);
    cut(w, (find_controller(w) + 1) % 3, (find_controller(w) + 2) % 3, true);
    check_recovery(w);
}

static void fail_one_direction(struct world *w, bool toward_controller)
{
    open_cluster(w, 3);
    struct sim_host *controller = w->nodes[find_controller(w)].host;
    struct sim_host *other = w->nodes[(find_controller(w) + 1) % 3].host;
    sim_cut(w->sim, toward_controller ? other : controller, toward_controller ? controller : other,
            true);
    check_recovery(w);
}

SEEDED_STORY(only_the_direction_toward_the_controller_fails)
{
    fail_one_direction(w, true);
}

SEEDED_STORY(only_the_direction_from_the_controller_fails)
{
    fail_one_direction(w, false);
}

static void keep_resetting(struct world *w, unsigned every_ms)
{
    open_cluster(w, 3);
    fault.resets[0] = find_controller(w);
    fault.resets[1] = (find_controller(w) + 1) % 3;
    fault.reset_every_ms = every_ms;
    check_recovery(w);
}

SEEDED_STORY(a_link_resets_every_connection_at_once)
{
    keep_resetting(w, 0);
}

SEEDED_STORY(a_link_resets_its_connections_twice_a_second)
{
    keep_resetting(w, 500);
}

SEEDED_STORY(only_clients_reach_the_controllers_leader)
{
    open_cluster(w, 3);
    fault.cut_off = 1u << find_controller(w);
    cut_off(w, find_controller(w), true);
    check_recovery(w);
    check_healing(w);
}

static void cut_off_one_direction(struct world *w, bool outward)
{
    open_cluster(w, 3);
    unsigned node = (find_controller(w) + 1) % 3;
    fault.cut_off = 1u << node;
    for (unsigned i = 1; i < 3; i++) {
        struct sim_host *own = w->nodes[node].host, *other = w->nodes[(node + i) % 3].host;
        sim_cut(w->sim, outward ? own : other, outward ? other : own, true);
    }
    check_recovery(w);
}

SEEDED_STORY(a_node_cannot_send_to_any_peer)
{
    cut_off_one_direction(w, true);
}

SEEDED_STORY(a_node_cannot_receive_from_any_peer)
{
    cut_off_one_direction(w, false);
}

/* Cuts all links but those for which `works` returns true. */
static void keep_links(struct world *w, bool (*works)(unsigned low, unsigned high))
{
    for (unsigned high = 1; high < w->first; high++) {
        for (unsigned low = 0; low < high; low++) {
            cut(w, low, high, !works(low, high));
        }
    }
}

static bool in_bridge(unsigned low, unsigned high)
{
    return high <= 2 || low >= 2;
}

SEEDED_STORY(one_of_five_nodes_bridges_the_others)
{
    open_cluster(w, 5);
    keep_links(w, in_bridge);
    check_recovery(w);
}

static bool in_chain(unsigned low, unsigned high)
{
    return high == low + 1;
}

SEEDED_STORY(six_nodes_form_a_chain)
{
    open_cluster(w, 6);
    keep_links(w, in_chain);
    check_recovery(w);
    check_healing(w);
}

/* Without a leader of the controller, no node is notified of the shards' new leaders. */
static void one_voter(struct settings *s, unsigned node)
{
    tune(s, node);
    s->controller_nodes = 1;
}

SEEDED_STORY(a_bridge_forms_while_the_controller_has_no_leader)
{
    w->tune = one_voter;
    load_open(w, 6);
    run_load(w, 10000);
    unsigned voter = find_controller(w);
    CHECK(w->nodes[0].node->map->n_controller_voters == 1);
    for (unsigned a = 1; a <= 2; a++) {
        for (unsigned b = 4; b <= 5; b++) {
            cut(w, (voter + a) % 6, (voter + b) % 6, true);
        }
    }
    cut_off(w, voter, true);
    fault.cut_off = 1u << voter;
    load.without_controller = true;
    check_recovery(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_link_of_the_controller_fails),
        cmocka_unit_test(the_link_between_the_other_nodes_fails),
        cmocka_unit_test(only_the_direction_toward_the_controller_fails),
        cmocka_unit_test(only_the_direction_from_the_controller_fails),
        cmocka_unit_test(a_link_resets_every_connection_at_once),
        cmocka_unit_test(a_link_resets_its_connections_twice_a_second),
        cmocka_unit_test(only_clients_reach_the_controllers_leader),
        cmocka_unit_test(a_node_cannot_send_to_any_peer),
        cmocka_unit_test(a_node_cannot_receive_from_any_peer),
        cmocka_unit_test(one_of_five_nodes_bridges_the_others),
        cmocka_unit_test(six_nodes_form_a_chain),
        cmocka_unit_test(a_bridge_forms_while_the_controller_has_no_leader)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
