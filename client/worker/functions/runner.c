#include "client/worker/functions/runner.h"

#include <errno.h>
#include <jansson.h>
#include <poll.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <time.h>

#include "client/common/clock.h"
#include "client/worker/functions/code.h"
#include "client/worker/functions/process_log.h"
#include "proto/base.h"

enum {
    /* time allowed until the first request for an event; imports can be slow on a busy machine */
    INIT_TIMEOUT_MS = 60000,
    CANCEL_CHECK_MS = 200 /* interval between checks for cancellation */
};

void runner_fail(struct function_result *out, const char *type, const char *format, ...)
{
    char text[512];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    json_t *o = json_pack("{s:s, s:s}", "errorType", type, "errorMessage", text);
    out->outcome = FUNCTION_FAILED;
    out->payload = (uint8_t *)json_dumps(o, JSON_COMPACT);
    out->len = out->payload != NULL ? strlen((char *)out->payload) : 0;
    json_decref(o);
}

void runner_interrupt(struct function_result *out, const char *reason)
{
    out->outcome = FUNCTION_INTERRUPTED;
    err_set(out->err, "%s", reason);
}

/* ---- waiting for the process ---- */

enum runner_wait { WAIT_MORE, WAIT_ENDED, WAIT_TIMED_OUT, WAIT_CANCELLED };

/* Polls the runtime API, the process's output and the launcher once, and processes output and
 * launcher replies. Returns WAIT_MORE unless the process has exited, `until` has passed or the call
 * is cancelled. */
static enum runner_wait wait_once(struct runner *r, const struct function_call *c, uint64_t until,
                                  uint64_t runtime_ms, uint64_t *checked_ms)
{
    uint64_t now = clock_monotonic_ms();
    if (now >= until) {
        return WAIT_TIMED_OUT;
    }
    if (now - *checked_ms >= CANCEL_CHECK_MS) {
        *checked_ms = now;
        if (c->cancelled != NULL && c->cancelled(c->user)) {
            return WAIT_CANCELLED;
        }
    }
    struct pollfd on[] = {{.fd = runtime_fd(r->runtime), .events = POLLIN},
                          {.fd = r->box.output, .events = POLLIN},
                          {.fd = r->box.control, .events = POLLIN}};
    poll(on, ARRAY_LEN(on), (int)min_u64(min_u64(until - now, CANCEL_CHECK_MS), runtime_ms));
    if (on[1].revents != 0) {
        lines_read(&r->lines, r->box.output);
    }
    if (on[2].revents != 0) {
        sandbox_poll(&r->box);
    }
    return r->box.ended ? WAIT_ENDED : WAIT_MORE;
}

/* Fails the call with Lambda's error for the way in which the process exited. A function cannot
 * signal its launcher, so the launcher's death is not its failure. */
static void report_exit(const struct runner *r, const char *id, struct function_result *out)
{
    int status = r->box.status;
    if (r->box.launcher_lost) {
        runner_interrupt(out, r->box.err);
    } else if (strcmp(r->box.err, "memory") == 0) {
        runner_fail(out, "Runtime.OutOfMemory",
                    "RequestId: %s Error: the function and its children used more than their %llu "
                    "MiB of memory",
                    id, (unsigned long long)r->memory_mib);
    } else if (r->box.err[0] != '\0') {
        runner_fail(out, "Runtime.Unknown", "RequestId: %s Error: %s", id, r->box.err);
    } else if (WIFSIGNALED(status) || WEXITSTATUS(status) > 128) {
        int signal = WIFSIGNALED(status) ? WTERMSIG(status) : WEXITSTATUS(status) - 128;
        const char *name = strsignal(signal);
        runner_fail(out, "Runtime.ExitError",
                    "RequestId: %s Error: Runtime exited with error: signal: %s", id, name);
    } else {
        runner_fail(out, "Runtime.ExitError",
                    "RequestId: %s Error: Runtime exited with error: exit status %d", id,
                    WEXITSTATUS(status));
    }
}

/* ---- starting and closing ---- */

/* Returns a copy of the array `env` with the runtime API's variable appended. The caller frees only
 * the array. */
static char **add_address(char *const *env, char address[64])
{
    size_t n = 0;
    while (env[n] != NULL) {
        n++;
    }
    char **all = xcalloc(n + 2, sizeof *all);
    memcpy(all, env, n * sizeof *all);
    all[n] = address;
    return all;
}

/* Waits until the new process requests its first event. Returns false, with the error in `out`, if
 * it does not. */
static bool await_init(struct runner *r, const struct function_call *c, struct function_result *out)
{
    uint64_t until = clock_monotonic_ms() + INIT_TIMEOUT_MS, checked_ms = 0;
    enum runner_wait w = WAIT_MORE;
    uint64_t ms = runtime_poll(r->runtime);
    while (!runtime_is_ready(r->runtime) && runtime_state(r->runtime) != RUNTIME_BROKEN &&
           (w = wait_once(r, c, until, ms, &checked_ms)) == WAIT_MORE) {
        ms = runtime_poll(r->runtime);
    }
    lines_read(&r->lines, r->box.output);
    if (runtime_state(r->runtime) == RUNTIME_BROKEN) {
        /* the runtime client has posted its own error */
        out->outcome = FUNCTION_FAILED;
        out->payload = runtime_take_payload(r->runtime, &out->len);
    } else if (w == WAIT_TIMED_OUT) {
        runner_fail(out, "Sandbox.Timedout", "the function did not initialize within %d seconds",
                    INIT_TIMEOUT_MS / 1000);
    } else if (w == WAIT_CANCELLED) {
        runner_interrupt(out, "the caller stopped waiting");
    } else if (w == WAIT_ENDED && r->box.refused) {
        out->outcome = FUNCTION_UNAVAILABLE;
        memcpy(out->err, r->box.err, sizeof out->err);
    } else if (w == WAIT_ENDED) {
        report_exit(r, "init", out);
    } else {
        return true;
    }
    out->tail_len = lines_tail(&r->lines, out->tail);
    return false;
}

