/* Tests the evaluation of a cluster's health: fixed cases, then random clusters, which are compared
 * with a reference that tries every set of voters. SEEDS=n sets the number of random clusters. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "server/control/health/health_text.h"
#include "server/state/cluster_map.h"

enum { GROUPS_MAX = 60001 };

static struct health_input in;
static struct health_group groups[GROUPS_MAX];
static struct health_report report;
static const struct map_shard some_shard;

/* Begins a cluster of healthy nodes with ids from 1, which take turns in the zones. */
static void make_nodes(unsigned n, unsigned zones)
{
    in =
        (struct health_input){.has_leader = true, .n_nodes = n, .n_zones = zones, .groups = groups};
    for (unsigned i = 0; i < n; i++) {
        in.nodes[i] = (struct health_node){
            .id = i + 1, .zone = zones > 0 ? i % zones : 0, .links = UINT64_MAX >> (64 - n)};
        in.zones[i].name[0] = (char)('a' + i % 26);
    }
}

/* Adds a healthy group. The first one is the controller. */
static struct health_group *add_group(uint64_t voters)
{
    struct health_group *g = &groups[in.n_groups];
    uint8_t n = (uint8_t)__builtin_popcountll(voters);
    *g = (struct health_group){.shard = in.n_groups > 0 ? &some_shard : NULL,
                               .voters = voters,
                               .responsive = voters,
                               .current = voters,
                               .n_voters = n,
                               .wanted = n,
                               .leader = (uint8_t)__builtin_ctzll(voters)};
    in.n_groups++;
    return g;
}

static void cut_link(unsigned a, unsigned b)
{
    in.nodes[a].links &= ~health_bit(b);
    in.nodes[b].links &= ~health_bit(a);
}

static void expect_message(enum health_kind kind, const char *expected)
{
    assert_true(report.findings[kind].found);
    char *message = health_text_message(&in, kind, &report.findings[kind]);
    assert_string_equal(message, expected);
    free(message);
}

/* ---- fixed cases ---- */

static void test_deliberate_choices_are_only_notices(void **state)
{
    (void)state;
    make_nodes(1, 0);
    add_group(1);
    add_group(1)->wanted = 3;
    in.stop = 1;
    health_evaluate(&in, &report);
    assert_int_equal(report.status, HEALTH_STATUS(HEALTHY));
    assert_int_equal(report.node_quorum, HEALTH_VERDICT(PARTLY));
    assert_int_equal(report.zone_quorum, HEALTH_VERDICT(NOT_APPLICABLE));
    assert_int_equal(report.stop, HEALTH_VERDICT(PARTLY));

    make_nodes(4, 2);
    add_group(0x7);
    in.stop = 0x5; /* the first zone */
    health_evaluate(&in, &report);
    assert_int_equal(report.status, HEALTH_STATUS(HEALTHY));
    assert_int_equal(report.node_quorum, HEALTH_VERDICT(YES));
    assert_int_equal(report.zone_quorum, HEALTH_VERDICT(PARTLY));
    assert_int_equal(report.stop, HEALTH_VERDICT(NO));
}

static void test_a_shard_that_wants_more_replicas_is_at_risk(void **state)
{
    (void)state;
    make_nodes(3, 0);
    add_group(0x7);
    add_group(0x2)->wanted = 3;
    health_evaluate(&in, &report);
    assert_int_equal(report.status, HEALTH_STATUS(AT_RISK));
    expect_message(HEALTH_NODE_QUORUM, "1 shard would not survive the loss of one node (2).");
}

static void test_a_stop_does_not_count_on_a_node_with_a_slow_network(void **state)
{
    (void)state;
    make_nodes(3, 0);
    add_group(0x7);
    in.nodes[2].faults = health_bit(HEALTH_SLOW_NETWORK);
    in.stop = 0x2;
    health_evaluate(&in, &report);
    assert_int_equal(report.stop, HEALTH_VERDICT(NO));
    in.stop = 0x4;
    health_evaluate(&in, &report);
    assert_int_equal(report.stop, HEALTH_VERDICT(YES));
}

static void test_a_majority_in_one_zone_is_at_risk(void **state)
{
    (void)state;
    make_nodes(6, 3);
    add_group(0x0b); /* nodes 1 and 4 are in zone a */
    add_group(0x07);
    add_group(0x25); /* nodes 3 and 6 are in zone c */
    health_evaluate(&in, &report);
    assert_int_equal(report.status, HEALTH_STATUS(AT_RISK));
    assert_int_equal(report.node_quorum, HEALTH_VERDICT(YES));
    expect_message(HEALTH_ZONE_QUORUM,
                   "The controller and 1 shard would not survive the loss of one zone (a or c).");
}

