/* Tests distribution AUTO in the controller's state machine. It is set at creation or later,
 * applies only to on-demand streams, survives snapshots, and is unsupported below its feature
 * level. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/state/controller_machine.h"
#include "tests/unit/server/server_machine_fixture.h"

struct distribution_world {
    struct controller_machine *m;
    uint64_t index;
};

static int apply(struct distribution_world *w, struct controller_entry *e)
{
    struct out_buffer out = {0};
    struct controller_result r;
    e->now_ms = 5000;
    controller_entry_encode(e, &out);
    for (size_t n = 0; n < out.len; n++) { /* every truncated entry is rejected */
        struct controller_entry part;
        assert_int_not_equal(controller_entry_decode(&part, out.data, n), 0);
    }
    assert_int_equal(controller_machine_apply(w->m, ++w->index, out.data, out.len, &r), 0);
    free(out.data);
    return r.code;
}

static int set_level(struct distribution_world *w, uint32_t to)
{
    struct controller_entry e = {.kind = CONTROLLER_LEVEL, .level = to};
    return apply(w, &e);
}

static int create(struct distribution_world *w, enum controller_entry_kind kind, uint8_t id,
                  bool on_demand)
{
    uint32_t placement[] = {1, 1};
    struct map_tag tag = {.key = (char *)(uintptr_t) "k", .value = (char *)(uintptr_t) "v"};
    struct controller_entry e = {.kind = kind,
                                 .shards = 2,
                                 .replicas = 1,
                                 .retention_hours = 24,
                                 .record_max = 1 << 20,
                                 .on_demand = on_demand,
                                 .account = "000000000000",
                                 .placement = placement,
                                 .tags = &tag,
                                 .n_tags = 1};
    memset(e.stream_id, id, 16);
    snprintf(e.name, sizeof e.name, "s%u", id);
    return apply(w, &e);
}

static int change_distribution(struct distribution_world *w, uint8_t id,
                               enum stream_distribution to, enum stream_mode mode)
{
    struct controller_entry e = {
        .kind = CONTROLLER_STREAM_CHANGE_WITH, .distribution = to, .mode = mode};
    e.kind = to == DISTRIBUTION_SAME ? CONTROLLER_STREAM_CHANGE : e.kind;
    memset(e.stream_id, id, 16);
    return apply(w, &e);
}

static bool is_auto(struct distribution_world *w, uint8_t id)
{
    uint8_t stream_id[16];
    memset(stream_id, id, 16);
    struct cluster_map *map = controller_machine_map(w->m);
    bool on = cluster_map_stream_by_id(map, stream_id)->spread;
    cluster_map_unref(map);
    return on;
}

static void init_machine(struct distribution_world *w)
{
    struct map_node node = {.id = 1, .host = "n1"};
    *w = (struct distribution_world){.m = controller_machine_new()};
    struct controller_entry e = {
        .kind = CONTROLLER_INIT, .nodes = &node, .n_nodes = 1, .n_voters = 1, .cluster_id = {7}};
    assert_int_equal(apply(w, &e), 0);
}

static void needs_its_level(void **state)
{
    (void)state;
    struct distribution_world w;
    init_machine(&w);
    assert_int_equal(set_level(&w, 5), 0);
    assert_int_equal(create(&w, CONTROLLER_STREAM_CREATE_AUTO, 1, true), SLUICE_E_NOT_SUPPORTED);
    assert_int_equal(create(&w, CONTROLLER_STREAM_CREATE_WITH, 1, true), 0);
    assert_int_equal(change_distribution(&w, 1, DISTRIBUTION_AUTO, MODE_SAME),
                     SLUICE_E_NOT_SUPPORTED);
    assert_int_equal(set_level(&w, FEATURE_LEVEL_SCALING), 0);
    assert_int_equal(change_distribution(&w, 1, DISTRIBUTION_AUTO, MODE_SAME), 0);
    assert_true(is_auto(&w, 1));
    controller_machine_free(w.m);
}

static void belongs_to_streams_on_demand(void **state)
{
    (void)state;
    struct distribution_world w;
    init_machine(&w);
    assert_int_equal(set_level(&w, FEATURE_LEVEL_SCALING), 0);
    assert_int_equal(create(&w, CONTROLLER_STREAM_CREATE_AUTO, 1, true), 0);
    assert_int_equal(create(&w, CONTROLLER_STREAM_CREATE_WITH, 2, false), 0);
    assert_int_equal(change_distribution(&w, 2, DISTRIBUTION_AUTO, MODE_SAME), SLUICE_E_INVALID);
    assert_int_equal(machine_through_snapshot(&w.m, 1), 6);
    assert_true(is_auto(&w, 1));
    assert_false(is_auto(&w, 2));
    /* Mode and distribution can change together. Switching to provisioned resets the distribution
     * to by-key, and switching back does not restore AUTO. */
    assert_int_equal(change_distribution(&w, 2, DISTRIBUTION_AUTO, MODE_ON_DEMAND), 0);
    assert_true(is_auto(&w, 2));
    assert_int_equal(change_distribution(&w, 2, DISTRIBUTION_AUTO, MODE_PROVISIONED),
                     SLUICE_E_INVALID);
    assert_true(is_auto(&w, 2));
    assert_int_equal(change_distribution(&w, 2, DISTRIBUTION_SAME, MODE_PROVISIONED), 0);
    assert_int_equal(change_distribution(&w, 2, DISTRIBUTION_SAME, MODE_ON_DEMAND), 0);
    assert_false(is_auto(&w, 2));
    assert_int_equal(change_distribution(&w, 1, DISTRIBUTION_BY_KEYS, MODE_SAME), 0);
    machine_through_snapshot(&w.m, 1);
    assert_false(is_auto(&w, 1));
    controller_machine_free(w.m);
}

/* A CREATE_AUTO entry without the on-demand flag does not decode. */
static void no_entry_makes_a_provisioned_one(void **state)
{
    (void)state;
    uint32_t placement[] = {1};
    struct controller_entry e = {.kind = CONTROLLER_STREAM_CREATE_AUTO,
                                 .shards = 1,
                                 .replicas = 1,
                                 .retention_hours = 24,
                                 .account = "000000000000",
                                 .name = "s",
                                 .placement = placement};
    struct out_buffer out = {0};
    controller_entry_encode(&e, &out);
    struct controller_entry back;
    assert_int_equal(controller_entry_decode(&back, out.data, out.len), SLUICE_E_INVALID);
    free(out.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(needs_its_level),
        cmocka_unit_test(belongs_to_streams_on_demand),
        cmocka_unit_test(no_entry_makes_a_provisioned_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
