/* Tests the rules for records in the object store (server/shard/README.md). */
#include "server_tier_fixture.h"

#include "server/tiering/shard/tier_impl.h"

static void check_every_replica(struct world *w)
{
    for (unsigned node = 0; node < 3; node++) {
        CHECK(position(dial(w, node), SLUICE__POSITION__KIND__TRIM_HORIZON, "").offset == 0);
        check_all_readable(w, node, 0);
        check_all_readable(w, node, end_offset() / 2 + 1);
    }
}

static void release_and_read(struct world *w)
{
    tier_open(w);
    put_batches(w, 300, 50);
    await_released(w, end_offset());
    const struct shard *s = leading_shard(w);
    CHECK(s->state.first == 0 && shard_local_bytes(s) == 0);
    CHECK(shard_stored_bytes(s) > end_offset() * RECORD_BYTES);
    CHECK(s->state.manifest.refs[0].level >= 2);
    put_batches(w, 10, 0);
    check_every_replica(w);
    CHECK(object_sim_stats(tier.store)->overwrites == 0);
}

static bool store_has_plain_records(void)
{
    uint8_t record[RECORD_BYTES];
    size_t len;
    memset(record, 1, sizeof record);
    const uint8_t *object = object_sim_read(tier.store, object_with(RECORDS, false), &len);
    return memmem(object, len, record, sizeof record) != NULL;
}

STORY(released_records_are_read_from_every_replica)
{
    release_and_read(w);
    CHECK(!store_has_plain_records());
}

STORY(so_are_unencrypted_records)
{
    tier.plain = true;
    release_and_read(w);
    CHECK(store_has_plain_records());
}

static void change_count_under_load(struct world *w, uint32_t replicas)
{
    set_replicas(w, replicas);
    for (unsigned i = 0; !all_have_replicas(w, replicas); i++) {
        CHECK(i < 100);
        put_batches(w, 2, 100);
    }
    run_ms(w, 1000);
}

/* In the end, only replicas remain that never had the first records on their disks. */
STORY(released_records_survive_changes_of_the_replica_count)
{
    tier_open(w);
    run_ms(w, LONE_START_MS);
    put_batches(w, 100, 50);
    await_released(w, end_offset());
    change_count_under_load(w, 1);
    unsigned first = await_leader(w, NO_NODE);
    check_all_readable(w, first, 0);
    await_released(w, end_offset());

    set_faults(&(struct object_sim_faults){.fail_before_ppm = OBJECT_SIM_ALWAYS});
    change_count_under_load(w, 3); /* needs nothing from the store */
    set_faults(NULL);
    CHECK(shard_local_bytes(shard_on(w, (first + 1) % 3)) < 100 * RECORDS * RECORD_BYTES);
    run_ms(w, 5000);
    check_every_replica(w);

    node_down(w, first, SIM_CRASH_POWER);
    run_ms(w, 4000);
    set_replicas(w, 2);
    run_ms(w, 5000);
    node_up(w, first);
    run_ms(w, 3000);
    CHECK(all_have_replicas(w, 2) && shard_on(w, first) == NULL);
    put_batches(w, 30, 50);
    await_released(w, end_offset());
    run_ms(w, 3 * HOUR_MS); /* unreferenced objects are deleted meanwhile */
    for (unsigned i = 1; i < 3; i++) {
        restart(w, (first + i) % 3, SIM_CRASH_KILL);
        check_all_readable(w, (first + i) % 3, 0);
    }
    CHECK(object_sim_stats(tier.store)->overwrites == 0);
}

STORY(without_plain_a_later_setting_does_not_turn_encryption_off)
{
    tier_open(w);
    tier.plain = true;
    for (unsigned node = 0; node < 3; node++) {
        restart(w, node, SIM_CRASH_KILL);
    }
    put_batches(w, 20, 0);
    await_released(w, end_offset());
    CHECK(!store_has_plain_records());
    check_all_readable(w, 0, 0);
}

STORY(time_searches_and_lag_cover_released_records)
{
    tier_open(w);
    put_batches(w, 200, 150);
    await_released(w, end_offset() / 2);
    put_batches(w, 10, 100);
    for (uint64_t i = 0; i < tier.batches; i++) {
        CHECK(position_at(w, i % 3, tier.times_ms[i] + 1).offset == (i + 1) * RECORDS);
        CHECK(position_at(w, i % 3, tier.times_ms[i]).offset == i * RECORDS);
    }
    CHECK(position_at(w, 0, 1).offset == 0);
    restart(w, 0, SIM_CRASH_KILL);
    const struct shard *s = shard_on(w, 0);
    for (uint64_t i = 0; i < tier.batches; i++) {
        uint64_t age = env_wall_ms(s->lane->env) - tier.times_ms[i];
        uint64_t estimate = shard_millis_behind(s, i * RECORDS);
        CHECK(estimate + 1000 > age && estimate < age + 1000);
    }
}

