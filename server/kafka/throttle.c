/* Byte quotas (server/lane/traffic.h) and the shards' write limits, by throttle_time_ms and muting,
 * as in KIP-219.
 *
 * Only Produce and Fetch wait, in the socket, before they have any memory. A Fetch waits at most
 * once and then gets an empty response, so that it never holds up a heartbeat for long. */
#include "server/kafka/connection.h"
#include "server/kafka/warnings.h"
#include "server/lane/traffic.h"

enum {
    FETCH_MUTE_MAX_MS = 1000,
    PRODUCE_PAUSE_MAX_MS = 30000,
    RECENTLY_MS = 5000,
    LASTING_MS = 10000,
    SHARD_PAUSE_MAX_MS = 20000, /* below the request timeout of Java's client */
    /* librdkafka ignores pauses and fills the socket, which holds about 5 MiB. It resends what has
     * waited there for a minute, so batches without a sequence are never slowed below this rate. */
    UNSEQUENCED_BYTES_PER_S = 128 << 10,
    PACED_HELD_MAX = 256 << 10,
    PACED_INPUT_BYTES = 100 << 10 /* the default of Kafka's socket.receive.buffer.bytes */
};

/* ---- pauses of producers ---- */

static bool is_recent(uint64_t until_ms, uint64_t now)
{
    return until_ms != 0 && now < until_ms + RECENTLY_MS;
}

/* Adds a pause to the series, or starts a new series. Returns true if it has lasted. */
static bool extend_pauses(struct kafka_pauses *p, uint64_t now, uint64_t until_ms)
{
    if (!is_recent(p->until_ms, now)) {
        p->since_ms = now;
    }
    p->until_ms = max_u64(p->until_ms, until_ms);
    return p->until_ms - p->since_ms >= LASTING_MS;
}

static uint64_t get_sender(const struct kafka_connection *c)
{
    return (uint64_t)c->front->lane->node->identity.node_id << 40 ^ c->id;
}

void kafka_throttle_identify(const struct kafka_call *call, Sluice__Put *put)
{
    struct kafka_closed_senders *closed = &call->connection->front->closed_senders;
    closed->n = env_now_ms(call->lane->env) < closed->until_ms ? closed->n : 0;
    put->kafka_sender = get_sender(call->connection);
    put->kafka_closed = closed->v;
    put->n_kafka_closed = min_u64(closed->n, DEBT_CLOSED_MAX);
}

/* The debt outlasts the connection, so the lane's next puts report its end to their shards. */
void kafka_throttle_close(struct kafka_connection *c)
{
    struct kafka_closed_senders *closed = &c->front->closed_senders;
    const uint64_t now = env_now_ms(c->front->lane->env);
    if (is_recent(c->throttle.for_shards.until_ms, now)) {
        closed->v[closed->n++ % DEBT_CLOSED_MAX] = get_sender(c);
        closed->until_ms = now + SHARD_PAUSE_MAX_MS;
    }
    env_timer_close(&c->throttle.timer);
}

bool kafka_throttle_pause(struct kafka_call *call, uint64_t debt_ms, uint64_t bytes,
                          bool has_sequence)
{
    struct kafka_pauses *p = &call->connection->throttle.for_shards;
    const uint64_t now = env_now_ms(call->lane->env);
    uint64_t until_ms = now + min_u64(debt_ms, SHARD_PAUSE_MAX_MS);
    if (!has_sequence) {
        const uint64_t longest_ms = bytes * 1000 / UNSEQUENCED_BYTES_PER_S + 1;
        until_ms = min_u64(until_ms, max_u64(p->until_ms, now) + longest_ms);
    }
    return extend_pauses(p, now, until_ms);
}

bool kafka_throttle_is_pacing(const struct kafka_connection *c)
{
    return is_recent(c->throttle.for_shards.until_ms, env_now_ms(c->conn.env));
}

static uint64_t shard_pause_ms(const struct kafka_connection *c)
{
    const uint64_t until_ms = c->throttle.for_shards.until_ms;
    return until_ms - min_u64(until_ms, env_now_ms(c->conn.env));
}

static void note_quota_pause(struct kafka_connection *c, uint64_t pause_ms)
{
    const uint64_t now = env_now_ms(c->conn.env);
    if (pause_ms > 0 && extend_pauses(&c->throttle.for_quota, now, now + pause_ms)) {
        kafka_warn_user_throttled(c);
    }
}

/* Returns how long the next Produce request has to wait. */
static uint64_t delay_produce(struct kafka_connection *c, size_t len)
{
    uint64_t delay_ms = shard_pause_ms(c);
    if (delay_ms == 0) {
        delay_ms =
            traffic_delay_ms(traffic_of(c->front->lane, &c->caller), QUOTA_BYTES_IN, len, NULL);
        note_quota_pause(c, delay_ms);
    }
    /* librdkafka ignores throttle_time_ms and fills the socket. If a request waits there for a
     * minute, the client sends it again. */
    if (delay_ms > 0 && !c->throttle.input_limited) {
        env_conn_limit_input(&c->conn, PACED_INPUT_BYTES);
        c->throttle.input_limited = true;
    }
    return delay_ms;
}

