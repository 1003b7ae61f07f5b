/* shares.c: divides a server's connections and memory among its users.
 *
 * A signature can be verified only after the body has arrived. Until then a request counts for its
 * claim: its address as the account, and the credentials that it names as the user. A claim never
 * uses a real user's share, unless the connection has proved it before. */
#include <stdio.h>
#include <string.h>

#include "proto/util/hash_bytes.h"
#include "server/http/http_impl.h"

/* A connection may always use this much, so that it can identify itself or check health. */
enum { CONNECTION_FREE_BYTES = 16 << 10 };

/* ---- memory ---- */

void conn_set_source(struct conn *c)
{
    char host[sizeof c->peer];
    const char *colon = strrchr(c->peer, ':');
    snprintf(host, sizeof host, "%.*s", colon != NULL ? (int)(colon - c->peer) : 0, c->peer);
    c->source = c->tenant = tenant_key_make(&(struct tenant){.account = host, .user = ""});
}

static void request_move_memory(struct request *r, struct tenant_key to)
{
    if (r->tenant.user != to.user || r->tenant.account != to.account) {
        server_add_memory(r->pub.server, r->tenant, -(int64_t)(r->charged + r->queued));
        server_add_memory(r->pub.server, to, (int64_t)(r->charged + r->queued));
    }
    r->tenant = to;
}

void request_read_claim(struct request *r)
{
    const struct conn *c = r->conn;
    const struct http_view *h = http_header(&r->pub, "authorization");
    h = h != NULL ? h : http_header(&r->pub, "cookie");
    if (h != NULL && h->n > 0) {
        const char *scope = memchr(h->p, '/', h->n); /* in AWS's signatures, it follows the key */
        r->claim = (uint32_t)hash_bytes(h->p, scope != NULL ? (size_t)(scope - h->p) : h->n) >> 1;
    }
    struct tenant_key claimed = c->source;
    claimed.user ^= r->claim;
    request_move_memory(r, r->claim == c->claim ? c->tenant : claimed);
}

bool request_admitted(struct conn *c, struct tenant_key tenant, uint64_t body_bytes)
{
    const struct http_server *s = c->server;
    uint64_t need = body_bytes == UINT64_MAX ? 0 : body_bytes;
    if (s->o.fair && c->memory + need <= CONNECTION_FREE_BYTES) {
        return true;
    }
    /* One connection has at most half, so that it cannot keep the others out. */
    bool admitted = server_memory(s) + need < s->limits.memory_max &&
                    c->memory + need <= s->limits.memory_max / 2;
    if (admitted && s->o.fair) {
        struct fair_usage usage = atomic_pool_usage(s->o.shared_memory, tenant);
        if (usage.user <= c->memory && c->n_requests == 1) {
            return true; /* the tenant's only request may have any size */
        }
        admitted = tenant_key_is_admitted(tenant, &usage, max_u64(need, 1));
    }
    if (!admitted && s->o.shared_memory != NULL) {
        s->o.shared_memory->refusals++;
    }
    return admitted;
}

bool http_request_set_tenant(struct http_request *pub, struct tenant_key tenant)
{
    struct request *r = container_of(pub, struct request, pub);
    request_move_memory(r, tenant);
    r->conn->tenant = tenant;
    r->conn->claim = r->claim;
    const struct atomic_pool *pool = pub->server->o.shared_memory;
    if (atomic_pool_admits(pool, tenant, 1)) {
        return true;
    }
    /* Responses are not admitted, so another user's can exceed the limit until they time out. */
    return atomic_pool_usage(pool, tenant).user <= r->charged + CONNECTION_FREE_BYTES;
}

/* ---- connections ---- */

struct fair_pool *http_server_connections(struct http_server *s)
{
    return &s->users;
}

bool http_connection_is_of(const struct http_request *pub, const struct tenant *tenant)
{
    const struct fair_share *share = container_of(pub, const struct request, pub)->conn->share;
    return share != NULL && strcmp(share->user, tenant->user) == 0 &&
           strcmp(share->account, tenant->account) == 0;
}

void conn_release_share(struct conn *c)
{
    fair_pool_release(&c->server->users, c->share, c->share != NULL);
    c->share = NULL;
    if (c->release_user != NULL) {
        c->release_user(c->release_arg);
        c->release_user = NULL;
    }
}

void http_connection_on_release(struct http_request *pub, void (*release)(void *arg), void *arg)
{
    struct conn *c = container_of(pub, struct request, pub)->conn;
    c->release_user = release;
    c->release_arg = arg;
}

void http_connection_set_user(struct http_request *pub, const struct tenant *tenant)
{
    struct conn *c = container_of(pub, struct request, pub)->conn;
    conn_release_share(c);
    c->share = fair_pool_take(&c->server->users, tenant, 1);
}

static bool conn_is_evictable(const struct conn *c)
{
    for (const struct request *r = LIST_FIRST(&c->requests); r != NULL; r = LIST_NEXT(r, others)) {
        if (r->state == REQUEST_HANDED || r->state == REQUEST_STREAMING) {
            return false;
        }
    }
    return c->state != CONN_CLOSING && (c->share == NULL || c->server->o.evict_idle);
}

bool conn_make_space(struct http_server *s, const struct conn *added)
{
    struct conn *oldest = NULL;
    uint64_t open = 0, limit = s->limits.connections_max;
    for (struct conn *c = LIST_FIRST(&s->connections); c != NULL; c = LIST_NEXT(c, others)) {
        open += c->state != CONN_CLOSING;
        if (c != added && conn_is_evictable(c) &&
            (oldest == NULL || c->read_ms <= oldest->read_ms)) {
            oldest = c;
        }
    }
    /* However many connections users hold, some new ones can identify themselves. */
    if (open <= limit || (!s->o.evict_idle && open - s->users.used <= fair_reserve(limit))) {
        return true;
    }
    s->users.refusals++;
    if (oldest != NULL) {
        conn_close(oldest);
    }
    return oldest != NULL;
}