STORY(a_subscriber_gets_released_records)
{
    tier_open(w);
    put_batches(w, 60, 0);
    await_released(w, end_offset());
    put_batches(w, 5, 0);
    Sluice__ConsumerRegister consumer = SLUICE__CONSUMER_REGISTER__INIT;
    consumer.stream = (char *)"s";
    consumer.name = (char *)"c";
    unsigned node = await_leader(w, NO_NODE);
    CHECK(decode(ask(w, node, FRAME_CONSUMER_REGISTER, &consumer)).code == 0);
    run_ms(w, 500);
    Sluice__Subscribe m = SLUICE__SUBSCRIBE__INIT;
    m.stream_id = m.subscriber = (ProtobufCBinaryData){.len = 16, .data = w->stream_id};
    m.consumer_id = cluster_map_stream_by_id(w->nodes[node].node->map, w->stream_id)->consumers->id;
    m.credit = 1 << 20;
    m.heartbeat_ms = 100;
    set_faults(&(struct object_sim_faults){.delay_ns = {100 * MS, 200 * MS}});
    struct client *c = dial(w, node);
    client_send(c, FRAME_SUBSCRIBE, &m, NULL, 0);
    uint64_t offset = 0;
    for (unsigned seen = 2; offset < end_offset(); seen++) {
        while (c->n_got <= seen) {
            run_ms(w, 10);
        }
        Sluice__Push *push = sluice__push__unpack(NULL, c->got[seen].len, c->got[seen].message);
        CHECK(c->got[seen].kind == FRAME_PUSH && push->ended == 0);
        check_records(&c->got[seen], offset, push->next_offset);
        offset = push->next_offset;
        sluice__push__free_unpacked(push, NULL);
    }
}

STORY(t1_only_what_was_read_back_counts_as_stored)
{
    tier_open(w);
    const struct object_sim_faults lies[] = {
        {.ops = 1 << OBJECT_PUT, .prefix = STORE_EXTENTS, .drop_ppm = OBJECT_SIM_ALWAYS},
        {.ops = 1 << OBJECT_PUT, .prefix = STORE_EXTENTS, .change_ppm = OBJECT_SIM_ALWAYS}};
    for (size_t i = 0; i < ARRAY_LEN(lies); i++) {
        set_faults(&lies[i]);
        put_batches(w, 30, 1000);
        CHECK(leading_shard(w)->state.manifest.stored == 0);
    }
    const struct lane_metrics *m = metrics_of(w, leader(w));
    CHECK(m->store_upload_failures_total > 0 && m->store_shards_behind == 1);
    set_faults(NULL);
    await_released(w, end_offset());
    check_every_replica(w);
    uint64_t covered = 0; /* the failed uploads were deleted */
    for (size_t i = 0, n = list_extents(); i < n; i++) {
        struct object_ref ref = ref_of(tier.objects[i].name);
        covered += ref.level == 0 ? ref.to - ref.from : 0;
    }
    CHECK(covered == end_offset());
}

static void lose_object_before_release(struct world *w, bool page)
{
    tier_open(w);
    put_batches(w, 100, 0);
    run_ms(w, 6000);
    CHECK(leading_shard(w)->state.manifest.released == 0);
    CHECK(object_sim_delete(tier.store, object_with(40, page)));
    await_released(w, end_offset());
    CHECK(metrics_of(w, leader(w))->store_repairs_total == 1);
    check_every_replica(w);
}

STORY(an_extent_that_is_lost_before_its_release_is_uploaded_again)
{
    lose_object_before_release(w, false);
}

STORY(so_are_the_records_of_a_lost_page)
{
    lose_object_before_release(w, true);
}

STORY(t2_late_uploads_of_deposed_leaders_change_nothing)
{
    tier_open(w);
    set_faults(&(struct object_sim_faults){.prefix = STORE_EXTENTS,
                                           .delay_ns = {1 * MS, 900 * MS},
                                           .late_ppm = 100000,
                                           .late_ns = {1000 * MS, 30000 * MS}});
    for (unsigned round = 0; round < 6; round++) {
        put_batches(w, 40, 150);
        unsigned old = await_leader(w, NO_NODE);
        cut_off(w, old, true);
        await_leader(w, old);
        put_batches(w, 40, 150);
        cut_off(w, old, false);
    }
    set_faults(NULL);
    await_released(w, end_offset());
    run_ms(w, 30000);
    check_every_replica(w);
    CHECK(object_sim_stats(tier.store)->overwrites == 0);
}

