/* Runs a program that outputs one line per input line. Input is written while output is read,
 * because neither pipe can hold a whole batch.
 *
 * Most programs buffer their output to a pipe by default, so the last responses never arrive. The
 * input is then closed: the program flushes and exits, and the next call starts a new one. */
#include "client/cli/records/filter.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "client/common/clock.h"
#include "client/common/lines.h"
#include "storage/os/env_uv_threads.h"

enum {
    BLOCK = 64 << 10,
    LINE_MAX_BYTES = 16 << 20, /* the largest record in base64, plus a margin */
    SILENT_MS = 2000,          /* a program that is silent for this long has its input closed */
    EXIT_TIMEOUT_MS = 5000
};

struct filter_process {
    struct filter_process *next;
    struct consume_child child;
    struct lines lines;
    char block[BLOCK];
};

struct filter_pool {
    struct consume_context *m;
    unsigned timeout_s;
    struct env_uv_lock lock; /* protects `idle` */
    struct filter_process *idle;
    bool warned; /* the warning about buffered output was printed; atomic */
};

/* ---- one program ---- */

static struct filter_process *start_filter(struct filter_pool *all)
{
    struct filter_process *f = xcalloc(1, sizeof *f);
    if (!child_start(&f->child, all->m, NULL, true)) {
        free(f);
        return NULL;
    }
    fcntl(f->child.input, F_SETFL, O_NONBLOCK);
    fcntl(f->child.output, F_SETFL, O_NONBLOCK);
    lines_init(&f->lines, LINE_MAX_BYTES);
    return f;
}

static void close_input(struct filter_process *f)
{
    if (f->child.input >= 0) {
        close(f->child.input);
        f->child.input = -1;
    }
}

/* Closes the program's input, waits for it to exit and frees f. The program is killed after
 * EXIT_TIMEOUT_MS, or immediately if `at_once`. Returns the waitpid() status. */
static int stop_filter(struct filter_process *f, bool at_once)
{
    close_input(f);
    uint64_t until = clock_monotonic_ms() + (at_once ? 0 : EXIT_TIMEOUT_MS);
    siginfo_t exited = {0};
    while (waitid(P_PID, (id_t)f->child.pid, &exited, WEXITED | WNOHANG | WNOWAIT) == 0 &&
           exited.si_pid == 0) {
        if (clock_monotonic_ms() >= until) {
            kill(f->child.pid, SIGKILL);
            break;
        }
        nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
    }
    int status = child_wait(&f->child);
    lines_deinit(&f->lines);
    free(f);
    return status;
}

/* ---- a call ---- */

struct filter_call {
    struct filter_pool *all;
    struct filter_process *filter;
    const char *text;
    size_t len, sent;    /* size of `text` and how much of it was written, in bytes */
    size_t n, responses; /* number of input lines, and of responses so far */
    filter_response_cb on_response;
    void *arg;
    uint64_t last_output_ms;
};
enum filter_outcome { IN_PROGRESS, DONE, ENDED, SILENT, TOO_MANY, TOO_LONG, REJECTED };

static void send_more(struct filter_call *t)
{
    ssize_t n = write(t->filter->child.input, t->text + t->sent, t->len - t->sent);
    if (n > 0) {
        t->sent += (size_t)n;
    } else if (n < 0 && errno != EAGAIN && errno != EINTR) {
        t->sent = t->len; /* the program stopped reading; its output decides the outcome */
    }
}

/* Passes the complete response lines to the callback and counts them. */
static enum filter_outcome
deliver_lines(struct filter_call *t, int (*next)(struct lines *l, const char **line, size_t *len))
{
    const char *line;
    size_t len;
    int got;
    while ((got = next(&t->filter->lines, &line, &len)) == 1) {
        if (t->responses == t->n) {
            return TOO_MANY;
        }
        if (!t->on_response(t->arg, t->responses, line, len)) {
            return REJECTED;
        }
        t->responses++;
    }
    return got < 0 ? TOO_LONG : IN_PROGRESS;
}

static enum filter_outcome read_responses(struct filter_call *t)
{
    struct filter_process *f = t->filter;
    ssize_t n = read(f->child.output, f->block, sizeof f->block);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return IN_PROGRESS;
    }
    enum filter_outcome outcome;
    if (n <= 0) {
        outcome = deliver_lines(t, lines_last);
        return outcome != IN_PROGRESS ? outcome : t->n > 0 && t->responses == t->n ? DONE : ENDED;
    }
    t->last_output_ms = clock_monotonic_ms();
    lines_feed(&f->lines, f->block, (size_t)n);
    outcome = deliver_lines(t, lines_next);
    if (outcome != IN_PROGRESS || t->responses < t->n) {
        return outcome;
    }
    return f->lines.carry_len > 0 || t->sent < t->len ? TOO_MANY : DONE;
}