static void test_a_failed_link_makes_the_third_node_essential(void **state)
{
    (void)state;
    make_nodes(3, 0);
    add_group(0x7);
    cut_link(0, 1);
    health_evaluate(&in, &report);
    assert_int_equal(report.status, HEALTH_STATUS(DEGRADED));
    expect_message(HEALTH_LINK_FAILED, "Direct links have failed among nodes 1 and 2.");
    assert_int_equal(report.findings[HEALTH_NODE_QUORUM].nodes, 0x4);
}

static void test_space_counts_only_where_a_node_could_rebuild(void **state)
{
    (void)state;
    make_nodes(4, 0);
    add_group(0x7);
    health_evaluate(&in, &report);
    assert_int_equal(report.node_space, HEALTH_VERDICT(NOT_APPLICABLE));
    in.nodes[3].rebuild.has_targets = true;
    health_evaluate(&in, &report);
    assert_int_equal(report.node_space, HEALTH_VERDICT(YES));
    in.nodes[1].rebuild = (struct health_rebuild){.has_targets = true, .short_bytes = 3 << 20};
    health_evaluate(&in, &report);
    assert_int_equal(report.status, HEALTH_STATUS(AT_RISK));
    assert_int_equal(report.node_space, HEALTH_VERDICT(NO));
    expect_message(HEALTH_NODE_SPACE, "After the loss of one node (2), the others would lack up to "
                                      "3 MiB to rebuild its replicas.");
}

static bool full_disk_remedy_has(const char *text)
{
    health_evaluate(&in, &report);
    char *remedy = health_text_remedy(&in, HEALTH_DISK_FULL, &report.findings[HEALTH_DISK_FULL]);
    bool has = strstr(remedy, text) != NULL;
    free(remedy);
    return has;
}

static void test_reclaimable_space_needs_no_new_nodes(void **state)
{
    (void)state;
    make_nodes(4, 0);
    add_group(0x7);
    in.nodes[1].reclaimable = 3 << 20;
    health_evaluate(&in, &report);
    assert_int_equal(report.status, HEALTH_STATUS(HEALTHY));
    expect_message(HEALTH_RECLAIMABLE, "On node 2, up to 3 MiB of disk space is occupied by "
                                       "records that were deleted or have moved.");
    in.nodes[1].faults = health_bit(HEALTH_DISK_FULL);
    assert_true(full_disk_remedy_has("Wait"));
    in.nodes[3].faults = health_bit(HEALTH_DISK_FULL);
    assert_true(full_disk_remedy_has("add nodes"));
}

static void test_missing_knowledge_is_unknown(void **state)
{
    (void)state;
    for (unsigned missing = 0; missing < 4; missing++) {
        make_nodes(3, 3);
        add_group(0x7);
        in.stop = 1;
        in.has_leader = missing != 0;
        in.space_pending = missing == 1;
        in.nodes[2].faults = (missing == 2) << HEALTH_UNREPORTED | (missing == 3)
                                                                       << HEALTH_OLD_VERSION;
        health_evaluate(&in, &report);
        assert_int_equal(report.status, HEALTH_STATUS(UNKNOWN));
        assert_int_equal(report.node_quorum, HEALTH_VERDICT(UNDECIDED));
        assert_int_equal(report.stop, HEALTH_VERDICT(UNDECIDED));
    }
}

static void test_the_largest_cluster_has_totals_and_short_lists(void **state)
{
    (void)state;
    make_nodes(NODES_MAX, 4);
    for (unsigned i = 0; i < GROUPS_MAX; i++) {
        add_group(health_bit(63) | health_bit(i % 30 * 2) | health_bit(i % 30 * 2 + 1));
    }
    in.nodes[63].faults = 1u << HEALTH_DOWN;
    health_evaluate(&in, &report);
    assert_int_equal(report.status, HEALTH_STATUS(DEGRADED));
    expect_message(HEALTH_DOWN, "Node 64 is down.");
    expect_message(HEALTH_NODE_QUORUM, "The controller and 60000 shards would not survive the loss "
                                       "of one node (1, 2, 3, 4, 5, 6, 7, 8 or 52 more).");
}

