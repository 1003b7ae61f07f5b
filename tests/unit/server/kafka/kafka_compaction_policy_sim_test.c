/* Compaction together with retention, changes of the cleanup policy, and upgrades. */
#include "tests/unit/server/kafka/kafka_compaction_fixture.h"

#include "server/lane/node_memory.h"

enum { RETENTION_MS = 100000 };

static struct kafka_client *open_with_retention(struct world *w, const char *settings)
{
    topic_retention_ms = RETENTION_MS;
    struct kafka_client *c = open_topic(w, 3);
    configure(dial(w, 0), CLEANUP(COMPACT_DELETE), settings);
    return c;
}

/* Reads partition 0 from its start. Returns false after an error, such as that the start moved. */
static bool try_read_all(struct kafka_client *c, struct table_reader *r, int64_t *start)
{
    const struct kafka_list_offsets_response_partition *p = list_offset(c, 0, EARLIEST);
    *r = (struct table_reader){.offset = *start = p->offset};
    int64_t last = *start - 1;
    while (p->error_code == 0 && r->offset < model->n) {
        struct fetched f = fetch_at(c, 0, r->offset);
        if (f.error != 0 || f.next < 0) {
            return false;
        }
        for (size_t i = 0; i < f.n; i++, r->records++) {
            CHECK(f.records[i].offset > last);
            last = f.records[i].offset;
            struct kafka_bytes actual = f.records[i].fields, written = model->records[last].fields;
            CHECK(actual.len == written.len && memcmp(actual.data, written.data, actual.len) == 0);
            r->table[model->records[last].key] = model->records[last].tombstone ? 0 : last + 1;
        }
        r->offset = f.next;
    }
    CHECK(p->error_code != 0 || last == model->n - 1);
    return p->error_code == 0;
}

/* Checks that a reader gets exactly the keys whose newest value is at or after the partition's
 * start. Returns the number of records. */
static int64_t check_retained(struct kafka_client *c, int64_t *start)
{
    struct table_reader r;
    for (unsigned i = 0; !try_read_all(c, &r, start); i++) {
        CHECK(i < RETRIES_MAX);
        run_ms(c->w, 100);
    }
    for (int key = 0; key < KEYS; key++) {
        CHECK(r.table[key] == (model->table[key] > *start ? model->table[key] : 0));
    }
    return r.records;
}

static bool has_retained(struct kafka_client *c, int64_t start, int64_t records)
{
    int64_t actual;
    return check_retained(c, &actual) == records && actual == start;
}

