/* Starts, finishes and frees calls. */
#include <endian.h>
#include <stdarg.h>

#include "proto/utf8.h"
#include "server/kafka/connection.h"
#include "server/kafka/handlers.h"

enum {
    /* One arena block per connection is free, so that idle long polls do not stop producers. */
    ARENA_UNCHARGED = 17 << 10,
    PRINTF_MAX = 4096
};

/* ---- memory ---- */

void *kafka_call_alloc(struct kafka_call *call, size_t size)
{
    return kafka_array_new(&call->arena, NULL, size, 1);
}

const char *kafka_call_strdup(struct kafka_call *call, const char *s)
{
    size_t size = strlen(s) + 1;
    return memcpy(kafka_call_alloc(call, size), s, size);
}

const char *kafka_call_printf(struct kafka_call *call, const char *format, ...)
{
    char text[PRINTF_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    utf8_or_ascii(text, strlen(text));
    return kafka_call_strdup(call, text);
}

bool kafka_call_is_full(const struct kafka_call *call)
{
    return call->arena.total > KAFKA_CALL_MEMORY_MAX;
}

/* Counts memory outside the arena toward the backpressure limits, until the call is freed. */
static void kafka_call_charge(struct kafka_call *call, size_t bytes)
{
    kafka_exchange_of(call)->held += bytes;
    call->connection->held += bytes;
    fair_pool_grow(&call->connection->front->memory->pool, kafka_exchange_of(call)->share, bytes);
}

static void charge_arena(struct kafka_exchange *x)
{
    if (x->call.arena.total > x->arena_charged) {
        kafka_call_charge(&x->call, x->call.arena.total - x->arena_charged);
        x->arena_charged = x->call.arena.total;
    }
}

/* ---- state ---- */

struct kafka_slot *kafka_connection_slot(struct kafka_call *call, enum kafka_slot_id id)
{
    return &call->connection->slots[id];
}

struct kafka_slot *kafka_lane_slot(struct kafka_call *call, enum kafka_slot_id id)
{
    return &call->connection->front->slots[id];
}

struct front_client *kafka_call_shards(const struct kafka_call *call)
{
    return call->connection->shards;
}

/* ---- finishing ---- */

void kafka_call_finish(struct kafka_call *call)
{
    struct kafka_exchange *x = kafka_exchange_of(call);
    sluice_assert(!x->finished);
    x->finished = true;
    charge_arena(x);
    kafka_controls_drop(x);
    call->connection->n_running--;
    kafka_connection_wake(call->connection);
}

void kafka_call_close(struct kafka_call *call, const char *reason)
{
    if (!call->canceled) {
        kafka_connection_log(call->connection, reason);
    }
    kafka_exchange_of(call)->closes = true;
    kafka_connection_drain(call->connection);
    kafka_call_finish(call);
}

static bool encode_response(struct kafka_exchange *x)
{
    if (x->bare_token) {
        const struct kafka_sasl_authenticate_response *response = x->call.response;
        out_u32(&x->encoded, htobe32((uint32_t)response->auth_bytes.len));
        out_bytes(&x->encoded, response->auth_bytes.data, response->auth_bytes.len);
        x->closes = response->error_code != 0; /* a bare token cannot report an error */
        return true;
    }
    kafka_throttle_finish(&x->call);
    struct out_buffer *splices = x->call.api->key == KAFKA_API_FETCH ? &x->splices : NULL;
    return kafka_encode_response(&x->header, x->call.response, &x->encoded, splices);
}

void kafka_call_respond(struct kafka_call *call)
{
    struct kafka_exchange *x = kafka_exchange_of(call);
    if (call->canceled) {
        kafka_call_finish(call);
    } else if (kafka_call_is_full(call) || !encode_response(x)) {
        out_free(&x->encoded);
        call->metrics->protocol_errors_total++;
        kafka_call_close(call, kafka_call_printf(call, "the response to %s would be too large",
                                                 call->api->name));
    } else {
        x->response_len = KAFKA_LENGTH_SIZE + be32toh(get_u32(x->encoded.data));
        call->connection->unsent += x->response_len;
        kafka_call_charge(call, x->encoded.len);
        kafka_call_finish(call);
    }
}

void kafka_exchange_cancel(struct kafka_exchange *x)
{
    if (x->finished || x->call.canceled) {
        return;
    }
    x->call.canceled = true;
    kafka_controls_cancel(x);
    if (x->call.cancel != NULL) {
        x->call.cancel(&x->call);
    }
}

void kafka_exchange_free(struct kafka_exchange *x)
{
    struct kafka_connection *c = x->call.connection;
    if (x->call.cleanup != NULL) {
        x->call.cleanup(&x->call);
    }
    TAILQ_REMOVE(&c->calls, x, link);
    c->n_calls--;
    c->unsent -= x->response_len;
    c->held -= x->held;
    gate_release(c->front->memory, x->share, x->held);
    if (x->header.api_key == KAFKA_API_SASL_AUTHENTICATE ||
        x->header.api_key == KAFKA_API_ALTER_USER_SCRAM_CREDENTIALS) {
        explicit_bzero(x->frame, x->frame_len);
    }
    arena_deinit(&x->call.arena);
    out_free(&x->encoded);
    out_free(&x->splices);
    free(x->frame);
    free(x);
}

/* ---- starting ---- */

static const char *copy_client_id(struct kafka_call *call, struct kafka_bytes id)
{
    if (id.len == 0) {
        return "";
    }
    char *copy = memcpy(kafka_call_alloc(call, id.len + 1), id.data, id.len);
    utf8_or_ascii(copy, id.len);
    utf8_tame(copy, id.len, "");
    return copy;
}

static void *new_message(struct kafka_call *call, const struct kafka_type *type)
{
    return kafka_array_new(&call->arena, type, type->size, 1);
}

static void apply_header(struct kafka_exchange *x)
{
    struct kafka_call *call = &x->call;
    call->api = x->header.api;
    call->version = x->header.version;
    call->client_id = copy_client_id(call, x->header.client_id);
    call->response = new_message(call, call->api->response);
    call->metrics->requests_total[call->api - kafka_apis]++;
    call->connection->pipelined = call->api->key == KAFKA_API_PRODUCE;
}

static void prepare_bare_token(struct kafka_exchange *x)
{
    x->bare_token = true;
    x->header.api_key = KAFKA_API_SASL_AUTHENTICATE;
    x->header.api = kafka_api_find(x->header.api_key);
    apply_header(x);
    struct kafka_sasl_authenticate_request *request = new_message(&x->call, x->call.api->request);
    request->auth_bytes = (struct kafka_bytes){x->frame, x->frame_len};
    x->call.request = request;
}

/* A client that is newer than the node finds the supported versions in a response of version 0. */
static void prepare_version_fallback(struct kafka_exchange *x)
{
    x->header.version = 0;
    apply_header(x);
    struct kafka_api_versions_response *response = x->call.response;
    response->error_code = KAFKA_E_UNSUPPORTED_VERSION;
}

static bool decode_body(struct kafka_exchange *x)
{
    struct kafka_call *call = &x->call;
    void *request = kafka_call_alloc(call, call->api->request->size);
    int code = kafka_decode(call->api->request, call->version, x->header.body.data,
                            x->header.body.len, &call->arena, request);
    if (code != 0) {
        kafka_connection_reject(
            call->connection, "a %s request of version %d %s", call->api->name, call->version,
            code == SLUICE_E_TOO_LARGE ? "has too many elements" : "is malformed");
    }
    call->request = request;
    return code == 0;
}

static bool precedes_authentication(int api_key)
{
    return api_key == KAFKA_API_API_VERSIONS || api_key == KAFKA_API_SASL_HANDSHAKE ||
           api_key == KAFKA_API_SASL_AUTHENTICATE;
}

/* A withdrawn node makes no changes. Only a closed connection makes a client send these requests to
 * another broker. */
static bool needs_healthy_node(int api_key)
{
    switch (api_key) {
    case KAFKA_API_CREATE_TOPICS:
    case KAFKA_API_DELETE_TOPICS:
    case KAFKA_API_CREATE_PARTITIONS:
    case KAFKA_API_ALTER_CONFIGS:
    case KAFKA_API_INCREMENTAL_ALTER_CONFIGS:
    case KAFKA_API_ALTER_PARTITION_REASSIGNMENTS:
        return true;
    default:
        return false;
    }
}

/* Returns true if the handler may run. Otherwise the connection is draining. */
static bool prepare_call(struct kafka_exchange *x)
{
    struct kafka_connection *c = x->call.connection;
    const struct kafka_request_header *h = &x->header;
    if (kafka_sasl_expects_bare_token(c)) {
        prepare_bare_token(x);
        return true;
    }
    int code = kafka_decode_header(x->frame, x->frame_len, &x->header);
    if (code == SLUICE_E_PROTOCOL) {
        kafka_connection_reject(c, "a request has a malformed header");
        return false;
    }
    if (code == SLUICE_E_VERSION && h->api_key == KAFKA_API_API_VERSIONS) {
        prepare_version_fallback(x);
        return true;
    }
    if (code != 0 || kafka_handler_find(h->api) == NULL) {
        kafka_connection_reject(c, "version %d of API key %d (%s) is not supported", h->version,
                                h->api_key, h->api != NULL ? h->api->name : "unknown");
        return false;
    }
    if (!precedes_authentication(h->api_key) && !kafka_authenticate(c)) {
        return false;
    }
    if (x->share == NULL && c->caller.kind == CALLER_USER) { /* just identified by a certificate */
        gate_release(c->front->memory, NULL, x->held);
        x->share = gate_take(c->front->memory, &c->caller, x->held);
    }
    if (x->call.lane->withdrawn && needs_healthy_node(h->api_key)) {
        kafka_connection_log(c, "the node is stalled; another broker must serve the request");
        kafka_connection_drain(c);
        return false;
    }
    apply_header(x);
    return decode_body(x);
}

void kafka_exchange_start(struct kafka_connection *c, uint8_t *frame, size_t len)
{
    struct kafka_exchange *x = xcalloc(1, sizeof *x);
    x->call = (struct kafka_call){.lane = c->front->lane,
                                  .metrics = &c->front->metrics,
                                  .connection = c,
                                  .connection_id = c->id,
                                  .caller = &c->caller,
                                  .account = c->account};
    x->frame = frame;
    x->frame_len = len;
    x->arena_charged = c->n_calls == 0 ? ARENA_UNCHARGED : 0;
    arena_init(&x->call.arena, SIZE_MAX);
    TAILQ_INSERT_TAIL(&c->calls, x, link);
    c->n_calls++;
    c->n_running++;
    c->active_ms = env_now_ms(c->conn.env);
    x->share = gate_take(c->front->memory, &c->caller, len);
    x->held = len;
    c->held += len;
    if (prepare_call(x)) {
        if (c->caller.kind == CALLER_USER) {
            kafka_throttle_start(x);
        }
        kafka_handler_find(x->call.api)(&x->call);
        charge_arena(x);
    } else {
        kafka_call_finish(&x->call);
    }
}
