/* Native reads of the compacted stream "s", checked against the model of all that was written. */
#ifndef KAFKA_LIVE_FIXTURE_H
#define KAFKA_LIVE_FIXTURE_H

#include "tests/unit/server/kafka/kafka_compaction_fixture.h"

enum { SPARSE = BATCH_ACCEPTS_SPARSE };
#define KIND(name) SLUICE__POSITION__KIND__##name

struct shard_reader {
    uint32_t shard, accepts, max_records, max_bytes;
    bool from_horizon;
    struct table_reader *table; /* of the shard's partition */
    uint64_t offset, skipped;
    const Sluice__FetchReply *reply; /* the last one */
    uint64_t arrival_ms[OFFSETS_MAX];
};

static inline struct shard_reader *new_reader(uint32_t shard, uint32_t accepts)
{
    struct shard_reader *r = xcalloc(1, sizeof *r);
    r->shard = shard;
    r->accepts = accepts;
    r->table = xcalloc(1, sizeof *r->table);
    return r;
}

static inline struct client *dial_with_extras(struct world *w, unsigned node)
{
    Sluice__Hello hello = SLUICE__HELLO__INIT;
    const struct got *reply;
    hello.version_min = hello.version_max = 1;
    hello.extras = true;
    return dial_as(w, node, &hello, &reply);
}

/* Checks that the batches continue at r->offset without a hole, and applies their records. */
static inline void apply_batches(struct world *w, struct shard_reader *r, const struct got *g)
{
    const struct map_shard *shard = cluster_map_shard(current_stream(w), r->shard);
    const struct model_partition *m = &model[shard->partition];
    void *scratch = NULL;
    size_t size = 0;
    for (size_t at = 0; at < g->payload_len; at += get_u32(g->payload + at + 4)) {
        const uint8_t *batch = g->payload + at;
        struct batch_reader reader;
        struct batch_extras_reader extras;
        CHECK(batch_reader_open(&reader, batch, get_u32(batch + 4), &scratch, &size, NULL) == 0);
        const struct batch_header *h = &reader.header;
        CHECK(h->shard == r->shard && memcmp(h->stream_id, w->stream_id, 16) == 0);
        CHECK(at == 0 ? h->first_offset <= r->offset : h->first_offset == r->offset);
        CHECK(batch_header_end(h) > r->offset && (r->accepts != 0 || h->flags != BATCH_SPARSE));
        batch_extras_open(&extras, h, batch);
        struct batch_record record;
        struct batch_extras x;
        while (batch_reader_next(&reader, &record) == 1) {
            int64_t offset = (int64_t)(shard->base + record.offset);
            CHECK(batch_extras_next(&extras, &x) && offset < m->n);
            CHECK(x.timestamp_ms == TIME_BASE + offset);
            CHECK(x.null_value == m->records[offset].tombstone);
            CHECK(x.null_value || record.data[record.data_len - 1] == (uint8_t)offset);
            if (record.offset >= r->offset) {
                r->table->table[m->records[offset].key] = x.null_value ? 0 : offset + 1;
                r->table->records++;
                r->arrival_ms[record.offset] = h->time_ms;
            }
        }
        r->offset = batch_header_end(h);
    }
    free(scratch);
}

static inline uint64_t send_fetch(struct client *c, const struct shard_reader *r)
{
    Sluice__Fetch m = SLUICE__FETCH__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof c->w->stream_id, c->w->stream_id};
    m.shard = r->shard;
    m.offset = r->offset;
    m.accepts = r->accepts;
    m.max_records = r->max_records;
    m.max_bytes = r->max_bytes;
    m.from_horizon = r->from_horizon;
    m.previous_ms = r->reply != NULL ? r->reply->previous_ms : 0;
    return client_send(c, FRAME_FETCH, &m, NULL, 0);
}

/* Returns the code of one fetch at the node. */
static inline int fetch_shard(struct world *w, unsigned node, struct shard_reader *r)
{
    struct client *c = dial_with_extras(w, node);
    const struct got *g = client_await(c, send_fetch(c, r), 20000);
    env_conn_close(&c->conn);
    CHECK(g != NULL);
    if (g->kind == FRAME_ERROR) {
        return decode(g).code;
    }
    r->reply = sluice__fetch_reply__unpack(NULL, g->len, g->message);
    if (r->reply->first_offset > r->offset) {
        CHECK(r->from_horizon);
        r->skipped += r->reply->first_offset - r->offset;
        r->offset = r->reply->first_offset;
    }
    apply_batches(w, r, g);
    CHECK(r->offset == r->reply->next_offset);
    return 0;
}

/* Like fetch_shard(), but only a temporary failure is allowed. */
static inline void try_fetch(struct world *w, unsigned node, struct shard_reader *r)
{
    int code = fetch_shard(w, node, r);
    CHECK(code == 0 || sluice_error_retry(code) != SLUICE_RETRY_NEVER);
    run_ms(w, code == 0 ? 0 : 100);
}

/* Reads to the shard's end, and returns the number of records in the reader's table. */
static inline int64_t read_shard(struct world *w, unsigned node, struct shard_reader *r)
{
    const struct map_shard *shard = cluster_map_shard(current_stream(w), r->shard);
    uint64_t end =
        shard->ended ? shard->ended_offset : (uint64_t)model[shard->partition].n - shard->base;
    for (unsigned i = 0; r->offset < end; i++) {
        CHECK(i < RETRIES_MAX);
        try_fetch(w, node, r);
    }
    return r->table->records;
}

static inline bool has_table(const struct shard_reader *r, int partition)
{
    return memcmp(r->table->table, model[partition].table, sizeof r->table->table) == 0;
}

/* `value` is an offset or a time. The nodes are tried in turn until one succeeds. */
static inline const Sluice__PositionReply *find_position(struct world *w, uint32_t shard,
                                                         Sluice__Position__Kind kind,
                                                         uint64_t value, uint32_t accepts)
{
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    m.shard = shard;
    m.kind = kind;
    m.offset = m.time_ms = value;
    m.accepts = accepts;
    for (unsigned i = 0;; i++, run_ms(w, 20)) {
        const struct got *g = ask(w, i % w->first, FRAME_POSITION, &m);
        CHECK(i < RETRIES_MAX && g != NULL);
        if (g->kind != FRAME_ERROR) {
            return sluice__position_reply__unpack(NULL, g->len, g->message);
        }
    }
}

static inline uint64_t records_from(const Sluice__PositionReply *p)
{
    return p->end_offset - p->offset - p->absent;
}

/* Waits until compaction has taken all records from the shard's log. */
static inline void await_empty_log(struct world *w, uint32_t shard)
{
    for (unsigned i = 0;; i++, run_ms(w, 1000)) {
        const Sluice__PositionReply *p = find_position(w, shard, KIND(LATEST), 0, 0);
        CHECK(i < 60);
        if (p->first_offset == p->end_offset) {
            run_ms(w, 500);
            return;
        }
    }
}

#endif
