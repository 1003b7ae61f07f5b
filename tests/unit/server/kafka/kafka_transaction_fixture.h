/* A transactional producer and a committed reader for the topic "s". Nothing is freed.
 *
 *     struct test_transactor t = txn_open(open_topic(w, 3), "id", true);
 *     CHECK(txn_write(&t, 0, numbered(0, 5)) == 0 && txn_end(&t, true) == 0);
 *
 * Like a real client, the functions retry temporary errors, and move to the next node (without
 * credentials) when a connection fails. They return Kafka's error code. */
#ifndef SLUICE_KAFKA_TRANSACTION_FIXTURE_H
#define SLUICE_KAFKA_TRANSACTION_FIXTURE_H

#include "server/shard/transaction_steps.h"
#include "tests/unit/server/kafka/kafka_fetch_fixture.h"

enum { TXN_PARTITIONS_MAX = 16, TXN_LOST = -2, TXN_RETRIES_MS = 120000, TXN_REPLY_MS = 31000 };

struct test_transactor {
    struct kafka_client *c;
    const char *id;
    bool implicit;      /* KIP-890 */
    bool once;          /* no retries; a missing response is TXN_LOST */
    int32_t timeout_ms; /* 0: five minutes */
    int64_t producer;
    int16_t epoch;
    uint32_t sequences[TXN_PARTITIONS_MAX];
};

/* Returns the first error in the response to a transactional request. */
static inline int txn_error_of(const struct kafka_sent *sent)
{
    const void *r = sent->response;
    switch (r != NULL ? sent->api->key : -1) {
    case KAFKA_API_INIT_PRODUCER_ID:
        return ((const struct kafka_init_producer_id_response *)r)->error_code;
    case KAFKA_API_ADD_PARTITIONS_TO_TXN:
        return ((const struct kafka_add_partitions_to_txn_response *)r)
            ->results_by_topic_v3_and_below->results_by_partition->partition_error_code;
    case KAFKA_API_ADD_OFFSETS_TO_TXN:
        return ((const struct kafka_add_offsets_to_txn_response *)r)->error_code;
    case KAFKA_API_TXN_OFFSET_COMMIT:
        return ((const struct kafka_txn_offset_commit_response *)r)->topics->partitions->error_code;
    case KAFKA_API_END_TXN:
        return ((const struct kafka_end_txn_response *)r)->error_code;
    case KAFKA_API_PRODUCE:
        return ((const struct kafka_produce_response *)r)
            ->responses->partition_responses->error_code;
    default:
        return TXN_LOST;
    }
}

static inline bool txn_is_retriable(int error)
{
    return error == TXN_LOST || error == KAFKA_E_CONCURRENT_TRANSACTIONS ||
           error == KAFKA_E_NOT_COORDINATOR || error == KAFKA_E_COORDINATOR_NOT_AVAILABLE ||
           error == KAFKA_E_COORDINATOR_LOAD_IN_PROGRESS || error == KAFKA_E_REQUEST_TIMED_OUT ||
           error == KAFKA_E_NOT_LEADER_OR_FOLLOWER;
}

static inline int txn_call(struct test_transactor *t, const struct kafka_type *type, int version,
                           const void *request)
{
    struct world *w = t->c->w;
    for (uint64_t end_ms = now_ms(w) + TXN_RETRIES_MS;; run_ms(w, 100)) {
        int error = TXN_LOST;
        if (!t->c->ended) {
            int32_t id = kafka_send(t->c, type, version, request);
            kafka_await(t->c, id, TXN_REPLY_MS);
            error = txn_error_of(&t->c->sent[id]);
        }
        if (t->once || !txn_is_retriable(error) || now_ms(w) > end_ms) {
            return error;
        }
        if (error == TXN_LOST) {
            t->c = kafka_dial(w, (t->c->node + 1) % w->first);
        }
    }
}
#define TXN_CALL(t, version, request) txn_call(t, KAFKA_TYPE_OF(request), version, request)

static inline void txn_set_epoch(struct test_transactor *t, int64_t producer, int16_t epoch)
{
    t->producer = producer;
    t->epoch = epoch;
    memset(t->sequences, 0, sizeof t->sequences);
}

/* Sends InitProducerId as a new instance, which fences the previous one. */
static inline int txn_init(struct test_transactor *t)
{
    const struct kafka_init_producer_id_request q = {
        t->id, t->timeout_ms != 0 ? t->timeout_ms : 300000, -1, -1};
    int error = TXN_CALL(t, t->implicit ? 5 : 4, &q);
    if (error == 0) {
        const struct kafka_init_producer_id_response *r = t->c->sent[t->c->n_sent].response;
        txn_set_epoch(t, r->producer_id, r->producer_epoch);
    }
    return error;
}

static inline struct test_transactor txn_open(struct kafka_client *c, const char *id, bool implicit)
{
    struct test_transactor t = {.c = c, .id = id, .implicit = implicit};
    CHECK(txn_init(&t) == 0);
    return t;
}

/* Does nothing under KIP-890. */
static inline int txn_add_partition(struct test_transactor *t, int32_t partition)
{
    struct kafka_add_partitions_to_txn_request_topic topic = {"s", &partition, 1};
    const struct kafka_add_partitions_to_txn_request q = {t->id, t->producer, t->epoch, &topic, 1};
    return t->implicit ? 0 : TXN_CALL(t, 3, &q);
}

static inline int txn_produce_version(const struct test_transactor *t)
{
    return t->implicit ? 12 : 9;
}

/* Returns the request for the producer's next batch, and advances its sequence. */
static inline struct kafka_produce_request *
txn_produce_request(struct test_transactor *t, int32_t partition, struct test_batch b)
{
    b = sequenced(b, t->producer, t->sequences[partition]);
    b.partition = partition;
    b.epoch = (uint16_t)t->epoch;
    b.transactional_id = t->id;
    t->sequences[partition] += b.count;
    return request_for(t->c, b, 1);
}

