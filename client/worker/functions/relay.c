/* relay.c: see relay.h.
 *
 * A tunnel joins a function's connection to one node. A node that loses power closes nothing, so
 * when a response is late, a probe checks that the node still reacts. If it does not, its tunnels
 * are closed, and the SDKs retry. A probe is a tunnel without a function. */
#include "client/worker/functions/relay.h"

#include <curl/curl.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "client/worker/job.h"
#include "client/worker/job_credentials.h"
#include "client/worker/worker.h"
#include "proto/base.h"
#include "proto/util/backoff.h"
#include "storage/os/local_user.h"
#include "storage/tls/env_tls_conn.h"

enum {
    FUNCTION_TUNNELS_MAX = 1024,
    WORKER_TUNNELS_MAX = 4096,
    CHUNK_MAX = 32 << 10,   /* a tunnel buffers one chunk in each direction */
    NODE_TIMEOUT_MS = 3000, /* for connecting, and for the reply to a probe */
    PROBE_MIN_MS = 1000,
    PROBE_MAX_MS = 60000,
    AVOID_MS = 30000, /* how long a node that has failed is tried last */
    CA_RELOAD_MS = 60000,
    LOG_INTERVAL_MS = 10000,
    ENDPOINTS_MAX = 64,
    URL_MAX = 300
};

/* The start of HTTP/2. Every HTTP server reacts to it, and a node counts no request. */
static const char probe_bytes[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

static struct atomic_pool worker_tunnels = {.limit = WORKER_TUNNELS_MAX};

const struct atomic_pool *relay_get_tunnels(void)
{
    return &worker_tunnels;
}

struct relay_tunnel {
    LIST_ENTRY(relay_tunnel) others;
    struct endpoint_relay *relay;
    struct env_conn function, node;
    bool function_open, node_open; /* the connection's `closed` callback has not run yet */
    bool probe, connected, closing;
    bool draining;   /* one side has ended; close when `writes` is 0 */
    unsigned writes; /* chunks in flight */
    struct env_timer timer;
    uint64_t probe_ms; /* current interval of probes; 0: the node has sent the latest bytes */
    uint64_t tried;    /* one bit for each endpoint */
    unsigned endpoint; /* index of `url` in the list of endpoints */
    char url[URL_MAX], host[URL_MAX];
};

struct endpoint_relay {
    struct job *job;
    struct env *env;
    struct env_listener listener;
    bool listening, closing;
    sem_t closed;
    LIST_HEAD(, relay_tunnel) tunnels;
    unsigned n_tunnels, next_endpoint;
    uint64_t avoid_until_ms[ENDPOINTS_MAX];
    struct tls_context *tls;
    uint64_t reload_ms, next_log_ms;
};

struct relay_chunk {
    struct env_write write;
    struct iovec iov;
    struct relay_tunnel *tunnel;
    struct env_conn *source; /* paused until the chunk is written */
    char data[];
};

static const struct env_conn_ops tunnel_ops;

static void log_failure(struct endpoint_relay *r, const char *target, const char *reason)
{
    if (env_now_ms(r->env) >= r->next_log_ms) {
        r->next_log_ms = env_now_ms(r->env) + LOG_INTERVAL_MS;
        job_log(r->job, "cannot forward the function's AWS requests to %s: %s", target, reason);
    }
}

/* ---- closing ---- */

static void tunnel_free(struct relay_tunnel *t)
{
    struct endpoint_relay *r = t->relay;
    env_timer_close(&t->timer);
    LIST_REMOVE(t, others);
    free(t);
    atomic_pool_release(&worker_tunnels, job_get_tenant(r->job), 1);
    if (--r->n_tunnels == 0 && r->closing) {
        sem_post(&r->closed);
    }
}

/* Closes both connections. The last `closed` callback frees the tunnel. */
static void tunnel_close(struct relay_tunnel *t)
{
    t->closing = true;
    env_timer_stop(&t->timer);
    if (t->function_open) {
        env_conn_close(&t->function);
    }
    if (t->node_open) {
        env_conn_close(&t->node);
    }
}

/* ---- copying ---- */

static void on_chunk_written(struct env_write *w)
{
    struct relay_chunk *chunk = container_of(w, struct relay_chunk, write);
    struct relay_tunnel *t = chunk->tunnel;
    t->writes--;
    if (!t->closing && (w->status != 0 || (t->draining && t->writes == 0))) {
        tunnel_close(t);
    } else if (!t->closing && !t->draining) {
        env_conn_read(chunk->source, true);
    }
    free(chunk);
}

static void tunnel_write(struct relay_tunnel *t, struct env_conn *source, struct env_conn *target,
                         const void *data, size_t n)
{
    struct relay_chunk *chunk = xmalloc(sizeof *chunk + n);
    chunk->write = (struct env_write){.iov = &chunk->iov, .n_iov = 1};
    chunk->iov = (struct iovec){memcpy(chunk->data, data, n), n};
    chunk->tunnel = t;
    chunk->source = source;
    t->writes++;
    env_conn_read(source, false);
    env_conn_write(target, &chunk->write, on_chunk_written);
}

static void on_tunnel_read(struct env_conn *c, void *data, ssize_t n)
{
    struct relay_tunnel *t = c->user;
    if (t->closing) {
        return;
    }
    if (t->probe || (n <= 0 && t->writes == 0)) {
        tunnel_close(t);
    } else if (n <= 0) {
        t->draining = true;
    } else if (c == &t->node) {
        t->probe_ms = 0;
        env_timer_stop(&t->timer);
        tunnel_write(t, c, &t->function, data, (size_t)n);
    } else {
        if (t->probe_ms != PROBE_MIN_MS) {
            t->probe_ms = PROBE_MIN_MS;
            env_timer_start_ms(&t->timer, t->probe_ms);
        }
        tunnel_write(t, c, &t->node, data, (size_t)n);
    }
}

/* ---- connecting to a node ---- */

/* Sets t->host from t->url. Returns the port, or 0 if the URL is invalid. */
static uint16_t parse_url(struct relay_tunnel *t)
{
    CURLU *url = curl_url();
    char *host = NULL, *port = NULL;
    uint16_t number = 0;
    if (url != NULL && curl_url_set(url, CURLUPART_URL, t->url, 0) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT) == CURLUE_OK) {
        const char *name = host + (host[0] == '[');
        snprintf(t->host, sizeof t->host, "%.*s", (int)strcspn(name, "]"), name);
        number = (uint16_t)strtoul(port, NULL, 10);
    }
    curl_free(host);
    curl_free(port);
    curl_url_cleanup(url);
    return number;
}

