/* Tests the formats of quotas in the controller's machine, with the entries of a golden file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/state/accounts/stream_quota.h"
#include "tests/unit/golden.h"
#include "tests/unit/server/server_machine_fixture.h"

enum quota_golden_entry {
    INIT,
    LEVEL,
    QUOTA,
    CREATE,
    CREATE_SECOND,
    EXCESS,
    TOMBSTONES,
    ACTIVE,
    ROLL
};

static int apply_golden(struct controller_machine **m, enum quota_golden_entry entry)
{
    uint8_t bytes[1024];
    golden_read("server_controller_fuzz.quotas", bytes, sizeof bytes);
    const uint8_t *at = bytes + 1;
    for (unsigned i = 0; i < entry; i++) {
        at += 2 + get_u16(at);
    }
    struct controller_result r;
    uint64_t index = controller_machine_index(*m) + 1;
    assert_int_equal(controller_machine_apply(*m, index, at + 2, get_u16(at), &r), 0);
    machine_through_snapshot(m, 1);
    return r.code;
}

static void entries_need_their_level_and_survive_snapshots(void **state)
{
    (void)state;
    struct controller_machine *m = controller_machine_new();
    assert_int_equal(apply_golden(&m, INIT), 0);
    for (enum quota_golden_entry e = QUOTA; e <= EXCESS; e++) {
        assert_int_equal(apply_golden(&m, e), SLUICE_E_NOT_SUPPORTED);
    }
    for (enum quota_golden_entry e = LEVEL; e <= EXCESS; e++) {
        assert_int_equal(apply_golden(&m, e), e == CREATE_SECOND ? SLUICE_E_CONFLICT : 0);
    }
    struct cluster_map *map = controller_machine_map(m);
    assert_int_equal(map->n_streams, 1);
    assert_string_equal(cluster_map_at(map, 0)->creator, "ann");
    assert_int_equal(cluster_map_at(map, 0)->excess, EXCESS_OF_USER);
    const struct quota_subject ann = {QUOTA_OF_USER, "000000000000", "ann"};
    struct quota_values v = quota_state_effective(map->access, ann);
    const struct quota_values expected = {{4096, 0, 0, 1, 256}};
    assert_memory_equal(&v, &expected, sizeof v);
    for (size_t n = 0; n < QUOTA_BODY_BYTES; n++) {
        assert_false(quota_body_decode(map->access->objects->body, n, &v));
    }
    cluster_map_unref(map);
    assert_int_equal(apply_golden(&m, TOMBSTONES), 0);
    map = controller_machine_map(m);
    assert_int_equal(cluster_map_at(map, 0)->excess, EXCESS_OF_ACCOUNT | EXCESS_ADMITS_TOMBSTONES);
    cluster_map_unref(map);
    controller_machine_free(m);
}

static void a_shard_rolls_although_the_quota_is_used_up(void **state)
{
    (void)state;
    struct controller_machine *m = controller_machine_new();
    for (enum quota_golden_entry e = INIT; e <= ROLL; e++) {
        assert_int_equal(apply_golden(&m, e), e == CREATE_SECOND ? SLUICE_E_CONFLICT : 0);
    }
    assert_int_equal(apply_golden(&m, ROLL), SLUICE_E_CONFLICT);
    struct cluster_map *map = controller_machine_map(m);
    assert_true(cluster_map_at(map, 0)->n_shards == 2 &&
                cluster_map_at(map, 0)->reshards->n_children == 1);
    cluster_map_unref(map);
    controller_machine_free(m);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_need_their_level_and_survive_snapshots),
        cmocka_unit_test(a_shard_rolls_although_the_quota_is_used_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