STORY(records_expire_from_the_copy_by_their_own_arrival_times)
{
    struct kafka_client *c = open_with_retention(w, EAGER);
    write_keys(c, 0, 0, 10, 10);
    run_ms(w, 50000);
    write_keys(c, 0, 5, 10, 10);
    run_ms(w, 45000);
    CHECK(has_retained(c, 0, 15));
    for (int i = 0; i < 5; i++) {
        c = crash_compactor(w);
    }
    CHECK(has_retained(c, 5, 10) && fetch_at(c, 0, 4).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
    run_ms(w, 35000);
    CHECK(has_retained(c, 20, 0) && find_compactor(w)->manifest.partitions->records == 0);
    write_keys(c, 0, 0, 1, 10);
    write_keys(c, 0, 0, 1, 10);
    run_ms(w, 10000);
    CHECK(has_retained(c, 20, 1));
}

/* librdkafka does not retry a request for watermarks. */
STORY(offsets_are_listed_without_an_error_while_the_copy_changes_its_leader)
{
    struct kafka_client *c = open_compacted(w, EAGER);
    write_keys(c, 0, 0, 10, 10);
    run_ms(w, 10000);
    for (unsigned round = 0; round < 3; round++) {
        unsigned node = node_of(await_compactor(w));
        c = kafka_dial(w, (node + 1) % 3);
        node_down(w, node, SIM_CRASH_POWER);
        CHECK(offset_for(c, 0, EARLIEST) == 0 && offset_for(c, 0, LATEST) == 10);
        node_up(w, node);
        run_ms(w, 5000);
    }
}

static void write_incompressible(struct kafka_client *c, int key, size_t bytes)
{
    uint8_t *value = xmalloc(bytes);
    for (size_t i = 0; i < bytes; i++) {
        value[i] = (uint8_t)sim_random(c->w->sim);
    }
    char name[16];
    snprintf(name, sizeof name, "%d", key);
    model->records[model->n].key = key;
    model->records[model->n].fields = fields_of(name, value, bytes);
    struct test_batch b = {0};
    add_record(&b, TIME_BASE, model->records[model->n].fields);
    model->table[key] = ++model->n;
    write_to(c, 0, b);
}

STORY(the_size_limit_deletes_the_oldest_keys_but_counts_no_superseded_value)
{
    enum { VALUE_BYTES = 10000, FITTING = 20 };
    topic_retention_bytes = (int64_t)FITTING * VALUE_BYTES;
    struct kafka_client *c = open_with_retention(w, EAGER);
    for (int i = 0; i < 45; i++) {
        write_incompressible(c, i % 15, VALUE_BYTES);
        run_ms(w, i % 5 == 4 ? 6000 : 0);
    }
    CHECK(has_retained(c, 0, 15));
    topic_retention_ms = -1;
    configure(dial(w, 0), CLEANUP(SAME), NULL);
    for (int key = 15; key < 60; key++) {
        write_incompressible(c, key, VALUE_BYTES);
        run_ms(w, key % 5 == 4 ? 6000 : 0);
    }
    int64_t start, records = check_retained(c, &start);
    CHECK(records >= FITTING && records <= FITTING + 2 && start == model->n - records);
}

STORY(a_record_above_the_size_limit_is_kept_without_endless_passes)
{
    topic_retention_bytes = 2000;
    struct kafka_client *c = open_with_retention(w, EAGER);
    write_incompressible(c, 0, 10000);
    run_ms(w, 60000);
    CHECK(has_retained(c, 0, 1));
    CHECK(metrics_of(w, node_of(find_compactor(w)))->compactions_total == 1);
}

STORY(k14_a_pass_brings_back_no_record_that_is_deleted_meanwhile)
{
    struct kafka_client *c = open_with_retention(w, EAGER);
    for (uint64_t round = 0; round < 32; round++) {
        write_keys(c, 0, 0, 10, 10);
        await_pass(w);
        run_ms(w, round / 2);
        CHECK(delete_before(c, model->n - 3) == 0);
        run_ms(w, 2000);
        CHECK(has_retained(c, model->n - 3, 3));
        if (round % 2 == 1) { /* the next deletion finds the copy empty, and must still wait */
            CHECK(delete_before(c, model->n) == 0);
        }
    }
}

STORY(the_trim_of_a_shard_deletes_its_compacted_records)
{
    struct kafka_client *c = open_with_retention(w, EAGER);
    write_keys(c, 0, 0, 10, 10);
    run_ms(w, 10000);
    Sluice__StreamTrim trim = SLUICE__STREAM_TRIM__INIT;
    trim.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    struct client *admin = dial(w, await_leader(w, NO_NODE));
    trim.offset = 10; /* the log's start, as a released command sends it for any earlier time */
    CHECK(request_code(admin, FRAME_STREAM_TRIM, &trim) == 0);
    CHECK(has_retained(c, 0, 10));
    configure(admin, CLEANUP(COMPACT_DELETE), "min.compaction.lag.ms=3600000");
    write_keys(c, 0, 10, 2, 10);
    trim.offset = 11;
    CHECK(request_code(admin, FRAME_STREAM_TRIM, &trim) == 0);
    CHECK(find_compactor(w)->manifest.partitions->records == 0);
    CHECK(has_retained(c, 11, 1));
    CHECK(metrics_of(w, node_of(find_compactor(w)))->compaction_expired_records_total == 10);
}

/* With `compacted`, the trim leaves the copy alone, as the source's retention does. */
STORY(k14_a_pass_that_meets_a_deletion_keeps_nothing_older)
{
    struct kafka_client *c = open_with_retention(w, EAGER);
    write_keys(c, 0, 0, 10, 10);
    run_ms(w, 6000);
    struct compactor *x = find_compactor(w);
    x->lane->compaction->passes.used = 1; /* the next pass is planned, and then has to wait */
    write_keys(c, 0, 1, 1, TOMBSTONE);
    write_keys(c, 0, 20, 1, 10);
    run_ms(w, 12000);
    CHECK(x->step == compaction_pass_start && x->goals->end == 12);
    Sluice__StreamTrim trim = SLUICE__STREAM_TRIM__INIT;
    trim.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    trim.offset = 11;
    trim.compacted = true;
    CHECK(request_code(dial(w, await_leader(w, NO_NODE)), FRAME_STREAM_TRIM, &trim) == 0);
    run_ms(w, 2000);
    x->lane->compaction->passes.used = 0;
    run_ms(w, 2000);
    CHECK(x->manifest.partitions->end == 12 && has_retained(c, 11, 1));
}

STORY(each_change_of_policy_starts_and_stops_compaction_and_retention)
{
    static const Sluice__TopicSettings__Cleanup policies[] = {
        CLEANUP(COMPACT), CLEANUP(COMPACT_DELETE), CLEANUP(DELETE), CLEANUP(COMPACT),
        CLEANUP(DELETE),  CLEANUP(COMPACT_DELETE), CLEANUP(COMPACT)};
    struct kafka_client *c = open_with_retention(w, EAGER);
    int64_t start = 0;
    for (size_t i = 0; i < ARRAY_LEN(policies); i++) {
        bool compacts = policies[i] != CLEANUP(DELETE), deletes = policies[i] != CLEANUP(COMPACT);
        configure(dial(w, 0), policies[i], NULL);
        run_ms(w, RETENTION_MS + 20000);
        int64_t previous = start, records = check_retained(c, &start);
        CHECK(deletes ? start == model->n : start == previous && (i == 0 || records > 0));
        int first_key = 10 * (int)i;
        write_keys(c, 0, first_key, 5, 10);
        write_keys(c, 0, first_key, 5, 10);
        run_ms(w, 10000);
        CHECK(has_retained(c, start, records + (compacts ? 5 : 10)));
        if (!compacts && policies[i + 1] == CLEANUP(COMPACT)) {
            configure(dial(w, 0), CLEANUP(COMPACT), NULL);
            run_ms(w, 10000);
            CHECK(has_retained(c, start, records + 5));
        }
    }
}

/* Sends AlterConfigs, which replaces all settings. */
static void replace_settings(struct kafka_client *c, const char *retention_ms)
{
    struct kafka_alter_configs_request q = {0};
    const char *const settings[][2] = {{"cleanup.policy", "compact,delete"},
                                       {"min.compaction.lag.ms", "0"},
                                       {"retention.ms", retention_ms}};
    KAFKA_ARRAY(c, &q, resources, 1);
    q.resources->resource_type = 2;
    q.resources->resource_name = "s";
    KAFKA_ARRAY(c, q.resources, configs, 3);
    for (int i = 0; i < 3; i++) {
        q.resources->configs[i].name = settings[i][0];
        q.resources->configs[i].value = settings[i][1];
    }
    const struct kafka_alter_configs_response *r = KAFKA_CALL(c, 2, &q);
    CHECK(r->responses->error_code == 0);
}

STORY(compact_and_delete_compacts_once_it_is_set_at_its_feature_level)
{
    start_before_version_2(w);
    struct kafka_client *c = open_topic(w, 3);
    configure(dial(w, 0), CLEANUP(COMPACT_DELETE), EAGER);
    write_keys(c, 0, 0, 5, 10);
    write_keys(c, 0, 0, 5, 10);
    run_ms(w, 30000);
    CHECK(check_table(c, 0) == 10 && copy_stream(w) == NULL);
    c = upgrade_nodes(w);
    configure(dial(w, 0), CLEANUP(SAME), COMPACTION_MARKER "=on");
    replace_settings(c, "700000");
    run_ms(w, 30000);
    CHECK(map_stream_retention_ms(current_stream(w)) == 700000);
    CHECK(check_table(c, 0) == 10 && copy_stream(w) == NULL);
    replace_settings(c, "700000");
    await_records(c, 0, 5);
}

STORY(a_copy_of_version_1_is_converted_at_its_feature_level)
{
    start_before_version_2(w);
    struct kafka_client *c = open_compacted(w, EAGER);
    write_keys(c, 0, 0, 10, 10);
    write_keys(c, 0, 0, 5, 10);
    await_records(c, 0, 10);
    const struct compactor *x = find_compactor(w);
    CHECK(x->manifest.version == COPY_V1 && x->position - x->manifest.first_position == 12);
    uint64_t newest_ms = x->manifest.partitions->newest_ms;
    c = upgrade_nodes(w);
    run_ms(w, 10000);
    x = find_compactor(w);
    CHECK(x->manifest.version == COPY_V2 && x->manifest.partitions->oldest_ms == newest_ms);
    CHECK(check_table(c, 0) == 10);
}

STORY(the_manifest_counts_the_records_of_each_source_shard)
{
    struct kafka_client *c = open_compacted(w, "min.compaction.lag.ms=3600000");
    write_keys(c, 0, 0, 10, 10);
    reshard(w, 0, NO_SHARD);
    write_keys(c, 0, 0, 10, 10);
    reshard(w, 1, 2);
    write_keys(c, 0, 6, 4, 10);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    await_records(c, 0, 10);
    const struct copy_partition *p = find_compactor(w)->manifest.partitions;
    CHECK(copy_index_count(p, 0, 10).records == 0 && copy_index_count(p, 20, 24).records == 4);
    CHECK(copy_index_count(p, 10, 20).records == 6 && copy_index_count(p, 10, 20).first == 10);
}

/* Returns an iterator over the copy's records of partition 0. */
static struct stored_records read_copy(struct world *w)
{
    static void *scratch;
    static size_t scratch_size;
    static struct iovec body;
    const struct compactor *x = find_compactor(w);
    Sluice__Fetch m = SLUICE__FETCH__INIT;
    m.stream_id = shard_stream_id(copy_stream(w)->shards);
    m.offset = x->manifest.first_position;
    m.max_bytes = 1 << 20;
    m.accepts = BATCH_ACCEPTS_ZSTD;
    Sluice__Hello hello = SLUICE__HELLO__INIT;
    hello.version_min = hello.version_max = 1;
    hello.extras = true;
    const struct got *g;
    struct client *c = dial_as(w, node_of(x), &hello, &g);
    g = client_await(c, client_send(c, FRAME_FETCH, &m, NULL, 0), 5000);
    body = (struct iovec){g->payload, g->payload_len};
    return (struct stored_records){.pieces = &body,
                                   .n_pieces = 1,
                                   .in_copy = true,
                                   .scratch = &scratch,
                                   .scratch_size = &scratch_size};
}

STORY(arrival_times_hash_keys_and_the_type_of_timestamps_outlast_passes)
{
    enum { PUTS = 3 };
    struct kafka_client *c = open_compacted(w, EAGER);
    struct extended_put puts[PUTS] = {{.bytes = 1, .hash = {{1}}},
                                      {.hash = {{2}}, .timestamps_ms = {0, 77}},
                                      {.bytes = 3, .hash = {{2}}}};
    uint64_t arrival_ms[PUTS];
    for (int i = 0; i < PUTS; i++) {
        arrival_ms[i] = put_extended(w, &puts[i]).time_ms;
        run_ms(w, 7000);
    }
    CHECK(offset_for(c, 0, LATEST) == (int64_t)leading_shard(w)->state.first);
    struct stored_records records = read_copy(w);
    struct stored_record r;
    for (uint64_t offset = 0; offset < (uint64_t)PUTS * RECORDS; offset++) {
        const struct extended_put *written = &puts[offset / RECORDS];
        int64_t timestamp_ms = written->timestamps_ms[offset % RECORDS];
        CHECK(stored_records_next(&records, &r) && r.offset == offset);
        CHECK(r.arrival_ms == arrival_ms[offset / RECORDS]);
        CHECK(r.extras.has_timestamp == (timestamp_ms != 0));
        CHECK(r.timestamp_ms == (timestamp_ms != 0 ? timestamp_ms : (int64_t)r.arrival_ms));
        CHECK(r.record.has_hash && hash_compare(&r.record.hash, &written->hash) == 0);
        CHECK(r.record.data_len == written->bytes && !r.extras.null_value);
    }
    CHECK(!stored_records_next(&records, &r) && !records.damaged);
}

STORY(a_timestamp_far_ahead_does_not_stop_compaction)
{
    struct kafka_client *c =
        open_compacted(w, EAGER " message.timestamp.after.max.ms=9223372036854775807");
    struct test_batch b = {0};
    add_record(&b, INT64_MAX / 2, fields_of("k", "v", 1));
    write_to(c, 0, b);
    run_ms(w, 10000);
    struct fetched f = fetch_at(c, 0, 0);
    CHECK(leading_shard(w)->state.first == 1 && f.n == 1);
    CHECK(f.records->timestamp_ms == INT64_MAX / 2);
}

STORY(a_timestamp_far_ahead_is_refused_while_an_older_node_may_compact)
{
    start_before_version_2(w);
    struct kafka_client *c =
        open_compacted(w, EAGER " message.timestamp.after.max.ms=9223372036854775807");
    struct test_batch b = {0};
    add_record(&b, INT64_MAX / 2, fields_of("k", "v", 1));
    CHECK(produce(c, b)->error_code == KAFKA_E_INVALID_TIMESTAMP);
}

STORY(the_size_limit_does_not_apply_without_the_delete_policy)
{
    topic_retention_bytes = 2000;
    struct kafka_client *c = open_topic(w, 1);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    for (int i = 0; i < 10; i++) {
        write_incompressible(c, i % 5, 1000);
    }
    run_ms(w, 20000);
    CHECK(has_retained(c, 0, 5));
}

STORY(a_pass_releases_its_memory)
{
    struct kafka_client *c = open_topic(w, 1);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER);
    write_keys(c, 0, 0, 10, 10);
    const struct compactor *x = await_pass(w);
    uint64_t peak = 0;
    for (; x->pass != NULL; run_ms(w, 1)) {
        peak = max_u64(peak, x->lane->node->memory->compaction_bytes);
    }
    CHECK(peak > 0 && x->lane->node->memory->compaction_bytes == 0);
}

