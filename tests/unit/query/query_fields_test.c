/* Tests type inference and the conversion of numbers: no value is rounded or lost. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/query/db/fields.h"
#include "proto/util/numbers.h"
#include "client/query/engine/encode.h"
#include "client/query/shell/session.h"
#include "proto/base.h"

static struct fields fields;

static void infer_types(const char *text)
{
    fields_infer(&fields, text, strlen(text), true);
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

static void test_types_are_inferred(void **state)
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

static void test_malformed_records_add_no_columns(void **state)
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

/* Returns the SQL type that is inferred from two values, after checking that their order is
 * irrelevant. */
static const char *infer_pair(const char *a, const char *b, bool csv)
{
    static char names[2][FIELD_TYPE_NAME_MAX];
    for (int order = 0; order < 2; order++) {
        struct field column = {0};
        fields_free(&fields);
        for (int i = 0; i < 2; i++) {
            const char *value = i == order ? a : b;
            char record[200];
            snprintf(record, sizeof record, "{\"v\": %s}", value);
            infer_types(record);
            field_add_csv(&column, (struct text_span){value, strlen(value)});
        }
        field_type_name(csv ? &column : &fields.v[0], names[order]);
    }
    assert_string_equal(names[0], names[1]);
    return names[0];
}

static void test_json_types_hold_all_values(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {"1", "1800000000000000001", "BIGINT"},
        {"1", "18446744073709551615", "HUGEINT"},
        {"1", "123456789012345678901234567890123456789", "VARCHAR"},
        {"1", "0.30000000000000004", "DOUBLE"},
        {"1.5", "9007199254740993", "DECIMAL(38,1)"},
        {"1.5", "18446744073709551615", "DECIMAL(38,1)"},
        {"1", "99999999999999.99", "DECIMAL(38,2)"},
        {"1e30", "0.12345678901234567890", "VARCHAR"},
        {"1.5", "1e999", "VARCHAR"},
        {"1", "NaN", "DOUBLE"},
        {"1", "\"-Infinity\"", "DOUBLE"},
        {"9007199254740993", "NaN", "VARCHAR"},
        {"null", "\"NaN\"", "VARCHAR"},
        {"1", "\"007\"", "VARCHAR"},
        {"1", "true", "VARCHAR"},
        {"\"x\"", "[1]", "JSON"},
        {"\"2026-01-31T12:00:00Z\"", "\"2026-01-31T12:00:00.000000001Z\"", "VARCHAR"},
        {"\"2026-01-31T12:00:00Z\"", "\"2026-02-30T12:00:00Z\"", "VARCHAR"}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        assert_string_equal(infer_pair(cases[i][0], cases[i][1], false), cases[i][2]);
    }
}

static void test_csv_types_guess_nothing(void **state)
{
    (void)state;
    static const char *const cases[][3] = {{" 1", "", "BIGINT"},
                                           {"1", "007", "VARCHAR"},
                                           {"1", "+49", "VARCHAR"},
                                           {"1", "12E3", "VARCHAR"},
                                           {"9.50", "1E+10", "DOUBLE"},
                                           {"1.5", "nan", "DOUBLE"},
                                           {"1.5", "1,5", "VARCHAR"},
                                           {"TRUE", "false", "BOOLEAN"},
                                           {"yes", "no", "VARCHAR"},
                                           {"2024-03-15", "", "DATE"},
                                           {"2024-03-15", "2024/03/15", "VARCHAR"},
                                           {"12:00:00", "", "TIME"},
                                           {"2024-03-15 12:00", "", "TIMESTAMP WITH TIME ZONE"}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        assert_string_equal(infer_pair(cases[i][0], cases[i][1], true), cases[i][2]);
    }
}

/* ---- numbers ---- */

static uint64_t next_random(uint64_t *seed)
{
    *seed = *seed * 6364136223846793005ULL + 1442695040888963407ULL;
    return *seed ^ *seed >> 29;
}

