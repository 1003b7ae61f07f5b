/* Opens and closes the worker, and keeps its catalog of the cluster's jobs current. */
#include "client/worker/worker.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <unistd.h>

#include "client/remote/aws_credentials.h"
#include "client/worker/functions/functions.h"
#include "client/worker/job_archives.h"
#include "client/worker/schemas/schema_cache.h"
#include "proto/hello_proof.h"
#include "proto/base.h"
#include "proto/job.h"
#include "proto/jobs/delivery_mode.h"
#include "proto/jobs/descriptor.h"
#include "proto/version.h"

enum {
    PROCESSING_THREADS_MAX = 4096,
    HOUSEKEEPING_THREADS_MAX = 32,
    RESERVED_FILES = 256,
    CLOCK_TOLERANCE_MS = 10000,
    CLOCK_WARNING_INTERVAL_MS = 3600000,
    UNSHARED_JOB_FILES = 4 /* a connection to each of three nodes, and one to a destination */
};

/* All kinds of job. Add a new kind here. */
static const struct job_kind *const kinds[] = {&job_delivery, &job_functions, &job_mapping,
                                               &job_query, &job_layer};

static const char *null_if_empty(const char *text)
{
    return text[0] != '\0' ? text : NULL;
}

/* Raises the limit of open files as far as allowed, and returns it. */
static size_t worker_raise_file_limit(void)
{
    struct rlimit files = {0};
    getrlimit(RLIMIT_NOFILE, &files);
    const struct rlimit raised = {.rlim_cur = files.rlim_max, .rlim_max = files.rlim_max};
    return setrlimit(RLIMIT_NOFILE, &raised) == 0 ? raised.rlim_cur : files.rlim_cur;
}

void worker_open(struct worker *w, const struct worker_settings *s)
{
    *w = (struct worker){
        .settings = s,
        .memory = {.pool.limit = s->memory_bytes, .spare.limit = s->memory_bytes / 16}};
    w->client = (struct sluice_client_options){.endpoints = s->endpoints,
                                               .agent = "sluice-worker/" SLUICE_VERSION,
                                               .ca = null_if_empty(s->ca),
                                               .cert = null_if_empty(s->cert),
                                               .key = null_if_empty(s->key)};
    if (w->client.cert == NULL) {
        /* without a certificate, authenticate with an access key from the environment */
        struct sluice_client_options environment = {.endpoints = s->endpoints};
        sluice_client_environment(&environment);
        w->client.access_key = environment.access_key;
        w->client.secret_key = environment.secret_key;
    }
    /* A key that logs in to the cluster is not an AWS key. */
    bool has_key = w->client.access_key != NULL && !hello_names_role(w->client.access_key);
    unsigned options = has_key ? AWS_SKIP_ENVIRONMENT_KEY : 0;
    w->s3_role = (struct s3_role){s->s3_role_buckets, aws_credentials_open(environ, options)};
    snprintf(w->name, sizeof w->name, "%.*s", (int)sizeof w->name - 1, s->name);
    if (w->name[0] == '\0') {
        gethostname(w->name, sizeof w->name - 1);
    }
    pthread_mutex_init(&w->lock, NULL);
    LIST_INIT(&w->jobs);
    sql_process_configure(&s->sql);
    functions_open(&s->function);
    queries_open(&s->query);
    size_t files = max_u64(worker_raise_file_limit(), 2 * RESERVED_FILES);
    w->unshared_jobs_max = (files - RESERVED_FILES) / UNSHARED_JOB_FILES;
    work_pools_init(w);
    job_loops_open(w);
    w->schemas = schema_cache_open();
    w->processing = thread_pool_open("job-work", PROCESSING_THREADS_MAX);
    w->housekeeping = thread_pool_open("job-state", HOUSEKEEPING_THREADS_MAX);
    uint64_t *instance = &w->placement.instance;
    if (getrandom(instance, sizeof *instance, 0) != sizeof *instance ||
        pthread_create(&w->scheduler, NULL, scheduler_run, w) != 0) {
        memory_exhausted(NULL, sizeof *w);
    }
}

static void catalog_add_appending(struct job_catalog *c, const Sluice__JobInfo *job)
{
    if (job->delivery == NULL || job->stream[0] != '\0' ||
        !delivery_appends_unasked(job->delivery)) {
        return;
    }
    c->appending = xrealloc(c->appending, (c->n_appending + 1) * sizeof *c->appending);
    struct appending_delivery *d = &c->appending[c->n_appending++];
    snprintf(d->account, sizeof d->account, "%s", job->account);
    snprintf(d->name, sizeof d->name, "%s", job->name);
    d->can_mirror = delivery_can_mirror(job->delivery);
}

static void catalog_free(struct job_catalog *c)
{
    free(c->specs);
    free(c->appending);
}

/* Adds the jobs of one page that are to run. Older nodes send no shard counts, and every worker
 * then runs every job. Every worker also has all functions, because any of them may call one. */