STORY(the_trim_of_a_child_shard_deletes_its_compacted_records)
{
    struct kafka_client *c = open_topic(w, 1);
    configure(dial(w, 0), CLEANUP(COMPACT_DELETE), EAGER);
    write_keys(c, 0, 0, 10, 10);
    reshard(w, 0, NO_SHARD);
    write_keys(c, 0, 0, 10, 10);
    await_records(c, 0, 10);
    CHECK(delete_before(c, 12) == 0); /* the copy then starts after the trim's shard offset */
    configure(dial(w, 0), CLEANUP(SAME), "min.compaction.lag.ms=3600000");
    write_keys(c, 0, 10, 2, 10);
    Sluice__StreamTrim trim = SLUICE__STREAM_TRIM__INIT;
    trim.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    trim.shard = 1;
    trim.offset = 11;
    CHECK(request_code(dial(w, 0), FRAME_STREAM_TRIM, &trim) == 0);
    CHECK(find_compactor(w)->manifest.partitions->records == 0 && has_retained(c, 21, 1));
}

/* ---- random operations against the model ---- */

struct random_run {
    struct kafka_client *client;
    Sluice__TopicSettings__Cleanup policy;
    int64_t start;     /* as last seen */
    int64_t deletable; /* a request or retention may have deleted the offsets below this one */
    uint64_t written_ms[OFFSETS_MAX];
};

