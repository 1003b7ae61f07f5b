/* http.c: see http.h. Each call has a libcurl handle, whose connection stays open for the next call. */
#include "client/remote/http.h"

#include <curl/curl.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "client/remote/answer.h"
#include "client/remote/sign.h"
#include "proto/base.h"
#include "proto/error.h"

enum {
    CONNECT_MS = 5000,
    TIMEOUT_MS = 60000,
    CONNECTIONS_MAX = 64,
    ANSWER_MAX = 1 << 20,
    RETRY_AFTER_MAX_S = 3600,
    LOOK_MS = 100 /* between looks at `cancel`, while all connections are in use */
};

struct remote {
    struct remote_options o;
    bool tls;
    char *place;  /* "https://host:port": what messages name, as a path may hold a secret */
    char *host;   /* of the header Host */
    char *prefix; /* of all paths: "" or "/a/b" */
    char *whole;  /* the address's own path and query: "/a/b/?c=d" */
    pthread_mutex_t lock;
    pthread_cond_t given_back;
    unsigned connections, n_idle;
    CURL **idle; /* the one that was used last is the last */
};

/* ---- opening ------------------------------------------------------------------------------------ */

static pthread_once_t curl_once = PTHREAD_ONCE_INIT;
static CURLcode curl_begun;
static void begin_curl(void)
{
    curl_begun = curl_global_init(CURL_GLOBAL_DEFAULT);
}

const char *remote_get_system_ca_file(void)
{
    pthread_once(&curl_once, begin_curl);
    const char *file = curl_version_info(CURLVERSION_NOW)->cainfo;
    return file != NULL ? file : "/etc/ssl/certs/ca-certificates.crt";
}

/* Settings that nobody made come as "". */
static char *copy(const char *s)
{
    return s != NULL && s[0] != '\0' ? xstrdup(s) : NULL;
}

static char *part(CURLU *u, CURLUPart which)
{
    char *p = NULL, *out;
    curl_url_get(u, which, &p, 0);
    out = xstrdup(p != NULL ? p : "");
    curl_free(p);
    return out;
}

/* Takes the address apart. NULL, or what is wrong with it. */
static const char *take_address(struct remote *r, const char *address)
{
    CURLU *u = curl_url();
    const char *why = NULL;
    char *scheme = NULL, *host = NULL, *port = NULL, *query = NULL, *fragment = NULL, *user = NULL;
    if (u == NULL || address == NULL || curl_url_set(u, CURLUPART_URL, address, 0) != CURLUE_OK) {
        why = "the address is no URL, such as https://host:port/path";
    } else {
        scheme = part(u, CURLUPART_SCHEME);
        host = part(u, CURLUPART_HOST);
        port = part(u, CURLUPART_PORT);
        query = part(u, CURLUPART_QUERY);
        fragment = part(u, CURLUPART_FRAGMENT);
        user = part(u, CURLUPART_USER);
        r->prefix = part(u, CURLUPART_PATH);
        r->tls = strcmp(scheme, "https") == 0;
        if (!r->tls && strcmp(scheme, "http") != 0) {
            why = "the address must begin with https:// or http://";
        } else if (user[0] != '\0') {
            why = "the address has a user in it: give user and secret apart from it";
        } else if (fragment[0] != '\0' || (query[0] != '\0' && r->o.service != NULL)) {
            why = "the address must end with its path";
        }
    }
    if (why == NULL) {
        size_t n = strlen(host) + strlen(port) + 16;
        r->host = xmalloc(n);
        r->place = xmalloc(n);
        snprintf(r->host, n, "%s%s%s", host, port[0] != '\0' ? ":" : "", port);
        snprintf(r->place, n, "%s://%s", scheme, r->host);
        n = strlen(r->prefix) + strlen(query) + 2;
        r->whole = xmalloc(n);
        snprintf(r->whole, n, "%s%s%s", r->prefix, query[0] != '\0' ? "?" : "", query);
        n = strlen(r->prefix);
        while (n > 0 && r->prefix[n - 1] == '/') {
            r->prefix[--n] = '\0';
        }
    }
    free(scheme);
    free(host);
    free(port);
    free(query);
    free(fragment);
    free(user);
    curl_url_cleanup(u);
    return why;
}

