/* K14 with a copy in the object store: a failing store loses no key, and delays no local read. */
#include "tests/unit/server/kafka/kafka_live_fixture.h"

enum { ROWS = 12, VALUE_BYTES = 100000, PER_BATCH = 3 };

static struct shard *copy_leader(struct world *w)
{
    const struct compactor *c = await_compactor(w);
    return shard_find(c->lane, c->group);
}

/* Waits until only the manifest is local. */
static void await_tiered(struct world *w)
{
    await_empty_log(w, 0);
    for (unsigned i = 0; shard_local_bytes(copy_leader(w)) > VALUE_BYTES; i++) {
        CHECK(i < 100);
        run_ms(w, 1000);
    }
    run_ms(w, 2 * HOUR_MS);
}

static void fill_table(struct kafka_client *c)
{
    table_has_noise = true;
    configure(dial(c->w, 0), CLEANUP(COMPACT), EAGER);
    for (int key = 0; key < ROWS; key += PER_BATCH) {
        write_keys(c, 0, key, PER_BATCH, VALUE_BYTES);
    }
}

static struct kafka_client *open_tiered_table(struct world *w, bool backs_up)
{
    struct kafka_client *c = open_tiered_topic(w);
    if (backs_up) {
        set_passphrase(w, passphrase_key);
    }
    fill_table(c);
    await_tiered(w);
    return c;
}

static size_t list_copy(struct world *w)
{
    char prefix[OBJECT_NAME_MAX];
    store_shard_prefix(copy_stream(w)->id, 0, prefix);
    return list_objects(prefix);
}

STORY(k14_the_store_hangs_during_an_election)
{
    open_tiered_table(w, false);
    CHECK(describe_store(w)->streams[0]->stored_bytes > (uint64_t)ROWS * VALUE_BYTES);
    CHECK(copy_leader(w)->state.manifest.released ==
          find_compactor(w)->manifest.partitions->position_limit);
    set_faults(&(struct object_sim_faults){.hang_ppm = OBJECT_SIM_ALWAYS});
    struct kafka_client *c = crash_compactor(w);
    CHECK(find_compactor(w)->loaded && offset_for(c, 0, EARLIEST) == 0);
    run_ms(w, 20000);
    CHECK(find_compactor(w)->code == 0); /* an idle table needs no store */
    write_keys(c, 0, 0, 2, 10);
    run_ms(w, 90000);
    CHECK(find_compactor(w)->code != 0 && leading_shard(w)->state.first == ROWS);
    CHECK(strstr(find_compactor(w)->error, "object store") != NULL);
    CHECK(fetch_at(c, 0, ROWS).n == 2 && fetch_once(c, 0, 0, 1).n == 0);
    set_faults(NULL);
    run_ms(w, OBJECT_TIMEOUT_MS);
    await_records(c, 0, ROWS);
}

STORY(reads_that_wait_for_the_store_delay_no_other_query)
{
    open_tiered_table(w, false);
    set_faults(&(struct object_sim_faults){.hang_ppm = OBJECT_SIM_ALWAYS});
    const struct shard_reader *reader = new_reader(0, SPARSE);
    for (unsigned i = 0; i < 30; i++) {
        send_fetch(dial_with_extras(w, i % 3), reader);
    }
    run_ms(w, 200);
    uint64_t began_ms = now_ms(w);
    CHECK(find_position(w, 0, KIND(AT_TIME), INT64_MAX, SPARSE)->offset == ROWS);
    CHECK(now_ms(w) - began_ms < 500);
}

STORY(k14_a_damaged_extent_fails_passes_without_filling_the_disk)
{
    struct kafka_client *c = open_tiered_table(w, false);
    uint64_t position = find_compactor(w)->manifest.partitions->index[2].position;
    uint8_t *data = NULL;
    for (size_t i = 0, n = list_copy(w), len; i < n; i++) {
        if (ref_of(tier.objects[i].name).from == position) {
            data = object_sim_read(tier.store, tier.objects[i].name, &len);
        }
    }
    CHECK(data != NULL);
    data[1000] ^= 1;
    write_keys(c, 0, 0, 1, 10);
    run_ms(w, 200000);
    CHECK(metrics_of(w, node_of(find_compactor(w)))->compaction_failures_total >= 3);
    CHECK(leading_shard(w)->state.first == ROWS && fetch_at(c, 0, ROWS).n == 1);
    CHECK(fetch_once(c, 0, 2 * PER_BATCH, 1).error != 0);
    CHECK(shard_local_bytes(copy_leader(w)) < (uint64_t)2 * PER_BATCH * VALUE_BYTES);
    data[1000] ^= 1;
    run_ms(w, 100000);
    await_records(c, 0, ROWS);
}

