/* While Kafka clients read an on-demand stream, its partitions change only on request. */
#include "tests/unit/server/kafka/kafka_session_fixture.h"

#include "server/state/map/map_partitions.h"
#include "server/state/map/map_scaling.h"

enum {
    TIME_SCALE = 30,
    PAUSE_MS = 15 * 60000 / TIME_SCALE,
    MARGIN_MS = 5 * 60000 / TIME_SCALE,
    SHARD_BYTES = 1 << 18,
    SPLIT_MS = 12000 /* enough for a stream to get the shards that it needs */
};

static void tune(struct settings *s, unsigned node)
{
    kafka_on(s, node);
    snprintf(s->limits, sizeof s->limits, "kinesis");
    s->shard_bytes_per_s = SHARD_BYTES;
    s->saved_capacity_s = 0;
    s->time_scale = TIME_SCALE;
}

static const struct map_stream *leaders_stream(struct world *w)
{
    return cluster_map_stream_by_id(w->nodes[controller_leader(w)].node->map, w->stream_id);
}

static bool is_unchanged(struct world *w)
{
    return leaders_stream(w)->n_shards == 1 && leaders_stream(w)->n_reshards == 0;
}

static const struct settings scaled = {.time_scale = TIME_SCALE};

static uint64_t pause_end_ms(struct world *w)
{
    return map_scaling_pause_end_ms(leaders_stream(w), &scaled);
}

static uint32_t limit_percent(struct world *w)
{
    return map_scaling_limit_percent(leaders_stream(w), &scaled, UINT32_MAX, env_wall_ms(w->env));
}

/* Makes the stream on-demand. Without a pause, it then grows from one shard to four. */
static void update(struct world *w, Sluice__StreamUpdate m)
{
    Sluice__StreamUpdate request = SLUICE__STREAM_UPDATE__INIT;
    request.name = (char *)"s";
    request.mode = SLUICE__STREAM_UPDATE__MODE__ON_DEMAND;
    request.warm = m.warm;
    request.warm_mibps = m.warm_mibps;
    request.set_max_shards = m.max_shards != 0;
    request.max_shards = m.max_shards;
    request.kafka_splits = m.kafka_splits;
    CHECK(request_code(dial(w, controller_leader(w)), FRAME_STREAM_UPDATE, &request) == 0);
}
#define UPDATE(w, ...) update(w, (Sluice__StreamUpdate){__VA_ARGS__})

/* Returns a connection to a follower, from which one empty Fetch has been recorded. */
static struct kafka_client *open_read_topic(struct world *w)
{
    w->tune = tune;
    open_topic(w, 3);
    struct kafka_client *c = kafka_dial(w, (leader(w) + 1) % 3);
    CHECK(fetch_at(c, 0, 0).n == 0);
    run_ms(w, 200);
    return c;
}

static void keep_reading(struct world *w, struct kafka_client *c, uint64_t ms)
{
    for (uint64_t end = now_ms(w) + ms; now_ms(w) < end; run_ms(w, 1000)) {
        fetch_at(c, 0, 0);
    }
}

STORY(one_empty_fetch_at_a_follower_counts_for_15_minutes)
{
    open_read_topic(w);
    uint64_t read_ms = now_ms(w);
    UPDATE(w, .max_shards = 6);
    node_down(w, controller_leader(w), SIM_CRASH_KILL);
    run_ms(w, read_ms + PAUSE_MS - now_ms(w));
    CHECK(is_unchanged(w));
    run_ms(w, MARGIN_MS + 2 * SPLIT_MS);
    CHECK(leaders_stream(w)->n_open == 4);
}

STORY(a_session_whose_partitions_are_all_parked_keeps_counting)
{
    struct session_consumer *s = session_open(open_read_topic(w), 1);
    UPDATE(w, .max_shards = 6);
    run_ms(w, 200);
    uint64_t version = w->nodes[0].node->map->version;
    for (uint64_t end = now_ms(w) + 3ull * PAUSE_MS; now_ms(w) < end;) {
        CHECK(session_poll(s) == 0 && is_unchanged(w) && limit_percent(w) == 600);
        CHECK(pause_end_ms(w) + 2000 >= env_wall_ms(w->env) + PAUSE_MS);
    }
    CHECK(w->nodes[0].node->map->version - version <= 3 * PAUSE_MS / MARGIN_MS + 1);
    run_ms(w, PAUSE_MS + MARGIN_MS + SPLIT_MS);
    CHECK(leaders_stream(w)->n_open == 4 && limit_percent(w) == 100);
}

