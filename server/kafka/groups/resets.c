/* The front's handler of ListOffsets, which may come from a member that applies
 * auto.offset.reset=latest after a rebalance for added partitions (K7).
 *
 * The request names no group, so it goes to all of the account's coordinators at once. That happens
 * only while a topic of the account has recently grown. */
#include "server/kafka/fetch/list_offsets.h"
#include "server/kafka/groups/exchange.h"
#include "server/kafka/groups/growth.h"
#include "server/kafka/groups/requests.h"
#include "server/kafka/handlers.h"
#include "server/kafka/topic_lookup.h"

/* This outlasts a failover. After it, an unavailable coordinator is ignored, so that it does not
 * stop the clients of all other groups. */
enum { RETRY_PERIOD_MS = 6000 };

struct kafka_reset_query {
    struct kafka_call *call;
    int64_t *starts_ms; /* for kafka_list_offsets_start() */
    uint64_t retry_until_ms;
    unsigned in_flight;
    struct kafka_group_exchange exchanges[KAFKA_GROUP_STREAMS];
};

/* Returns the number of the request's partitions, or 0 if it needs no latest offset. */
static size_t count_partitions(const struct kafka_list_offsets_request *request)
{
    size_t n = 0;
    bool latest = false;
    for (int32_t i = 0; i < request->n_topics; i++) {
        for (int32_t k = 0; k < request->topics[i].n_partitions; k++, n++) {
            latest |= request->topics[i].partitions[k].timestamp == KAFKA_TIME_LATEST;
        }
    }
    return latest ? n : 0;
}

static bool account_has_recent_growth(const struct kafka_call *call)
{
    const struct cluster_map *map = call->lane->map;
    if (map == NULL || map->level < FEATURE_LEVEL_KAFKA_GROUP_STARTS) {
        return false;
    }
    uint64_t wall_ms = env_wall_ms(call->lane->env);
    for (unsigned i = 0; i < map->n_streams; i++) {
        if (kafka_topic_has_grown_within(cluster_map_at(map, i), KAFKA_GROWTH_PERIOD_S, wall_ms) &&
            strcmp(cluster_map_at(map, i)->account, call->account) == 0) {
            return true;
        }
    }
    return false;
}

/* Keeps each partition's earliest time. As an unsigned number, -1 is later than any other. */
static void merge_starts(struct kafka_reset_query *query,
                         const struct kafka_list_offsets_response *response)
{
    const struct kafka_list_offsets_request *request = query->call->request;
    int64_t *starts_ms = query->starts_ms;
    for (int32_t i = 0; i < request->n_topics && i < response->n_topics; i++) {
        const struct kafka_list_offsets_response_topic *topic = &response->topics[i];
        for (int32_t k = 0; k < request->topics[i].n_partitions && k < topic->n_partitions; k++) {
            starts_ms[k] =
                (int64_t)min_u64((uint64_t)starts_ms[k], (uint64_t)topic->partitions[k].timestamp);
        }
        starts_ms += request->topics[i].n_partitions;
    }
}

static void on_starts_listed(struct kafka_group_exchange *x, int code)
{
    struct kafka_reset_query *query = x->user;
    struct kafka_call *call = query->call;
    kafka_group_exchange_close(x);
    if (code == 0) {
        merge_starts(query, x->response);
    } else if ((code == SLUICE_E_NOT_READY || code == SLUICE_E_UNKNOWN_OUTCOME) &&
               !call->lane->stopping && env_now_ms(call->lane->env) < query->retry_until_ms &&
               kafka_group_exchange_start(x) == 0) {
        return;
    }
    if (--query->in_flight == 0) {
        call->cancel = NULL;
        kafka_list_offsets_start(call, query->starts_ms);
    }
}

static void cancel_query(struct kafka_call *call)
{
    struct kafka_reset_query *query = call->state;
    for (unsigned slot = 0; slot < KAFKA_GROUP_STREAMS; slot++) {
        kafka_group_exchange_close(&query->exchanges[slot]);
    }
    kafka_call_finish(call);
}

static void query_coordinator(struct kafka_reset_query *query, unsigned slot)
{
    struct kafka_call *call = query->call;
    struct kafka_group_exchange *x = &query->exchanges[slot];
    *x =
        (struct kafka_group_exchange){.caller = {call->lane, call->caller, call->account},
                                      .client = kafka_call_shards(call),
                                      .slot = slot,
                                      .api = call->api,
                                      .version = call->version,
                                      .request = call->request,
                                      .response = kafka_call_alloc(call, call->api->response->size),
                                      .arena = &call->arena,
                                      .client_id = call->client_id,
                                      .done = on_starts_listed,
                                      .user = query};
    query->in_flight += kafka_group_exchange_start(x) == 0;
}

void kafka_handle_list_offsets(struct kafka_call *call)
{
    size_t n = count_partitions(call->request);
    if (n == 0 || !account_has_recent_growth(call)) {
        kafka_list_offsets_start(call, NULL);
        return;
    }
    struct kafka_reset_query *query = call->state = kafka_call_alloc(call, sizeof *query);
    query->call = call;
    query->retry_until_ms = env_now_ms(call->lane->env) + RETRY_PERIOD_MS;
    query->starts_ms = kafka_call_alloc(call, n * sizeof *query->starts_ms);
    for (size_t i = 0; i < n; i++) {
        query->starts_ms[i] = -1;
    }
    for (unsigned slot = 0; slot < KAFKA_GROUP_STREAMS; slot++) {
        if (kafka_group_stream(call->lane->map, call->account, slot) != NULL) {
            query_coordinator(query, slot);
        }
    }
    if (query->in_flight > 0) {
        call->cancel = cancel_query;
    } else {
        kafka_list_offsets_start(call, NULL);
    }
}
