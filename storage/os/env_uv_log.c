/* env_uv_log.c: logging to stderr that never blocks an event loop.
 *
 * Writes to stderr can block: a full pipe, a paused terminal, a hung disk. So loops append lines to
 * a buffer, and a dedicated thread writes whole lines. Lines that do not fit are dropped, and a
 * line at that position reports their number. At exit, the process waits briefly for the buffer to
 * drain.
 *
 * A process has one stderr and so one buffer, the only process-wide state that loops share. */
#include "storage/env_uv.h"
#include "storage/os/env_uv_impl.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

enum {
    BUFFER_BYTES = 256 << 10,      /* capacity for lines waiting to be written */
    FATAL_RESERVE_BYTES = 4 << 10, /* extra capacity for the fatal error message */
    /* PIPE_BUF: writes up to this size are atomic, so lines of several processes do not mix */
    WRITE_BYTES_MAX = 4 << 10,
    EXIT_WAIT_MS = 1000 /* longest wait for the buffer to drain at exit */
};

static struct {
    pthread_mutex_t mutex; /* protects all following fields */
    pthread_cond_t filled, written;
    bool started, writing;
    bool broken; /* the last write failed, so a gap cannot be reported now */
    size_t n;
    char lines[BUFFER_BYTES + FATAL_RESERVE_BYTES];
    uint64_t gap;     /* dropped lines not yet reported */
    size_t gap_at;    /* offset in `lines` at which they were dropped */
    uint64_t dropped; /* total of dropped lines */
    env_uv_wording wording;
    void *wording_arg;
} err_log = {.mutex = PTHREAD_MUTEX_INITIALIZER,
             .filled = PTHREAD_COND_INITIALIZER,
             .written = PTHREAD_COND_INITIALIZER};

/* Writes n bytes to stderr. Returns false on an error, or if the reader accepts nothing for
 * timeout_ms (-1: no timeout). */
static bool write_all(const char *p, size_t n, int timeout_ms)
{
    while (n > 0) {
        struct pollfd ready = {.fd = STDERR_FILENO, .events = POLLOUT};
        int rc = poll(&ready, 1, timeout_ms);
        if (rc == 0) {
            return false;
        }
        ssize_t r = rc < 0 ? rc : write(STDERR_FILENO, p, min_u64(n, WRITE_BYTES_MAX));
        if (r < 0 && errno != EINTR && errno != EAGAIN) {
            /* another process may have set O_NONBLOCK on the shared file */
            return false;
        }
        p += r > 0 ? r : 0;
        n -= r > 0 ? (size_t)r : 0;
    }
    return true;
}

static size_t format_line(char *line, size_t size, bool fatal, const char *text)
{
    size_t n = err_log.wording != NULL
                   ? err_log.wording(err_log.wording_arg, line, size - 1, fatal, text)
                   : (size_t)snprintf(line, size - 1, "%s", text);
    n = min_u64(n, size - 2);
    line[n] = '\n';
    return n + 1;
}

/* ---- the thread ---- */

/* Moves as many whole lines as fit from the buffer into `piece`, or the start of an overlong line.
 * Returns the number of bytes. */
static size_t dequeue_lines(char piece[WRITE_BYTES_MAX])
{
    size_t n = min_u64(err_log.gap > 0 && err_log.gap_at > 0 ? min_u64(err_log.n, err_log.gap_at)
                                                             : err_log.n,
                       WRITE_BYTES_MAX);
    size_t whole = n;
    while (whole > 0 && err_log.lines[whole - 1] != '\n') {
        whole--;
    }
    n = whole > 0 ? whole : n;
    memcpy(piece, err_log.lines, n);
    err_log.n -= n;
    memmove(err_log.lines, err_log.lines + n, err_log.n);
    err_log.gap_at -= min_u64(n, err_log.gap_at);
    return n;
}

static void count_lost_lines(const char *piece, size_t n)
{
    uint64_t lines = 0;
    for (size_t i = 0; i < n; i++) {
        lines += piece[i] == '\n';
    }
    err_log.gap += lines;
    err_log.gap_at = 0;
    err_log.dropped += lines;
}

