/* K1: partitions and offsets through reshards, crashes and a restore. SEEDS=n runs more seeds. */
#include "kafka_produce_fixture.h"
#include "kafka_shard_fixture.h"

#include "server/lane/leader_hints.h"

enum { ROUNDS = 12, WRITES_PER_ROUND = 50, WRITES = ROUNDS * WRITES_PER_ROUND };

static unsigned draw(struct world *w, unsigned below)
{
    uint32_t random;
    env_random(w->env, &random, sizeof random);
    return random % below;
}

/* ---- reshards and crashes ---- */

struct partition_write {
    struct kafka_client *client;
    int32_t correlation, partition;
};

/* The record's timestamp and value are its id. */
static struct partition_write send_record(struct kafka_client *c, int64_t id)
{
    struct test_batch b = {.partition = (int32_t)draw(c->w, current_stream(c->w)->n_partitions)};
    add_record(&b, id, fields_of("key", &id, sizeof id));
    return (struct partition_write){c, send_batch(c, b), b.partition};
}

static void write_during_reshard(struct world *w, struct partition_write *writes, int64_t first_id)
{
    struct kafka_client *clients[] = {kafka_dial(w, 0), kafka_dial(w, 1), kafka_dial(w, 2)};
    const struct map_stream *s = current_stream(w);
    unsigned at = draw(w, s->n_open), victim = draw(w, 3), moment = draw(w, 2 * WRITES_PER_ROUND);
    bool merge = at + 1 < s->n_open && draw(w, 3) > 0;
    begin_reshard(w, s->open[at]->shard, merge ? s->open[at + 1]->shard : NO_SHARD);
    for (unsigned i = 0; i < WRITES_PER_ROUND; i++) {
        writes[first_id + i] = send_record(clients[draw(w, 3)], first_id + i);
        run_ms(w, draw(w, 30));
        if (i == moment) {
            node_down(w, victim, SIM_CRASH_POWER);
        }
    }
    if (w->nodes[victim].node == NULL) {
        node_up(w, victim);
    }
    run_ms(w, 3000);
}

/* Reads a shard natively. Its records must be the log's, from *next on. */
static void compare_shard(struct client *c, uint32_t shard, const struct test_log *log,
                          int64_t *next)
{
    Sluice__Fetch m = SLUICE__FETCH__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof c->w->stream_id, c->w->stream_id};
    m.shard = shard;
    void *scratch = NULL;
    size_t scratch_size = 0;
    const struct got *g;
    do {
        g = client_await(c, client_send(c, FRAME_FETCH, &m, NULL, 0), 5000);
        CHECK(decode(g).code == 0);
        for (size_t at = 0; at < g->payload_len; at += get_u32(g->payload + at + 4), m.offset++) {
            struct batch_reader reader;
            struct batch_record record;
            CHECK(batch_reader_open(&reader, g->payload + at, get_u32(g->payload + at + 4),
                                    &scratch, &scratch_size, NULL) == 0);
            CHECK(batch_reader_next(&reader, &record) == 1 && *next < log->n);
            CHECK((int64_t)get_u64(record.data) == log->records[(*next)++].timestamp_ms);
        }
    } while (g->payload_len > 0);
    free(scratch);
}

/* Returns the number of the partition's acknowledged writes. */
static unsigned check_partition(struct world *w, int32_t partition,
                                const struct partition_write *writes)
{
    const struct test_log log = read_log(kafka_dial(w, draw(w, 3)), partition);
    struct client *native = dial(w, draw(w, 3));
    int64_t next = 0;
    for (unsigned i = 0; i < current_stream(w)->partitions[partition].n_shards; i++) {
        compare_shard(native, current_stream(w)->partitions[partition].shards[i]->shard, &log,
                      &next);
    }
    CHECK(next == log.n);
    unsigned acknowledged = 0;
    for (int64_t id = 0; id < WRITES; id++) {
        const struct partition_write *x = &writes[id];
        if (x->partition == partition && kafka_await(x->client, x->correlation, 0) != NULL) {
            int64_t offset = outcome(x->client, x->correlation)->base_offset;
            CHECK(offset == -1 ||
                  (offset >= 0 && offset < log.n && log.records[offset].timestamp_ms == id));
            acknowledged += offset != -1;
        }
    }
    return acknowledged;
}

