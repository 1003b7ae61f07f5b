/* A lane's connections, and the scopes that share them. */
#include <errno.h>
#include <stdlib.h>

#include "client/lib/job_client.h"
#include "proto/util/strbuf.h"
#include "proto/version.h"
#include "raft/links_paths.h"
#include "server/front/front_impl.h"
#include "server/front/pipe.h"
#include "server/lane/stopped_shards.h"
#include "server/lane/upcalls.h"

/* ---- connections ---- */

/* Lists this node first, then the others, which are used while this node stops. The caller frees
 * the list. */
static char *list_endpoints(const struct lane *l)
{
    char text[ADDRESS_TEXT_MAX];
    struct strbuf list = {0};
    strbuf_puts(&list, address_format(&l->node->listen, text));
    for (unsigned i = 0; l->map != NULL && i < l->map->n_nodes; i++) {
        const struct map_node *n = &l->map->nodes[i];
        if (n->id != l->node->identity.node_id && n->state != NODE_REMOVED && n->port != 0) {
            strbuf_printf(&list, ",%s", address_format(&n->address, text));
        }
    }
    return strbuf_detach(&list);
}

/* Returns the node that has an address of list_endpoints(), or 0 if none has it any more. */
static uint32_t find_node_at(const struct lane *l, const struct address *at)
{
    if (address_equal(at, &l->node->listen)) {
        return l->node->identity.node_id;
    }
    for (unsigned i = 0; l->map != NULL && i < l->map->n_nodes; i++) {
        const struct map_node *n = &l->map->nodes[i];
        if (n->state != NODE_REMOVED && address_equal(at, &n->address)) {
            return n->id;
        }
    }
    return 0;
}

/* The address only identifies the node. The lane's links decide where the connection goes. */
static int connect_node(void *lane, struct env_conn *conn, uint32_t node, const struct address *at)
{
    struct lane *l = lane;
    node = node != 0 ? node : find_node_at(l, at);
    if (node == l->node->identity.node_id) {
        front_pipe_attach(conn, l);
        return env_connect(l->env, conn, at->host, at->port);
    }
    /* While the controller has no leader, a shard map may keep naming a leader that is cut off.
     * Requests must not wait for a connection to it each time. */
    if (l->groups == NULL || l->closing || lane_node_is_down(l, node)) {
        return -EHOSTUNREACH;
    }
    return links_connect(groups_links(l->groups), conn, node);
}

static bool is_shard_stopped(void *lane, const uint8_t stream_id[16], uint32_t shard)
{
    return lane_shard_is_stopped(lane, front_find_shard(lane, stream_id, shard));
}

static int open_connections(struct lane *l, bool for_node, struct sluice_client **out)
{
    char *list = list_endpoints(l);
    const struct sluice_client_options o = {.endpoints = list,
                                            .agent = "sluice-front/" SLUICE_VERSION,
                                            .in_order = true,
                                            .tls = l->node->tls,
                                            .user = l};
    int code = client_open_in_node(l->env, &o, !for_node, connect_node, is_shard_stopped, out);
    free(list);
    if (code == 0) {
        sluice_client_set_zone(*out, lane_get_zone(l));
    }
    return code;
}

/* Returns NULL if the list has no such entry, and then counts the entries of that kind. */
static struct sluice_client *find_account(const struct front_account *list, const char *name,
                                          bool for_node, const struct front_channel *channel,
                                          unsigned *count)
{
    *count = 0;
    for (const struct front_account *a = list; a != NULL; a = a->next) {
        bool same_kind = a->for_node == for_node && a->channel == channel;
        if (same_kind && strcmp(a->name, name) == 0) {
            return a->client;
        }
        *count += same_kind;
    }
    return NULL;
}

static void add_account(struct front_account **list, const char *name, bool for_node,
                        const struct front_channel *channel, struct sluice_client *client)
{
    struct front_account *a = xmalloc(sizeof *a);
    *a = (struct front_account){
        .next = *list, .for_node = for_node, .client = client, .channel = channel};
    snprintf(a->name, sizeof a->name, "%s", name);
    *list = a;
}

int front_scope_find_transport(struct front_scope *s, const char *account, bool for_node,
                               const struct front_channel *channel, struct sluice_client **out)
{
    if (s->done != NULL) {
        return SLUICE_E_SHUTTING_DOWN;
    }
    unsigned count;
    *out = find_account(s->accounts, account, for_node, channel, &count);
    if (*out != NULL || count >= FRONT_ACCOUNTS_MAX) {
        return *out != NULL ? 0 : SLUICE_E_BUSY;
    }
    struct front_pool *pool = s->lane->front_pool;
    const char *owner = channel != NULL ? "" : account;
    struct sluice_client *shared = find_account(pool->accounts, owner, for_node, channel, &count);
    if (shared == NULL) {
        int code = open_connections(s->lane, for_node, &shared);
        if (code != 0) {
            return code;
        }
        add_account(&pool->accounts, owner, for_node, channel, shared);
    }
    *out = client_open_sharing(shared, account);
    add_account(&s->accounts, account, for_node, channel, *out);
    return 0;
}

/* ---- scopes ---- */

struct front_scope *front_scope_open(struct lane *l)
{
    if (l->front_pool == NULL) {
        l->front_pool = xcalloc(1, sizeof *l->front_pool);
        l->front_pool->router.lane = l;
        fair_pool_init(&l->front_pool->channel_pool, &l->pools, "front_channels", 0);
    }
    l->front_pool->n_scopes++;
    struct front_scope *s = xmalloc(sizeof *s);
    *s = (struct front_scope){.lane = l, .refs = 1};
    return s;
}

static void on_transport_closed(void *scope)
{
    front_scope_unref(scope);
}

static void close_accounts(struct front_scope *s)
{
    while (s->accounts != NULL) {
        struct front_account *a = s->accounts;
        s->accounts = a->next;
        s->refs++;
        sluice_client_close(a->client, on_transport_closed, s);
        free(a);
    }
}

/* The lane's last scope takes over the pool's connections, and ends when they have closed. */
static void finish_scope(struct env_task *t)
{
    struct front_scope *s = container_of(t, struct front_scope, close_task);
    struct front_pool *pool = s->lane->front_pool;
    if (pool->n_scopes == 1 && pool->accounts != NULL) {
        s->accounts = pool->accounts;
        pool->accounts = NULL;
        close_accounts(s);
        return;
    }
    if (--pool->n_scopes == 0) {
        s->lane->front_pool = NULL;
        fair_pool_deinit(&pool->channel_pool);
        free(pool);
    }
    void (*done)(void *) = s->done;
    void *arg = s->done_arg;
    free(s);
    done(arg);
}

void front_scope_unref(struct front_scope *s)
{
    if (--s->refs == 0) {
        env_defer(s->lane->env, &s->close_task, finish_scope);
    }
}

void front_scope_close(struct front_scope *s, void (*done)(void *arg), void *arg)
{
    s->done = done;
    s->done_arg = arg;
    close_accounts(s);
    front_scope_unref(s);
}

struct front_scope *front_scope_of_lane(struct lane *l)
{
    sluice_assert(!l->closing);
    if (l->front_scope == NULL) {
        l->front_scope = front_scope_open(l);
    }
    return l->front_scope;
}

static void on_lane_scope_closed(void *lane)
{
    struct lane *l = lane;
    l->front_scope = NULL;
    upcalls(l)->lane_close_step(l);
}

void front_close_lane(struct lane *l)
{
    if (l->front_scope != NULL) {
        front_scope_close(l->front_scope, on_lane_scope_closed, l);
    }
}
