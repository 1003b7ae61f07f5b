/* runtime.c: see runtime.h. Serves these paths under /2018-06-01/runtime/: invocation/next (GET),
 * and invocation/ID/response, invocation/ID/error and init/error (POST). libmicrohttpd handles
 * HTTP, including chunked encoding and keep-alive. */
#include "client/worker/functions/runtime.h"

#include <arpa/inet.h>
#include <errno.h>
#include <microhttpd.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/functions/functions.h"
#include "client/worker/request_origin.h"
#include "proto/base.h"
#include "proto/util/strbuf.h"
#include "storage/os/local_user.h"

enum {
    RESPONSE_MAX = FUNCTION_PAYLOAD_MAX + 100, /* Lambda's limit on the size of a response */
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
    /* the suspended request for the next event; NULL: none */
    struct MHD_Connection *waiting_for_event;
    struct runtime_event event;
    bool event_fetched; /* the process has fetched the submitted event */
    char id[64];
    uint8_t *payload;
    size_t len;
    /* the POST of the result has been acknowledged; runtime_close() is running */
    bool acknowledged, closing;
};

/* The state of an HTTP request whose body is being received. */
struct runtime_request {
    struct strbuf body;
    bool too_large, carries_result;
};

/* ---- responses ---- */

static enum MHD_Result respond_json(struct MHD_Connection *c, unsigned status, const char *json)
{
    struct MHD_Response *a = MHD_create_response_from_buffer(strlen(json), (void *)(uintptr_t)json,
                                                             MHD_RESPMEM_PERSISTENT);
    MHD_add_response_header(a, "Content-Type", "application/json");
    enum MHD_Result result = MHD_queue_response(c, status, a);
    MHD_destroy_response(a);
    return result;
}

static enum MHD_Result respond_error(struct MHD_Connection *c, unsigned status, const char *type)
{
    char json[160];
    snprintf(json, sizeof json, "{\"errorType\":\"%s\",\"errorMessage\":\"%s\"}", type, type);
    struct MHD_Response *a =
        MHD_create_response_from_buffer(strlen(json), json, MHD_RESPMEM_MUST_COPY);
    enum MHD_Result result = MHD_queue_response(c, status, a);
    MHD_destroy_response(a);
    return result;
}

static enum MHD_Result respond_with_event(struct runtime *r, struct MHD_Connection *c)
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
    r->event_fetched = result == MHD_YES;
    return result;
}

/* ---- requests ---- */

static enum MHD_Result handle_next(struct runtime *r, struct MHD_Connection *c)
{
    if (r->state == RUNTIME_BUSY && !r->event_fetched) {
        return respond_with_event(r, c);
    }
    if (r->waiting_for_event != NULL || r->state == RUNTIME_BUSY) {
        return respond_error(c, MHD_HTTP_FORBIDDEN, "OneEventAtATime");
    }
    r->waiting_for_event = c;
    MHD_suspend_connection(c);
    return MHD_YES;
}

static void store_result(struct runtime *r, struct runtime_request *q, enum runtime_state state)
{
    free(r->payload);
    r->len = q->body.len;
    r->payload = (uint8_t *)strbuf_detach(&q->body);
    r->state = state;
    r->acknowledged = false;
    q->carries_result = true;
}

/* Returns true if `path` is "ID/WHAT", where ID is the request id of the event that the process is
 * running. */
static bool is_result_path(const struct runtime *r, const char *path, const char *what)
{
    size_t n = strlen(r->id);
    return r->state == RUNTIME_BUSY && r->event_fetched && strncmp(path, r->id, n) == 0 &&
           path[n] == '/' && strcmp(path + n + 1, what) == 0;
}

static enum MHD_Result route_request(struct runtime *r, struct MHD_Connection *c,
                                     const char *method, const char *path,
                                     struct runtime_request *q)
{
    static const char invocation[] = "invocation/";
    bool post = strcmp(method, "POST") == 0, known = strncmp(path, PREFIX, sizeof PREFIX - 1) == 0;
    path += known ? sizeof PREFIX - 1 : 0;
    if (known && !post && strcmp(path, "invocation/next") == 0) {
        return handle_next(r, c);
    }
    if (known && post && strcmp(path, "init/error") == 0) {
        store_result(r, q, RUNTIME_BROKEN);
        return respond_json(c, MHD_HTTP_ACCEPTED, "{\"status\":\"OK\"}");
    }
    if (!known || !post || strncmp(path, invocation, sizeof invocation - 1) != 0) {
        return respond_error(c, MHD_HTTP_NOT_FOUND, "NoSuchPath");
    }
    path += sizeof invocation - 1;
    if (is_result_path(r, path, "response") && q->too_large) {
        store_result(r, q, RUNTIME_TOO_LARGE);
        return respond_error(c, 413,
                             "RequestEntityTooLarge"); /* its macro depends on the version */
    }
    if (is_result_path(r, path, "response") || is_result_path(r, path, "error")) {
        store_result(r, q, is_result_path(r, path, "error") ? RUNTIME_FAILED : RUNTIME_RESPONDED);
        return respond_json(c, MHD_HTTP_ACCEPTED, "{\"status\":\"OK\"}");
    }
    return respond_error(c, MHD_HTTP_BAD_REQUEST, "InvalidRequestID");
}

