/* sluice-budget-features: Kafka's protocol and a tiered stream on three simulated nodes, for
 * callgrind. The turns of all nodes count, and those of the client do not. Like sluice-budget, it
 * dumps each phase and prints "phase NAME RECORDS". */
#include "tests/unit/server/kafka/kafka_session_fixture.h"

#include <valgrind/callgrind.h>

enum {
    LARGE_BYTES = 1024,
    SMALL_BYTES = 100,
    BATCH_RECORDS = 512,
    PHASE_RECORDS = 8192,
    TIERED_RECORDS = 18432, /* more than one extent of the default size */
    QUIET_FETCHES = 40,     /* of 500 ms, so that every long poll is renewed */
    BUSY_FETCHES = 600,     /* spread the node's periodic work evenly */
    FULL_FETCHES = 40,
    GROUPS = 5,
    TIMEOUT_MS = 60000
};

static bool counting, has_fast_hours;

static void toggle_for_nodes(void *world, struct sim_host *host, bool begins)
{
    (void)begins;
    if (counting && host != ((struct world *)world)->clients) {
        CALLGRIND_TOGGLE_COLLECT;
    }
}

static void begin_phase(void)
{
    CALLGRIND_ZERO_STATS;
    counting = true;
}

static void end_phase(const char *name, uint64_t records)
{
    counting = false;
    CALLGRIND_DUMP_STATS_AT(name);
    printf("phase %s %llu\n", name, (unsigned long long)records);
}

static void tune_node(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->segment_first = s->segment_max = 16 << 20;
    s->cache = 1 << 20; /* so that fetches read from the disk */
    s->time_scale = has_fast_hours ? 3600000 / HOUR_MS : s->time_scale;
    if (tier.store == NULL) {
        tier.store = object_sim_new(tier.world->sim, tier.world->seed);
    }
    s->test_store_open = object_sim_open;
    s->test_store_arg = object_sim_client(tier.store, node);
}

static struct kafka_client *start_cluster(struct world *w)
{
    *w = (struct world){.seed = 1, .tune = tune_node, .turn = toggle_for_nodes};
    tier.world = w;
    tier.store = NULL;
    return open_topic(w, 3);
}

/* Returns a batch whose values do not compress. */
static struct test_batch create_batch(size_t record_bytes)
{
    struct test_batch batch = {0};
    while (batch.count < BATCH_RECORDS) {
        uint8_t value[LARGE_BYTES];
        char key[16];
        for (size_t i = 0; i < record_bytes; i++) {
            value[i] = (uint8_t)random();
        }
        snprintf(key, sizeof key, "key-%u", batch.count);
        add_record(&batch, batch.count, fields_of(key, value, record_bytes));
    }
    return batch;
}

static void produce_records(struct kafka_client *c, struct test_batch batch, unsigned records)
{
    for (unsigned n = 0; n < records; n += batch.count) {
        write_to(c, 0, batch);
    }
}

static void count_kafka(struct kafka_client *c, size_t record_bytes, const char *produce_phase,
                        const char *fetch_phase)
{
    const struct test_batch batch = create_batch(record_bytes);
    int64_t first = produce(c, batch)->base_offset + batch.count; /* also a warm-up */
    begin_phase();
    produce_records(c, batch, PHASE_RECORDS);
    CHECK(await_agreement(c->w, TIMEOUT_MS));
    end_phase(produce_phase, PHASE_RECORDS);

    begin_phase();
    for (int64_t offset = first; offset < first + PHASE_RECORDS;) {
        const struct fetched f = fetch_at(c, 0, offset);
        CHECK(f.error == 0 && f.next > offset);
        offset = f.next;
    }
    end_phase(fetch_phase, PHASE_RECORDS);
}

static struct kafka_client *connect_consumer(struct world *w)
{
    const struct kafka_api_versions_request hello = {.client_software_name = "librdkafka",
                                                     .client_software_version = "2"};
    struct kafka_client *reader = kafka_dial(w, 0);
    KAFKA_CALL(reader, 3, &hello);
    return reader;
}

