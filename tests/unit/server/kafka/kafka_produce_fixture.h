/* Writes and reads the topic "s" through the Kafka front. Nothing is freed. */
#ifndef SLUICE_KAFKA_PRODUCE_FIXTURE_H
#define SLUICE_KAFKA_PRODUCE_FIXTURE_H

#include "tests/unit/server/kafka/kafka_fixture.h"
#include "tests/unit/server/kafka/kafka_batches.h"

/* The tests identify a record by its timestamp. */
struct test_record {
    int64_t timestamp_ms;
    struct kafka_bytes fields; /* the encoded key, value and headers */
};

/* Returns a batch whose timestamps count up from `first`. */
static inline struct test_batch numbered(int64_t first, uint32_t count)
{
    struct test_batch b = {0};
    struct kafka_bytes fields = fields_of("key", "value", 5);
    while (b.count < count) {
        add_record(&b, first + b.count, fields);
    }
    return b;
}

static inline struct test_batch sequenced(struct test_batch b, int64_t producer, uint32_t sequence)
{
    b.producer = producer;
    b.sequence = sequence & INT32_MAX;
    return b;
}

/* Returns a request that has the batch `copies` times. */
static inline struct kafka_produce_request *request_for(struct kafka_client *c, struct test_batch b,
                                                        int copies)
{
    struct kafka_produce_request *q = KAFKA_NEW(c, produce_request);
    q->transactional_id = b.transactional_id;
    q->acks = b.no_acks ? 0 : -1;
    q->timeout_ms = b.timeout_ms != 0 ? b.timeout_ms : 30000;
    KAFKA_ARRAY(c, q, topic_data, 1)->name = "s";
    KAFKA_ARRAY(c, q->topic_data, partition_data, copies);
    const struct kafka_produce_request_partition_data data = {b.partition, encode_batch(b)};
    for (int i = 0; i < copies; i++) {
        q->topic_data->partition_data[i] = data;
    }
    return q;
}

static inline int32_t send_batch(struct kafka_client *c, struct test_batch b)
{
    return KAFKA_SEND(c, PRODUCE_VERSION, request_for(c, b, 1));
}

static inline const struct kafka_produce_response_partition *outcome(struct kafka_client *c,
                                                                     int32_t id)
{
    const struct kafka_produce_response *r = kafka_expect(c, id, __FILE__, __LINE__);
    const struct kafka_produce_response_partition *p = r->responses->partition_responses;
    CHECK((p->error_code != 0) == (p->base_offset == -1));
    return p;
}

static inline const struct kafka_produce_response_partition *produce(struct kafka_client *c,
                                                                     struct test_batch b)
{
    return outcome(c, send_batch(c, b));
}

/* ---- reading ---- */

struct test_log {
    struct test_record *records; /* by offset */
    int64_t n;
};

static inline void read_batch(struct cursor *c, struct test_log *log)
{
    const uint8_t *header = cursor_take(c, BATCH_HEADER);
    CHECK(header != NULL && (int64_t)be64toh(get_u64(header)) == log->n);
    uint32_t count = be32toh(get_u32(header + 57));
    log->records = xrealloc(log->records, (size_t)(log->n + count) * sizeof *log->records);
    for (uint32_t i = 0; i < count; i++) {
        struct cursor r = {.left = unzigzag(cursor_varint(c))};
        r.p = cursor_take(c, r.left);
        CHECK(r.p != NULL && cursor_u8(&r) == 0);
        uint64_t timestamp_ms = be64toh(get_u64(header + 27)) + unzigzag(cursor_varint(&r));
        CHECK(unzigzag(cursor_varint(&r)) == i);
        log->records[log->n++] = (struct test_record){(int64_t)timestamp_ms, {r.p, r.left}};
    }
}

/* Lets the replicas catch up, and returns all records of a partition. */
static inline struct test_log read_log(struct kafka_client *c, int32_t partition)
{
    struct test_log log = {0};
    struct kafka_fetch_request *q = KAFKA_NEW(c, fetch_request);
    KAFKA_ARRAY(c, q, topics, 1)->topic = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 1)->partition = partition;
    q->topics->partitions->partition_max_bytes = 1 << 20;
    run_ms(c->w, 1000);
    for (unsigned errors = 0;;) {
        q->topics->partitions->fetch_offset = log.n;
        const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, q);
        const struct kafka_fetch_response_partition_data *p = r->responses->partitions;
        if (p->error_code != 0) {
            CHECK(p->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER && ++errors < 50);
            run_ms(c->w, 100);
        } else if (p->records.len == 0 && p->high_watermark == log.n) {
            return log;
        }
        for (struct cursor in = {.p = p->records.data, .left = p->records.len}; in.left > 0;) {
            read_batch(&in, &log);
        }
    }
}

/* Returns true if partition 0 has exactly the records with the timestamps 0 to n - 1, in order. */
static inline bool log_counts_to(struct kafka_client *c, int64_t n)
{
    struct test_log log = read_log(c, 0);
    int64_t i = 0;
    while (i < log.n && log.records[i].timestamp_ms == i) {
        i++;
    }
    return i == n && log.n == n;
}

/* ---- the cluster ---- */

/* Starts the nodes, creates the topic with one partition, and connects to its leader. */
static inline struct kafka_client *open_topic(struct world *w, unsigned nodes)
{
    kafka_world_open(w, nodes);
    create_stream(w, 0, "s", nodes < 3 ? 1 : 3);
    run_ms(w, 500);
    return kafka_dial(w, await_leader(w, NO_NODE));
}

static inline void change_stream(struct world *w, uint8_t kind, const void *message)
{
    CHECK(request_code(dial(w, 0), kind, message) == 0);
    unsigned rounds = 0;
    do {
        CHECK(rounds++ < 100);
        run_ms(w, 500);
    } while (cluster_map_stream_by_id(w->nodes[0].node->map, w->stream_id)->status !=
             STREAM_ACTIVE);
}

#endif
