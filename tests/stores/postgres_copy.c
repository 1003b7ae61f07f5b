/* The PostgreSQL sink's fast path, COPY, stores the same rows as its general path. */
#include "postgres_table.h"
#include "proto/util/strbuf.h"

#define COPIED "copied boolean DEFAULT (current_query() LIKE 'COPY%')"

/* A trigger rules out COPY, even if it changes nothing. */
static void force_general_path(void)
{
    run_sql("CREATE OR REPLACE FUNCTION keep_row() RETURNS trigger LANGUAGE plpgsql AS"
            " 'BEGIN RETURN NEW; END';"
            "CREATE TRIGGER keep_row BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION keep_row()");
}

static const struct copy_case {
    const char *type;
    const char *copied[8];  /* values that take the fast path */
    const char *general[5]; /* values that it must leave to the general path */
} cases[] = {
    {"text",
     {"''", "null", "'\\\\N'", "'\\n\\\\.\\n'", "'a\\tb\\r\\\\\\u00e4\\ud83d\\ude00\\b'", "1.50e3",
      "{'a':\t['\\n',\r\n1]}"},
     {"'a\\u0000b'"}},
    {"bigint", {"-7", "'8'", "2.0"}, {"2.5", "''", "[1]"}},
    {"boolean", {"true", "'no'"}, {"2"}},
    {"numeric(5,2)", {"1.25", "'1.500'", "0", "125e-2"}, {"1.255", "'.125'", "1000"}},
    {"varchar(3)", {"'abc'", "''"}, {"'abc '", "'abc\\u0020'", "'abcd'"}},
    {"date", {"'2026-12-23'"}, {"'2026-12-23T01:00:00'", "'01-02-2026'"}},
    {"timestamp",
     {"'2026-12-23 02:17:37'", "'2026-12-23T02:17:37.5+00:00'", "'2026-12-23T02:17:37+02:00'"},
     {"'2026-12-23 02:17:37 PST'", "'2026-02-30T02:17:37Z'"}},
    {"timestamptz", {"'2026-12-23T02:17:37'", "1790000000123"}, {"'now'"}},
    {"timestamp(0)", {"null"}, {"'2026-12-23T02:17:37.5Z'"}},
    {"json", {"{'b': '\\\\',\n'a':1}", "null", "1"}, {"'1'", "['\\u0000']"}},
    {"jsonb", {"[{'a':'\\t'}]"}, {"'{}'", "{'a':1,'a':2}"}},
    {"int[]", {"'{1,2}'"}, {"[1,2]", "{}"}},
    {"bytea", {"'\\\\x00ff'"}, {"{}"}},
};

/* Writes each value as a batch of its own, and appends its outcome and its row to `results`. */
static void write_values(const char *const *values, bool expect_copy, struct strbuf *results)
{
    for (; *values != NULL; values++) {
        char record[128];
        snprintf(record, sizeof record, "{'v':%s}", *values);
        strbuf_printf(results, "%s: %s", record, WRITE(record));
        strbuf_printf(results, " %s\n", select_all("quote_nullable(v)", "copied"));
        if ((strcmp(select_all("copied", "copied"), "true") == 0) != expect_copy) {
            fail_msg("%s took the wrong path", record);
        }
        run_sql("DELETE FROM t");
    }
}

static void test_both_paths_agree(void **state)
{
    (void)state;
    for (const struct copy_case *c = cases; c < cases + sizeof cases / sizeof *cases; c++) {
        struct strbuf fast = {0}, general = {0};
        char columns[128];
        snprintf(columns, sizeof columns, "v %s, %s", c->type, COPIED);
        create_table(columns);
        write_values(c->copied, true, &fast);
        write_values(c->general, false, &fast);
        force_general_path();
        write_values(c->copied, false, &general);
        write_values(c->general, false, &general);
        assert_string_equal(fast.data, general.data);
        strbuf_free(&fast);
        strbuf_free(&general);
    }
}

static void test_general_path_continues_in_order(void **state)
{
    (void)state;
    create_table("no serial, id int, n int DEFAULT 7, " COPIED);
    assert_string_equal(WRITE("{'id':1}{'id':2}", "{'id':3}{'id':4,'n':0}", "x", "{'id':5}"),
                        "WWRW");
    assert_string_equal(write_again(), "WWRW");
    assert_string_equal(select_all("id, n, copied", "no"),
                        "(1,7,t) (2,7,t) (3,7,f) (4,0,f) (5,7,f)");
}

/* The first record fills one statement. Only the second statement is undone. */
static void test_duplicate_in_a_later_statement(void **state)
{
    (void)state;
    enum { STATEMENT_ROWS = 20000 };
    struct strbuf many = {0};
    for (int id = 1; id <= STATEMENT_ROWS; id++) {
        strbuf_printf(&many, "{\"id\":%d}", id);
    }
    create_table("id int PRIMARY KEY, " COPIED);
    struct test_batch *m = TEST_BATCH("", "{'id':0}", "{'id':1}", "{'id':-1}");
    m->b.v[0].data = (const uint8_t *)many.data;
    m->b.v[0].len = many.len;
    assert_string_equal(write_batch(m), "WWDW");
    assert_string_equal(write_again(), "WWDW");
    assert_string_equal(run_sql("SELECT (count(*), sum(copied::int)) FROM t"), "(20002,20000)");
    strbuf_free(&many);
}

static void test_row_level_security(void **state)
{
    (void)state;
    create_table("id int");
    run_sql(
        "CREATE USER tenant PASSWORD 'open sesame'; GRANT ALL ON t, sluice_deliveries TO tenant;"
        "ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY positive ON t USING (id > 0)");
    connection.user = "tenant";
    assert_string_equal(WRITE("{'id':1}"), "W");
}

int main(void)
{
    init_settings();
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_both_paths_agree),
        cmocka_unit_test(test_general_path_continues_in_order),
        cmocka_unit_test(test_duplicate_in_a_later_statement),
        cmocka_unit_test(test_row_level_security),
    };
    return cmocka_run_group_tests(tests, NULL, close_sink);
}
