/* K14: a deleted key never returns, and no deadline of compaction depends on a node's uptime. */
#include "tests/unit/server/kafka/kafka_compaction_fixture.h"

#define BRIEF_TOMBSTONES EAGER " delete.retention.ms=1000"

static uint64_t count_passes(struct world *w)
{
    uint64_t n = 0;
    for (unsigned node = 0; node < w->first; node++) {
        n += metrics_of(w, node)->compactions_total;
    }
    return n;
}

static void check_no_more_passes(struct world *w)
{
    run_ms(w, 20000);
    uint64_t passes = count_passes(w);
    run_ms(w, 40000);
    CHECK(count_passes(w) == passes);
}

STORY(k14_the_last_tombstone_stays_until_a_record_follows_it)
{
    struct kafka_client *c = open_compacted(w, BRIEF_TOMBSTONES);
    write_keys(c, 0, 0, 5, 10);
    write_keys(c, 0, 1, 2, TOMBSTONE);
    check_no_more_passes(w);
    struct fetched f = fetch_at(c, 0, 0);
    CHECK(check_table(c, 0) == 4 && f.records[f.n - 1].offset == f.end - 1);
    write_keys(c, 0, 0, 1, 10);
    await_records(c, 0, 3);
}

/* Writes a KPL aggregate with a record for each of the space-separated inner keys. */
static void write_aggregate(struct kafka_client *c, const char *key, const char *inner_keys)
{
    struct aggregate_builder builder;
    aggregate_builder_init(&builder);
    for (char *rest = xstrdup(inner_keys); rest != NULL;) {
        const char *inner_key = strsep(&rest, " ");
        const struct batch_record inner = {.key = (const uint8_t *)inner_key,
                                           .key_len = (uint32_t)strlen(inner_key),
                                           .data = (const uint8_t *)"v",
                                           .data_len = 1};
        CHECK(aggregate_builder_add(&builder, &inner) == 0);
    }
    size_t len = aggregate_builder_size(&builder);
    void *aggregate = xmalloc(len);
    aggregate_builder_write(&builder, aggregate);
    struct test_batch b = {0};
    add_record(&b, 1, fields_of(key, aggregate, len));
    write_to(c, 0, b);
}

/* Writes a tombstone, and then a record, so that the tombstone is not the last one. */
static void delete_key(struct kafka_client *c, int partition, const char *key)
{
    struct test_batch b = {0};
    add_record(&b, 1, fields_of(key, NULL, 0));
    add_record(&b, 1, fields_of("last", "v", 1));
    write_to(c, partition, b);
}

/* Returns a bit for each offset of the partition that has a record. */
static uint64_t readable_offsets(struct kafka_client *c, int partition)
{
    uint64_t bits = 0;
    for (int64_t offset = 0, end = offset_for(c, partition, LATEST); offset < end;) {
        struct fetched f = fetch_at(c, partition, offset);
        CHECK(f.error == 0 && f.next > offset);
        for (size_t i = 0; i < f.n; i++) {
            bits |= 1ull << f.records[i].offset;
        }
        offset = f.next;
    }
    return bits;
}

STORY(k14_an_aggregate_is_removed_with_all_of_its_keys)
{
    struct kafka_client *c = open_compacted(w, BRIEF_TOMBSTONES);
    write_aggregate(c, "k", "k");
    delete_key(c, 0, "k");
    run_ms(w, 30000);
    CHECK(readable_offsets(c, 0) == 1 << 2);
}

STORY(k14_a_tombstone_stays_while_an_aggregate_has_its_key)
{
    struct kafka_client *c = open_compacted(w, BRIEF_TOMBSTONES);
    write_aggregate(c, "outer", "x");
    write_aggregate(c, "y", "inner");
    run_ms(w, 10000);
    delete_key(c, 0, "outer");
    delete_key(c, 0, "inner");
    delete_key(c, 0, "other");
    check_no_more_passes(w);
    CHECK(readable_offsets(c, 0) == (1 << 0 | 1 << 1 | 1 << 2 | 1 << 4 | 1 << 7));
    CHECK(metrics_of(w, node_of(find_compactor(w)))->compaction_kept_tombstones_total == 2);
}

static void little_memory(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    s->compaction_memory = 1024;
}

STORY(k14_all_tombstones_stay_if_the_keys_of_aggregates_exceed_the_memory)
{
    enum { AGGREGATES = 20 };
    w->tune = little_memory;
    struct kafka_client *c = open_compacted(w, BRIEF_TOMBSTONES);
    char key[8];
    for (int i = 0; i < AGGREGATES; i++) {
        snprintf(key, sizeof key, "%d", i);
        write_aggregate(c, "a", key);
    }
    delete_key(c, 0, key);
    run_ms(w, 30000);
    CHECK(readable_offsets(c, 0) == (1ull << (AGGREGATES + 2)) - 1);
}