STORY(t3_readers_miss_nothing_through_crashes_and_new_replicas)
{
    tier_open(w);
    for (unsigned round = 0; round < 9; round++) {
        unsigned node = round % 3;
        node_down(w, node, round % 2 == 0 ? SIM_CRASH_POWER : SIM_CRASH_KILL);
        if (round % 4 == 3) {
            sim_disk_wipe(w->nodes[node].host);
        }
        put_batches(w, 60, 100 + 37 * round);
        node_up(w, node);
        run_ms(w, 500);
        for (unsigned i = 0; i < 200 && (shard_on(w, node) == NULL || !replicas_agree(w)); i++) {
            run_ms(w, 100);
        }
        int code;
        uint64_t offset = 0;
        for (unsigned i = 0; (offset = read_from(w, node, offset, &code)) < end_offset(); i++) {
            CHECK(i < 50 && (code == SLUICE_E_STALE || code == SLUICE_E_BUSY));
            run_ms(w, 200);
        }
        run_ms(w, 3000);
    }
    CHECK(leading_shard(w)->state.manifest.released > end_offset() / 2);
    check_every_replica(w);
}

STORY(a_restarted_replica_does_not_count_released_records_as_local)
{
    tier_open(w);
    for (unsigned round = 0; round < 3; round++) {
        put_batches(w, 7, 0);
        await_released(w, end_offset());
        run_ms(w, 1000);
        restart(w, round, SIM_CRASH_KILL);
        CHECK(await_agreement(w, 5000) && shard_local_bytes(shard_on(w, round)) == 0);
    }
}

STORY(a_new_replica_copies_the_local_records_and_no_others)
{
    tier_open(w);
    put_batches(w, 100, 0);
    await_released(w, end_offset());
    uint64_t released = end_offset();
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__PAUSE);
    put_batches(w, 50, 0);
    node_down(w, 2, SIM_CRASH_KILL);
    sim_disk_wipe(w->nodes[2].host);
    node_up(w, 2);
    run_ms(w, 20000);
    const struct shard *s = shard_on(w, 2);
    CHECK(s != NULL && group_joined(s->group) && batch_log_first(s->batches) == released);
    CHECK(shard_local_bytes(s) == shard_local_bytes(leading_shard(w)));
    check_all_readable(w, 2, 0);
}

/* Checks that a reader gets everything except the records of one object, and an error for those. */
static void check_damage_is_reported(struct world *w, const char *name)
{
    struct object_ref ref = ref_of(name);
    int code;
    restart(w, 1, SIM_CRASH_KILL);
    uint64_t reached = read_from(w, 1, 0, &code);
    CHECK(code == SLUICE_E_CORRUPT && ref.from <= reached && reached < ref.to);
    struct client *c = dial(w, 1);
    const struct got *g = client_await(c, fetch_send(c, reached, 0), 5000);
    CHECK(memmem(g->message, g->len, name, strlen(name)) != NULL);
    CHECK(metrics_of(w, 1)->store_damaged_total > 0);
    check_all_readable(w, 1, ref.to);
}

STORY(t4_a_damaged_object_is_an_error_that_names_it)
{
    tier.plain = true; /* so that no authentication tag helps */
    tier_open(w);
    put_batches(w, 100, 0);
    await_released(w, end_offset());
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__PAUSE); /* the scrub would rebuild a page */
    for (unsigned damage = 0; damage < 8; damage++) {
        char name[OBJECT_NAME_MAX];
        size_t len, other_len;
        bool page = damage >= 4;
        snprintf(name, sizeof name, "%s", object_with(110, page));
        uint8_t *object = object_sim_read(tier.store, name, &len);
        uint8_t *intact = memcpy(xmalloc(len), object, len);
        const uint8_t *other = object_sim_read(tier.store, object_with(200, page), &other_len);
        switch (damage % 4) {
        case 0:
            object[BATCH_HEADER_SIZE + 50] ^= 1;
            break;
        case 1:
            object_sim_shorten(tier.store, name, len - 1);
            break;
        case 2:
            object_sim_write(tier.store, name, other, other_len);
            break;
        default:
            object_sim_delete(tier.store, name);
        }
        check_damage_is_reported(w, name);
        object_sim_write(tier.store, name, intact, len);
        free(intact);
        run_ms(w, 1500);
        check_all_readable(w, 1, 0);
    }
}

