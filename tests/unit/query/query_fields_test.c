/* Tests the mapping of JSON object members to columns: types are inferred, and no value is rounded
 * or lost. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/query/db/fields.h"
#include "client/query/shell/session.h"
#include "proto/base.h"

static struct fields fields;

static void infer_types(const char *text)
{
    char *copy = strdup(text);
    fields_infer(&fields, copy, strlen(copy));
    free(copy);
}

static enum field_type type_of(const char *name)
{
    for (size_t i = 0; i < fields.n; i++) {
        if (strcmp(fields.v[i].name, name) == 0) {
            return fields.v[i].type;
        }
    }
    return (enum field_type) - 1;
}

static int free_fields(void **state)
{
    (void)state;
    fields_free(&fields);
    return 0;
}

static void test_types_are_learnt(void **state)
{
    (void)state;
    infer_types(
        "{\"id\": 1, \"price\": 2, \"at\": \"2026-01-31T12:00:00Z\", \"day\": \"2026-01-31\", "
        "\"ok\": true, \"of\": {\"a\": \"}\"}, \"none\": null, \"mixed\": 1, \"huge\": "
        "18446744073709551615}");
    infer_types(
        "{\"id\": -9223372036854775808, \"price\": 2.5, \"at\": \"2026-01-31 12:00:00.5+02:00\", "
        "\"of\": [1, \"]\"], \"mixed\": \"one\", \"huge\": -9}");
    assert_int_equal(type_of("id"), FIELD_BIGINT);
    assert_int_equal(type_of("huge"), FIELD_HUGEINT);
    assert_int_equal(type_of("price"), FIELD_DOUBLE);
    assert_int_equal(type_of("at"), FIELD_TIME);
    assert_int_equal(type_of("day"), FIELD_TEXT);
    assert_int_equal(type_of("ok"), FIELD_BOOLEAN);
    assert_int_equal(type_of("of"), FIELD_JSON);
    assert_int_equal(type_of("none"), FIELD_UNKNOWN);
    assert_int_equal(type_of("mixed"), FIELD_TEXT);
}

static void test_broken_records_teach_nothing(void **state)
{
    (void)state;
    static const char *const broken[] = {"",        "{",           "[{\"a\": 1}]", "{\"a\": 1",
                                         "{\"a\"}", "{\"a\": 1}x", "{\"a\": 01}",  "{\"a\": {]}",
                                         "no JSON"};
    for (size_t i = 0; i < ARRAY_LEN(broken); i++) {
        infer_types(broken[i]);
    }
    assert_int_equal(fields.n, 0);
}

static enum fields_result read_one(const char *type_from, const char *text, struct field_value *v,
                                   enum field_type *wider)
{
    static char *copy;
    fields_free(&fields);
    infer_types(type_from);
    free(copy);
    copy = strdup(text);
    size_t misfit;
    const struct field *wanted = &fields.v[0];
    return fields_read(&wanted, 1, copy, strlen(copy), v, &misfit, wider);
}

static void test_values(void **state)
{
    (void)state;
    struct field_value v;
    enum field_type wider;
    assert_int_equal(read_one("{\"v\":1}", "{\"x\":[{}],\"v\":1800000000000000001}", &v, &wider),
                     FIELDS_READ);
    /* exact, although a double cannot represent it */
    assert_int_equal(v.integer, 1800000000000000001);
    assert_int_equal(read_one("{\"v\":\"2026-01-31T12:00:00Z\"}",
                              "{\"v\":\"1969-12-31T23:59:59.000001Z\"}", &v, &wider),
                     FIELDS_READ);
    assert_int_equal(v.integer, -999999);
    assert_int_equal(read_one("{\"v\":\"2026-01-31T12:00:00Z\"}",
                              "{\"v\":\"2024-02-29T00:00+05:30\"}", &v, &wider),
                     FIELDS_READ);
    assert_int_equal(v.integer, 1709145000000000);
    assert_int_equal(read_one("{\"v\":\"x\"}", "{\"v\":\"\\u00fc\\n\\\"\"}", &v, &wider),
                     FIELDS_READ);
    assert_int_equal(v.n, 4);
    assert_memory_equal(v.text, "\xc3\xbc\n\"", 4);
    assert_int_equal(read_one("{\"v\":\"x\"}", "{\"v\": {\"a\" : \"\\u00fc}\"} }", &v, &wider),
                     FIELDS_READ);
    assert_int_equal(v.n, 17);
    assert_memory_equal(v.text, "{\"a\" : \"\\u00fc}\"}", 17);
    assert_int_equal(read_one("{\"v\":1}", "{\"v\":null}", &v, &wider), FIELDS_READ);
    assert_false(v.there);
    assert_int_equal(read_one("{\"v\":1}", "{\"v\":1", &v, &wider), FIELDS_NO_OBJECT);
    assert_false(v.there);
}

