/* Restored records, shards and offsets keep the lifetime that they had left in the backup. */
#include "tests/unit/server/kafka/kafka_compaction_fixture.h"

#include "server/aws/endpoint/shard_filter.h"
#include "server/state/map/map_log_group.h"
#include "tests/unit/server/kafka/kafka_group_requests.h"

enum { KEPT_HOURS = 6, KEPT_MS = KEPT_HOURS * HOUR_MS, OUTAGE_MS = 5 * KEPT_MS, GROUP_BATCHES = 5 };
enum { OLD_RECORDS = GROUP_BATCHES * RECORDS };

static uint64_t first_readable(struct world *w)
{
    struct client *c = dial(w, await_leader(w, NO_NODE));
    struct answer a = position(c, SLUICE__POSITION__KIND__TRIM_HORIZON, "");
    CHECK(a.code == 0);
    return a.offset;
}

static void set_kept_hours(struct world *w, uint32_t hours)
{
    Sluice__TopicSettings topic = SLUICE__TOPIC_SETTINGS__INIT;
    topic.retention_ms = (int64_t)hours * RETENTION_HOUR_MS;
    Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
    m.name = TEXT("s");
    m.topic = &topic;
    CHECK(decode(ask(w, 0, FRAME_STREAM_UPDATE, &m)).code == 0);
}

/* The old records then have half of their lifetime left, and the new ones nearly all of it. */
static void put_old_and_new(struct world *w)
{
    open_tiered_topic(w);
    set_passphrase(w, passphrase_key);
    set_kept_hours(w, KEPT_HOURS);
    put_batches(w, GROUP_BATCHES, 10);
    run_ms(w, KEPT_MS / 2);
    put_batches(w, GROUP_BATCHES, 10);
    await_recovery_point(w);
}

static void lose_cluster_for(struct world *w, uint64_t ms)
{
    for (unsigned i = 0; i < w->first; i++) {
        node_down(w, i, SIM_CRASH_KILL);
        sim_disk_wipe(w->nodes[i].host);
    }
    run_ms(w, ms);
    for (unsigned i = 0; i < w->first; i++) {
        node_up(w, i);
    }
    run_ms(w, 8000);
}

STORY(records_keep_their_lifetime_through_two_restores)
{
    put_old_and_new(w);
    lose_cluster_for(w, OUTAGE_MS);
    uint64_t requested_ms = env_wall_ms(w->env);
    const Sluice__StoreRestoreReply *r = restore_cluster(w);
    uint64_t delay_ms = r->expiry_delay_ms, restored_ms = r->recovery_ms + delay_ms;
    CHECK(restored_ms >= requested_ms && restored_ms <= env_wall_ms(w->env));
    await_recovery_point(w);
    lose_cluster_for(w, OUTAGE_MS);
    CHECK(restore_cluster(w)->expiry_delay_ms > delay_ms + OUTAGE_MS);
    set_kept_hours(w, KEPT_HOURS + 1); /* this entry trims, and sets the log's time */
    restart(w, await_leader(w, NO_NODE), SIM_CRASH_POWER);
    run_ms(w, 6000);
    for (unsigned node = 0; node < 3; node++) {
        check_all_readable(w, node, 0);
    }
    CHECK(offset_for(kafka_dial(w, 0), 0, EARLIEST) == 0);
    run_ms(w, KEPT_MS / 2 + HOUR_MS);
    CHECK(first_readable(w) == OLD_RECORDS);
    check_all_readable(w, 0, OLD_RECORDS);
    run_ms(w, KEPT_MS / 2);
    CHECK(first_readable(w) == end_offset());
}

STORY(an_undeleted_shard_stays_for_a_whole_retention_period)
{
    put_old_and_new(w);
    Sluice__StreamDelete deletion = SLUICE__STREAM_DELETE__INIT;
    deletion.force = true;
    deletion.name = TEXT("s");
    CHECK(decode(ask(w, 0, FRAME_STREAM_DELETE, &deletion)).code == 0);
    run_ms(w, 2 * (uint64_t)KEPT_MS);
    Sluice__StoreRestore m = SLUICE__STORE_RESTORE__INIT;
    m.url = TEXT(STORE_URL);
    m.stream = TEXT("s");
    accept_restore(w, ask(w, 0, FRAME_STORE_RESTORE, &m));
    await_restored(w);
    run_ms(w, KEPT_MS / 4);
    check_all_readable(w, 1, 0);
    run_ms(w, KEPT_MS / 2);
    CHECK(first_readable(w) == OLD_RECORDS);
    run_ms(w, KEPT_MS / 4 + 15000);
    CHECK(current_stream(w)->n_shards == 1 && !current_stream(w)->shards->closed);
}

static bool is_at_trim_horizon(struct world *w, uint32_t shard, uint64_t now)
{
    const struct map_stream *s = current_stream(w);
    struct shard_filter f = {.kind = SHARDS_AT_TRIM_HORIZON};
    shard_filter_begin(&f, s, now);
    return shard_filter_takes(&f, s, cluster_map_shard(s, shard), now);
}

