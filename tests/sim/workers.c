/* workers.c: see workers.h. */
#include "tests/sim/workers.h"

#include "proto/base.h"
#include "server/state/cluster_map.h"
#include "server/state/controller_entry.h"

#include <stdio.h>
#include <stdlib.h>

enum { TICK_MS = 500, FAULT_EVERY = 6, AWAY_MS = 12000, LEASE_MS = 6000 };

/* Fault state of a worker. A CUT_OFF worker receives from the nodes but cannot reach them. From the
 * next tick it is also paused, so it abandons nothing that it has sent. Its requests then arrive
 * when another worker has taken over, or is about to. */
enum state { RUNS, DEAD, PAUSED, CUT_OFF, CUT_OFF_AND_PAUSED };
struct worker_process {
    struct sim_host *host;
    void *arg;
    enum state state;
    uint64_t back_at; /* time at which the process recovers, in ns */
};
struct workers {
    struct world *world;
    void (*main)(struct env *env, void *arg);
    struct worker_process all[WORKERS];
    bool cuts;
};

static void set_partition(const struct workers *a, const struct worker_process *p, bool on)
{
    for (unsigned i = 0; i < a->world->n_nodes; i++) {
        sim_cut(a->world->sim, p->host, a->world->nodes[i].host, on);
    }
}

static void inject_fault(const struct workers *a, struct worker_process *p)
{
    struct sim *sim = a->world->sim;
    uint64_t away_ms = sim_random(sim) % AWAY_MS;
    if (sim_random(sim) % 2 == 0) {
        p->state = DEAD;
        sim_process_crash(p->host, SIM_CRASH_KILL);
    } else if (a->cuts && sim_random(sim) % 2 == 0) {
        p->state = CUT_OFF;
        away_ms = LEASE_MS - 1000 + away_ms / 6;
        set_partition(a, p, true);
    } else {
        p->state = PAUSED;
        sim_process_pause(p->host, true);
    }
    p->back_at = sim_now_ns(sim) + away_ms * 1000000;
}

static void recover_process(const struct workers *a, struct worker_process *p)
{
    switch (p->state) {
    case DEAD:
        sluice_assert(sim_process_start(p->host, a->main, p->arg) == 0);
        break;
    case PAUSED:
        sim_process_pause(p->host, false);
        break;
    case CUT_OFF:
        set_partition(a, p, false);
        break;
    case CUT_OFF_AND_PAUSED:
        set_partition(a, p, false);
        p->state = PAUSED;
        return;
    case RUNS:
        return;
    }
    p->state = RUNS;
}

static void tick(void *arg)
{
    struct workers *a = arg;
    struct sim *sim = a->world->sim;
    uint64_t now = sim_now_ns(sim);
    bool healed = a->world->healed_at != 0;
    for (unsigned i = 0; i < WORKERS; i++) {
        struct worker_process *p = &a->all[i];
        if (p->state != RUNS && (healed || now >= p->back_at)) {
            recover_process(a, p);
        } else if (p->state == CUT_OFF) {
            sim_process_pause(p->host, true);
            p->state = CUT_OFF_AND_PAUSED;
        } else if (p->state == RUNS && !healed && sim_random(sim) % (FAULT_EVERY * WORKERS) == 0) {
            inject_fault(a, p);
        }
    }
    sim_at(sim, now + TICK_MS * 1000000ull, tick, a);
}

struct level_wait {
    struct world *world;
    void (*then)(void *arg);
    void *arg;
};

static void retry_await_level(void *arg)
{
    struct level_wait wait = *(struct level_wait *)arg;
    free(arg);
    workers_await_level(wait.world, wait.then, wait.arg);
}

void workers_await_level(struct world *w, void (*then)(void *arg), void *arg)
{
    const struct cluster_map *m = world_map(w);
    if (m != NULL && m->level >= FEATURE_LEVEL) {
        then(arg);
        return;
    }
    struct level_wait *wait = xcalloc(1, sizeof *wait);
    *wait = (struct level_wait){w, then, arg};
    sim_at(w->sim, sim_now_ns(w->sim) + 100 * 1000000ull, retry_await_level, wait);
}

void workers_start(struct world *w, void (*main)(struct env *env, void *arg), void *args[WORKERS],
                   bool cuts)
{
    struct workers *a = xcalloc(1, sizeof *a);
    a->world = w;
    a->main = main;
    a->cuts = cuts;
    for (unsigned i = 0; i < WORKERS; i++) {
        char name[16];
        snprintf(name, sizeof name, "worker-%u", i + 1);
        a->all[i] = (struct worker_process){.host = sim_host_add(w->sim, name), .arg = args[i]};
        sluice_assert(sim_process_start(a->all[i].host, main, args[i]) == 0);
    }
    sim_at(w->sim, sim_now_ns(w->sim) + TICK_MS * 1000000ull, tick, a);
}