/* Rereads the CA certificates periodically, and keeps the previous ones if that fails. */
static bool load_certificates(struct endpoint_relay *r, char err[ERR_MAX])
{
    if (r->tls != NULL && env_now_ms(r->env) < r->reload_ms) {
        return true;
    }
    const char *file = job_credentials_get_ca_file(r->job);
    const struct tls_options o = {.authorities = file, .system = file[0] == '\0'};
    struct tls_context *loaded = NULL;
    if (tls_context_open(r->env, &loaded, &o, err) == 0) {
        tls_context_unref(r->tls);
        r->tls = loaded;
    }
    r->reload_ms = env_now_ms(r->env) + CA_RELOAD_MS;
    return r->tls != NULL;
}

/* Starts connecting to t->url. Logs the reason and returns false on failure. */
static bool tunnel_dial(struct relay_tunnel *t)
{
    struct endpoint_relay *r = t->relay;
    char err[ERR_MAX] = "the URL is invalid; see the worker's setting aws-endpoint";
    bool secure = strncmp(t->url, "http://", strlen("http://")) != 0;
    uint16_t port = parse_url(t);
    if (port == 0 || (secure && !load_certificates(r, err))) {
        log_failure(r, t->url, err);
        return false;
    }
    t->node = (struct env_conn){.ops = &tunnel_ops, .user = t, .read_max = CHUNK_MAX};
    if (secure) {
        tls_conn_connect(&t->node, r->tls, t->host, 0);
    }
    int code = env_connect(r->env, &t->node, t->host, port);
    if (code != 0) {
        log_failure(r, t->url, env_net_error(code));
        return false;
    }
    t->node_open = true;
    env_timer_start_ms(&t->timer, NODE_TIMEOUT_MS);
    return true;
}

