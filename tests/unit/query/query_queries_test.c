/* Tests finding the end of a continuous query statement in a script of several statements. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "client/query/shell/queries.h"
#include "proto/base.h"

static void ends_before(const char *text, const char *rest)
{
    const char *end = queries_end(text);
    if (rest == NULL ? end != NULL : end == NULL || strcmp(end, rest) != 0) {
        fail_msg("'%s' instead of '%s'", end != NULL ? end : "no end",
                 rest != NULL ? rest : "no end");
    }
}

static void blocks_are_one_statement(void **state)
{
    (void)state;
    ends_before("SELECT 1; SELECT 2", " SELECT 2");
    ends_before("create query q as insert into a select 1 from b; x", " x");
    ends_before("CREATE QUERY q AS BEGIN CREATE STREAM s; INSERT INTO s SELECT CASE WHEN a THEN 1 "
                "END; INSERT INTO t SELECT 'END;' FROM s; END; SELECT 1",
                " SELECT 1");
    ends_before("CREATE QUERY q AS BEGIN INSERT INTO a SELECT CASE WHEN b THEN 1 END;", NULL);
    ends_before("CREATE QUERY q AS BEGIN INSERT INTO a SELECT 1; -- END;\n", NULL);
    ends_before("CREATE QUERY q AS BEGIN INSERT INTO a SELECT 1; END", NULL);
    ends_before("CREATE QUERY \"a;b\" AS INSERT INTO a SELECT 1;", "");
    /* this BEGIN starts a DuckDB transaction, not a block */
    ends_before("BEGIN; SELECT 1", " SELECT 1");
}

static void others_are_for_duckdb(void **state)
{
    (void)state;
    assert_true(queries_is_command("  CREATE /* a */ query q AS x"));
    assert_true(queries_is_command("drop query q"));
    assert_false(queries_is_command("CREATE TABLE query (a INT)"));
    assert_false(queries_is_command("SELECT 'create query'"));
    assert_false(queries_is_command(""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(blocks_are_one_statement),
        cmocka_unit_test(others_are_for_duckdb),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