static void force_flush(struct filter_call *t)
{
    if (!__atomic_exchange_n(&t->all->warned, true, __ATOMIC_RELAXED)) {
        cli_error("transform: '%s' buffers its output or is slow, so it will be restarted for each "
                  "batch of records. Make it flush each line: sed -u, jq --unbuffered, python3 -u, "
                  "fflush() in awk, or stdbuf -oL before the command",
                  t->all->m->program[0]);
    }
    close_input(t->filter);
}

static enum filter_outcome wait_for_more(struct filter_call *t)
{
    struct pollfd v[2] = {
        {.fd = t->filter->child.output, .events = POLLIN},
        {.fd = t->sent < t->len ? t->filter->child.input : -1, .events = POLLOUT}};
    uint64_t silent = clock_monotonic_ms() - t->last_output_ms;
    if (silent >= (uint64_t)t->all->timeout_s * 1000) {
        return SILENT;
    }
    if (silent >= SILENT_MS && t->sent == t->len && t->filter->child.input >= 0) {
        force_flush(t);
    }
    poll(v, 2, 200);
    if (v[1].revents != 0) {
        send_more(t);
    }
    return v[0].revents != 0 ? read_responses(t) : IN_PROGRESS;
}

/* Stops the program and prints why the call failed. */
static void report_failure(struct filter_call *t, enum filter_outcome outcome)
{
    const char *name = t->all->m->program[0];
    struct consume_context *m = t->all->m;
    int status = stop_filter(t->filter, outcome != ENDED);
    if (__atomic_load_n(&m->broken, __ATOMIC_RELAXED)) {
        return; /* a fatal error was already reported */
    }
    switch (outcome) {
    case ENDED:
        if (WIFEXITED(status) && WEXITSTATUS(status) == 0) {
            cli_error("transform: '%s' exited with status 0 after %zu of %zu output lines. It must "
                      "write exactly one line per input line, and an empty line to drop a record: "
                      "use sed -u '/WORD/!s/.*//' instead of grep WORD",
                      name, t->responses, t->n);
            break;
        }
        cli_error(WIFSIGNALED(status)
                      ? "transform: '%s' was terminated by signal %d after %zu of %zu output lines"
                      : "transform: '%s' exited with status %d after %zu of %zu output lines",
                  name, WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status), t->responses,
                  t->n);
        break;
    case SILENT:
        cli_error("transform: '%s' was terminated because it wrote nothing for %u s, after %zu of "
                  "%zu output lines",
                  name, t->all->timeout_s, t->responses, t->n);
        break;
    case TOO_MANY:
        cli_error("transform: '%s' wrote more lines than it received. It must write exactly one "
                  "line per input line, and an empty line to drop a record; to emit several "
                  "records, use --format json and an array",
                  name);
        consume_abort(m);
        break;
    case TOO_LONG:
        cli_error("transform: '%s' wrote a line longer than %d MiB", name, LINE_MAX_BYTES >> 20);
        consume_abort(m);
        break;
    case REJECTED: /* already reported by the callback */
    case IN_PROGRESS:
    case DONE:
        break;
    }
}

static struct filter_process *acquire_filter(struct filter_pool *f)
{
    env_uv_lock(&f->lock);
    struct filter_process *idle = f->idle;
    f->idle = idle != NULL ? idle->next : NULL;
    env_uv_unlock(&f->lock);
    return idle != NULL ? idle : start_filter(f);
}

static void release_filter(struct filter_pool *f, struct filter_process *one)
{
    env_uv_lock(&f->lock);
    one->next = f->idle;
    f->idle = one;
    env_uv_unlock(&f->lock);
}

bool filters_call(struct filter_pool *f, const char *text, size_t len, size_t n,
                  filter_response_cb answer, void *arg)
{
    struct filter_call t = {
        .all = f, .on_response = answer, .arg = arg, .last_output_ms = clock_monotonic_ms()};
    enum filter_outcome outcome;
    while ((t.filter = acquire_filter(f)) != NULL && (outcome = read_responses(&t)) == ENDED) {
        stop_filter(t.filter, false); /* the program exited while idle */
    }
    if (t.filter == NULL) {
        return false;
    }
    t.text = text;
    t.len = len;
    t.n = n;
    while (outcome == IN_PROGRESS) {
        outcome = wait_for_more(&t);
    }
    if (outcome == DONE && t.filter->child.input >= 0) {
        release_filter(f, t.filter);
        return true;
    }
    if (outcome == DONE) {
        stop_filter(t.filter, false);
        return true;
    }
    report_failure(&t, outcome);
    return false;
}

/* ---- the pool ---- */

struct filter_pool *filters_open(struct consume_context *m, unsigned timeout_s)
{
    struct filter_pool *f = xcalloc(1, sizeof *f);
    f->m = m;
    f->timeout_s = timeout_s;
    env_uv_lock_init(&f->lock);
    return f;
}

void filters_close(struct filter_pool *f)
{
    for (struct filter_process *one; (one = f->idle) != NULL;) {
        f->idle = one->next;
        stop_filter(one, false);
    }
    env_uv_lock_deinit(&f->lock);
    free(f);
}
