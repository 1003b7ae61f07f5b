/* metrics.c: serves the worker's readiness, and its metrics in the Prometheus text format, with
 * libmicrohttpd. Job names are labels, so the number of jobs shown is limited. */
#include "client/worker/delivery/repair.h"
#include "client/worker/worker.h"

#include <microhttpd.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/delivery/objects/parquet_process.h"
#include "client/worker/demand.h"
#include "client/worker/job_events.h"
#include "client/worker/job_metrics.h"
#include "client/worker/queries/queries.h"
#include "client/worker/schemas/source_watch.h"
#include "client/worker/request_origin.h"
#include "client/worker/schemas/schema_cache.h"
#include "proto/base.h"
#include "proto/util/err.h"
#include "storage/os/local_user.h"

enum { JOBS_SHOWN = 200 };

struct metrics {
    struct worker *worker;
    struct MHD_Daemon *daemon;
    char host[256];
};

static const struct {
    const char *name, *text;
    size_t at;
} counters[] = {
    {"records_in", "Records finished: processed, filtered, duplicate, late, failed or skipped.",
     offsetof(Sluice__JobState, records_in)},
    {"bytes_in", "Bytes written to the destination.", offsetof(Sluice__JobState, bytes_in)},
    {"records_out", "Records written to the destination.", offsetof(Sluice__JobState, records_out)},
    {"bytes_out", "Bytes written to the destination.", offsetof(Sluice__JobState, bytes_out)},
    {"records_failed",
     "Records that failed permanently, including those sent to a dead-letter stream or a backup.",
     offsetof(Sluice__JobState, records_failed)},
    {"records_dropped", "Records removed by a filter or a transformation, or late for a query.",
     offsetof(Sluice__JobState, records_dropped)},
    {"records_duplicate", "Records that the destination already had.",
     offsetof(Sluice__JobState, records_duplicate)},
    {"records_skipped", "Records skipped at a user's request, or heartbeats that a query read.",
     offsetof(Sluice__JobState, records_skipped)},
    {"records_expired", "Records that expired before they were read.",
     offsetof(Sluice__JobState, records_expired)},
    {"records_absent", "Records that were aborted, or compacted before they were read.",
     offsetof(Sluice__JobState, records_absent)},
    {"retries", "Failed calls to destinations and functions that were retried.",
     offsetof(Sluice__JobState, retries)},
};

struct job_metrics_row {
    char labels[160];
    Sluice__JobState sum;
    unsigned shards, stuck;
    uint64_t engine_bytes;
    unsigned memory_percent, engine_threads;
    bool has_query;
};

/* Fills `v` with one row of metrics per job and returns the number of rows. Jobs beyond JOBS_SHOWN
 * are summed in the last row. No label is named `job`, because Prometheus uses that name for the
 * scrape target. */
static size_t collect_rows(struct worker *w, struct job_metrics_row *v)
{
    size_t n = 0;
    struct job *j;
    pthread_mutex_lock(&w->lock);
    LIST_FOREACH(j, &w->jobs, others)
    {
        if (atomic_load(&j->superseded)) {
            continue; /* its next version has the same labels */
        }
        struct job_metrics_row r;
        job_items_sum(j, &r.sum, &r.shards, &r.stuck);
        r.engine_bytes = atomic_load(&j->engine_bytes);
        r.memory_percent = atomic_load(&j->memory_percent);
        r.engine_threads = atomic_load(&j->engine_threads);
        r.has_query = j->kind == &job_query;
        if (n < JOBS_SHOWN) {
            v[n] = r;
            snprintf(v[n++].labels, sizeof v->labels, "kind=\"%s\",account=\"%s\",name=\"%s\"",
                     j->kind->noun, j->account, j->name);
            continue;
        }
        struct job_metrics_row *rest = &v[JOBS_SHOWN - 1];
        snprintf(rest->labels, sizeof rest->labels, "kind=\"\",account=\"\",name=\"(others)\"");
        for (size_t i = 0; i < ARRAY_LEN(counters); i++) {
            *(uint64_t *)((char *)&rest->sum + counters[i].at) +=
                *(uint64_t *)((char *)&r.sum + counters[i].at);
        }
        rest->shards += r.shards;
        rest->stuck += r.stuck;
        rest->sum.state_bytes += r.sum.state_bytes;
        rest->engine_bytes += r.engine_bytes;
        rest->memory_percent = (unsigned)max_u64(rest->memory_percent, r.memory_percent);
        rest->engine_threads += r.engine_threads;
        rest->has_query |= r.has_query;
    }
    pthread_mutex_unlock(&w->lock);
    return n;
}

