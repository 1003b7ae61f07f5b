/* Tests pinned leaders in the controller's state machine, with the entries of a golden file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "tests/unit/golden.h"
#include "tests/unit/server/server_machine_fixture.h"

enum golden_entry { INIT, CREATE, LEVEL, PIN, UNPIN };

static struct controller_machine *machine;
static uint64_t last_index;

/* Applies an entry, and passes the result through a snapshot. */
static int apply_bytes(const void *data, size_t len)
{
    struct controller_result r;
    assert_int_equal(controller_machine_apply(machine, ++last_index, data, len, &r), 0);
    machine_through_snapshot(&machine, 16);
    return r.code;
}

static int apply_golden(enum golden_entry entry)
{
    uint8_t bytes[512];
    golden_read("server_controller_fuzz.pins", bytes, sizeof bytes);
    const uint8_t *at = bytes + 1;
    for (unsigned i = 0; i < entry; i++) {
        at += 2 + get_u16(at);
    }
    return apply_bytes(at + 2, get_u16(at));
}

static int apply_to_shard(struct controller_entry e)
{
    struct out_buffer out = {0};
    e.group = 2;
    controller_entry_encode(&e, &out);
    int code = apply_bytes(out.data, out.len);
    out_free(&out);
    return code;
}

static void assert_leader(uint32_t node, bool pinned)
{
    struct cluster_map *map = controller_machine_map(machine);
    assert_int_equal(cluster_map_at(map, 0)->shards[0].preferred_leader, node);
    assert_int_equal(cluster_map_at(map, 0)->shards[0].leader_pinned, pinned);
    cluster_map_unref(map);
}

static void a_pin_needs_its_level_and_lasts_until_it_is_released(void **state)
{
    (void)state;
    machine = controller_machine_new();
    assert_int_equal(apply_golden(INIT), 0);
    assert_int_equal(apply_golden(CREATE), 0);
    assert_int_equal(apply_golden(PIN), SLUICE_E_NOT_SUPPORTED);
    assert_int_equal(apply_golden(UNPIN), SLUICE_E_NOT_SUPPORTED);
    assert_leader(1, false);

    assert_int_equal(apply_golden(LEVEL), 0);
    assert_int_equal(apply_golden(PIN), 0);
    assert_leader(3, true);
    const struct controller_entry no_replica = {
        .kind = CONTROLLER_REPLICA, .op = REPLICA_OP_PIN, .replica_node = 4};
    assert_int_equal(apply_to_shard(no_replica), SLUICE_E_CONFLICT);
    assert_leader(3, true);
    assert_int_equal(apply_golden(UNPIN), 0);
    assert_leader(3, false);

    assert_int_equal(apply_golden(PIN), 0);
    const struct controller_entry preferred = {.kind = CONTROLLER_PREFERRED, .replica_node = 2};
    assert_int_equal(apply_to_shard(preferred), 0);
    assert_leader(2, false);
    controller_machine_free(machine);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pin_needs_its_level_and_lasts_until_it_is_released),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