STORY(a_tiered_copy_gets_a_new_key_and_its_old_objects_are_deleted)
{
    struct kafka_client *c = open_tiered_table(w, false);
    Sluice__KeyChange m = SLUICE__KEY_CHANGE__INIT;
    m.kind = SLUICE__KEY_CHANGE__KIND__DISABLE;
    m.key = create_key(dial(w, 0));
    for (int round = 0; round < 2; round++) {
        set_stream_key(w, round == 0 ? m.key : NULL);
        await_pass(w);
        run_ms(w, 5000);
        await_tiered(w);
    }
    CHECK(request_code(dial(w, 0), FRAME_KEY_CHANGE, &m) == 0);
    run_ms(w, 120000);
    CHECK(check_table(c, 0) == ROWS && list_copy(w) > 0);
    CHECK(ref_of(tier.objects->name).to > find_compactor(w)->manifest.first_position);
}

STORY(k14_a_tiered_copy_is_restored_with_a_local_manifest)
{
    open_tiered_table(w, true);
    await_recovery_point(w);
    lose_cluster(w);
    CHECK(decode(request_restore(w, false)).code == 0);
    run_ms(w, 10000);
    CHECK(check_table(kafka_dial(w, 0), 0) == ROWS);
    CHECK(copy_leader(w)->state.manifest.released < find_compactor(w)->manifest_end);
}

STORY(an_earlier_point_keeps_the_generation_that_a_pass_has_replaced)
{
    struct kafka_client *c = open_tiered_table(w, true);
    await_recovery_point(w);
    Sluice__StoreRestore restore = SLUICE__STORE_RESTORE__INIT;
    restore.url = TEXT(STORE_URL);
    restore.stream = TEXT("s");
    restore.at_ms = describe_store(w)->backup->recovery_ms;
    static struct model_partition earlier;
    earlier = model[0];
    run_ms(w, 5000);
    write_keys(c, 0, 0, PER_BATCH, TOMBSTONE);
    await_tiered(w);
    Sluice__StreamDelete deletion = SLUICE__STREAM_DELETE__INIT;
    deletion.force = true;
    deletion.name = TEXT("s");
    CHECK(decode(ask(w, 0, FRAME_STREAM_DELETE, &deletion)).code == 0);
    run_ms(w, 30000);
    CHECK(decode(ask(w, 0, FRAME_STORE_RESTORE, &restore)).code == 0);
    run_ms(w, 10000);
    model[0] = earlier;
    CHECK(check_table(c, 0) == ROWS);
}

STORY(a_busy_copy_is_not_uploaded_without_a_backup)
{
    struct kafka_client *c = open_tiered_topic(w);
    fill_table(c);
    for (int i = 0; i < 10; i++) {
        write_keys(c, 0, 0, 1, 10);
        run_ms(w, 3000);
        CHECK(list_copy(w) == 0);
    }
}

STORY(a_copy_stays_local_below_its_feature_level)
{
    tier.level = FEATURE_LEVEL_TIERED_COPIES - 1;
    struct kafka_client *c = open_tiered_topic(w);
    set_passphrase(w, passphrase_key);
    fill_table(c);
    run_ms(w, 6 * HOUR_MS);
    CHECK(shard_local_bytes(copy_leader(w)) > (uint64_t)ROWS * VALUE_BYTES);
}

STORY(a_pass_that_waits_for_the_store_lets_others_run)
{
    enum { PARTITIONS = 6 }; /* so each lane leads two */
    tier.world = w;
    w->tune = kafka_tier_tune;
    kafka_world_open(w, 3);
    create_shards(w, 0, "s", PARTITIONS, 3);
    run_ms(w, 1000);
    w->group = current_stream(w)->shards->group;
    change_store(w, SLUICE__STORE_CHANGE__CHANGE__SET);
    struct kafka_client *c = kafka_dial(w, 0);
    fill_table(c);
    run_ms(w, 10000 + 6 * HOUR_MS);
    set_faults(&(struct object_sim_faults){.hang_ppm = OBJECT_SIM_ALWAYS});
    write_keys(c, 0, 0, 1, 10);
    run_ms(w, 6000);
    for (int p = 1; p < PARTITIONS; p++) {
        write_keys(c, p, 0, 2, 10);
        write_keys(c, p, 0, 2, 10);
    }
    run_ms(w, 22000);
    for (int p = 1; p < PARTITIONS; p++) {
        CHECK(check_table(c, p) == 2);
    }
    CHECK(fetch_once(c, 0, 0, 1).n == 0);
    set_faults(NULL);
    run_ms(w, OBJECT_TIMEOUT_MS);
    await_records(c, 0, ROWS);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(k14_the_store_hangs_during_an_election),
        cmocka_unit_test(reads_that_wait_for_the_store_delay_no_other_query),
        cmocka_unit_test(k14_a_damaged_extent_fails_passes_without_filling_the_disk),
        cmocka_unit_test(a_tiered_copy_gets_a_new_key_and_its_old_objects_are_deleted),
        cmocka_unit_test(k14_a_tiered_copy_is_restored_with_a_local_manifest),
        cmocka_unit_test(an_earlier_point_keeps_the_generation_that_a_pass_has_replaced),
        cmocka_unit_test(a_busy_copy_is_not_uploaded_without_a_backup),
        cmocka_unit_test(a_copy_stays_local_below_its_feature_level),
        cmocka_unit_test(a_pass_that_waits_for_the_store_lets_others_run),
    };
    if (argc > 1) {
        cmocka_set_test_filter(argv[1]);
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
