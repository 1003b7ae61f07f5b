/* Produce. A connection's requests resolve their topics one at a time, so that none overtakes
 * another that waits for the controller. Then they run concurrently. */
#include "server/kafka/brokers.h"
#include "server/kafka/connection.h"
#include "server/kafka/handlers.h"
#include "server/kafka/produce/writer.h"
#include "server/kafka/topic_lookup.h"
#include "server/kafka/transaction_access.h"
#include "server/lane/faults.h"
#include "server/lane/put_source.h"
#include "server/state/map/map_partitions.h"

enum {
    ACKS_ALL = -1,
    ACKS_NONE = 0,
    ACKS_LEADER = 1,
    ZSTD_FROM_VERSION = 7,
    STORAGE_ERROR_FROM_VERSION = 4,
    TIMEOUT_MIN_MS = 1000,
    TIMEOUT_MAX_MS = 120000
};

struct kafka_produce {
    struct kafka_call *call;
    STAILQ_ENTRY(kafka_produce) queue;
    struct kafka_topic *topics;
    uint64_t arrived_ms;
    size_t pending;      /* writes, plus one until all have been started */
    const char *failure; /* why the connection must be closed without a response */
    bool may_wait, transaction_checked;
    struct kafka_refusal transaction_refusal; /* applies to all transactional batches */
};

/* A connection's requests whose topics are not resolved. */
struct kafka_produce_queue {
    STAILQ_HEAD(, kafka_produce) requests;
    bool resolving; /* the first request's lookup is pending */
    bool running;   /* resolve_requests() is on the stack */
    struct put_source source;
};

static void resolve_requests(struct kafka_produce_queue *q);

/* ---- responses ---- */

static void finish_if_last(struct kafka_produce *p)
{
    const struct kafka_produce_request *request = p->call->request;
    if (--p->pending > 0) {
        return;
    }
    if (request->acks != ACKS_NONE && p->failure == NULL) {
        kafka_call_respond(p->call);
    } else if (p->failure != NULL) {
        kafka_call_close(p->call, p->failure); /* as in Kafka, the only signal for such a client */
    } else {
        kafka_call_finish(p->call);
    }
}

static void report_refusal(struct kafka_produce *p, const struct kafka_write *write)
{
    struct kafka_call *call = p->call;
    struct kafka_produce_response_partition *response = write->response;
    const struct kafka_refusal *r = &write->refusal;
    response->base_offset = -1;
    response->error_code = r->error;
    response->error_message = r->message;
    if (r->error == KAFKA_E_KAFKA_STORAGE_ERROR && call->version < STORAGE_ERROR_FROM_VERSION) {
        response->error_code = KAFKA_E_NOT_LEADER_OR_FOLLOWER;
    }
    if (r->record != 0) {
        const struct kafka_bytes more = write->also_invalid;
        KAFKA_ARRAY(call, response, record_errors, 1 + more.len / sizeof(uint32_t));
        response->record_errors->batch_index = (int32_t)r->record - 1;
        response->record_errors->batch_index_error_message = r->message;
        for (size_t i = 0; i < more.len / sizeof(uint32_t); i++) {
            response->record_errors[1 + i].batch_index =
                (int32_t)get_u32(more.data + i * sizeof(uint32_t));
        }
    }
    call->metrics->produce_errors_total++;
    if (!write->wants_response) {
        call->metrics->produce_dropped_records_total +=
            min_u64(write->batch.count, BATCH_KAFKA_RAW_MAX / BATCH_KAFKA_RECORD_MIN);
    }
    if (!write->wants_response && p->failure == NULL) {
        p->failure = kafka_call_printf(
            call, "a batch with acks=0 for %.128s failed with error %d: %s", write->topic, r->error,
            r->message != NULL ? r->message : "the topic is not available");
    }
}

static void write_done(struct kafka_write *write)
{
    struct kafka_produce *p = write->call->state;
    if (write->refusal.error != 0) {
        report_refusal(p, write);
    } else {
        p->call->metrics->produce_records_total += write->batch.count;
        if (faults_enabled() && write->wants_response && fault_hit_once(FAULT_LOSE_RESPONSE)) {
            p->failure = "the fault lost-response was injected";
        }
    }
    finish_if_last(p);
}

/* ---- writes ---- */

static struct kafka_refusal check_transaction(struct kafka_call *call)
{
    const struct kafka_produce_request *request = call->request;
    struct kafka_refusal r = {0};
    if (request->transactional_id == NULL) {
        r.error = KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
        r.message = "a transactional batch needs a request with a transactional id";
    } else if (request->acks == ACKS_NONE) { /* the commit could overtake the batch */
        r.error = KAFKA_E_INVALID_REQUIRED_ACKS;
        r.message = "a transactional producer must use acks=all";
    } else {
        r.error = kafka_transaction_check_access(call, KAFKA_TRANSACTION_USE,
                                                 request->transactional_id, &r.message);
    }
    return r;
}

static bool admit_transaction(struct kafka_produce *p)
{
    if (!p->transaction_checked) {
        p->transaction_refusal = check_transaction(p->call);
        p->transaction_checked = true;
    }
    return p->transaction_refusal.error == 0;
}

