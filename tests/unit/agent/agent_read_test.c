/* Tests how the agent turns a log into records: unterminated and long lines, headers, footers and
 * encodings. */
#include "tests/unit/agent/agent_flow_fixture.h"
#include "client/agent/metrics.h"
#include "proto/utf8.h"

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
    assert_published_text(""); /* the late newline of the previous line is no record */
    scan_after(5000);
    assert_lines_published(2, 3);
    assert_int_equal(flow.counts.issues[LINE_SPLIT], 0);
}

static void append_bytes(const char *printf_format)
{
    char command[200];
    snprintf(command, sizeof command, "printf '%s' >>app.log", printf_format);
    run_shell(command);
    scan_and_read();
}

static void test_late_parts_are_reported(void **state)
{
    (void)state;
    static const struct {
        const char *charset, *start, *early, *late, *text, *logged;
    } cases[] = {
        {NULL, NULL, "12", "34\\n5\\n", "12\n34\n5\n", "byte 2: split: this is the rest"},
        {NULL, NULL, "a", "\\r\\n\\nb\\n", "a\n\nb\n", NULL},
        {NULL, NULL, "\\357\\273\\277", "a\\n", "a\n", NULL},
        {NULL, NULL, "x\\346\\226", "\\271\\n", "x\n方\n", "byte 0: split: the line ends inside"},
        {NULL, NULL, "x\\n\\346", "\\226\\271\\n", "x\n方\n", NULL},
        {"GBK", NULL, "x\\264", "\\355\\n", "x\n错\n", "split"},
        {"utf-16be", NULL, "\\0x\\330\\075\\336", "\\0\\0\\n", "x\n😀\n", "split"},
        {NULL, "\\d", "1\\n a\\n", " b\\n2\\n", "1\n a\n b\n2\n", "byte 5: split: this is"},
        {NULL, "\\d", "1", "\\n a\\n", "1\n a\n", "byte 2: split: this is"},
        {NULL, "\\d", "a\\n1", "\\n2\\n", "a\n1\n2\n", NULL},
    };
    char err[ERR_MAX];
    start_flow("app.log", true);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        charset_close(settings.charset);
        settings.charset = cases[i].charset != NULL ? charset_open(cases[i].charset, err) : NULL;
        settings.record_start = (char *)cases[i].start;
        run_shell("rm -f app.log");
        reopen();
        capture_log();
        append_bytes(cases[i].early);
        scan_after(60000);
        append_bytes(cases[i].late);
        scan_and_read();
        assert_logged(cases[i].logged != NULL ? cases[i].logged : "");
        assert_published_text(cases[i].text);
        assert_int_equal(flow.counts.issues[LINE_SPLIT], cases[i].logged != NULL);
        assert_int_equal(flow.counts.issues[LINE_MISENCODED], 0);
    }
}

static void test_late_parts_after_a_restart(void **state)
{
    (void)state;
    start_flow("app.log", true);
    append_bytes("one");
    scan_after(60000);
    restart_around("printf '\\ntw' >>app.log");
    scan_and_read();
    scan_after(60000);
    restart_around("printf 'o\\n\\374' >>app.log");
    scan_and_read();
    assert_published_text("one\ntw\no\n");
    assert_int_equal(flow.counts.issues[LINE_SPLIT], 1);
    append_bytes("\\ncaf\\351"); /* Windows-1252, or the start of a UTF-8 character */
    run_shell("mv app.log app.log.1");
    settle();
    assert_published_text("ü\ncafé\n");
}

static void test_a_multi_line_record_waits_for_the_configured_age(void **state)
{
    (void)state;
    start_flow("app.log", true);
    settings.record_start = (char *)"\\d";
    settings.age_set = true;
    reopen();
    append_bytes("1\\n a\\n");
    scan_after(59000);
    assert_published_text("");
    append_bytes(" b\\n");
    scan_after(60000);
    assert_published_text("1\n a\n b\n");
    assert_int_equal(flow.queue.records, 1);
}

static void test_a_long_line_is_cut_off(void **state)
{
    (void)state;
    start_flow("app.log", true);
    settings.terminator = (char *)"\n";
    run_shell("(echo begin; head -c 9000000 /dev/zero | tr '\\0' x; echo; echo end) >app.log");
    scan_and_read();
    assert_int_equal(published.len, 6 + RECORD_MAX - 32 + 4);
    assert_memory_equal(published.data + published.len - 7, "xx\nend\n", 7);
    assert_int_equal(flow.counts.issues[LINE_TRUNCATED], 1);
}

/* The lengths are around the limits of a record and of a block. The characters have three bytes. */
static void test_long_lines_are_sent_in_parts(void **state)
{
    (void)state;
    static const size_t lengths[] = {RECORD_MAX - 34, RECORD_MAX - 31, 3000000, 4194303, 9000000};
    start_flow("app.log", true);
    for (size_t i = 0; i < ARRAY_LEN(lengths); i++) {
        char command[200];
        snprintf(command, sizeof command, "(yes € | tr -d '\\n' | head -c %zu; echo) >>app.log",
                 lengths[i]);
        run_shell(command);
        const uint64_t before = flow.queue.records;
        scan_and_read();
        assert_int_equal(published.len, lengths[i] + flow.queue.records - before);
        assert_true(utf8_valid(published.data, published.len));
        for (const char *p = published.data; *p != '\0'; p += strcspn(p, "\n") + 1) {
            assert_true(strcspn(p, "\n") < RECORD_MAX - 32);
        }
        strbuf_truncate(&published, 0);
    }
    assert_int_equal(flow.counts.issues[LINE_TRUNCATED] + flow.counts.issues[LINE_MISENCODED], 0);
}