static void print_gauge(FILE *out, const char *name, const char *text, unsigned long long value)
{
    fprintf(out,
            "# HELP sluice_worker_%s %s\n# TYPE sluice_worker_%s gauge\nsluice_worker_%s %llu\n",
            name, text, name, name, value);
}

static void print_counter(FILE *out, const char *name, const char *text, unsigned long long value)
{
    fprintf(out,
            "# HELP sluice_worker_%s_total %s\n# TYPE sluice_worker_%s_total "
            "counter\nsluice_worker_%s_total %llu\n",
            name, text, name, name, value);
}

static void print_scheduling(struct worker *w, FILE *out)
{
    uint64_t now_ms = worker_now_ms();
    size_t failing = 0;
    struct job *j;
    pthread_mutex_lock(&w->lock);
    LIST_FOREACH(j, &w->jobs, others)
    {
        failing += job_is_failing(j, now_ms);
    }
    print_gauge(out, "jobs", "Jobs running on this worker.", w->n_jobs);
    print_gauge(out, "jobs_failing",
                "Jobs that are failing on this worker, so that another worker also tries them.",
                failing);
    print_gauge(out, "jobs_refused",
                "Jobs not running on this worker for lack of file descriptors.", w->n_refused);
    print_gauge(out, "live_workers", "Workers that share the jobs, including this one.",
                placement_count_workers(&w->placement));
    fprintf(out,
            "# HELP sluice_worker_needed_workers Workers that the jobs of the whole cluster need.\n"
            "# TYPE sluice_worker_needed_workers gauge\nsluice_worker_needed_workers %.3f\n",
            (double)placement_sum_demand(&w->placement) / DEMAND_WORKER);
    pthread_mutex_unlock(&w->lock);
    print_gauge(out, "threads", "Threads that process records or call functions.",
                thread_pool_count_threads(w->processing));
}

static void print_telemetry(FILE *out)
{
    const struct job_event_totals events = job_events_get_totals();
    print_counter(out, "log_events", "Events that jobs stored in log groups.", events.stored);
    print_counter(out, "log_events_dropped",
                  "Events that jobs could not store in log groups, or whose outcome is unknown.",
                  events.lost);
    print_gauge(out, "log_buffer_bytes", "Memory used by log events that are not stored yet.",
                events.buffered->used);
    print_counter(out, "metric_samples_dropped",
                  "Samples of CloudWatch metrics that may not have reached a node.",
                  job_metrics_count_lost());
}

static void print_schemas(struct worker *w, FILE *out)
{
    const struct schema_cache_stats stats = schema_cache_get_stats(w->schemas);
    print_counter(out, "schema_fetches", "Schemas that were requested from registries by id.",
                  stats.fetches);
    print_counter(out, "schema_fetches_failed", "Fetches of schemas that failed and delay readers.",
                  stats.failures);
    print_gauge(out, "schema_cache_bytes", "Memory used by cached schemas.", stats.bytes);
}

