/* Exact and unlimited retention, retention by size, and trims, in a simulated cluster. */
#include "kafka_shard_fixture.h"
#include "server/aws/endpoint/shard_filter.h"

static void update_topic(struct world *w, int64_t retention_ms, int64_t bytes,
                         Sluice__TopicSettings__Cleanup cleanup)
{
    Sluice__TopicSettings topic = SLUICE__TOPIC_SETTINGS__INIT;
    topic.retention_ms = retention_ms;
    topic.retention_bytes = bytes;
    topic.cleanup = cleanup;
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.topic = &topic;
    CHECK(decode(ask(w, any_node(w), FRAME_STREAM_UPDATE, &m)).code == 0);
    run_ms(w, 500);
}

static int trim_shard(struct world *w, unsigned node, uint32_t shard, uint64_t offset)
{
    Sluice__StreamTrim m = SLUICE__STREAM_TRIM__INIT;
    m.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    m.shard = shard;
    m.offset = offset;
    return decode(ask(w, node, FRAME_STREAM_TRIM, &m)).code;
}

static uint64_t first_offset(struct world *w)
{
    return leading_shard(w)->state.first;
}

static void open_stream(struct world *w)
{
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
}

STORY(a_minute_is_exact_and_does_not_apply_while_compacted)
{
    open_stream(w);
    update_topic(w, 60000, 0, 0);
    put_batches(w, 2, 28000);
    CHECK(first_offset(w) == 0);
    run_ms(w, 12000);
    CHECK(first_offset(w) == RECORDS);
    update_topic(w, 0, 1, SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT);
    put_batches(w, 2, 40000);
    CHECK(trim_shard(w, await_leader(w, NO_NODE), 0, end_offset()) == SLUICE_E_REFUSED);
    check_all_readable(w, 0, RECORDS);
    update_topic(w, 0, -1, SLUICE__TOPIC_SETTINGS__CLEANUP__DELETE);
    run_ms(w, 6000);
    CHECK(first_offset(w) == 3 * RECORDS);
}

static void run_hours_as_seconds(struct settings *s, unsigned node)
{
    (void)node;
    s->time_scale = 3600;
}

/* Without the empty shard 1, readers would not know that shard 0 precedes shard 3. */
STORY(an_empty_shard_stays_as_long_as_its_parent)
{
    w->tune = run_hours_as_seconds;
    open_stream(w);
    update_topic(w, -1, 0, 0);
    put_batches(w, 1, 0);
    reshard(w, 0, NO_SHARD);
    reshard(w, 1, 2);
    run_ms(w, 40000);
    CHECK(current_stream(w)->n_shards == 4 && first_offset(w) == 0);
    CHECK(trim_shard(w, await_leader(w, NO_NODE), 0, RECORDS) == 0);
    run_ms(w, 20000);
    const struct map_stream *s = current_stream(w);
    CHECK(s->n_shards == 1 && s->n_partitions == 2 && s->shards[0].base == RECORDS);
}

static unsigned count_shards_at_horizon(struct world *w)
{
    const struct shard_filter filter = {.kind = SHARDS_AT_TRIM_HORIZON};
    const struct map_stream *s = current_stream(w);
    unsigned n = 0;
    for (unsigned i = 0; i < s->n_shards; i++) {
        n += shard_filter_takes(&filter, s, &s->shards[i], s->created_ms + RETENTION_HOUR_MS);
    }
    return n;
}

/* The KCL needs the shards at the trim horizon to cover all hash keys. */
STORY(an_empty_shard_stays_as_long_as_the_one_it_was_merged_with)
{
    w->tune = run_hours_as_seconds;
    open_stream(w);
    update_topic(w, -1, 0, 0);
    reshard(w, 0, NO_SHARD);
    w->group = cluster_map_shard(current_stream(w), 1)->group;
    CHECK(put_extended(w, &(struct extended_put){.shard = 1}).code == 0);
    reshard(w, 1, 2);
    run_ms(w, 60000);
    CHECK(cluster_map_shard(current_stream(w), 0) == NULL);
    CHECK(count_shards_at_horizon(w) == 2);
    CHECK(trim_shard(w, await_leader(w, NO_NODE), 1, RECORDS) == 0);
    run_ms(w, 20000);
    CHECK(current_stream(w)->n_shards == 1 && count_shards_at_horizon(w) == 1);
}

STORY(a_size_limit_applies_to_the_whole_partition)
{
    open_stream(w);
    put_batches(w, 30, 0);
    int64_t batch_bytes = (int64_t)shard_local_bytes(leading_shard(w)) / 30;
    update_topic(w, 0, 10 * batch_bytes + 1, 0);
    run_ms(w, 11000); /* the first step loads the index */
    CHECK(first_offset(w) == 19 * RECORDS);
    reshard(w, 0, NO_SHARD);
    run_ms(w, 12000);
    check_all_readable(w, 0, 19 * RECORDS);
    w->group = current_stream(w)->shards[1].group;
    for (unsigned i = 0; i < 2; i++) {
        CHECK(put_extended(w, &(struct extended_put){.shard = 1, .bytes = 10000}).code == 0);
    }
    run_ms(w, 12000);
    CHECK(first_offset(w) == RECORDS);
    w->group = current_stream(w)->shards[0].group;
    CHECK(first_offset(w) == end_offset());
}

static uint64_t first_offset_in(struct world *w, uint32_t shard)
{
    w->group = cluster_map_shard(current_stream(w), shard)->group;
    return first_offset(w);
}

