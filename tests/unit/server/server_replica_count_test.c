/* Replica counts in the controller's state machine. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/state/map/replica_count.h"
#include "tests/unit/golden.h"
#include "tests/unit/server/server_machine_fixture.h"

/* The entries of the golden file. */
enum { INIT, LEVEL, CREATE, RAISE, LOWER, DROP, KEEP, GOLDEN_ENTRIES };
enum { ENTRY_HEADER = 28 };

static struct {
    const uint8_t *data;
    size_t len;
} golden[GOLDEN_ENTRIES];
static struct controller_machine *machine;
static struct cluster_map *map;
static uint64_t last_index;

static int apply_bytes(const void *data, size_t len)
{
    struct controller_result r;
    assert_int_equal(controller_machine_apply(machine, ++last_index, data, len, &r), 0);
    machine_through_snapshot(&machine, 16);
    if (map != NULL) {
        cluster_map_unref(map);
    }
    map = controller_machine_map(machine);
    return r.code;
}

static int apply_golden(unsigned entry)
{
    return apply_bytes(golden[entry].data, golden[entry].len);
}

static int apply_entry(const struct controller_entry *e)
{
    struct out_buffer out = {0};
    controller_entry_encode(e, &out);
    int code = apply_bytes(out.data, out.len);
    out_free(&out);
    return code;
}

static int apply_op(enum replica_op op, uint32_t node, uint32_t generation, uint32_t to)
{
    return apply_entry(&(struct controller_entry){.kind = CONTROLLER_REPLICA,
                                                  .group = 2,
                                                  .op = op,
                                                  .replica_node = node,
                                                  .replica_generation = generation,
                                                  .to_node = to});
}

static int set_up(void **state)
{
    (void)state;
    static uint8_t bytes[1024];
    size_t n = golden_read("server_controller_fuzz.replicas", bytes, sizeof bytes), at = 1;
    for (unsigned i = 0; i < GOLDEN_ENTRIES; i++) {
        golden[i].len = get_u16(bytes + at);
        golden[i].data = bytes + at + 2;
        at += 2 + golden[i].len;
    }
    assert_int_equal(at, n);
    machine = controller_machine_new();
    last_index = 0;
    return apply_golden(INIT);
}

static int tear_down(void **state)
{
    (void)state;
    controller_machine_free(machine);
    cluster_map_unref(map);
    map = NULL;
    return 0;
}

static void apply_through(unsigned last)
{
    for (unsigned i = LEVEL; i <= last; i++) {
        assert_int_equal(apply_golden(i), 0);
    }
}

static void assert_counts(uint32_t replicas, uint32_t wanted)
{
    assert_int_equal(cluster_map_at(map, 0)->replicas, replicas);
    assert_int_equal(cluster_map_at(map, 0)->wanted_replicas, wanted);
}

static const struct map_shard *the_shard(void)
{
    return &cluster_map_at(map, 0)->shards[0];
}

static void the_golden_entries_keep_their_bytes(void **state)
{
    (void)state;
    for (unsigned i = CREATE; i < GOLDEN_ENTRIES; i++) {
        struct controller_entry e;
        struct out_buffer out = {0};
        for (size_t n = 0; n < golden[i].len; n++) {
            assert_int_equal(controller_entry_decode(&e, golden[i].data, n), SLUICE_E_INVALID);
        }
        assert_int_equal(controller_entry_decode(&e, golden[i].data, golden[i].len), 0);
        controller_entry_encode(&e, &out);
        assert_int_equal(out.len, golden[i].len);
        assert_memory_equal(out.data, golden[i].data, out.len);
        controller_entry_deinit(&e);
        out_free(&out);
    }
}

static void impossible_counts_are_malformed(void **state)
{
    (void)state;
    static const uint8_t counts[][2] = {{0, 0}, {0, 3}, {6, 0}, {3, 2}, {3, 6}};
    for (size_t i = 0; i < ARRAY_LEN(counts); i++) {
        uint8_t bytes[ENTRY_HEADER + 18];
        struct controller_entry e;
        memcpy(bytes, golden[RAISE].data, sizeof bytes);
        memcpy(bytes + sizeof bytes - 2, counts[i], 2);
        assert_int_equal(controller_entry_decode(&e, bytes, sizeof bytes), SLUICE_E_INVALID);
    }
}

static void level_14_accepts_none_of_it(void **state)
{
    (void)state;
    struct controller_entry e = {.kind = CONTROLLER_LEVEL, .level = 14};
    assert_int_equal(apply_entry(&e), 0);
    assert_int_equal(apply_golden(CREATE), SLUICE_E_NOT_SUPPORTED);
    assert_int_equal(controller_entry_decode(&e, golden[CREATE].data, golden[CREATE].len), 0);
    e.wanted_replicas = 0;
    assert_int_equal(apply_entry(&e), 0);
    controller_entry_deinit(&e);
    for (unsigned i = RAISE; i < GOLDEN_ENTRIES; i++) {
        assert_int_equal(apply_golden(i), SLUICE_E_NOT_SUPPORTED);
    }
    assert_counts(2, 0);
}