static void readers_agree(struct world *w)
{
    static struct partition_write writes[WRITES];
    open_topic(w, 3);
    for (int64_t id = 0; id < WRITES; id += WRITES_PER_ROUND) {
        write_during_reshard(w, writes, id);
    }
    run_ms(w, 15000);
    unsigned acknowledged = 0;
    for (unsigned i = 0; i < current_stream(w)->n_partitions; i++) {
        acknowledged += check_partition(w, (int32_t)i, writes);
    }
    CHECK(acknowledged > WRITES / 3 && current_stream(w)->n_shards > ROUNDS);
}

static void kafka_and_native_readers_agree(void **state)
{
    (void)state;
    const char *seeds = getenv("SEEDS");
    for (unsigned seed = 1; seed <= (seeds != NULL ? strtoul(seeds, NULL, 10) : 3); seed++) {
        if (!story_holds(readers_agree, seed)) {
            fail_msg("seed %u", seed);
        }
    }
}

/* ---- what the controller does for the front ---- */

/* Retries as a client would, and returns the batch's offset. */
static int64_t append(struct kafka_client *c, int32_t partition, uint32_t count)
{
    struct test_batch b = numbered(0, count);
    b.partition = partition;
    for (unsigned attempt = 0;; attempt++) {
        const struct kafka_produce_response_partition *p = produce(c, b);
        if (p->error_code == 0) {
            return p->base_offset;
        }
        CHECK(p->error_code == KAFKA_E_NOT_LEADER_OR_FOLLOWER && attempt < 100);
        run_ms(c->w, 100);
    }
}

STORY(a_write_continues_only_its_idle_partition)
{
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", 3, 3);
    struct kafka_client *c = kafka_dial(w, 1);
    CHECK(append(c, 2, 5) == 0);
    reshard(w, 1, 2);
    reshard(w, 0, 3);
    CHECK(append(c, 2, 1) == 5);
    run_ms(w, 5000);
    const struct map_stream *s = current_stream(w);
    CHECK(s->n_partitions == 3 && s->n_open == 2 && map_partition_is_idle(&s->partitions[1]));
}

static void kafka_with_store(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    kafka_on(s, node);
}

/* An hour lasts HOUR_MS. */
static struct kafka_client *open_fast_topic(struct world *w)
{
    tier.world = w;
    w->tune = kafka_with_store;
    return open_topic(w, 3);
}

/* Makes the stream on-demand, and returns the result. */
static int set_capacity(struct world *w, uint32_t warm_mibps, uint32_t max_shards)
{
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.mode = SLUICE__STREAM_UPDATE__MODE__ON_DEMAND;
    m.warm = m.set_max_shards = true;
    m.warm_mibps = warm_mibps;
    m.max_shards = max_shards;
    return request_code(dial(w, 0), FRAME_STREAM_UPDATE, &m);
}

static struct test_batch without_keys(uint32_t count)
{
    struct test_batch b = {0};
    struct kafka_bytes fields = fields_of(NULL, "value", 5);
    while (b.count < count) {
        add_record(&b, 0, fields);
    }
    return b;
}

STORY(scaling_pauses_while_a_keyed_write_is_retained)
{
    open_fast_topic(w);
    struct kafka_client *c = kafka_dial(w, (controller_leader(w) + 1) % 3);
    struct test_batch mixed = without_keys(1);
    add_record(&mixed, 0, fields_of("", "value", 5));
    add_record(&mixed, 0, fields_of(NULL, "value", 5));
    CHECK(produce(c, without_keys(1))->error_code == 0 && produce(c, mixed)->error_code == 0);
    run_ms(w, 100);
    CHECK(set_capacity(w, 8, 0) == SLUICE_E_INVALID && !current_stream(w)->on_demand);
    CHECK(set_capacity(w, 1, 0) == 0);
    for (unsigned i = 0; i < 3; i++) {
        run_ms(w, HOUR_MS / 2);
        append(c, 0, 1);
    }
    run_ms(w, 100);
    node_down(w, controller_leader(w), SIM_CRASH_KILL);
    run_ms(w, 25 * HOUR_MS - 200);
    CHECK(current_stream(w)->n_open == 1 && current_stream(w)->n_reshards == 0);
    run_ms(w, 3 * HOUR_MS);
    CHECK(current_stream(w)->n_open == 4);
}

