/* The paths below /2018-06-01/runtime/: invocation/next (GET), invocation/ID/response, invocation/ID/error and
 * init/error (POST). libmicrohttpd knows HTTP, with chunks and connections that stay. */
#include "client/worker/functions/runtime.h"

#include <arpa/inet.h>
#include <microhttpd.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/functions/functions.h"
#include "client/worker/functions/peer.h"
#include "client/worker/request_origin.h"
#include "proto/base.h"

enum {
    ANSWER_MAX = FUNCTION_PAYLOAD_MAX + 100, /* Lambda's own limit */
    CONNECTIONS_MAX = 16,
    CONNECTION_MEMORY = 64 << 10,
    IDLE_MS = 60000
};
#define PREFIX "/2018-06-01/runtime/"

struct runtime {
    struct MHD_Daemon *server;
    uint16_t port;
    char address[32];
    uid_t user;
    enum runtime_state state;
    struct MHD_Connection *asking; /* suspended: there was no event for it */
    struct runtime_event event;
    bool given; /* it has the event */
    char id[64];
    uint8_t *payload;
    size_t len;
    bool told, closing; /* told: it knows that its answer has arrived */
};

/* A request while it comes in. */
struct request {
    uint8_t *body;
    size_t len, cap;
    bool too_large, answers;
};

/* ---- answers ------------------------------------------------------------------------------------------------ */

static enum MHD_Result say(struct MHD_Connection *c, unsigned status, const char *json)
{
    struct MHD_Response *a = MHD_create_response_from_buffer(strlen(json), (void *)(uintptr_t)json,
                                                             MHD_RESPMEM_PERSISTENT);
    MHD_add_response_header(a, "Content-Type", "application/json");
    enum MHD_Result result = MHD_queue_response(c, status, a);
    MHD_destroy_response(a);
    return result;
}

static enum MHD_Result refuse(struct MHD_Connection *c, unsigned status, const char *type)
{
    char json[160];
    snprintf(json, sizeof json, "{\"errorType\":\"%s\",\"errorMessage\":\"%s\"}", type, type);
    struct MHD_Response *a =
        MHD_create_response_from_buffer(strlen(json), json, MHD_RESPMEM_MUST_COPY);
    enum MHD_Result result = MHD_queue_response(c, status, a);
    MHD_destroy_response(a);
    return result;
}

static enum MHD_Result hand_over(struct runtime *r, struct MHD_Connection *c)
{
    const struct runtime_event *e = &r->event;
    char deadline[24], trace[80];
    snprintf(deadline, sizeof deadline, "%llu", (unsigned long long)e->deadline_ms);
    snprintf(trace, sizeof trace, "Root=1-%.8s-%.4s%.4s%.4s%.12s;Sampled=0", r->id, r->id + 9,
             r->id + 14, r->id + 19, r->id + 24);
    struct MHD_Response *a =
        MHD_create_response_from_buffer(e->len, (void *)(uintptr_t)e->data, MHD_RESPMEM_MUST_COPY);
    if (a == NULL) {
        return MHD_NO;
    }
    MHD_add_response_header(a, "Content-Type", "application/json");
    MHD_add_response_header(a, "Lambda-Runtime-Aws-Request-Id", r->id);
    MHD_add_response_header(a, "Lambda-Runtime-Deadline-Ms", deadline);
    MHD_add_response_header(a, "Lambda-Runtime-Invoked-Function-Arn", e->arn);
    MHD_add_response_header(a, "Lambda-Runtime-Trace-Id", trace);
    if (e->client_context != NULL) {
        MHD_add_response_header(a, "Lambda-Runtime-Client-Context", e->client_context);
    }
    enum MHD_Result result = MHD_queue_response(c, MHD_HTTP_OK, a);
    MHD_destroy_response(a);
    r->given = result == MHD_YES;
    return result;
}

/* ---- requests ------------------------------------------------------------------------------------------------- */

static enum MHD_Result next(struct runtime *r, struct MHD_Connection *c)
{
    if (r->state == RUNTIME_WORKS && !r->given) {
        return hand_over(r, c);
    }
    if (r->asking != NULL || r->state == RUNTIME_WORKS) {
        return refuse(c, MHD_HTTP_FORBIDDEN, "OneEventAtATime");
    }
    r->asking = c;
    MHD_suspend_connection(c);
    return MHD_YES;
}

static void take(struct runtime *r, struct request *q, enum runtime_state state)
{
    free(r->payload);
    r->payload = q->body != NULL ? q->body : xcalloc(1, 1);
    r->len = q->len;
    r->payload[r->len] = 0;
    r->state = state;
    r->told = false;
    q->body = NULL;
    q->answers = true;
}

/* invocation/ID/WHAT */
static bool is_answer(const struct runtime *r, const char *path, const char *what)
{
    size_t n = strlen(r->id);
    return r->state == RUNTIME_WORKS && r->given && strncmp(path, r->id, n) == 0 &&
           path[n] == '/' && strcmp(path + n + 1, what) == 0;
}