/* The child continues partition 0, so no pass of partition 1 ever sees the tombstone. */
STORY(k14_a_tombstone_stays_while_a_parent_in_another_partition_has_its_key)
{
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", 2, 3);
    struct kafka_client *c = kafka_dial(w, 0);
    configure(dial(w, 0), CLEANUP(COMPACT), BRIEF_TOMBSTONES);
    struct test_batch b = {0};
    add_record(&b, 1, fields_of("moved", "v", 1));
    write_to(c, 1, b);
    run_ms(w, 10000);
    reshard(w, 0, 1);
    CHECK(current_stream(w)->open[0]->partition == 0);
    delete_key(c, 0, "moved");
    delete_key(c, 0, "other");
    check_no_more_passes(w);
    CHECK(readable_offsets(c, 0) == (1 << 0 | 1 << 3));
}

/* The copy has a value, and a trim deletes its tombstone before any review has noticed. */
STORY(k14_a_trimmed_tombstone_takes_the_copy_with_it_after_a_return_to_compaction)
{
    struct kafka_client *c = open_compacted(w, EAGER);
    write_keys(c, 0, 0, 5, 10);
    run_ms(w, 10000);
    configure(dial(w, 0), CLEANUP(DELETE), "min.compaction.lag.ms=3600000");
    write_keys(c, 0, 1, 1, TOMBSTONE);
    write_keys(c, 0, 7, 1, 10);
    Sluice__StreamTrim trim = SLUICE__STREAM_TRIM__INIT;
    trim.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    trim.offset = 6;
    trim.compacted = true; /* it leaves the copy alone, as the source's retention does */
    CHECK(request_code(dial(w, await_leader(w, NO_NODE)), FRAME_STREAM_TRIM, &trim) == 0);
    CHECK(offset_for(c, 0, EARLIEST) == 6 && find_compactor(w)->manifest.partitions->records == 5);
    request_settings(dial(w, 0), CLEANUP(COMPACT), EAGER);
    for (int i = 0; i < 100; i++) {
        const struct kafka_list_offsets_response_partition *p = list_offset(c, 0, EARLIEST);
        CHECK(p->error_code == RETRIABLE || p->offset == 6);
        run_ms(w, 100);
    }
    CHECK(find_compactor(w)->manifest.partitions->records == 1);
}

STORY(k14_tombstones_expire_although_no_leader_lasts_that_long)
{
    struct kafka_client *c = open_compacted(w, EAGER " delete.retention.ms=60000");
    write_keys(c, 0, 0, 5, 10);
    write_keys(c, 0, 1, 1, TOMBSTONE);
    write_keys(c, 0, 0, 1, 10);
    await_records(c, 0, 5);
    uint64_t compacted_ms = now_ms(w);
    while (check_table(c, 0) == 5) {
        CHECK(now_ms(w) - compacted_ms < 90000);
        c = crash_compactor(w);
    }
    CHECK(now_ms(w) - compacted_ms >= 57000 && check_table(c, 0) == 4);
}

STORY(the_lags_hold_although_no_leader_lasts_that_long)
{
    struct kafka_client *c = open_compacted(
        w, "min.compaction.lag.ms=30000 max.compaction.lag.ms=60000 min.cleanable.dirty.ratio=1");
    write_keys(c, 0, 0, 5, 10);
    for (int round = 0; round < 2; round++) {
        write_keys(c, 0, 0, 1, 10);
        uint64_t written_ms = now_ms(w);
        while (check_table(c, 0) == 6) {
            CHECK(now_ms(w) - written_ms < 70000);
            c = crash_compactor(w);
        }
        CHECK(now_ms(w) - written_ms >= 30000);
    }
}

STORY(a_change_of_the_lag_alone_takes_effect_at_once)
{
    struct kafka_client *c = open_compacted(w, "min.compaction.lag.ms=86400000");
    write_keys(c, 0, 0, 5, 10);
    write_keys(c, 0, 0, 5, 10);
    run_ms(w, 10000);
    configure(dial(w, 0), CLEANUP(COMPACT), "min.compaction.lag.ms=0");
    CHECK(check_table(c, 0) == 5);
}

