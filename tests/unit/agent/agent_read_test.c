/* From the text of a log to records: last and long lines, headers, footers, encodings. */
#include "tests/unit/agent/agent_flow_fixture.h"

static void test_a_last_line_without_its_end(void **state)
{
    (void)state;
    begin("app.log", true);
    run("printf 'line 0 of\\nline 1 of' >app.log");
    look();
    look_after(30000);
    came(0, 1);
    look_after(31000);
    came(1, 2);
    run("printf '\\nline 2 of' >>app.log && mv app.log app.log.1");
    look();
    assert_int_equal(got.len, 1); /* the end that came late */
    strbuf_truncate(&got, 0);
    look_after(5000);
    came(2, 3);
}

static void test_a_long_line_is_cut_off(void **state)
{
    (void)state;
    begin("app.log", true);
    run("(echo begin; head -c 9000000 /dev/zero | tr '\\0' x; echo; echo end) >app.log");
    look();
    assert_int_equal(got.len, 6 + RECORD_MAX - 32 + 4);
    assert_memory_equal(got.data + got.len - 7, "xx\nend\n", 7);
    assert_int_equal(flow.counts.truncated, 1);
}

static void test_a_long_line_beside_a_busy_file(void **state)
{
    (void)state;
    begin("app*.log", true);
    run("(head -c 900000 /dev/zero | tr '\\0' x; echo) >app1.log");
    for (int i = 0; i < 10; i++) {
        lines("app2.log", i, i + 1);
        now += 1000;
        flow_scan(&flow, now);
        turn();
    }
    assert_true(got.len > 900000);
}

/* What came is this text. */
static void came_text(const char *expected)
{
    strbuf_add(&got, "", 1);
    assert_string_equal(got.data, expected);
    strbuf_truncate(&got, 0);
}

static void reopen(void)
{
    end();
    flow_open(&flow, &settings);
    flow.way.wake = eventfd(0, EFD_NONBLOCK);
}

static void test_header_footer_and_records_of_several_lines(void **state)
{
    (void)state;
    begin("app.log", true);
    settings.header_lines = 2;
    settings.footer = (char *)"-- end.*";
    settings.record_start = (char *)"\\d";
    reopen();
    run("printf '#Version: 1\\n#Fie' >app.log");
    look();
    came_text("");
    run("printf 'lds: a\\n1 a\\n  more\\n2 b\\n' >>app.log");
    look();
    came_text("1 a\n  more\n");
    look_after(1000); /* no other line came: the last record is whole */
    came_text("2 b\n");
    run("printf '3 c\\n4 -- no end\\n' >>app.log");
    look();
    came_text("3 c\n");
    look();
    came_text("4 -- no end\n");
}

static void test_a_footer_ends_a_file(void **state)
{
    (void)state;
    begin("app.log", true);
    settings.footer = (char *)"-- end.*";
    reopen();
    run("printf 'a\\n-- end of it\\nb\\n' >app.log");
    look();
    run("echo c >>app.log");
    look();
    came_text("a\n");
    run("mv app.log app.log.1 && echo new >app.log");
    look();
    came_text("new\n");
}

static void test_a_file_of_windows(void **state)
{
    (void)state;
    begin("app.log", true);
    run("printf '\\357\\273\\277one\\r\\ntwo\\r\\n' >app.log");
    look();
    came_text("one\ntwo\n");
    run("rm app.log && printf '\\377\\376o\\0n\\0e\\0\\r\\0\\n\\0t\\0' >app.log");
    look();
    run("printf 'w\\0o\\0\\n\\0' >>app.log");
    look();
    came_text("one\ntwo\n");
    run("rm app.log && printf 'o\\0n' >app.log"); /* no byte order mark */
    look();
    run("printf '\\0e\\0\\n\\0\\374\\0\\n\\0' >>app.log");
    look();
    came_text("one\n\303\274\n");
}

static void test_bytes_stay_and_lines_are_whole(void **state)
{
    (void)state;
    begin("app.log", true);
    settings.as_is = true;
    reopen();
    run("printf '\\377\\376a\\0\\n\\0' >app.log");
    look();
    assert_int_equal(got.len, 6);
    run("printf 'b\\0\\n\\0c\\0' >>app.log");
    look();
    assert_int_equal(got.len, 10);
    assert_memory_equal(got.data, "\377\376a\0\n\0b\0\n", 10);
}

static void test_lines_are_joined(void **state)
{
    (void)state;
    begin("app.log", true);
    settings.aggregated_bytes = 10;
    reopen();
    run("printf 'aaaa\\nbbbb\\ncc\\n' >app.log");
    look();
    assert_int_equal(flow.way.records, 2);
    came_text("aaaa\nbbbb\ncc\n");
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, folder_new, folder_drop)
    const struct CMUnitTest tests[] = {
        STORY(test_a_last_line_without_its_end),
        STORY(test_a_long_line_is_cut_off),
        STORY(test_a_long_line_beside_a_busy_file),
        STORY(test_header_footer_and_records_of_several_lines),
        STORY(test_a_footer_ends_a_file),
        STORY(test_a_file_of_windows),
        STORY(test_bytes_stay_and_lines_are_whole),
        STORY(test_lines_are_joined),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
