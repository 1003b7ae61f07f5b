/* When a pass is due by sizes, and what it costs to read a table. */
#include "tests/unit/server/kafka/kafka_live_fixture.h"

static void check_stays(struct kafka_client *c, int64_t records)
{
    run_ms(c->w, 15000);
    CHECK(check_table(c, 0) == records);
}

STORY(large_obsolete_values_among_small_rows_are_removed)
{
    table_has_noise = true;
    struct kafka_client *c = open_compacted(w, "min.compaction.lag.ms=0");
    write_keys(c, 0, 0, KEYS, 10);
    await_empty_log(w, 0);
    write_keys(c, 0, 0, 1, 20000);
    await_records(c, 0, KEYS);
}

STORY(small_updates_rewrite_no_table_although_large_young_records_follow)
{
    table_has_noise = true;
    struct kafka_client *c = open_compacted(w, "min.compaction.lag.ms=30000");
    write_keys(c, 0, 0, 3, 10000);
    run_ms(w, 40000);
    write_keys(c, 0, 0, KEYS, 1);
    run_ms(w, 25000);
    write_keys(c, 0, 0, 1, 100000);
    check_stays(c, 3 + KEYS + 1);
    await_records(c, 0, KEYS);
}

STORY(the_compression_of_the_copy_causes_no_earlier_pass)
{
    struct kafka_client *c =
        open_compacted(w, "min.compaction.lag.ms=0 compression.type=uncompressed");
    write_keys(c, 0, 0, 10, 10000);
    await_empty_log(w, 0);
    write_keys(c, 0, 0, 9, 10000);
    check_stays(c, 19);
    write_keys(c, 0, 0, 2, 10000);
    await_records(c, 0, 10);
}

STORY(segment_ms_shortens_the_day_but_not_an_explicit_lag)
{
    struct kafka_client *c = open_compacted(w, "segment.ms=20000 min.cleanable.dirty.ratio=0");
    write_keys(c, 0, 0, 10, 10);
    write_keys(c, 0, 0, 10, 10);
    check_stays(c, 20);
    await_records(c, 0, 10);
    configure(dial(w, 0), CLEANUP(SAME),
              "segment.ms=1 segment.bytes=1 min.compaction.lag.ms=20000");
    write_keys(c, 0, 0, 10, 10);
    write_keys(c, 0, 0, 10, 10);
    check_stays(c, 30);
}

STORY(segment_bytes_spares_the_newest_records_also_after_a_split)
{
    table_has_noise = true;
    struct kafka_client *c = open_compacted(w, "min.cleanable.dirty.ratio=0");
    configure(dial(w, 0), CLEANUP(COMPACT_DELETE), "segment.bytes=25000");
    for (int round = 0; round < 2; round++) {
        for (int i = 0; i < 8; i++) {
            write_keys(c, 0, 0, 1, 10000);
        }
        check_stays(c, 1 + 3);
        if (round == 0) {
            reshard(w, 0, NO_SHARD);
        }
    }
}

STORY(a_table_from_an_earlier_level_keeps_the_day)
{
    highest_level = FEATURE_LEVEL_SEGMENTS - 1;
    w->tune = kafka_at_level;
    open_compacted(w, "segment.ms=1000");
    struct kafka_client *c = upgrade_nodes(w);
    for (unsigned i = 0; w->nodes[0].node->map->level < FEATURE_LEVEL_SEGMENTS; i++) {
        CHECK(i < 200);
        run_ms(w, 1000);
    }
    for (int i = 0; i < 3; i++) {
        write_keys(c, 0, 0, 10, 10);
    }
    configure(dial(w, 0), CLEANUP(COMPACT),
              "segment.bytes=1 " COMPACTION_MARKER "=" COMPACTION_BY_SEGMENTS);
    check_stays(c, 30);
}