static void print_queries(struct worker *w, const struct job_metrics_row *v, size_t n, FILE *out)
{
    print_gauge(out, "query_memory_bytes", "Memory reserved for query engines.",
                queries_get_memory()->used << 10);
    print_gauge(out, "query_memory_max_bytes",
                "Memory limit for query engines (the query-memory setting).",
                w->settings->query.memory_kib << 10);
    const struct source_watch_totals sources = source_watch_get_totals();
    print_counter(out, "schema_changes", "Further versions of schemas that jobs have found.",
                  sources.schema_changes);
    print_gauge(out, "source_warnings",
                "Sources of jobs with an unresolved schema change or possibly missed deletes.",
                sources.warnings);
    print_counter(out, "delivery_repair_records",
                  "Records that deliveries have read again after lost commits or a truncate.",
                  repair_count_records());
    const struct queries_rebuild_totals rebuilds = queries_get_rebuild_totals();
    print_gauge(out, "query_rebuilds", "Edited queries whose state this worker is computing.",
                rebuilds.running);
    print_gauge(out, "query_rebuild_pending_records",
                "Records that these rebuilds have yet to read.", rebuilds.pending_records);
    print_counter(out, "query_rebuild_records", "Records that rebuilds have read.",
                  rebuilds.records);
    print_counter(out, "query_rebuilds_failed", "Attempts of rebuilds that failed.",
                  rebuilds.failed);
    print_counter(out, "query_rebuilds_incomplete", "Rebuilds that lacked expired records.",
                  rebuilds.incomplete);
    print_counter(out, "query_rebuilds_restored", "Rebuilds that started from a snapshot.",
                  rebuilds.restored);
    print_counter(out, "query_divisions", "Updates that have added partitions to a query.",
                  rebuilds.divisions);
    fputs("# HELP sluice_job_state_bytes Size of the state of the query's partitions on this "
          "worker.\n"
          "# TYPE sluice_job_state_bytes gauge\n",
          out);
    for (size_t k = 0; k < n; k++) {
        if (v[k].has_query) {
            fprintf(out, "sluice_job_state_bytes{%s} %llu\n", v[k].labels,
                    (unsigned long long)v[k].sum.state_bytes);
        }
    }
    fputs("# HELP sluice_job_engine_memory_bytes Private resident memory of the query's engine.\n"
          "# TYPE sluice_job_engine_memory_bytes gauge\n",
          out);
    for (size_t k = 0; k < n; k++) {
        if (v[k].has_query) {
            fprintf(out, "sluice_job_engine_memory_bytes{%s} %llu\n", v[k].labels,
                    (unsigned long long)v[k].engine_bytes);
        }
    }
    fputs("# HELP sluice_job_memory_used_ratio Part of the query's nearest memory limit in use.\n"
          "# TYPE sluice_job_memory_used_ratio gauge\n",
          out);
    for (size_t k = 0; k < n; k++) {
        if (v[k].has_query) {
            fprintf(out, "sluice_job_memory_used_ratio{%s} %.2f\n", v[k].labels,
                    v[k].memory_percent / 100.0);
        }
    }
    fputs("# HELP sluice_job_engine_threads Threads in which the query's engine runs SQL.\n"
          "# TYPE sluice_job_engine_threads gauge\n",
          out);
    for (size_t k = 0; k < n; k++) {
        if (v[k].has_query) {
            fprintf(out, "sluice_job_engine_threads{%s} %u\n", v[k].labels, v[k].engine_threads);
        }
    }
}

static void print_pools(const struct worker *w, FILE *out)
{
    struct pool_totals all = {0};
    atomic_pool_report(&w->memory.pool, "job_memory", &all);
    atomic_pool_report(thread_pool_get_busy(w->processing), "job_threads", &all);
    atomic_pool_report(thread_pool_get_busy(w->housekeeping), "job_state_threads", &all);
    atomic_pool_report(job_events_get_totals().buffered, "job_log_memory", &all);
    atomic_pool_report(schema_cache_get_fetches(w->schemas), "schema_fetches", &all);
    atomic_pool_report(queries_get_memory(), "query_memory_kib", &all);
    atomic_pool_report(parquet_process_get_slots(), "parquet_processes", &all);
    functions_report_pools(&all);
    work_pools_report(w, &all);
    struct strbuf text = {0};
    pool_totals_print(&all, &text);
    fwrite(text.data, 1, text.len, out);
    strbuf_free(&text);
    pool_totals_free(&all);
}

static void print_metrics(struct worker *w, FILE *out)
{
    struct job_metrics_row *v = xcalloc(JOBS_SHOWN, sizeof *v);
    size_t n = collect_rows(w, v);
    print_gauge(out, "connected",
                "1 if the last request for the cluster's job list succeeded, otherwise 0.",
                atomic_load(&w->connected));
    print_scheduling(w, out);
    print_telemetry(out);
    print_schemas(w, out);
    print_pools(w, out);
    print_gauge(out, "memory_bytes", "Memory used by buffered records.",
                atomic_load(&w->memory.pool.used));
    print_gauge(out, "memory_max_bytes", "Memory limit for buffered records (the memory setting).",
                w->memory.pool.limit);
    print_gauge(out, "statements", "Ad hoc SQL statements running on this worker.",
                w->work_pools[POOL_STATEMENTS].used);
    print_counter(out, "statements",
                  "Ad hoc SQL statements that finished, including those that failed.",
                  atomic_load(&w->statements_done));
    print_counter(out, "statements_failed", "Ad hoc SQL statements that failed.",
                  atomic_load(&w->statements_failed));
    for (size_t i = 0; i < ARRAY_LEN(counters); i++) {
        fprintf(out, "# HELP sluice_job_%s_total %s\n# TYPE sluice_job_%s_total counter\n",
                counters[i].name, counters[i].text, counters[i].name);
        for (size_t k = 0; k < n; k++) {
            fprintf(out, "sluice_job_%s_total{%s} %llu\n", counters[i].name, v[k].labels,
                    (unsigned long long)*(uint64_t *)((char *)&v[k].sum + counters[i].at));
        }
    }
    fputs(
        "# HELP sluice_job_shards Shards leased to this worker.\n# TYPE sluice_job_shards gauge\n",
        out);
    for (size_t k = 0; k < n; k++) {
        fprintf(out, "sluice_job_shards{%s} %u\n", v[k].labels, v[k].shards);
    }
    fputs("# HELP sluice_job_stuck Shards whose records currently cannot be delivered.\n"
          "# TYPE sluice_job_stuck gauge\n",
          out);
    for (size_t k = 0; k < n; k++) {
        fprintf(out, "sluice_job_stuck{%s} %u\n", v[k].labels, v[k].stuck);
    }
    print_queries(w, v, n, out);
    free(v);
}

