/* engine_pipe.c: see engine_impl.h. The worker's ends of the pipes are nonblocking, so that a call
 * can be cancelled at any time. */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/worker/queries/engine_impl.h"
#include "proto/base.h"
#include "proto/crc32c.h"
#include "proto/util/backoff.h"
#include "proto/util/err.h"

enum {
    RESTART_MIN_MS = 500, /* initial backoff before a failed engine process is restarted */
    RESTART_MAX_MS = 30000,
    LOG_REPEAT_MS = 600000
};

void query_pipe_log(struct query_engine *e, const char *text, size_t public_len)
{
    uint64_t now = worker_now_ms();
    uint32_t crc = crc32c(0, text, strlen(text)), i = crc % ARRAY_LEN(e->logged);
    if (!atomic_load(&e->cancel) &&
        (crc != e->logged[i].crc || now - e->logged[i].ms >= LOG_REPEAT_MS)) {
        e->logged[i].crc = crc;
        e->logged[i].ms = now;
        char line[ERR_MAX + 1];
        snprintf(line, sizeof line, "%.*s%s%s", (int)public_len, text,
                 text[public_len] != '\0' ? WORKER_LOG_PRIVATE : "", text + public_len);
        e->o.log_error(e->o.user, line);
    }
}

/* ---- death of the process ---- */

static void describe_exit(int status, const char *last, char text[ERR_MAX])
{
    int signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    const char *cause = signal == SIGKILL
                            ? "it was killed, possibly because the machine ran out of memory"
                        : signal == SIGABRT ? "it aborted"
                        : signal != 0       ? "it crashed"
                                            : "it exited";
    err_set(text, "the engine stopped unexpectedly: %s%s%.*s%s", cause, last[0] != '\0' ? " (" : "",
            (int)min_u64(strcspn(last, "\n"), 300), last, last[0] != '\0' ? ")" : "");
}

/* Returns the process's status, after it has exited or was killed after `grace_ms`. */
static int end_process(struct query_engine *e, unsigned grace_ms)
{
    char ignored[ERR_MAX];
    int status = sql_process_end(&e->process, grace_ms);
    e->tasks = 0;
    if (e->o.on_memory != NULL) {
        e->o.on_memory(e->o.user, 0, ignored);
    }
    return status;
}

void query_pipe_end(struct query_engine *e)
{
    if (e->process.running) {
        end_process(e, QUERY_END_MS);
    }
}

/* Ends or reaps the process, records the reason in e->ended, and starts the restart backoff. Always
 * returns false. */
bool query_pipe_broken(struct query_engine *e, const char *err)
{
    char last[1024] = "";
    uint64_t now = worker_now_ms();
    ssize_t n = read(e->process.err, last, sizeof last - 1);
    last[n > 0 ? n : 0] = '\0';
    int status = end_process(e, err != NULL ? 0 : QUERY_END_MS);
    if (err != NULL) {
        snprintf(e->ended, sizeof e->ended, "%s", err);
    } else {
        describe_exit(status, last, e->ended);
    }
    e->pause_ms = now - e->started_ms > RESTART_MAX_MS
                      ? RESTART_MIN_MS
                      : backoff_next(RESTART_MIN_MS, RESTART_MAX_MS, e->pause_ms);
    e->not_before_ms = now + e->pause_ms;
    query_pipe_log(e, e->ended, strcspn(e->ended, err != NULL ? "" : "("));
    return false;
}

/* ---- pipes ---- */

static bool wait_for_pipe(struct query_engine *e, int fd, short events)
{
    struct pollfd on = {.fd = fd, .events = events};
    while (poll(&on, 1, QUERY_CANCEL_CHECK_MS) <= 0) {
        if (atomic_load(&e->cancel)) {
            return query_pipe_broken(e, "the query is stopping");
        }
        if (worker_now_ms() > e->until_ms) {
            char text[160];
            snprintf(text, sizeof text,
                     "a statement took more than %u s for one batch, and was terminated (setting "
                     "query-seconds)",
                     e->o.reply_timeout_ms / 1000);
            return query_pipe_broken(e, text);
        }
    }
    return true;
}

