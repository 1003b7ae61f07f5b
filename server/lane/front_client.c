/* See front_client.h. */
#include "server/lane/front_client.h"

#include <stdlib.h>

#include "client/lib/delegated.h"
#include "server/access/delegation.h"
#include "server/lane/lane.h"
#include "server/state/cluster_map.h"

struct account_client {
    struct account_client *next;
    char account[16];
    struct sluice_client *client;
};

struct front_pool {
    struct lane *lane;
    const char *agent;
    bool for_node;
    struct account_client *clients;
    unsigned n_clients;
    unsigned closing; /* clients that have not closed yet, plus one during front_pool_close() */
    void (*done)(void *arg);
    void *done_arg;
};

struct front_client {
    const struct lane *lane;
    struct sluice_client *transport; /* owned by the pool */
    struct delegation delegation;
    struct blob *prefix; /* the encoded delegation, shared with pending requests */
};

/* ---- connections ---- */

static void add_address(char *list, size_t size, const char *host, uint16_t port)
{
    size_t n = strlen(list);
    snprintf(list + n, size - n, strchr(host, ':') != NULL ? "%s[%s]:%u" : "%s%s:%u",
             n > 0 ? "," : "", host, port);
}

/* Lists this node first, then the others, which are used while this node stops. */
static void list_endpoints(const struct lane *l, char *list, size_t size)
{
    const struct node_shared *n = l->node;
    /* a wildcard address cannot be connected to */
    const char *host = strcmp(n->host, "0.0.0.0") == 0 ? "127.0.0.1"
                       : strcmp(n->host, "::") == 0    ? "::1"
                                                       : n->host;
    list[0] = '\0';
    add_address(list, size, host, n->port);
    const struct cluster_map *m = l->map;
    for (unsigned i = 0; m != NULL && i < m->n_nodes; i++) {
        if (m->nodes[i].id != n->identity.node_id && m->nodes[i].state != NODE_REMOVED &&
            m->nodes[i].port != 0) {
            add_address(list, size, m->nodes[i].host, m->nodes[i].port);
        }
    }
}

static int transport_open(const struct front_pool *p, const char *account,
                          struct sluice_client **out)
{
    enum { LIST_MAX = 350 + NODES_MAX * 80 };
    const struct lane *l = p->lane;
    char *list = xmalloc(LIST_MAX);
    list_endpoints(l, list, LIST_MAX);
    struct sluice_client_options o = {.endpoints = list,
                                      .agent = p->agent,
                                      .account = account,
                                      .in_order = true,
                                      .tls = l->node->tls};
    if (l->node->own_secret[0] != '\0') { /* auth is on without TLS, so there is no certificate */
        o.access_key = NODE_OWN_KEY;
        o.secret_key = l->node->own_secret;
    }
    int code =
        p->for_node ? sluice_client_open(l->env, &o, out) : client_open_front(l->env, &o, out);
    free(list);
    return code;
}

static int transport_find(struct front_pool *p, const char *account, struct sluice_client **out)
{
    if (p->closing > 0) {
        return SLUICE_E_SHUTTING_DOWN;
    }
    for (const struct account_client *a = p->clients; a != NULL; a = a->next) {
        if (strcmp(a->account, account) == 0) {
            *out = a->client;
            return 0;
        }
    }
    int code = p->n_clients < FRONT_ACCOUNTS_MAX ? transport_open(p, account, out) : SLUICE_E_BUSY;
    if (code == 0) {
        struct account_client *a = xmalloc(sizeof *a);
        *a = (struct account_client){.next = p->clients, .client = *out};
        snprintf(a->account, sizeof a->account, "%s", account);
        p->clients = a;
        p->n_clients++;
    }
    return code;
}

struct front_pool *front_pool_open(struct lane *l, const char *agent)
{
    struct front_pool *p = xmalloc(sizeof *p);
    *p = (struct front_pool){.lane = l, .agent = agent};
    return p;
}

struct front_pool *front_pool_open_for_node(struct lane *l, const char *agent)
{
    struct front_pool *p = front_pool_open(l, agent);
    p->for_node = true;
    return p;
}

