/* admin.h: the admin listener: metrics and health over HTTP (server/http), on lane 0.
 *
 * GET /metrics, /health/live, /health/ready; HTTP/1 and HTTP/2. Metrics are Prometheus's text, or OpenMetrics for a client that asks for it (Accept). Everything else gets 404 or 405. Health is told to everybody; metrics, where clients must prove who they are, to those on
 * this machine, and to users who may do sluice:GetMetrics and give access key and secret by HTTP's Basic scheme, as Prometheus does. At most ADMIN_CONNECTIONS_MAX connections; idle ones end after a
 * minute. */
#ifndef SLUICE_ADMIN_H
#define SLUICE_ADMIN_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/util/err.h"
#include "server/http/origin_guard.h"
#include "server/node/metrics.h"
#include "storage/env.h"

/* More than the console has calls, so that health checks always find a connection. */
enum { ADMIN_CONNECTIONS_MAX = 320 };

struct admin;
struct console;
struct admin_login {
    const char *access_key, *secret;
    size_t access_key_n, secret_n;
    bool foreign_page; /* a browser sent the request for a page that the node does not trust */
    bool sandboxed;    /* a function may have sent it, or else a program on another machine */
};
struct admin_options {
    struct env *env;
    const char *host;
    uint16_t port;     /* 0: a free one */
    struct tls_context *tls; /* NULL: plain text alone; else both are taken, or TLS alone */
    bool tls_only;
    struct origin_guard origins; /* guards every path */
    void *arg;
    /* Ready: true; else false and why. */
    bool (*ready)(void *arg, char why[ERR_MAX]);
    /* Returns false with the reason if the process should be restarted. May be NULL. */
    bool (*live)(void *arg, char why[ERR_MAX]);
    /* Asks every lane for its counters (lane_metrics_fill on the lane, env_post back) and calls done(darg, sum) on lane 0, once; may do so inside. The sum
     * (metrics_add) is valid during done. */
    void (*gather)(void *arg, void (*done)(void *darg, const struct node_metrics *sum), void *darg);
    /* May whoever shows this access key and secret (NULL, 0: none) see the metrics? peer: his address. NULL: everybody may. */
    bool (*may_read)(void *arg, const struct admin_login *login, const char *peer, bool tls);
    struct atomic_pool *memory; /* users share it, and admin_open() sets its limit; may be NULL */
    struct fair_pools *pools;   /* reports the connections; may be NULL */
};
int admin_open(struct admin **out, const struct admin_options *o);
/* Passes all other paths to the console, which admin_stop() closes. */
void admin_attach_console(struct admin *a, struct console *c);
/* Makes /health/ready also require `check`, which runs only if the node is ready. */
void admin_add_ready_check(struct admin *a, bool (*check)(const void *arg, char err[ERR_MAX]),
                           const void *arg);
/* The node stops: no console any more; metrics and health go on. */
void admin_stop(struct admin *a);
/* Connections are closed at once. done may be NULL; it runs when all are closed and what was being gathered has come. */
void admin_close(struct admin *a, void (*done)(void *arg), void *arg);

#endif
