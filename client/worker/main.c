/* sluice-worker: runs jobs beside the nodes, until SIGTERM or SIGINT. */
#include <locale.h>
#include <malloc.h>
#include <signal.h>
#include <string.h>
#include <time.h>

#include "client/worker/delivery/partition.h"
#include "client/worker/worker.h"
#include "proto/util/err.h"

enum { EXIT_SETTINGS = 2 };

static int refuse(const char *why)
{
    worker_log("error", "worker", "%s", why);
    return EXIT_SETTINGS;
}

/* One arena for all threads, where blocks of batches serve again. With one for each thread, as many keep what
 * their largest batch took; blocks that go back to the system cost a third of a delivery's processor time. */
static void memory_begin(void)
{
    mallopt(M_ARENA_MAX, 1);
    mallopt(M_MMAP_THRESHOLD, 32 << 20);
    mallopt(M_TRIM_THRESHOLD, 64 << 20);
}

int main(int argc, char **argv)
{
    if (argc == 2 && strcmp(argv[1], "--evaluate-queries") == 0) {
        return partition_run();
    }
    setlocale(LC_CTYPE, "C.UTF-8"); /* libarchive refuses names that the locale lacks */
    memory_begin();
    struct worker_settings settings;
    char why[ERR_MAX] = "";
    int code = worker_settings_load(&settings, argc, argv, why);
    if (code != 0) {
        return code > 0 ? 0 : refuse(why);
    }
    signal(SIGPIPE, SIG_IGN);
    sigset_t ends;
    sigemptyset(&ends);
    sigaddset(&ends, SIGTERM);
    sigaddset(&ends, SIGINT);
    pthread_sigmask(SIG_BLOCK, &ends, NULL); /* for all threads: sigtimedwait() has them */

    struct worker w;
    worker_open(&w, &settings);
    struct metrics *metrics = NULL;
    if (settings.metrics[0] != '\0' &&
        (metrics = metrics_open(&w, settings.metrics, why)) == NULL) {
        return refuse(why);
    }
    struct sluice *s = NULL;
    code = sluice_connect_with(&w.client, &s);
    if (code != 0) {
        err_set(why, "endpoints, ca, cert or key cannot be used: %s", sluice_error_text(code));
        return refuse(why);
    }
    worker_log("info", "worker", "%s starts, nodes: %s", w.name, settings.endpoints);
    struct worker_work *work = worker_work_open(&w);
    const struct timespec pause = {.tv_sec = 1};
    do {
        worker_turn(&w, s);
    } while (sigtimedwait(&ends, NULL, &pause) < 0);
    worker_log("info", "worker", "gives its shards back; another signal ends it at once");
    pthread_sigmask(SIG_UNBLOCK, &ends, NULL);
    worker_work_close(work);
    worker_stop(&w);
    metrics_close(metrics);
    worker_close(&w);
    sluice_disconnect(s);
    worker_log("info", "worker", "has ended");
    return 0;
}