/* Opens the runtime API server and starts the sandboxed process. Returns false, with the error in
 * `out`, on failure. */
static bool start_sandbox(struct runner *r, const struct runner_options *o,
                          struct function_result *out)
{
    char address[64];
    r->runtime = runtime_open();
    if (r->runtime == NULL) {
        snprintf(out->err, sizeof out->err, "cannot open a port for its runtime API: %s",
                 strerror(errno));
        return false;
    }
    snprintf(address, sizeof address, "AWS_LAMBDA_RUNTIME_API=%s", runtime_address(r->runtime));
    struct sandbox_options box = o->box;
    char **env = add_address(o->box.env, address);
    box.env = env;
    int code = sandbox_start(&r->box, &box, out->err);
    free(env);
    if (code != 0) {
        runtime_close(r->runtime);
        return false;
    }
    runtime_allow(r->runtime, r->box.user);
    return true;
}

struct runner *runner_open(const struct runner_options *o, const struct function_call *c,
                           struct function_result *out)
{
    struct runner *r = xcalloc(1, sizeof *r);
    r->lines.print = o->print;
    r->lines.user = o->user;
    r->lines.log = o->log;
    r->memory_mib = o->box.memory_kib >> 10;
    r->codes = o->codes;
    r->code = o->code;
    r->layers = o->layers;
    out->outcome = FUNCTION_UNAVAILABLE;
    if (!start_sandbox(r, o, out)) {
        code_release(r->codes, r->code);
        code_release(r->codes, r->layers);
        free(r);
        return NULL;
    }
    if (!await_init(r, c, out)) {
        runner_close(r);
        return NULL;
    }
    return r;
}

void runner_close(struct runner *r)
{
    lines_read(&r->lines, r->box.output);
    lines_close(&r->lines);
    process_log_close(r->log);
    runtime_close(r->runtime);
    sandbox_end(&r->box);
    code_release(r->codes, r->code);
    code_release(r->codes, r->layers);
    free(r);
}

bool runner_is_alive(struct runner *r)
{
    sandbox_poll(&r->box);
    return !r->box.ended && !r->broken;
}

/* ---- a call ---- */

static void collect_result(struct runner *r, struct function_result *out)
{
    enum runtime_state state = runtime_state(r->runtime);
    r->broken = state == RUNTIME_BROKEN;
    out->payload = runtime_take_payload(r->runtime, &out->len);
    out->outcome = state == RUNTIME_RESPONDED ? FUNCTION_RETURNED : FUNCTION_FAILED;
    out->handled = state == RUNTIME_FAILED;
    if (state == RUNTIME_TOO_LARGE) {
        free(out->payload);
        out->too_large = true;
        runner_fail(out, FUNCTION_RESPONSE_TOO_LARGE,
                    "Response payload size exceeded maximum allowed payload size (%d bytes).",
                    FUNCTION_PAYLOAD_MAX);
    }
}

enum runner_outcome runner_call(struct runner *r, const struct runner_event *e,
                                const struct function_call *c, struct function_result *out)
{
    const struct runtime_event event = {.id = e->id,
                                        .arn = e->arn,
                                        .client_context = c->client_context,
                                        .data = c->event,
                                        .len = c->len,
                                        .deadline_ms =
                                            clock_read_ms(CLOCK_REALTIME) + e->timeout_ms};
    uint64_t began = clock_monotonic_ms(), checked_ms = began, ms;
    enum runner_wait w = WAIT_MORE;
    lines_reset_tail(&r->lines);
    runtime_submit_event(r->runtime, &event);
    while (ms = runtime_poll(r->runtime),
           runtime_state(r->runtime) == RUNTIME_BUSY && w == WAIT_MORE) {
        w = wait_once(r, c, began + e->timeout_ms, ms, &checked_ms);
    }
    lines_read(&r->lines, r->box.output);
    lines_flush(&r->lines);
    bool responded = runtime_state(r->runtime) != RUNTIME_BUSY;
    if (!responded) {
        r->broken = true;
        if (w == WAIT_ENDED && !runtime_has_event(r->runtime)) {
            return RUNNER_UNUSED;
        }
    }
    if (responded) {
        collect_result(r, out);
    } else if (w == WAIT_TIMED_OUT) {
        out->timed_out = true;
        runner_fail(out, "Sandbox.Timedout",
                    "RequestId: %s Error: Task timed out after %u.%02u seconds", e->id,
                    e->timeout_ms / 1000, e->timeout_ms % 1000 / 10);
    } else if (w == WAIT_CANCELLED) {
        runner_interrupt(out, "the caller stopped waiting");
    } else {
        report_exit(r, e->id, out);
    }
    if (c->tail) {
        out->tail_len = lines_tail(&r->lines, out->tail);
    }
    return RUNNER_DONE;
}
