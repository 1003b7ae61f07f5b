/* The admin listener: metrics and health on the HTTP layer (server/http).
 *
 * While /metrics is being gathered from the lanes its request waits; if the peer goes away meanwhile, the figures go nowhere when they come. */
#include "server/node/admin.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/base64.h"
#include "proto/util/err.h"
#include "server/console/console.h"
#include "server/http/http.h"
#include "storage/os/local_user.h"

enum { ADMIN_LOGIN_MAX = 10 << 10, BODY_MAX = 2 << 20 /* a record that is put */ };

struct admin {
    struct admin_options o;
    bool (*ready_check)(const void *arg, char err[ERR_MAX]);
    const void *ready_check_arg;
    struct console *console;
    struct http_server *http;
    unsigned n_gathering;
    bool console_ends; /* it is being closed */
    void (*done)(void *arg);
    void *done_arg;
};

struct gathering { struct console_disconnect gone; struct admin *admin; struct http_request *request; /* NULL: gone */ bool open; /* in the OpenMetrics format */ };

static void maybe_done(struct admin *a)
{
    if (a->http == NULL && a->n_gathering == 0 && !a->console_ends) {
        void (*done)(void *) = a->done;
        void *arg = a->done_arg;
        free(a);
        if (done != NULL) {
            done(arg);
        }
    }
}

/* body is taken over (malloc'ed). */
static void answer(struct http_request *r, int status, const char *type, char *body, size_t n)
{
    struct http_header headers[] = {
        {http_view_of("Content-Type"), http_view_of(type)}, {http_view_of("Cache-Control"), http_view_of("no-store")}, {http_view_of("Allow"), http_view_of("GET, HEAD")},
    };
    struct http_answer_head head = {.status = status, .headers = headers, .n_headers = status == 405 ? 3 : 2};
    struct iovec iov = {.iov_base = body, .iov_len = n};
    http_answer(r, &head, &(struct http_bytes){.iov = &iov, .n_iov = 1, .release = free, .arg = body});
}

static void answer_text(struct http_request *r, int status, const char *text)
{
    size_t n = strlen(text);
    char *body = xmalloc(n + 1);
    memcpy(body, text, n + 1);
    body[n] = '\n';
    answer(r, status, "text/plain; charset=utf-8", body, n + 1);
}

static void gathered(void *arg, const struct node_metrics *sum)
{
    struct gathering *g = arg;
    struct admin *a = g->admin;
    if (g->request != NULL) {
        size_t n;
        char *text = metrics_text(sum, &n);
        if (g->open) {
            char *older = text;
            text = metrics_open_text(older, &n);
            free(older);
        }
        answer(g->request, 200, g->open ? "application/openmetrics-text; version=1.0.0; charset=utf-8" : "text/plain; version=0.0.4; charset=utf-8", text, n);
    }
    free(g);
    a->n_gathering--;
    maybe_done(a);
}

/* How much the client likes one of the types in an entry of its Accept header: q, or 1 without one; 0: none of them is meant. */
static double quality(const char *entry, size_t n, const char *const types[])
{
    size_t type_n = strcspn(entry, ";, \t");
    for (; *types != NULL; types++) {
        if (type_n <= n && type_n == strlen(*types) && strncasecmp(entry, *types, type_n) == 0) {
            const char *q = memmem(entry, n, "q=", 2);
            return q != NULL ? strtod(q + 2, NULL) : 1;
        }
    }
    return 0;
}

/* Prometheus takes both formats and prefers OpenMetrics; people and older programs say nothing of it. */
static bool wants_open(const struct http_request *r)
{
    static const char *const open_types[] = {"application/openmetrics-text", NULL}, *const text_types[] = {"text/plain", "text/*", "*/*", NULL};
    const struct http_view *accept = http_header(r, "accept");
    char list[1024];
    double open = 0, text = 0;
    snprintf(list, sizeof list, "%.*s", accept != NULL ? (int)min_u64(accept->n, sizeof list - 1) : 0, accept != NULL ? accept->p : "");
    for (const char *entry = list; *entry != '\0';) {
        entry += strspn(entry, ", \t");
        size_t n = strcspn(entry, ",");
        double o = quality(entry, n, open_types), t = quality(entry, n, text_types);
        open = o > open ? o : open;
        text = t > text ? t : text;
        entry += n;
    }
    return open > 0 && open >= text;
}

/* Authorization: Basic base64(access key:secret) */
static bool may_read(struct admin *a, const struct http_request *r)
{
    static const char scheme[] = "Basic ";
    const struct http_view *h = http_header(r, "authorization");
    int64_t user = http_peer_user(r);
    struct admin_login login = {
        .foreign_page = !origin_guard_trusts(&a->o.origins, r),
        .sandboxed = user >= 0 ? local_user_is_sandboxed(user) : user != -ENOSYS};
    uint8_t text[ADMIN_LOGIN_MAX];
    size_t n = 0, bad_at, scheme_n = strlen(scheme);
    bool read = h != NULL && h->n > scheme_n && h->n - scheme_n <= sizeof text && strncasecmp(h->p, scheme, scheme_n) == 0 &&
                base64_decode(text, h->p + scheme_n, h->n - scheme_n, &n, &bad_at) == BASE64_OK;
    const char *colon = read ? memchr(text, ':', n) : NULL;
    if (colon != NULL) {
        login.access_key = (const char *)text;
        login.access_key_n = (size_t)(colon - login.access_key);
        login.secret = colon + 1;
        login.secret_n = n - login.access_key_n - 1;
    }
    bool may = a->o.may_read(a->o.arg, &login, r->peer, r->tls);
    explicit_bzero(text, sizeof text);
    return may;
}