static void test_numbers_out_of_range_spoil_no_record(void **state)
{
    (void)state;
    struct field_value v;
    enum field_type wider;
    char text[1100];
    snprintf(text, sizeof text, "{\"x\":1%0400d,\"v\":7}", 0);
    assert_int_equal(read_one("{\"v\":1}", text, &v, &wider), FIELDS_READ);
    assert_int_equal(v.integer, 7);
    assert_int_equal(read_one("{\"v\":1}", "{\"x\":1e999,\"v\":7}", &v, &wider), FIELDS_READ);
    assert_int_equal(v.integer, 7);
    snprintf(text, sizeof text, "{\"v\":-1%0400d}", 0);
    assert_int_equal(read_one("{\"v\":1.5}", text, &v, &wider), FIELDS_READ);
    assert_true(v.number < -1e308);
    snprintf(text, sizeof text, "{\"v\":1%0100de}", 0);
    assert_int_equal(read_one("{\"v\":1.5}", text, &v, &wider), FIELDS_NO_OBJECT);
}

static void test_members_that_nobody_wants_end_where_they_end(void **state)
{
    (void)state;
    static const char *const sound[] = {"\"\\\\\"", "\"\\\"\"", "\"\\\\\\\",\\\"v\\\":8\"", "\"\"",
                                        "-0.5e+10", "0",        "{\"a\":\"\\\"}\"}",        "true"},
                             *const broken[] = {"\"\\\"", "01",    "1.", ".5",  "1e",
                                                "-",      "1.2.3", "+1", "tru", "\"a\"b\""};
    struct field_value v;
    enum field_type wider;
    char text[100];
    for (size_t i = 0; i < ARRAY_LEN(sound); i++) {
        snprintf(text, sizeof text, "{\"x\":%s,\"v\":7}", sound[i]);
        assert_int_equal(read_one("{\"v\":1}", text, &v, &wider), FIELDS_READ);
        assert_int_equal(v.integer, 7);
    }
    for (size_t i = 0; i < ARRAY_LEN(broken); i++) {
        snprintf(text, sizeof text, "{\"x\":%s,\"v\":7}", broken[i]);
        assert_int_equal(read_one("{\"v\":1}", text, &v, &wider), FIELDS_NO_OBJECT);
    }
}

static void test_what_does_not_fit_widens_the_column(void **state)
{
    (void)state;
    struct field_value v;
    enum field_type wider;
    assert_int_equal(read_one("{\"v\":1}", "{\"v\":1.5}", &v, &wider), FIELDS_MISMATCH);
    assert_int_equal(wider, FIELD_DOUBLE);
    assert_int_equal(read_one("{\"v\":1.5}", "{\"v\":\"n/a\"}", &v, &wider), FIELDS_MISMATCH);
    assert_int_equal(wider, FIELD_TEXT);
    assert_int_equal(read_one("{\"v\":1}", "{\"v\":18446744073709551615}", &v, &wider),
                     FIELDS_MISMATCH);
    assert_int_equal(wider, FIELD_HUGEINT);
    assert_int_equal(read_one("{\"v\":18446744073709551615}",
                              "{\"v\":123456789012345678901234567890123456789}", &v, &wider),
                     FIELDS_MISMATCH);
    assert_int_equal(wider, FIELD_TEXT);
    assert_int_equal(read_one("{\"v\":\"2026-01-31T12:00:00Z\"}",
                              "{\"v\":\"2026-02-30T12:00:00Z\"}", &v, &wider),
                     FIELDS_MISMATCH);
}

static void test_ends_of_statements(void **state)
{
    (void)state;
    static const char *const whole[] = {"SELECT 1;",
                                        "SELECT ';' || \"a;b\";",
                                        "-- it's\nSELECT 1;",
                                        "/* ; ' */ SELECT 1;",
                                        "SELECT 'it''s;';",
                                        "SELECT $$ ; $$;",
                                        "SELECT $a$ ; $$ ; $a$;"};
    static const char *const open[] = {"SELECT 1", "SELECT ';", "SELECT 1 -- ;", "/* ;", "$$ ;"};
    for (size_t i = 0; i < ARRAY_LEN(whole); i++) {
        const char *end = statement_end(whole[i]);
        assert_true(end != NULL && *end == '\0');
    }
    for (size_t i = 0; i < ARRAY_LEN(open); i++) {
        assert_null(statement_end(open[i]));
    }
    assert_true(statement_empty(" ;\n-- x\n/* y */ ;"));
    assert_false(statement_empty("-- x\n1"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_types_are_learnt, free_fields),
        cmocka_unit_test_teardown(test_broken_records_teach_nothing, free_fields),
        cmocka_unit_test_teardown(test_values, free_fields),
        cmocka_unit_test_teardown(test_numbers_out_of_range_spoil_no_record, free_fields),
        cmocka_unit_test_teardown(test_members_that_nobody_wants_end_where_they_end, free_fields),
        cmocka_unit_test_teardown(test_what_does_not_fit_widens_the_column, free_fields),
        cmocka_unit_test(test_ends_of_statements),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
