#include "client/agent/agent.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <unistd.h>

#include "client/agent/checkpoint.h"
#include "client/agent/metrics.h"
#include "client/agent/takeover.h"
#include "client/common/clock.h"
#include "client/common/local_key.h"
#include "client/common/profile.h"
#include "proto/base.h"
#include "proto/internal_stream.h"
#include "proto/util/err.h"
#include "proto/version.h"

enum {
    /* minimum interval between checkpoints; multiplied when there are many files */
    CHECKPOINT_MS = 1000,
    METRICS_MS = 10000,
    WARN_REPEAT_MS = 60000, /* interval at which a persistent error is logged again */
    POLL_MIN_MS = 1
};

struct agent {
    const struct agent_options *options;
    struct flow *flows;
    size_t n;
    struct retained_entries retained;
    struct flow_reader reader;
    struct local_key local_key;
    struct sluice_publisher *publisher;
    int wake_fd;
    bool changed; /* the flows have changed since the last checkpoint */
    uint64_t checkpoint_due_ms, metrics_due_ms;
    /* result of the last write of the checkpoint and of the metrics file: 0 or -errno */
    int checkpoint_code, metrics_code;
    struct strbuf out;
};

void agent_log(const char *format, ...)
{
    char line[1200];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(line, sizeof line - 1, format, args);
    va_end(args);
    size_t len = min_u64(n > 0 ? (uint64_t)n : 0, sizeof line - 2);
    for (size_t i = 0; i < len; i++) {
        /* replace control characters, so that user data cannot break the log line */
        line[i] = (unsigned char)line[i] < ' ' || line[i] == 0x7f ? ' ' : line[i];
    }
    line[len] = '\n';
    ssize_t done = write(STDERR_FILENO, line, len + 1);
    (void)done;
}

static uint64_t now_ms(void)
{
    /* +1, because 0 means "not set" in timestamps */
    return clock_monotonic_ms() + 1;
}

/* ---- checkpoints, metrics and warnings ---- */

static void write_file(struct agent *a, const char *path, const char *what, int *last)
{
    int code = file_replace(path, a->out.data, a->out.len);
    if (code != 0 && code != *last) {
        agent_log("cannot write %s to %s: %s. The agent keeps reading", what, path,
                  strerror(-code));
    } else if (code == 0 && *last != 0) {
        agent_log("writing to %s has recovered", path);
    }
    *last = code;
}

static void write_checkpoints(struct agent *a, uint64_t now)
{
    size_t files = 0;
    strbuf_truncate(&a->out, 0);
    checkpoint_print(a->flows, a->n, &a->retained, &a->out);
    write_file(a, a->options->checkpoint_file, "the checkpoints", &a->checkpoint_code);
    for (size_t i = 0; i < a->n; i++) {
        files += a->flows[i].n_files;
    }
    a->changed = a->checkpoint_code != 0;
    a->checkpoint_due_ms = now + CHECKPOINT_MS * (1 + files / 1000);
}

static void write_metrics(struct agent *a, uint64_t now)
{
    strbuf_truncate(&a->out, 0);
    metrics_print(a->flows, a->n, &a->retained, &a->out);
    if (a->publisher != NULL) {
        size_t size = sluice_publisher_metrics(a->publisher, NULL, 0) + 4096;
        size_t n = sluice_publisher_metrics(a->publisher, strbuf_reserve(&a->out, size), size);
        strbuf_commit(&a->out, min_u64(n, size - 1));
    }
    write_file(a, a->options->settings->metrics_file, "the metrics", &a->metrics_code);
    a->metrics_due_ms = now + METRICS_MS;
}

/* Logs when the flow's stream stops or resumes accepting records. */
static void log_send_errors(struct flow *f, uint64_t now)
{
    const struct send_queue *w = &f->queue;
    bool delivery = internal_stream_is(f->settings->stream, INTERNAL_DIRECT_PUTS);
    const char *kind = delivery ? "delivery" : "stream", *name = f->settings->stream + delivery;
    if (w->stuck && (!f->logged_stuck || now - f->told_ms > WARN_REPEAT_MS)) {
        agent_log("%s %s is not accepting records: %s. They are buffered and will be retried", kind,
                  name, w->err);
        f->told_ms = now;
    } else if (!w->stuck && f->logged_stuck) {
        agent_log("%s %s is accepting records again", kind, name);
    }
    f->logged_stuck = w->stuck;
}