static void transport_closed(void *user)
{
    struct front_pool *p = user;
    if (--p->closing == 0) {
        void (*done)(void *) = p->done;
        void *arg = p->done_arg;
        free(p);
        done(arg);
    }
}

void front_pool_close(struct front_pool *p, void (*done)(void *arg), void *arg)
{
    p->done = done;
    p->done_arg = arg;
    p->closing = p->n_clients + 1;
    while (p->clients != NULL) {
        struct account_client *a = p->clients;
        p->clients = a->next;
        sluice_client_close(a->client, transport_closed, p);
        free(a);
    }
    transport_closed(p);
}

/* ---- one user ---- */

int front_client_open(struct front_pool *p, const struct front_user *user,
                      struct front_client **out)
{
    bool auth = settings_auth(&p->lane->node->settings);
    sluice_assert(user->caller->kind == (p->for_node ? CALLER_NODE
                                         : auth      ? CALLER_USER
                                                     : CALLER_ANYONE));
    struct sluice_client *transport;
    int code = transport_find(p, user->account, &transport);
    if (code != 0) {
        return code;
    }
    struct front_client *c = xcalloc(1, sizeof *c);
    struct delegation *d = &c->delegation;
    c->lane = p->lane;
    c->transport = transport;
    c->prefix = p->for_node ? NULL : blob_new(NULL, 0);
    d->caller = *user->caller;
    if (user->action != NULL) {
        snprintf(d->action, sizeof d->action, "%s", user->action);
        snprintf(d->resource, sizeof d->resource, "%s", user->resource);
    }
    front_client_refresh(c);
    *out = c;
    return 0;
}

void front_client_close(struct front_client *c)
{
    if (c != NULL) {
        blob_release(c->prefix);
        free(c);
    }
}

bool front_client_is_for(const struct front_client *c, const struct caller *caller)
{
    const struct caller *own = &c->delegation.caller;
    return own->kind == caller->kind && own->secure == caller->secure &&
           strcmp(own->access_key, caller->access_key) == 0 &&
           own->name_freed_ms == caller->name_freed_ms && strcmp(own->user, caller->user) == 0 &&
           strcmp(own->account, caller->account) == 0 && strcmp(own->source, caller->source) == 0 &&
           strcmp(own->endpoint, caller->endpoint) == 0;
}

void front_client_refresh(struct front_client *c)
{
    if (c->prefix == NULL) {
        return;
    }
    struct delegation *d = &c->delegation;
    uint64_t access = c->lane->access != NULL ? access_version(c->lane->access) : 0;
    uint64_t map = c->lane->map != NULL ? c->lane->map->version : 0;
    if (c->prefix->data == NULL || access != d->access_version || map != d->map_version) {
        d->access_version = access;
        d->map_version = map;
        free(c->prefix->data); /* frames that are being written have their own copy */
        c->prefix->data = delegation_encode(d, &c->prefix->len);
    }
}

int front_call(struct front_client *c, enum frame_kind kind, const ProtobufCMessage *message,
               const struct sluice_call_options *o, sluice_call_cb cb, void *user)
{
    return client_call_for(c->transport, c->prefix, kind, message, o, cb, user);
}

int front_fetch(struct front_client *c, const char *stream, uint32_t shard,
                const struct sluice_fetch_options *o,
                void (*cb)(struct sluice_fetched *f, void *user), void *user,
                struct sluice_fetch **out)
{
    return client_fetch_for(c->transport, c->prefix, stream, shard, o, cb, user, out);
}

int front_producer_open(struct front_client *c, const char *stream,
                        const struct sluice_producer_options *o, struct sluice_producer **out)
{
    return client_producer_open_for(c->transport, c->prefix, stream, o, out);
}

int front_subscription_open(struct front_client *c, const char *stream, uint32_t shard,
                            const struct sluice_position *position,
                            const struct sluice_subscription_options *o,
                            struct sluice_subscription **out)
{
    return client_subscription_open_for(c->transport, c->prefix, stream, shard, position, o, out);
}

struct client_attempt *front_attempt_start(struct front_client *c,
                                           const struct client_attempt_options *o)
{
    return client_attempt_start(c->transport, c->prefix, o);
}