static void catalog_add_page(struct job_catalog *c, const Sluice__JobListReply *r)
{
    c->specs = xrealloc(c->specs, (c->n + r->n_jobs + 1) * sizeof *c->specs);
    for (size_t n = 0; n < r->n_jobs; n++) {
        const Sluice__JobInfo *i = r->jobs[n];
        const struct job_kind *kind = NULL;
        for (size_t k = 0; k < ARRAY_LEN(kinds); k++) {
            kind = kinds[k]->kind == i->kind ? kinds[k] : kind;
        }
        catalog_add_appending(c, i);
        if (kind == NULL || i->paused || job_has_ended(i) || !i->ready || i->id.len != 16) {
            continue;
        }
        struct job_spec *spec = &c->specs[c->n++];
        *spec = (struct job_spec){.kind = kind, .version = i->version};
        snprintf(spec->account, sizeof spec->account, "%s", i->account);
        snprintf(spec->name, sizeof spec->name, "%s", i->name);
        memcpy(spec->id, i->id.data, sizeof spec->id);
        spec->tenant = worker_read_tenant(n < r->n_tenants ? r->tenants[n] : NULL);
        if (r->shared_connections && n < r->n_shards && kind != &job_functions) {
            spec->workers = (uint32_t)max_u64(r->shards[n], 1);
        }
        c->shared_connections = c->shared_connections || r->shared_connections;
    }
}

/* Nodes are queried in turn, so this many older lists in a row are not from one node that lags. */
enum { OLDER_LISTS_MAX = 5 };

/* The node read its clock between `sent_ms` and now, so a slow reply proves no difference. */
static void compare_clocks(struct worker *w, uint64_t sent_ms, uint64_t node_ms)
{
    if (node_ms == 0) {
        return;
    }
    int64_t behind_ms = (int64_t)(node_ms - worker_wall_ms());
    if (llabs(behind_ms) <= CLOCK_TOLERANCE_MS) {
        behind_ms = 0;
    } else if (worker_now_ms() - sent_ms > CLOCK_TOLERANCE_MS / 2) {
        return;
    }
    atomic_store(&w->clock_behind_ms, behind_ms);
    if (behind_ms != 0 && sent_ms >= w->clock_warning_due_ms) {
        w->clock_warning_due_ms = sent_ms + CLOCK_WARNING_INTERVAL_MS;
        worker_log("warn", "worker",
                   "this machine's clock is %lld seconds %s a node's: run NTP on all machines",
                   (llabs(behind_ms) + 500) / 1000, behind_ms > 0 ? "behind" : "ahead of");
    }
}

/* Reads all pages of the list into `c`, unless it is unchanged. Returns 0 or an error. */
static int list_jobs(struct worker *w, struct sluice *s, struct job_catalog *c, bool *unchanged)
{
    char after[256] = "";
    do {
        Sluice__JobList m = SLUICE__JOB_LIST__INIT;
        m.all_accounts = true;
        m.features = JOB_WORKER_LEVEL;
        m.after = after;
        m.known = w->catalog.map_version;
        ProtobufCMessage *reply;
        uint64_t sent_ms = worker_now_ms();
        int code = sluice_request(s, FRAME_JOB_LIST, &m.base, NULL, &reply);
        if (code != 0) {
            return code;
        }
        Sluice__JobListReply *r = (Sluice__JobListReply *)reply;
        compare_clocks(w, sent_ms, r->time_ms);
        bool older = r->map_version < m.known;
        w->older_lists = older ? w->older_lists + 1 : 0;
        *unchanged = r->unchanged || (older && w->older_lists < OLDER_LISTS_MAX);
        c->map_version = c->map_version == 0 ? r->map_version : c->map_version;
        c->newest_map_version = max_u64(c->newest_map_version, r->map_version);
        catalog_add_page(c, r);
        snprintf(after, sizeof after, "%s", r->next);
        protobuf_c_message_free_unpacked(reply, NULL);
    } while (!*unchanged && after[0] != '\0');
    qsort(c->specs, c->n, sizeof *c->specs, job_spec_compare);
    return 0;
}

void worker_sync_jobs(struct worker *w, struct sluice *s)
{
    struct job_catalog next = {0};
    bool unchanged = false;
    int code = list_jobs(w, s, &next, &unchanged);
    bool connected = code == 0;
    if (!atomic_exchange(&w->connected, connected) && connected) {
        worker_log("info", "worker", "connected to the cluster");
    } else if (!connected && code != w->list_error) {
        const char *message = sluice_message(s);
        worker_log("error", "worker",
                   "cannot fetch the job list: %s; running jobs continue as long as they can",
                   message[0] != '\0' ? message : sluice_error_text(code));
    }
    w->list_error = code;
    if (!connected || unchanged) {
        catalog_free(&next);
        return;
    }
    if (next.map_version < w->catalog.map_version) {
        worker_log("warn", "worker",
                   "the cluster was restored to an earlier state, or replaced: its jobs restart "
                   "from their stored checkpoints");
    }
    w->older_lists = 0;
    pthread_mutex_lock(&w->lock);
    catalog_free(&w->catalog);
    w->catalog = next;
    atomic_fetch_add(&w->changes, 1);
    pthread_mutex_unlock(&w->lock);
}

void worker_stop(struct worker *w)
{
    atomic_store(&w->closing, true);
    pthread_join(w->scheduler, NULL);
}

void worker_close(struct worker *w)
{
    thread_pool_close(w->housekeeping);
    thread_pool_close(w->processing);
    job_loops_close(w);
    schema_cache_close(w->schemas);
    functions_close();
    aws_credentials_close(w->s3_role.credentials);
    placement_free(&w->placement);
    catalog_free(&w->catalog);
    pthread_mutex_destroy(&w->lock);
}
