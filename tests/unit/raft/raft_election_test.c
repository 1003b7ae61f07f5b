/* Elections in which every voter that is up must support the same candidate. */
#include "tests/unit/raft/raft_fixture.h"

/* The limits are in simulated time. Clients must recover within 10 s. */
enum { GROUPS = 32, SEEDS = 8, FAST_DISKS_MS = 3000, SLOW_DISKS_MS = 8000 };

static void set_sync_ms(struct world *w, unsigned node, uint64_t min_ms, uint64_t max_ms)
{
    const struct sim_disk disk = {.sync_ns = {min_ms * MS, max_ms * MS},
                                  .write_ns = {10000, 100000},
                                  .read_ns = {50000, 200000}};
    sim_host_set_disk(w->nodes[node].host, &disk);
}

static void put_to_all(struct world *w)
{
    for (uint64_t g = 1; g <= w->n_groups; g++) {
        world_put(w, g, 100);
    }
    run_ms(w, 20);
}

/* The first `count` nodes lose one link after another, and then their power. The survivors' logs
 * thus differ in the groups that those nodes led. */
static void fail_unevenly(struct world *w, unsigned count)
{
    for (unsigned survivor = count; survivor < w->n_nodes; survivor++) {
        put_to_all(w);
        for (unsigned i = 0; i < count; i++) {
            sim_cut(w->sim, w->nodes[i].host, w->nodes[survivor].host, true);
        }
    }
    for (unsigned i = 0; i < count; i++) {
        node_crash(w, i, SIM_CRASH_POWER);
    }
}

static struct world *open_world(uint64_t seed, unsigned voters)
{
    struct world *w = world_new(seed, voters, GROUPS);
    world_start(w);
    CHECK(world_await_leaders(w, 5000) >= 0);
    run_ms(w, 500);
    return w;
}

STORY(a_bare_majority_elects_its_longest_log)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        unsigned voters = seed <= SEEDS / 2 ? 5 : 7;
        struct world *w = open_world(seed, voters);
        fail_unevenly(w, voters / 2);
        CHECK(world_await_leaders(w, FAST_DISKS_MS) >= 0);
        world_check(w, false);
    }
}

/* The two that have waited retry only every few seconds. */
STORY(a_returning_voter_completes_the_majority)
{
    for (uint64_t seed = 1; seed <= SEEDS / 2; seed++) {
        struct world *w = open_world(seed, 5);
        fail_unevenly(w, 2);
        node_crash(w, 2, SIM_CRASH_POWER);
        run_ms(w, 8000);
        node_start(w, 2);
        CHECK(world_await_leaders(w, FAST_DISKS_MS) >= 0);
        world_check(w, false);
    }
}

STORY(a_bare_majority_elects_on_slow_disks)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct world *w = open_world(seed, 5);
        for (unsigned i = 0; i < w->n_nodes; i++) {
            set_sync_ms(w, i, 10, 800);
        }
        fail_unevenly(w, 2);
        CHECK(world_await_leaders(w, SLOW_DISKS_MS) >= 0);
        world_check(w, false);
    }
}

/* Only the demoted voter can hear the leader's last entries. The other two need its vote. */
STORY(a_demoted_voter_does_not_block_the_election)
{
    for (uint64_t seed = 1; seed <= SEEDS / 2; seed++) {
        struct world *w = open_world(seed, 4);
        unsigned leader = (unsigned)world_leader(w, 1), demoted = (leader + 1) % 4;
        for (unsigned i = 2; i < 4; i++) {
            sim_cut(w->sim, w->nodes[leader].host, w->nodes[(leader + i) % 4].host, true);
        }
        CHECK(group_change(machine_of(w, leader, 1)->g, GROUP_ASSIGN_STANDBY,
                           raft_id_make(demoted + 1, 1), NULL, NULL) == 0);
        put_to_all(w);
        node_crash(w, leader, SIM_CRASH_POWER);
        CHECK(world_await_leaders(w, FAST_DISKS_MS) >= 0);
        world_check(w, false);
    }
}

STORY(a_demoted_voter_catches_up)
{
    struct world *w = open_world(1, 4);
    unsigned leader = (unsigned)world_leader(w, 1), demoted = (leader + 1) % 4;
    struct group *g = machine_of(w, leader, 1)->g;
    CHECK(group_change(g, GROUP_ASSIGN_STANDBY, raft_id_make(demoted + 1, 1), NULL, NULL) == 0);
    put_to_all(w);
    run_ms(w, 1000);
    CHECK(group_commit_index(machine_of(w, demoted, 1)->g) == group_last_index(g));
    world_check(w, true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_bare_majority_elects_its_longest_log),
        cmocka_unit_test(a_returning_voter_completes_the_majority),
        cmocka_unit_test(a_bare_majority_elects_on_slow_disks),
        cmocka_unit_test(a_demoted_voter_does_not_block_the_election),
        cmocka_unit_test(a_demoted_voter_catches_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