/* Each batch arrives between two requests, while the connections have long polls. */
static void count_following(struct kafka_client *c, struct test_batch batch, unsigned n_readers,
                            const char *phase)
{
    struct kafka_client *readers[GROUPS] = {connect_consumer(c->w)};
    for (unsigned i = 1; i < n_readers; i++) {
        readers[i] = connect_consumer(c->w);
    }
    struct kafka_fetch_request *q = fetch_request(readers[0], 1, 10);
    int64_t *offset = &q->topics->partitions->fetch_offset;
    *offset = produce(c, batch)->base_offset + batch.count;
    begin_phase();
    for (unsigned n = 0; n < PHASE_RECORDS; n += batch.count, *offset += batch.count) {
        for (unsigned i = 0; i < n_readers; i++) {
            KAFKA_CALL(readers[i], FETCH_VERSION, q);
        }
        write_to(c, 0, batch);
        CHECK(await_agreement(c->w, TIMEOUT_MS));
        run_ms(c->w, 10);
        for (unsigned i = 0; i < n_readers; i++) {
            const struct kafka_fetch_response *r = KAFKA_CALL(readers[i], FETCH_VERSION, q);
            CHECK(r->responses->partitions->records.len > 0);
        }
    }
    end_phase(phase, PHASE_RECORDS);
}

static void count_tiering(struct kafka_client *c)
{
    struct world *w = c->w;
    set_retention(w, RETENTION_HOURS);
    produce_records(c, create_batch(LARGE_BYTES), TIERED_RECORDS);
    CHECK(await_agreement(w, TIMEOUT_MS));
    const struct shard_manifest *manifest = &leading_shard(w)->state.manifest;
    begin_phase();
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__SET);
    for (unsigned ms = 0; manifest->stored < TIERED_RECORDS; ms++) {
        CHECK(ms < TIMEOUT_MS);
        run_ms(w, 1);
    }
    end_phase("tier-upload", TIERED_RECORDS);

    await_released(w, TIERED_RECORDS);
    struct client *reader = dial(w, await_leader(w, NO_NODE));
    uint64_t downloaded = object_sim_stats(tier.store)->get_bytes;
    begin_phase();
    for (uint64_t offset = 0; offset < TIERED_RECORDS;) {
        const struct answer reply = fetch(reader, offset, 0);
        CHECK(reply.code == 0 && reply.next > offset);
        offset = reply.next;
    }
    end_phase("tier-read", TIERED_RECORDS);
    CHECK(object_sim_stats(tier.store)->get_bytes - downloaded > TIERED_RECORDS * LARGE_BYTES);
}

/* Counts per Fetch, including the node's idle work and, if a partition is busy, one put. */
static void count_fetches(struct session_consumer *s, const char *phase, unsigned fetches,
                          bool busy)
{
    struct kafka_client *writer = kafka_dial(s->client->w, 0);
    session_poll(s);
    begin_phase();
    for (unsigned i = 0; i < fetches; i++) {
        int32_t id = KAFKA_SEND(s->client, FETCH_VERSION, s->next);
        if (busy) {
            write_to(writer, 0, numbered(i, 1));
        }
        CHECK(session_receive(s, kafka_await(s->client, id, TIMEOUT_MS)) ==
              (s->sessionless ? s->n_partitions : busy));
    }
    end_phase(phase, fetches);
}

/* One node and one consumer of 1,000 partitions. */
static void count_sessions(struct world *w)
{
    CALLGRIND_STOP_INSTRUMENTATION;
    *w = (struct world){.seed = 1, .turn = toggle_for_nodes};
    kafka_world_open(w, 1);
    create_shards(w, 0, "s", SESSION_PARTITIONS_MAX, 1);
    run_ms(w, 5000);
    struct session_consumer *s = session_open(kafka_dial(w, 0), SESSION_PARTITIONS_MAX);
    CALLGRIND_START_INSTRUMENTATION;
    count_fetches(s, "kafka-session-busy", BUSY_FETCHES, true);
    count_fetches(s, "kafka-session-quiet", QUIET_FETCHES, false);
    s->sessionless = true;
    session_restart(s);
    count_fetches(s, "kafka-full-busy", FULL_FETCHES, true);
}

int main(void)
{
    static struct world kafka, tiered, followed, wide;
    struct kafka_client *c = start_cluster(&kafka);
    announce_reader(c);
    CALLGRIND_START_INSTRUMENTATION;
    count_kafka(c, LARGE_BYTES, "kafka-put-1k", "kafka-read-1k");
    count_kafka(c, SMALL_BYTES, "kafka-put-100", "kafka-read-100");
    has_fast_hours = true; /* its frequent read notices would have discarded reads ahead above */
    count_tiering(start_cluster(&tiered));
    c = start_cluster(&followed);
    struct test_batch batch = create_batch(LARGE_BYTES);
    count_following(c, batch, 1, "kafka-follow-1k");
    batch.zstd = true;
    count_following(c, batch, 1, "kafka-follow-zstd");
    count_following(c, batch, GROUPS, "kafka-groups-zstd");
    batch.zstd = false;
    count_following(c, batch, GROUPS, "kafka-groups-1k");
    count_sessions(&wide);
    return 0;
}