static bool send_all(struct query_engine *e, const uint8_t *data, size_t len)
{
    while (len > 0) {
        ssize_t n = write(e->process.in, data, len);
        if (n < 0 && errno != EAGAIN && errno != EINTR) {
            return query_pipe_broken(e, NULL);
        }
        if (n < 0 && !wait_for_pipe(e, e->process.in, POLLOUT)) {
            return false;
        }
        data += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* Sends the staging buffer, in which small writes are coalesced. */
static bool send_staged(struct query_engine *e)
{
    size_t n = e->staged;
    e->staged = 0;
    return send_all(e, e->stage, n);
}

bool query_pipe_put(struct query_engine *e, const void *data, size_t len)
{
    if (e->staged + len > QUERY_STAGE_BYTES && !send_staged(e)) {
        return false;
    }
    if (len > QUERY_STAGE_BYTES / 2) {
        return send_staged(e) && send_all(e, data, len);
    }
    if (len > 0) {
        memcpy(e->stage + e->staged, data, len);
        e->staged += len;
    }
    return true;
}

bool query_pipe_get(struct query_engine *e, void *data, size_t len)
{
    for (uint8_t *at = data; len > 0;) {
        ssize_t n = read(e->process.out, at, len);
        if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR)) {
            return query_pipe_broken(e, NULL);
        }
        if (n < 0 && !wait_for_pipe(e, e->process.out, POLLIN)) {
            return false;
        }
        at += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* Reads a reply's body as a string. Returns NULL if the process has exited or the length is
 * invalid. */
char *query_pipe_text(struct query_engine *e, uint64_t len)
{
    if (len > QUERY_TEXT_MAX) {
        query_pipe_broken(e, "the engine sent a malformed reply and was terminated");
        return NULL;
    }
    char *text = xcalloc(1, len + 1);
    if (!query_pipe_get(e, text, len)) {
        free(text);
        return NULL;
    }
    return text;
}

static bool account_memory(struct query_engine *e, uint64_t bytes)
{
    char err[ERR_MAX];
    uint64_t began_ms = worker_now_ms();
    if (e->o.on_memory != NULL &&
        !e->o.on_memory(e->o.user, min_u64(bytes, query_process_bytes_max(e)), err)) {
        return query_pipe_broken(e, err);
    }
    e->until_ms += worker_now_ms() - began_ms; /* on_memory() may have waited */
    return true;
}

/* Flushes the request and reads the header of its reply. Returns false, with a message in `err`, if
 * the engine reported an error or has exited. */
bool query_pipe_await_reply(struct query_engine *e, uint32_t kind, struct wire_head *head,
                            char err[ERR_MAX])
{
    bool ok = send_staged(e) && query_pipe_get(e, head, sizeof *head);
    if (ok && head->kind == WIRE_FAILED) {
        char *text = query_pipe_text(e, head->len);
        err_set(err, "%s", text != NULL ? text : e->ended);
        free(text);
        return false;
    }
    if (ok && (head->kind != kind || ((head->flags & WIRE_MORE) != 0 && head->n == 0))) {
        ok = query_pipe_broken(e, "the engine sent a malformed reply and was terminated");
    }
    bool may_grow = ok && kind != WIRE_SAVE && kind != WIRE_CLOSE && (head->flags & WIRE_MORE) == 0;
    ok = may_grow ? account_memory(e, head->memory_bytes) : ok;
    err_set(err, "%s", ok ? "" : e->ended);
    return ok;
}

bool query_pipe_begin_request(struct query_engine *e, const struct wire_head *head)
{
    e->until_ms = worker_now_ms() + e->o.reply_timeout_ms;
    e->staged = 0;
    return query_pipe_put(e, head, sizeof *head);
}