static void test_a_node_that_was_declared_lost_does_not_count(void **state)
{
    (void)state;
    make_nodes(5, 0);
    add_group(0x7);
    struct health_group *g = add_group(0x19);
    g->down = g->missing = 0x10;
    g->needed = 2;
    in.nodes[3].faults = health_bit(HEALTH_LOST);
    in.nodes[4].faults = health_bit(HEALTH_DOWN);
    health_evaluate(&in, &report);
    assert_int_equal(report.status, HEALTH_STATUS(UNAVAILABLE));
    expect_message(HEALTH_LOST, "Node 4 is declared lost, and not yet replaced.");
    char *remedy =
        health_text_remedy(&in, HEALTH_UNAVAILABLE, &report.findings[HEALTH_UNAVAILABLE]);
    assert_string_equal(remedy, "Start node 5. If it is permanently lost, run 'sluice cluster "
                                "recover 5', which first shows what may be lost. Even after a "
                                "start, 'sluice cluster recover' is needed for 1 of the shards, "
                                "because too many replicas are lost.");
    free(remedy);
}

static void test_every_kind_has_a_message_and_a_remedy(void **state)
{
    (void)state;
    make_nodes(3, 3);
    const struct health_finding f = {.nodes = 3, .zones = 3, .n_shards = 2, .bytes = 1};
    for (enum health_kind kind = 0; kind < HEALTH_KIND_COUNT; kind++) {
        char *message = health_text_message(&in, kind, &f);
        assert_null(strchr(message, '$'));
        assert_int_equal(message[strlen(message) - 1], '.');
        char *remedy = health_text_remedy(&in, kind, &f);
        assert_int_equal(remedy[strlen(remedy) - 1], '.');
        free(remedy);
        free(message);
    }
}

/* ---- random clusters ---- */

static uint64_t random_state;

static unsigned random_below(unsigned n)
{
    random_state = random_state * 6364136223846793005u + 1442695040888963407u;
    return (unsigned)(random_state >> 33) % n;
}

/* Returns a set that has each node with a probability of `percent`. */
static uint64_t random_nodes(unsigned percent)
{
    uint64_t set = 0;
    for (unsigned i = 0; i < in.n_nodes; i++) {
        set |= random_below(100) < percent ? health_bit(i) : 0;
    }
    return set;
}

static void make_random_cluster(void)
{
    static const enum health_kind faults[] = {HEALTH_DOWN,        HEALTH_STALLED,
                                              HEALTH_DISK_FULL,   HEALTH_KEYS_CLOSED,
                                              HEALTH_CATCHING_UP, HEALTH_STOPPING};
    unsigned n = 1 + random_below(8), percent = random_below(3) * 6;
    make_nodes(n, random_below((unsigned)min_u64(n, 4) + 1));
    for (unsigned i = 0; i < n; i++) {
        if (random_below(100) < percent) {
            in.nodes[i].faults = 1u << faults[random_below(ARRAY_LEN(faults))];
        }
        for (unsigned k = 0; k < i; k++) {
            if (random_below(100) < percent) {
                cut_link(i, k);
            }
        }
    }
    for (unsigned i = random_below(4); i < 4; i++) {
        struct health_group *g = add_group(random_nodes(70) | health_bit(random_below(n)));
        g->wanted = random_below(4) == 0 ? (uint8_t)(1 + random_below(5)) : g->wanted;
        g->responsive &= ~random_nodes(percent / 2);
        g->current = g->responsive & ~random_nodes(percent / 2);
    }
    in.stop = random_nodes(25);
}

static bool reference_counts(const struct health_group *g, unsigned node)
{
    uint32_t harmless = g->shard == NULL ? 1u << HEALTH_DISK_FULL | 1u << HEALTH_KEYS_CLOSED : 0;
    return (g->current >> node & 1) != 0 && (in.nodes[node].faults & ~harmless) == 0;
}

static bool reference_survives(const struct health_group *g, uint64_t lost)
{
    for (uint64_t set = 0; set < health_bit(in.n_nodes); set++) {
        bool works = (set & lost) == 0 && 2 * __builtin_popcountll(set) > g->n_voters;
        for (unsigned a = 0; works && a < in.n_nodes; a++) {
            works =
                (set >> a & 1) == 0 || (reference_counts(g, a) && (set & ~in.nodes[a].links) == 0);
        }
        if (works) {
            return true;
        }
    }
    return false;
}

/* Deals the wanted replicas out evenly, and then loses the fullest of the domains. */
static bool reference_is_exempt(const struct health_group *g, unsigned domains)
{
    unsigned dealt = 0, in_first = 0;
    for (; dealt < g->wanted && dealt < in.n_nodes; dealt++) {
        in_first += dealt % domains == 0;
    }
    return 2 * (dealt - in_first) <= dealt;
}