STORY(accepted_warm_throughput_arrives_during_a_pause)
{
    struct kafka_client *c = open_topic(w, 3);
    CHECK(set_capacity(w, 0, 0) == 0);
    run_ms(w, 40000);
    CHECK(set_capacity(w, 8, 8) == 0);
    append(c, 0, 1);
    run_ms(w, 100);
    unsigned leader = controller_leader(w);
    node_down(w, leader, SIM_CRASH_KILL);
    node_up(w, leader);
    run_ms(w, 15000);
    CHECK(current_stream(w)->n_open == 8);
    Sluice__StreamReshard above_maximum = SLUICE__STREAM_RESHARD__INIT;
    above_maximum.name = (char *)"s";
    above_maximum.kind = SLUICE__STREAM_RESHARD__KIND__PARTITIONS;
    above_maximum.target = 9;
    CHECK(request_code(dial(w, 0), FRAME_STREAM_RESHARD, &above_maximum) == SLUICE_E_LIMIT);
}

STORY(writes_without_keys_pause_only_merges)
{
    struct kafka_client *c = open_fast_topic(w);
    CHECK(produce(c, without_keys(1))->error_code == 0);
    for (unsigned i = 0; i < 16; i++) {
        run_ms(w, HOUR_MS / 2);
        CHECK(set_capacity(w, i < 8 ? 6 : 0, 0) == 0);
        produce(c, without_keys(1));
    }
    CHECK(current_stream(w)->n_open == 6 && set_capacity(w, 0, 5) == SLUICE_E_INVALID);
    run_ms(w, 4 * HOUR_MS);
    CHECK(current_stream(w)->n_open == 4);
}

static void kafka_with_limits(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    snprintf(s->limits, sizeof s->limits, "kinesis");
    s->shard_bytes_per_s = 250; /* 50 records of without_keys() */
    s->saved_capacity_s = 0;
}

/* The load would follow the lower child of every split. */
STORY(an_overloaded_partition_is_not_split)
{
    w->tune = kafka_with_limits;
    struct kafka_client *c = open_topic(w, 3);
    CHECK(set_capacity(w, 0, 0) == 0);
    for (uint64_t end = now_ms(w) + 60000; now_ms(w) < end;) {
        produce(c, without_keys(10));
    }
    const struct kafka_produce_response *r = kafka_await(c, c->n_sent, 0);
    CHECK(r->throttle_time_ms > 0 && current_stream(w)->n_open == 4);
}

STORY(a_throttled_idempotent_producer_learns_of_new_partitions)
{
    w->tune = kafka_with_limits;
    struct kafka_client *c = open_topic(w, 3);
    CHECK(produce(c, without_keys(50))->error_code == 0);
    CHECK(produce(c, sequenced(without_keys(50), 7, 0))->error_code == 0);
    CHECK(set_capacity(w, 0, 0) == 0);
    run_ms(w, 6000);
    unsigned refusals = 0;
    for (uint32_t i = 1; i <= 4; i++) {
        CHECK(produce(c, without_keys(50))->error_code == 0);
        int error = produce(c, sequenced(without_keys(50), 7, 50 * (i - refusals)))->error_code;
        CHECK(error == 0 || error == KAFKA_E_NOT_LEADER_OR_FOLLOWER);
        refusals += error != 0;
    }
    CHECK(refusals == 1);
}

