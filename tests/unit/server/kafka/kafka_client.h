/* A Kafka client's connection, which sends the structs of messages.h and decodes the responses. It
 * never waits, so the simulator uses it too. The including file defines CHECK(). */
#ifndef SLUICE_KAFKA_CLIENT_H
#define SLUICE_KAFKA_CLIENT_H

#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/kafka/protocol/codec.h"
#include "storage/env.h"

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

struct kafka_write {
    struct env_write write;
    struct iovec iov;
};

static inline void kafka_written(struct env_write *w)
{
    struct kafka_write *o = container_of(w, struct kafka_write, write);
    free(o->iov.iov_base);
    free(o);
}

static inline void kafka_send_bytes(struct kafka_client *c, const void *data, size_t len)
{
    if (!c->ended) {
        struct kafka_write *o = xcalloc(1, sizeof *o);
        o->iov = (struct iovec){memcpy(xmalloc(len), data, len), len};
        o->write = (struct env_write){.iov = &o->iov, .n_iov = 1};
        env_conn_write(&c->conn, &o->write, kafka_written);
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

/* A new `struct kafka_NAME` with its defaults. */
#define KAFKA_NEW(c, name) \
    ((struct kafka_##name *)kafka_array_new(&(c)->arena, &kafka_##name##_type, \
                                            sizeof(struct kafka_##name), 1))
#define KAFKA_SEND(c, version, request) kafka_send(c, KAFKA_TYPE_OF(request), version, request)

#endif
