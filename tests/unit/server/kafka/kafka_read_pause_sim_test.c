/* While Kafka clients read an on-demand stream, or it is compacted, its partitions change only on
 * request. */
#include "tests/unit/server/kafka/kafka_admin_fixture.h"
#include "tests/unit/server/kafka/kafka_group_requests.h"
#include "tests/unit/server/kafka/kafka_session_fixture.h"

#include "proto/quota_message.h"
#include "server/kafka/groups/stats.h"
#include "server/state/map/map_partitions.h"
#include "server/state/map/map_scaling.h"

enum {
    TIME_SCALE = 30,
    PAUSE_MS = 15 * 60000 / TIME_SCALE,
    MARGIN_MS = 5 * 60000 / TIME_SCALE,
    SCALED_HOUR_MS = 3600000 / TIME_SCALE,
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
    request.force = m.force;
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

/* ---- stopped groups ---- */

/* Returns a connection after the group "g" has committed, without ever fetching. */
static struct kafka_client *open_committed_topic(struct world *w)
{
    w->tune = tune;
    struct kafka_client *c = open_topic(w, 3);
    int error = -1;
    for (unsigned i = 0; i < 50 && error != 0; i++, run_ms(w, 200)) {
        error = commit_error(KAFKA_CALL(c, 9, commit_request(outsider("g"), "s", 0, 0)));
    }
    CHECK(error == 0);
    run_ms(w, 11000);
    UPDATE(w, .max_shards = 6);
    return c;
}

static bool metrics_name_the_group(struct world *w)
{
    bool found = false;
    for (unsigned i = 0; i < 3; i++) {
        struct kafka_group_stats x = kafka_group_stats_collect(w->nodes[i].node->shared.lanes[0]);
        found |= x.n_samples == 1 && x.samples->n_paused == 1 && x.samples->paused[0][0] == 's';
        free(x.samples);
    }
    return found;
}

STORY(a_stopped_group_counts_for_the_retention_also_with_a_node_down)
{
    CHECK(set_setting(open_committed_topic(w), "retention.ms", "14400000") == 0);
    CHECK(metrics_name_the_group(w));
    node_down(w, controller_leader(w), SIM_CRASH_KILL);
    run_ms(w, 5000);
    uint64_t version = w->nodes[controller_leader(w)].node->map->version;
    run_ms(w, 4ull * SCALED_HOUR_MS - 20000);
    CHECK(is_unchanged(w) && limit_percent(w) == 600);
    CHECK(w->nodes[controller_leader(w)].node->map->version - version <= 12);
    for (unsigned i = 0; i < 3; i++) {
        if (w->nodes[i].node == NULL) {
            node_up(w, i);
        }
    }
    run_ms(w, SCALED_HOUR_MS + 60000);
    CHECK(leaders_stream(w)->n_open == 4 && limit_percent(w) == 100 && !metrics_name_the_group(w));
}

STORY(a_stopped_group_counts_after_an_outage_and_until_it_is_deleted)
{
    open_committed_topic(w);
    for (unsigned i = 0; i < 3; i++) {
        node_down(w, i, SIM_CRASH_KILL);
    }
    run_ms(w, 2ull * SCALED_HOUR_MS);
    for (unsigned i = 0; i < 3; i++) {
        node_up(w, i);
    }
    run_ms(w, SCALED_HOUR_MS);
    CHECK(is_unchanged(w));
    struct kafka_client *c = kafka_dial(w, 0);
    const struct kafka_delete_groups_response *r = KAFKA_CALL(c, 2, delete_request("g"));
    CHECK(r->results[0].error_code == 0);
    run_ms(w, SCALED_HOUR_MS + SPLIT_MS);
    CHECK(leaders_stream(w)->n_open == 4);
}

/* ---- compaction ---- */

static int reshard_code(struct world *w, Sluice__StreamReshard__Kind kind, uint32_t target)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.name = (char *)"s";
    m.kind = kind;
    m.target = target;
    m.shard = 1;
    m.adjacent = 2;
    return request_code(dial(w, 0), FRAME_STREAM_RESHARD, &m);
}

static int update_code(struct world *w, Sluice__StreamUpdate m)
{
    Sluice__StreamUpdate request = SLUICE__STREAM_UPDATE__INIT;
    request.name = (char *)"s";
    request.distribution = m.distribution;
    request.warm = m.warm_mibps != 0;
    request.warm_mibps = m.warm_mibps;
    request.set_max_shards = m.max_shards != 0;
    request.max_shards = m.max_shards;
    return request_code(dial(w, 0), FRAME_STREAM_UPDATE, &request);
}
#define UPDATE_CODE(w, ...) update_code(w, (Sluice__StreamUpdate){__VA_ARGS__})