static void *write_lines(void *arg)
{
    (void)arg;
    pthread_setname_np(pthread_self(), "log");
    char piece[WRITE_BYTES_MAX];
    pthread_mutex_lock(&err_log.mutex);
    for (;;) {
        bool report_gap = err_log.gap > 0 && err_log.gap_at == 0 && !err_log.broken;
        if (err_log.n == 0 && !report_gap) {
            err_log.writing = false;
            pthread_cond_broadcast(&err_log.written);
            pthread_cond_wait(&err_log.filled, &err_log.mutex);
            continue;
        }
        err_log.writing = true;
        uint64_t reported = report_gap ? err_log.gap : 0;
        size_t n = report_gap ? 0 : dequeue_lines(piece);
        pthread_mutex_unlock(&err_log.mutex);
        if (report_gap) {
            char text[128];
            snprintf(text, sizeof text,
                     "%llu log lines were dropped here because the log output was blocked",
                     (unsigned long long)reported);
            n = format_line(piece, sizeof piece, false, text);
        }
        bool ok = write_all(piece, n, -1);
        pthread_mutex_lock(&err_log.mutex);
        err_log.broken = !ok;
        if (ok) {
            err_log.gap -= reported;
        } else if (!report_gap) {
            count_lost_lines(piece, n);
        }
    }
    return NULL;
}

/* Resets the logger in a forked child, which inherits the buffer but not the thread. */
static void reset_after_fork(void)
{
    pthread_mutex_init(&err_log.mutex, NULL);
    pthread_cond_init(&err_log.filled, NULL);
    pthread_cond_init(&err_log.written, NULL);
    err_log.started = err_log.writing = false;
    err_log.n = 0;
    err_log.gap = 0;
}

/* Starts the writer thread, if needed. This is deferred to the first line so that the thread
 * inherits the process's sandbox (server/node/sandbox.h). Returns false on failure. */
static bool start_thread(void)
{
    if (err_log.started) {
        return true;
    }
    pthread_t thread;
    sigset_t all, old;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &old);
    err_log.started = pthread_create(&thread, NULL, write_lines, NULL) == 0;
    pthread_sigmask(SIG_SETMASK, &old, NULL);
    if (err_log.started) {
        pthread_detach(thread);
        pthread_atfork(NULL, NULL, reset_after_fork);
    }
    return err_log.started;
}

/* ---- lines ---- */

static void enqueue_line(const char *line, size_t n, size_t capacity)
{
    bool ends = n > 0 && line[n - 1] == '\n';
    pthread_mutex_lock(&err_log.mutex);
    if (!start_thread()) {
        /* no thread could be created: write directly, but only if that does not block */
        write_all(line, n, 0);
    } else if (err_log.n + n + !ends > capacity) {
        err_log.gap_at = err_log.gap > 0 ? err_log.gap_at : err_log.n;
        err_log.gap++;
        err_log.dropped++;
    } else {
        memcpy(err_log.lines + err_log.n, line, n);
        err_log.n += n;
        if (!ends) {
            err_log.lines[err_log.n++] = '\n';
        }
        pthread_cond_signal(&err_log.filled);
    }
    pthread_mutex_unlock(&err_log.mutex);
}

void env_uv_log_flush(void)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += EXIT_WAIT_MS / 1000;
    pthread_mutex_lock(&err_log.mutex);
    while (err_log.started && (err_log.n > 0 || err_log.writing) &&
           pthread_cond_clockwait(&err_log.written, &err_log.mutex, CLOCK_MONOTONIC, &until) == 0) {
    }
    pthread_mutex_unlock(&err_log.mutex);
}

void env_uv_log(struct env *env, const char *line, size_t n)
{
    (void)env;
    enqueue_line(line, n, BUFFER_BYTES);
}

void env_uv_warn(struct env *env, const char *text)
{
    (void)env;
    char line[1024];
    size_t n = format_line(line, sizeof line, false, text);
    enqueue_line(line, n, BUFFER_BYTES);
}

/* Logs a fatal message and waits briefly for it to be written. Overrides the default in
 * proto/base.c. */
void last_words(const char *text)
{
    char line[1024];
    size_t n = format_line(line, sizeof line, true, text);
    pthread_mutex_lock(&err_log.mutex);
    bool started = err_log.started;
    pthread_mutex_unlock(&err_log.mutex);
    if (started) {
        enqueue_line(line, n, BUFFER_BYTES + FATAL_RESERVE_BYTES);
        env_uv_log_flush();
    } else {
        write_all(line, n, EXIT_WAIT_MS);
    }
}

void env_uv_fatal(struct env *env, int exit_code, const char *err)
{
    (void)env;
    char text[900];
    snprintf(text, sizeof text, "fatal (exit code %d): %s", exit_code, err);
    last_words(text);
    _exit(exit_code);
}

uint64_t env_uv_log_dropped(void)
{
    pthread_mutex_lock(&err_log.mutex);
    uint64_t n = err_log.dropped;
    pthread_mutex_unlock(&err_log.mutex);
    return n;
}

void env_uv_log_wording(env_uv_wording wording, void *arg)
{
    err_log.wording = wording;
    err_log.wording_arg = arg;
}
