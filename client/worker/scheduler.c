/* The scheduler thread: starts and stops this worker's share of the jobs, and submits the steps of
 * their life cycles to the housekeeping pool. It never waits for the cluster. */
#include <stdlib.h>
#include <time.h>

#include "client/worker/demand.h"
#include "client/worker/queries/queries.h"
#include "client/worker/worker.h"
#include "proto/base.h"

enum {
    TICK_MS = 100,
    PLACE_MS = 500,
    DEMAND_MS = 10000,
    FIRST_VIEW_MS = 3000 /* how long a starting worker waits for the list of its peers */
};

int job_spec_compare(const void *a, const void *b)
{
    const struct job_spec *x = a, *y = b;
    int order = (int)x->kind->kind - (int)y->kind->kind;
    order = order != 0 ? order : strcmp(x->account, y->account);
    return order != 0 ? order : strcmp(x->name, y->name);
}

static struct job_spec *catalog_find_job(const struct job_catalog *c, const struct job *j)
{
    struct job_spec key = {.kind = j->kind};
    memcpy(key.account, j->account, sizeof key.account);
    memcpy(key.name, j->name, sizeof key.name);
    return c->n > 0 ? bsearch(&key, c->specs, c->n, sizeof key, job_spec_compare) : NULL;
}

static bool scheduler_is_assigned(const struct worker *w, const struct job_spec *spec)
{
    return spec->workers == 0 ||
           placement_includes_self(&w->placement, get_u32(spec->id), spec->workers);
}

/* Stops the jobs that changed or moved. A changed job starts again after it has ended or
 * was superseded. */
static void scheduler_stop_jobs(struct worker *w)
{
    struct job_catalog *c = &w->catalog;
    for (size_t i = 0; i < c->n; i++) {
        c->specs[i].open = false;
    }
    struct job *j;
    LIST_FOREACH(j, &w->jobs, others)
    {
        struct job_spec *spec = catalog_find_job(c, j);
        if (spec != NULL && !atomic_load(&j->superseded)) {
            spec->open = true;
        }
        /* the job can have fetched a version before the catalog lists it */
        if (spec != NULL && spec->version <= j->version) {
            j->listed_version = max_u64(j->listed_version, spec->version);
        }
        /* after a restore, nodes would make the job's requests wait for its map version */
        if (spec == NULL || spec->version != j->listed_version ||
            c->newest_map_version < j->map_version || memcmp(spec->id, j->id, sizeof j->id) != 0 ||
            c->shared_connections != j->shared_connections ||
            (spec->tenant.user != 0 && spec->tenant.user != job_get_tenant(j).user) ||
            !scheduler_is_assigned(w, spec)) {
            job_stop(j);
        }
    }
}

/* Workers begin at different jobs, so that their limits leave out different ones. */
static void scheduler_start_jobs(struct worker *w)
{
    const struct job_catalog *c = &w->catalog;
    size_t refused = 0, first = c->n > 0 ? w->placement.instance % c->n : 0;
    const struct job_spec *example = NULL;
    for (size_t i = 0; i < c->n; i++) {
        const struct job_spec *spec = &c->specs[(first + i) % c->n];
        if (spec->open || !scheduler_is_assigned(w, spec)) {
            continue;
        }
        if (!c->shared_connections && w->n_jobs >= w->unshared_jobs_max) {
            refused++;
            example = spec;
            continue;
        }
        struct job *j = job_open(w, spec);
        LIST_INSERT_HEAD(&w->jobs, j, others);
        w->n_jobs++;
    }
    if (example != NULL && refused != w->n_refused) {
        worker_log("error", "worker",
                   "cannot run %zu jobs, such as %s '%s': the limit of open files allows %zu jobs. "
                   "Raise the limit, or upgrade all nodes so that jobs share connections",
                   refused, example->kind->noun, example->name, w->unshared_jobs_max);
    }
    w->n_refused = refused;
}

/* Stops the jobs of a worker that shuts down: first the callers of functions, then the rest. */
static void scheduler_stop_all(struct worker *w)
{
    bool callers = false;
    struct job *j;
    LIST_FOREACH(j, &w->jobs, others)
    {
        callers = callers || !j->kind->overlaps;
    }
    LIST_FOREACH(j, &w->jobs, others)
    {
        if (!j->kind->overlaps || !callers) {
            job_stop(j);
        }
    }
}

