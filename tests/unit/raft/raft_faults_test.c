/* Random crashes, power cuts, pauses and partitions: with the rules nothing acknowledged is lost and no two replicas differ; without one of them the checker sees it.
 *
 *   raft_faults_test                     all tests
 *   raft_faults_test fuzz FROM TO [MASK] seeds FROM..TO with the rules in MASK (enum group_rule) switched off; prints those that fail */
#include "tests/unit/raft/raft_fixture.h"

struct fuzz { uint64_t seed; unsigned disable; unsigned ms; bool snapshots; };

static bool cut_off[NODES_MAX][NODES_MAX];

static void cut(struct world *w, unsigned a, unsigned b, bool on)
{
    cut_off[a][b] = on;
    sim_cut(w->sim, w->nodes[a].host, w->nodes[b].host, on);
}

static void heal(struct world *w)
{
    for (unsigned i = 0; i < w->n_nodes; i++) {
        for (unsigned j = 0; j < w->n_nodes; j++) {
            if (i != j && cut_off[i][j]) {
                cut(w, i, j, false);
            }
        }
    }
}

static void fault(struct world *w, bool *paused)
{
    unsigned i = (unsigned)(sim_random(w->sim) % w->n_nodes), down = 0;
    for (unsigned k = 0; k < w->n_nodes; k++) {
        down += !node_up(w, k);
    }
    switch (sim_random(w->sim) % 9) {
    case 0: /* isolated, or only one way */
        for (unsigned j = 0; j < w->n_nodes; j++) {
            if (j != i) {
                cut(w, i, j, true);
                if (sim_random(w->sim) % 4 != 0) {
                    cut(w, j, i, true);
                }
            }
        }
        break;
    case 1:
    case 2:
        heal(w);
        break;
    case 3:
    case 4:
        if (node_up(w, i) && down + 1 < w->n_nodes) {
            node_crash(w, i, sim_random(w->sim) % 2 == 0 ? SIM_CRASH_KILL : SIM_CRASH_POWER);
            paused[i] = false;
        }
        break;
    case 5:
    case 6:
        for (unsigned k = 0; k < w->n_nodes; k++) {
            if (!node_up(w, k)) {
                node_start(w, k);
            } else if (paused[k]) {
                paused[k] = false;
                sim_process_pause(w->nodes[k].host, false);
            }
        }
        break;
    case 7:
        if (node_up(w, i) && !paused[i]) {
            paused[i] = true;
            sim_process_pause(w->nodes[i].host, true);
        }
        break;
    case 8: {
        unsigned j = (unsigned)(sim_random(w->sim) % w->n_nodes);
        if (i != j) {
            cut(w, i, j, true);
            cut(w, j, i, true);
        }
        if (sim_random(w->sim) % 6 == 0) { /* the power of all */
            for (unsigned k = 0; k < w->n_nodes; k++) {
                if (node_up(w, k)) {
                    node_crash(w, k, SIM_CRASH_POWER);
                    paused[k] = false;
                }
            }
        }
        break;
    }
    }
}

/* ---- a small controller: moves group 1 around, a change at a time ---- */

static struct {
    unsigned joining;       /* node + 1 */
    uint64_t joining_id;
    uint32_t generation;
    bool waiting;
    unsigned moves, stuck;
} mover;

static void moved(void *arg, int status) { (void)arg; (void)status; mover.waiting = false; }
static void replica_closed(void *arg) { (void)arg; }

static bool in_configuration(const struct group_peer *peers, unsigned n, uint64_t id)
{
    for (unsigned i = 0; i < n; i++) {
        if (peers[i].raft_id == id) {
            return true;
        }
    }
    return false;
}

static void try_change(struct world *w, unsigned leader, enum group_change_kind kind, uint64_t id)
{
    (void)w;
    mover.waiting = true;
    if (group_change(machine_of(w, leader, 1)->g, kind, id, moved, NULL) != 0) {
        mover.waiting = false;
    }
}

