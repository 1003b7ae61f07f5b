/* See admission.h. */
#include "server/lane/admission.h"

#include <inttypes.h>

#include "server/lane/lane_pools.h"
#include "server/lane/traffic.h"

void admission_open(struct lane *l)
{
    const struct settings *s = &l->node->settings;
    uint64_t clients = lane_pool_limit(l, s->connections_max / l->node->n_serving + 1);
    uint64_t administrators = settings_auth(s) ? fair_reserve(clients) : 0;
    uint64_t reserve = CONNECTION_RESERVE;
    /* Clients must leave descriptors for the journal, because a failed open ends the node. */
    uint64_t files = s->files_max / 2 / l->node->n_serving;
    if (s->files_max != 0 && clients + administrators + reserve > files) {
        reserve = min_u64(reserve, files / 4);
        administrators = min_u64(administrators, min_u64(fair_reserve(files), files / 4));
        clients = min_u64(clients, files - reserve - administrators);
    }
    l->n_accept_max = (unsigned)(clients + administrators + reserve);
    struct admission *a = l->admission = xcalloc(1, sizeof *a);
    a->nodes_max = l->n_accept_max - reserve / 2;
    TAILQ_INIT(&a->pending);
    fair_pool_init(&a->clients, &l->pools, "connections", clients);
    fair_pool_init(&a->handshakes, &l->pools, "handshakes", l->n_accept_max);
}

void admission_close(struct lane *l)
{
    fair_pool_deinit(&l->admission->clients);
    fair_pool_deinit(&l->admission->handshakes);
    free(l->admission);
}

/* A quarter of the descriptors, so that a user's share runs out before other ports lack them. */
uint64_t admission_http_max(const struct lane *l)
{
    const struct settings *s = &l->node->settings;
    return settings_auth(s) && s->files_max != 0 ? s->files_max / 4 / l->node->n_serving
                                                 : UINT32_MAX;
}

void handshake_begin(struct lane *l, struct handshake *h, const struct env_conn *conn,
                     void (*evict)(struct handshake *h))
{
    struct admission *a = l->admission;
    char peer[96];
    struct caller from;
    env_conn_peer(conn, peer, sizeof peer);
    caller_comes_from(&from, peer);
    const struct tenant address = {.account = "", .user = from.source[0] ? from.source : "unknown"};
    h->address = fair_pool_take(&a->handshakes, &address, 1);
    h->evict = evict;
    TAILQ_INSERT_TAIL(&a->pending, h, link);
    if (l->n_connections <= l->n_accept_max) {
        return;
    }
    uint64_t most = fair_pool_find_heaviest(&a->handshakes)->held;
    struct handshake *victim = TAILQ_FIRST(&a->pending);
    while (victim->address->held < most) {
        victim = TAILQ_NEXT(victim, link);
    }
    a->handshakes.refusals++;
    victim->evict(victim);
}

void handshake_end(struct lane *l, struct handshake *h)
{
    if (h->address != NULL) {
        TAILQ_REMOVE(&l->admission->pending, h, link);
        fair_pool_release(&l->admission->handshakes, h->address, 1);
        h->address = NULL;
    }
}

bool admission_take(struct lane *l, const struct caller *caller, struct client_slot *slot,
                    char err[ERR_MAX])
{
    struct fair_pool *pool = &l->admission->clients;
    const struct tenant tenant = tenant_of_caller(caller);
    if (caller->kind == CALLER_NODE ? pool->used < l->admission->nodes_max
                                    : lane_pool_admits(l, pool, caller, 1)) {
        slot->taken = slot->of_worker || traffic_connect(l, caller, &slot->user, err);
        slot->share = fair_pool_take(pool, &tenant, slot->taken);
        return slot->taken;
    }
    pool->refusals++;
    if (tenant.user == NULL) {
        return err_fail(err, "too many connections; see connections-max");
    }
    return err_fail(err,
                    "too many connections: %s has used up their share of the pool 'connections' "
                    "(%" PRIu64 " on this lane); close some, or raise connections-max",
                    tenant.user, fair_pool_usage(pool, &tenant).user);
}

void admission_release(struct lane *l, struct client_slot *slot)
{
    if (slot->taken) {
        fair_pool_release(&l->admission->clients, slot->share, 1);
        traffic_disconnect(&slot->user);
        *slot = (struct client_slot){0};
    }
}