STORY(reads_of_a_topic_with_fixed_partitions_are_not_recorded)
{
    struct kafka_client *c = open_topic(w, 3);
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = (char *)"s";
    m.distribution = SLUICE__STREAM_UPDATE__DISTRIBUTION__KAFKA;
    change_stream(w, FRAME_STREAM_UPDATE, &m);
    keep_reading(w, c, 3000);
    CHECK(pause_end_ms(w) == 0);
}

STORY(a_fetch_does_not_wait_for_the_controller)
{
    struct kafka_client *c = open_read_topic(w);
    unsigned node = (leader(w) + 1) % 3;
    run_ms(w, MARGIN_MS + 1000);
    node_down(w, (node + 1) % 3, SIM_CRASH_KILL);
    node_down(w, (node + 2) % 3, SIM_CRASH_KILL);
    uint64_t began_ms = now_ms(w);
    CHECK(fetch_at(c, 0, 0).error == 0 && now_ms(w) - began_ms < 100);
}

STORY(the_option_allows_splits_under_readers)
{
    struct kafka_client *c = open_read_topic(w);
    UPDATE(w, .kafka_splits = SLUICE__KAFKA_SPLITS__KAFKA_SPLITS_ON_REQUEST);
    keep_reading(w, c, SPLIT_MS);
    CHECK(is_unchanged(w));
    UPDATE(w, .kafka_splits = SLUICE__KAFKA_SPLITS__KAFKA_SPLITS_AUTOMATIC);
    UPDATE(w, .max_shards = 6);
    keep_reading(w, c, SPLIT_MS);
    CHECK(leaders_stream(w)->n_open == 4 && limit_percent(w) == 100);
    UPDATE(w, .kafka_splits = SLUICE__KAFKA_SPLITS__KAFKA_SPLITS_ON_REQUEST);
    CHECK(limit_percent(w) == 150);
}

STORY(warm_throughput_and_a_lower_maximum_are_requests)
{
    struct kafka_client *c = open_read_topic(w);
    UPDATE(w, .warm = true, .warm_mibps = 2);
    keep_reading(w, c, SPLIT_MS);
    CHECK(leaders_stream(w)->n_open == 8);

    /* Idle shards are not merged, even within the time that a warm-up has for its splits. */
    UPDATE(w, .warm = true, .warm_mibps = 0);
    keep_reading(w, c, 2ull * PAUSE_MS);
    UPDATE(w, .warm = true, .warm_mibps = 1);
    keep_reading(w, c, 2ull * PAUSE_MS);
    CHECK(leaders_stream(w)->n_open == 8 && leaders_stream(w)->n_reshards == 0);

    UPDATE(w, .warm = true, .warm_mibps = 0, .max_shards = 2);
    keep_reading(w, c, 2ull * SPLIT_MS);
    CHECK(leaders_stream(w)->n_open == 2 && leaders_stream(w)->n_partitions == 8);

    /* An idle partition gets a shard when it is written. */
    UPDATE(w, .max_shards = 8);
    keep_reading(w, c, SPLIT_MS);
    CHECK(leaders_stream(w)->n_open == 2);
    int idle = 0;
    while (!map_partition_is_idle(&leaders_stream(w)->partitions[idle])) {
        idle++;
    }
    write_to(c, idle, numbered(0, 1));
    CHECK(leaders_stream(w)->n_open == 3 && leaders_stream(w)->n_partitions == 8);
}

static void tune_smaller_shards(struct settings *s, unsigned node)
{
    tune(s, node);
    s->shard_bytes_per_s = SHARD_BYTES / 2;
}

STORY(lower_shard_limits_add_shards_only_when_warm_throughput_is_requested_again)
{
    struct kafka_client *c = open_read_topic(w);
    UPDATE(w, .warm = true, .warm_mibps = 1);
    keep_reading(w, c, 2ull * PAUSE_MS);
    w->tune = tune_smaller_shards;
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_KILL);
        node_up(w, i);
    }
    run_ms(w, 3000);
    c = kafka_dial(w, 0);
    keep_reading(w, c, SPLIT_MS);
    CHECK(leaders_stream(w)->n_open == 4);
    UPDATE(w, .warm = true, .warm_mibps = 1);
    keep_reading(w, c, SPLIT_MS);
    CHECK(leaders_stream(w)->n_open == 8);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_empty_fetch_at_a_follower_counts_for_15_minutes),
        cmocka_unit_test(a_session_whose_partitions_are_all_parked_keeps_counting),
        cmocka_unit_test(reads_of_a_topic_with_fixed_partitions_are_not_recorded),
        cmocka_unit_test(a_fetch_does_not_wait_for_the_controller),
        cmocka_unit_test(the_option_allows_splits_under_readers),
        cmocka_unit_test(warm_throughput_and_a_lower_maximum_are_requests),
        cmocka_unit_test(
            lower_shard_limits_add_shards_only_when_warm_throughput_is_requested_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
