/* Tests of the formats from which SQL statements are written. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "client/query/db/sql.h"

static void arguments_are_quoted_and_never_read_as_formats(void **state)
{
    (void)state;
    struct sql *s = sql_statement("SELECT %I, %L", "a\"b'%s", "c'd\"%I");
    sql_write(s->out, " FROM %s%L%I", "t % 2", "", "");
    sql_write(s->out, ";");
    assert_int_equal(fclose(s->out), 0);
    assert_string_equal(s->text, "SELECT \"a\"\"b'%s\", 'c''d\"%I' FROM t % 2''\"\";");
    free(s->text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(arguments_are_quoted_and_never_read_as_formats),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