static void put_large_batch(struct world *w, uint32_t shard)
{
    const struct map_shard *m = cluster_map_shard(current_stream(w), shard);
    const struct extended_put put = {.shard = shard, .bytes = 10000, .hash = m->first};
    w->group = m->group;
    CHECK(put_extended(w, &put).code == 0);
}

STORY(a_size_limit_deletes_the_earlier_shard_first)
{
    open_stream(w);
    put_batches(w, 1, 0);
    reshard(w, 0, NO_SHARD);
    put_large_batch(w, 1);
    put_large_batch(w, 1);
    update_topic(w, 0, 5000, 0);
    for (unsigned i = 0; first_offset_in(w, 1) == 0; i++) {
        CHECK(i < 2000);
        run_ms(w, 10);
    }
    CHECK(first_offset_in(w, 0) == RECORDS);
}

/* Without shard 7, a consumer would take its offsets for a gap, and get no error. */
STORY(a_trimmed_shard_stays_as_long_as_an_earlier_one_of_its_partition)
{
    w->tune = run_hours_as_seconds;
    open_stream(w);
    update_topic(w, -1, 0, 0);
    reshard(w, 0, NO_SHARD);
    reshard(w, 1, NO_SHARD);
    put_large_batch(w, 4);
    reshard(w, 3, 4);
    reshard(w, 2, NO_SHARD); /* its child 7 continues the idle partition of shard 4 */
    CHECK(cluster_map_shard(current_stream(w), 7)->predecessor == 4);
    put_large_batch(w, 7);
    CHECK(trim_shard(w, await_leader(w, NO_NODE), 7, RECORDS) == 0);
    reshard(w, 7, NO_SHARD);
    run_ms(w, 60000);
    CHECK(cluster_map_shard(current_stream(w), 2) == NULL);
    CHECK(cluster_map_shard(current_stream(w), 7) != NULL && first_offset_in(w, 4) == 0);
    CHECK(trim_shard(w, await_leader(w, NO_NODE), 4, RECORDS) == 0);
    run_ms(w, 30000);
    CHECK(cluster_map_shard(current_stream(w), 7) == NULL);
}

STORY(a_size_limit_reaches_past_a_removed_shard)
{
    w->tune = run_hours_as_seconds;
    open_stream(w);
    update_topic(w, -1, 5000, 0);
    reshard(w, 0, NO_SHARD);
    reshard(w, 1, NO_SHARD);
    put_large_batch(w, 4);
    reshard(w, 3, 4);
    reshard(w, 2, NO_SHARD);
    reshard(w, 7, NO_SHARD);
    run_ms(w, 60000);
    CHECK(cluster_map_shard(current_stream(w), 7) == NULL && first_offset_in(w, 4) == 0);
    put_large_batch(w, 8);
    put_large_batch(w, 8);
    run_ms(w, 30000);
    CHECK(first_offset_in(w, 8) == RECORDS && cluster_map_shard(current_stream(w), 4) == NULL);
}

STORY(a_size_limit_and_a_trim_reach_into_the_store)
{
    tier_open(w);
    put_batches(w, 1, 0);
    int64_t batch_bytes = (int64_t)shard_local_bytes(leading_shard(w));
    put_batches(w, 299, 30);
    await_released(w, 280 * RECORDS);
    size_t objects = list_extents();
    update_topic(w, -1, 130 * batch_bytes, 0);
    run_ms(w, 30000);
    uint64_t first = first_offset(w);
    CHECK(first <= 170 * RECORDS && first > 160 * RECORDS); /* an extent has 8 batches */
    check_all_readable(w, 1, first);
    CHECK(trim_shard(w, await_leader(w, NO_NODE), 0, first + 40) == 0);
    run_ms(w, 60000);
    CHECK(fetch(dial(w, 2), first + 39, 0).code == SLUICE_E_EXPIRED && list_extents() < objects);
    check_all_readable(w, 2, first + 40);
}

/* K6: an isolated leader neither acknowledges a trim nor calls an offset too high. */
STORY(a_trim_needs_a_quorum_and_survives_a_power_loss)
{
    open_stream(w);
    put_batches(w, 4, 0);
    unsigned old = await_leader(w, NO_NODE);
    CHECK(trim_shard(w, (old + 1) % 3, 0, 4) == SLUICE_E_NOT_LEADER);
    CHECK(trim_shard(w, old, 0, 13) == SLUICE_E_INVALID && first_offset(w) == 0);
    cut_off(w, old, true);
    CHECK(trim_shard(w, old, 0, 13) == SLUICE_E_UNKNOWN_OUTCOME);
    CHECK(trim_shard(w, await_leader(w, old), 0, 4) == 0);
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_POWER);
        node_up(w, i);
    }
    run_ms(w, 5000);
    CHECK(first_offset(w) == 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_minute_is_exact_and_does_not_apply_while_compacted),
        cmocka_unit_test(an_empty_shard_stays_as_long_as_its_parent),
        cmocka_unit_test(an_empty_shard_stays_as_long_as_the_one_it_was_merged_with),
        cmocka_unit_test(a_size_limit_applies_to_the_whole_partition),
        cmocka_unit_test(a_size_limit_deletes_the_earlier_shard_first),
        cmocka_unit_test(a_trimmed_shard_stays_as_long_as_an_earlier_one_of_its_partition),
        cmocka_unit_test(a_size_limit_reaches_past_a_removed_shard),
        cmocka_unit_test(a_size_limit_and_a_trim_reach_into_the_store),
        cmocka_unit_test(a_trim_needs_a_quorum_and_survives_a_power_loss),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