static void await_scrub(struct world *w, const struct lane_metrics *m)
{
    for (unsigned i = 0; m->store_shards_scrubbing == 0; i++) {
        CHECK(i < 25 * HOUR_MS / 1000);
        run_ms(w, 1000);
    }
    for (unsigned i = 0; m->store_shards_scrubbing > 0; i++) {
        uint64_t reads = m->store_reads_total;
        run_ms(w, 3000);
        CHECK(i < 30 && m->store_reads_total - reads <= 2 * 3 + 3); /* and one path of pages */
    }
}

STORY(the_scrub_finds_lost_objects_without_a_reader)
{
    tier_open(w);
    put_batches(w, 100, 0);
    await_released(w, end_offset());
    const struct lane_metrics *m = metrics_of(w, leader(w));
    run_ms(w, 2 * (uint64_t)HOUR_MS);
    uint64_t checks = m->store_scrubbed_total, reads = m->store_reads_total;
    run_ms(w, 10 * (uint64_t)HOUR_MS);
    CHECK(m->store_reads_total == reads); /* it rests between passes */
    await_scrub(w, m);
    CHECK(m->store_damaged_total == 0 && m->store_scrubbed_total > checks);
    CHECK(m->store_reads_total - reads == list_extents());

    CHECK(object_sim_delete(tier.store, object_with(0, false)));
    CHECK(object_sim_delete(tier.store, object_with(110, true)));
    CHECK(object_sim_shorten(tier.store, object_with(end_offset() - 1, false), 100));
    set_faults(&(struct object_sim_faults){.ops = 1u << OBJECT_GET, .deny = true});
    run_ms(w, 26 * (uint64_t)HOUR_MS);
    CHECK(m->store_damaged_total == 0 && m->store_shards_scrubbing == 1);
    set_faults(NULL);
    for (unsigned i = 0; m->store_damaged_total < 3; i++) {
        CHECK(i < 45);
        run_ms(w, 1000);
    }
    run_ms(w, 3 * (uint64_t)HOUR_MS);
    CHECK(m->store_damaged_total >= 6); /* the alert goes on */
}

/* Returns true if the store has an extent with both expired and retained records. */
static bool has_partly_expired_extent(struct world *w)
{
    uint64_t first = leading_shard(w)->state.first;
    bool found = false;
    for (size_t i = 0, n = list_extents(); i < n; i++) {
        struct object_ref ref = ref_of(tier.objects[i].name);
        found |= ref.level == 0 && ref.from < first && first < ref.to;
    }
    return found;
}

STORY(t5_t6_objects_are_deleted_when_their_records_expire_and_not_before)
{
    tier_open(w);
    set_retention(w, 24);
    for (unsigned hour = 0; hour < 32; hour++) {
        put_batches(w, 10, HOUR_MS / 10);
        const struct shard *s = leading_shard(w);
        uint64_t horizon_ms = env_wall_ms(s->lane->env) - 24 * HOUR_MS, first = s->state.first;
        CHECK(first == 0 || tier.times_ms[first / RECORDS - 1] < horizon_ms);
        CHECK(tier.times_ms[first / RECORDS] + 3 * HOUR_MS > horizon_ms);
        if (hour % 5 == 0) {
            restart(w, leader(w), SIM_CRASH_POWER);
        }
    }
    set_retention(w, RETENTION_HOURS);
    run_ms(w, 1000); /* the change trims once more by the previous retention, to an extent's end */
    Sluice__StreamTrim trim = SLUICE__STREAM_TRIM__INIT;
    trim.stream_id = (ProtobufCBinaryData){sizeof w->stream_id, w->stream_id};
    trim.offset = leading_shard(w)->state.first + RECORDS;
    CHECK(decode(ask(w, leader(w), FRAME_STREAM_TRIM, &trim)).code == 0);
    run_ms(w, 4 * HOUR_MS);
    uint64_t first = leading_shard(w)->state.first;
    CHECK(first == trim.offset && first > RECORDS && has_partly_expired_extent(w));
    check_all_readable(w, 0, first);
    CHECK(fetch(dial(w, 0), first - 1, 0).code == SLUICE_E_EXPIRED);
    for (size_t i = 0, n = list_extents(); i < n; i++) {
        CHECK(ref_of(tier.objects[i].name).to > first);
    }
    set_retention(w, 24);
    run_ms(w, 26 * HOUR_MS);
    CHECK(leading_shard(w)->state.first == end_offset() && list_extents() == 0);
}

static void on_stopped(void *env)
{
    env_stop(env);
}