/* ---- requests and responses ---- */

static uint64_t delay_fetch(struct kafka_connection *c)
{
    struct traffic_user *user = traffic_of(c->front->lane, &c->caller);
    return min_u64(traffic_delay_ms(user, QUOTA_BYTES_OUT, 0, NULL), FETCH_MUTE_MAX_MS);
}

static void on_mute_ended(struct env_timer *timer)
{
    struct kafka_connection *c = container_of(timer, struct kafka_connection, throttle.timer);
    c->throttle.muted = false;
    kafka_connection_wake(c);
}

bool kafka_throttle_mutes(struct kafka_connection *c, int api_key, size_t len)
{
    struct kafka_throttle *t = &c->throttle;
    const bool is_fetch = api_key == KAFKA_API_FETCH;
    if (t->muted || (is_fetch ? t->waited : api_key != KAFKA_API_PRODUCE)) {
        return t->muted;
    }
    /* Otherwise, all the requests that waited in a pause would start before the next one begins. */
    if (!is_fetch && c->held >= PACED_HELD_MAX && kafka_throttle_is_pacing(c)) {
        return true;
    }
    const uint64_t delay_ms = is_fetch ? delay_fetch(c) : delay_produce(c, len);
    if (delay_ms == 0) {
        return false;
    }
    env_timer_close(&t->timer);
    if (env_timer_init(c->conn.env, &t->timer, on_mute_ended) != 0) {
        kafka_connection_log(c, "the node is out of memory");
        kafka_connection_drain(c);
        return true;
    }
    env_timer_start_ms(&t->timer, delay_ms);
    c->active_ms = env_now_ms(c->conn.env);
    t->until_ms = c->active_ms + delay_ms;
    t->waited = true;
    t->muted = true;
    return true;
}

void kafka_throttle_start(struct kafka_exchange *x)
{
    struct kafka_call *call = &x->call;
    call->connection->throttle.waited = false;
    if (call->api->key == KAFKA_API_PRODUCE) {
        traffic_charge(traffic_of(call->lane, call->caller), QUOTA_BYTES_IN, x->frame_len);
    } else if (call->api->key == KAFKA_API_FETCH &&
               traffic_debt_ms(traffic_of(call->lane, call->caller), QUOTA_BYTES_OUT) > 0) {
        /* Clients accept a response without topics only if it has a throttle time. */
        struct kafka_fetch_response *response = call->response;
        response->throttle_time_ms = 1;
    }
}

static void finish_fetch(struct kafka_call *call)
{
    struct kafka_fetch_response *response = call->response;
    struct traffic_user *user = traffic_of(call->lane, call->caller);
    uint64_t bytes = 0;
    for (int32_t i = 0; i < response->n_responses; i++) {
        for (int32_t k = 0; k < response->responses[i].n_partitions; k++) {
            bytes += response->responses[i].partitions[k].records.len;
        }
    }
    traffic_charge(user, QUOTA_BYTES_OUT, bytes);
    const uint64_t pause_ms = min_u64(traffic_debt_ms(user, QUOTA_BYTES_OUT), FETCH_MUTE_MAX_MS);
    if (pause_ms > 0) {
        response->throttle_time_ms = (int32_t)pause_ms;
        call->connection->throttle.until_ms = env_now_ms(call->lane->env) + pause_ms;
    }
}

static void finish_produce(struct kafka_call *call)
{
    struct kafka_produce_response *response = call->response;
    struct kafka_connection *c = call->connection;
    const struct kafka_throttle *t = &c->throttle;
    const uint64_t now = env_now_ms(call->lane->env);
    const uint64_t quota_ms = traffic_debt_ms(traffic_of(call->lane, call->caller), QUOTA_BYTES_IN);
    const uint64_t mute_ms = t->muted && t->until_ms > now ? t->until_ms - now : 0;
    const uint64_t pause_ms = max_u64(max_u64(quota_ms, mute_ms), shard_pause_ms(c));
    note_quota_pause(c, quota_ms);
    response->throttle_time_ms = (int32_t)min_u64(pause_ms, PRODUCE_PAUSE_MAX_MS);
}

void kafka_throttle_finish(struct kafka_call *call)
{
    if (call->api->key == KAFKA_API_FETCH && call->caller->kind == CALLER_USER) {
        finish_fetch(call);
    } else if (call->api->key == KAFKA_API_PRODUCE) {
        finish_produce(call);
    }
}

bool kafka_throttle_is_recent(const struct kafka_connection *c)
{
    return is_recent(c->throttle.until_ms, env_now_ms(c->conn.env));
}