STORY(a_single_node_observes_short_periods_right_after_its_start)
{
    struct kafka_client *c = open_topic(w, 1);
    configure(dial(w, 0), CLEANUP(COMPACT), "min.compaction.lag.ms=20000 delete.retention.ms=1000");
    write_keys(c, 0, 0, 5, 10);
    write_keys(c, 0, 0, 3, TOMBSTONE);
    run_ms(w, 19000);
    CHECK(check_table(c, 0) == 8);
    await_records(c, 0, 3);
    CHECK(now_ms(w) < LONE_START_MS);
}

/* Each pass is killed after its first write. Without a backoff, hundreds would start. */
STORY(the_backoff_of_abandoned_passes_grows_across_leaders)
{
    enum { DURATION_MS = 400000 };
    struct kafka_client *c = open_compacted(w, EAGER);
    write_keys(c, 0, 0, 5, 10);
    write_keys(c, 0, 0, 5, 10);
    unsigned passes = 0;
    for (uint64_t end_ms = now_ms(w) + DURATION_MS; now_ms(w) < end_ms; run_ms(w, 2)) {
        const struct compactor *x = find_compactor(w);
        if (x != NULL && x->pass != NULL && x->position >= x->manifest_end + passes + 1) {
            passes++;
            unsigned victim = node_of(x);
            node_down(w, victim, SIM_CRASH_KILL);
            node_up(w, victim);
        }
    }
    CHECK(passes >= 5 && passes <= 20 && find_compactor(w)->manifest_end == 0);
    run_ms(w, DURATION_MS / 2 + 10000);
    CHECK(check_table(kafka_dial(w, 0), 0) == 5 && find_compactor(w)->code == 0);
    check_one_generation(w, 5);
}

static void write_value(struct kafka_client *c, int partition, const char *key, const char *value)
{
    struct test_batch b = {0};
    add_record(&b, 1, fields_of(key, value, strlen(value)));
    write_to(c, partition, b);
}

static struct kafka_client *open_single_node(struct world *w, uint32_t shards)
{
    kafka_world_open(w, 1);
    create_shards(w, 0, "s", shards, 1);
    configure(dial(w, 0), CLEANUP(COMPACT), BRIEF_TOMBSTONES);
    return kafka_dial(w, 0);
}

STORY(k14_an_empty_value_is_not_a_tombstone)
{
    struct kafka_client *c = open_single_node(w, 1);
    write_value(c, 0, "empty", "");
    delete_key(c, 0, "other");
    run_ms(w, 30000);
    CHECK(readable_offsets(c, 0) == (1 << 0 | 1 << 2));
}

STORY(k14_the_outer_key_of_an_aggregate_supersedes_nothing)
{
    struct kafka_client *c = open_single_node(w, 1);
    write_value(c, 0, "outer", "old");
    write_value(c, 0, "outer", "new");
    write_aggregate(c, "outer", "inner");
    run_ms(w, 10000);
    CHECK(readable_offsets(c, 0) == (1 << 1 | 1 << 2));
}

STORY(k14_every_key_of_an_aggregate_counts)
{
    struct kafka_client *c = open_single_node(w, 1);
    write_aggregate(c, "a", "a b c");
    delete_key(c, 0, "a");
    delete_key(c, 0, "c");
    delete_key(c, 0, "other");
    run_ms(w, 30000);
    CHECK(readable_offsets(c, 0) == (1 << 0 | 1 << 1 | 1 << 3 | 1 << 6));
}

STORY(k14_every_key_of_a_large_parent_keeps_its_tombstone)
{
    struct kafka_client *c = open_single_node(w, 2);
    struct test_batch b = {0};
    while (b.count < 5000) { /* more than a pass reads at once */
        char key[16];
        snprintf(key, sizeof key, "%u", b.count);
        add_record(&b, 1, fields_of(key, "v", 1));
    }
    write_to(c, 1, b);
    write_value(c, 1, "moved", "v");
    reshard(w, 0, 1);
    CHECK(current_stream(w)->open[0]->partition == 0);
    delete_key(c, 0, "moved");
    delete_key(c, 0, "other");
    run_ms(w, 30000);
    CHECK(readable_offsets(c, 0) == (1 << 0 | 1 << 3));
}

/* The merged shard begins at offset 1. An earlier tombstone has not deleted the parent's value. */
STORY(k14_a_parent_pins_only_the_tombstones_of_its_descendants)
{
    struct kafka_client *c = open_single_node(w, 2);
    write_value(c, 1, "early", "v");
    write_value(c, 1, "late", "v");
    struct test_batch b = {0};
    add_record(&b, 1, fields_of("early", NULL, 0));
    write_to(c, 0, b);
    reshard(w, 0, 1);
    delete_key(c, 0, "late");
    run_ms(w, 30000);
    CHECK(readable_offsets(c, 0) == (1 << 1 | 1 << 2));
}