STORY(a_pause_refuses_only_a_lower_maximum)
{
    struct kafka_client *c = open_topic(w, 3);
    CHECK(set_capacity(w, 0, 2) == 0);
    run_ms(w, 4000);
    CHECK(set_capacity(w, 0, 1) == 0);
    run_ms(w, 4000);
    append(c, 1, 1);
    run_ms(w, 2000);
    CHECK(current_stream(w)->n_open == 2 && set_capacity(w, 0, 1) == 0);
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.mode = SLUICE__STREAM_UPDATE__MODE__PROVISIONED;
    change_stream(w, FRAME_STREAM_UPDATE, &m);
    m.mode = SLUICE__STREAM_UPDATE__MODE__ON_DEMAND;
    CHECK(request_code(dial(w, 0), FRAME_STREAM_UPDATE, &m) == SLUICE_E_INVALID);
}

/* One of the four nodes has no replica. */
STORY(every_node_names_the_leader)
{
    open_topic(w, 4);
    for (unsigned round = 0; round < 4; round++) {
        unsigned old = await_leader(w, NO_NODE);
        Sluice__Transfer m = SLUICE__TRANSFER__INIT;
        m.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
        CHECK(decode(ask(w, 0, FRAME_TRANSFER, &m)).code == 0);
        unsigned now = await_leader(w, old);
        run_ms(w, 2000);
        for (unsigned i = 0; i < 4; i++) {
            const struct lane *l = w->nodes[i].node->shared.lanes[0];
            CHECK(lane_shard_leader(l, cluster_map_shard_by_group(l->map, w->group)) == now + 1);
        }
    }
}

/* ---- backup and restore ---- */

static struct kafka_client *dial_coordinator(struct world *w)
{
    struct kafka_client *c = kafka_dial(w, 0);
    const struct kafka_find_coordinator_request q = {.key = "g"};
    const struct kafka_find_coordinator_response *r;
    unsigned attempt = 0;
    do {
        r = KAFKA_CALL(c, 3, &q);
        CHECK(attempt++ < 20);
        run_ms(w, 500);
    } while (r->error_code != 0);
    return kafka_dial(w, (unsigned)r->node_id - 1);
}

static void commit_offset(struct world *w, int64_t offset)
{
    struct kafka_client *c = dial_coordinator(w);
    struct kafka_offset_commit_request *q = KAFKA_NEW(c, offset_commit_request);
    q->group_id = "g";
    KAFKA_ARRAY(c, q, topics, 1)->name = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 1)->committed_offset = offset;
    const struct kafka_offset_commit_response *r = KAFKA_CALL(c, 8, q);
    CHECK(r->topics->partitions->error_code == 0);
}

static int64_t committed_offset(struct world *w)
{
    struct kafka_client *c = dial_coordinator(w);
    struct kafka_offset_fetch_request_topic topic = {"s", &(int32_t){0}, 1};
    const struct kafka_offset_fetch_request q = {.group_id = "g", .topics = &topic, .n_topics = 1};
    const struct kafka_offset_fetch_response *r = KAFKA_CALL(c, 7, &q);
    CHECK(r->error_code == 0);
    return r->topics->partitions->committed_offset;
}

/* Returns the offset of the first batch that a fetch from partition 0 gets. */
static int64_t fetch_from(struct kafka_client *c, int64_t offset)
{
    struct kafka_fetch_request *q = KAFKA_NEW(c, fetch_request);
    q->min_bytes = 1;
    q->max_wait_ms = 1000;
    KAFKA_ARRAY(c, q, topics, 1)->topic = "s";
    KAFKA_ARRAY(c, q->topics, partitions, 1)->fetch_offset = offset;
    q->topics->partitions->partition_max_bytes = 1 << 20;
    const struct kafka_fetch_response *r = KAFKA_CALL(c, FETCH_VERSION, q);
    const struct kafka_fetch_response_partition_data *p = r->responses->partitions;
    CHECK(p->error_code == 0 && p->records.len > 0);
    return (int64_t)be64toh(get_u64(p->records.data));
}

