/* Tests that reasons are taken from the wire, and from the messages of older nodes only. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error_reason.h"

#define REASON(name) SLUICE_REASON_##name

/* The messages are those of release 0.4.0. */
static const struct {
    const char *message;
    uint64_t number;
    int code;
    enum sluice_reason reason;
} released[] = {
    {"user ann would exceed their share of the pool streams: delete what is no longer needed", 0,
     SLUICE_E_LIMIT, REASON(SHARE_EXCEEDED)},
    {"the shard quota of user ann is 4, with 4 in use and 1 more requested", 0, SLUICE_E_LIMIT,
     REASON(SHARD_QUOTA)},
    {"at most 50 tags are allowed", 0, SLUICE_E_LIMIT, REASON(OTHER)},
    {"the storage quota of user ann is reached", 0, SLUICE_E_NO_SPACE, REASON(STORAGE_QUOTA)},
    {"the storage quota of user ann is reached", 0, SLUICE_E_INVALID, REASON(OTHER)},
    {"the disk of node 1 is nearly full", 0, SLUICE_E_NO_SPACE, REASON(OTHER)},
    {"the object for offsets 0 to 99 is missing in the store: a/b", 100, SLUICE_E_CORRUPT,
     REASON(RECORDS_LOST)},
    {"the records at offsets 7 to 7 could not be restored from the backup", 8, SLUICE_E_CORRUPT,
     REASON(RECORDS_LOST)},
    {"the records at offsets 7 to 7 have expired", 0, SLUICE_E_EXPIRED, REASON(OTHER)},
    {"this node found damaged data", 0, SLUICE_E_CORRUPT, REASON(OTHER)},
    {"the backup does not have the records yet: try again", 0, SLUICE_E_BUSY, REASON(POINT_LATE)},
    {"the store has not moved yet, because its copy is being verified", 0, SLUICE_E_IN_USE,
     REASON(STORE_MOVING)},
    {"only nodes of the cluster may send this request", 0, SLUICE_E_REFUSED, REASON(NODES_ONLY)},
    {"", 0, SLUICE_E_EXISTS, REASON(OTHER)},
    {"already exists", 0, SLUICE_E_EXISTS, REASON(OTHER)},
    {"function f already has an alias live", 0, SLUICE_E_EXISTS, REASON(OTHER)},
    {"delivery d is still being deleted", 0, SLUICE_E_EXISTS, REASON(OBSTRUCTED)},
    {"connection a is already the default for s3", 0, SLUICE_E_EXISTS, REASON(OBSTRUCTED)},
};

static void test_only_an_error_without_a_reason_has_its_message_read(void **state)
{
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(released); i++) {
        Sluice__Error e = SLUICE__ERROR__INIT;
        uint64_t number;
        e.code = (uint32_t)released[i].code;
        e.message = (char *)(uintptr_t)released[i].message;
        assert_int_equal(error_get_reason(&e, &number), released[i].reason);
        assert_int_equal(number, released[i].number);
        e.reason = REASON(OTHER);
        e.number = 5;
        assert_int_equal(error_get_reason(&e, &number), REASON(OTHER));
        assert_int_equal(number, 5);
    }
    assert_int_equal(error_get_reason(NULL, NULL), REASON(NONE));
}

static void test_a_store_description_has_reasons_too(void **state)
{
    (void)state;
    Sluice__StoreDamage damage = SLUICE__STORE_DAMAGE__INIT;
    Sluice__StoreNode node = SLUICE__STORE_NODE__INIT;
    assert_int_equal(error_get_damage_reason(&damage), REASON(OTHER));
    damage.problem = (char *)"missing at the restore";
    node.error = (char *)"no reply, and what their restore has lost is unknown";
    assert_int_equal(error_get_damage_reason(&damage), REASON(FOUND_AT_RESTORE));
    assert_int_equal(error_get_node_reason(&node), REASON(LOSSES_UNKNOWN));
    damage.reason = node.reason = REASON(OTHER);
    assert_int_equal(error_get_damage_reason(&damage), REASON(OTHER));
    assert_int_equal(error_get_node_reason(&node), REASON(OTHER));
}

static void test_a_reason_does_not_outlive_its_code(void **state)
{
    (void)state;
    assert_int_equal(error_reason_for(SLUICE_E_BUSY, REASON(POINT_LATE)), REASON(POINT_LATE));
    assert_int_equal(error_reason_for(SLUICE_E_TIMEOUT, REASON(POINT_LATE)), REASON(NONE));
    assert_int_equal(error_reason_for(SLUICE_E_OK, REASON(OTHER)), REASON(NONE));
    assert_int_equal(error_reason_for(SLUICE_E_EXISTS, 1000), 1000); /* of a newer node */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_an_error_without_a_reason_has_its_message_read),
        cmocka_unit_test(test_a_store_description_has_reasons_too),
        cmocka_unit_test(test_a_reason_does_not_outlive_its_code),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