STORY(k14_a_split_parent_pins_its_keys_in_the_new_partition)
{
    struct kafka_client *c = open_single_node(w, 1);
    write_value(c, 0, "moved", "v");
    delete_key(c, 0, "deleted");
    reshard(w, 0, NO_SHARD);
    delete_key(c, 1, "moved");
    delete_key(c, 1, "deleted");
    delete_key(c, 1, "other");
    run_ms(w, 30000);
    CHECK(readable_offsets(c, 1) == (1 << 0 | 1 << 5));
}

/* Two pairs are merged, and then the results. Partitions 1 and 3 each have a key from before. */
STORY(k14_every_ancestor_and_no_other_shard_pins_its_keys)
{
    struct kafka_client *c = open_single_node(w, 4);
    write_value(c, 1, "low", "v");
    write_value(c, 3, "high", "v");
    reshard(w, 0, 1);
    reshard(w, 2, 3);
    for (int partition = 0; partition <= 2; partition += 2) {
        delete_key(c, partition, "low");
        delete_key(c, partition, "high");
    }
    run_ms(w, 30000);
    CHECK(readable_offsets(c, 0) == (1 << 0 | 1 << 3));
    CHECK(readable_offsets(c, 2) == (1 << 2 | 1 << 3));
    reshard(w, 4, 5);
    delete_key(c, 0, "high");
    delete_key(c, 0, "other");
    run_ms(w, 30000);
    CHECK(readable_offsets(c, 0) == (1 << 0 | 1 << 4 | 1 << 7));
}

/* Changes the settings during the pass that would remove a tombstone, which must then stay. */
static void interrupt_removal(struct world *w, Sluice__TopicSettings__Cleanup policy,
                              const char *settings)
{
    struct kafka_client *c = open_single_node(w, 1);
    struct client *admin = dial(w, 0);
    write_value(c, 0, "k", "v");
    delete_key(c, 0, "k");
    while (!await_pass(w)->removes_tombstones) {
        run_ms(w, 1);
    }
    request_settings(admin, policy, settings);
    run_ms(w, 20000);
    CHECK(readable_offsets(c, 0) == (1 << 1 | 1 << 2));
}

STORY(k14_a_longer_retention_stops_the_removal_of_tombstones)
{
    interrupt_removal(w, CLEANUP(SAME), "delete.retention.ms=3600000");
}

STORY(k14_the_end_of_compaction_stops_the_removal_of_tombstones)
{
    interrupt_removal(w, CLEANUP(DELETE), NULL);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(k14_the_last_tombstone_stays_until_a_record_follows_it),
        cmocka_unit_test(k14_an_aggregate_is_removed_with_all_of_its_keys),
        cmocka_unit_test(k14_a_tombstone_stays_while_an_aggregate_has_its_key),
        cmocka_unit_test(k14_all_tombstones_stay_if_the_keys_of_aggregates_exceed_the_memory),
        cmocka_unit_test(k14_a_tombstone_stays_while_a_parent_in_another_partition_has_its_key),
        cmocka_unit_test(
            k14_a_trimmed_tombstone_takes_the_copy_with_it_after_a_return_to_compaction),
        cmocka_unit_test(k14_tombstones_expire_although_no_leader_lasts_that_long),
        cmocka_unit_test(the_lags_hold_although_no_leader_lasts_that_long),
        cmocka_unit_test(a_change_of_the_lag_alone_takes_effect_at_once),
        cmocka_unit_test(a_single_node_observes_short_periods_right_after_its_start),
        cmocka_unit_test(the_backoff_of_abandoned_passes_grows_across_leaders),
        cmocka_unit_test(k14_an_empty_value_is_not_a_tombstone),
        cmocka_unit_test(k14_the_outer_key_of_an_aggregate_supersedes_nothing),
        cmocka_unit_test(k14_every_key_of_an_aggregate_counts),
        cmocka_unit_test(k14_every_key_of_a_large_parent_keeps_its_tombstone),
        cmocka_unit_test(k14_a_parent_pins_only_the_tombstones_of_its_descendants),
        cmocka_unit_test(k14_a_split_parent_pins_its_keys_in_the_new_partition),
        cmocka_unit_test(k14_every_ancestor_and_no_other_shard_pins_its_keys),
        cmocka_unit_test(k14_a_longer_retention_stops_the_removal_of_tombstones),
        cmocka_unit_test(k14_the_end_of_compaction_stops_the_removal_of_tombstones),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
