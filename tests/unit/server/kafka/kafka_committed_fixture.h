/* Writes transactions to partition 0 of the topic "s", and checks what each API returns against
 * their outcomes. A record's timestamp is TIME_BASE plus its offset. Nothing is freed. */
#ifndef SLUICE_KAFKA_COMMITTED_FIXTURE_H
#define SLUICE_KAFKA_COMMITTED_FIXTURE_H

#include "proto/seqno.h"
#include "tests/unit/server/aws/server_endpoint_fixture.h"
#include "tests/unit/server/kafka/kafka_live_fixture.h"
#include "tests/unit/server/kafka/kafka_transaction_fixture.h"

enum { SETTLE_MS = 500, TOKEN_MAX = 1024, BODY_MAX = 1400 };

static struct {
    const struct test_transactor *open[OFFSETS_MAX]; /* NULL once the record is decided */
    bool aborted[OFFSETS_MAX];
    uint64_t first, end;
    bool zstd; /* for the next batches */
    unsigned consumers;
} ledger;

/* Writes one batch. A producer without an id is not transactional. */
static inline void ledger_write(struct test_transactor *t, uint32_t count, size_t bytes)
{
    struct test_batch b = {.zstd = ledger.zstd};
    struct kafka_bytes fields = fields_of("key", xcalloc(1, bytes), bytes);
    for (; b.count < count; ledger.end++) {
        CHECK(ledger.end < OFFSETS_MAX);
        ledger.open[ledger.end] = t->id != NULL ? t : NULL;
        add_record(&b, TIME_BASE + (int64_t)ledger.end, fields);
    }
    CHECK((t->id != NULL ? txn_write(t, 0, b) : produce(t->c, b)->error_code) == 0);
}

static inline void ledger_decide(struct test_transactor *t, bool commit)
{
    CHECK(txn_end(t, commit) == 0);
    for (uint64_t i = 0; i < ledger.end; i++) {
        if (ledger.open[i] == t) {
            ledger.open[i] = NULL;
            ledger.aborted[i] = !commit;
        }
    }
}

static inline uint64_t ledger_stable_offset(void)
{
    uint64_t offset = 0;
    while (offset < ledger.end && ledger.open[offset] == NULL) {
        offset++;
    }
    return max_u64(offset, ledger.first);
}

/* Moves a reader's position, which may pass only aborted records (X7). */
static inline void ledger_skip(uint64_t *position, uint64_t to)
{
    CHECK(*position <= to && to <= ledger_stable_offset());
    for (; *position < to; ++*position) {
        CHECK(ledger.aborted[*position]);
    }
}

/* Moves a reader's position past a record that it has received (X6). */
static inline void ledger_receive(uint64_t *position, uint64_t offset)
{
    ledger_skip(position, offset);
    CHECK(offset < ledger_stable_offset() && !ledger.aborted[offset]);
    ++*position;
}

/* ---- Kafka ---- */

static inline struct kafka_fetch_request *committed_request(struct kafka_client *c, uint64_t offset,
                                                            int wait_ms)
{
    struct kafka_fetch_request *q = fetch_request(c, 1, wait_ms);
    q->isolation_level = 1;
    q->topics->partitions->fetch_offset = (int64_t)offset;
    return q;
}

static inline struct fetched receive_response(uint64_t *position,
                                              const struct kafka_fetch_response *r)
{
    CHECK(r != NULL && r->n_responses == 1);
    const struct kafka_fetch_response_partition_data *p = r->responses->partitions;
    struct fetched f = {.end = p->high_watermark, .next = -1};
    CHECK(p->error_code == 0 && p->n_aborted_transactions <= 0);
    for (struct cursor in = {.p = p->records.data, .left = p->records.len}; in.left > 0;) {
        decode_fetched_batch(&in, &f);
    }
    for (size_t i = 0; i < f.n; i++) {
        CHECK(f.records[i].timestamp_ms == TIME_BASE + f.records[i].offset);
        ledger_receive(position, (uint64_t)f.records[i].offset);
    }
    ledger_skip(position, f.next >= 0 ? (uint64_t)f.next : *position);
    CHECK(f.next <= p->last_stable_offset && p->last_stable_offset <= f.end);
    return f;
}

