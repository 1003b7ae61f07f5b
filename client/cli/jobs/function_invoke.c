/* sluice function invoke: calls a function once. */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/cli/jobs/function.h"
#include "proto/crc32c.h"
#include "proto/utf8.h"

enum {
    EVENT_MAX_KIB = 6 << 10,
    WAIT_MS = 1000000,     /* covers the longest function timeout plus startup */
    NOTICE_AFTER_MS = 5000 /* delay before a "still waiting" notice is printed */
};

#define TEXT(s) ((char *)(uintptr_t)(s))

/* Returns true if the text is valid JSON. Large numbers and NUL characters in strings are
 * accepted. */
static bool is_json(const char *text, json_error_t *error)
{
    json_t *parsed =
        json_loads(text, JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, error);
    json_decref(parsed);
    return parsed != NULL;
}

/* Returns the event from --event, which is JSON or a file name, as a malloc'ed string. Prints an
 * error and returns NULL on failure. */
static char *read_event(struct cli *c)
{
    const char *value = cli_value(c, "event");
    json_error_t error;
    if (value == NULL || is_json(value, &error)) {
        return xstrdup(value != NULL ? value : "{}");
    }
    if (strchr("{[\"", value[0]) != NULL) {
        cli_error("--event is not valid JSON: %s", error.text);
        return NULL;
    }
    char *text = cli_read_text(value, EVENT_MAX_KIB);
    if (text != NULL && !is_json(text, &error)) {
        cli_error("%s is not valid JSON: line %d: %s", value, error.line, error.text);
        free(text);
        return NULL;
    }
    return text;
}

struct invocation {
    struct cli *cli;
    struct env_timer timer;
    int status;
    bool done;
};

static void print_reply(struct cli *c, const Sluice__InvokeReply *m, const char *payload, size_t n)
{
    if (m->tail.len > 0) {
        char *tail =
            (char *)m->tail.data; /* runtime clients write \r between the lines of an error */
        for (char *p = tail; (p = memchr(p, '\r', m->tail.len - (size_t)(p - tail))) != NULL;) {
            *p = '\n';
        }
        size_t len = utf8_tame(tail, m->tail.len, "\t\n");
        fwrite(tail, 1, len, stderr);
        fputs(tail[len - 1] != '\n' ? "\n" : "", stderr);
    }
    if (c->json) {
        json_error_t error;
        json_t *result =
            json_loadb(n > 0 ? payload : "null", n > 0 ? n : 4, JSON_DECODE_ANY, &error);
        result = result != NULL ? result : json_stringn(payload, n);
        cli_print_json(json_pack("{s:s, s:I, s:o}", "error", m->error, "version",
                                 (json_int_t)m->version, "answer",
                                 result != NULL ? result : json_null()));
    } else if (n > 0) {
        fwrite(payload, 1, n, stdout);
        fputs(payload[n - 1] != '\n' ? "\n" : "", stdout);
    }
}

static void on_reply(const struct sluice_result *r, void *user)
{
    struct invocation *x = user;
    const Sluice__InvokeReply *m = (const Sluice__InvokeReply *)r->reply;
    if (r->code == 0 && m->crc != 0 && m->crc != crc32c(0, r->payload, r->payload_len)) {
        x->status = cli_error("the function ran, but its result was corrupted in transit");
    } else if (r->code != 0) {
        x->status = cli_failed(x->cli, "function invoke", r->code, r->outcome, r->message, r->hint);
    } else {
        print_reply(x->cli, m, r->payload, r->payload_len);
        x->status = m->error[0] == '\0' ? CLI_DONE : cli_error("the function failed");
    }
    x->done = true;
    env_stop(x->cli->env);
}

/* Prints a notice that the call is slow. Nodes do not report whether the function is running or
 * waiting for a worker. */
static void print_waiting_notice(struct env_timer *t)
{
    (void)t;
    fputs(
        "sluice: no result yet: the function is running, or waiting up to 30 s for a free worker\n",
        stderr);
}

static int run_invoke(struct cli *c)
{
    struct invocation x = {.cli = c};
    Sluice__Invoke m = SLUICE__INVOKE__INIT;
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    char *event = read_event(c);
    if (event == NULL) {
        return CLI_FAILED;
    }
    size_t n = strlen(event);
    m.function = TEXT(c->words[0]);
    m.tail = cli_flag(c, "tail");
    m.crc = crc32c(0, event, n);
    const struct sluice_call_options o = {.timeout_ms = WAIT_MS,
                                          .once = true,
                                          .patient = true,
                                          .no_busy_wait = true,
                                          .payload = event,
                                          .payload_len = n};
    env_timer_init(c->env, &x.timer, print_waiting_notice);
    env_timer_start_ms(&x.timer, NOTICE_AFTER_MS);
    int code = sluice_call(c->client, FRAME_INVOKE, &m.base, &o, on_reply, &x);
    while (code == 0 && !x.done) {
        env_uv_run(c->env);
    }
    env_timer_close(&x.timer);
    free(event);
    return code == 0 ? x.status : cli_error("%s", sluice_error_text(code));
}

const struct cli_command cli_function_invoke = {
    "function",
    "invoke",
    "NAME",
    1,
    1,
    "Invoke a function and print its result.",
    {{"event", "JSON", "the event: JSON text, a JSON file, or - for standard input (default: {})"},
     {"tail", NULL, "also show the end of the function's log output"}},
    run_invoke};