static void move_replicas(struct world *w, const bool *paused, bool only_tidy)
{
    int l = world_leader(w, 1);
    if (l < 0 || paused[l] || (mover.waiting && mover.stuck++ < 20)) {
        return;
    }
    mover.waiting = false;
    mover.stuck = 0;
    struct group *lead = machine_of(w, (unsigned)l, 1)->g;
    struct group_peer peers[GROUP_MEMBERS_MAX];
    unsigned n = group_peers(lead, peers, GROUP_MEMBERS_MAX), voters = 0;
    bool stable = lead->raft.configuration_uncommitted_index == 0;
    for (unsigned i = 0; i < n; i++) {
        voters += peers[i].voter;
    }
    for (unsigned i = 0; i < w->n_nodes && stable; i++) { /* replicas that were removed are closed for ever */
        struct machine *m = node_up(w, i) && !paused[i] ? machine_of(w, i, 1) : NULL;
        if (m != NULL && m->g != NULL && !in_configuration(peers, n, group_raft_id(m->g)) && group_raft_id(m->g) != mover.joining_id) {
            group_close(m->g, true, replica_closed, NULL);
            m->g = NULL;
        }
    }
    if (only_tidy || !stable) {
        return;
    }
    if (mover.joining == 0) {
        unsigned c = (unsigned)(sim_random(w->sim) % w->n_nodes);
        bool member = false;
        for (unsigned i = 0; i < n; i++) {
            member |= raft_id_node(peers[i].raft_id) == c + 1;
        }
        struct machine *m = node_up(w, c) ? machine_of(w, c, 1) : NULL;
        if (member || !node_up(w, c) || paused[c] || (m != NULL && m->g != NULL) || groups_find(w->nodes[c].gs, 1) != NULL) {
            return;
        }
        mover.joining = c + 1;
        mover.joining_id = raft_id_make(c + 1, 2 + mover.generation++);
        machine_open(&w->nodes[c], 1, mover.joining_id, NULL, 0, NULL);
        try_change(w, (unsigned)l, GROUP_ADD_SPARE, mover.joining_id);
        return;
    }
    for (unsigned i = 0; i < n; i++) {
        if (peers[i].raft_id == mover.joining_id) {
            if (peers[i].voter) {
                mover.joining = 0;
                mover.moves++;
            } else {
                try_change(w, (unsigned)l, peers[i].standby ? GROUP_ASSIGN_VOTER : GROUP_ASSIGN_STANDBY, mover.joining_id);
                return;
            }
        }
    }
    if (mover.joining != 0) {
        try_change(w, (unsigned)l, GROUP_ADD_SPARE, mover.joining_id);
    } else if (voters > 3) {
        try_change(w, (unsigned)l, GROUP_REMOVE, peers[sim_random(w->sim) % n].raft_id);
    }
}

