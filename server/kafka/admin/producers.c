/* DescribeProducers and WriteTxnMarkers. Both first collect a partition's open transactions from
 * its shards, oldest first, because a closed shard can have some too.
 *
 * A marker in one partition would tear its transaction. WriteTxnMarkers therefore aborts the whole
 * transaction at its coordinator, and cannot commit. */
#include "server/kafka/admin/batch.h"
#include "server/kafka/groups/exchange.h"
#include "server/kafka/groups/summary.h"
#include "server/kafka/handlers.h"
#include "server/kafka/shard_error.h"
#include "server/partition/partition_link.h"
#include "server/shard/transaction_steps.h"

struct producer_search {
    uint32_t next_shard;
    uint64_t base; /* of the shard that is being queried */
    void (*collect)(struct admin_item *item, const Sluice__PositionReply *reply);
    admin_step done;
    int16_t *error_code;                                           /* in the response */
    struct kafka_describe_producers_response_partition *described; /* DescribeProducers */
    const struct kafka_write_txn_markers_request_writable_marker *marker;
    Sluice__KafkaTransactionAbort *abort; /* NULL until the marker's producer is found */
    uint32_t epoch;                       /* of that producer */
    bool repeated;
};

/* ---- a partition's open transactions ---- */

static void query_next_shard(struct admin_item *item);

static void on_position(const struct front_shard_result *r, void *user)
{
    struct admin_item *item = user;
    struct producer_search *search = item->state;
    item->shard_call = NULL;
    if (r->code != 0) {
        admin_item_finish(item, kafka_read_error(r->code), NULL);
    } else if (!admin_batch_may_continue(item->call)) {
        admin_item_finish(item, KAFKA_E_REQUEST_TIMED_OUT, NULL);
    } else {
        search->collect(item, (const Sluice__PositionReply *)r->reply);
        query_next_shard(item);
    }
    front_shard_call_free(r->call);
}

static void query_next_shard(struct admin_item *item)
{
    struct producer_search *search = item->state;
    const struct partition_link link =
        partition_link_make(item->call->lane, kafka_call_shards(item->call), item->topic.id,
                            (uint32_t)item->topic.last_partition);
    if (partition_link_partition(&link) == NULL) {
        admin_item_report_unknown(item);
        return;
    }
    const struct map_shard *shard = partition_link_shard_from(&link, search->next_shard);
    if (shard == NULL) {
        search->done(item);
        return;
    }
    search->next_shard = shard->shard + 1;
    search->base = shard->base;
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = shard_stream_id(shard);
    m.shard = shard->shard;
    m.kind = SLUICE__POSITION__KIND__LATEST;
    m.log_only = m.with_transactions = true;
    const struct front_shard_request request = {.kind = FRAME_POSITION, .message = &m.base};
    item->shard_call = front_shard_call(link.client, &request, on_position, item);
}

static void start_search(struct admin_item *item)
{
    item->if_missing = admin_item_report_unknown;
    admin_item_lookup(item, KAFKA_TOPIC_OFFSETS, query_next_shard);
}

static void prepare_search(struct admin_item *item, const char *topic, int32_t partition,
                           struct producer_search search)
{
    item->topic.name = topic;
    item->topic.last_partition = partition;
    item->state = memcpy(kafka_call_alloc(item->call, sizeof search), &search, sizeof search);
}

static void report_errors(struct kafka_call *call)
{
    const struct admin_batch *batch = call->state;
    for (size_t i = 0; i < batch->n; i++) {
        const struct producer_search *search = batch->items[i].state;
        *search->error_code = batch->items[i].error;
    }
}

/* ---- DescribeProducers ---- */

