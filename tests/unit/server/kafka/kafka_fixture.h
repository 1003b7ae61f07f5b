/* A simulated cluster with Kafka's port, and a client that sends the structs of messages.h:
 *
 *     kafka_world_open(w, 3);
 *     struct kafka_client *c = kafka_dial(w, 0);
 *     struct kafka_metadata_request *q = KAFKA_NEW(c, metadata_request);
 *     KAFKA_ARRAY(c, q, topics, 1)->name = "orders";
 *     const struct kafka_metadata_response *r = KAFKA_CALL(c, 12, q);
 *
 * Requests and responses are never freed. */
#ifndef SLUICE_KAFKA_FIXTURE_H
#define SLUICE_KAFKA_FIXTURE_H

#include "server/kafka/call.h"
#include "server/kafka/front.h"
#include "storage/tls/env_tls_conn.h"
#include "tests/unit/server/cluster/server_users_fixture.h"
#include "tests/unit/server/kafka/kafka_client.h"

enum { KAFKA_TEST_PORT = 9092, KAFKA_TEST_TIMEOUT_MS = 40000 };

/* ---- the cluster ---- */

/* Enables the port. A story's own `tune` function must call this. */
static inline void kafka_on(struct settings *s, unsigned node)
{
    snprintf(s->kafka, sizeof s->kafka, "n%u:%d", node + 1, KAFKA_TEST_PORT);
}

/* For one node. */
static inline void kafka_auth_on(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    auth_on(s, node);
}

static inline bool kafka_addresses_known(const struct world *w)
{
    for (unsigned i = 0; i < w->first; i++) {
        const struct cluster_map *map = w->nodes[i].node->map;
        for (unsigned k = 0; k < w->first; k++) {
            const struct kafka_listeners *own = &w->nodes[k].node->kafka;
            if (cluster_map_node(map, k + 1)->kafka_port != (own->n > 0 ? own->items->port : 0)) {
                return false;
            }
        }
    }
    return true;
}

/* Like world_open(), and waits until all nodes have each other's Kafka address. */
static inline void kafka_world_open(struct world *w, unsigned nodes)
{
    w->tune = w->tune != NULL ? w->tune : kafka_on;
    world_open(w, nodes);
    for (unsigned ms = 0; !kafka_addresses_known(w); ms += 50) {
        CHECK(ms < KAFKA_TEST_TIMEOUT_MS);
        run_ms(w, 50);
    }
    run_ms(w, 50);
}

/* Returns the sums over a node's lanes. */
static inline struct kafka_metrics kafka_node_metrics(const struct world *w, unsigned node)
{
    const struct node_shared *n = &w->nodes[node].node->shared;
    struct kafka_metrics sum = {0}, lane;
    for (unsigned i = 0; i < n->n_serving; i++) {
        kafka_front_metrics(n->lanes[i]->kafka, &lane);
        kafka_metrics_add(&sum, &lane);
    }
    return sum;
}

/* ---- the client ---- */

/* Connects to a node, counted from 0. `tls` may be NULL. On failure the client has `ended`. */
static inline struct kafka_client *kafka_dial_port(struct world *w, unsigned node, uint16_t port,
                                                   struct tls_context *tls)
{
    static const struct env_conn_ops ops = {
        .connected = kafka_client_connected, .read = kafka_client_read, .closed = client_closed};
    struct kafka_client *c = xmalloc(sizeof *c);
    *c = (struct kafka_client){
        .w = w, .node = node, .client_id = "test", .conn = {.ops = &ops, .user = c}};
    arena_init(&c->arena, SIZE_MAX);
    if (tls != NULL) {
        tls_conn_connect(&c->conn, tls, NULL, node + 1);
    }
    CHECK(env_connect(w->env, &c->conn, sim_host_name(w->nodes[node].host), port) == 0);
    for (unsigned ms = 0; ms < 1000 && !c->connected && !c->ended; ms++) {
        run_ms(w, 1);
    }
    if (!c->connected) {
        kafka_hang_up(c);
    }
    return c;
}

static inline struct kafka_client *kafka_dial_tls(struct world *w, unsigned node,
                                                  struct tls_context *tls)
{
    return kafka_dial_port(w, node, KAFKA_TEST_PORT, tls);
}

static inline struct kafka_client *kafka_dial(struct world *w, unsigned node)
{
    return kafka_dial_tls(w, node, NULL);
}

/* Returns the response, or NULL after `ms` (which may be 0) or when the connection has ended. */
static inline void *kafka_await(struct kafka_client *c, int32_t id, uint64_t ms)
{
    for (uint64_t t = 0; t < ms && c->sent[id].response == NULL && !c->ended; t += 2) {
        run_ms(c->w, 2);
    }
    return c->sent[id].response;
}

/* Returns true if the node closes the connection within `ms`. */
static inline bool kafka_await_end(struct kafka_client *c, uint64_t ms)
{
    for (uint64_t t = 0; t < ms && !c->ended; t += 10) {
        run_ms(c->w, 10);
    }
    return c->ended;
}

static inline void *kafka_expect(struct kafka_client *c, int32_t id, const char *file, int line)
{
    void *response = kafka_await(c, id, KAFKA_TEST_TIMEOUT_MS);
    if (response == NULL) {
        fprintf(stderr, "%s:%d: %s: %s\n", file, line, c->sent[id].api->name,
                c->ended ? "the connection has closed" : "no response");
    }
    CHECK(response != NULL);
    return response;
}

/* Sends a request and returns its response. The story fails if there is none. */
#define KAFKA_CALL(c, version, request) \
    kafka_expect(c, KAFKA_SEND(c, version, request), __FILE__, __LINE__)

/* Authenticates with SASL PLAIN, and returns the error code. */
static inline int kafka_sasl_plain(struct kafka_client *c, const struct user *u)
{
    const struct kafka_sasl_handshake_request handshake = {.mechanism = "PLAIN"};
    const struct kafka_sasl_handshake_response *agreed = KAFKA_CALL(c, 1, &handshake);
    if (agreed->error_code != 0) {
        return agreed->error_code;
    }
    char token[sizeof *u + 2];
    int len = snprintf(token, sizeof token, "%c%s%c%s", 0, u->id, 0, u->secret);
    const struct kafka_sasl_authenticate_request request = {{(uint8_t *)token, (size_t)len}};
    const struct kafka_sasl_authenticate_response *response = KAFKA_CALL(c, 2, &request);
    return response->error_code;
}

static inline struct kafka_client *kafka_sign_in(struct world *w, unsigned node,
                                                 const struct user *u)
{
    struct kafka_client *c = kafka_dial(w, node);
    CHECK(kafka_sasl_plain(c, u) == 0);
    return c;
}

#endif