static void test_a_filter_omits_all_of_a_long_line(void **state)
{
    (void)state;
    start_flow("app.log", true);
    set_options("[{\"optionName\": \"DROP\", \"matchPattern\": \"^secret\"}]");
    run_shell("(printf secret; head -c 5000000 /dev/zero | tr '\\0' x; echo; echo end) >app.log");
    scan_and_read();
    assert_published_text("end\n");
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

static void test_joined_lines_stay_separate_without_line_ends(void **state)
{
    (void)state;
    start_flow("app.log", true);
    settings.aggregated_bytes = 100;
    settings.drop_line_ends = true;
    run_shell("printf '1\\n2\\n' >app.log");
    scan_and_read();
    assert_published_text("1\n2");
}

static void test_cr_line_ends(void **state)
{
    (void)state;
    start_flow("app*.log", true);
    settings.header_lines = 1;
    run_shell("printf 'head\\rone\\rtwo\\rthr' >app.log");
    scan_and_read();
    assert_published_text("one\ntwo\n");
    restart_around("printf 'ee\\rfour\\r' >>app.log");
    scan_and_read();
    assert_published_text("three\nfour\n");
    run_shell("printf '\\nfive\\r\\n' >>app.log");
    scan_and_read();
    assert_published_text("five\n");
    run_shell("printf 'head\\n1%%\\r9%%\\rdone\\n' >app2.log"); /* a progress bar */
    scan_and_read();
    assert_published_text("1%\r9%\rdone\n");
}

static void test_charsets(void **state)
{
    (void)state;
    static const struct {
        const char *charset, *bytes, *text, *warning;
    } cases[] = {
        {"CP932", "\\203G\\225\\134\\r\\n", "エ表\n", NULL},
        {"GBK", "\\264\\355\\n", "错\n", NULL},
        {"CP1255", "\\340\\n", "א\n", NULL}, /* held back by the converter */
        {"utf-16be", "\\060\\250\\0\\n", "エ\n", NULL},
        {"CP1251", "\\357\\273\\277\\303\\274\\n", "ü\n", NULL}, /* the byte order mark wins */
        {"CP1251", "\\303\\274\\n", "Гј\n", "byte 0: wrong encoding: the record looks like UTF-8"},
        {"UTF-8", "a\\n\\377b\\n", "a\n\357\277\275b\n", "byte 2: wrong encoding: bytes that"},
        {NULL, "a\\n\\374\\n", "a\nü\n", "byte 2: wrong encoding: the record is not UTF-8"},
        {NULL, "\\377\\376a\\0\\075\\330b\\0\\n\\0", "a\357\277\275b\n", "replaced by U+FFFD"},
        {NULL, "\\377\\376a\\0\\n\\0cmd\\r\\nb\\0\\n\\0", "a\ncmd\nb\n", NULL},
    };
    char err[ERR_MAX], command[200];
    start_flow("app.log", true);
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        charset_close(settings.charset);
        settings.charset = cases[i].charset != NULL ? charset_open(cases[i].charset, err) : NULL;
        reopen();
        snprintf(command, sizeof command, "printf '%s' >app.log", cases[i].bytes);
        run_shell(command);
        capture_log();
        scan_and_read();
        assert_logged(cases[i].warning != NULL ? cases[i].warning : "");
        assert_published_text(cases[i].text);
        assert_int_equal(flow.counts.issues[LINE_MISENCODED], cases[i].warning != NULL);
    }
}

static void write_at(off_t offset, const char *text)
{
    int fd = open(path("app.log"), O_WRONLY);
    assert_int_equal(pwrite(fd, text, strlen(text), offset), strlen(text));
    close(fd);
}

static void test_a_preallocated_file(void **state)
{
    (void)state;
    start_flow("app.log", true);
    run_shell("truncate -s 300000 app.log");
    scan_and_read();
    write_at(0, "one\ntw");
    scan_and_read();
    assert_published_text("one\n");
    write_at(8, "three\n"); /* a store that became visible before an earlier one */
    scan_and_read();
    write_at(6, "o\n");
    scan_and_read();
    assert_published_text("two\nthree\n");
    scan_after(100000);
    assert_int_equal(flow_lag_bytes(&flow), 0);
    restart_around("true");
    write_at(14, "four\n");
    scan_and_read();
    assert_published_text("four\n");
    run_shell("truncate -s 600000 app.log"); /* after a crash, the writer starts a new region */
    write_at(300000, "five\n");
    settle();
    assert_published_text("five\n");
    run_shell("truncate -s 300005 app.log"); /* the writer closes the file */
    settle();
    assert_published_text("");
    assert_int_equal(flow.counts.rotations + flow.counts.lost_files, 0);
}