int remote_open(const struct remote_options *o, struct remote **out, const char **why)
{
    *out = NULL;
    pthread_once(&curl_once, begin_curl);
    if (curl_begun != CURLE_OK) {
        *why = "libcurl cannot start";
        return SLUICE_E_INTERNAL;
    }
    struct remote *r = xcalloc(1, sizeof *r);
    pthread_mutex_init(&r->lock, NULL);
    pthread_cond_init(&r->given_back, NULL);
    r->o = (struct remote_options){
        .user = copy(o->user),
        .secret = copy(o->secret),
        .region = copy(o->region != NULL && o->region[0] != '\0' ? o->region : "us-east-1"),
        .service = copy(o->service),
        .ca = copy(o->ca),
        .no_verify = o->no_verify,
        .connect_ms = o->connect_ms > 0 ? o->connect_ms : CONNECT_MS,
        .timeout_ms = o->timeout_ms > 0 ? o->timeout_ms : TIMEOUT_MS,
        .connections_max = o->connections_max > 0 ? o->connections_max : CONNECTIONS_MAX,
    };
    r->idle = xcalloc(r->o.connections_max, sizeof *r->idle);
    *why = take_address(r, o->address);
    if (*why == NULL && r->o.service != NULL && (r->o.user == NULL || r->o.secret == NULL)) {
        *why = "requests to this service are signed: access key and secret key are needed";
    }
    if (*why != NULL) {
        remote_close(r);
        return SLUICE_E_INVALID;
    }
    *out = r;
    return 0;
}

void remote_close(struct remote *r)
{
    if (r == NULL) {
        return;
    }
    sluice_assert(r->n_idle == r->connections);
    for (unsigned i = 0; i < r->n_idle; i++) {
        curl_easy_cleanup(r->idle[i]);
    }
    if (r->o.secret != NULL) {
        explicit_bzero((char *)(uintptr_t)r->o.secret, strlen(r->o.secret));
    }
    const char *const texts[] = {r->o.user, r->o.secret, r->o.region, r->o.service, r->o.ca,
                                 r->place,  r->host,     r->prefix,   r->whole};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        free((char *)(uintptr_t)texts[i]);
    }
    free(r->idle);
    pthread_cond_destroy(&r->given_back);
    pthread_mutex_destroy(&r->lock);
    free(r);
}

/* ---- connections -------------------------------------------------------------------------------- */

struct call {
    const struct remote_request *q;
    struct answer_gather gather;
};

static bool cancelled(const struct remote_request *q)
{
    return (q->cancel != NULL && atomic_load(q->cancel)) ||
           (q->cancelled != NULL && q->cancelled(q->user));
}

/* In LOOK_MS. */
static struct timespec soon(void)
{
    struct timespec t;
    clock_gettime(CLOCK_REALTIME, &t);
    t.tv_nsec += LOOK_MS * 1000000;
    return (struct timespec){t.tv_sec + t.tv_nsec / 1000000000, t.tv_nsec % 1000000000};
}

/* Waits while all are in use. NULL: the time is up, or the call was cancelled. */
static CURL *take_connection(struct remote *r, const struct remote_request *q, uint32_t ms)
{
    CURL *c = NULL;
    bool mine = true;
    pthread_mutex_lock(&r->lock);
    for (uint32_t waited = 0; r->n_idle == 0 && r->connections == r->o.connections_max;
         waited += LOOK_MS) {
        if (waited >= ms || cancelled(q)) {
            mine = false;
            break;
        }
        struct timespec until = soon();
        pthread_cond_timedwait(&r->given_back, &r->lock, &until);
    }
    if (mine && r->n_idle > 0) {
        c = r->idle[--r->n_idle];
    } else if (mine && (c = curl_easy_init()) != NULL) {
        r->connections++;
    }
    pthread_mutex_unlock(&r->lock);
    return c;
}

static void give_back(struct remote *r, CURL *c)
{
    pthread_mutex_lock(&r->lock);
    r->idle[r->n_idle++] = c;
    pthread_cond_signal(&r->given_back);
    pthread_mutex_unlock(&r->lock);
}

