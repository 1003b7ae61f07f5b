/* Encodes, routes and retries the requests for a coordinator. */
#include "server/kafka/groups/exchange.h"

#include "proto/message.h"
#include "proto/unpack.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/groups/summary.h"

enum {
    RETRY_MS = 50,
    LOG_PERIOD_MS = 10000,
    RETRIES_END_MS = 4000,
    REPLY_TIMEOUT_MS = 4000, /* below the shortest session, so that a client can try another node */
    REBALANCE_TIMEOUT_MS = KAFKA_SESSION_MAX_MS /* after that, the client joins again */
};

static void retry_or_fail(struct kafka_group_exchange *x, int code)
{
    const struct lane *l = x->caller.lane;
    if (env_now_ms(l->env) >= x->deadline_ms || l->stopping) {
        x->done(x, code);
    } else {
        env_timer_start_ms(&x->timer, RETRY_MS);
    }
}

/* ---- creating the stream ---- */

static void on_created(void *arg, uint8_t kind, const void *message, size_t len)
{
    struct kafka_group_exchange *x = arg;
    Sluice__Error *e =
        kind == FRAME_ERROR ? sluice__error__unpack(unpack_memory(), len, message) : NULL;
    int code = e != NULL ? (int)e->code : 0;
    x->creation = NULL;
    x->created = code == 0 || code == SLUICE_E_EXISTS;
    if (x->created || sluice_error_retry(code) != SLUICE_RETRY_NEVER) {
        retry_or_fail(x, SLUICE_E_NOT_READY);
    } else {
        struct lane *l = x->caller.lane;
        if (log_limit_ok(&l->limit_refused, env_now_ms(l->env), 1, LOG_PERIOD_MS)) {
            log_error(&l->log, "cannot create a stream for Kafka consumer groups",
                      "account=%s error=\"%s\"", x->caller.account, e->message);
        }
        x->done(x, code);
    }
    sluice__error__free_unpacked(e, NULL);
}

static void create_stream(struct kafka_group_exchange *x)
{
    char name[KAFKA_GROUP_STREAM_NAME_SIZE];
    uint8_t request_id[16];
    kafka_group_stream_name(x->slot, name);
    env_random(x->caller.lane->env, request_id, sizeof request_id);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = name;
    m.account = kafka_message_string(x->caller.account);
    m.shards = 1;
    m.request_id = (ProtobufCBinaryData){sizeof request_id, request_id};
    size_t len;
    uint8_t *packed = message_pack(&m.base, &len);
    const struct control_as as = {
        .caller = x->caller.caller, .action = "sluice:UseApplication", .resource = name};
    x->creation =
        lane_control(x->caller.lane, FRAME_STREAM_CREATE, packed, len, &as, on_created, x);
    free(packed);
}

/* ---- the request ---- */

static int read_reply(struct kafka_group_exchange *x, const Sluice__KafkaCoordinateReply *reply)
{
    x->groups = reply->groups;
    if (x->query != NULL || reply->body.len == 0) {
        return x->query != NULL && x->groups != NULL ? 0 : SLUICE_E_PROTOCOL;
    }
    void *body = kafka_array_new(x->arena, NULL, 1, reply->body.len);
    memcpy(body, reply->body.data, reply->body.len);
    return kafka_decode(x->api->response, x->version, body, reply->body.len, x->arena, x->response);
}

static void on_reply(const struct front_shard_result *result, void *user)
{
    struct kafka_group_exchange *x = user;
    int code = result->code;
    if (code == 0) {
        x->done(x, read_reply(x, (const Sluice__KafkaCoordinateReply *)result->reply));
    } else if (result->unknown) {
        x->done(x, SLUICE_E_UNKNOWN_OUTCOME);
    } else if (code == SLUICE_E_NOT_FOUND || sluice_error_retry(code) != SLUICE_RETRY_NEVER) {
        retry_or_fail(x, SLUICE_E_NOT_READY);
    } else {
        x->error = result->error;
        x->done(x, code);
    }
}

static void send_request(struct kafka_group_exchange *x, const struct map_stream *stream)
{
    char host[sizeof x->caller.caller->source + 1];
    snprintf(host, sizeof host, "/%s", x->caller.caller->source); /* as Kafka writes it */
    Sluice__KafkaCoordinate m = SLUICE__KAFKA_COORDINATE__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof stream->id, (uint8_t *)(uintptr_t)stream->id};
    m.client_id = kafka_message_string(x->client_id);
    m.client_host = host;
    m.map_version = x->caller.lane->map->version;
    m.query = x->query;
    struct out_buffer body = {0};
    if (x->query == NULL) {
        kafka_encode(x->api->request, x->version, x->request, &body); /* too long: fails below */
        m.api_key = (uint32_t)x->api->key;
        m.api_version = (uint32_t)x->version;
        m.body = (ProtobufCBinaryData){body.len, body.data};
    }
    bool waits = m.api_key == KAFKA_API_JOIN_GROUP || m.api_key == KAFKA_API_SYNC_GROUP;
    const struct front_shard_request request = {.kind = FRAME_KAFKA_COORDINATE,
                                                .message = &m.base,
                                                .timeout_ms =
                                                    waits ? REBALANCE_TIMEOUT_MS : REPLY_TIMEOUT_MS,
                                                .long_poll = waits};
    front_shard_call_free(x->call);
    x->call = front_shard_call(x->client, &request, on_reply, x);
    out_free(&body);
}

/* Returns false if the stream was created but is not in the lane's map yet. */
static bool attempt(struct kafka_group_exchange *x)
{
    const struct map_stream *stream =
        kafka_group_stream(x->caller.lane->map, x->caller.account, x->slot);
    if (stream != NULL) {
        send_request(x, stream);
    } else if (!x->created) {
        create_stream(x);
    }
    return stream != NULL || !x->created;
}

static void on_retry_due(struct env_timer *timer)
{
    struct kafka_group_exchange *x = container_of(timer, struct kafka_group_exchange, timer);
    if (!attempt(x)) {
        retry_or_fail(x, SLUICE_E_NOT_READY);
    }
}

int kafka_group_exchange_start(struct kafka_group_exchange *x)
{
    struct env *env = x->caller.lane->env;
    if (env_timer_init(env, &x->timer, on_retry_due) != 0) {
        return SLUICE_E_MEMORY;
    }
    x->deadline_ms = env_now_ms(env) + RETRIES_END_MS;
    x->created = false;
    attempt(x);
    return 0;
}

void kafka_group_exchange_close(struct kafka_group_exchange *x)
{
    if (x->creation != NULL) {
        lane_control_forget(x->creation);
    }
    front_shard_call_free(x->call);
    env_timer_close(&x->timer);
    x->creation = NULL;
    x->call = NULL;
    x->groups = NULL;
    x->error = NULL;
}