static void fuzz_run(const struct fuzz *f)
{
    bool moving = f->seed % 4 == 1;
    struct world *w = world_new(f->seed, f->seed % 3 == 0 || moving ? 5 : 3, 2);
    w->n_members = moving ? 3 : w->n_nodes;
    w->disable = f->disable;
    w->quiet_violations = f->disable != 0;
    if (f->snapshots) {
        w->snapshot_bytes = 8 << 10;
        w->trailing_bytes = f->seed % 2 == 0 ? 512 : 8 << 10;
    }
    if (f->seed % 5 == 0) { /* by Raft's own timers more often than by the detector */
        w->heartbeat_ms = 100;
        w->election_ms = 600;
    }
    bool slow = f->seed % 8 == 7; /* a vote or an entry is often sent long before it is durable */
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_host_set_disk(w->nodes[i].host, &(struct sim_disk){.sync_ns = {slow ? 10 * MS : 200000, slow ? 150 * MS : 6 * MS}, .write_ns = {10000, 100000}, .read_ns = {50000, 200000},
                                                               .slow_ppm = 30000, .slow_ns = {20 * MS, 300 * MS}});
    }
    sim_set_net(w->sim, &(struct sim_net){.delay_ns = {100000, (1 + f->seed % 30) * MS}, .stall_ppm = 2000, .stall_ns = {10 * MS, 400 * MS},
                                          .loss_ppm = f->seed % 4 == 0 ? 500 : 0});
    bool paused[NODES_MAX] = {false};
    world_start(w);
    uint64_t next_fault = 500, next_move = 1000;
    while (now_ms(w) < f->ms) {
        run_ms(w, 1);
        for (unsigned i = 0; i < w->n_nodes; i++) {
            for (uint64_t g = 1; g <= w->n_groups; g++) {
                if (node_up(w, i) && !paused[i] && sim_random(w->sim) % 12 == 0) {
                    node_put(w, i, g, 1, 100, NULL);
                }
            }
        }
        if (moving && now_ms(w) >= next_move) {
            next_move = now_ms(w) + 100;
            move_replicas(w, paused, false);
        } else if (sim_random(w->sim) % 700 == 0) {
            int l = world_leader(w, 2);
            if (l >= 0 && !paused[l]) {
                group_transfer(machine_of(w, (unsigned)l, 2)->g, 0, NULL, NULL);
            }
        }
        if (now_ms(w) >= next_fault) {
            next_fault = now_ms(w) + 30 + sim_random(w->sim) % 700;
            fault(w, paused);
        }
    }
    /* Heal: everything must come back. */
    heal(w);
    sim_set_net(w->sim, &(struct sim_net){.delay_ns = {100000, 1 * MS}});
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_host_set_disk(w->nodes[i].host, &(struct sim_disk){.sync_ns = {200000, 2 * MS}, .write_ns = {10000, 100000}, .read_ns = {50000, 200000}});
        if (!node_up(w, i)) {
            node_start(w, i);
        } else if (paused[i]) {
            sim_process_pause(w->nodes[i].host, false);
        }
    }
    bool none[NODES_MAX] = {false};
    mover.joining_id = 0;
    for (unsigned i = 0; i < 30; i++) {
        run_ms(w, 100);
        if (moving) {
            move_replicas(w, none, true);
        }
    }
    int64_t ms = world_await_leaders(w, 15000);
    CHECK(ms >= 0);
    for (uint64_t g = 1; g <= w->n_groups; g++) {
        CHECK(world_put(w, g, 100) == 0);
    }
    run_ms(w, 5000);
    world_check(w, true);
    uint64_t steps = 0;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        for (uint64_t g = 1; g <= w->n_groups; g++) {
            steps += machine_of(w, i, g) == NULL ? 0 : machine_of(w, i, g)->installs;
        }
    }
    if (getenv("FUZZ_TELL") != NULL) {
        printf("seed %llu: %u done, %u unknown, %llu installs in the last lives, %u moves, %u violations\n", (unsigned long long)f->seed, w->done, w->unknown,
               (unsigned long long)steps, mover.moves, w->violations);
    }
    CHECK(w->done > 50);
    CHECK(w->violations == 0 && w->exits == 0);
}

/* In a child: true if the seed passed. */
static bool fuzz_seed(uint64_t seed, unsigned disable, unsigned ms, bool quiet)
{
    fflush(stdout);
    fflush(stderr);
    pid_t pid = fork();
    if (pid == 0) {
        setitimer(ITIMER_PROF, &(struct itimerval){.it_value.tv_sec = 60}, NULL); /* of the processor, however busy the machine is */
        if (quiet) {
            CHECK(freopen("/dev/null", "w", stderr) != NULL);
        }
        fuzz_run(&(struct fuzz){.seed = seed, .disable = disable, .ms = ms, .snapshots = seed % 2 == 1});
        fflush(stdout);
        _exit(0);
    }
    int status = 0;
    CHECK(waitpid(pid, &status, 0) == pid);
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

static void survives_faults(void **state)
{
    (void)state;
    static const uint64_t once_failed[] = {224, 37, 26, 11, 4};
    for (uint64_t seed = 1; seed <= 8 + ARRAY_LEN(once_failed); seed++) {
        uint64_t s = seed <= 8 ? seed : once_failed[seed - 9];
        if (!fuzz_seed(s, 0, 20000, false)) {
            fail_msg("seed %llu", (unsigned long long)s);
        }
    }
}

int main(int argc, char **argv)
{
    if (argc >= 4 && strcmp(argv[1], "fuzz") == 0) {
        unsigned failed = 0, disable = argc > 4 ? (unsigned)strtoul(argv[4], NULL, 0) : 0, ms = argc > 5 ? (unsigned)atoi(argv[5]) : 20000;
        uint64_t from = strtoull(argv[2], NULL, 0), to = strtoull(argv[3], NULL, 0);
        for (uint64_t seed = from; seed <= to; seed++) {
            if (!fuzz_seed(seed, disable, ms, disable != 0)) {
                printf("seed %llu failed\n", (unsigned long long)seed);
                failed++;
            }
        }
        printf("%llu seeds, %u failed\n", (unsigned long long)(to - from + 1), failed);
        return failed > 0;
    }
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(survives_faults),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
