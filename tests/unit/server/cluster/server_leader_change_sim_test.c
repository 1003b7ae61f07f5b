/* Tests that `cluster check` is steady while leaders change, and still reports real outages. */
#include "tests/unit/server/cluster/server_placement_fixture.h"

#include "server/control/health/health.h"
#include "server/control/health/health_rules.h"

enum { SHARDS = 12, SAMPLE_MS = 10 };

static uint64_t get_findings(struct world *w)
{
    struct health_stats stats;
    health_get_stats(await_controller(w), &stats);
    return stats.findings;
}

/* Returns all findings that appear during the period. */
static uint64_t collect_findings(struct world *w, unsigned ms)
{
    uint64_t findings = 0;
    for (unsigned passed = 0; passed < ms; passed += SAMPLE_MS) {
        findings |= get_findings(w);
        run_ms(w, SAMPLE_MS);
    }
    return findings;
}

static unsigned count_leaderships(struct world *w, unsigned node)
{
    unsigned n = 0;
    for (unsigned i = 0; i < SHARDS; i++) {
        n += leader_of(w, i) == node;
    }
    return n;
}

/* Returns a node that does not lead the controller. */
static unsigned open_healthy_cluster(struct world *w)
{
    setup.replace_after_s = 300;
    open_cluster(w, 3);
    fill_shards(w, SHARDS, 1);
    AWAIT(w, 30, get_findings(w) == 0);
    return (find_controller(w) + 1) % 3;
}

SEEDED(a_restart_is_never_an_outage_and_ends_for_good)
{
    unsigned node = open_healthy_cluster(w);
    node_down(w, node, SIM_CRASH_KILL);
    uint64_t findings = collect_findings(w, 4000);
    CHECK((findings & health_bit(HEALTH_DOWN)) != 0);
    CHECK((findings & health_bit(HEALTH_UNAVAILABLE)) == 0);
    node_up(w, node);
    AWAIT(w, 30, get_findings(w) == 0);
    CHECK(count_leaderships(w, node) == 0);
    CHECK(collect_findings(w, 20000) == 0 && count_leaderships(w, node) == SHARDS / 3);
}

SEEDED(a_new_stream_causes_no_finding)
{
    open_healthy_cluster(w);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)"new";
    m.shards = SHARDS;
    client_send(dial(w, 0), FRAME_STREAM_CREATE, &m, NULL, 0);
    CHECK(collect_findings(w, 5000) == 0);
    CHECK(cluster_map_stream(await_controller(w)->map, "000000000000", "new") != NULL);
}

/* The shards have one replica, so nobody can succeed their leader. */
SEEDED(a_shard_without_a_successor_is_unavailable_at_once)
{
    unsigned node = open_healthy_cluster(w);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)"single";
    m.shards = 3;
    m.replicas = 1;
    request(w, FRAME_STREAM_CREATE, &m);
    run_ms(w, 5000);
    node_down(w, node, SIM_CRASH_KILL);
    AWAIT(w, 5, (get_findings(w) & health_bit(HEALTH_DOWN)) != 0);
    CHECK((get_findings(w) & health_bit(HEALTH_UNAVAILABLE)) != 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_restart_is_never_an_outage_and_ends_for_good),
        cmocka_unit_test(a_new_stream_causes_no_finding),
        cmocka_unit_test(a_shard_without_a_successor_is_unavailable_at_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