static void answer_login(struct http_request *r)
{
    static const char text[] = "authentication required: use the access key and secret of a user "
                               "with the sluice:GetMetrics permission\n";
    const struct http_header headers[] = {{http_view_of("Content-Type"), http_view_of("text/plain; charset=utf-8")}, {http_view_of("WWW-Authenticate"), http_view_of("Basic realm=\"sluice\"")}};
    const struct http_answer_head head = {.status = 401, .headers = headers, .n_headers = ARRAY_LEN(headers)};
    const struct iovec iov = {.iov_base = (void *)(uintptr_t)text, .iov_len = sizeof text - 1};
    http_answer(r, &head, &(struct http_bytes){.iov = &iov, .n_iov = 1});
}

static void gathering_gone(struct http_request *r)
{
    ((struct gathering *)r->user)->request = NULL;
}

static void on_request(void *arg, struct http_request *r)
{
    struct admin *a = arg;
    if (!origin_guard_admit(&a->o.origins, r)) {
        return;
    }
    bool own = http_view_is(r->path, "/metrics") || (r->path.n > 8 && memcmp(r->path.p, "/health/", 8) == 0);
    if (!own && a->console != NULL) {
        console_request(a->console, r);
    } else if (!http_view_is(r->method, "GET") && !http_view_is(r->method, "HEAD")) {
        answer_text(r, 405, "Method Not Allowed");
    } else if (http_view_is(r->path, "/health/live")) {
        char why[ERR_MAX];
        bool live = a->o.live == NULL || a->o.live(a->o.arg, why);
        answer_text(r, live ? 200 : 503, live ? "live" : why);
    } else if (http_view_is(r->path, "/health/ready")) {
        char why[ERR_MAX] = "";
        bool ready = a->o.ready(a->o.arg, why) &&
                     (a->ready_check == NULL || a->ready_check(a->ready_check_arg, why));
        char text[ERR_MAX + 16];
        snprintf(text, sizeof text, "%s%s%s", ready ? "ready" : why[0] == '\0' ? "not ready" : "", ready && why[0] != '\0' ? ", but " : "", why);
        answer_text(r, ready ? 200 : 503, text);
    } else if (http_view_is(r->path, "/metrics") && a->o.may_read != NULL && !may_read(a, r)) {
        answer_login(r);
    } else if (http_view_is(r->path, "/metrics")) {
        struct gathering *g = xcalloc(1, sizeof *g);
        *g = (struct gathering){.gone.gone = gathering_gone, .admin = a, .request = r, .open = wants_open(r)};
        r->user = g;
        a->n_gathering++;
        a->o.gather(a->o.arg, gathered, g);
    } else {
        answer_text(r, 404, "not found; try /metrics, /health/live or /health/ready");
    }
}

static void on_gone(struct http_request *r)
{
    ((struct console_disconnect *)r->user)->gone(r);
}

int admin_open(struct admin **out, const struct admin_options *o)
{
    struct admin *a = xcalloc(1, sizeof *a);
    a->o = *o;
    struct http_options http = {
        .env = o->env, .host = o->host, .port = o->port, .tls = o->tls, .tls_only = o->tls_only, .arg = a,
        .evict_idle = true, .fair = o->memory != NULL, .shared_memory = o->memory,
        .pools = o->pools, .pool_name = "admin_connections",
        .callbacks = {.request = on_request, .gone = on_gone},
        .limits = {.connections_max = ADMIN_CONNECTIONS_MAX, .head_max = 16 << 10, .body_max = BODY_MAX, .memory_max = 64 << 20, .streams_max = 16, .idle_ms = 60000, .answer_ms = 10000, .linger_ms = 1000},
    };
    if (o->memory != NULL) {
        o->memory->limit = http.limits.memory_max;
    }
    int rc = http_server_open(&a->http, &http);
    if (rc != 0) {
        free(a);
        return rc;
    }
    *out = a;
    return 0;
}

void admin_add_ready_check(struct admin *a, bool (*check)(const void *arg, char err[ERR_MAX]),
                           const void *arg)
{
    a->ready_check = check;
    a->ready_check_arg = arg;
}

void admin_attach_console(struct admin *a, struct console *c)
{
    a->console = c;
}

static void console_closed(void *arg)
{
    struct admin *a = arg;
    a->console_ends = false;
    maybe_done(a);
}

void admin_stop(struct admin *a)
{
    struct console *c = a->console;
    a->console = NULL;
    if (c != NULL) {
        a->console_ends = true;
        console_close(c, console_closed, a);
    }
}

static void on_closed(void *arg)
{
    struct admin *a = arg;
    a->http = NULL;
    maybe_done(a);
}

void admin_close(struct admin *a, void (*done)(void *arg), void *arg)
{
    a->done = done;
    a->done_arg = arg;
    admin_stop(a);
    http_server_close(a->http, 0, on_closed, a);
}