/* Compares a verdict and its finding with the reference for the losses of these sets of nodes.
 * Returns the positions in `losses` that are not survived, without exempt groups. */
static uint64_t compare_losses(Sluice__ClusterCheckReply__Verdict verdict, enum health_kind kind,
                               const uint64_t *losses, unsigned n, unsigned domains)
{
    uint64_t fatal = 0;
    unsigned shards = 0;
    bool exempt_fails = false, controller = false;
    for (const struct health_group *g = groups; g < groups + in.n_groups; g++) {
        uint64_t own = 0;
        for (unsigned i = 0; i < n; i++) {
            own |= (g->voters & losses[i]) != 0 && !reference_survives(g, losses[i]) ? 1u << i : 0;
        }
        if (own != 0 && reference_is_exempt(g, domains)) {
            exempt_fails = true;
        } else if (own != 0) {
            fatal |= own;
            shards += g->shard != NULL;
            controller = controller || g->shard == NULL;
        }
    }
    assert_int_equal(verdict, n == 0         ? HEALTH_VERDICT(NOT_APPLICABLE)
                              : fatal != 0   ? HEALTH_VERDICT(NO)
                              : exempt_fails ? HEALTH_VERDICT(PARTLY)
                                             : HEALTH_VERDICT(YES));
    assert_int_equal(report.findings[kind].n_shards, shards);
    assert_int_equal(report.findings[kind].controller, controller);
    return fatal;
}

static bool reference_has_fault(void)
{
    bool fault = false;
    for (unsigned i = 0; i < in.n_nodes; i++) {
        fault = fault || in.nodes[i].faults != 0 || in.nodes[i].links != health_bit(in.n_nodes) - 1;
    }
    for (size_t i = 0; i < in.n_groups; i++) {
        fault = fault || groups[i].current != groups[i].voters;
    }
    return fault;
}

static void test_random_clusters_match_the_reference(void **state)
{
    (void)state;
    const char *given = getenv("SEEDS");
    uint64_t seeds = given != NULL ? strtoull(given, NULL, 10) : 20000;
    unsigned statuses = 0;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        random_state = seed;
        make_random_cluster();
        health_evaluate(&in, &report);
        uint64_t nodes[NODES_MAX], zones[NODES_MAX] = {0};
        for (unsigned i = 0; i < in.n_nodes; i++) {
            nodes[i] = health_bit(i);
            zones[in.nodes[i].zone] |= nodes[i];
        }
        uint64_t fatal_nodes =
            compare_losses(report.node_quorum, HEALTH_NODE_QUORUM, nodes, in.n_nodes, in.n_nodes);
        uint64_t fatal_zones = compare_losses(report.zone_quorum, HEALTH_ZONE_QUORUM, zones,
                                              in.n_zones > 1 ? in.n_zones : 0, in.n_zones);
        compare_losses(report.stop, HEALTH_STOP_BLOCKED, &in.stop, in.stop != 0, in.n_nodes);
        assert_int_equal(report.findings[HEALTH_NODE_QUORUM].nodes, fatal_nodes);
        assert_int_equal(report.findings[HEALTH_ZONE_QUORUM].zones, fatal_zones);
        if (reference_has_fault()) {
            assert_in_range(report.status, HEALTH_STATUS(DEGRADED), HEALTH_STATUS(UNAVAILABLE));
        } else {
            assert_int_equal(report.status, (fatal_nodes | fatal_zones) != 0
                                                ? HEALTH_STATUS(AT_RISK)
                                                : HEALTH_STATUS(HEALTHY));
        }
        statuses |= 1u << report.status;
    }
    assert_int_equal(statuses, 0x1e); /* all but UNKNOWN occurred */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_deliberate_choices_are_only_notices),
        cmocka_unit_test(test_a_shard_that_wants_more_replicas_is_at_risk),
        cmocka_unit_test(test_a_stop_does_not_count_on_a_node_with_a_slow_network),
        cmocka_unit_test(test_a_majority_in_one_zone_is_at_risk),
        cmocka_unit_test(test_a_failed_link_makes_the_third_node_essential),
        cmocka_unit_test(test_space_counts_only_where_a_node_could_rebuild),
        cmocka_unit_test(test_reclaimable_space_needs_no_new_nodes),
        cmocka_unit_test(test_missing_knowledge_is_unknown),
        cmocka_unit_test(test_the_largest_cluster_has_totals_and_short_lists),
        cmocka_unit_test(test_a_node_that_was_declared_lost_does_not_count),
        cmocka_unit_test(test_every_kind_has_a_message_and_a_remedy),
        cmocka_unit_test(test_random_clusters_match_the_reference),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