/* Sends a batch without adding its partition. */
static inline int txn_produce(struct test_transactor *t, int32_t partition, struct test_batch b)
{
    const struct kafka_produce_request *q = txn_produce_request(t, partition, b);
    int error = TXN_CALL(t, txn_produce_version(t), q);
    t->sequences[partition] -= error != 0 ? b.count : 0;
    return error;
}

static inline int txn_write(struct test_transactor *t, int32_t partition, struct test_batch b)
{
    int error = txn_add_partition(t, partition);
    return error != 0 ? error : txn_produce(t, partition, b);
}

static inline struct kafka_txn_offset_commit_request *
txn_offset_request(struct test_transactor *t, const char *group, int64_t offset)
{
    struct kafka_txn_offset_commit_request *q = KAFKA_NEW(t->c, txn_offset_commit_request);
    q->transactional_id = t->id;
    q->group_id = group;
    q->producer_id = t->producer;
    q->producer_epoch = t->epoch;
    KAFKA_ARRAY(t->c, q, topics, 1)->name = "s";
    KAFKA_ARRAY(t->c, q->topics, partitions, 1)->committed_offset = offset;
    return q;
}

/* Adds the group, which has no members, and its offset for partition 0. */
static inline int txn_send_offset(struct test_transactor *t, const char *group, int64_t offset)
{
    const struct kafka_add_offsets_to_txn_request add = {t->id, t->producer, t->epoch, group};
    const struct kafka_txn_offset_commit_request *q = txn_offset_request(t, group, offset);
    int error = t->implicit ? 0 : TXN_CALL(t, 3, &add);
    return error != 0 ? error : TXN_CALL(t, t->implicit ? 5 : 3, q);
}

static inline int txn_end(struct test_transactor *t, bool commit)
{
    const struct kafka_end_txn_request q = {t->id, t->producer, t->epoch, commit};
    int error = TXN_CALL(t, t->implicit ? 5 : 3, &q);
    if (error == 0 && t->implicit) {
        const struct kafka_end_txn_response *r = t->c->sent[t->c->n_sent].response;
        txn_set_epoch(t, r->producer_id, r->producer_epoch);
    }
    return error;
}

/* ---- reading ---- */

/* Returns the group's stable offset for partition 0, -1 for none, or the negated error code. */
static inline int64_t txn_stable_group_offset(struct kafka_client *c, const char *group)
{
    struct kafka_offset_fetch_request_topic topic = {"s", &(int32_t){0}, 1};
    const struct kafka_offset_fetch_request q = {
        .group_id = group, .topics = &topic, .n_topics = 1, .require_stable = true};
    const struct kafka_offset_fetch_response *r = KAFKA_CALL(c, 7, &q);
    int error = r->error_code != 0 ? r->error_code : r->topics->partitions->error_code;
    return error != 0 ? -error : r->topics->partitions->committed_offset;
}

/* Reads a partition from offset 0 with read_committed. `end` is the stable offset. */
static inline struct fetched txn_read_committed(struct kafka_client *c, int32_t partition)
{
    struct fetched all = {0};
    struct kafka_fetch_request *q = fetch_request(c, 1, 0);
    q->isolation_level = 1;
    q->topics->partitions->partition = partition;
    for (unsigned retries = 0;;) {
        q->topics->partitions->fetch_offset = all.next;
        const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, q);
        const struct kafka_fetch_response_partition_data *p = r->responses->partitions;
        for (struct cursor in = {.p = p->records.data, .left = p->records.len}; in.left > 0;) {
            decode_fetched_batch(&in, &all);
        }
        all.end = p->last_stable_offset;
        if (p->error_code == 0 && p->records.len == 0 && all.next >= all.end) {
            return all;
        }
        if (p->records.len == 0) {
            CHECK((p->error_code == 0 || p->error_code == RETRIABLE) && retries++ < RETRIES_MAX);
            run_ms(c->w, 100);
        }
    }
}

/* Lets the replicas catch up. Returns true if the partition's committed records have exactly the
 * timestamps 0 to n - 1, in order. */
static inline bool txn_counts_to(struct kafka_client *c, int32_t partition, size_t n)
{
    run_ms(c->w, 500);
    struct fetched f = txn_read_committed(c, partition);
    size_t i = 0;
    while (i < f.n && f.records[i].timestamp_ms == (int64_t)i) {
        i++;
    }
    return i == n && f.n == n;
}

/* Waits for the leader of a stream's shard, and returns its replica. */
static inline struct shard *txn_leader_of(struct world *w, const char *stream, uint32_t shard)
{
    const struct node *n = w->nodes[w->nodes[0].node != NULL ? 0 : 1].node;
    uint64_t saved = w->group;
    w->group = cluster_map_shard(cluster_map_stream(n->map, "000000000000", stream), shard)->group;
    struct shard *s = shard_on(w, await_leader(w, NO_NODE));
    w->group = saved;
    return s;
}

static inline unsigned txn_node_of(const struct shard *s)
{
    return s->lane->node->identity.node_id - 1;
}

static inline unsigned txn_coordinator_node(struct world *w, const char *id)
{
    return txn_node_of(txn_leader_of(w, transaction_stream_name(transaction_slot(id)).text, 0));
}

static inline void txn_split_first_shard(struct world *w)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.force = true; /* the stream may be compacted */
    m.name = TEXT("s");
    m.request_id = (ProtobufCBinaryData){16, (uint8_t[16]){'s'}};
    change_stream(w, FRAME_STREAM_RESHARD, &m);
}

#endif
