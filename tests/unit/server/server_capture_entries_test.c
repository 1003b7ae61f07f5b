/* The entries in a reply to STORE_CAPTURE fit into a frame, even if a node leads all shards. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/frame.h"
#include "server/state/controller_machine_impl.h"
#include "server/tiering/store/capture_entries.h"
#include "tests/unit/golden.h"

enum { BYTES_MAX = FRAME_MESSAGE_MAX - 4096, LEVEL = FEATURE_LEVEL_COMPRESSED_CAPTURE };

static struct backup_table make_table(unsigned n)
{
    struct backup_table t = {0};
    for (unsigned i = 0; i < n; i++) {
        struct backup_entry e = {.shard = i % 24,
                                 .section = {9, 0x0123456789abcdef, i * 300, 300},
                                 .end = i * 7919 % 1000003,
                                 .captured_ms = 1800000000000,
                                 .group = i + 2,
                                 .term = 1 + i % 3,
                                 .index = i * 104729 % 10007};
        put_u64(e.stream_id, (i / 24 + 1) * 0x9e3779b97f4a7c15);
        put_u64(e.stream_id + 8, (i / 24 + 1) * 0xc2b2ae3d27d4eb4f);
        backup_table_add(&t, &e);
    }
    return t;
}

/* Returns the encoded size, or 0 if the entries do not fit. */
static size_t round_trip(unsigned n, unsigned level, size_t max)
{
    struct backup_table sent = make_table(n), received = {0};
    struct out_buffer out = {0}, expected = {0}, actual = {0};
    if (capture_entries_encode(&sent, level, max, &out)) {
        assert_true(capture_entries_decode(&received, out.data, out.len));
        backup_table_encode(&sent, &expected);
        backup_table_encode(&received, &actual);
        assert_true(actual.len == expected.len && !memcmp(actual.data, expected.data, actual.len));
    }
    size_t len = out.len;
    out_free(&out);
    out_free(&expected);
    out_free(&actual);
    backup_table_deinit(&sent);
    backup_table_deinit(&received);
    return len;
}

static void test_entries_are_compressed_only_if_they_must_and_may_be(void **state)
{
    (void)state;
    const size_t plain = (size_t)100 * BACKUP_ENTRY_SIZE;
    assert_int_equal(round_trip(100, LEVEL, plain), plain);
    assert_in_range(round_trip(100, LEVEL, plain - 1), 1, plain - 1);
    assert_int_equal(round_trip(100, LEVEL - 1, plain - 1), 0);
    assert_int_equal(round_trip(100, LEVEL, 100), 0);
}

static void test_all_shards_of_a_cluster_fit(void **state)
{
    (void)state;
    uint64_t restored = restore_shard_limit(FEATURE_LEVEL_LARGE_CLUSTERS - 1, true);
    unsigned n = (unsigned)max_u64(CLUSTER_SHARDS_MAX, restored);
    assert_in_range(round_trip(n, LEVEL, BYTES_MAX), 1, BYTES_MAX);
}

static void test_golden_and_truncated(void **state)
{
    (void)state;
    uint8_t bytes[200];
    size_t n = golden_read("capture_entries", bytes, sizeof bytes);
    struct backup_table t = {0};
    for (size_t len = 1; len < n; len++) {
        assert_false(capture_entries_decode(&t, bytes, len));
    }
    assert_true(capture_entries_decode(&t, bytes, n));
    assert_int_equal(t.n, 1);
    assert_true(t.v[0].shard == 7 && t.v[0].end == 100 && t.v[0].group == 42 && t.v[0].index == 3);
    backup_table_deinit(&t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_entries_are_compressed_only_if_they_must_and_may_be),
        cmocka_unit_test(test_all_shards_of_a_cluster_fit),
        cmocka_unit_test(test_golden_and_truncated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