/* Selects the untried endpoints in turn, those that have recently failed last. Returns false if
 * none is left. */
static bool select_endpoint(struct relay_tunnel *t, const Sluice__FunctionAccess *access)
{
    struct endpoint_relay *r = t->relay;
    unsigned n = (unsigned)min_u64(access->n_endpoints, ENDPOINTS_MAX);
    for (unsigned step = 0; step < 2 * n; step++) {
        unsigned i = (r->next_endpoint + step) % n;
        bool avoided = step < n && env_now_ms(r->env) < r->avoid_until_ms[i];
        if (!avoided && (t->tried >> i & 1) == 0) {
            t->tried |= 1ull << i;
            t->endpoint = i;
            r->next_endpoint = i + 1;
            snprintf(t->url, sizeof t->url, "%s", access->endpoints[i]);
            return true;
        }
    }
    return false;
}

static void tunnel_try_next_node(struct relay_tunnel *t)
{
    Sluice__FunctionAccess *access = job_credentials_get(t->relay->job);
    while (select_endpoint(t, access) && !tunnel_dial(t)) {
    }
    job_credentials_free(access);
    if (!t->node_open) {
        log_failure(t->relay, "any node", "see the worker's settings aws-endpoint and aws-ca");
        tunnel_close(t);
    }
}

/* Gives up the tunnel's node. A probe closes all tunnels to it; another tunnel has sent nothing
 * yet, and tries the next node once its connection is closed. */
static void tunnel_fail_node(struct relay_tunnel *t, const char *reason)
{
    struct endpoint_relay *r = t->relay;
    log_failure(r, t->url, reason);
    r->avoid_until_ms[t->endpoint] = env_now_ms(r->env) + AVOID_MS;
    if (!t->probe) {
        env_timer_stop(&t->timer);
        env_conn_close(&t->node);
        return;
    }
    struct relay_tunnel *other;
    LIST_FOREACH(other, &r->tunnels, others)
    {
        if (other == t || (other->connected && strcmp(other->url, t->url) == 0)) {
            tunnel_close(other);
        }
    }
}

static void on_node_connected(struct env_conn *c, int status)
{
    struct relay_tunnel *t = c->user;
    if (t->closing) {
        return;
    }
    if (t->probe && status == -ECONNREFUSED) { /* a stopping node still finishes its requests */
        tunnel_close(t);
    } else if (status != 0) {
        tunnel_fail_node(t, status == -EPROTO ? tls_conn_error(c) : env_net_error(status));
    } else if (t->probe) {
        tunnel_write(t, c, c, probe_bytes, strlen(probe_bytes));
    } else {
        t->connected = true;
        env_timer_stop(&t->timer);
        env_conn_read(&t->node, true);
        env_conn_read(&t->function, true);
    }
}

static void on_tunnel_closed(struct env_conn *c)
{
    struct relay_tunnel *t = c->user;
    *(c == &t->node ? &t->node_open : &t->function_open) = false;
    if (!t->closing) {
        tunnel_try_next_node(t);
    } else if (!t->node_open && !t->function_open) {
        tunnel_free(t);
    }
}

static const struct env_conn_ops tunnel_ops = {
    .connected = on_node_connected, .read = on_tunnel_read, .closed = on_tunnel_closed};

/* ---- new tunnels ---- */

static void on_tunnel_timer(struct env_timer *timer);

static struct relay_tunnel *tunnel_new(struct endpoint_relay *r)
{
    struct relay_tunnel *t = xcalloc(1, sizeof *t);
    t->relay = r;
    if (env_timer_init(r->env, &t->timer, on_tunnel_timer) != 0) {
        memory_exhausted(NULL, sizeof *t);
    }
    LIST_INSERT_HEAD(&r->tunnels, t, others);
    r->n_tunnels++;
    atomic_pool_take(&worker_tunnels, job_get_tenant(r->job), 1);
    return t;
}

