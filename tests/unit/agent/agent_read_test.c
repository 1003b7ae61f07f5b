/* Tests how the agent turns a log into records: unterminated and long lines, headers, footers and
 * encodings. */
#include "tests/unit/agent/agent_flow_fixture.h"

static void test_a_last_line_without_its_end(void **state)
{
    (void)state;
    start_flow("app.log", true);
    run_shell("printf 'line 0 of\\nline 1 of' >app.log");
    scan_and_read();
    scan_after(30000);
    assert_lines_published(0, 1);
    scan_after(31000);
    assert_lines_published(1, 2);
    run_shell("printf '\\nline 2 of' >>app.log && mv app.log app.log.1");
    scan_and_read();
    assert_int_equal(published.len, 1); /* the late newline of the previous line */
    strbuf_truncate(&published, 0);
    scan_after(5000);
    assert_lines_published(2, 3);
}

static void test_a_long_line_is_cut_off(void **state)
{
    (void)state;
    start_flow("app.log", true);
    run_shell("(echo begin; head -c 9000000 /dev/zero | tr '\\0' x; echo; echo end) >app.log");
    scan_and_read();
    assert_int_equal(published.len, 6 + RECORD_MAX - 32 + 4);
    assert_memory_equal(published.data + published.len - 7, "xx\nend\n", 7);
    assert_int_equal(flow.counts.truncated, 1);
}

static void test_a_long_line_beside_a_busy_file(void **state)
{
    (void)state;
    start_flow("app*.log", true);
    run_shell("(head -c 900000 /dev/zero | tr '\\0' x; echo) >app1.log");
    for (int i = 0; i < 10; i++) {
        append_lines("app2.log", i, i + 1);
        now += 1000;
        flow_scan(&flow, now);
        read_files_once();
    }
    assert_true(published.len > 900000);
}

/* Asserts that the published data equals `expected`, then clears it. */
static void assert_published_text(const char *expected)
{
    strbuf_add(&published, "", 1);
    assert_string_equal(published.data, expected);
    strbuf_truncate(&published, 0);
}

static void reopen(void)
{
    stop_flow();
    flow_open(&flow, &settings);
    flow.queue.wake_fd = eventfd(0, EFD_NONBLOCK);
}

static void test_header_footer_and_records_of_several_lines(void **state)
{
    (void)state;
    start_flow("app.log", true);
    settings.header_lines = 2;
    settings.footer = (char *)"-- end.*";
    settings.record_start = (char *)"\\d";
    reopen();
    run_shell("printf '#Version: 1\\n#Fie' >app.log");
    scan_and_read();
    assert_published_text("");
    run_shell("printf 'lds: a\\n1 a\\n  more\\n2 b\\n' >>app.log");
    scan_and_read();
    assert_published_text("1 a\n  more\n");
    scan_after(1000); /* no further line arrived, so the last record counts as complete */
    assert_published_text("2 b\n");
    run_shell("printf '3 c\\n4 -- no end\\n' >>app.log");
    scan_and_read();
    assert_published_text("3 c\n");
    scan_and_read();
    assert_published_text("4 -- no end\n");
}

static void test_a_footer_ends_a_file(void **state)
{
    (void)state;
    start_flow("app.log", true);
    settings.footer = (char *)"-- end.*";
    reopen();
    run_shell("printf 'a\\n-- end of it\\nb\\n' >app.log");
    scan_and_read();
    run_shell("echo c >>app.log");
    scan_and_read();
    assert_published_text("a\n");
    run_shell("mv app.log app.log.1 && echo new >app.log");
    scan_and_read();
    assert_published_text("new\n");
}

static void test_a_file_of_windows(void **state)
{
    (void)state;
    start_flow("app.log", true);
    run_shell("printf '\\357\\273\\277one\\r\\ntwo\\r\\n' >app.log");
    scan_and_read();
    assert_published_text("one\ntwo\n");
    run_shell("rm app.log && printf '\\377\\376o\\0n\\0e\\0\\r\\0\\n\\0t\\0' >app.log");
    scan_and_read();
    run_shell("printf 'w\\0o\\0\\n\\0' >>app.log");
    scan_and_read();
    assert_published_text("one\ntwo\n");
    run_shell("rm app.log && printf 'o\\0n' >app.log"); /* no byte order mark */
    scan_and_read();
    run_shell("printf '\\0e\\0\\n\\0\\374\\0\\n\\0' >>app.log");
    scan_and_read();
    assert_published_text("one\n\303\274\n");
}

static void test_bytes_stay_and_lines_are_whole(void **state)
{
    (void)state;
    start_flow("app.log", true);
    settings.as_is = true;
    reopen();
    run_shell("printf '\\377\\376a\\0\\n\\0' >app.log");
    scan_and_read();
    assert_int_equal(published.len, 6);
    run_shell("printf 'b\\0\\n\\0c\\0' >>app.log");
    scan_and_read();
    assert_int_equal(published.len, 10);
    assert_memory_equal(published.data, "\377\376a\0\n\0b\0\n", 10);
}

static void test_lines_are_joined(void **state)
{
    (void)state;
    start_flow("app.log", true);
    settings.aggregated_bytes = 10;
    reopen();
    run_shell("printf 'aaaa\\nbbbb\\ncc\\n' >app.log");
    scan_and_read();
    assert_int_equal(flow.queue.records, 2);
    assert_published_text("aaaa\nbbbb\ncc\n");
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, test_dir_create, test_dir_remove)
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
