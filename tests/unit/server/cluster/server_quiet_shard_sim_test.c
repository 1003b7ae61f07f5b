/* Quiet shards upload fewer extents. This must not weaken restores, releases or expiry. */
#include "server_backup_fixture.h"

#include "server/tiering/shard/tier_impl.h"

static unsigned feature_level; /* 0: the newest */

static void tune(struct settings *s, unsigned node)
{
    tier_tune(s, node);
    s->store_extent = 16 << 20;
    s->test_page_refs = 0;
    s->test_features = feature_level;
}

static void open_cluster(struct world *w, uint32_t local_hours)
{
    tier.world = w;
    w->tune = tune;
    world_open(w, 3);
    create_stream(w, 0, "s", 3);
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.url = (char *)STORE_URL;
    m.set_local_hours = true;
    m.local_hours = local_hours;
    CHECK(decode(ask(w, 0, FRAME_STORE_CHANGE, &m)).code == 0);
}

/* Puts a batch for each round. */
static void put_for_hours(struct world *w, unsigned hours)
{
    put_batches(w, hours * HOUR_MS / 1000, 1000);
}

static const struct tail_chain *leaders_chain(struct world *w)
{
    return &leading_shard(w)->tier->backup.chain;
}

STORY(tails_alone_restore_several_hours_after_a_change_of_leader)
{
    open_cluster(w, 24);
    set_passphrase(w, passphrase_key);
    put_for_hours(w, 3);
    CHECK(list_extents() == 0 && metrics_of(w, leader(w))->store_shards_behind == 0);
    put_for_hours(w, 2);
    CHECK(list_extents() == 1);
    restart(w, leader(w), SIM_CRASH_POWER);
    put_for_hours(w, 3);
    await_recovery_point(w);
    CHECK(leaders_chain(w)->n > 10);
    lose_cluster(w);
    restore_cluster(w);
    CHECK(tier.batches == 80);
    check_all_readable(w, 1, 0);
}

STORY(records_that_no_tail_has_are_uploaded_hourly)
{
    open_cluster(w, 24);
    put_for_hours(w, 4);
    CHECK(list_extents() >= 2); /* without a backup */
    set_passphrase(w, passphrase_key);
    await_recovery_point(w);
    size_t extents = list_extents();
    set_faults(
        &(struct object_sim_faults){.ops = 1u << OBJECT_PUT, .prefix = STORE_TAILS, .deny = true});
    put_for_hours(w, 4);
    CHECK(list_extents() >= extents + 2);
}

/* T2 */
STORY(a_repeated_round_has_tails_of_other_names)
{
    open_cluster(w, 24);
    set_passphrase(w, passphrase_key);
    put_for_hours(w, 1);
    set_faults(
        &(struct object_sim_faults){.ops = 1u << OBJECT_PUT, .prefix = STORE_POINTS, .deny = true});
    put_for_hours(w, 1);
    set_faults(NULL);
    await_recovery_point(w);
    CHECK(object_sim_stats(tier.store)->overwrites == 0);
    lose_cluster(w);
    restore_cluster(w);
    CHECK(tier.batches == 20);
    check_all_readable(w, 1, 0);
}

STORY(released_records_expire_within_an_hour)
{
    enum { RETENTION_MS = 24 * HOUR_MS, REVIEWS_MS = 12000 };
    open_cluster(w, 4);
    set_passphrase(w, passphrase_key);
    put_for_hours(w, 5);
    await_released(w, 40 * (uint64_t)RECORDS);
    CHECK(leading_shard(w)->state.manifest.refs[0].to >= 40 * (uint64_t)RECORDS);
    run_ms(w, tier.times_ms[0] + RETENTION_MS - env_wall_ms(w->env));
    for (unsigned i = 0; i < 70; i++) {
        uint64_t horizon_ms = env_wall_ms(w->env) - RETENTION_MS;
        uint64_t first = leading_shard(w)->state.first / RECORDS;
        CHECK(first == 0 || tier.times_ms[first - 1] < horizon_ms);
        CHECK(first == tier.batches || tier.times_ms[first] + HOUR_MS + REVIEWS_MS > horizon_ms);
        run_ms(w, 1000);
    }
}

STORY(an_extent_of_several_hours_is_repaired_under_its_name)
{
    open_cluster(w, 48);
    set_retention(w, RETENTION_HOURS);
    set_passphrase(w, passphrase_key);
    put_for_hours(w, 5);
    CHECK(list_extents() == 1);
    const struct object_entry lost = tier.objects[0];
    CHECK(extent_count_blocks(&leading_shard(w)->state.manifest.refs[0]) >= 4);
    CHECK(object_sim_delete(tier.store, lost.name));
    run_ms(w, 25 * (uint64_t)HOUR_MS);
    size_t len;
    CHECK(object_sim_read(tier.store, lost.name, &len) != NULL && len == lost.bytes);
}

STORY(level_14_keeps_its_format_and_the_upgrade_changes_it)
{
    feature_level = 14;
    open_cluster(w, 24);
    set_passphrase(w, passphrase_key);
    put_for_hours(w, 2);
    CHECK(list_extents() > 0);
    do {
        put_batches(w, 1, 1500);
    } while (leaders_chain(w)->n == 0);
    CHECK(!tail_piece_is_compact(&leaders_chain(w)->pieces[0]));
    feature_level = 0;
    for (unsigned node = 0; node < 3; node++) {
        restart(w, node, SIM_CRASH_KILL);
        put_batches(w, 2, 1000);
    }
    put_for_hours(w, 1);
    await_recovery_point(w);
    CHECK(leaders_chain(w)->n > 0 && tail_piece_is_compact(&leaders_chain(w)->pieces[0]));
    uint64_t batches = tier.batches;
    lose_cluster(w);
    restore_cluster(w);
    CHECK(tier.batches == batches);
    check_all_readable(w, 1, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tails_alone_restore_several_hours_after_a_change_of_leader),
        cmocka_unit_test(records_that_no_tail_has_are_uploaded_hourly),
        cmocka_unit_test(a_repeated_round_has_tails_of_other_names),
        cmocka_unit_test(released_records_expire_within_an_hour),
        cmocka_unit_test(an_extent_of_several_hours_is_repaired_under_its_name),
        cmocka_unit_test(level_14_keeps_its_format_and_the_upgrade_changes_it),
    };
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
