#include "client/agent/agent.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <time.h>
#include <unistd.h>

#include "client/agent/checkpoint.h"
#include "client/agent/metrics.h"
#include "client/agent/takeover.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum {
    NOTE_MS = 1000, /* between two checkpoints; more if there are many files */
    METRICS_MS = 10000,
    TELL_MS = 60000, /* the same trouble is told again after so long */
    POLL_MIN_MS = 1
};

struct agent {
    const struct agent_options *options;
    struct flow *flows;
    size_t n;
    struct reader reader;
    struct sluice_publisher *publisher;
    int wake;
    bool changed; /* since the last checkpoint */
    uint64_t note_ms, metrics_ms;
    int note_code, metrics_code; /* of the last time that they were written */
    struct strbuf out;
};

void say(const char *format, ...)
{
    char line[1200];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(line, sizeof line - 1, format, args);
    va_end(args);
    size_t len = min_u64(n > 0 ? (uint64_t)n : 0, sizeof line - 2);
    for (size_t i = 0; i < len; i++) { /* users' text stays on its line */
        line[i] = (unsigned char)line[i] < ' ' || line[i] == 0x7f ? ' ' : line[i];
    }
    line[len] = '\n';
    ssize_t done = write(STDERR_FILENO, line, len + 1);
    (void)done;
}

static uint64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000 + (uint64_t)t.tv_nsec / 1000000 + 1; /* never 0 */
}

/* ---- what is written ---------------------------------------------------------------------------------- */

static void write_file(struct agent *a, const char *path, const char *what, int *last)
{
    int code = file_replace(path, a->out.data, a->out.len);
    if (code != 0 && code != *last) {
        say("cannot write %s to %s: %s. Reading goes on", what, path, strerror(-code));
    } else if (code == 0 && *last != 0) {
        say("%s is written again", path);
    }
    *last = code;
}

static void note(struct agent *a, uint64_t now)
{
    size_t files = 0;
    strbuf_truncate(&a->out, 0);
    checkpoint_print(a->flows, a->n, &a->out);
    write_file(a, a->options->checkpoint_file, "the checkpoints", &a->note_code);
    for (size_t i = 0; i < a->n; i++) {
        files += a->flows[i].n_contents;
    }
    a->changed = a->note_code != 0;
    a->note_ms = now + NOTE_MS * (1 + files / 1000);
}

static void write_metrics(struct agent *a, uint64_t now)
{
    strbuf_truncate(&a->out, 0);
    metrics_print(a->flows, a->n, &a->out);
    size_t size = sluice_publisher_metrics(a->publisher, NULL, 0) + 4096;
    size_t n = sluice_publisher_metrics(a->publisher, strbuf_reserve(&a->out, size), size);
    strbuf_commit(&a->out, min_u64(n, size - 1));
    write_file(a, a->options->settings->metrics_file, "the metrics", &a->metrics_code);
    a->metrics_ms = now + METRICS_MS;
}

/* What its stream refuses, when that changes. */
static void tell_trouble(struct flow *f, uint64_t now)
{
    const struct way *w = &f->way;
    bool delivery = f->settings->stream[0] == '>';
    const char *kind = delivery ? "delivery" : "stream", *name = f->settings->stream + delivery;
    if (w->refused != f->told_refused) {
        say("the %s %s can never take %llu records, which are lost: %s", kind, name,
            (unsigned long long)(w->refused - f->told_refused), w->why);
        f->told_refused = w->refused;
    }
    if (w->stuck && (!f->told_stuck || now - f->told_ms > TELL_MS)) {
        say("the %s %s does not take records: %s. They are kept, and sent again", kind, name,
            w->why);
        f->told_ms = now;
    } else if (!w->stuck && f->told_stuck) {
        say("the %s %s takes records again", kind, name);
    }
    f->told_stuck = w->stuck;
}

/* ---- the loop -------------------------------------------------------------------------------------------- */

