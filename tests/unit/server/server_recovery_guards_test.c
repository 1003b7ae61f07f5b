/* Tests the rare cases of a recovery's entry, its record and its evidence. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/internal_stream.h"
#include "server/control/recovery/copy_choice.h"
#include "server/control/recovery/recovery.h"
#include "server/control/recovery/shard_reach.h"
#include "server/state/restore/recovery_record.h"

static struct controller_machine *machine;
static struct cluster_map *map;
static uint64_t last_index;

static int apply_entry(struct controller_entry e)
{
    struct out_buffer out = {0};
    struct controller_result r;
    e.now_ms = 6000;
    controller_entry_encode(&e, &out);
    assert_int_equal(controller_machine_apply(machine, ++last_index, out.data, out.len, &r), 0);
    out_free(&out);
    cluster_map_unref(map);
    map = controller_machine_map(machine);
    return r.code;
}

static int open_cluster(void **state)
{
    (void)state;
    struct map_node node = {.id = 1, .host = "n1", .port = 4570};
    const struct controller_entry init = {
        .kind = CONTROLLER_INIT, .cluster_id = {7}, .nodes = &node, .n_nodes = 1, .n_voters = 1};
    const struct controller_entry level = {.kind = CONTROLLER_LEVEL,
                                           .level = FEATURE_LEVEL_RECOVERY};
    machine = controller_machine_new();
    assert_int_equal(apply_entry(init), 0);
    assert_int_equal(apply_entry(level), 0);
    return 0;
}

static int close_cluster(void **state)
{
    (void)state;
    controller_machine_free(machine);
    cluster_map_unref(map);
    map = NULL;
    return 0;
}

static void create_stream(uint8_t id, const char *name)
{
    uint32_t placement[] = {1};
    struct controller_entry e = {.kind = CONTROLLER_STREAM_CREATE,
                                 .stream_id = {id},
                                 .account = "000000000000",
                                 .shards = 1,
                                 .replicas = 1,
                                 .retention_hours = 24,
                                 .record_max = RECORD_MAX_LEAST,
                                 .placement = placement};
    snprintf(e.name, sizeof e.name, "%.100s", name);
    assert_int_equal(apply_entry(e), 0);
    e.kind = CONTROLLER_STREAM_ACTIVE;
    assert_int_equal(apply_entry(e), 0);
}

static const struct map_stream *stream(uint8_t id)
{
    return cluster_map_stream_by_id(map, (const uint8_t[16]){id});
}

/* Returns an entry that continues the stream's newest shard from its replica, at offset 40. */
static struct controller_entry plan_recovery(uint8_t id)
{
    static uint32_t placement[] = {1, 1};
    const struct map_shard *m = &stream(id)->shards[stream(id)->n_shards - 1];
    return (struct controller_entry){.kind = CONTROLLER_SHARD_RECOVER,
                                     .stream_id = {id},
                                     .group = m->group,
                                     .shard_generation = m->generation,
                                     .recovery = {.node = 1, .generation = 1, .end = 40},
                                     .replicas = 1,
                                     .placement = placement};
}

static void an_application_continues_in_the_same_shard(void **state)
{
    (void)state;
    create_stream(1, internal_stream_name(INTERNAL_APPLICATION, "app").text);
    assert_int_equal(apply_entry(plan_recovery(1)), 0);
    const struct map_shard *m = &stream(1)->shards[0];
    assert_true(stream(1)->n_shards == 1 && !m->closed && !m->ended && m->recovery.number == 1);
}

static void only_a_partition_records_that_its_producers_are_forgotten(void **state)
{
    (void)state;
    create_stream(1, "s");
    create_stream(2, internal_stream_name(INTERNAL_DIRECT_PUTS, "d").text);
    for (uint8_t id = 1; id <= 2; id++) {
        struct controller_entry e = plan_recovery(id);
        e.recovery = (struct shard_recovery){0}; /* no copy has survived */
        assert_int_equal(apply_entry(e), 0);
    }
    assert_int_equal(stream(1)->shards[0].kafka_producers, MAP_PRODUCERS_FORGOTTEN);
    assert_true(stream(2)->n_shards == 2 && stream(2)->shards[0].ended);
    assert_int_equal(stream(2)->shards[0].kafka_producers, 0);
}

static void an_entry_with_a_wrong_stream_or_node_changes_nothing(void **state)
{
    (void)state;
    create_stream(1, "s");
    create_stream(2, "t");
    struct controller_entry e = plan_recovery(1);
    e.stream_id[0] = 2;
    assert_int_equal(apply_entry(e), SLUICE_E_NOT_FOUND);
    e = plan_recovery(1);
    e.placement = (uint32_t[]){9, 9};
    assert_int_equal(apply_entry(e), SLUICE_E_CONFLICT);
    assert_true(stream(1)->n_shards == 1 && stream(2)->n_shards == 1);
    assert_int_equal(stream(1)->shards[0].recovery.number, 0);
}

