/* ListOffsets: the earliest and latest offsets of partitions, and searches by timestamp. */
#include "server/kafka/fetch/time_search.h"
#include "server/kafka/handlers.h"
#include "server/kafka/topic_lookup.h"
#include "server/lane/stopped_shards.h"
#include "server/partition/partition_offsets.h"

enum { TIME_LATEST = -1, TIME_EARLIEST = -2, VERSION_WITH_HIGHEST = 7 };
enum { LOOKUPS_MAX = 32, LIST_TIMEOUT_MS = 20000 };
/* A lookup also needs leaders that the client knows nothing of, such as the compacted copy's. It
 * waits out their elections, because some clients do not retry this request. */
enum { RETRY_MS = 100, RETRY_PERIOD_MS = 5000 };

/* Resolves one partition after another. */
struct offset_lookup {
    struct list_offsets *list;
    struct kafka_list_offsets_response_partition *out;
    struct kafka_offsets_query *query;
    struct time_search search;
    const uint8_t *stream_id;
    int64_t time_ms;
    struct env_timer retry;
};

struct list_offsets {
    struct kafka_call *call;
    struct kafka_topic *topics;
    struct front_client *searcher; /* NULL until a search by timestamp needs it */
    int32_t topic, partition;      /* the next position in the request */
    unsigned in_flight;
    uint64_t retry_until_ms;
    struct env_timer timer;
    struct offset_lookup lookups[LOOKUPS_MAX];
};

static void start_lookup(struct offset_lookup *x);
static void start_next_lookup(struct offset_lookup *x);

static void finish_list(struct kafka_call *call)
{
    struct list_offsets *list = call->state;
    for (unsigned i = 0; i < LOOKUPS_MAX; i++) {
        kafka_offsets_cancel(list->lookups[i].query);
        time_search_cancel(&list->lookups[i].search);
        env_timer_close(&list->lookups[i].retry);
    }
    front_client_close(list->searcher);
    env_timer_close(&list->timer);
    kafka_call_respond(call);
}

static void on_list_timeout(struct env_timer *timer)
{
    finish_list(container_of(timer, struct list_offsets, timer)->call);
}

static void on_retry(struct env_timer *timer)
{
    start_lookup(container_of(timer, struct offset_lookup, retry));
}

/* Returns false if the stream was deleted, or if a shard of the partition lacks a majority. */
static bool may_get_leader(const struct offset_lookup *x)
{
    const struct lane *l = x->list->call->lane;
    const struct map_stream *s = cluster_map_stream_by_id(l->map, x->stream_id);
    const struct map_partition *p = s != NULL ? map_partition(s, x->out->partition_index) : NULL;
    for (unsigned i = 0; p != NULL && i < p->n_shards; i++) {
        if (lane_shard_is_stopped(l, p->shards[i])) {
            return false;
        }
    }
    return s != NULL;
}

static bool schedule_retry(struct offset_lookup *x, int code)
{
    struct lane *l = x->list->call->lane;
    if (kafka_read_error(code) != KAFKA_E_NOT_LEADER_OR_FOLLOWER || l->closing ||
        !may_get_leader(x) || env_now_ms(l->env) >= x->list->retry_until_ms) {
        return false;
    }
    env_timer_close(&x->retry);
    if (env_timer_init(l->env, &x->retry, on_retry) != 0) {
        return false;
    }
    env_timer_start_ms(&x->retry, RETRY_MS);
    return true;
}

static void finish_lookup(struct offset_lookup *x, int code, int64_t offset, int64_t timestamp_ms)
{
    if (schedule_retry(x, code)) {
        return;
    }
    x->out->error_code = kafka_read_error(code);
    if (code == 0) {
        x->out->offset = offset;
        x->out->timestamp = timestamp_ms;
    }
    x->list->in_flight--;
    start_next_lookup(x);
    if (x->list->in_flight == 0) {
        finish_list(x->list->call);
    }
}

static void on_offsets(const struct kafka_offsets *result, void *user)
{
    struct offset_lookup *x = user;
    x->query = NULL;
    finish_lookup(x, result->code, result->end >= 0 ? result->end : result->start, -1);
}

static void on_time_found(struct time_search *search, int code)
{
    finish_lookup(container_of(search, struct offset_lookup, search), code, search->offset,
                  search->timestamp_ms);
}

/* A search may have to read records, but reveals only an offset and a timestamp. The node therefore
 * runs it, once the caller may list the topic's offsets. */
static struct front_client *open_searcher(struct list_offsets *list)
{
    struct lane *l = list->call->lane;
    const struct caller node = {.kind = CALLER_NODE, .node = l->node->identity.node_id};
    if (list->searcher == NULL) {
        list->searcher = front_client_open_for_lane(l, &node, list->call->account);
    }
    return list->searcher;
}