/* A turn: true if there is more to do at once. */
static bool turn(struct agent *a, uint64_t now)
{
    bool more = false;
    for (size_t i = 0; i < a->n; i++) {
        struct flow *f = &a->flows[i];
        struct content *c, *next;
        a->changed = way_collect(&f->way, now) || a->changed;
        tell_trouble(f, now);
        if (now >= f->scan_ms) {
            size_t before = f->n_contents;
            uint64_t rotations = f->counts.rotations;
            bool first = !f->scanned;
            flow_scan(f, now);
            a->changed =
                a->changed || first || before != f->n_contents || rotations != f->counts.rotations;
        }
        TAILQ_FOREACH_SAFE(c, &f->contents, others, next)
        {
            more = flow_read(f, &a->reader, c, now) || more;
        }
    }
    if (a->changed && now >= a->note_ms) {
        note(a, now);
    }
    if (a->options->settings->metrics_file != NULL && now >= a->metrics_ms) {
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

static void loop(struct agent *a)
{
    int pause = shortest_poll(a);
    struct pollfd fds[] = {{.fd = a->options->stop, .events = POLLIN},
                           {.fd = a->wake, .events = POLLIN}};
    while ((fds[0].revents & POLLIN) == 0) {
        bool more = turn(a, now_ms());
        if (poll(fds, ARRAY_LEN(fds), more ? 0 : pause) > 0 && (fds[1].revents & POLLIN) != 0) {
            uint64_t n;
            ssize_t got = read(a->wake, &n, sizeof n);
            (void)got;
        }
    }
}

/* ---- beginning and end ------------------------------------------------------------------------------------ */

static void trouble(void *user, const char *address, const char *why)
{
    (void)user;
    say(address[0] != '\0' ? "node %s: %s" : "%s%s", address, why);
}

static bool open_publisher(struct agent *a)
{
    const struct agent_settings *s = a->options->settings;
    struct sluice_client_options client = {.endpoints = s->endpoints,
                                           .access_key = s->access_key,
                                           .secret_key = s->secret_key,
                                           .agent = "sluice-agent/" SLUICE_VERSION,
                                           .trouble = trouble};
    sluice_client_environment(&client);
    const struct sluice_publisher_options o = {.client = &client,
                                               .buffered_bytes_max =
                                                   SIZE_MAX / 4, /* the ways are bounded */
                                               .when_full = SLUICE_FULL_FAILS,
                                               .lifetime_ms = UINT64_MAX};
    int code = sluice_publisher_open(&o, &a->publisher);
    if (code != 0) {
        say("cannot begin: %s. Addresses: %s", sluice_error_text(code),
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
    a->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    a->reader.way_bytes = max_u64(min_u64(WAY_BYTES, WAY_BYTES_ALL / a->n), PARCEL_BYTES);
    for (size_t i = 0; i < a->n; i++) {
        struct flow *f = &a->flows[i];
        flow_open(f, &s->flows[i]);
        f->keep_days = (uint64_t)s->checkpoint_days;
        f->way.stream = sluice_publisher_stream(a->publisher, s->flows[i].stream);
        f->way.wake = a->wake;
        f->way.deterministic_keys = s->flows[i].deterministic_keys;
        if (getrandom(&f->way.random, sizeof f->way.random, GRND_NONBLOCK) < 0) {
            f->way.random = seed + i;
        }
        if (f->way.stream == NULL) {
            say("cannot put into the stream %s: its name is too long, or there are too many",
                s->flows[i].stream);
            return false;
        }
    }
    return true;
}

/* The first start beside a Kinesis Agent that was stopped. */
static bool take_over(struct agent *a)
{
    const char *path = a->options->former;
    char why[ERR_MAX];
    int files = path != NULL ? takeover(path, a->flows, a->n, now_ms(), why) : 0;
    if (files < 0) {
        say("cannot read the Kinesis Agent's checkpoints in %s: %s. Delete the file to begin as "
            "initialPosition says",
            path, why);
    } else if (path != NULL) {
        say("going on where the Kinesis Agent stopped, in %d files", files);
    }
    return files >= 0;
}

/* Where former runs of the agent have stopped. */
static bool take_checkpoints(struct agent *a)
{
    const char *path = a->options->checkpoint_file;
    char why[ERR_MAX];
    size_t n;
    char *text = file_read(path, CHECKPOINT_FILE_MAX, &n);
    if (text == NULL && errno == ENOENT) {
        return take_over(a);
    }
    if (text == NULL) {
        say("cannot read the checkpoints in %s: %s", path, strerror(errno));
        return false;
    }
    int code = checkpoint_take(a->flows, a->n, text, n, now_ms(), why);
    free(text);
    if (code != 0) {
        say("%s has no checkpoints that can be read: %s. Name another file, or delete it to begin "
            "as initialPosition says",
            path, why);
    }
    return code == 0;
}

int agent_run(const struct agent_options *o)
{
    struct agent a = {.options = o, .wake = -1};
    bool good = open_publisher(&a) && open_flows(&a) && take_checkpoints(&a);
    if (good) {
        say("reading for %zu flow%s", a.n, a.n == 1 ? "" : "s");
        loop(&a);
        say("stopping");
    }
    if (a.publisher != NULL) {
        sluice_publisher_close(a.publisher, (uint64_t)o->settings->stop_ms);
        a.publisher = NULL;
    }
    for (size_t i = 0; i < a.n; i++) { /* what arrived until now is noted, the rest comes again */
        way_collect(&a.flows[i].way, 0);
    }
    if (good) {
        note(&a, 0);
    }
    for (size_t i = 0; i < a.n; i++) {
        way_drop(&a.flows[i].way);
        flow_close(&a.flows[i]);
    }
    free(a.flows);
    free(a.reader.block);
    strbuf_free(&a.reader.plain);
    strbuf_free(&a.out);
    if (a.wake >= 0) {
        close(a.wake);
    }
    return good ? 0 : 1;
}