static void test_the_end_of_a_preallocated_file(void **state)
{
    (void)state;
    start_flow("app.log", false);
    run_shell("printf 'old\\nne' >app.log && truncate -s 300000 app.log");
    scan_and_read();
    write_at(6, "w\n");
    scan_and_read();
    assert_published_text("new\n");
}

static void test_a_long_multi_line_record_is_split(void **state)
{
    (void)state;
    start_flow("app.log", true);
    settings.record_start = (char *)"never";
    reopen();
    append_lines("app.log", 0, 20000);
    settle();
    assert_lines_published(0, 20000);
    assert_int_equal(flow.counts.issues[LINE_SPLIT], 1);
}

static void test_every_omitted_line_is_counted_and_logged(void **state)
{
    (void)state;
    start_flow("app.log", true);
    set_options("[{\"optionName\": \"DROP\", \"matchPattern\": \"^-\"},"
                " {\"optionName\": \"LOGTOJSON\", \"matchPattern\": \"(\\\\d)\","
                "  \"customFieldNames\": [\"n\"]}]");
    run_shell("printf '1\\nx\\n-\\n-\\n-\\n' >app.log");
    capture_log();
    scan_and_read();
    put_code = SLUICE_E_TOO_LARGE;
    run_shell("echo 2 >>app.log");
    scan_after(60000);
    assert_logged("app.log, byte 2: unparsed: the record does not match");
    assert_logged("app.log, byte 4: filtered");
    assert_logged("app.log, bytes 6 to 8: filtered: 2 more records");
    assert_logged("app.log, byte 10: rejected");
    assert_published_text("{\"n\":\"1\"}\n{\"unparsed\":\"x\"}\n");
    assert_int_equal(flow.counts.lines, 6);
    assert_int_equal(flow.counts.issues[LINE_FILTERED], 3);
    assert_int_equal(flow.counts.issues[LINE_UNMATCHED], 1);
    assert_int_equal(flow.queue.refused, 1);
    put_code = 0; /* the rejected record is still pending, even after a later one is stored */
    run_shell("echo 3 >>app.log");
    scan_after(200);
    assert_true(flow.queue.stuck && flow_lag_bytes(&flow) == 4);
    scan_after(60000);
    scan_and_read();
    assert_published_text("{\"n\":\"3\"}\n{\"n\":\"2\"}\n");
    assert_true(!flow.queue.stuck && flow_lag_bytes(&flow) == 0);
}

static void test_a_wrong_number_of_columns_is_reported(void **state)
{
    (void)state;
    start_flow("app.log", true);
    set_options("[{\"optionName\": \"CSVTOJSON\", \"customFieldNames\": [\"a\", \"b\", \"c\"]}]");
    run_shell("printf '1,2,3,\\n1,2,3,4\\n1,2\\n' >app.log");
    capture_log();
    scan_and_read();
    assert_logged("byte 7: wrong format: the columns after");
    assert_logged("byte 15: wrong format: there are fewer columns");
    assert_int_equal(flow.counts.issues[LINE_MALFORMED], 2);
    assert_int_equal(flow.queue.records, 3);
}

static void test_busy_files_do_not_starve_others(void **state)
{
    (void)state;
    start_flow("app*.log", true);
    append_lines("app1.log", 0, 10000);
    run_shell("touch -d yesterday app1.log && echo quiet >app2.log");
    reader.queue_bytes_max = SEND_BATCH_BYTES;
    flow_scan(&flow, now);
    read_files_once();
    read_files_once();
    reader.queue_bytes_max = SEND_QUEUE_BYTES_MAX;
    assert_non_null(strstr(published.data, "quiet\n"));
}

int main(void)
{
#define STORY(name) cmocka_unit_test_setup_teardown(name, test_dir_create, test_dir_remove)
    const struct CMUnitTest tests[] = {
        STORY(test_a_last_line_without_its_end),
        STORY(test_late_parts_are_reported),
        STORY(test_late_parts_after_a_restart),
        STORY(test_a_multi_line_record_waits_for_the_configured_age),
        STORY(test_a_long_line_is_cut_off),
        STORY(test_long_lines_are_sent_in_parts),
        STORY(test_a_filter_omits_all_of_a_long_line),
        STORY(test_a_long_line_beside_a_busy_file),
        STORY(test_header_footer_and_records_of_several_lines),
        STORY(test_a_footer_ends_a_file),
        STORY(test_a_file_of_windows),
        STORY(test_bytes_stay_and_lines_are_whole),
        STORY(test_lines_are_joined),
        STORY(test_joined_lines_stay_separate_without_line_ends),
        STORY(test_cr_line_ends),
        STORY(test_charsets),
        STORY(test_a_preallocated_file),
        STORY(test_the_end_of_a_preallocated_file),
        STORY(test_a_long_multi_line_record_is_split),
        STORY(test_every_omitted_line_is_counted_and_logged),
        STORY(test_a_wrong_number_of_columns_is_reported),
        STORY(test_busy_files_do_not_starve_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