static enum MHD_Result handle_request(void *user, struct MHD_Connection *c, const char *path,
                                      const char *method, const char *version, const char *data,
                                      size_t *data_len, void **state)
{
    (void)version;
    (void)data;
    (void)state;
    *data_len = 0;
    const union MHD_ConnectionInfo *socket =
        MHD_get_connection_info(c, MHD_CONNECTION_INFO_CONNECTION_FD);
    if (socket == NULL || local_user_is_sandboxed(local_user_of_socket(socket->connect_fd))) {
        return MHD_NO; /* the metrics name the jobs of all accounts */
    }
    const struct metrics *m = user;
    const struct origin_request request = request_origin_read(c, method);
    char missing[ORIGIN_SIZE];
    bool allowed =
        origin_request_is_allowed(&request, &(struct origin_policy){.own_host = m->host}, missing);
    bool is_get = strcmp(method, "GET") == 0;
    unsigned status = MHD_HTTP_OK;
    char *text = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&text, &len);
    if (out == NULL) {
        return MHD_NO;
    }
    if (!allowed) {
        fputs("web pages cannot read these metrics; in a browser, open them by IP address\n", out);
        status = MHD_HTTP_FORBIDDEN;
    } else if (is_get && strcmp(path, "/metrics") == 0) {
        print_metrics(m->worker, out);
    } else if (is_get && strcmp(path, "/health/ready") == 0) {
        bool ready = atomic_load(&m->worker->connected);
        fputs(ready ? "ready\n" : "not connected to the cluster: see the worker's log\n", out);
        status = ready ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE;
    } else {
        fputs("only GET /metrics and GET /health/ready are supported\n", out);
        status = MHD_HTTP_NOT_FOUND;
    }
    fclose(out);
    struct MHD_Response *r = MHD_create_response_from_buffer(len, text, MHD_RESPMEM_MUST_FREE);
    MHD_add_response_header(r, "Content-Type", "text/plain; version=0.0.4; charset=utf-8");
    enum MHD_Result result = MHD_queue_response(c, status, r);
    MHD_destroy_response(r);
    return result;
}

struct metrics *metrics_open(struct worker *w, const char *address, char err[ERR_MAX])
{
    char host[256];
    const char *colon = strrchr(address, ':');
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
    struct addrinfo *found = NULL;
    int code = EAI_NONAME;
    if (colon != NULL && (size_t)(colon - address) < sizeof host) {
        bool ipv6 = address[0] == '[' && colon[-1] == ']';
        snprintf(host, sizeof host, "%.*s", (int)(colon - address) - 2 * ipv6, address + ipv6);
        code = getaddrinfo(host[0] != '\0' ? host : NULL, colon + 1, &hints, &found);
    }
    if (code != 0) {
        err_set(err, "invalid address '%.100s': %s", address, gai_strerror(code));
        return NULL;
    }
    struct metrics *m = xcalloc(1, sizeof *m);
    m->worker = w;
    snprintf(m->host, sizeof m->host, "%s", host);
    unsigned flags =
        MHD_USE_INTERNAL_POLLING_THREAD | (found->ai_family == AF_INET6 ? MHD_USE_IPv6 : 0);
    m->daemon = MHD_start_daemon(flags, 0, NULL, NULL, handle_request, m, MHD_OPTION_SOCK_ADDR,
                                 found->ai_addr, MHD_OPTION_CONNECTION_LIMIT, 16u,
                                 MHD_OPTION_CONNECTION_TIMEOUT, 10u, MHD_OPTION_END);
    freeaddrinfo(found);
    if (m->daemon == NULL) {
        err_set(err, "cannot listen on %.100s: the address may be in use", address);
        free(m);
        return NULL;
    }
    return m;
}

void metrics_close(struct metrics *m)
{
    if (m != NULL) {
        MHD_stop_daemon(m->daemon);
        free(m);
    }
}
