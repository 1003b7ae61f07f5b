/* Byte quotas (server/lane/traffic.h) by throttle_time_ms and muting, as in KIP-219.
 *
 * Only Produce and Fetch wait, in the socket, before they have any memory. A Fetch waits at most
 * once and then gets an empty response, so that it never holds up a heartbeat for long. */
#include "server/kafka/connection.h"
#include "server/lane/traffic.h"

enum { FETCH_MUTE_MAX_MS = 1000, PRODUCE_PAUSE_MAX_MS = 30000, RECENTLY_MS = 5000 };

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
    struct traffic_user *user = traffic_of(c->front->lane, &c->caller);
    const uint64_t delay_ms =
        is_fetch ? min_u64(traffic_delay_ms(user, QUOTA_BYTES_OUT, 0, NULL), FETCH_MUTE_MAX_MS)
                 : traffic_delay_ms(user, QUOTA_BYTES_IN, len, NULL);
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
    const struct kafka_throttle *t = &call->connection->throttle;
    const uint64_t now = env_now_ms(call->lane->env);
    const uint64_t pause_ms =
        max_u64(traffic_debt_ms(traffic_of(call->lane, call->caller), QUOTA_BYTES_IN),
                t->muted && t->until_ms > now ? t->until_ms - now : 0);
    response->throttle_time_ms = (int32_t)min_u64(pause_ms, PRODUCE_PAUSE_MAX_MS);
}

void kafka_throttle_finish(struct kafka_call *call)
{
    if (call->api->key == KAFKA_API_FETCH) {
        finish_fetch(call);
    } else if (call->api->key == KAFKA_API_PRODUCE) {
        finish_produce(call);
    }
}

bool kafka_throttle_is_recent(const struct kafka_connection *c)
{
    const uint64_t until_ms = c->throttle.until_ms;
    return until_ms != 0 && env_now_ms(c->conn.env) < until_ms + RECENTLY_MS;
}