STORY(t7_an_outage_affects_only_reads_of_released_records)
{
    tier_open(w);
    uint64_t latency = put_batches(w, 100, 0);
    await_released(w, end_offset());
    uint64_t released = end_offset();
    set_faults(&(struct object_sim_faults){.hang_ppm = OBJECT_SIM_ALWAYS});
    restart(w, 0, SIM_CRASH_KILL);
    run_ms(w, 15000);
    struct client *old_reader = dial(w, 0);
    uint64_t request = fetch_send(old_reader, 0, 0);
    CHECK(put_batches(w, 200, 500) <= latency + 5);
    CHECK(decode(client_got(old_reader, request)).code == SLUICE_E_BUSY);
    CHECK(position_at(w, 0, tier.times_ms[5]).code == SLUICE_E_BUSY);
    CHECK(position_at(w, 0, tier.times_ms[150]).offset == 150 * RECORDS);
    CHECK(leading_shard(w)->state.manifest.released == released);
    check_all_readable(w, 0, released);

    unsigned node = leader(w);
    struct client *waiting_reader = dial(w, node);
    bool waits = false; /* a read fails at once while an earlier one is overdue */
    for (unsigned ms = 0; !waits && ms < 2 * OBJECT_TIMEOUT_MS; ms += 1000) {
        request = fetch_send(waiting_reader, 0, 0);
        run_ms(w, 1000);
        waits = client_got(waiting_reader, request) == NULL;
    }
    CHECK(waits);
    node_stop(w->nodes[node].node, on_stopped, node_env(w->nodes[node].node));
    run_ms(w, 3000);
    CHECK(!sim_process_up(w->nodes[node].host) && w->nodes[node].exit_code == 0);
    node_up(w, node);
    set_faults(NULL);
    await_released(w, end_offset());
    run_ms(w, OBJECT_TIMEOUT_MS);
    check_every_replica(w);
}

STORY(t11_a_shard_deletes_nothing_from_a_store_that_has_a_newer_owner)
{
    tier_open(w);
    set_retention(w, 24);
    put_batches(w, 50, 0);
    await_released(w, end_offset());
    size_t objects = list_extents();
    while (leading_shard(w)->state.first == 0) {
        run_ms(w, 1000);
    }
    /* The newer owner appears after the shard has begun its sweep, so no fence comes in time. */
    const struct lane_tier *lane = leading_shard(w)->lane->tier;
    while (lane->sweeping == NULL) {
        run_ms(w, 1);
    }
    object_sim_write(tier.store, STORE_OWNERS "00000009-0000000000000001-0000000000000001", "", 0);
    run_ms(w, 6 * HOUR_MS);
    CHECK(list_extents() == objects);
}

STORY(an_excluded_stream_keeps_new_records_locally_and_reads_old_ones)
{
    tier_open(w);
    put_batches(w, 50, 0);
    await_released(w, end_offset());
    uint64_t released = end_offset();
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__EXCLUDE);
    put_batches(w, 50, 1000);
    CHECK(leading_shard(w)->state.manifest.stored == released);
    check_every_replica(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(released_records_are_read_from_every_replica),
        cmocka_unit_test(so_are_unencrypted_records),
        cmocka_unit_test(released_records_survive_changes_of_the_replica_count),
        cmocka_unit_test(without_plain_a_later_setting_does_not_turn_encryption_off),
        cmocka_unit_test(time_searches_and_lag_cover_released_records),
        cmocka_unit_test(a_subscriber_gets_released_records),
        cmocka_unit_test(t1_only_what_was_read_back_counts_as_stored),
        cmocka_unit_test(an_extent_that_is_lost_before_its_release_is_uploaded_again),
        cmocka_unit_test(so_are_the_records_of_a_lost_page),
        cmocka_unit_test(t2_late_uploads_of_deposed_leaders_change_nothing),
        cmocka_unit_test(t3_readers_miss_nothing_through_crashes_and_new_replicas),
        cmocka_unit_test(a_restarted_replica_does_not_count_released_records_as_local),
        cmocka_unit_test(a_new_replica_copies_the_local_records_and_no_others),
        cmocka_unit_test(t4_a_damaged_object_is_an_error_that_names_it),
        cmocka_unit_test(the_scrub_finds_lost_objects_without_a_reader),
        cmocka_unit_test(t5_t6_objects_are_deleted_when_their_records_expire_and_not_before),
        cmocka_unit_test(t7_an_outage_affects_only_reads_of_released_records),
        cmocka_unit_test(t11_a_shard_deletes_nothing_from_a_store_that_has_a_newer_owner),
        cmocka_unit_test(an_excluded_stream_keeps_new_records_locally_and_reads_old_ones)};
    if (getenv("TEST") != NULL) {
        cmocka_set_test_filter(getenv("TEST"));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