static struct kafka_refusal check_write(struct kafka_write *write, const struct kafka_topic *topic,
                                        struct kafka_bytes records)
{
    const struct kafka_produce_request *request = write->call->request;
    struct kafka_refusal refusal = kafka_record_batch_parse(records, &write->batch);
    struct kafka_produce *p = write->call->state;
    if (write->batch.transactional && refusal.error == 0 && !admit_transaction(p)) {
        return p->transaction_refusal;
    }
    if (topic->error == KAFKA_E_LEADER_NOT_AVAILABLE) {
        return (struct kafka_refusal){.error = KAFKA_E_NOT_LEADER_OR_FOLLOWER};
    }
    if (topic->error == KAFKA_E_INVALID_TOPIC_EXCEPTION) {
        return (struct kafka_refusal){.error = KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION};
    }
    if (topic->error != 0) {
        return (struct kafka_refusal){.error = topic->error};
    }
    if (map_partition(topic->stream, write->response->index) == NULL) {
        return (struct kafka_refusal){.error = KAFKA_E_UNKNOWN_TOPIC_OR_PARTITION};
    }
    if (write->batch.codec == KAFKA_CODEC_ZSTD && write->call->version < ZSTD_FROM_VERSION) {
        return (struct kafka_refusal){.error = KAFKA_E_UNSUPPORTED_COMPRESSION_TYPE};
    }
    if (request->acks < ACKS_ALL || request->acks > ACKS_LEADER) {
        return (struct kafka_refusal){.error = KAFKA_E_INVALID_REQUIRED_ACKS};
    }
    return refusal;
}

static uint32_t clamp_timeout(int32_t ms)
{
    return ms < TIMEOUT_MIN_MS ? TIMEOUT_MIN_MS : (uint32_t)min_u64((uint64_t)ms, TIMEOUT_MAX_MS);
}

static void start_topic(struct kafka_produce *p, const struct kafka_topic *topic,
                        const struct kafka_produce_request_topic_data *data,
                        struct kafka_produce_response_topic *response)
{
    struct kafka_call *call = p->call;
    const struct kafka_produce_request *request = call->request;
    response->name = data->name;
    KAFKA_ARRAY(call, response, partition_responses, data->n_partition_data);
    for (int32_t i = 0; i < data->n_partition_data; i++) {
        struct kafka_write *write = kafka_call_alloc(call, sizeof *write);
        *write = (struct kafka_write){.call = call,
                                      .topic = data->name,
                                      .response = &response->partition_responses[i],
                                      .arrived_ms = p->arrived_ms,
                                      .timeout_ms = clamp_timeout(request->timeout_ms),
                                      .may_wait = p->may_wait,
                                      .wants_response = request->acks != ACKS_NONE,
                                      .done = write_done};
        memcpy(write->stream_id, topic->id, sizeof write->stream_id);
        write->response->index = data->partition_data[i].index;
        write->refusal = check_write(write, topic, data->partition_data[i].records);
        p->pending++;
        kafka_write_start(write);
    }
}

/* ---- topics ---- */

static void topics_resolved(struct kafka_call *call, void *user)
{
    struct kafka_produce_queue *q = user;
    struct kafka_produce *p = call->state;
    const struct kafka_produce_request *request = call->request;
    struct kafka_produce_response *response = call->response;
    STAILQ_REMOVE_HEAD(&q->requests, queue);
    q->resolving = false;
    KAFKA_ARRAY(call, response, responses, request->n_topic_data);
    for (int32_t i = 0; i < request->n_topic_data; i++) {
        start_topic(p, &p->topics[i], &request->topic_data[i], &response->responses[i]);
    }
    finish_if_last(p);
    resolve_requests(q);
}

static void resolve_topics(struct kafka_produce_queue *q, struct kafka_produce *p)
{
    const struct kafka_produce_request *request = p->call->request;
    size_t n = (size_t)request->n_topic_data;
    p->topics = kafka_call_alloc(p->call, n * sizeof *p->topics);
    for (size_t i = 0; i < n; i++) {
        const struct kafka_produce_request_topic_data *data = &request->topic_data[i];
        struct kafka_topic *topic = &p->topics[i];
        topic->name = data->name;
        for (int32_t k = 0; k < data->n_partition_data; k++) {
            kafka_topic_name_partition(topic, data->partition_data[k].index);
        }
    }
    kafka_topics_lookup(p->call, p->topics, n, KAFKA_TOPIC_WRITE, topics_resolved, q);
}

static void resolve_requests(struct kafka_produce_queue *q)
{
    if (q->running) {
        return;
    }
    q->running = true;
    while (!q->resolving && !STAILQ_EMPTY(&q->requests)) {
        q->resolving = true;
        resolve_topics(q, STAILQ_FIRST(&q->requests));
    }
    q->running = false;
}

/* ---- the handler ---- */

static uint64_t count_bytes(const struct kafka_produce_request *request)
{
    uint64_t bytes = 0;
    for (int32_t i = 0; i < request->n_topic_data; i++) {
        for (int32_t k = 0; k < request->topic_data[i].n_partition_data; k++) {
            bytes += request->topic_data[i].partition_data[k].records.len;
        }
    }
    return bytes;
}

void kafka_handle_produce(struct kafka_call *call)
{
    struct kafka_slot *slot = kafka_connection_slot(call, KAFKA_SLOT_PRODUCE);
    struct kafka_produce_queue *q = slot->state;
    if (q == NULL) {
        q = xcalloc(1, sizeof *q);
        STAILQ_INIT(&q->requests);
        *slot = (struct kafka_slot){q, free};
    }
    struct kafka_produce *p = kafka_call_alloc(call, sizeof *p);
    *p = (struct kafka_produce){
        .call = call, .arrived_ms = env_now_ms(call->lane->env), .pending = 1};
    p->may_wait =
        put_source_note(&q->source, p->arrived_ms, count_bytes(call->request),
                        call->connection->n_running > 1, groups_pace_ms(call->lane->groups));
    call->state = p;
    STAILQ_INSERT_TAIL(&q->requests, p, queue);
    kafka_dismiss_if_handed_over(call);
    resolve_requests(q);
}
