/* Tests tiering with damaged replicas, wrong clocks, a small cache and objects that cannot be
 * deleted. */
#include "server_tier_fixture.h"

#include "server/tiering/shard/tier_impl.h"

static void release_batches(struct world *w, unsigned n)
{
    tier_open(w);
    put_batches(w, n, 50);
    await_released(w, end_offset());
}

STORY(a_leader_that_lacks_its_first_local_batch_keeps_released_records)
{
    release_batches(w, 30);
    uint64_t released = end_offset();
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__PAUSE);
    put_batches(w, 5, 0);
    /* Recovery leaves such a hole when a block of the journal is lost. */
    struct shard *s = leading_shard(w);
    batch_log_reset(s->batches, released + RECORDS, end_offset());
    batch_log_reset(s->batches, released, end_offset());
    run_ms(w, 2 * LANE_RETENTION_MS);
    CHECK(s->state.first == 0);
    CHECK(position_at(w, leader(w), tier.times_ms[7]).offset == 7 * RECORDS);
}

STORY(a_leader_does_not_trim_a_hole_whose_age_is_unknown)
{
    tier_open(w);
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__PAUSE);
    put_batches(w, 5, 0);
    struct shard *s = leading_shard(w);
    batch_log_reset(s->batches, RECORDS, end_offset());
    batch_log_reset(s->batches, 0, end_offset());
    run_ms(w, 2 * LANE_RETENTION_MS);
    CHECK(s->state.first == 0);
    run_ms(w, RETENTION_HOURS * HOUR_MS);
    CHECK(s->state.first == end_offset());
}

STORY(a_follower_that_has_not_applied_a_release_reports_nothing_as_expired)
{
    tier_open(w);
    put_batches(w, 10, 50);
    /* Recovery trims this far if the journal has the trim of a release, but no later snapshot. */
    unsigned node = (leader(w) + 1) % 3;
    batch_log_trim(shard_on(w, node)->batches, 5 * RECORDS);
    CHECK(fetch(dial(w, node), 0, 0).code == SLUICE_E_STALE);
    CHECK(position(dial(w, node), SLUICE__POSITION__KIND__TRIM_HORIZON, "").offset == 0);
    CHECK(position_at(w, node, tier.times_ms[2]).code == SLUICE_E_STALE);
    CHECK(position_at(w, node, tier.times_ms[7]).offset == 7 * RECORDS);
    check_all_readable(w, node, 5 * RECORDS);
}

static void set_clocks(struct world *w, int64_t ahead_ms)
{
    for (unsigned node = 0; node < 3; node++) {
        sim_host_set_clock(w->nodes[node].host, ahead_ms, 0);
    }
}

/* Sets the clocks while the nodes are down, and returns the time of a batch that is put later. */
static uint64_t put_after_reboot(struct world *w, int64_t ahead_ms)
{
    for (unsigned node = 0; node < 3; node++) {
        node_down(w, node, SIM_CRASH_KILL);
    }
    set_clocks(w, ahead_ms);
    for (unsigned node = 0; node < 3; node++) {
        node_up(w, node);
    }
    run_ms(w, 2 * LANE_CLOCK_STEADY_MS);
    put_batches(w, 1, 0);
    return tier.times_ms[tier.batches - 1];
}

static void correct_fast_clocks(struct world *w, bool release_wrong_times)
{
    release_batches(w, 30);
    set_clocks(w, 60 * HOUR_MS);
    run_ms(w, 3000);
    put_batches(w, 10, 50);
    CHECK(tier.times_ms[39] > tier.times_ms[29] + 60 * HOUR_MS);
    if (release_wrong_times) {
        await_released(w, end_offset());
    }
    uint64_t time_ms = put_after_reboot(w, 0);
    CHECK(time_ms <= SIM_WALL_START_MS + now_ms(w));
    CHECK(position_at(w, 0, tier.times_ms[29] + 1).offset == 30 * RECORDS);
    CHECK(position_at(w, 0, time_ms + 1).offset == end_offset());
    check_all_readable(w, 0, 0);
}

STORY(the_time_goes_back_although_all_earlier_records_are_released)
{
    correct_fast_clocks(w, false);
}

STORY(the_time_goes_back_although_all_records_are_released)
{
    correct_fast_clocks(w, true);
}

STORY(the_time_does_not_follow_slow_clocks_into_released_records)
{
    tier_open(w);
    put_batches(w, 100, 2000);
    await_released(w, end_offset());
    CHECK(put_after_reboot(w, -180000) >= tier.times_ms[99]);
}