/* Probes the node of a tunnel, unless a probe is already in flight. */
static void start_probe(const struct relay_tunnel *waiting)
{
    struct relay_tunnel *t;
    LIST_FOREACH(t, &waiting->relay->tunnels, others)
    {
        if (t->probe && strcmp(t->url, waiting->url) == 0) {
            return;
        }
    }
    t = tunnel_new(waiting->relay);
    t->probe = true;
    t->endpoint = waiting->endpoint;
    memcpy(t->url, waiting->url, sizeof t->url);
    if (!tunnel_dial(t)) {
        tunnel_free(t);
    }
}

static void on_tunnel_timer(struct env_timer *timer)
{
    struct relay_tunnel *t = container_of(timer, struct relay_tunnel, timer);
    if (!t->connected) {
        tunnel_fail_node(t, "the node is not responding");
        return;
    }
    start_probe(t);
    t->probe_ms = backoff_next(PROBE_MIN_MS, PROBE_MAX_MS, t->probe_ms);
    env_timer_start_ms(&t->timer, t->probe_ms);
}

/* The node sees the worker in place of the client, so other users must not pass. */
static bool is_from_function(const struct endpoint_relay *r, const struct env_conn *c)
{
    int64_t user = env_conn_peer_user(c);
    return local_user_is_owner(user) ||
           (!r->job->worker->settings->function.open && local_user_is_sandboxed(user));
}

static void on_function_connection(struct env_listener *l)
{
    struct endpoint_relay *r = container_of(l, struct endpoint_relay, listener);
    bool admitted = atomic_pool_admits_with_headroom(&worker_tunnels, job_get_tenant(r->job));
    struct relay_tunnel *t = tunnel_new(r);
    t->function = (struct env_conn){.ops = &tunnel_ops, .user = t, .read_max = CHUNK_MAX};
    t->function_open = env_accept(l, &t->function) == 0;
    if (!t->function_open) {
        tunnel_free(t);
    } else if (!is_from_function(r, &t->function)) {
        tunnel_close(t);
    } else if (r->n_tunnels > FUNCTION_TUNNELS_MAX || !admitted) {
        worker_tunnels.refusals++;
        log_failure(r, "any node", "too many connections are open; reuse the SDK's clients");
        tunnel_close(t);
    } else {
        tunnel_try_next_node(t);
    }
}

/* ---- called from other threads ---- */

struct endpoint_relay *relay_open(struct job *j)
{
    struct endpoint_relay *r = xcalloc(1, sizeof *r);
    r->job = j;
    r->env = job_get_loop(j);
    sem_init(&r->closed, 0, 0);
    return r;
}

static int listen_on_loop(void *arg)
{
    struct endpoint_relay *r = arg;
    if (!r->listening) {
        int code = env_listen(r->env, &r->listener, "127.0.0.1", 0, false, on_function_connection);
        if (code != 0) {
            return code;
        }
        r->listening = true;
        r->next_endpoint = (unsigned)env_random_below(r->env, ENDPOINTS_MAX);
    }
    return r->listener.port;
}

int relay_listen(struct endpoint_relay *r)
{
    return job_run_on_loop(r->job, listen_on_loop, r);
}

/* Returns the number of tunnels that are closing. */
static int close_on_loop(void *arg)
{
    struct endpoint_relay *r = arg;
    r->closing = true;
    env_listener_close(&r->listener);
    struct relay_tunnel *t;
    LIST_FOREACH(t, &r->tunnels, others)
    {
        tunnel_close(t);
    }
    return (int)r->n_tunnels;
}

void relay_close(struct endpoint_relay *r)
{
    if (r == NULL) {
        return;
    }
    if (r->listening && job_run_on_loop(r->job, close_on_loop, r) > 0) {
        while (sem_wait(&r->closed) != 0) {
        }
    }
    sem_destroy(&r->closed);
    tls_context_unref(r->tls);
    free(r);
}
