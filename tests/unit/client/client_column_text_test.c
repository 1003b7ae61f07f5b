/* Tests the parser of column lists: quoted names and paths, commas inside types, and error
 * messages. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/common/column_text.h"
#include "proto/base.h"
#include "proto/util/err.h"

static void assert_round_trip(const char *text, const char *wanted, size_t n)
{
    char err[ERR_MAX] = "";
    Sluice__StreamColumns *c = column_text_read(text, err);
    if (c == NULL) {
        fail_msg("%s: %s", text, err);
        return;
    }
    assert_int_equal(c->n_columns, n);
    char *written = column_text_write(c->columns, c->n_columns);
    assert_string_equal(written, wanted);
    free(written);
    sluice__stream_columns__free_unpacked(c, NULL);
}

static void columns_are_read(void **state)
{
    (void)state;
    assert_round_trip("id BIGINT", "id BIGINT", 1);
    assert_round_trip(" id\tBIGINT ,\n\"order \"\"date\"\"\" DATE",
                      "id BIGINT, \"order \"\"date\"\"\" DATE", 2);
    assert_round_trip(
        "at TIMESTAMP WITH TIME ZONE, d DECIMAL(18,2), s STRUCT(a INTEGER, b VARCHAR)[]",
        "at TIMESTAMP WITH TIME ZONE, d DECIMAL(18,2), s STRUCT(a INTEGER, b VARCHAR)[]", 3);
    assert_round_trip("name VARCHAR '$.customer.name', x JSON'$.it''s'",
                      "name VARCHAR '$.customer.name', x JSON '$.it''s'", 2);
}

static void errors_are_reported(void **state)
{
    (void)state;
    static const char *const wrong[][2] = {
        {"", "such as id BIGINT at ''"},
        {"id BIGINT,", "such as id BIGINT at ''"},
        {"id", "column id needs a type"},
        {"id BIGINT; DROP TABLE x", "column id needs a type"},
        {"\"id BIGINT", "such as id BIGINT at '\"id"},
        {"id BIGINT '$.a", "the path of column id is not terminated"},
        {"id BIGINT '$.a' x", "expected a comma at 'x'"},
        {"id X( '', b Y", "the type of column id has an unmatched bracket"},
        {"id X), b Y", "the type of column id has an unmatched bracket"},
        {"id BIGINT, ID BIGINT", "duplicate column name ID"},
    };
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        char err[ERR_MAX] = "";
        assert_null(column_text_read(wrong[i][0], err));
        if (strstr(err, wrong[i][1]) == NULL) {
            fail_msg("'%s' instead of '%s'", err, wrong[i][1]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(columns_are_read),
        cmocka_unit_test(errors_are_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