static unsigned random_below(struct world *w, unsigned n)
{
    return (unsigned)(sim_random(w->sim) % n);
}

static void write_randomly(struct world *w, struct random_run *run)
{
    int64_t first = model->n;
    uint64_t began_ms = now_ms(w);
    write_keys(run->client, 0, (int)random_below(w, 20), 1 + (int)random_below(w, 5),
               random_below(w, 3) == 0 ? TOMBSTONE : 10);
    for (int64_t offset = first; offset < model->n; offset++) {
        run->written_ms[offset] = began_ms;
    }
}

static void note_expiry(struct world *w, struct random_run *run)
{
    while (run->policy != CLEANUP(COMPACT) && run->deletable < model->n &&
           run->written_ms[run->deletable] + RETENTION_MS <= now_ms(w)) {
        run->deletable++;
    }
}

static void delete_randomly(struct world *w, struct random_run *run)
{
    int64_t offset = run->start + random_below(w, (unsigned)(model->n - run->start) / 2 + 1);
    int error = delete_before(run->client, offset);
    CHECK((error == KAFKA_E_POLICY_VIOLATION) == (run->policy == CLEANUP(COMPACT)));
    run->start = error == 0 ? offset : run->start;
    if (error != KAFKA_E_POLICY_VIOLATION && offset > run->deletable) {
        run->deletable = offset;
    }
}