STORY(the_keys_of_a_compacted_stream_move_only_by_force)
{
    w->tune = tune;
    struct kafka_client *c = open_topic(w, 3);
    CHECK(set_setting(c, "cleanup.policy", "compact") == 0);
    CHECK(grow_topic(c, 2) == 0); /* Kafka's request keeps its meaning */
    run_ms(w, SPLIT_MS);
    CHECK(reshard_code(w, SLUICE__STREAM_RESHARD__KIND__SPLIT, 0) == SLUICE_E_REFUSED);
    CHECK(reshard_code(w, SLUICE__STREAM_RESHARD__KIND__MERGE, 0) == SLUICE_E_REFUSED);
    CHECK(reshard_code(w, SLUICE__STREAM_RESHARD__KIND__COUNT, 4) == SLUICE_E_REFUSED);
    CHECK(reshard_code(w, SLUICE__STREAM_RESHARD__KIND__PARTITIONS, 3) == SLUICE_E_REFUSED);
    CHECK(reshard_code(w, SLUICE__STREAM_RESHARD__KIND__COUNT, 2) == 0);
    CHECK(UPDATE_CODE(w, .distribution = SLUICE__STREAM_UPDATE__DISTRIBUTION__KAFKA) ==
          SLUICE_E_REFUSED);
    CHECK(UPDATE_CODE(w, .distribution = SLUICE__STREAM_UPDATE__DISTRIBUTION__BY_KEYS) == 0);

    UPDATE(w, .max_shards = 8, .kafka_splits = SLUICE__KAFKA_SPLITS__KAFKA_SPLITS_AUTOMATIC);
    CHECK(UPDATE_CODE(w, .warm_mibps = 2) == SLUICE_E_REFUSED);
    CHECK(UPDATE_CODE(w, .max_shards = 1) == SLUICE_E_REFUSED);
    run_ms(w, SCALED_HOUR_MS);
    CHECK(leaders_stream(w)->n_shards == 3 && limit_percent(w) == 400);

    UPDATE(w, .warm = true, .warm_mibps = 2, .force = true);
    run_ms(w, SPLIT_MS);
    CHECK(leaders_stream(w)->n_open == 8);
    UPDATE(w, .warm = true, .warm_mibps = 0);
    node_down(w, controller_leader(w), SIM_CRASH_KILL);
    run_ms(w, 2ull * SCALED_HOUR_MS);
    CHECK(leaders_stream(w)->n_open == 8 && leaders_stream(w)->n_reshards == 0);
}

/* ---- quotas ---- */

/* Returns the limits that the stream's only shard enforces, and that its load reports. */
static uint32_t enforced_percent(struct world *w, struct kafka_client *c)
{
    keep_reading(w, c, 6000);
    write_to(c, 0, numbered(0, 1));
    struct shard *s =
        shard_find(w->nodes[leader(w)].node->shared.lanes[0], leaders_stream(w)->shards[0].group);
    Sluice__StreamLoad m = SLUICE__STREAM_LOAD__INIT;
    m.name = (char *)"s";
    const struct got *g = ask(w, 0, FRAME_STREAM_LOAD, &m);
    Sluice__StreamLoadReply *load = sluice__stream_load_reply__unpack(NULL, g->len, g->message);
    CHECK(load->limit_percent == s->capacity.percent);
    sluice__stream_load_reply__free_unpacked(load, NULL);
    return s->capacity.percent;
}

STORY(paused_streams_share_what_the_quota_has_left)
{
    struct kafka_client *c = open_read_topic(w);
    UPDATE(w, .max_shards = 100);
    CHECK(enforced_percent(w, c) == 10000);
    Sluice__QuotaValues values =
        quota_values_to_message((struct quota_values){.of[QUOTA_SHARDS] = 15});
    Sluice__QuotaChange quota = SLUICE__QUOTA_CHANGE__INIT;
    quota.scope = (Sluice__QuotaChange__Scope)QUOTA_OF_ACCOUNT;
    quota.set = &values;
    CHECK(request_code(dial(w, 0), FRAME_QUOTA_CHANGE, &quota) == 0);
    CHECK(enforced_percent(w, c) == 1500);

    Sluice__TopicSettings topic = SLUICE__TOPIC_SETTINGS__INIT;
    topic.cleanup = SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT;
    Sluice__StreamCreate other = SLUICE__STREAM_CREATE__INIT;
    other.name = (char *)"other";
    other.shards = 4;
    other.on_demand = true;
    other.topic = &topic;
    CHECK(request_code(dial(w, 0), FRAME_STREAM_CREATE, &other) == 0);
    CHECK(enforced_percent(w, c) == 600); /* its own shard, and half of the other ten */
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
        cmocka_unit_test(a_stopped_group_counts_for_the_retention_also_with_a_node_down),
        cmocka_unit_test(a_stopped_group_counts_after_an_outage_and_until_it_is_deleted),
        cmocka_unit_test(the_keys_of_a_compacted_stream_move_only_by_force),
        cmocka_unit_test(paused_streams_share_what_the_quota_has_left),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