static void set_topic_settings(struct world *w)
{
    Sluice__Tag config = SLUICE__TAG__INIT, *configs[] = {&config};
    config.key = (char *)"segment.ms";
    config.value = (char *)"1000";
    Sluice__TopicSettings topic = SLUICE__TOPIC_SETTINGS__INIT;
    topic.retention_ms = -1;
    topic.configs = configs;
    topic.n_configs = 1;
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.topic = &topic;
    m.set_max_shards = true;
    m.max_shards = 9;
    m.kafka_splits = SLUICE__KAFKA_SPLITS__KAFKA_SPLITS_AUTOMATIC;
    m.distribution = SLUICE__STREAM_UPDATE__DISTRIBUTION__KAFKA;
    change_stream(w, FRAME_STREAM_UPDATE, &m);
}

STORY(offsets_settings_and_groups_survive_a_restore)
{
    const int64_t jump = 1ll << 40;
    struct kafka_client *c = open_fast_topic(w);
    set_passphrase(w, passphrase_key);
    set_topic_settings(w);
    CHECK(append(c, 0, 5) == 0);
    reshard(w, 0, NO_SHARD);
    CHECK(append(c, 0, 3) == 5 && append(c, 1, 2) == 0);
    commit_offset(w, 5);
    await_recovery_point(w);
    set_faults(&(struct object_sim_faults){.deny = true});
    CHECK(append(c, 0, 4) == 8); /* these records and this commit are lost */
    commit_offset(w, 12);
    lose_cluster(w);
    set_faults(NULL);
    CHECK(decode(request_restore(w, false)).code == 0);
    run_ms(w, 10000);
    const struct map_stream *s = current_stream(w);
    CHECK(s->by_partition && map_stream_retention_ms(s) == RETENTION_FOREVER_MS);
    CHECK(strcmp(map_stream_config(s, "segment.ms"), "1000") == 0);
    CHECK(map_scaling_limits(s->scaling).max_shards == 9);
    CHECK(map_scaling_limits(s->scaling).ignores_readers);
    CHECK(committed_offset(w) == 5);
    c = kafka_dial(w, 2);
    CHECK(append(c, 0, 1) == jump + 8 && append(c, 1, 1) == jump + 2);
    CHECK(fetch_from(c, 0) == 0 && fetch_from(c, 5) == 5);
    CHECK(fetch_from(c, 8) == jump + 8 && fetch_from(c, 12) == jump + 8);
}

/* K12 */
STORY(native_clients_cannot_manage_the_groups_applications)
{
    open_topic(w, 1);
    commit_offset(w, 0);
    Sluice__StreamDelete drop = SLUICE__STREAM_DELETE__INIT;
    drop.name = xstrdup(cluster_map_at(w->nodes[0].node->map, 0)->name);
    CHECK(internal_stream_is(drop.name, INTERNAL_KAFKA_GROUPS));
    CHECK(decode(ask(w, 0, FRAME_STREAM_DELETE, &drop)).code == SLUICE_E_NOT_FOUND);
    Sluice__StreamCreate create = SLUICE__STREAM_CREATE__INIT;
    create.name = (char *)"@kafka:15";
    create.shards = 1;
    CHECK(decode(ask(w, 0, FRAME_STREAM_CREATE, &create)).code == SLUICE_E_NOT_FOUND);
    Sluice__StreamList list = SLUICE__STREAM_LIST__INIT;
    list.applications = true;
    const struct got *g = ask(w, 0, FRAME_STREAM_LIST, &list);
    CHECK(g->kind == FRAME_STREAM_LIST_REPLY && g->len == 0);
    CHECK(committed_offset(w) == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(kafka_and_native_readers_agree),
        cmocka_unit_test(a_write_continues_only_its_idle_partition),
        cmocka_unit_test(scaling_pauses_while_a_keyed_write_is_retained),
        cmocka_unit_test(accepted_warm_throughput_arrives_during_a_pause),
        cmocka_unit_test(writes_without_keys_pause_only_merges),
        cmocka_unit_test(an_overloaded_partition_is_not_split),
        cmocka_unit_test(a_throttled_idempotent_producer_learns_of_new_partitions),
        cmocka_unit_test(a_pause_refuses_only_a_lower_maximum),
        cmocka_unit_test(every_node_names_the_leader),
        cmocka_unit_test(offsets_settings_and_groups_survive_a_restore),
        cmocka_unit_test(native_clients_cannot_manage_the_groups_applications),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
