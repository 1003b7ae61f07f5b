/* Ways in which a node of a simulated cluster stops making progress, for the tests of each
 * protocol. Nodes have two lanes, and the world's shard is on lane 1. */
#ifndef SLUICE_SERVER_STALL_FIXTURE_H
#define SLUICE_SERVER_STALL_FIXTURE_H

#include "tests/unit/server/cluster/server_cluster_fixture.h"

enum { RECOVERY_LIMIT_MS = 10000, HANG_MS = 16000 };

enum stall_victim { VICTIM_LEADER, VICTIM_FOLLOWER, VICTIM_CONTROLLER };

static const struct stall_fault {
    const char *name;
    enum stall_victim victim;
    unsigned what;
    uint64_t lanes;
    const char *reason;
} stall_faults[] = {
    {"the leader's writes", VICTIM_LEADER, SIM_HANG_WRITES, SIM_ALL_LANES, "a write"},
    {"a follower's writes", VICTIM_FOLLOWER, SIM_HANG_WRITES, SIM_ALL_LANES, "a write"},
    {"the controller's disk", VICTIM_CONTROLLER, SIM_HANG_WRITES | SIM_HANG_READS, SIM_ALL_LANES,
     "a write"},
    {"the writes of the leader's lane", VICTIM_LEADER, SIM_HANG_WRITES, 2, "a write of lane 1"},
    {"the writes of the other lane", VICTIM_LEADER, SIM_HANG_WRITES, 1, "a write of lane 0"},
    {"the leader's reads", VICTIM_LEADER, SIM_HANG_READS, SIM_ALL_LANES, "a read"},
    {"the leader's loop", VICTIM_LEADER, SIM_HANG_LOOP, 2, "lane 1 has been blocked"},
    {"the leader's lane 0", VICTIM_LEADER, SIM_HANG_LOOP, 1, "lane 0 has been blocked"},
};
static const struct stall_fault *stall_fault; /* of the running story */

static inline void two_lanes(struct settings *s, unsigned node)
{
    (void)node;
    s->lanes = 2;
}

/* Creates a stream with one shard on lane 1. */
static inline void create_on_lane_one(struct world *w, const char *name)
{
    if (w->nodes[0].node->map->next_group % 2 == 0) {
        create_stream(w, 0, "filler", 3);
    }
    create_stream(w, 0, name, 3);
    run_ms(w, 1000);
    CHECK(shard_on(w, 0)->lane->number == 1);
}

static inline unsigned choose_victim(struct world *w)
{
    unsigned leading = await_leader(w, NO_NODE);
    if (stall_fault->victim == VICTIM_CONTROLLER) {
        return controller_leader_node(w->nodes[0].node->controller) - 1;
    }
    return stall_fault->victim == VICTIM_LEADER ? leading : (leading + 1) % 3;
}

static inline void skip_job(struct env_job *job)
{
    (void)job;
}

/* A hung READ queue is noticed only when something reads, so this adds a read. */
static inline void begin_stall(struct world *w, unsigned node)
{
    static struct env_job read;
    sim_host_hang(w->nodes[node].host, stall_fault->what, stall_fault->lanes);
    if ((stall_fault->what & SIM_HANG_READS) != 0) {
        env_job_submit(w->nodes[node].node->shared.lanes[1]->env, ENV_QUEUE_READ, &read, skip_job,
                       skip_job);
    }
}

/* Returns true if the node is ready exactly if `ready`, and gives a reason that contains `text`. */
static inline bool readiness_is(struct world *w, unsigned node, bool ready, const char *text)
{
    char reason[ERR_MAX];
    return node_ready(w->nodes[node].node, reason) == ready && strstr(reason, text) != NULL;
}

static inline bool is_withdrawn(struct world *w, unsigned node)
{
    return stall_get(&w->nodes[node].node->stalls).withdrawn;
}

/* When one kind of client last succeeded. */
struct client_progress {
    const char *client;
    uint64_t last_ms, count;
};

static inline void note_progress(struct world *w, struct client_progress *p, uint64_t count)
{
    p->last_ms = count > 0 ? now_ms(w) : p->last_ms;
    p->count += count;
}

static inline void check_progress(struct world *w, struct client_progress *p)
{
    p->last_ms = p->last_ms != 0 ? p->last_ms : now_ms(w);
    if (now_ms(w) - p->last_ms >= RECOVERY_LIMIT_MS) {
        fprintf(stderr, "%s has made no progress for 10 s\n", p->client);
    }
    CHECK(now_ms(w) - p->last_ms < RECOVERY_LIMIT_MS);
}

/* Runs the story once for each fault, and SEEDS times if that variable is set. */
static inline void run_with_each_fault(void (*story)(struct world *w))
{
    const char *more = getenv("SEEDS");
    uint64_t seeds = more != NULL ? strtoull(more, NULL, 10) : 1;
    unsigned failed = 0;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        for (stall_fault = stall_faults; stall_fault < stall_faults + ARRAY_LEN(stall_faults);
             stall_fault++) {
            if (!story_holds(story, seed)) {
                fprintf(stderr, "failed with a hang of %s, seed %llu\n", stall_fault->name,
                        (unsigned long long)seed);
                failed++;
            }
        }
    }
    assert_int_equal(failed, 0);
}

#endif