static void the_reconciler_does_not_undo_a_request(void **state)
{
    (void)state;
    apply_through(CREATE);
    assert_counts(2, 3);
    assert_int_equal(apply_golden(RAISE), 0);
    assert_counts(3, 3);
    assert_int_equal(apply_golden(LOWER), 0);
    assert_int_equal(apply_golden(RAISE), SLUICE_E_CONFLICT);
    assert_counts(1, 1);
}

static int apply_count(uint32_t replicas, uint32_t wanted)
{
    struct controller_entry e = {
        .kind = CONTROLLER_STREAM_REPLICAS, .replicas = replicas, .wanted_replicas = wanted};
    memcpy(e.stream_id, cluster_map_at(map, 0)->id, sizeof e.stream_id);
    return apply_entry(&e);
}

static void the_reconciler_removes_only_what_it_added(void **state)
{
    (void)state;
    apply_through(RAISE);
    assert_int_equal(apply_count(1, 0), SLUICE_E_CONFLICT);
    assert_int_equal(apply_count(2, 0), 0);
    assert_counts(2, 3);
    assert_int_equal(apply_count(2, 3), 0);
    assert_int_equal(apply_golden(RAISE), 0);
    assert_int_equal(apply_count(2, 0), SLUICE_E_CONFLICT);
    assert_counts(3, 3);
}

static void a_snapshot_has_the_least_count(void **state)
{
    (void)state;
    uint8_t bytes[1024];
    size_t n = golden_read("server_controller_fuzz.raised", bytes, sizeof bytes);
    struct out_buffer out = {0};
    apply_through(RAISE);
    assert_int_equal(replica_count_least(cluster_map_at(map, 0)), 2);
    controller_machine_snapshot(machine, &out);
    assert_int_equal(out.len, n - 1);
    assert_memory_equal(out.data, bytes + 1, out.len);
    out_free(&out);
}

static void only_a_surplus_replica_leaves(void **state)
{
    (void)state;
    apply_through(CREATE);
    assert_int_equal(apply_golden(DROP), SLUICE_E_CONFLICT);
    assert_int_equal(apply_golden(KEEP), SLUICE_E_CONFLICT);
    assert_int_equal(apply_golden(LOWER), 0);
    assert_int_equal(apply_golden(DROP), 0);
    assert_true(the_shard()->replicas[0].leaving);
    assert_int_equal(the_shard()->preferred_leader, 2);
    assert_int_equal(apply_op(REPLICA_OP_DROP, 2, 1, 0), SLUICE_E_CONFLICT);
    assert_int_equal(apply_golden(KEEP), 0);
    assert_true(!the_shard()->replicas[0].leaving && the_shard()->replicas[0].doubtful);
}

/* F5: with generation 1, a founder that starts late would create a group of its own. */
static void a_drop_ends_the_first_configuration(void **state)
{
    (void)state;
    apply_through(DROP);
    assert_int_equal(apply_op(REPLICA_OP_GONE, 1, 1, 0), 0);
    assert_int_equal(the_shard()->n_replicas, 1);
    assert_true(the_shard()->generation > 1);
}

static void a_lost_leaving_replica_casts_doubt_on_the_others(void **state)
{
    (void)state;
    apply_through(CREATE);
    assert_int_equal(apply_op(REPLICA_OP_MOVE, 1, 1, 3), 0);
    assert_int_equal(apply_op(REPLICA_OP_JOINED, 3, 2, 0), 0);
    const struct controller_entry blank = {.kind = CONTROLLER_NODE_LIFE,
                                           .node = {.id = 1},
                                           .incarnation = BLANK_LIFE_JUMP,
                                           .life = LIFE_BLANK};
    assert_int_equal(apply_entry(&blank), 0);
    assert_int_equal(the_shard()->n_replicas, 2);
    assert_true(the_shard()->replicas[0].doubtful && the_shard()->replicas[1].doubtful);
}

static void a_spare_replica_needs_level_16(void **state)
{
    (void)state;
    uint8_t bytes[64];
    size_t n = golden_read("controller_spare_replica", bytes, sizeof bytes);
    struct controller_entry e;
    apply_through(CREATE);
    assert_int_equal(controller_entry_decode(&e, bytes, n), 0);
    assert_int_equal(apply_entry(&e), SLUICE_E_NOT_SUPPORTED);
    assert_int_equal(apply_entry(&(struct controller_entry){.kind = CONTROLLER_LEVEL, .level = 16}),
                     0);
    assert_int_equal(apply_entry(&e), 0);
    assert_counts(2, 3);
    assert_true(cluster_map_at(map, 0)->spare_replica);
    bytes[n - 1] = 0x84;
    assert_int_equal(controller_entry_decode(&e, bytes, n), SLUICE_E_INVALID);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_spare_replica_needs_level_16),
        TEST(the_golden_entries_keep_their_bytes),
        TEST(impossible_counts_are_malformed),
        TEST(level_14_accepts_none_of_it),
        TEST(the_reconciler_does_not_undo_a_request),
        TEST(the_reconciler_removes_only_what_it_added),
        TEST(a_snapshot_has_the_least_count),
        TEST(only_a_surplus_replica_leaves),
        TEST(a_drop_ends_the_first_configuration),
        TEST(a_lost_leaving_replica_casts_doubt_on_the_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