/* ---- main loop ---- */

/* Runs one iteration of the main loop: collects acknowledgements, scans, reads, and writes
 * checkpoints and metrics when due. Returns true if more data may be ready to read. */
static bool poll_flows(struct agent *a, uint64_t now)
{
    bool more = false;
    for (size_t i = 0; i < a->n; i++) {
        struct flow *f = &a->flows[i];
        a->changed = send_queue_collect(&f->queue, now) || a->changed;
        log_send_errors(f, now);
        if (now >= f->scan_ms) {
            size_t before = f->n_files;
            uint64_t events = f->counts.rotations + f->counts.lost_files;
            bool first = !f->scanned;
            flow_scan(f, now);
            a->changed = a->changed || first || before != f->n_files ||
                         events != f->counts.rotations + f->counts.lost_files;
        }
        more = flow_read(f, &a->reader, now) || more;
    }
    if (a->changed && now >= a->checkpoint_due_ms) {
        write_checkpoints(a, now);
    }
    if (a->options->settings->metrics_file != NULL && now >= a->metrics_due_ms) {
        write_metrics(a, now);
    }
    return more;
}

static int shortest_poll(const struct agent *a)
{
    long least = SCAN_MS;
    for (size_t i = 0; i < a->n; i++) {
        least = (long)min_u64((uint64_t)least, (uint64_t)a->flows[i].settings->poll_ms);
    }
    return (int)max_u64((uint64_t)least, POLL_MIN_MS);
}

static void run_main_loop(struct agent *a)
{
    int pause = shortest_poll(a);
    struct pollfd fds[] = {{.fd = a->options->stop_fd, .events = POLLIN},
                           {.fd = a->wake_fd, .events = POLLIN}};
    while ((fds[0].revents & POLLIN) == 0) {
        bool more = poll_flows(a, now_ms());
        if (poll(fds, ARRAY_LEN(fds), more ? 0 : pause) > 0 && (fds[1].revents & POLLIN) != 0) {
            uint64_t n;
            ssize_t got = read(a->wake_fd, &n, sizeof n);
            (void)got;
        }
    }
}

/* ---- startup and shutdown ---- */

static void log_client_error(void *user, const char *address, const char *err)
{
    const struct agent_settings *s = user;
    const char *url = s->kinesis != NULL ? s->kinesis : s->firehose;
    if (address[0] == '\0') {
        agent_log("%s", err);
        return;
    }
    agent_log("node %s: %s%s", address, err,
              url != NULL && strstr(url, "://") != NULL
                  ? ". If the node does not use the default ports 4567 and 4570, set "
                    "kinesis.endpoint to its native address (its setting 'listen')"
                  : "");
}

static void log_rewind(void *user, const char *message)
{
    (void)user;
    agent_log("%s", message);
}

static bool open_publisher(struct agent *a)
{
    const struct agent_settings *s = a->options->settings;
    struct sluice_client_options client = {.endpoints = s->endpoints,
                                           .access_key = s->access_key,
                                           .secret_key = s->secret_key,
                                           .agent = "sluice-agent/" SLUICE_VERSION,
                                           .trouble = log_client_error,
                                           .rewound = log_rewind,
                                           .user = (void *)s};
    sluice_client_environment(&client);
    const char *profile = getenv(PROFILE_VARIABLE);
    if (client.endpoints == NULL && profile != NULL && profile[0] != '\0') {
        agent_log("cannot start: " PROFILE_VARIABLE " is set, but the agent reads no profiles. "
                  "Set SLUICE_ENDPOINTS, or unset it");
        return false;
    }
    local_key_apply(&a->local_key, "sluice-agent", &client);
    const struct sluice_publisher_options o = {.client = &client,
                                               /* the send queues have their own limits */
                                               .buffered_bytes_max = SIZE_MAX / 4,
                                               .when_full = SLUICE_FULL_FAILS,
                                               .lifetime_ms = UINT64_MAX,
                                               .zstd = s->zstd};
    int code = sluice_publisher_open(&o, &a->publisher);
    if (code != 0) {
        agent_log("cannot start: %s. Endpoints: %s", sluice_error_text(code),
                  client.endpoints != NULL ? client.endpoints : "127.0.0.1:4570");
    }
    return code == 0;
}