static void crash_during_a_pass(struct world *w, struct random_run *run)
{
    write_randomly(w, run);
    for (int ms = 0; ms < 6000 && (find_compactor(w) == NULL || find_compactor(w)->idle); ms += 2) {
        run_ms(w, 2);
    }
    run_ms(w, random_below(w, 40));
    const struct compactor *x = find_compactor(w);
    run->client =
        crash_node(w, x != NULL && random_below(w, 4) > 0 ? node_of(x) : random_below(w, 3));
}

static void change_policy(struct world *w, struct random_run *run,
                          Sluice__TopicSettings__Cleanup policy)
{
    configure(dial(w, 0), policy, EAGER " delete.retention.ms=8000");
    note_expiry(w, run);
    run->policy = policy;
}

static void run_random_operation(struct world *w, struct random_run *run)
{
    unsigned choice = random_below(w, 20);
    if (choice < 9) {
        write_randomly(w, run);
    } else if (choice < 13) {
        run_ms(w, random_below(w, choice == 9 ? 60000 : 8000));
    } else if (choice < 16) {
        crash_during_a_pass(w, run);
    } else if (choice < 18) {
        change_policy(w, run, CLEANUP(DELETE) + random_below(w, 3));
    } else if (choice < 19) {
        delete_randomly(w, run);
    } else if (highest_level != 0) {
        run->client = upgrade_nodes(w);
    }
}

