/* Scenarios of the groups and links that no rule's switch plays: the leader of two that removes itself, power cuts in the middle of an install, small groups beside large entries, copies in memory. */
#include "tests/unit/raft/raft_fixture.h"

#include <malloc.h>

static void ignore(void *arg, int status) { (void)arg; (void)status; }

static void both_ways(struct world *w, unsigned a, unsigned b, bool on)
{
    sim_cut(w->sim, w->nodes[a].host, w->nodes[b].host, on);
    sim_cut(w->sim, w->nodes[b].host, w->nodes[a].host, on);
}

static bool in_child(bool (*play)(unsigned disable), unsigned disable)
{
    fflush(NULL);
    pid_t pid = fork();
    if (pid == 0) {
        setitimer(ITIMER_PROF, &(struct itimerval){.it_value.tv_sec = 240}, NULL); /* of the processor, however busy the machine is */
        _exit(play(disable) ? 0 : 3);
    }
    int status = 0;
    CHECK(waitpid(pid, &status, 0) == pid);
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

/* F15, second form: the leader of two voters is asked to remove itself. With the rule it refuses. Should the other one see itself as the only voter all the same, by a
 * change that is not committed (here: made behind the rule's back), it does not lead in the term in which the first one still does. */
static bool leader_of_two_removes_itself(unsigned disable)
{
    struct world *w = world_new(51, 2, 1);
    w->disable = disable;
    w->quiet_violations = true;
    world_start(w);
    CHECK(world_await_leaders(w, 5000) >= 0);
    for (unsigned i = 0; i < 10; i++) {
        CHECK(world_put(w, 1, 100) == 0);
        run_ms(w, 10);
    }
    unsigned l = (unsigned)world_leader(w, 1), f = 1 - l;
    struct group *g = machine_of(w, l, 1)->g, *h = machine_of(w, f, 1)->g;
    if (disable == 0) {
        CHECK(group_change(g, GROUP_REMOVE, group_raft_id(g), ignore, NULL) == SLUICE_E_CONFLICT);
    }
    g->gs->o.test_disable |= GROUP_RULE_R12; /* the one that gives the order */
    CHECK(group_change(g, GROUP_REMOVE, group_raft_id(g), ignore, NULL) == 0);
    unsigned ms = 0;
    bool self = false;
    while (ms++ < 500 && !(group_voters(h, &self) == 1 && self)) {
        sim_run_until(w->sim, sim_now_ns(w->sim) + 20000);
        ms += group_role(g) != GROUP_LEADER ? 1000 : 0;
    }
    CHECK(group_voters(h, &self) == 1 && self && group_role(g) == GROUP_LEADER);
    both_ways(w, l, f, true); /* its answer does not arrive: the change stays uncommitted at the leader */
    bool led = false;
    for (ms = 0; ms < 10000; ms++) {
        run_ms(w, 1);
        if (group_role(g) == GROUP_LEADER && group_role(h) == GROUP_LEADER && group_term(g) == group_term(h)) {
            return false;
        }
        led = led || group_role(h) == GROUP_LEADER;
    }
    CHECK(led); /* it was played: the only voter that is left goes on, in a term of its own */
    return true;
}

static void removes_itself(void **state)
{
    (void)state;
    assert_true(in_child(leader_of_two_removes_itself, 0));
    assert_false(in_child(leader_of_two_removes_itself, GROUP_RULE_R12));
}

/* F11: the power of the one that installs a snapshot fails at any moment of it, or that of the leader. Behind what it says it has there is never a hole: the
 * fixture's machine looks at every install and at the end. */
STORY(installs_are_cut_off)
{
    struct world *w = world_new(52, 3, 1);
    w->snapshot_bytes = 32 << 10;
    w->trailing_bytes = 4 << 10;
    world_start(w);
    CHECK(world_await_leaders(w, 5000) >= 0);
    unsigned installing = 0;
    for (unsigned k = 0; k < 30; k++) {
        unsigned away = ((unsigned)world_leader(w, 1) + 1) % 3;
        node_crash(w, away, SIM_CRASH_POWER);
        for (unsigned i = 0; i < 60; i++) {
            world_put(w, 1, 3000);
            run_ms(w, 3);
        }
        node_start(w, away);
        struct machine *m = machine_of(w, away, 1);
        for (unsigned ms = 0; ms < 3000 && !group_installing(m->g); ms++) {
            sim_run_until(w->sim, sim_now_ns(w->sim) + MS / 4);
            if (ms % 20 == 0) {
                world_put(w, 1, 2000);
            }
        }
        bool caught = group_installing(m->g);
        installing += caught;
        sim_run_until(w->sim, sim_now_ns(w->sim) + sim_random(w->sim) % (12 * MS));
        node_crash(w, k % 5 == 4 ? (unsigned)(world_leader(w, 1) < 0 ? 0 : world_leader(w, 1)) : away, SIM_CRASH_POWER);
        run_ms(w, 20);
        for (unsigned i = 0; i < 3; i++) {
            if (!node_up(w, i)) {
                node_start(w, i);
            }
        }
        CHECK(world_await_leaders(w, 10000) >= 0);
        run_ms(w, 1500);
    }
    printf("%u of 30 power cuts fell into an install\n", installing);
    CHECK(installing >= 15);
    CHECK(world_put(w, 1, 100) == 0);
    run_ms(w, 4000);
    world_check(w, true);
}

/* Each vote waits for a sync, and syncs take 100 to 800 ms: rounds get the time that they need, one candidate at a time, and who lost one disturbs nobody with ever
 * higher terms. */
STORY(slow_disks_elect)
{
    struct world *w = world_new(57, 3, 16);
    world_start(w);
    CHECK(world_await_leaders(w, 5000) >= 0);
    struct sim_disk slow = {.sync_ns = {100 * MS, 800 * MS}, .write_ns = {10000, 100000}, .read_ns = {50000, 200000}};
    for (unsigned i = 0; i < 3; i++) {
        sim_host_set_disk(w->nodes[i].host, &slow);
    }
    int64_t worst = 0, sum = 0;
    uint64_t terms = 0;
    for (unsigned k = 0; k < 10; k++) {
        uint64_t term = 0, after = 0;
        for (uint64_t g = 1; g <= w->n_groups; g++) {
            world_put(w, g, 100);
            unsigned l = (unsigned)world_leader(w, g);
            term += group_term(machine_of(w, l, g)->g);
        }
        run_ms(w, 100);
        unsigned dead = k % 4; /* 3: all */
        for (unsigned i = 0; i < 3; i++) {
            if (i == dead || dead == 3) {
                node_crash(w, i, SIM_CRASH_POWER);
                node_start(w, i);
            }
        }
        int64_t took = world_await_leaders(w, 15000);
        CHECK(took >= 0);
        run_ms(w, 5000);
        for (uint64_t g = 1; g <= w->n_groups; g++) {
            CHECK(world_leader(w, g) >= 0);
            after += group_term(machine_of(w, (unsigned)world_leader(w, g), g)->g);
        }
        terms += after - term;
        sum += took;
        worst = took > worst ? took : worst;
    }
    printf("leaders of 16 groups after a power cut: %lld ms on average, %lld at worst; %llu terms in 160 elections\n", (long long)sum / 10, (long long)worst,
           (unsigned long long)terms);
    CHECK(worst < 6000 && terms < 170);
    world_check(w, true);
}

/* F24: entries larger than every window on one group; elections, heartbeats and writes of the others don't wait for them. */
STORY(large_entries_hold_up_nobody)
{
    struct world *w = world_new(55, 3, 4);
    w->in_flight = 64 << 10;
    world_start(w);
    CHECK(world_await_leaders(w, 5000) >= 0);
    run_ms(w, 1000);
    uint64_t terms[5];
    for (uint64_t g = 1; g <= 4; g++) {
        terms[g] = group_term(machine_of(w, (unsigned)world_leader(w, g), g)->g);
    }
    unsigned large = 0, small = 0;
    uint64_t longest = 0;
    for (unsigned k = 0; k < 40; k++) {
        large += world_put(w, 1, 10 << 20) == 0;
        for (uint64_t g = 2; g <= 4; g++) {
            int status;
            uint64_t start = now_ms(w);
            CHECK(node_put(w, (unsigned)world_leader(w, g), g, 1, 100, &status) == 0);
            while (status == -1) {
                run_ms(w, 1);
            }
            CHECK(status == 0);
            longest = max_u64(longest, now_ms(w) - start);
            small++;
        }
    }
    printf("%u entries of 10 MiB beside %u small ones, of which none took longer than %llu ms\n", large, small, (unsigned long long)longest);
    CHECK(large >= 5 && longest < 200);
    run_ms(w, 1000);
    for (uint64_t g = 1; g <= 4; g++) {
        CHECK(group_term(machine_of(w, (unsigned)world_leader(w, g), g)->g) == terms[g]);
    }
    world_check(w, true);
}

/* F25: the payload of a log that is kept in memory lies there once on the leader and once on a follower, besides caches and buffers of bounded size. */
STORY(payload_lies_in_memory_once)
{
#ifdef SLUICE_SANITIZED
    return; /* the sanitizers' heap does not tell */
#else
    struct world *w = world_new(56, 3, 1);
    w->snapshot_bytes = 1 << 30;
    world_start(w);
    CHECK(world_await_leaders(w, 5000) >= 0);
    uint64_t base = 0, disks = 0;
    enum { BYTES = 256 << 10, WARM = 40, N = 160 };
    for (unsigned i = 0; i < WARM + N; i++) {
        if (i == WARM) {
            run_ms(w, 2000);
            struct mallinfo2 m = mallinfo2();
            base = m.uordblks + m.hblkhd;
        }
        CHECK(world_put(w, 1, BYTES) == 0);
        run_ms(w, 40);
    }
    run_ms(w, 2000);
    struct mallinfo2 m = mallinfo2();
    uint64_t grown = m.uordblks + m.hblkhd - base, payload = (uint64_t)N * BYTES;
    disks = 3 * payload; /* the simulated disks are memory, too */
    printf("%.2f copies over three nodes, beside their disks\n", (double)(grown - disks) / (double)payload);
    CHECK(grown > disks && grown - disks < payload * 7 / 2);
    world_check(w, true);
#endif
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(removes_itself), cmocka_unit_test(installs_are_cut_off),
        cmocka_unit_test(slow_disks_elect), cmocka_unit_test(large_entries_hold_up_nobody), cmocka_unit_test(payload_lies_in_memory_once),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