/* Neither the offsets' retention nor the filters of ListShards follow the time scale. */
STORY(offsets_and_the_trim_horizon_survive_a_month_in_the_backup)
{
    put_old_and_new(w);
    struct kafka_client *c = kafka_dial(w, 0);
    CHECK(commit_error(KAFKA_CALL(c, 9, commit_request(outsider("g"), "s", 0, 7))) == 0);
    Sluice__StreamReshard split = SLUICE__STREAM_RESHARD__INIT;
    split.force = true; /* the stream may be compacted */
    split.name = TEXT("s");
    CHECK(decode(ask(w, 0, FRAME_STREAM_RESHARD, &split)).code == 0);
    run_ms(w, 3000);
    await_recovery_point(w);
    lose_cluster_for(w, 30 * 24 * (uint64_t)RETENTION_HOUR_MS);
    restore_cluster(w);
    uint64_t now = env_wall_ms(w->env);
    CHECK(is_at_trim_horizon(w, 0, now) && !is_at_trim_horizon(w, 1, now));
    CHECK(!is_at_trim_horizon(w, 0, now + (KEPT_HOURS + 1ull) * RETENTION_HOUR_MS));
    c = kafka_dial(w, 0);
    for (unsigned i = 0; i < 2; i++) {
        const struct kafka_offset_fetch_response *r = KAFKA_CALL(c, 7, offset_request("g", "s", 0));
        CHECK(r->error_code == 0 && r->topics->partitions->committed_offset == 7);
        run_ms(w, 35000); /* the coordinator looks for expired groups */
    }
}

static void select_log_events(struct world *w)
{
    const struct map_stream *s = map_log_group(w->nodes[0].node->map, "000000000000", "logs");
    memcpy(w->stream_id, s->id, sizeof s->id);
    w->group = s->shards->group;
}

/* A restore leaves this shard open. */
STORY(only_the_restored_events_of_a_log_group_expire_later)
{
    enum { DAY_MS = 24 * HOUR_MS };
    backup_open(w);
    Sluice__LogGroup group = SLUICE__LOG_GROUP__INIT;
    group.name = TEXT("logs");
    group.retention_days = 1;
    Sluice__LogGroupChange m = SLUICE__LOG_GROUP_CHANGE__INIT;
    m.group = &group;
    CHECK(decode(ask(w, 0, FRAME_LOG_GROUP_CHANGE, &m)).code == 0);
    run_ms(w, 2000);
    select_log_events(w);
    put_some(w, 3);
    await_recovery_point(w);
    lose_cluster_for(w, 2 * (uint64_t)DAY_MS);
    CHECK(decode(request_restore(w, false)).code == 0);
    run_ms(w, 5000);
    select_log_events(w);
    put_some(w, 2);
    run_ms(w, DAY_MS - 20000);
    CHECK(first_readable(w) == 0);
    run_ms(w, 30000);
    CHECK(first_readable(w) == 5);
}

STORY(a_restored_tombstone_is_still_read)
{
    struct kafka_client *c = open_tiered_topic(w);
    set_passphrase(w, passphrase_key);
    configure(dial(w, 0), CLEANUP(COMPACT), EAGER " delete.retention.ms=100000");
    write_keys(c, 0, 0, 10, 10);
    write_keys(c, 0, 1, 1, TOMBSTONE);
    await_records(c, 0, 10);
    write_keys(c, 0, 2, 1, 10); /* the next manifest records the time of the tombstone's mark */
    await_records(c, 0, 10);
    await_recovery_point(w);
    lose_cluster_for(w, OUTAGE_MS);
    CHECK(decode(request_restore(w, false)).code == 0);
    run_ms(w, 25000);
    CHECK(check_table(kafka_dial(w, 0), 0) == 10);
}

static void tune_level_14(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    s->test_features = 14;
}

STORY(below_level_15_no_delay_is_written)
{
    tier.world = w;
    w->tune = tune_level_14;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    set_passphrase(w, passphrase_key);
    put_batches(w, GROUP_BATCHES, 10);
    await_recovery_point(w);
    lose_cluster(w);
    CHECK(restore_cluster(w)->expiry_delay_ms == 0);
    CHECK(leading_shard(w)->state.settings.expiry_delay_ms == 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(records_keep_their_lifetime_through_two_restores),
        cmocka_unit_test(an_undeleted_shard_stays_for_a_whole_retention_period),
        cmocka_unit_test(offsets_and_the_trim_horizon_survive_a_month_in_the_backup),
        cmocka_unit_test(only_the_restored_events_of_a_log_group_expire_later),
        cmocka_unit_test(a_restored_tombstone_is_still_read),
        cmocka_unit_test(below_level_15_no_delay_is_written),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