/* Checks the conversions of one number against those of the C library. */
static void check_number(uint64_t digits, int exponent)
{
    char text[48], printed[48];
    struct number x, y;
    snprintf(text, sizeof text, "%llue%d", (unsigned long long)digits, exponent);
    assert_true(number_parse(text, strlen(text), &x));
    double v = number_to_double(&x), expected = strtod(text, NULL);
    assert_memory_equal(&v, &expected, sizeof v);

    snprintf(printed, sizeof printed, "%.*e", x.n_digits - 1, v);
    assert_true(number_parse(printed, strlen(printed), &y));
    bool recovered = x.n_digits <= 17 && x.digits == y.digits && x.exponent == y.exponent;
    assert_int_equal(number_fits_double(&x, v), recovered);

    for (int precision = 15; precision <= 17; precision++) {
        snprintf(printed, sizeof printed, "%.*g", precision, v);
        if (strtod(printed, NULL) == v) {
            break;
        }
    }
    struct out_buffer encoded = {0};
    encode_double(&encoded, v);
    assert_true(number_parse(printed, strlen(printed), &x));
    assert_true(number_parse((const char *)encoded.data, encoded.len, &y));
    assert_true(x.digits == y.digits && x.exponent == y.exponent && !y.is_integer);
    out_free(&encoded);
}

static void test_doubles_agree_with_the_c_library(void **state)
{
    (void)state;
    uint64_t seed = 1;
    for (unsigned i = 0; i < 50000; i++) {
        uint64_t digits = next_random(&seed) >> (i % 2 == 0 ? 6 + i % 7 : next_random(&seed) % 64);
        check_number(digits | 1, (int)(next_random(&seed) % 32) - 26);
    }
    for (int exponent = -30; exponent < 10; exponent++) {
        check_number(1, exponent);
        check_number(9999999999999999, exponent);
        check_number(90071992547409925, exponent); /* halfway between two doubles at 10^-1 */
        check_number(45035996273704965, exponent);
    }
}

/* Returns the sample of the member v, after checking that it gives the same type again. */
static const char *sample_of(const char *first, const char *second, size_t limit)
{
    static char text[256];
    char type[FIELD_TYPE_NAME_MAX], again[FIELD_TYPE_NAME_MAX];
    struct strbuf sample = strbuf_fixed(text, sizeof text);
    struct field read = {0};
    fields_free(&fields);
    infer_types(first);
    infer_types(second);
    field_write_sample(&fields.v[0], limit, &sample);
    field_read_sample(&read, text);
    assert_string_equal(field_type_name(&read, again), field_type_name(&fields.v[0], type));
    field_deinit(&read);
    return text;
}

static void test_samples_keep_types_and_no_values(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {"12", "null", "0"},
        {"12", "9007199254740993", "1000000000000000"},
        {"12", "18446744073709551615", "100000000000000000000"},
        {"12", "2.5", "0.5"},
        {"9007199254740993", "0.25", "777777777777777777.77"},
        {"\"secret\"", "1", "\"\""},
        {"\"2026-01-31T12:00:00Z\"", "null", "\"2000-01-01T00:00Z\""},
        {"null", "null", "null"},
        {"[]", "[[1],[2.5]]", "[[0.5]]"},
        {"{\"a\":1,\"\\\"\":true}", "{\"a\":\"x\",\"c\":{}}",
         "{\"a\":null,\"\\\"\":true,\"c\":{}}"}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char records[2][64];
        for (size_t k = 0; k < 2; k++) {
            snprintf(records[k], sizeof records[k], "{\"v\":%s}", cases[i][k]);
        }
        assert_string_equal(sample_of(records[0], records[1], SIZE_MAX), cases[i][2]);
    }
    assert_string_equal(sample_of("{\"v\":{\"a\":1}}", "{\"v\":{\"b\":1}}", 3), "{\"a\":0}");
}

static void test_nested_fields_have_limits(void **state)
{
    (void)state;
    char record[64];
    for (unsigned i = 0; i < 20000; i++) {
        snprintf(record, sizeof record, "{\"v%u\":{\"key %u\":1}}", i < 1000 ? 0 : i % 50, i);
        infer_types(record);
        assert_true(i != 999 || fields.n_nested == FIELD_MEMBERS_MAX);
    }
    assert_int_equal(fields.n_nested, FIELDS_NESTED_MAX);
    fields_free(&fields);
    infer_types("{\"v\":[[[[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]]]}");
    assert_int_equal(fields.n_nested, FIELD_DEPTH_MAX);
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
        cmocka_unit_test_teardown(test_types_are_inferred, free_fields),
        cmocka_unit_test_teardown(test_malformed_records_add_no_columns, free_fields),
        cmocka_unit_test_teardown(test_json_types_hold_all_values, free_fields),
        cmocka_unit_test_teardown(test_csv_types_guess_nothing, free_fields),
        cmocka_unit_test_teardown(test_samples_keep_types_and_no_values, free_fields),
        cmocka_unit_test_teardown(test_nested_fields_have_limits, free_fields),
        cmocka_unit_test(test_doubles_agree_with_the_c_library),
        cmocka_unit_test(test_ends_of_statements),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
