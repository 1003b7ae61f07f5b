/* engine_pipe.c: see engine_impl.h. The pipes' ends on this side do not block, so that a call can be ended at any time. */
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
    AGAIN_MIN_MS = 500, /* after it ended by itself */
    AGAIN_MAX_MS = 30000,
    TELL_AGAIN_MS = 600000
};

void query_pipe_say(struct query_engine *e, const char *text)
{
    uint64_t now = now_ms();
    uint32_t crc = crc32c(0, text, strlen(text)), i = crc % ARRAY_LEN(e->told);
    if (!atomic_load(&e->cancel) &&
        (crc != e->told[i].crc || now - e->told[i].ms >= TELL_AGAIN_MS)) {
        e->told[i].crc = crc;
        e->told[i].ms = now;
        e->o.say(e->o.user, text);
    }
}

/* ---- its end ------------------------------------------------------------------------------------ */

static void explain(int status, const char *last, char text[ERR_MAX])
{
    int signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    const char *words = signal == SIGKILL   ? "it was killed: has the machine too little memory?"
                        : signal == SIGABRT ? "it gave up"
                        : signal != 0       ? "a fault in it"
                                            : "it ended by itself";
    err_set(text, "the engine has ended: %s%s%.*s%s", words, last[0] != '\0' ? " (" : "",
            (int)min_u64(strcspn(last, "\n"), 300), last, last[0] != '\0' ? ")" : "");
}

/* why NULL: it did that by itself. Returns false, for callers that do the same. */
bool query_pipe_broken(struct query_engine *e, const char *why)
{
    char last[1024] = "";
    uint64_t now = now_ms();
    ssize_t n = read(e->process.err, last, sizeof last - 1);
    last[n > 0 ? n : 0] = '\0';
    int status = sql_process_end(&e->process, why != NULL ? 0 : QUERY_END_MS);
    if (why != NULL) {
        snprintf(e->ended, sizeof e->ended, "%s", why);
    } else {
        explain(status, last, e->ended);
    }
    e->tasks = 0;
    e->pause_ms = now - e->born_ms > AGAIN_MAX_MS
                      ? AGAIN_MIN_MS
                      : backoff_next(AGAIN_MIN_MS, AGAIN_MAX_MS, e->pause_ms);
    e->not_before_ms = now + e->pause_ms;
    query_pipe_say(e, e->ended);
    return false;
}

/* ---- pipes -------------------------------------------------------------------------------------- */

static bool wait_for(struct query_engine *e, int fd, short events)
{
    struct pollfd on = {.fd = fd, .events = events};
    while (poll(&on, 1, QUERY_LOOK_MS) <= 0) {
        if (atomic_load(&e->cancel)) {
            return query_pipe_broken(e, "the query stops");
        }
        if (now_ms() > e->until_ms) {
            char text[160];
            snprintf(text, sizeof text,
                     "a statement took more than %u s at a time, and was ended (setting "
                     "query-seconds)",
                     e->o.answer_ms / 1000);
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
        if (n < 0 && !wait_for(e, e->process.in, POLLOUT)) {
            return false;
        }
        data += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* Small things travel together. */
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
        if (n < 0 && !wait_for(e, e->process.out, POLLIN)) {
            return false;
        }
        at += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* The body of an answer that is words. NULL: it ended, or talks nonsense. */
char *query_pipe_text(struct query_engine *e, uint64_t len)
{
    if (len > QUERY_TEXT_MAX) {
        query_pipe_broken(e, "the engine's answers make no sense, and it was ended");
        return NULL;
    }
    char *text = xcalloc(1, len + 1);
    if (!query_pipe_get(e, text, len)) {
        free(text);
        return NULL;
    }
    return text;
}

/* Sends the end of a request, and takes the head of its answer. False: `why` says what the engine, or its end, said. */
bool query_pipe_answered(struct query_engine *e, uint32_t kind, struct wire_head *head,
                         char why[ERR_MAX])
{
    bool there = send_staged(e) && query_pipe_get(e, head, sizeof *head);
    if (there && head->kind == WIRE_FAILED) {
        char *text = query_pipe_text(e, head->len);
        err_set(why, "%s", text != NULL ? text : e->ended);
        free(text);
        return false;
    }
    if (there && (head->kind != kind || head->len > WIRE_BODY_MAX)) {
        there = query_pipe_broken(e, "the engine's answers make no sense, and it was ended");
    }
    err_set(why, "%s", there ? "" : e->ended);
    return there;
}

bool query_pipe_ask(struct query_engine *e, const struct wire_head *head)
{
    e->until_ms = now_ms() + e->o.answer_ms;
    e->staged = 0;
    return query_pipe_put(e, head, sizeof *head);
}