static void start_lookup(struct offset_lookup *x)
{
    const uint8_t *stream_id = x->stream_id;
    int64_t time_ms = x->time_ms;
    struct kafka_call *call = x->list->call;
    struct partition_link link = partition_link_make(call->lane, kafka_call_shards(call), stream_id,
                                                     (uint32_t)x->out->partition_index);
    link.uncommitted =
        ((const struct kafka_list_offsets_request *)call->request)->isolation_level == 0;
    if (time_ms == TIME_LATEST || time_ms == TIME_EARLIEST) {
        const struct kafka_offsets_request request = {
            stream_id, link.partition,
            time_ms == TIME_LATEST ? KAFKA_OFFSETS_END : KAFKA_OFFSETS_START, !link.uncommitted};
        x->query = kafka_offsets_query(link.lane, link.client, &request, on_offsets, x);
    } else {
        link.client = call->lane->closing ? link.client : open_searcher(x->list);
        time_search_start(&x->search, &link, time_ms, on_time_found);
    }
}

static void start_next_lookup(struct offset_lookup *x)
{
    struct list_offsets *list = x->list;
    const struct kafka_list_offsets_request *request = list->call->request;
    struct kafka_list_offsets_response *response = list->call->response;
    for (; list->topic < request->n_topics; list->topic++, list->partition = 0) {
        const struct kafka_list_offsets_request_topic *t = &request->topics[list->topic];
        while (list->partition < t->n_partitions) {
            int32_t i = list->partition++;
            x->out = &response->topics[list->topic].partitions[i];
            if (x->out->error_code == KAFKA_E_LEADER_NOT_AVAILABLE) {
                x->stream_id = list->topics[list->topic].id;
                x->time_ms = t->partitions[i].timestamp;
                list->in_flight++;
                start_lookup(x);
                return;
            }
        }
    }
}

/* A valid partition has LEADER_NOT_AVAILABLE, which clients retry, until its lookup ends. */
static int16_t initial_error(const struct kafka_call *call, const struct kafka_topic *topic,
                             const struct kafka_list_offsets_request_partition *p)
{
    int16_t error = kafka_topic_read_error(topic, p->partition_index);
    int64_t lowest = call->version >= VERSION_WITH_HIGHEST ? TIME_SEARCH_HIGHEST : TIME_EARLIEST;
    if (p->timestamp < lowest && error != KAFKA_E_TOPIC_AUTHORIZATION_FAILED) {
        return KAFKA_E_UNSUPPORTED_VERSION;
    }
    if (error != 0) {
        return error;
    }
    return KAFKA_E_LEADER_NOT_AVAILABLE;
}

/* Tools list the offsets of all topics, including the internal one, which has no records. */
static void report_empty_partition(int64_t time_ms,
                                   struct kafka_list_offsets_response_partition *out)
{
    bool exists = out->partition_index >= 0 && out->partition_index < KAFKA_GROUP_STREAMS;
    out->error_code = exists ? KAFKA_E_NONE : KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION;
    out->offset = exists && (time_ms == TIME_LATEST || time_ms == TIME_EARLIEST) ? 0 : -1;
}

static void on_list_topics(struct kafka_call *call, void *user)
{
    struct list_offsets *list = user;
    const struct kafka_list_offsets_request *request = call->request;
    struct kafka_list_offsets_response *response = call->response;
    KAFKA_ARRAY(call, response, topics, request->n_topics);
    for (int32_t i = 0; i < request->n_topics; i++) {
        const struct kafka_list_offsets_request_topic *in = &request->topics[i];
        struct kafka_list_offsets_response_topic *out = &response->topics[i];
        bool is_internal = kafka_topic_shows_internal(call, in->name);
        out->name = in->name;
        KAFKA_ARRAY(call, out, partitions, in->n_partitions);
        for (int32_t k = 0; k < in->n_partitions; k++) {
            out->partitions[k].partition_index = in->partitions[k].partition_index;
            out->partitions[k].error_code =
                initial_error(call, &list->topics[i], &in->partitions[k]);
            if (is_internal) {
                report_empty_partition(in->partitions[k].timestamp, &out->partitions[k]);
            }
        }
    }
    if (!call->canceled && env_timer_init(call->lane->env, &list->timer, on_list_timeout) == 0) {
        env_timer_start_ms(&list->timer, LIST_TIMEOUT_MS);
        list->retry_until_ms = env_now_ms(call->lane->env) + RETRY_PERIOD_MS;
        call->cancel = finish_list;
        for (unsigned i = 0; i < LOOKUPS_MAX; i++) {
            list->lookups[i].list = list;
            start_next_lookup(&list->lookups[i]);
        }
    }
    if (list->in_flight == 0) {
        finish_list(call);
    }
}

void kafka_handle_list_offsets(struct kafka_call *call)
{
    const struct kafka_list_offsets_request *request = call->request;
    size_t n = (size_t)request->n_topics;
    struct list_offsets *list = call->state = kafka_call_alloc(call, sizeof *list);
    list->call = call;
    list->topics = kafka_call_alloc(call, n * sizeof *list->topics);
    for (size_t i = 0; i < n; i++) {
        list->topics[i].name = request->topics[i].name;
        for (int32_t k = 0; k < request->topics[i].n_partitions; k++) {
            kafka_topic_name_partition(&list->topics[i],
                                       request->topics[i].partitions[k].partition_index);
        }
    }
    kafka_topics_lookup(call, list->topics, n, KAFKA_TOPIC_OFFSETS, on_list_topics, list);
}