/* Advances every job and frees those that have ended. Returns true if any was freed. */
static bool scheduler_poll_jobs(struct worker *w, uint64_t now_ms)
{
    bool freed = false;
    for (struct job *j = LIST_FIRST(&w->jobs), *next; j != NULL; j = next) {
        next = LIST_NEXT(j, others);
        if (!job_poll(j, now_ms)) {
            LIST_REMOVE(j, others);
            w->n_jobs--;
            job_close(j);
            freed = true;
        }
    }
    return freed;
}

struct cpu_sample {
    uint64_t at_ms, cpu_ms;
};

static struct cpu_sample sample_cpu(const struct worker *w)
{
    struct timespec own = {0};
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &own);
    return (struct cpu_sample){.at_ms = worker_now_ms(),
                               .cpu_ms = (uint64_t)own.tv_sec * 1000 +
                                         (uint64_t)own.tv_nsec / 1000000 + w->child_cpu_ms};
}

/* The scarcest resource counts. Replaces *last with a new sample. */
static void scheduler_measure_demand(struct worker *w, struct cpu_sample *last)
{
    const struct cpu_sample now = sample_cpu(w);
    const struct atomic_pool *memory = queries_get_memory();
    uint64_t cpu_ms_max = (now.at_ms - last->at_ms) * queries_count_cores();
    uint64_t demand =
        max_u64(demand_of_usage(min_u64(now.cpu_ms - last->cpu_ms, cpu_ms_max), cpu_ms_max),
                demand_of_usage(memory->used, memory->limit));
    struct job *j;
    LIST_FOREACH(j, &w->jobs, others)
    {
        demand = max_u64(demand, max_u64(atomic_load(&j->demand), atomic_load(&j->unmet_demand)));
        if (now.at_ms < atomic_load(&j->retry_demand_until_ms)) {
            demand = max_u64(demand, atomic_load(&j->retry_demand));
        }
    }
    w->placement.demand = (uint32_t)demand;
    *last = now;
}

void *scheduler_run(void *arg)
{
    struct worker *w = arg;
    uint64_t started_ms = worker_now_ms(), placed_ms = 0, changes = 0;
    struct cpu_sample cpu = sample_cpu(w);
    for (bool done = false; !done;) {
        nanosleep(&(struct timespec){.tv_nsec = TICK_MS * 1000000L}, NULL);
        uint64_t now_ms = worker_now_ms();
        pthread_mutex_lock(&w->lock);
        bool closing = atomic_load(&w->closing);
        if (closing) {
            scheduler_stop_all(w);
        }
        bool freed = scheduler_poll_jobs(w, now_ms);
        bool has_view = w->placement.updated_ms != 0 || now_ms - started_ms >= FIRST_VIEW_MS;
        bool due = freed || changes != atomic_load(&w->changes) || now_ms - placed_ms >= PLACE_MS;
        if (!closing && has_view && due) {
            changes = atomic_load(&w->changes);
            placed_ms = now_ms;
            scheduler_stop_jobs(w);
            scheduler_start_jobs(w);
        }
        if (now_ms >= cpu.at_ms + DEMAND_MS) {
            scheduler_measure_demand(w, &cpu);
        }
        done = closing && w->n_jobs == 0;
        pthread_mutex_unlock(&w->lock);
    }
    return NULL;
}

void scheduler_fill_presence(struct worker *w, Sluice__WorkerPresence *m)
{
    uint64_t now_ms = worker_now_ms();
    sluice__worker_presence__init(m);
    pthread_mutex_lock(&w->lock);
    m->instance = w->placement.instance;
    m->demand = w->placement.demand;
    m->declined = xcalloc(w->n_jobs + 1, sizeof *m->declined);
    struct job *j;
    LIST_FOREACH(j, &w->jobs, others)
    {
        if (job_is_failing(j, now_ms)) {
            m->declined[m->n_declined++] = get_u32(j->id);
        }
    }
    pthread_mutex_unlock(&w->lock);
}

void scheduler_update_peers(struct worker *w, const Sluice__Work *m)
{
    pthread_mutex_lock(&w->lock);
    placement_update(&w->placement, m->workers, m->n_workers, worker_now_ms());
    atomic_store(&w->live_workers, placement_count_workers(&w->placement));
    pthread_mutex_unlock(&w->lock);
}