static void append_body(struct runtime_request *q, const char *data, size_t n)
{
    if (q->body.len + n > RESPONSE_MAX) {
        q->too_large = true; /* the rest of the body is read and discarded */
        return;
    }
    strbuf_add(&q->body, data, n);
}

/* libmicrohttpd's request handler, called after the headers, for each chunk of the body, and at its
 * end. */
static enum MHD_Result handle_request(void *user, struct MHD_Connection *c, const char *path,
                                      const char *method, const char *version, const char *data,
                                      size_t *n, void **state)
{
    (void)version;
    struct runtime *r = user;
    struct runtime_request *q = *state;
    if (r->closing) {
        return MHD_NO;
    }
    if (q == NULL) {
        /* If the function has no user of its own, accept_peer() admits every local program. No web
         * page may call this API, not even through a link, because its GET consumes an event. */
        const struct origin_request request = request_origin_read(c, method);
        if (r->user == 0 && origin_request_is_from_browser(&request)) {
            return respond_error(c, MHD_HTTP_FORBIDDEN, "BrowserNotAllowed");
        }
        *state = xcalloc(1, sizeof *q);
        return MHD_YES;
    }
    if (*n > 0) {
        append_body(q, data, *n);
        *n = 0;
        return MHD_YES;
    }
    return route_request(r, c, method, path, q);
}

static void on_request_completed(void *user, struct MHD_Connection *c, void **state,
                                 enum MHD_RequestTerminationCode code)
{
    (void)code;
    struct runtime *r = user;
    struct runtime_request *q = *state;
    if (r->waiting_for_event == c) {
        r->waiting_for_event = NULL;
    }
    if (q != NULL) {
        r->acknowledged = r->acknowledged || q->carries_result;
        strbuf_free(&q->body);
        free(q);
    }
    *state = NULL;
}

static enum MHD_Result accept_peer(void *user, const struct sockaddr *from, socklen_t len)
{
    struct runtime *r = user;
    const struct sockaddr_in own = {
        .sin_family = AF_INET, .sin_port = htons(r->port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int64_t peer =
        len >= sizeof own ? local_user_find(from, (const struct sockaddr *)&own) : -ENOENT;
    return (r->user != 0 ? peer == r->user : local_user_is_owner(peer)) ? MHD_YES : MHD_NO;
}

/* ---- public functions ---- */

struct runtime *runtime_open(void)
{
    const struct sockaddr_in here = {.sin_family = AF_INET,
                                     .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct runtime *r = xcalloc(1, sizeof *r);
    r->server = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME, 0, accept_peer, r, handle_request, r,
        MHD_OPTION_SOCK_ADDR, &here, MHD_OPTION_NOTIFY_COMPLETED, on_request_completed, r,
        MHD_OPTION_CONNECTION_LIMIT, (unsigned)CONNECTIONS_MAX, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
        (size_t)CONNECTION_MEMORY, MHD_OPTION_END);
    if (r->server == NULL) {
        free(r);
        return NULL;
    }
    r->port = MHD_get_daemon_info(r->server, MHD_DAEMON_INFO_BIND_PORT)->port;
    snprintf(r->address, sizeof r->address, "127.0.0.1:%u", r->port);
    return r;
}

static void resume_waiting(struct runtime *r)
{
    if (r->waiting_for_event != NULL) {
        MHD_resume_connection(r->waiting_for_event);
        r->waiting_for_event = NULL;
    }
}

void runtime_close(struct runtime *r)
{
    r->closing = true;
    resume_waiting(r);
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

uint64_t runtime_poll(struct runtime *r)
{
    MHD_UNSIGNED_LONG_LONG ms;
    MHD_run(r->server);
    return MHD_get_timeout(r->server, &ms) == MHD_YES ? ms : IDLE_MS;
}

enum runtime_state runtime_state(const struct runtime *r)
{
    /* a result counts only once its POST is acknowledged, so that the process can fetch the next
     * event */
    bool settled = r->acknowledged || r->state == RUNTIME_IDLE;
    return settled ? r->state : RUNTIME_BUSY;
}

bool runtime_is_ready(const struct runtime *r)
{
    return r->waiting_for_event != NULL;
}

bool runtime_has_event(const struct runtime *r)
{
    return r->event_fetched;
}

void runtime_submit_event(struct runtime *r, const struct runtime_event *e)
{
    r->event = *e;
    snprintf(r->id, sizeof r->id, "%s", e->id);
    r->event_fetched = r->acknowledged = false;
    r->state = RUNTIME_BUSY;
    resume_waiting(r);
}

uint8_t *runtime_take_payload(struct runtime *r, size_t *len)
{
    uint8_t *payload = r->payload;
    *len = r->len;
    r->payload = NULL;
    r->state = r->state == RUNTIME_BROKEN ? RUNTIME_BROKEN : RUNTIME_IDLE;
    return payload;
}