static struct tier_cache *cache_of(struct world *w, unsigned node)
{
    return &shard_on(w, node)->lane->tier->cache;
}

STORY(the_smallest_cache_holds_the_pages_above_a_record)
{
    release_batches(w, 600);
    CHECK(leading_shard(w)->state.manifest.refs[0].level == 3);
    unsigned node = (leader(w) + 1) % 3;
    cache_of(w, node)->max = (1 << 20) / 64; /* one of 64 lanes */
    check_all_readable(w, node, 0);
}

/* Returns the time that a node takes to return the first batches. */
static uint64_t time_sequential_read(struct world *w, unsigned node)
{
    uint64_t began = now_ms(w);
    for (uint64_t offset = 0; offset < 100 * RECORDS;) {
        struct answer a = fetch(dial(w, node), offset, 0);
        CHECK(a.code == 0);
        offset = a.next;
    }
    return now_ms(w) - began;
}

STORY(readers_that_have_left_do_not_end_reading_ahead)
{
    release_batches(w, 400);
    unsigned used = (leader(w) + 1) % 3, unused = (leader(w) + 2) % 3;
    cache_of(w, used)->max = cache_of(w, unused)->max = 128 << 10;
    for (uint64_t batch = 150; batch < tier.batches; batch += 8) {
        CHECK(fetch(dial(w, used), batch * RECORDS, 0).code == 0);
    }
    run_ms(w, 30000);
    set_faults(&(struct object_sim_faults){.delay_ns = {50 * MS, 50 * MS}});
    CHECK(time_sequential_read(w, used) < time_sequential_read(w, unused) * 3 / 2);
}

/* Finds two shards with the same leader, in the order of their lane's list. */
static bool find_shards_of_one_leader(struct world *w, char prefixes[2][OBJECT_NAME_MAX])
{
    for (unsigned node = 0; node < 3; node++) {
        unsigned n = 0;
        const struct shard *s;
        LIST_FOREACH(s, &shard_on(w, node)->lane->shards, others)
        {
            if (s->ready && s->state.next > 0 && n < 2) {
                store_shard_prefix(s->state.identity.stream_id, 0, prefixes[n++]);
            }
        }
        if (n == 2) {
            return true;
        }
    }
    return false;
}

STORY(a_shard_whose_deletions_fail_does_not_block_the_others)
{
    tier_open(w);
    const char *names[] = {"a", "b", "c", "d"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        create_stream(w, 0, names[i], 3);
        tier.batches = 0;
        put_batches(w, 3, 0);
    }
    run_ms(w, 20 * HOUR_MS);
    char prefixes[2][OBJECT_NAME_MAX];
    CHECK(find_shards_of_one_leader(w, prefixes));
    CHECK(object_sim_list(tier.store, prefixes[1], NULL, 0) == 1);
    set_faults(&(struct object_sim_faults){.prefix = prefixes[0], .deny = true});
    run_ms(w, 12 * HOUR_MS);
    CHECK(object_sim_list(tier.store, prefixes[0], NULL, 0) == 1);
    CHECK(object_sim_list(tier.store, prefixes[1], NULL, 0) == 0);
}

STORY(a_full_extent_is_uploaded_without_waiting_for_the_next_review)
{
    tier_open(w);
    run_ms(w, LANE_RETENTION_MS);
    for (unsigned i = 0; i < 5; i++) {
        uint64_t before = end_offset();
        put_batches(w, 10, 0);
        run_ms(w, LANE_RETENTION_MS / 5);
        CHECK(leading_shard(w)->state.manifest.stored > before);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_leader_that_lacks_its_first_local_batch_keeps_released_records),
        cmocka_unit_test(a_leader_does_not_trim_a_hole_whose_age_is_unknown),
        cmocka_unit_test(a_follower_that_has_not_applied_a_release_reports_nothing_as_expired),
        cmocka_unit_test(the_time_goes_back_although_all_earlier_records_are_released),
        cmocka_unit_test(the_time_goes_back_although_all_records_are_released),
        cmocka_unit_test(the_time_does_not_follow_slow_clocks_into_released_records),
        cmocka_unit_test(the_smallest_cache_holds_the_pages_above_a_record),
        cmocka_unit_test(readers_that_have_left_do_not_end_reading_ahead),
        cmocka_unit_test(a_full_extent_is_uploaded_without_waiting_for_the_next_review),
        cmocka_unit_test(a_shard_whose_deletions_fail_does_not_block_the_others)};
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
