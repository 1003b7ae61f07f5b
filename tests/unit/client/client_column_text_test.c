/* Columns as people write them: names and paths in quotes, commas in types, and what is wrong is told. */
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

static void same_again(const char *text, const char *wanted, size_t n)
{
    char why[ERR_MAX] = "";
    Sluice__StreamColumns *c = column_text_read(text, why);
    if (c == NULL) {
        fail_msg("%s: %s", text, why);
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
    same_again("id BIGINT", "id BIGINT", 1);
    same_again(" id\tBIGINT ,\n\"order \"\"date\"\"\" DATE",
               "id BIGINT, \"order \"\"date\"\"\" DATE", 2);
    same_again("at TIMESTAMP WITH TIME ZONE, d DECIMAL(18,2), s STRUCT(a INTEGER, b VARCHAR)[]",
               "at TIMESTAMP WITH TIME ZONE, d DECIMAL(18,2), s STRUCT(a INTEGER, b VARCHAR)[]", 3);
    same_again("name VARCHAR '$.customer.name', x JSON'$.it''s'",
               "name VARCHAR '$.customer.name', x JSON '$.it''s'", 2);
}

static void mistakes_are_told(void **state)
{
    (void)state;
    static const char *const wrong[][2] = {
        {"", "a column is wanted at ''"},
        {"id BIGINT,", "a column is wanted at ''"},
        {"id", "column id needs a type"},
        {"id BIGINT; DROP TABLE x", "column id needs a type"},
        {"\"id BIGINT", "a column is wanted at '\"id"},
        {"id BIGINT '$.a", "the path of column id has no end"},
        {"id BIGINT '$.a' x", "a comma is wanted at 'x'"},
        {"id X( '', b Y", "the type of column id has a bracket without its partner"},
        {"id X), b Y", "the type of column id has a bracket without its partner"},
        {"id BIGINT, ID BIGINT", "two columns are called ID"},
    };
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        char why[ERR_MAX] = "";
        assert_null(column_text_read(wrong[i][0], why));
        if (strstr(why, wrong[i][1]) == NULL) {
            fail_msg("'%s' instead of '%s'", why, wrong[i][1]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(columns_are_read),
        cmocka_unit_test(mistakes_are_told),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
