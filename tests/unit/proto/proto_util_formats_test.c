/* Tests of JSON strings, CSV fields and configuration files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <time.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/util/csv.h"
#include "proto/util/ini.h"
#include "proto/util/json_escape.h"
#include "proto/util/strbuf.h"

static void check_json(struct json_style style, const char *expected)
{
    static const char input[] = "a\"\\\n\t\0\x7f\xc3\xa9";
    struct strbuf b = {0};
    json_escape(byte_writer_strbuf(&b), input, sizeof input - 1, &style);
    assert_string_equal(b.data, expected);
    strbuf_free(&b);
}

static void json_styles_select_the_spelling(void **state)
{
    (void)state;
    check_json((struct json_style){.short_escapes = JSON_SHORT_ALL},
               "a\\\"\\\\\\n\\t\\u0000\x7f\xc3\xa9");
    check_json((struct json_style){.short_escapes = "\n", .escape_delete = true, .non_ascii = "?"},
               "a\\u0022\\u005c\\n\\u0009\\u0000\\u007f??");
}

static void csv_fields_survive_a_round_trip(void **state)
{
    (void)state;
    unsigned seed = 1;
    for (int round = 0; round < 5000; round++) {
        char value[8], decoded[16];
        size_t n = (size_t)rand_r(&seed) % sizeof value;
        for (size_t i = 0; i < n; i++) {
            value[i] = "ab\",\r\n"[rand_r(&seed) % 7];
        }
        struct strbuf line = {0};
        csv_write_field(byte_writer_strbuf(&line), value, n);
        size_t written = line.len;
        strbuf_puts(&line, ",next");
        struct csv_field f;
        assert_int_equal(csv_read_field(line.data, line.len, ',', &f), written);
        assert_true(n > 0 || f.quoted != NULL);
        size_t len = quoted_decode(decoded, f.quoted, f.quoted_len, '"');
        memcpy(decoded + len, f.plain, f.plain_len);
        assert_int_equal(len + f.plain_len, n);
        assert_memory_equal(decoded, value, n);
        strbuf_free(&line);
    }
}

static void malformed_csv_fields_are_delimited(void **state)
{
    (void)state;
    struct csv_field f;
    assert_int_equal(csv_read_field("\"a\"bc;d", 7, ';', &f), 5);
    assert_true(f.quoted_len == 1 && f.plain_len == 2);
    assert_int_equal(csv_read_field("\"a\"\";b", 6, ';', &f), 6);
    assert_true(f.quoted_len == 5 && f.plain_len == 0);
}

static void check_ini(enum ini_dialect dialect, const char *expected)
{
    static const char *const names[] = {
        [INI_SECTION] = "section", [INI_NO_SEPARATOR] = "separator", [INI_BAD_QUOTE] = "quote"};
    char text[] = "\xef\xbb\xbf# comment\r\n a = 1;2 ; comment\rb=#x\n\nc = \"x # y\" # z\n"
                  "d: 4\n[e]\nf = \"open\ng = \"v\" w\nh =\xc2\xa0'i'";
    struct ini_reader r = ini_open(text, dialect);
    struct strbuf b = {0};
    for (enum ini_result result; (result = ini_next(&r)) != INI_END;) {
        strbuf_printf(&b, "%u %s<%s> ", r.line, r.key,
                      result == INI_PAIR ? r.value : names[result]);
    }
    assert_string_equal(b.data, expected);
    strbuf_free(&b);
}

static void ini_dialects_keep_their_rules(void **state)
{
    (void)state;
    check_ini(INI_NODE, "2 a<1;2> 3 b<#x> 5 c<\"x # y\"> 6 d<4> 7 [e]<section> 8 f<quote> "
                        "9 g<quote> 10 h<'i'> ");
    check_ini(INI_WORKER, "2 a<1;2> 3 b<> 5 c<x # y> 6 d: 4<separator> 7 [e]<separator> "
                          "8 f<quote> 9 g<v> 10 h<\xc2\xa0'i'> ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(json_styles_select_the_spelling),
        cmocka_unit_test(csv_fields_survive_a_round_trip),
        cmocka_unit_test(malformed_csv_fields_are_delimited),
        cmocka_unit_test(ini_dialects_keep_their_rules),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