void remote_close_idle(struct remote *r)
{
    pthread_mutex_lock(&r->lock);
    for (; r->n_idle > 0; r->connections--) {
        curl_easy_cleanup(r->idle[--r->n_idle]);
    }
    pthread_mutex_unlock(&r->lock);
}

static size_t take_body(char *data, size_t size, size_t n, void *arg)
{
    (void)size;
    return answer_body(&((struct call *)arg)->gather, data, n) ? n : CURL_WRITEFUNC_ERROR;
}

static size_t take_header(char *line, size_t size, size_t n, void *arg)
{
    (void)size;
    return answer_header(&((struct call *)arg)->gather, line, n) ? n : CURL_WRITEFUNC_ERROR;
}

static int watch(void *arg, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    (void)a, (void)b, (void)c, (void)d;
    return cancelled(((struct call *)arg)->q);
}

/* ---- calls ---------------------------------------------------------------------------------------- */

static bool one_line(const char *s)
{
    return s == NULL || strpbrk(s, "\r\n") == NULL;
}

/* What would make another request of it: users' text goes into paths, queries and headers. */
static const char *what_is_wrong(const struct remote_request *q)
{
    if (q->path != NULL && (q->path[0] != '/' || strpbrk(q->path, "?# \r\n") != NULL)) {
        return "the request's path is not encoded";
    }
    if (q->query != NULL && strpbrk(q->query, "# \r\n") != NULL) {
        return "the request's query is not encoded";
    }
    for (size_t i = 0; i < q->n_headers; i++) {
        if (!one_line(q->headers[i].name) || !one_line(q->headers[i].value)) {
            return "a header of the request has a line feed in it";
        }
    }
    return NULL;
}

static void add_header(struct curl_slist **list, const char *name, const char *value)
{
    size_t n = strlen(name) + strlen(value) + 3;
    char *line = xmalloc(n);
    snprintf(line, n, value[0] != '\0' ? "%s: %s" : "%s;", name, value);
    struct curl_slist *longer = curl_slist_append(*list, line);
    free(line);
    if (longer == NULL) {
        free(memory_exhausted(NULL, n));
        return;
    }
    *list = longer;
}

static struct curl_slist *all_headers(struct remote *r, const struct remote_request *q,
                                      const char *path, const char **why)
{
    struct curl_slist *list = curl_slist_append(NULL, "Expect:"); /* servers make us wait for it */
    bool typed = false;
    for (size_t i = 0; i < q->n_headers; i++) {
        typed = typed || strcasecmp(q->headers[i].name, "content-type") == 0;
        add_header(&list, q->headers[i].name, q->headers[i].value);
    }
    if (!typed) {
        list = curl_slist_append(list, "Content-Type:"); /* libcurl would call it a form */
    }
    if (r->o.service != NULL) {
        struct remote_header signs[SIGN_HEADERS];
        char text[SIGN_TEXT];
        const struct sign_request s = {
            .method = q->method,
            .path = path,
            .query = q->query != NULL ? q->query : "",
            .host = r->host,
            .headers = q->headers,
            .n_headers = q->n_headers,
            .body = q->body,
            .body_len = q->body_len,
            .user = r->o.user,
            .secret = r->o.secret,
            .region = r->o.region,
            .service = r->o.service,
            .tls = r->tls,
            .now_s = (uint64_t)time(NULL),
        };
        if (!sign_request(&s, signs, text)) {
            *why = "the request is too large to be signed";
            return list;
        }
        for (size_t i = 0; i < SIGN_HEADERS; i++) {
            add_header(&list, signs[i].name, signs[i].value);
        }
    }
    add_header(&list, "Host", r->host);
    return list;
}