static inline int64_t committed_offset_for(struct kafka_client *c, int64_t timestamp)
{
    struct kafka_list_offsets_request *q = KAFKA_NEW(c, list_offsets_request);
    q->isolation_level = 1;
    KAFKA_ARRAY(c, q, topics, 1)->name = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 1)->timestamp = timestamp;
    const struct kafka_list_offsets_response *r = KAFKA_CALL(c, 7, q);
    CHECK(r->topics->partitions->error_code == 0);
    return r->topics->partitions->offset;
}

/* Every response before the stable offset must move the consumer. */
static inline void check_kafka_reader(struct world *w, unsigned node, int version)
{
    struct kafka_client *c = kafka_dial(w, node);
    const struct kafka_fetch_response *r;
    uint64_t position = ledger.first, stable = ledger_stable_offset();
    do {
        r = KAFKA_CALL(c, version, committed_request(c, position, 0));
        CHECK(r->responses->partitions->high_watermark == (int64_t)ledger.end);
    } while (receive_response(&position, r).next >= 0);
    CHECK(position == stable && r->responses->partitions->last_stable_offset == (int64_t)stable);
    CHECK(committed_offset_for(c, LATEST) == (int64_t)stable);
    CHECK(offset_for(c, 0, LATEST) == (int64_t)ledger.end);
}

/* ---- the native protocol ---- */

static inline Sluice__Fetch native_request(struct world *w, uint64_t offset)
{
    Sluice__Fetch m = SLUICE__FETCH__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    m.offset = offset;
    m.accepts = SPARSE;
    return m;
}

static inline const Sluice__FetchReply *unpack_fetch_reply(const struct got *g)
{
    CHECK(decode(g).code == 0);
    return sluice__fetch_reply__unpack(NULL, g->len, g->message);
}

static inline void receive_batches(uint64_t *position, uint64_t base, const struct got *g)
{
    void *scratch = NULL;
    size_t size = 0;
    bool after_gap = false;
    for (size_t at = 0; at < g->payload_len; at += get_u32(g->payload + at + 4)) {
        struct batch_reader reader;
        const struct batch_header *h = &reader.header;
        const uint8_t *batch = g->payload + at;
        CHECK(batch_reader_open(&reader, batch, get_u32(batch + 4), &scratch, &size, NULL) == 0);
        CHECK(at == 0 ? base + h->first_offset <= *position : base + h->first_offset == *position);
        CHECK(h->record_count > 0 || !after_gap);
        after_gap = h->record_count == 0;
        for (struct batch_record r; batch_reader_next(&reader, &r) == 1;) {
            if (base + r.offset >= *position) {
                ledger_receive(position, base + r.offset);
            }
        }
        ledger_skip(position, base + batch_header_end(h));
    }
}

/* Reads a shard from the position as far as possible. Returns true if it has ended. */
typedef bool (*shard_read_fn)(struct world *w, unsigned node, const struct map_shard *shard,
                              uint64_t *position);

static inline bool read_by_fetch(struct world *w, unsigned node, const struct map_shard *shard,
                                 uint64_t *position)
{
    for (;;) {
        Sluice__Fetch m = native_request(w, *position - shard->base);
        m.shard = shard->shard;
        m.max_records = 2 * node;
        const struct got *g = ask(w, node, FRAME_FETCH, &m);
        const Sluice__FetchReply *reply = unpack_fetch_reply(g);
        receive_batches(position, shard->base, g);
        CHECK(*position == shard->base + reply->next_offset);
        if (g->payload_len == 0 || reply->closed) {
            CHECK(reply->end_offset == reply->next_offset && reply->millis_behind == 0);
            return reply->closed;
        }
    }
}

/* ---- Kinesis ---- */

/* Checks the records in a response or a stream of events. Returns true if the shard has ended. */
static inline bool receive_json(uint64_t *position, uint64_t base, const char *text, size_t len)
{
    static const char key[] = "\"SequenceNumber\":\"";
    for (const char *p = text; (p = memmem(p, len - (size_t)(p - text), key, strlen(key))); p++) {
        char number[TOKEN_MAX];
        struct seqno q;
        member(p, "SequenceNumber", number);
        CHECK(seqno_parse(number, &q));
        ledger_receive(position, base + q.offset);
    }
    return memmem(text, len, "ChildShards", strlen("ChildShards")) != NULL;
}