static void add_producer(const struct producer_search *search, const Sluice__OpenTransaction *t)
{
    struct kafka_describe_producers_response_partition *d = search->described;
    int32_t i = 0;
    while (i < d->n_active_producers && d->active_producers[i].producer_id != t->producer_id) {
        i++;
    }
    d->n_active_producers += i == d->n_active_producers;
    struct kafka_describe_producers_response_producer_state *p = &d->active_producers[i];
    p->producer_id = t->producer_id;
    p->producer_epoch = (int32_t)t->epoch;
    p->last_timestamp = (int64_t)t->began_ms;
    if (p->current_txn_start_offset < 0 && t->first_offset >= 0) {
        p->current_txn_start_offset = (int64_t)search->base + t->first_offset;
    }
}

static void collect_producers(struct admin_item *item, const Sluice__PositionReply *reply)
{
    const struct producer_search *search = item->state;
    const struct kafka_describe_producers_response_partition old = *search->described;
    if (reply->n_transactions == 0) {
        return;
    }
    KAFKA_ARRAY(item->call, search->described, active_producers,
                old.n_active_producers + (int32_t)reply->n_transactions);
    search->described->n_active_producers = old.n_active_producers;
    for (int32_t i = 0; i < old.n_active_producers; i++) {
        search->described->active_producers[i] = old.active_producers[i];
    }
    for (size_t i = 0; i < reply->n_transactions; i++) {
        add_producer(search, reply->transactions[i]);
    }
}

static void finish_description(struct admin_item *item)
{
    admin_item_finish(item, 0, NULL);
}

static void start_description(struct admin_item *item)
{
    /* `kafka-transactions.sh find-hanging` includes the internal topic. */
    if (kafka_topic_shows_internal(item->call, item->topic.name)) {
        finish_description(item);
    } else {
        start_search(item);
    }
}

void kafka_handle_describe_producers(struct kafka_call *call)
{
    const struct kafka_describe_producers_request *request = call->request;
    struct kafka_describe_producers_response *response = call->response;
    size_t n = 0;
    for (int32_t i = 0; i < request->n_topics; i++) {
        n += (size_t)request->topics[i].n_partition_indexes;
    }
    struct admin_item *item = admin_batch_new(call, n)->items;
    struct producer_search search = {.collect = collect_producers, .done = finish_description};
    KAFKA_ARRAY(call, response, topics, request->n_topics);
    for (int32_t i = 0; i < request->n_topics; i++) {
        const struct kafka_describe_producers_request_topic *t = &request->topics[i];
        response->topics[i].name = t->name;
        KAFKA_ARRAY(call, &response->topics[i], partitions, t->n_partition_indexes);
        for (int32_t k = 0; k < t->n_partition_indexes; k++) {
            search.described = &response->topics[i].partitions[k];
            search.described->partition_index = t->partition_indexes[k];
            search.error_code = &search.described->error_code;
            prepare_search(item++, t->name, t->partition_indexes[k], search);
        }
    }
    admin_batch_run(call, start_description, report_errors);
}

/* ---- WriteTxnMarkers ---- */

static void find_marker_producer(struct admin_item *item, const Sluice__PositionReply *reply)
{
    struct producer_search *search = item->state;
    for (size_t i = 0; i < reply->n_transactions && search->abort == NULL; i++) {
        const Sluice__OpenTransaction *t = reply->transactions[i];
        if (t->producer_id == search->marker->producer_id) {
            const char *id = kafka_call_strdup(item->call, t->transactional_id);
            search->abort = kafka_call_alloc(item->call, sizeof *search->abort);
            sluice__kafka_transaction_abort__init(search->abort);
            search->abort->id = kafka_message_string(id);
            search->abort->serial = t->serial;
            search->epoch = t->epoch;
        }
    }
}

