/* kafka_shard_fixture.h: sends batches with extras and Kafka's sequences straight to the shards of
 * the stream "s", without the Kafka front. */
#ifndef KAFKA_SHARD_FIXTURE_H
#define KAFKA_SHARD_FIXTURE_H

#include "tests/unit/server/cluster/server_backup_fixture.h"

#include "proto/batch_extras.h"
#include "server/state/map/map_partitions.h"

/* A batch of RECORDS records. */
struct extended_put {
    uint32_t shard, producer, sequence; /* producer 0: not idempotent */
    int64_t timestamps_ms[RECORDS];     /* 0: none */
    uint32_t bytes;                     /* of each record's data */
    struct hash128 hash;
};

static inline uint64_t send_extended(struct client *c, const struct extended_put *p)
{
    struct batch_builder b;
    batch_builder_init(&b);
    uint8_t *data = xcalloc(1, p->bytes + 1), producer[16] = {0};
    const struct batch_record r = {.key = (const uint8_t *)BATCH_NO_KEY,
                                   .key_len = 1,
                                   .data = data,
                                   .data_len = p->bytes,
                                   .has_hash = true,
                                   .hash = p->hash};
    for (unsigned i = 0; i < RECORDS; i++) {
        struct batch_extras x = {.has_timestamp = p->timestamps_ms[i] != 0,
                                 .timestamp_ms = p->timestamps_ms[i]};
        CHECK(batch_builder_add_extras(&b, &r, &x) == 0);
    }
    put_u32(producer, p->producer);
    struct batch_identity id = {.stream_id = c->w->stream_id,
                                .shard = p->shard,
                                .producer_id = producer,
                                .producer_sequence = p->sequence,
                                .flags = p->producer != 0 ? BATCH_KAFKA_SEQUENCE : 0};
    void *batch;
    size_t n;
    CHECK(batch_builder_finish(&b, &id, false, &batch, &n) == 0);
    Sluice__Put m = SLUICE__PUT__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = 16, .data = c->w->stream_id};
    m.shard = p->shard;
    uint64_t correlation = client_send(c, FRAME_PUT, &m, batch, (uint32_t)n);
    batch_builder_deinit(&b);
    free(batch);
    free(data);
    return correlation;
}

/* Sends the batch to the leader of w->group, and returns the reply. */
static inline struct answer put_extended(struct world *w, const struct extended_put *p)
{
    struct client *c = dial(w, await_leader(w, NO_NODE));
    struct answer a = decode(client_await(c, send_extended(c, p), 5000));
    env_conn_close(&c->conn);
    return a;
}

static inline void await_active_stream(struct world *w)
{
    unsigned rounds = 0;
    do {
        CHECK(rounds++ < 100);
        run_ms(w, 500);
    } while (current_stream(w)->status != STREAM_ACTIVE);
}

/* Splits the shard, or merges it with `adjacent` unless that is NO_SHARD. It does not wait. */
static inline void begin_reshard(struct world *w, uint32_t shard, uint32_t adjacent)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.force = true; /* the stream may be compacted */
    m.name = (char *)"s";
    m.kind = adjacent == NO_SHARD ? SLUICE__STREAM_RESHARD__KIND__SPLIT
                                  : SLUICE__STREAM_RESHARD__KIND__MERGE;
    m.shard = shard;
    m.adjacent = adjacent == NO_SHARD ? 0 : adjacent;
    client_send(dial(w, any_node(w)), FRAME_STREAM_RESHARD, &m, NULL, 0);
}

static inline void reshard(struct world *w, uint32_t shard, uint32_t adjacent)
{
    begin_reshard(w, shard, adjacent);
    await_active_stream(w);
    CHECK(cluster_map_shard(current_stream(w), shard)->ended);
}

#endif