STORY(segment_settings_need_the_permission_to_trim_where_they_apply)
{
    struct user administrator;
    struct client *admin = open_secure_topic(w, &administrator);
    struct user tuner = make_user(admin, "tuner");
    set_policy(admin, "tune", ALLOW_ON_TOPIC("sluice:UpdateTopicSettings"), "tuner");
    Sluice__Tag tag = SLUICE__TAG__INIT;
    tag.key = TEXT("segment.ms");
    tag.value = TEXT("1");
    Sluice__TopicSettings topic = SLUICE__TOPIC_SETTINGS__INIT;
    topic.configs = (Sluice__Tag *[]){&tag};
    topic.n_configs = 1;
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = TEXT("s");
    m.topic = &topic;
    CHECK(request_code(sign_in_user(w, &tuner), FRAME_STREAM_UPDATE, &m) == 0);
    configure(admin, CLEANUP(COMPACT), NULL);
    CHECK(request_code(sign_in_user(w, &tuner), FRAME_STREAM_UPDATE, &m) == SLUICE_E_DENIED);
}

/* ---- reading ---- */

enum { VALUE_BYTES = 50000, PER_BATCH = 10, RESPONSE_BYTES = 1 << 20 };

static struct kafka_client *open_large_table(struct world *w)
{
    table_has_noise = true;
    struct kafka_client *c = open_compacted(w, EAGER);
    announce_reader(c);
    for (int key = 0; key < KEYS; key += PER_BATCH) {
        write_keys(c, 0, key, PER_BATCH, VALUE_BYTES);
    }
    await_empty_log(w, 0);
    run_ms(w, 1000);
    return c;
}

STORY(a_reader_reads_each_batch_once_however_coarse_the_index_is)
{
    struct kafka_client *c = open_large_table(w);
    struct copy_partition *p = find_compactor(w)->manifest.partitions;
    struct copy_index_entry whole = p->index[p->n_index - 1];
    whole.offset = p->index->offset;
    whole.position = p->index->position;
    *p->index = whole;
    p->n_index = 1;
    w->group = copy_stream(w)->shards->group;
    uint64_t before = shard_on(w, c->node)->read_bytes;
    for (int64_t offset = 0; offset < KEYS; run_ms(w, 10)) {
        struct fetched f = fetch_once(c, 0, offset, RESPONSE_BYTES);
        CHECK(f.n > 0 && f.records->offset == offset);
        offset += (int64_t)f.n;
    }
    CHECK(shard_on(w, c->node)->read_bytes - before < (uint64_t)(KEYS + 1) * VALUE_BYTES);
    CHECK(check_table(c, 0) == KEYS); /* with the first reader's hints */
}

STORY(a_read_ahead_returns_no_record_that_the_copy_has_deleted)
{
    struct kafka_client *c = open_large_table(w);
    configure(dial(w, 0), CLEANUP(COMPACT_DELETE), NULL);
    int64_t next = fetch_once(c, 0, 0, RESPONSE_BYTES).next;
    run_ms(w, 100);
    CHECK(kafka_node_metrics(w, c->node).fetch_memory_bytes > 0);
    /* A real deletion would outlast the read ahead. */
    find_compactor(w)->manifest.partitions->start = (uint64_t)next + 1;
    CHECK(fetch_once(c, 0, next, RESPONSE_BYTES).error == KAFKA_E_OFFSET_OUT_OF_RANGE);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_obsolete_values_among_small_rows_are_removed),
        cmocka_unit_test(small_updates_rewrite_no_table_although_large_young_records_follow),
        cmocka_unit_test(the_compression_of_the_copy_causes_no_earlier_pass),
        cmocka_unit_test(segment_ms_shortens_the_day_but_not_an_explicit_lag),
        cmocka_unit_test(segment_bytes_spares_the_newest_records_also_after_a_split),
        cmocka_unit_test(a_table_from_an_earlier_level_keeps_the_day),
        cmocka_unit_test(segment_settings_need_the_permission_to_trim_where_they_apply),
        cmocka_unit_test(a_reader_reads_each_batch_once_however_coarse_the_index_is),
        cmocka_unit_test(a_read_ahead_returns_no_record_that_the_copy_has_deleted),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
