/* The bytes of an index file, and where a directory is divided into runs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "proto/base.h"
#include "storage/journal/index_format.h"
#include "storage/journal/journal.h"
#include "tests/unit/golden.h"

/* group, index, term, a, b, c, jseq, pos, len, crc, kind, type, flags */
static const struct jf_dirent directory[] = {
    {7, 0, 0, 3, 1, 1, 10, 8288, 0, 0, JOURNAL_TERM, 0, 0},
    {7, 5, 3, 100, 2, 1000, 11, 8368, 40, 0x11111111, JOURNAL_ENTRY, 1, 0},
    {7, 6, 3, 102, 2, 1000, 12, 8488, 40, 0x22222222, JOURNAL_ENTRY, 1, 0},
    {7, 7, 4, 0, 0, 0, 14, 8688, 8, 0x33333333, JOURNAL_ENTRY, 2, 0},
    {7, 0, 0, 4, 2, 2, 15, 8776, 0, 0, JOURNAL_TERM, 0, 0},
    {7, 0, 0, 90, 10, 900, 16, 8856, 64, 0x44444444, JOURNAL_BATCH, 0, 0}};

static const struct index_segment segment = {.number = 9,
                                             .next_seq = 21,
                                             .next_jseq = 17,
                                             .incarnation = 2,
                                             .end = 16384,
                                             .footer_pos = 12288,
                                             .n_records = 6};

static struct jf_dirent records[INDEX_RUN_MAX];

static void assert_same_record(const struct jf_dirent *a, const struct jf_dirent *b)
{
    uint8_t x[JF_DIRENT_SIZE], y[JF_DIRENT_SIZE];
    jf_dirent_encode(x, a);
    jf_dirent_encode(y, b);
    assert_memory_equal(x, y, sizeof x);
}

static void test_golden(void **state)
{
    (void)state;
    uint8_t golden[1024];
    size_t n = golden_read("index", golden, sizeof golden), len;
    memcpy(records, directory, sizeof directory);
    uint8_t *bytes = index_encode(&segment, 0, records, ARRAY_LEN(directory), &len);
    assert_int_equal(len, n);
    assert_memory_equal(bytes, golden, n);
    free(bytes);

    struct index_header h;
    struct index_run run;
    assert_true(index_tables_decode(golden, n, 0, &h));
    assert_true(h.n_runs == 2 && h.n_others == 1 && h.segment.next_jseq == 17);
    index_other_decode(golden, &h, 0, records);
    assert_same_record(records, &directory[4]);
    index_run_decode(golden, &h, 0, &run);
    assert_true(run.offset == 100 && run.count == 4 && index_run_last(&run) == 7);
    assert_int_equal(index_details_decode(golden + run.ref.file_pos, 0, 7, &run.ref, records), 3);
    for (size_t i = 0; i < 3; i++) {
        assert_same_record(&records[i], &directory[1 + i]);
    }
    assert_int_equal(index_details_decode(golden + run.ref.file_pos, 0, 8, &run.ref, records), 0);
    run.ref.pos_last++;
    assert_int_equal(index_details_decode(golden + run.ref.file_pos, 0, 7, &run.ref, records), 0);
}

static bool decodes_whole(const uint8_t *bytes, size_t len, uint64_t salt)
{
    struct index_header h;
    if (!index_tables_decode(bytes, len, salt, &h) ||
        index_tables_length(&h) + h.details_len != len) {
        return false;
    }
    for (uint32_t i = 0; i < h.n_runs; i++) {
        struct index_run run;
        index_run_decode(bytes, &h, i, &run);
        if (index_details_decode(bytes + run.ref.file_pos, salt, 7, &run.ref, records) != run.n) {
            return false;
        }
    }
    return true;
}

static void test_damage_is_detected(void **state)
{
    (void)state;
    uint8_t bytes[1024];
    size_t n = golden_read("index", bytes, sizeof bytes);
    assert_true(decodes_whole(bytes, n, 0));
    assert_false(decodes_whole(bytes, n, 1));
    for (size_t len = 0; len < n; len++) {
        uint8_t *cut = memcpy(xmalloc(len + 1), bytes, len);
        assert_false(decodes_whole(cut, len, 0));
        free(cut);
    }
    for (size_t bit = 0; bit < 8 * n; bit++) {
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
        assert_false(decodes_whole(bytes, n, 0));
        bytes[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
}

/* Returns the number of runs in the index of entries 5 and 6, with `second` in place of 6. */
static uint32_t count_runs(struct jf_dirent second)
{
    struct jf_dirent dir[] = {directory[1], second};
    struct index_header h;
    size_t len;
    uint8_t *bytes = index_encode(&segment, 0, dir, 2, &len);
    assert_true(index_tables_decode(bytes, len, 0, &h));
    free(bytes);
    return h.n_runs;
}

#define WITH(field, value) (d = directory[2], d.field = (value), d)

static void test_run_boundaries(void **state)
{
    (void)state;
    struct jf_dirent d;
    assert_int_equal(count_runs(directory[2]), 1);
    assert_int_equal(count_runs(WITH(term, 4)), 1);
    assert_int_equal(count_runs(WITH(c, 1001)), 1);
    assert_int_equal(count_runs(WITH(group, 8)), 2);
    assert_int_equal(count_runs(WITH(kind, JOURNAL_BATCH)), 2);
    assert_int_equal(count_runs(WITH(index, 5)), 2);
    assert_int_equal(count_runs(WITH(index, 7)), 2);
    assert_int_equal(count_runs(WITH(a, 103)), 2);
    assert_int_equal(count_runs(WITH(c, 999)), 2);
    assert_int_equal(count_runs(WITH(pos, 8300)), 2);
    assert_int_equal(count_runs(WITH(jseq, 1ull << 33)), 2);
    assert_int_equal(count_runs(WITH(b, UINT32_MAX)), 2);
    assert_int_equal(index_run_max(64 << 10), 16);
    assert_int_equal(index_run_max(4 << 20), 256);
    assert_int_equal(index_run_max(256 << 20), 1024);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_golden),
                                       cmocka_unit_test(test_damage_is_detected),
                                       cmocka_unit_test(test_run_boundaries)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
