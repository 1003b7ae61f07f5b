/* Encodes, routes and retries the requests for a coordinator. */
#include "server/kafka/groups/exchange.h"

#include "proto/message.h"
#include "proto/unpack.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"
#include "server/control/map_confirm.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/groups/summary.h"
#include "server/shard/transaction_steps.h"
#include "server/tiering/store/lane_store.h"

enum {
    RETRY_MS = 50,
    LOG_PERIOD_MS = 10000,
    RETRIES_END_MS = 4000,
    REPLY_TIMEOUT_MS = 4000, /* below the shortest session, so that a client can try another node */
    ENDING_TIMEOUT_MS = 24000, /* a coordinator waits 20 seconds for a transaction to end */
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

/* ---- kinds of requests ---- */

static bool is_native(const struct kafka_group_exchange *x)
{
    return x->query != NULL || x->transactions != NULL || x->abort != NULL || x->step != NULL;
}

static bool has_key(const struct kafka_group_exchange *x, int key)
{
    return !is_native(x) && x->api->key == key;
}

static bool may_end_transaction(const struct kafka_group_exchange *x)
{
    return x->abort != NULL || has_key(x, KAFKA_API_INIT_PRODUCER_ID) ||
           has_key(x, KAFKA_API_END_TXN);
}

static bool is_for_transactions(const struct kafka_group_exchange *x)
{
    if (x->step != NULL) {
        return x->step->kind != SLUICE__TRANSACTION_STEP__KIND__END;
    }
    return x->transactions != NULL || may_end_transaction(x) ||
           has_key(x, KAFKA_API_ADD_PARTITIONS_TO_TXN) ||
           has_key(x, KAFKA_API_ADD_OFFSETS_TO_TXN) || has_key(x, KAFKA_API_LIST_TRANSACTIONS) ||
           has_key(x, KAFKA_API_DESCRIBE_TRANSACTIONS);
}

static bool creates_stream(const struct kafka_group_exchange *x)
{
    return is_for_transactions(x) ? has_key(x, KAFKA_API_INIT_PRODUCER_ID) : x->step == NULL;
}

static uint32_t choose_timeout_ms(const struct kafka_group_exchange *x)
{
    if (has_key(x, KAFKA_API_JOIN_GROUP) || has_key(x, KAFKA_API_SYNC_GROUP)) {
        return REBALANCE_TIMEOUT_MS;
    }
    return may_end_transaction(x) ? ENDING_TIMEOUT_MS : REPLY_TIMEOUT_MS;
}

static struct internal_name name_stream(const struct kafka_group_exchange *x)
{
    if (is_for_transactions(x)) {
        return transaction_stream_name(x->slot);
    }
    struct internal_name name;
    kafka_group_stream_name(x->slot, name.text);
    return name;
}

/* ---- a missing stream ---- */

static void on_created(void *arg, uint8_t kind, const void *message, size_t len)
{
    struct kafka_group_exchange *x = arg;
    Sluice__Error *e =
        kind == FRAME_ERROR ? sluice__error__unpack(unpack_memory(), len, message) : NULL;
    int code = e != NULL ? (int)e->code : 0;
    x->creation = NULL;
    x->created = code == 0 || code == SLUICE_E_EXISTS;
    if (x->created || sluice_error_retry(code) != SLUICE_RETRY_NEVER ||
        lane_store_is_handed_over(x->caller.lane)) {
        retry_or_fail(x, SLUICE_E_NOT_READY);
    } else {
        struct lane *l = x->caller.lane;
        if (log_limit_ok(&l->limit_refused, env_now_ms(l->env), 1, LOG_PERIOD_MS)) {
            log_error(&l->log, "cannot create a stream for a Kafka coordinator",
                      "account=%s error=\"%s\"", x->caller.account, e->message);
        }
        x->done(x, code);
    }
    sluice__error__free_unpacked(e, NULL);
}

static void create_stream(struct kafka_group_exchange *x)
{
    struct internal_name name = name_stream(x);
    uint8_t request_id[16];
    env_random(x->caller.lane->env, request_id, sizeof request_id);
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = name.text;
    m.account = kafka_message_string(x->caller.account);
    m.shards = 1;
    m.request_id = (ProtobufCBinaryData){sizeof request_id, request_id};
    size_t len;
    uint8_t *packed = message_pack(&m.base, &len);
    const char *action = is_for_transactions(x) ? "sluice:UseTransaction" : "sluice:UseApplication";
    const struct control_as as = {
        .caller = x->caller.caller, .action = action, .resource = name.text};
    x->creation =
        lane_control(x->caller.lane, FRAME_STREAM_CREATE, packed, len, &as, on_created, x);
    free(packed);
}

static void on_confirmed(int code, void *user)
{
    struct kafka_group_exchange *x = user;
    x->confirmation = NULL;
    if (code == SLUICE_E_NOT_FOUND) {
        x->done(x, code);
    } else {
        retry_or_fail(x, SLUICE_E_NOT_READY);
    }
}

/* Another node may just have created the stream (K6). */
static void confirm_absence(struct kafka_group_exchange *x)
{
    struct lane *l = x->caller.lane;
    const struct internal_name name = name_stream(x);
    const struct caller node = {.kind = CALLER_NODE, .node = l->node->identity.node_id};
    const struct map_question q = {&node, x->caller.account, name.text, NULL};
    x->confirmation = map_confirm_start(l, &q, on_confirmed, x);
}

/* ---- the request ---- */

static int read_reply(struct kafka_group_exchange *x, const Sluice__KafkaCoordinateReply *reply)
{
    x->groups = reply->groups;
    x->reply = reply;
    if (is_native(x)) {
        bool complete = x->query != NULL ? x->groups != NULL : reply->transactions != NULL;
        return complete || x->step != NULL ? 0 : SLUICE_E_PROTOCOL;
    }
    if (reply->body.len == 0) {
        return SLUICE_E_PROTOCOL;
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
    m.client_id = kafka_message_string(x->client_id != NULL ? x->client_id : "");
    m.client_host = host;
    m.map_version = x->caller.lane->map->version;
    m.query = x->query;
    m.transactions = x->transactions;
    m.abort = x->abort;
    m.step = x->step;
    m.serial = x->serial;
    m.connected_ms = x->connected_ms;
    struct out_buffer body = {0};
    if (!is_native(x)) {
        kafka_encode(x->api->request, x->version, x->request, &body); /* too long: fails below */
        m.api_key = (uint32_t)x->api->key;
        m.api_version = (uint32_t)x->version;
        m.body = (ProtobufCBinaryData){body.len, body.data};
    }
    uint32_t timeout_ms = choose_timeout_ms(x);
    const struct front_shard_request request = {.kind = FRAME_KAFKA_COORDINATE,
                                                .message = &m.base,
                                                .timeout_ms = timeout_ms,
                                                .long_poll = timeout_ms > REPLY_TIMEOUT_MS};
    front_shard_call_free(x->call);
    x->call = front_shard_call(x->client, &request, on_reply, x);
    out_free(&body);
}

/* Returns false if the stream was created but is not in the lane's map yet. */
static bool attempt(struct kafka_group_exchange *x)
{
    const struct map_stream *stream =
        cluster_map_stream(x->caller.lane->map, x->caller.account, name_stream(x).text);
    if (stream != NULL) {
        send_request(x, stream);
    } else if (!creates_stream(x)) {
        confirm_absence(x);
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
    map_confirm_cancel(x->confirmation);
    env_timer_close(&x->timer);
    x->confirmation = NULL;
    x->creation = NULL;
    x->call = NULL;
    x->reply = NULL;
    x->groups = NULL;
    x->error = NULL;
}