static void on_aborted(struct kafka_group_exchange *x, int code)
{
    struct admin_item *item = x->user;
    struct producer_search *search = item->state;
    kafka_group_exchange_close(x);
    if (code == SLUICE_E_REFUSED && !search->repeated) { /* another item may just have aborted it */
        search->repeated = true;
        search->abort = NULL;
        search->next_shard = 0;
        start_search(item);
    } else if (code == SLUICE_E_REFUSED || code == SLUICE_E_NOT_FOUND) {
        admin_item_finish(item, KAFKA_E_INVALID_TXN_STATE, NULL);
    } else if (code == SLUICE_E_DENIED) {
        admin_item_finish(item, KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED, NULL);
    } else {
        admin_item_finish(item, kafka_shard_error(code, false), NULL);
    }
}

static void abort_transaction(struct admin_item *item)
{
    const struct producer_search *search = item->state;
    struct kafka_call *call = item->call;
    const struct kafka_group_caller caller = {call->lane, call->caller, call->account};
    if (search->abort == NULL) { /* as in Kafka, the marker then has no effect */
        admin_item_finish(item, 0, NULL);
    } else if (!kafka_group_allows(&caller, KAFKA_TRANSACTION_ABORT, search->abort->id)) {
        admin_item_finish(item, KAFKA_E_TRANSACTIONAL_ID_AUTHORIZATION_FAILED, NULL);
    } else if (search->marker->producer_epoch != (int64_t)search->epoch) {
        admin_item_finish(item, KAFKA_E_INVALID_PRODUCER_EPOCH, NULL);
    } else {
        struct kafka_group_exchange *x = kafka_call_alloc(call, sizeof *x);
        *x = (struct kafka_group_exchange){.caller = caller,
                                           .client = kafka_call_shards(call),
                                           .slot = transaction_slot(search->abort->id),
                                           .abort = search->abort,
                                           .done = on_aborted,
                                           .user = item};
        if (kafka_group_exchange_start(x) != 0) {
            on_aborted(x, SLUICE_E_MEMORY);
        }
    }
}

/* Prepares an item for each of a marker's partitions. Returns the item after them. */
static struct admin_item *prepare_marker(struct kafka_call *call, int32_t index,
                                         struct admin_item *item)
{
    const struct kafka_write_txn_markers_request *request = call->request;
    struct kafka_write_txn_markers_response *response = call->response;
    const struct kafka_write_txn_markers_request_writable_marker *m = &request->markers[index];
    struct kafka_write_txn_markers_response_writable_marker_result *r = &response->markers[index];
    struct producer_search search = {
        .collect = find_marker_producer, .done = abort_transaction, .marker = m};
    r->producer_id = m->producer_id;
    KAFKA_ARRAY(call, r, topics, m->n_topics);
    for (int32_t i = 0; i < m->n_topics; i++) {
        r->topics[i].name = m->topics[i].name;
        KAFKA_ARRAY(call, &r->topics[i], partitions, m->topics[i].n_partition_indexes);
        for (int32_t k = 0; k < m->topics[i].n_partition_indexes; k++, item++) {
            r->topics[i].partitions[k].partition_index = m->topics[i].partition_indexes[k];
            search.error_code = &r->topics[i].partitions[k].error_code;
            prepare_search(item, m->topics[i].name, m->topics[i].partition_indexes[k], search);
            item->error = m->transaction_result ? KAFKA_E_INVALID_REQUEST : 0;
        }
    }
    return item;
}

void kafka_handle_write_txn_markers(struct kafka_call *call)
{
    const struct kafka_write_txn_markers_request *request = call->request;
    struct kafka_write_txn_markers_response *response = call->response;
    size_t n = 0;
    for (int32_t i = 0; i < request->n_markers; i++) {
        for (int32_t k = 0; k < request->markers[i].n_topics; k++) {
            n += (size_t)request->markers[i].topics[k].n_partition_indexes;
        }
    }
    struct admin_item *item = admin_batch_new(call, n)->items;
    KAFKA_ARRAY(call, response, markers, request->n_markers);
    for (int32_t i = 0; i < request->n_markers; i++) {
        item = prepare_marker(call, i, item);
    }
    admin_batch_run(call, start_search, report_errors);
}
