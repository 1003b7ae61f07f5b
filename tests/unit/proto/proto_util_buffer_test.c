/* Tests of strings, arrays, error messages, the binary cursor and backoff. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/utf8.h"
#include "proto/util/array.h"
#include "proto/util/backoff.h"
#include "proto/util/cursor.h"
#include "proto/util/err.h"
#include "proto/util/str.h"
#include "proto/util/strbuf.h"

static void fixed_builder_keeps_a_prefix_of_the_growing_one(void **state)
{
    (void)state;
    unsigned seed = 1;
    for (size_t size = 0; size < 300; size++) {
        char *array = size > 0 ? xmalloc(size) : NULL;
        struct strbuf fixed = strbuf_fixed(array, size), grown = {0};
        size_t expected = 0;
        for (int i = 0; i < 12; i++) {
            int width = 1 + rand_r(&seed) % 30;
            strbuf_printf(&fixed, "%*d", width, i % 10);
            strbuf_printf(&grown, "%*d", width, i % 10);
            strbuf_add(&fixed, "a\0b", 3);
            strbuf_add(&grown, "a\0b", 3);
            expected += (size_t)width + 3;
        }
        assert_int_equal(grown.len, expected);
        assert_int_equal(grown.data[grown.len], '\0');
        assert_int_equal(fixed.len + fixed.dropped, expected);
        if (size > 0) {
            assert_int_equal(fixed.len, min_u64(expected, size - 1));
            assert_memory_equal(array, grown.data, fixed.len);
            assert_int_equal(array[fixed.len], '\0');
        }
        free(array);
        strbuf_free(&grown);
    }
}

static void builder_reserves_truncates_and_detaches(void **state)
{
    (void)state;
    struct strbuf b = {0};
    char *text = strbuf_detach(&b);
    assert_string_equal(text, "");
    free(text);
    memcpy(strbuf_reserve(&b, 1000), "abcdef", 6);
    strbuf_commit(&b, 4);
    assert_string_equal(b.data, "abcd");
    strbuf_truncate(&b, 2);
    strbuf_putc(&b, '-');
    strbuf_puts(&b, "z");
    text = strbuf_detach(&b);
    assert_string_equal(text, "ab-z");
    assert_null(b.data);
    free(text);
}

static void error_messages_are_set_appended_and_truncated(void **state)
{
    (void)state;
    char err[ERR_MAX];
    assert_false(err_fail(err, "shard %d", 3));
    err_append(err, " is %s", "closed");
    assert_string_equal(err, "shard 3 is closed");
    assert_int_equal(err_code(7, err, "%*d", 2 * ERR_MAX, 1), 7);
    err_append(err, "more");
    assert_int_equal(strlen(err), ERR_MAX - 1);
}

static void cursor_reads_what_was_written_and_detects_truncation(void **state)
{
    (void)state;
    struct out_buffer o = {0};
    out_append(&o, NULL, 0);
    out_u32(&o, 0x01020304);
    out_i64(&o, -5);
    out_text(&o, "name");
    assert_memory_equal(o.data, "\4\3\2\1", 4);
    for (size_t n = 0; n <= o.len; n++) {
        struct cursor c = {.p = o.data, .left = n};
        char name[8];
        assert_int_equal(cursor_u32(&c), n >= 4 ? 0x01020304 : 0);
        assert_int_equal(cursor_i64(&c), n >= 12 ? -5 : 0);
        cursor_text(&c, name, sizeof name);
        assert_string_equal(name, n == o.len ? "name" : "");
        assert_int_equal(c.bad, n < o.len);
    }
    out_free(&o);
}

static void backoff_doubles_up_to_its_limit(void **state)
{
    (void)state;
    uint64_t delay = 0;
    for (unsigned i = 0; i < 200; i++) {
        delay = backoff_next(20, 1000, delay);
        assert_int_equal(delay, i < 6 ? 20 << i : 1000);
        assert_int_equal(backoff_delay(20, 1000, i), delay);
    }
    assert_int_equal(backoff_next(100, 30, 0), 30);
    assert_int_equal(backoff_delay(3, UINT64_MAX, 63), UINT64_MAX);
}

static void array_grows_only_when_it_is_full(void **state)
{
    (void)state;
    uint64_t *v = NULL;
    size_t capacity = 0;
    for (size_t n = 0; n < 12; n++) {
        ARRAY_GROW(v, n, capacity, 4);
        assert_int_equal(capacity, n < 4 ? 4 : 12);
        v[n] = n;
    }
    assert_int_equal(v[3], 3);
    free(v);
}

static void strings_are_matched_ordered_and_wiped(void **state)
{
    (void)state;
    static const char *const list[] = {"a", "bc"};
    const char *s = "abc";
    assert_false(str_skip_prefix(&s, "abcd"));
    assert_true(str_skip_prefix(&s, "a"));
    assert_true(str_in_list(s, list, 2));
    assert_false(str_in_list(s, list, 1));
    assert_false(str_in_list("BC", list, 2));
    assert_true(str_in_list_ignoring_case("BC", list, 2));
    assert_int_equal(str_compare_bytes(NULL, 0, "a", 1), -1);
    assert_int_equal(str_compare_bytes("z", 1, "ab", 2), 1);
    assert_int_equal(str_compare_bytes("ab", 1, "ac", 1), 0);
    char secret[] = "key";
    str_wipe(secret);
    assert_memory_equal(secret, "\0\0\0", sizeof secret);
}

static void utf8_is_cut_between_characters_and_repaired(void **state)
{
    (void)state;
    assert_int_equal(utf8_cut("x\xc3\xa9", 3, 2), 1);
    assert_int_equal(utf8_cut("x\xc3\xa9", 3, 9), 3);
    char some[] = "\xc3\xa9x\xc3", all[] = "\xc3\xa9x\xc3";
    utf8_replace_invalid(some, 4);
    assert_string_equal(some, "\xc3\xa9x?");
    utf8_or_ascii(all, 3);
    assert_string_equal(all, "\xc3\xa9x\xc3");
    utf8_or_ascii(all, 4);
    assert_string_equal(all, "??x?");
}

static void array_elements_are_found_by_name(void **state)
{
    (void)state;
    const struct {
        const char *name;
    } v[] = {{"a"}, {"B"}, {"a"}, {"c"}}, *pointers[] = {&v[3], &v[1]};
    assert_int_equal(ARRAY_INDEX_OF(v, 4, .name, "a"), 0);
    assert_int_equal(ARRAY_INDEX_OF(v, 4, .name, "b"), 4);
    assert_int_equal(ARRAY_INDEX_OF(pointers, 2, ->name, "B"), 1);
    assert_true(ARRAY_HAS(v, 4, .name, "c"));
    assert_false(ARRAY_HAS(v, 3, .name, "c"));
    assert_true(ARRAY_HAS_BY(strcasecmp, v, 4, .name, "b"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(fixed_builder_keeps_a_prefix_of_the_growing_one),
        cmocka_unit_test(builder_reserves_truncates_and_detaches),
        cmocka_unit_test(error_messages_are_set_appended_and_truncated),
        cmocka_unit_test(cursor_reads_what_was_written_and_detects_truncation),
        cmocka_unit_test(backoff_doubles_up_to_its_limit),
        cmocka_unit_test(array_grows_only_when_it_is_full),
        cmocka_unit_test(array_elements_are_found_by_name),
        cmocka_unit_test(strings_are_matched_ordered_and_wiped),
        cmocka_unit_test(utf8_is_cut_between_characters_and_repaired),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