static void a_shard_whose_parent_has_expired_is_recovered(void **state)
{
    (void)state;
    create_stream(1, "s");
    assert_int_equal(apply_entry(plan_recovery(1)), 0);
    const struct controller_entry expire = {
        .kind = CONTROLLER_RESHARD_STEP, .stream_id = {1}, .step = RESHARD_STEP_GONE};
    assert_int_equal(apply_entry(expire), 0);
    assert_int_equal(apply_entry(plan_recovery(1)), 0);
    const struct map_shard *m = &stream(1)->shards[0];
    assert_true(m->shard == 1 && m->ended && m->children[0] == 2 && !m->recovery.complete);
}

static void only_an_earlier_recovery_lowers_the_confirmed_offset(void **state)
{
    (void)state;
    create_stream(1, "s");
    struct map_shard m = stream(1)->shards[0];
    m.ended = true;
    m.ended_offset = 40;
    const struct shard_recovery plan = {.confirmed = 30, .end = 40};
    assert_int_equal(recovery_record_complete(&m, &plan).confirmed, 30);
    m.recovery = (struct shard_recovery){.number = 1, .confirmed = 20, .end = 40};
    assert_int_equal(recovery_record_complete(&m, &plan).confirmed, 20);
}

static void a_compacted_copy_is_not_trimmed(void **state)
{
    (void)state;
    create_stream(1, "s");
    struct map_stream copy = *stream(1);
    struct map_shard m = copy.shards[0];
    const struct shard_recovery plan = {.first = 5, .end = 40};
    assert_int_equal(recovery_record_complete(&m, &plan).first, 5);
    snprintf(copy.name, sizeof copy.name, "%.100s",
             internal_stream_name_by_id(INTERNAL_COMPACTED_COPY, copy.id).text);
    m.stream = &copy;
    assert_int_equal(recovery_record_complete(&m, &plan).first, 0);
}

/* A new replica's log has only its first configuration. */
static void a_new_replica_that_is_installing_needs_no_restart(void **state)
{
    (void)state;
    create_stream(1, "s");
    Sluice__ReplicaCopy copy = {
        .raft_id = raft_id_make(1, 1), .installing = true, .last_term = 1, .last_index = 1};
    const struct shard_evidence e = {.shard = &stream(1)->shards[0], .copies = {&copy}};
    const struct copy_choice choice = copy_choose(&e);
    assert_true(choice.verdict == COPY_CHOSEN && choice.recovery.node == 0);
    copy.last_index = 2;
    assert_int_equal(copy_choose(&e).verdict, COPY_NEEDS_RESTART);
}

static void the_furthest_report_of_the_newest_term_counts(void **state)
{
    (void)state;
    struct controller *c = xcalloc(1, sizeof *c);
    shard_reach_merge(c, &(Sluice__ShardReach){.group = 7, .term = 4, .next = 50});
    shard_reach_merge(c, &(Sluice__ShardReach){.group = 7, .term = 4, .next = 60});
    shard_reach_merge(c, &(Sluice__ShardReach){.group = 7, .term = 4, .next = 55});
    shard_reach_merge(c, &(Sluice__ShardReach){.group = 7, .term = 3, .next = 90});
    assert_int_equal(shard_reach_get(c, 7).next, 60);
    recovery_free_reports(c);
    free(c);
}

/* A shard of items never has a record. */
static void void_entries_of_a_shard_without_records_outlast_a_leadership(void **state)
{
    (void)state;
    create_stream(1, internal_stream_name(INTERNAL_APPLICATION, "app").text);
    uint64_t group = stream(1)->shards[0].group;
    struct controller *c = xcalloc(1, sizeof *c);
    c->map = map;
    const Sluice__ShardReach reach = {.group = group, .term = 4, .void_term = 4, .void_index = 9};
    assert_true(shard_reach_merge(c, &reach));
    recovery_keep_reports(c);
    assert_int_equal(shard_reach_get(c, group).void_index, 9);
    recovery_free_reports(c);
    free(c);
}

#define IN_CLUSTER(test) cmocka_unit_test_setup_teardown(test, open_cluster, close_cluster)

int main(void)
{
    const struct CMUnitTest tests[] = {
        IN_CLUSTER(an_application_continues_in_the_same_shard),
        IN_CLUSTER(only_a_partition_records_that_its_producers_are_forgotten),
        IN_CLUSTER(an_entry_with_a_wrong_stream_or_node_changes_nothing),
        IN_CLUSTER(a_shard_whose_parent_has_expired_is_recovered),
        IN_CLUSTER(only_an_earlier_recovery_lowers_the_confirmed_offset),
        IN_CLUSTER(a_compacted_copy_is_not_trimmed),
        IN_CLUSTER(a_new_replica_that_is_installing_needs_no_restart),
        cmocka_unit_test(the_furthest_report_of_the_newest_term_counts),
        IN_CLUSTER(void_entries_of_a_shard_without_records_outlast_a_leadership),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