static void prepare(struct remote *r, CURL *c, struct call *call, const char *url,
                    struct curl_slist *headers, char error[CURL_ERROR_SIZE])
{
    const struct remote_request *q = call->q;
    curl_easy_reset(c); /* its connection stays */
    curl_easy_setopt(c, CURLOPT_URL, url);
    curl_easy_setopt(c, CURLOPT_PATH_AS_IS, 1L);
    curl_easy_setopt(c, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(c, CURLOPT_FOLLOWLOCATION, 0L); /* credentials go to this server alone */
    curl_easy_setopt(c, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(c, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    curl_easy_setopt(c, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(c, CURLOPT_QUICK_EXIT, 1L); /* a name server that hangs is not waited for */
    curl_easy_setopt(c, CURLOPT_ERRORBUFFER, error);
    curl_easy_setopt(c, CURLOPT_USERAGENT, "sluice/" SLUICE_VERSION);
    curl_easy_setopt(c, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(c, CURLOPT_CONNECTTIMEOUT_MS, (long)r->o.connect_ms);
    curl_easy_setopt(c, CURLOPT_TIMEOUT_MS,
                     (long)(q->timeout_ms > 0 ? q->timeout_ms : r->o.timeout_ms));
    curl_easy_setopt(c, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(c, CURLOPT_XFERINFOFUNCTION, watch);
    curl_easy_setopt(c, CURLOPT_XFERINFODATA, call);
    curl_easy_setopt(c, CURLOPT_WRITEFUNCTION, take_body);
    curl_easy_setopt(c, CURLOPT_WRITEDATA, call);
    curl_easy_setopt(c, CURLOPT_HEADERFUNCTION, take_header);
    curl_easy_setopt(c, CURLOPT_HEADERDATA, call);
    curl_easy_setopt(c, CURLOPT_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_2);
    curl_easy_setopt(c, CURLOPT_SSL_VERIFYPEER, r->o.no_verify ? 0L : 1L);
    curl_easy_setopt(c, CURLOPT_SSL_VERIFYHOST, r->o.no_verify ? 0L : 2L);
    if (r->o.ca != NULL) {
        struct curl_blob ca = {.data = (void *)(uintptr_t)r->o.ca, .len = strlen(r->o.ca)};
        curl_easy_setopt(c, CURLOPT_CAINFO_BLOB, &ca);
        curl_easy_setopt(c, CURLOPT_CAPATH, NULL); /* not the system's as well */
    }
    if (r->o.service == NULL && r->o.user != NULL) {
        curl_easy_setopt(c, CURLOPT_HTTPAUTH, (long)CURLAUTH_BASIC);
        curl_easy_setopt(c, CURLOPT_USERNAME, r->o.user);
        curl_easy_setopt(c, CURLOPT_PASSWORD, r->o.secret != NULL ? r->o.secret : "");
    }
    if (strcmp(q->method, "HEAD") == 0) {
        curl_easy_setopt(c, CURLOPT_NOBODY, 1L);
    } else if (strcmp(q->method, "GET") != 0 &&
               (q->body_len > 0 || strcmp(q->method, "DELETE") != 0)) {
        curl_easy_setopt(c, CURLOPT_POST, 1L);
        curl_easy_setopt(c, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)q->body_len);
        curl_easy_setopt(c, CURLOPT_POSTFIELDS, q->body_len > 0 ? q->body : "");
    }
    curl_easy_setopt(c, CURLOPT_CUSTOMREQUEST, q->method);
}

__attribute__((format(printf, 3, 4))) static int failed(struct remote_answer *a, int code,
                                                        const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(a->error, sizeof a->error, format, args);
    va_end(args);
    free(a->body);
    a->body = NULL;
    a->body_len = 0;
    a->status = 0;
    return code;
}

/* A code of sluice_error, and the reason in words. */
static int explain(struct remote *r, CURL *c, CURLcode code, const struct call *call,
                   const char *error)
{
    struct remote_answer *a = call->gather.a;
    curl_off_t begun = 0;
    long os = 0;
    curl_easy_getinfo(c, CURLINFO_PRETRANSFER_TIME_T, &begun);
    curl_easy_getinfo(c, CURLINFO_OS_ERRNO, &os);
    a->received = begun > 0;
    if (call->gather.too_large) {
        return failed(a, SLUICE_E_TOO_LARGE, "%s: the answer is larger than %zu bytes", r->place,
                      call->gather.max);
    }
    switch (code) {
    case CURLE_ABORTED_BY_CALLBACK:
        return failed(a, SLUICE_E_SHUTTING_DOWN, "%s: the request was ended", r->place);
    case CURLE_OPERATION_TIMEDOUT:
        return a->received
                   ? failed(a, SLUICE_E_TIMEOUT, "%s: no whole answer in time", r->place)
                   : failed(a, SLUICE_E_NO_CONNECTION, "%s: no connection in time", r->place);
    case CURLE_COULDNT_RESOLVE_HOST:
        return failed(a, SLUICE_E_NO_CONNECTION, "%s: the name of the host is not known", r->place);
    case CURLE_COULDNT_RESOLVE_PROXY:
        return failed(a, SLUICE_E_NO_CONNECTION, "%s: the name of the proxy is not known",
                      r->place);
    case CURLE_COULDNT_CONNECT:
        return failed(a, SLUICE_E_NO_CONNECTION, "%s: %s", r->place,
                      os != 0 ? strerrordesc_np((int)os) : "no connection");
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CONNECT_ERROR:
    case CURLE_SSL_CACERT_BADFILE:
    case CURLE_SSL_CERTPROBLEM:
        return failed(a, SLUICE_E_UNAUTHENTICATED, "%s: no TLS: %.150s", r->place,
                      error[0] != '\0' ? error : curl_easy_strerror(code));
    case CURLE_GOT_NOTHING:
    case CURLE_PARTIAL_FILE:
    case CURLE_RECV_ERROR:
    case CURLE_SEND_ERROR:
        return failed(a, SLUICE_E_NO_CONNECTION,
                      "%s: the connection ended before the answer was whole", r->place);
    default:
        return failed(a, SLUICE_E_NO_CONNECTION, "%s: %.150s", r->place,
                      error[0] != '\0' ? error : curl_easy_strerror(code));
    }
}

/* Sends it and waits for its answer, on this connection. */
static int send_and_wait(struct remote *r, CURL *c, const struct remote_request *q,
                         struct remote_answer *a)
{
    const char *query = q->query != NULL ? q->query : "", *why = NULL;
    size_t place = strlen(r->place);
    size_t n = place + strlen(r->prefix) + strlen(q->path != NULL ? q->path : r->whole) + 1;
    char *url = xmalloc(n + 1 + strlen(query)), error[CURL_ERROR_SIZE] = "";
    n = (size_t)snprintf(url, n, "%s%s%s", r->place, q->path != NULL ? r->prefix : "",
                         q->path != NULL ? q->path : r->whole);
    struct curl_slist *headers = all_headers(r, q, url + place, &why);
    if (query[0] != '\0') {
        snprintf(url + n, strlen(query) + 2, "?%s", query);
    }
    int status = 0;
    if (why != NULL) {
        status = failed(a, SLUICE_E_INVALID, "%s: %s", r->place, why);
    } else {
        struct call call = {q, {.a = a, .max = q->answer_max > 0 ? q->answer_max : ANSWER_MAX}};
        prepare(r, c, &call, url, headers, error);
        CURLcode code = curl_easy_perform(c);
        if (code == CURLE_OK) {
            long http = 0;
            curl_off_t retry_after_s = 0;
            curl_easy_getinfo(c, CURLINFO_RESPONSE_CODE, &http);
            curl_easy_getinfo(c, CURLINFO_RETRY_AFTER, &retry_after_s);
            a->status = (int)http;
            a->received = true;
            a->retry_after_ms =
                retry_after_s <= 0 ? 0 : min_u64((uint64_t)retry_after_s, RETRY_AFTER_MAX_S) * 1000;
            answer_body(&call.gather, "", 0); /* so that there is one */
        } else {
            status = explain(r, c, code, &call, error);
        }
        curl_easy_reset(c); /* nothing in it points here any more */
    }
    curl_slist_free_all(headers);
    free(url);
    return status;
}

int remote_call(struct remote *r, const struct remote_request *q, struct remote_answer *a)
{
    *a = (struct remote_answer){0};
    const char *why = what_is_wrong(q);
    if (why != NULL) {
        return failed(a, SLUICE_E_INVALID, "%s: %s", r->place, why);
    }
    CURL *c = take_connection(r, q, q->timeout_ms > 0 ? q->timeout_ms : r->o.timeout_ms);
    if (c == NULL) {
        return cancelled(q)
                   ? failed(a, SLUICE_E_SHUTTING_DOWN, "%s: the request was ended", r->place)
                   : failed(a, SLUICE_E_TIMEOUT, "%s: all %u connections are in use", r->place,
                            r->o.connections_max);
    }
    int status = send_and_wait(r, c, q, a);
    give_back(r, c);
    return status;
}