/* `type` is JSON, and may include further members. */
static inline void open_iterator(struct world *w, uint32_t shard, const char *type,
                                 char iterator[TOKEN_MAX])
{
    char body[BODY_MAX];
    snprintf(body, sizeof body,
             "{\"StreamName\":\"s\",\"ShardId\":\"%u\",\"ShardIteratorType\":%s}", shard, type);
    member(call(w, 200, "GetShardIterator", body), "ShardIterator", iterator);
}

/* Advances the iterator, unless the shard has ended. */
static inline const char *get_records(struct world *w, unsigned node, char iterator[TOKEN_MAX],
                                      unsigned limit)
{
    char body[BODY_MAX];
    snprintf(body, sizeof body, "{\"ShardIterator\":\"%s\",\"Limit\":%u}", iterator, limit);
    const char *response = call_at(w, node, 200, "GetRecords", body);
    if (strstr(response, "ChildShards") == NULL) {
        member(response, "NextShardIterator", iterator);
    }
    return response;
}

static inline bool read_by_iterator(struct world *w, unsigned node, const struct map_shard *shard,
                                    uint64_t *position)
{
    char iterator[TOKEN_MAX];
    open_iterator(w, shard->shard, "\"TRIM_HORIZON\"", iterator);
    for (unsigned i = 0;; i++) {
        const char *response = get_records(w, node, iterator, 1 + 4 * node);
        bool ended = receive_json(position, shard->base, response, strlen(response));
        CHECK(i < RETRIES_MAX);
        if (ended || strstr(response, "\"MillisBehindLatest\":0") != NULL) {
            return ended;
        }
    }
}

static inline struct call *subscribe_to_shard(struct world *w, unsigned node, uint32_t shard,
                                              const char *type)
{
    char body[BODY_MAX], arn[TOKEN_MAX];
    snprintf(body, sizeof body,
             "{\"StreamARN\":\"arn:aws:kinesis:us-east-1:000000000000:stream/s\","
             "\"ConsumerName\":\"c%u\"}",
             ledger.consumers++);
    member(call(w, 200, "RegisterStreamConsumer", body), "ConsumerARN", arn);
    run_ms(w, SETTLE_MS);
    snprintf(body, sizeof body,
             "{\"ConsumerARN\":\"%s\",\"ShardId\":\"%u\",\"StartingPosition\":{\"Type\":\"%s\"}}",
             arn, shard, type);
    struct call *events = call_begin(w, node, "SubscribeToShard", body);
    run_ms(w, 2000);
    CHECK(strstr(events->answer, " 200 ") != NULL);
    return events;
}

static inline bool read_by_push(struct world *w, unsigned node, const struct map_shard *shard,
                                uint64_t *position)
{
    const struct call *events = subscribe_to_shard(w, node, shard->shard, "TRIM_HORIZON");
    return receive_json(position, shard->base, events->answer, events->n);
}

/* ---- all readers ---- */

/* A shard must end exactly if it is closed and all its records are decided. */
static inline void check_shard_reader(struct world *w, unsigned node, shard_read_fn read)
{
    uint64_t position = ledger.first, stable = ledger_stable_offset();
    bool ended = true;
    for (unsigned i = 0; ended; i++) {
        const struct map_shard shard = *current_stream(w)->partitions->shards[i];
        ended = read(w, node, &shard, &position);
        CHECK(ended == (shard.ended && shard.base + shard.ended_offset <= stable));
    }
    ledger_skip(&position, stable);
}

static inline void check_all_readers(struct world *w)
{
    enum { KAFKAJS_VERSION = 11 };
    run_ms(w, SETTLE_MS);
    for (unsigned node = 0; node < w->first; node++) {
        check_kafka_reader(w, node, node == 1 ? KAFKAJS_VERSION : FETCH_VERSION);
        check_shard_reader(w, node, read_by_fetch);
        check_shard_reader(w, node, read_by_iterator);
    }
    check_shard_reader(w, 0, read_by_push);
}

#endif