static void run_random_operations(struct world *w)
{
    if (w->seed % 2 == 0) {
        start_before_version_2(w);
    }
    struct random_run *run = xcalloc(1, sizeof *run);
    run->client = open_with_retention(w, EAGER);
    change_policy(w, run, CLEANUP(COMPACT));
    int64_t start;
    for (int i = 0; i < 80; i++) {
        run_random_operation(w, run);
        check_retained(run->client, &start);
        note_expiry(w, run);
        CHECK(start >= run->start && start <= run->deletable);
        run->start = start;
    }
    change_policy(w, run, CLEANUP(COMPACT));
    run_ms(w, 200000); /* for any backoff */
    int64_t records = check_retained(run->client, &start);
    for (int key = 0; key < KEYS; key++) {
        records -= model->table[key] > start;
    }
    CHECK(records == (start < model->n && model->records[model->n - 1].tombstone));
}

/* SEEDS=n runs the first n seeds, and SEED=n only that one. */
static void k14_random_operations_agree_with_the_model(void **state)
{
    (void)state;
    const char *count = getenv("SEEDS"), *only = getenv("SEED");
    uint64_t first = only != NULL ? strtoull(only, NULL, 10) : 1;
    uint64_t last = only != NULL ? first : count != NULL ? strtoull(count, NULL, 10) : 6;
    for (uint64_t seed = first; seed <= last; seed++) {
        if (!story_holds(run_random_operations, seed)) {
            fail_msg("seed %llu", (unsigned long long)seed);
        }
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(records_expire_from_the_copy_by_their_own_arrival_times),
        cmocka_unit_test(offsets_are_listed_without_an_error_while_the_copy_changes_its_leader),
        cmocka_unit_test(the_size_limit_deletes_the_oldest_keys_but_counts_no_superseded_value),
        cmocka_unit_test(a_record_above_the_size_limit_is_kept_without_endless_passes),
        cmocka_unit_test(k14_a_pass_brings_back_no_record_that_is_deleted_meanwhile),
        cmocka_unit_test(the_trim_of_a_shard_deletes_its_compacted_records),
        cmocka_unit_test(k14_a_pass_that_meets_a_deletion_keeps_nothing_older),
        cmocka_unit_test(each_change_of_policy_starts_and_stops_compaction_and_retention),
        cmocka_unit_test(compact_and_delete_compacts_once_it_is_set_at_its_feature_level),
        cmocka_unit_test(a_copy_of_version_1_is_converted_at_its_feature_level),
        cmocka_unit_test(the_manifest_counts_the_records_of_each_source_shard),
        cmocka_unit_test(arrival_times_hash_keys_and_the_type_of_timestamps_outlast_passes),
        cmocka_unit_test(a_timestamp_far_ahead_does_not_stop_compaction),
        cmocka_unit_test(a_timestamp_far_ahead_is_refused_while_an_older_node_may_compact),
        cmocka_unit_test(k14_random_operations_agree_with_the_model),
        cmocka_unit_test(the_size_limit_does_not_apply_without_the_delete_policy),
        cmocka_unit_test(a_pass_releases_its_memory),
        cmocka_unit_test(the_trim_of_a_child_shard_deletes_its_compacted_records),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
