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

#include <endian.h>

#include "server/kafka/call.h"
#include "server/kafka/front.h"
#include "storage/tls/env_tls_conn.h"
#include "tests/unit/server/cluster/server_users_fixture.h"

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
            if (cluster_map_node(map, k + 1)->kafka_port != w->nodes[k].node->shared.kafka_port) {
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

struct kafka_sent {
    const struct kafka_api *api;
    int version;
    void *response;
};

struct kafka_client {
    struct world *w;
    unsigned node;
    const char *client_id;
    struct env_conn conn;
    bool connected, ended;
    bool raw; /* leave all responses in `input`, undecoded */
    struct arena arena;
    struct out_buffer input;
    struct kafka_sent *sent; /* by correlation id, from 1 */
    int32_t n_sent, last_received;
};

static inline void kafka_client_decode(struct kafka_client *c, const uint8_t *frame, size_t len)
{
    int32_t id = (int32_t)be32toh(get_u32(frame));
    CHECK(id > c->last_received && id <= c->n_sent); /* K11 */
    c->last_received = id;
    struct kafka_sent *s = &c->sent[id];
    const struct kafka_type *type = s->api->response;
    bool has_tags = s->version >= type->flexible_from && s->api->key != KAFKA_API_API_VERSIONS;
    size_t header = sizeof id + has_tags;
    const uint8_t *copy = memcpy(arena_alloc(&c->arena, len), frame, len);
    s->response = arena_alloc(&c->arena, type->size);
    CHECK(kafka_decode(type, s->version, copy + header, len - header, &c->arena, s->response) == 0);
}

static inline void kafka_hang_up(struct kafka_client *c)
{
    c->ended = true;
    env_conn_close(&c->conn);
}

static inline void kafka_client_read(struct env_conn *conn, void *data, ssize_t n)
{
    struct kafka_client *c = conn->user;
    if (n <= 0) {
        kafka_hang_up(c);
        return;
    }
    out_bytes(&c->input, data, (size_t)n);
    while (!c->raw && c->input.len >= KAFKA_LENGTH_SIZE) {
        size_t len = be32toh(get_u32(c->input.data)), end = KAFKA_LENGTH_SIZE + len;
        if (c->input.len < end) {
            break;
        }
        kafka_client_decode(c, c->input.data + KAFKA_LENGTH_SIZE, len);
        c->input.len -= end;
        memmove(c->input.data, c->input.data + end, c->input.len);
    }
}

static inline void kafka_client_connected(struct env_conn *conn, int status)
{
    struct kafka_client *c = conn->user;
    c->connected = status == 0;
    if (c->connected) {
        env_conn_read(conn, true);
    } else {
        kafka_hang_up(c);
    }
}

/* Connects to a node, counted from 0. `tls` may be NULL. On failure the client has `ended`. */
static inline struct kafka_client *kafka_dial_tls(struct world *w, unsigned node,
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
    CHECK(env_connect(w->env, &c->conn, sim_host_name(w->nodes[node].host), KAFKA_TEST_PORT) == 0);
    for (unsigned ms = 0; ms < 1000 && !c->connected && !c->ended; ms++) {
        run_ms(w, 1);
    }
    if (!c->connected) {
        kafka_hang_up(c);
    }
    return c;
}

static inline struct kafka_client *kafka_dial(struct world *w, unsigned node)
{
    return kafka_dial_tls(w, node, NULL);
}

static inline void kafka_send_bytes(struct kafka_client *c, const void *data, size_t len)
{
    if (!c->ended) {
        struct client_write *o = xcalloc(1, sizeof *o);
        o->iov = (struct iovec){memcpy(xmalloc(len), data, len), len};
        o->write = (struct env_write){.iov = &o->iov, .n_iov = 1};
        env_conn_write(&c->conn, &o->write, client_written);
    }
}

/* Encodes a request with the next correlation id, which is then c->n_sent. */
static inline struct out_buffer kafka_frame(struct kafka_client *c, const struct kafka_type *type,
                                            int version, const void *request)
{
    const struct kafka_api *api = kafka_apis;
    while (api->request != type) {
        CHECK(++api < kafka_apis + KAFKA_API_COUNT);
    }
    c->sent = xrealloc(c->sent, (size_t)(c->n_sent + 2) * sizeof *c->sent);
    c->sent[++c->n_sent] = (struct kafka_sent){.api = api, .version = version};
    struct out_buffer out = {0};
    out_u32(&out, 0);
    out_u16(&out, htobe16((uint16_t)api->key));
    out_u16(&out, htobe16((uint16_t)version));
    out_u32(&out, htobe32((uint32_t)c->n_sent));
    out_u16(&out, htobe16((uint16_t)strlen(c->client_id)));
    out_bytes(&out, c->client_id, strlen(c->client_id));
    if (version >= type->flexible_from) {
        out_u8(&out, 0);
    }
    CHECK(kafka_encode(type, version, request, &out));
    put_u32(out.data, htobe32((uint32_t)(out.len - KAFKA_LENGTH_SIZE)));
    return out;
}

/* Sends a request without waiting, and returns its correlation id. */
static inline int32_t kafka_send(struct kafka_client *c, const struct kafka_type *type, int version,
                                 const void *request)
{
    struct out_buffer frame = kafka_frame(c, type, version, request);
    kafka_send_bytes(c, frame.data, frame.len);
    out_free(&frame);
    return c->n_sent;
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

/* A new `struct kafka_NAME` with its defaults. */
#define KAFKA_NEW(c, name) \
    ((struct kafka_##name *)kafka_array_new(&(c)->arena, &kafka_##name##_type, \
                                            sizeof(struct kafka_##name), 1))
#define KAFKA_SEND(c, version, request) kafka_send(c, KAFKA_TYPE_OF(request), version, request)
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
