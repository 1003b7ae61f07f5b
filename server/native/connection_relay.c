/* connection_relay.c: passes bytes between two nodes whose direct link has failed
 * (raft/links_paths.h).
 *
 * The target is a peer to which this lane has a direct link, at that link's address, so a caller
 * can reach nothing but the cluster's nodes. The target authenticates the caller itself. */
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/native/connection.h"

enum { READ_MAX = 64 << 10, UNSENT_MAX = 256 << 10 };

/* One direction of a relayed connection. */
struct relay_flow {
    struct connection_relay *relay;
    struct env_conn *from, *to;
    size_t unsent;
    bool paused, ended;
};

struct connection_relay {
    struct connection *connection;
    struct env_conn onward;
    struct relay_flow forward, back;
    struct env_conn_ops caller_ops;
    uint32_t node;
    uint64_t correlation;
    bool connected;
};

struct relay_write {
    struct env_write write;
    struct iovec iov;
    struct relay_flow *flow;
    uint8_t bytes[];
};

static void on_relayed(struct env_write *w)
{
    struct relay_write *write = container_of(w, struct relay_write, write);
    struct relay_flow *flow = write->flow;
    struct connection *c = flow->relay->connection;
    bool failed = w->status != 0;
    flow->unsent -= write->iov.iov_len;
    free(write);
    if (failed || (flow->ended && flow->unsent == 0)) {
        connection_close(c);
    } else if (flow->paused && flow->unsent <= UNSENT_MAX / 2 && c->state != CONNECTION_CLOSING) {
        flow->paused = false;
        env_conn_read(flow->from, true);
    }
}

static void relay_bytes(struct relay_flow *flow, const void *data, ssize_t n)
{
    struct connection *c = flow->relay->connection;
    if (n <= 0) {
        flow->ended = true; /* the last bytes may be a refusal, which must still arrive */
        if (flow->unsent == 0) {
            connection_close(c);
        }
        return;
    }
    struct relay_write *write = xmalloc(sizeof *write + (size_t)n);
    *write = (struct relay_write){
        .write = {.iov = &write->iov, .n_iov = 1}, .iov = {write->bytes, (size_t)n}, .flow = flow};
    memcpy(write->bytes, data, (size_t)n);
    c->last_ms = env_now_ms(c->lane->env);
    c->lane->metrics.relayed_bytes_total += (size_t)n;
    flow->unsent += (size_t)n;
    env_conn_write(flow->to, &write->write, on_relayed);
    if (flow->unsent >= UNSENT_MAX) {
        flow->paused = true;
        env_conn_read(flow->from, false);
    }
}

static void on_caller_read(struct env_conn *conn, void *data, ssize_t n)
{
    relay_bytes(&((struct connection *)conn->user)->relay->forward, data, n);
}

static void on_onward_read(struct env_conn *conn, void *data, ssize_t n)
{
    relay_bytes(&((struct connection_relay *)conn->user)->back, data, n);
}

static void on_onward_connected(struct env_conn *conn, int status)
{
    struct connection_relay *r = conn->user;
    struct connection *c = r->connection;
    if (status != 0) {
        connection_refuse(c, SLUICE_E_NO_CONNECTION, r->correlation, env_net_error(status));
        return;
    }
    r->connected = true;
    r->caller_ops = (struct env_conn_ops){.read = on_caller_read, .closed = c->conn.ops->closed};
    c->conn.ops = &r->caller_ops;
    c->conn.read_max = READ_MAX;
    connection_send_hello_reply(c, r->correlation);
    env_conn_read(&c->conn, true);
    env_conn_read(&r->onward, true);
}

static void on_onward_closed(struct env_conn *conn)
{
    struct connection *c = ((struct connection_relay *)conn->user)->connection;
    c->lane->n_connections--;
    c->messages_out--;
    connection_maybe_free(c);
}

void connection_relay_open(struct connection *c, uint32_t node, uint64_t correlation)
{
    static const struct env_conn_ops ops = {
        .connected = on_onward_connected, .read = on_onward_read, .closed = on_onward_closed};
    struct lane *l = c->lane;
    struct address at;
    if (!c->formed || !l->serving || l->closing) {
        connection_refuse(c, SLUICE_E_NOT_READY, correlation,
                          "this node relays only for members of its cluster, while it is running");
        return;
    }
    if (lane_node_replaced(l, c->peer_node, c->peer_incarnation)) {
        connection_refuse_replaced(c, correlation);
        return;
    }
    if (!links_where(groups_links(l->groups), node, &at)) {
        connection_refuse(c, SLUICE_E_NO_CONNECTION, correlation,
                          "cannot relay: this node has no direct link to the requested node");
        return;
    }
    if (l->n_connections >= l->n_accept_max) {
        connection_refuse(c, SLUICE_E_BUSY, correlation, "cannot relay: too many connections");
        return;
    }
    struct connection_relay *r = xmalloc(sizeof *r);
    *r = (struct connection_relay){.connection = c,
                                   .onward = {.ops = &ops, .user = r, .read_max = READ_MAX},
                                   .forward = {.relay = r, .from = &c->conn, .to = &r->onward},
                                   .back = {.relay = r, .from = &r->onward, .to = &c->conn},
                                   .node = node,
                                   .correlation = correlation};
    int rc = env_connect(l->env, &r->onward, at.host, at.port);
    if (rc != 0) {
        free(r);
        connection_refuse(c, SLUICE_E_NO_CONNECTION, correlation, env_net_error(rc));
        return;
    }
    c->relay = r;
    c->state = CONNECTION_RELAY;
    c->messages_out++; /* keeps the connection until the onward one has closed */
    l->n_connections++;
    l->metrics.peer_connections++;
}

bool connection_relay_expired(const struct connection *c, uint64_t idle_ms)
{
    const struct links *links = groups_links(c->lane->groups);
    struct address at;
    bool intact = c->relay->connected && links_where(links, c->relay->node, &at) &&
                  links_peer_up(links, c->relay->node) && links_peer_up(links, c->peer_node);
    return idle_ms > (intact ? CONNECTION_IDLE_MS : CONNECTION_PEER_IDLE_MS);
}

void connection_relay_close(struct connection *c)
{
    c->lane->metrics.peer_connections--;
    env_conn_close(&c->relay->onward);
}