static enum MHD_Result answer(struct runtime *r, struct MHD_Connection *c, const char *method,
                              const char *path, struct request *q)
{
    static const char invocation[] = "invocation/";
    bool post = strcmp(method, "POST") == 0, known = strncmp(path, PREFIX, sizeof PREFIX - 1) == 0;
    path += known ? sizeof PREFIX - 1 : 0;
    if (known && !post && strcmp(path, "invocation/next") == 0) {
        return next(r, c);
    }
    if (known && post && strcmp(path, "init/error") == 0) {
        take(r, q, RUNTIME_BROKEN);
        return say(c, MHD_HTTP_ACCEPTED, "{\"status\":\"OK\"}");
    }
    if (!known || !post || strncmp(path, invocation, sizeof invocation - 1) != 0) {
        return refuse(c, MHD_HTTP_NOT_FOUND, "NoSuchPath");
    }
    path += sizeof invocation - 1;
    if (is_answer(r, path, "response") && q->too_large) {
        take(r, q, RUNTIME_TOO_LARGE);
        return refuse(c, MHD_HTTP_CONTENT_TOO_LARGE, "RequestEntityTooLarge");
    }
    if (is_answer(r, path, "response") || is_answer(r, path, "error")) {
        take(r, q, is_answer(r, path, "error") ? RUNTIME_FAILED : RUNTIME_ANSWERED);
        return say(c, MHD_HTTP_ACCEPTED, "{\"status\":\"OK\"}");
    }
    return refuse(c, MHD_HTTP_BAD_REQUEST, "InvalidRequestID");
}

static void append(struct request *q, const char *data, size_t n)
{
    if (q->len + n > ANSWER_MAX) {
        q->too_large = true; /* the rest is read and forgotten */
        return;
    }
    if (q->len + n + 1 > q->cap) {
        q->cap = max_u64(q->cap * 2, q->len + n + 1);
        q->body = xrealloc(q->body, q->cap);
    }
    memcpy(q->body + q->len, data, n);
    q->len += n;
}

/* Called when the head is there, for each piece of the body, and at its end. */
static enum MHD_Result serve(void *user, struct MHD_Connection *c, const char *path,
                             const char *method, const char *version, const char *data, size_t *n,
                             void **state)
{
    (void)version;
    struct runtime *r = user;
    struct request *q = *state;
    if (r->closing) {
        return MHD_NO;
    }
    if (q == NULL) {
        /* Without a user of the function's own, admit() lets in every local program. No page may
         * call this API, not even by a link: its GET consumes an event. */
        const struct origin_request request = request_origin_read(c, method);
        if (r->user == 0 && origin_request_is_from_browser(&request)) {
            return refuse(c, MHD_HTTP_FORBIDDEN, "BrowserNotAllowed");
        }
        *state = xcalloc(1, sizeof *q);
        return MHD_YES;
    }
    if (*n > 0) {
        append(q, data, *n);
        *n = 0;
        return MHD_YES;
    }
    return answer(r, c, method, path, q);
}

static void finish(void *user, struct MHD_Connection *c, void **state,
                   enum MHD_RequestTerminationCode code)
{
    (void)code;
    struct runtime *r = user;
    struct request *q = *state;
    if (r->asking == c) {
        r->asking = NULL;
    }
    if (q != NULL) {
        r->told = r->told || q->answers;
        free(q->body);
        free(q);
    }
    *state = NULL;
}

static enum MHD_Result admit(void *user, const struct sockaddr *from, socklen_t len)
{
    struct runtime *r = user;
    const struct sockaddr_in *four = (const struct sockaddr_in *)(const void *)from;
    return len >= sizeof *four && (r->user == 0 || peer_is(four, r->port, r->user)) ? MHD_YES
                                                                                    : MHD_NO;
}

/* ---- its life --------------------------------------------------------------------------------------------------- */

struct runtime *runtime_open(void)
{
    const struct sockaddr_in here = {.sin_family = AF_INET,
                                     .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct runtime *r = xcalloc(1, sizeof *r);
    r->server = MHD_start_daemon(MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME, 0, admit, r, serve, r,
                                 MHD_OPTION_SOCK_ADDR, &here, MHD_OPTION_NOTIFY_COMPLETED, finish,
                                 r, MHD_OPTION_CONNECTION_LIMIT, (unsigned)CONNECTIONS_MAX,
                                 MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_MEMORY,
                                 MHD_OPTION_END);
    if (r->server == NULL) {
        free(r);
        return NULL;
    }
    r->port = MHD_get_daemon_info(r->server, MHD_DAEMON_INFO_BIND_PORT)->port;
    snprintf(r->address, sizeof r->address, "127.0.0.1:%u", r->port);
    return r;
}

static void wake(struct runtime *r)
{
    if (r->asking != NULL) {
        MHD_resume_connection(r->asking);
        r->asking = NULL;
    }
}

void runtime_close(struct runtime *r)
{
    r->closing = true;
    wake(r);
    MHD_stop_daemon(r->server);
    free(r->payload);
    free(r);
}

const char *runtime_address(const struct runtime *r)
{
    return r->address;
}

void runtime_allow(struct runtime *r, uid_t user)
{
    r->user = user;
}

int runtime_fd(const struct runtime *r)
{
    return MHD_get_daemon_info(r->server, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
}

uint64_t runtime_turn(struct runtime *r)
{
    MHD_UNSIGNED_LONG_LONG ms;
    MHD_run(r->server);
    return MHD_get_timeout(r->server, &ms) == MHD_YES ? ms : IDLE_MS;
}

enum runtime_state runtime_state(const struct runtime *r)
{
    bool whole = r->told || r->state == RUNTIME_WAITS; /* it goes on at once with the next event */
    return whole ? r->state : RUNTIME_WORKS;
}

bool runtime_is_ready(const struct runtime *r)
{
    return r->asking != NULL;
}

bool runtime_has_event(const struct runtime *r)
{
    return r->given;
}

void runtime_give(struct runtime *r, const struct runtime_event *e)
{
    r->event = *e;
    snprintf(r->id, sizeof r->id, "%s", e->id);
    r->given = r->told = false;
    r->state = RUNTIME_WORKS;
    wake(r);
}

uint8_t *runtime_take(struct runtime *r, size_t *len)
{
    uint8_t *payload = r->payload;
    *len = r->len;
    r->payload = NULL;
    r->state = r->state == RUNTIME_BROKEN ? RUNTIME_BROKEN : RUNTIME_WAITS;
    return payload;
}