static bool open_flows(struct agent *a)
{
    const struct agent_settings *s = a->options->settings;
    uint64_t seed = now_ms();
    a->n = s->n_flows;
    a->flows = xcalloc(a->n, sizeof *a->flows);
    a->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    a->reader.queue_bytes_max =
        max_u64(min_u64(SEND_QUEUE_BYTES_MAX, SEND_QUEUE_BYTES_TOTAL / a->n), SEND_BATCH_BYTES);
    for (size_t i = 0; i < a->n; i++) {
        struct flow *f = &a->flows[i];
        flow_open(f, &s->flows[i]);
        f->keep_days = (uint64_t)s->checkpoint_days;
        f->queue.stream = sluice_publisher_stream(a->publisher, s->flows[i].stream);
        f->queue.wake_fd = a->wake_fd;
        f->queue.deterministic_keys = s->flows[i].deterministic_keys;
        if (getrandom(&f->queue.random, sizeof f->queue.random, GRND_NONBLOCK) < 0) {
            f->queue.random = seed + i;
        }
        if (f->queue.stream == NULL) {
            agent_log(
                "cannot write to stream %s: its name is too long, or there are too many streams",
                s->flows[i].stream);
            return false;
        }
    }
    return true;
}

/* Imports the read positions of a stopped Kinesis Agent, if there is one. Called when the agent has
 * no checkpoint file yet. Returns false on error. */
static bool import_kinesis_checkpoints(struct agent *a)
{
    const char *path = a->options->kinesis_checkpoints;
    char err[ERR_MAX];
    int files =
        path != NULL ? takeover_import(path, a->flows, a->n, &a->retained, now_ms(), err) : 0;
    if (files < 0) {
        agent_log("cannot read the Kinesis Agent's checkpoints in %s: %s. Delete the file to start "
                  "from initialPosition",
                  path, err);
    } else if (path != NULL) {
        agent_log("resuming %d files from the Kinesis Agent's checkpoints", files);
    }
    return files >= 0;
}

/* Restores the read positions from the checkpoint file. Returns false, after logging the reason, if
 * it is unreadable. */
static bool load_checkpoints(struct agent *a)
{
    const char *path = a->options->checkpoint_file;
    char err[ERR_MAX];
    size_t n;
    char *text = file_read(path, CHECKPOINT_FILE_MAX, &n);
    if (text == NULL && errno == ENOENT) {
        return import_kinesis_checkpoints(a);
    }
    if (text == NULL) {
        agent_log("cannot read the checkpoints in %s: %s", path, strerror(errno));
        return false;
    }
    int code = checkpoint_load(a->flows, a->n, &a->retained, text, n, now_ms(), err);
    free(text);
    if (code != 0) {
        agent_log("invalid checkpoint file %s: %s. Specify another file, or delete it to start "
                  "from initialPosition",
                  path, err);
    }
    return code == 0;
}

int agent_run(const struct agent_options *o)
{
    struct agent a = {.options = o, .wake_fd = -1};
    bool good = open_publisher(&a) && open_flows(&a) && load_checkpoints(&a);
    if (good) {
        agent_log("started with %zu flow%s", a.n, a.n == 1 ? "" : "s");
        run_main_loop(&a);
        agent_log("stopping");
    }
    if (a.publisher != NULL) {
        sluice_publisher_close(a.publisher, (uint64_t)o->settings->stop_ms);
        a.publisher = NULL;
    }
    for (size_t i = 0; i < a.n; i++) {
        /* checkpoint the acknowledged records; the rest is sent again after a restart */
        send_queue_collect(&a.flows[i].queue, 0);
    }
    if (good) {
        write_checkpoints(&a, 0);
    }
    if (good && o->settings->metrics_file != NULL) {
        write_metrics(&a, 0);
    }
    for (size_t i = 0; i < a.n; i++) {
        send_queue_free(&a.flows[i].queue);
        flow_close(&a.flows[i]);
    }
    free(a.flows);
    retained_free(&a.retained);
    free(a.reader.block);
    strbuf_free(&a.reader.decoded);
    strbuf_free(&a.out);
    if (a.wake_fd >= 0) {
        close(a.wake_fd);
    }
    return good ? 0 : 1;
}
