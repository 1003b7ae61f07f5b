/* sluice-worker: runs the cluster's jobs in a process separate from the nodes, until SIGTERM or
 * SIGINT. */
#include <locale.h>
#include <malloc.h>
#include <signal.h>
#include <string.h>
#include <time.h>

#include "client/common/local_key.h"
#include "client/worker/delivery/partitioning/partition.h"
#include "client/worker/worker.h"
#include "proto/util/err.h"
#include "proto/util/heap.h"
#include "storage/env_uv.h"

enum { EXIT_SETTINGS = 2 };

static int fail_settings(const char *err)
{
    worker_log("error", "worker", "%s", err);
    return EXIT_SETTINGS;
}

/* Makes malloc use one arena and keep freed blocks, so that batch buffers are reused. With an arena
 * per thread, each would retain the memory of its largest batch. */
static void configure_malloc(void)
{
    mallopt(M_ARENA_MAX, 1);
    heap_keep_buffers();
}

/* The request for the list of jobs fails only after half a minute of retries. */
static void log_connection_error(void *worker, const char *address, const char *reason)
{
    struct worker *w = worker;
    if (address[0] == '\0') {
        worker_log("error", "worker", "%s", reason);
    } else if (!atomic_load(&w->connected)) {
        worker_log("warn", "worker", "cannot connect to %s: %s", address, reason);
    }
}

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "--evaluate-queries") == 0) {
        return partition_run();
    }
    /* libarchive rejects file names that the locale cannot represent */
    setlocale(LC_CTYPE, "C.UTF-8");
    configure_malloc();
    struct worker_settings settings;
    char err[ERR_MAX] = "";
    int code = worker_settings_load(&settings, argc, argv, err);
    if (code != 0) {
        return code > 0 ? 0 : fail_settings(err);
    }
    if (!s3_role_check_grants(settings.s3_role_buckets, err)) {
        return fail_settings(err);
    }
    if (settings.zone[0] != '\0') {
        setenv("SLUICE_ZONE", settings.zone, 1); /* for every client that the worker opens */
    }
    signal(SIGPIPE, SIG_IGN);
    sigset_t stop_signals;
    sigemptyset(&stop_signals);
    sigaddset(&stop_signals, SIGTERM);
    sigaddset(&stop_signals, SIGINT);
    /* inherited by all threads, so that only sigtimedwait() receives these signals */
    pthread_sigmask(SIG_BLOCK, &stop_signals, NULL);

    struct worker w;
    /* The launcher shares the code of the settings, and does not read control groups. */
    settings.query.cores = env_uv_processors();
    const uint64_t half_kib = env_uv_memory() / 2 >> 10;
    if (settings.query_memory[0] == '\0') {
        settings.query.memory_kib = half_kib;
    }
    if (settings.function_memory[0] == '\0') {
        settings.function.memory_kib = half_kib;
    }
    worker_open(&w, &settings);
    struct local_key local_key;
    local_key_apply(&local_key, "sluice-worker", &w.client);
    struct metrics *metrics = NULL;
    if (settings.metrics[0] != '\0' &&
        (metrics = metrics_open(&w, settings.metrics, err)) == NULL) {
        return fail_settings(err);
    }
    struct sluice *s = NULL;
    struct sluice_client_options client = w.client;
    client.trouble = log_connection_error;
    client.user = &w;
    code = sluice_connect_with(&client, &s);
    if (code != 0) {
        err_set(err, "invalid endpoints, ca, cert or key: %s", sluice_error_text(code));
        return fail_settings(err);
    }
    worker_log("info", "worker", "%s starting; endpoints: %s%s%s", w.name, settings.endpoints,
               settings.zone[0] != '\0' ? "; zone: " : "", settings.zone);
    struct worker_work *work = worker_work_open(&w);
    const struct timespec pause = {.tv_sec = 1};
    do {
        worker_sync_jobs(&w, s);
    } while (sigtimedwait(&stop_signals, NULL, &pause) < 0);
    worker_log("info", "worker",
               "shutting down and releasing shards; send another signal to exit immediately");
    pthread_sigmask(SIG_UNBLOCK, &stop_signals, NULL);
    worker_work_close(work);
    worker_stop(&w);
    metrics_close(metrics);
    worker_close(&w);
    sluice_disconnect(s);
    worker_log("info", "worker", "stopped");
    return 0;
}
