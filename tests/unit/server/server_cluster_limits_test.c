/* The machine's limits on streams and shards follow the feature level, and a full cluster's
 * snapshot can be read. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/state/controller_machine.h"

static struct controller_machine *machine;
static uint64_t last_index;

static int apply(const struct controller_entry *e)
{
    struct out_buffer out = {0};
    struct controller_result r;
    controller_entry_encode(e, &out);
    assert_int_equal(controller_machine_apply(machine, ++last_index, out.data, out.len, &r), 0);
    out_free(&out);
    return r.code;
}

static void set_level(unsigned level)
{
    assert_int_equal(apply(&(struct controller_entry){.kind = CONTROLLER_LEVEL, .level = level}),
                     0);
}

static void open_machine(void)
{
    struct map_node node = {.id = 1, .address = {.host = "n1", .port = 4570}};
    machine = controller_machine_new();
    const struct controller_entry e = {
        .kind = CONTROLLER_INIT, .cluster_id = {7}, .nodes = &node, .n_nodes = 1, .n_voters = 1};
    assert_int_equal(apply(&e), 0);
    set_level(FEATURE_LEVEL_LARGE_CLUSTERS - 1);
}

/* Creates streams until one is refused, and returns their number. */
static unsigned fill(uint32_t shards)
{
    static uint32_t placement[STREAM_SHARDS_MAX];
    for (uint32_t i = 0; i < shards; i++) {
        placement[i] = 1;
    }
    for (unsigned n = 0;; n++) {
        struct controller_entry e = {.kind = CONTROLLER_STREAM_CREATE,
                                     .account = "000000000000",
                                     .shards = shards,
                                     .replicas = 1,
                                     .retention_hours = 24,
                                     .record_max = 1 << 20,
                                     .placement = placement};
        put_u64(e.stream_id, last_index);
        snprintf(e.name, sizeof e.name, "s%08llu", (unsigned long long)last_index);
        int code = apply(&e);
        if (code != 0) {
            assert_int_equal(code, SLUICE_E_TOO_LARGE);
            return n;
        }
    }
}

static void reopen_from_snapshot(void)
{
    struct out_buffer out = {0};
    controller_machine_snapshot(machine, &out);
    controller_machine_free(machine);
    assert_int_equal(controller_machine_restore(&machine, out.data, out.len), 0);
    out_free(&out);
}

static void check_limits(uint32_t shards, unsigned earlier_streams, unsigned streams)
{
    open_machine();
    assert_int_equal(fill(shards), earlier_streams);
    set_level(FEATURE_LEVEL_LARGE_CLUSTERS);
    assert_int_equal(fill(shards), streams - earlier_streams);
    reopen_from_snapshot();
    assert_int_equal(controller_machine_shards(machine), (uint64_t)shards * streams);
    assert_int_equal(fill(shards), 0);
    controller_machine_free(machine);
}

static void test_streams(void **state)
{
    (void)state;
    check_limits(1, 10000, 50000);
}

static void test_shards(void **state)
{
    (void)state;
    check_limits(10000, 6, 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_streams),
                                       cmocka_unit_test(test_shards)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
