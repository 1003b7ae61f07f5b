/* Tests CSVTOJSON on whole files: each value keeps its name, headers are not sent, and
 * every doubt is reported. */
#include "tests/unit/agent/agent_flow_fixture.h"

#define CSV_STEP(more) \
    "{\"optionName\":\"CSVTOJSON\",\"customFieldNames\":[\"id\",\"net\",\"gross\"]" more "}"
#define ROW(id) "{\"id\":\"" #id "\",\"net\":\"100\",\"gross\":\"119\"}\n"
#define ROW_WITH(id, unparsed) \
    "{\"id\":\"" #id "\",\"net\":\"100\",\"gross\":\"119\",\"unparsed\":\"" unparsed "\"}\n"

static void start_csv_flow(const char *options, long header_lines, bool from_start)
{
    start_flow("a.csv", from_start);
    settings.header_lines = header_lines;
    set_options(options);
    reopen();
}

static void append_text(const char *text)
{
    FILE *f = fopen(path("a.csv"), "a");
    assert_non_null(f);
    fputs(text, f);
    fclose(f);
}

struct csv_case {
    long header_lines;
    const char *text, *records;
    uint64_t filtered, malformed;
    const char *logged;
};

/* Runs each case twice: in one piece, and with a restart before each line that follows the first
 * record. */
static void check_cases(const char *options, const struct csv_case *cases, size_t n)
{
    start_csv_flow(options, 0, true);
    for (size_t i = 0; i < 2 * n; i++) {
        const struct csv_case *c = &cases[i / 2];
        uint64_t filtered = 0, malformed = 0;
        run_shell("rm -f a.csv");
        settings.header_lines = c->header_lines;
        reopen();
        capture_log();
        for (const char *p = c->text; *p != '\0';) {
            const char *row = strstr(p, "119");
            size_t len = strcspn(p, "\n") + 1;
            if (p == c->text && row != NULL) {
                len = (size_t)(row - p) + strcspn(row, "\n") + 1;
            }
            char *part = strndup(p, i % 2 == 0 ? strlen(p) : len);
            p += strlen(part);
            append_text(part);
            free(part);
            scan_and_read();
            filtered += flow.counts.issues[LINE_FILTERED];
            malformed += flow.counts.issues[LINE_MALFORMED];
            restart_around("true");
        }
        assert_logged(c->logged != NULL ? c->logged : "");
        assert_published_text(c->records);
        assert_int_equal(filtered, c->filtered);
        assert_int_equal(malformed, c->malformed);
    }
}

static void test_header_orders_the_columns(void **state)
{
    (void)state;
    static const struct csv_case cases[] = {
        {1, "id,net,gross\n1,100,119\n2,100,119\n", ROW(1) ROW(2), 1, 0, NULL},
        {1, "id,gross,net\n1,119,100\n2,119,100\n", ROW(1) ROW(2), 1, 0, NULL},
        {0, "gross,id,net\n119,1,100\n119,2,100\n", ROW(1) ROW(2), 1, 0, "is a CSV header"},
        {1, "\xef\xbb\xbf\"Gross\", ID ,NET\r\n119,1,100\r\n119,2,100\r\n", ROW(1) ROW(2), 1, 0,
         NULL},
        {1, "gross,id,net\r119,1,100\r", ROW(1), 1, 0, NULL},
        {2, "id,gross,net\n,EUR,EUR\n1,119,100\n2,119,100\n", ROW(1) ROW(2), 2, 0, NULL},
        {1, ",id,gross,net\n,1,119,100\nx,2,119,100\n", ROW(1) ROW_WITH(2, "x"), 1, 1,
         "without a name"},
        {1, "id,,secret,gross,net,net\n1,x,s,119,100,y,z\n", ROW_WITH(1, "x,y,z"), 1, 1,
         "unparsed"},
        {1, "_id,id,gross,net\nx,1,119,100\n", ROW(1), 1, 1, "were omitted"},
        {1, "#,id,gross,net\nx,1,119,100\n", ROW(1), 1, 1, "were omitted"},
        {0, ",Gross,Id,Net\n,119,1,100\n", ROW(1), 1, 0, NULL},
        {0, "Gross,Net\n119,100\n", "{\"id\":null,\"net\":\"100\",\"gross\":\"119\"}\n", 1, 1,
         NULL},
        {1, "id,gross\n1,119\n", "{\"id\":\"1\",\"net\":null,\"gross\":\"119\"}\n", 1, 1,
         "the header lacks"},
    };
    check_cases("[" CSV_STEP("") "]", cases, ARRAY_LEN(cases));
}

static void test_label_before_the_names_is_no_column(void **state)
{
    (void)state;
    static const struct csv_case cases[] = {
        {2, "#Version: 1.0\n#Fields: id net gross\n1 100 119\n", ROW(1), 2, 0, NULL},
        {0, "#fields gross net id\n119 100 1\n", ROW(1), 1, 0, NULL},
        {1, "# id net gross\n1 100 119\n", ROW(1), 1, 0, NULL},
        {1, "% id net gross\n1 100 119\n", ROW(1), 1, 0, NULL},
    };
    check_cases("[" CSV_STEP(",\"delimiter\":\" \"") "]", cases, ARRAY_LEN(cases));
}

static void test_case_is_ignored_beyond_ascii(void **state)
{
    (void)state;
    static const struct csv_case cases[] = {{0, "ŁÓDŹ,ИМЯ,ÉTAT\n3,2,1\n",
                                             "{\"état\":\"1\",\"имя\":\"2\",\"łódź\":\"3\"}\n", 1,
                                             0, NULL}};
    check_cases("[{\"optionName\":\"CSVTOJSON\",\"customFieldNames\":[\"état\",\"имя\",\"łódź\"]}]",
                cases, ARRAY_LEN(cases));
}

static void test_other_names_are_assigned_by_position(void **state)
{
    (void)state;
    static const struct csv_case cases[] = {
        {0, "1,100,119\n2,100,119\n", ROW(1) ROW(2), 0, 0, NULL},
        {1, "Nr,Netto,Brutto\n1,100,119\n", ROW(1), 1, 0, NULL},
        {3, "Gross\nNet,2026\nNr,Netto,Brutto\n1,100,119\n", ROW(1), 3, 0, NULL},
        {1, "id,Netto,Brutto\n1,100,119\n", ROW(1), 1, 0, NULL},
        {1, "Nr,id,Brutto\n1,100,119\n2,100,119\n", ROW(1) ROW(2), 1, 2, "in another column"},
        {0, "1,100,119\nid,gross,net\n2,100,119\n",
         ROW(1) "{\"id\":\"id\",\"net\":\"gross\",\"gross\":\"net\"}\n" ROW(2), 0, 1,
         "looks like a header"},
        {0, "gross,id,tax\n", "{\"id\":\"gross\",\"net\":\"id\",\"gross\":\"tax\"}\n", 0, 1,
         "some names differ"},
        {0, "1,net,gross\n", "{\"id\":\"1\",\"net\":\"net\",\"gross\":\"gross\"}\n", 0, 0, NULL},
    };
    check_cases("[" CSV_STEP("") "]", cases, ARRAY_LEN(cases));
}

static void test_titles_and_repeated_headers_are_no_rows(void **state)
{
    (void)state;
    static const struct csv_case cases[] = {
        {1, "Sales\nid,gross,net\n1,119,100\n2,119,100\n", ROW(1) ROW(2), 2, 0, NULL},
        {0, "Sales,,\nYear,2026\n\nid,gross,net\n1,119,100\n",
         "{\"unparsed\":\"Sales,,\"}\n{\"unparsed\":\"Year,2026\"}\n" ROW(1), 2, 0, "title"},
        {0, "id,net,gross,tax\n1,100,119,19\n2,100,119,19,x\n",
         ROW(1) "{\"id\":\"2\",\"net\":\"100\",\"gross\":\"119\",\"unparsed\":\"x\"}\n", 1, 2,
         NULL},
        {0, "0,5,\nid,net,gross\n1,100,119\n",
         "{\"id\":\"0\",\"net\":\"5\",\"gross\":\"\"}\n" ROW(1), 1, 1, "has the columns of a row"},
        {1, "id,net,gross\n1,100,119\nid,net,gross\n2,100,119\n", ROW(1) ROW(2), 2, 0, NULL},
        {1, "Nr,Netto,Brutto\n1,100,119\nNr,Netto,Brutto\n2,100,119\n", ROW(1) ROW(2), 2, 0, NULL},
        {0,
         "id,net,gross\n1,100,119\n\xef\xbb\xbfgross,net,id\n119,100,2\nid,net,gross\n3,100,119\n",
         ROW(1) ROW(2) ROW(3), 3, 0, NULL},
        {1, "Sales,,\nNr,Netto,Brutto\n1,100,119\n",
         "{\"id\":\"Nr\",\"net\":\"Netto\",\"gross\":\"Brutto\"}\n" ROW(1), 1, 1,
         "check skipHeaderLines"},
    };
    check_cases("[" CSV_STEP("") "]", cases, ARRAY_LEN(cases));
}

static void test_spaces_after_delimiters_are_reported(void **state)
{
    (void)state;
    static const struct csv_case cases[] = {
        {1, "id, gross, net\n1, 119, 100\n", "{\"id\":\"1\",\"net\":\" 100\",\"gross\":\" 119\"}\n",
         1, 1, "such as \", *\""},
        {0, "1,100, \"119\"\n", "{\"id\":\"1\",\"net\":\"100\",\"gross\":\" \\\"119\\\"\"}\n", 0, 1,
         "such as \", *\""},
        {0, "1,100, 119\n", "{\"id\":\"1\",\"net\":\"100\",\"gross\":\" 119\"}\n", 0, 0, NULL},
    };
    check_cases("[" CSV_STEP("") "]", cases, ARRAY_LEN(cases));
}

static void test_header_is_read_before_other_steps(void **state)
{
    (void)state;
    static const struct csv_case cases[] = {
        {0, "id, gross, net\n1, \"119\", 100\n2,119,100\n", ROW(1) ROW(2), 1, 0, NULL}};
    check_cases("[{\"optionName\":\"DROP\",\"matchPattern\":\"^id\"}," CSV_STEP(
                    ",\"delimiter\":\", *\"") "]",
                cases, ARRAY_LEN(cases));
}

static void test_each_rotated_file_has_its_own_order(void **state)
{
    (void)state;
    start_csv_flow("[" CSV_STEP("") "]", 1, true);
    append_text("id,gross,net\n1,119,100\n");
    scan_and_read();
    run_shell("echo 2,119,100 >>a.csv && mv a.csv a.csv.1");
    append_text("net,id,gross\n100,3,119\n");
    scan_and_read();
    restart_around("echo 100,4,119 >>a.csv && gzip <a.csv >a.csv.2.gz && rm a.csv && "
                   "printf 'gross,net,id\\n' >a.csv");
    scan_and_read();
    append_text("119,100,5\n");
    scan_and_read();
    run_shell(": >a.csv");
    append_text("id,net,gross\n6,100,119\n");
    settle();
    assert_published_text(ROW(1) ROW(2) ROW(3) ROW(4) ROW(5) ROW(6));
}

static void test_missing_header_after_a_rotation_is_reported(void **state)
{
    (void)state;
    start_csv_flow("[" CSV_STEP("") "]", 0, true);
    append_text("id,gross,net\n1,119,100\n");
    scan_and_read();
    capture_log();
    run_shell("cp a.csv a.csv.1 && echo 2,119,100 >a.csv");
    settle();
    assert_logged("the file has no header");
    assert_int_equal(flow.counts.issues[LINE_MALFORMED], 1);
}

static void test_header_applies_when_reading_starts_at_the_end(void **state)
{
    (void)state;
    start_csv_flow("[" CSV_STEP("") "]", 3000, false);
    append_lines("text", 1, 3000);
    run_shell("printf 'id,gross,net\\n1,119,100\\n' >>text");
    /* Under QEMU, the variable names converters that the host's iconv cannot load. */
    run_shell("env -u GCONV_PATH iconv -t UTF-16 text >a.csv");
    scan_and_read();
    run_shell("echo 2,119,100 | env -u GCONV_PATH iconv -t UTF-16LE >>a.csv");
    scan_and_read();
    assert_published_text(ROW(2));
}

static void test_header_is_written_in_pieces(void **state)
{
    (void)state;
    static const char *const pieces[] = {"Sales\n", "id,gro", "ss,net\n", "1,119,100\n"};
    start_csv_flow("[" CSV_STEP("") "]", 1, true);
    for (size_t i = 0; i < ARRAY_LEN(pieces); i++) {
        append_text(pieces[i]);
        scan_and_read();
    }
    assert_published_text(ROW(1));
    assert_int_equal(flow.counts.issues[LINE_MALFORMED], 0);
}

static void test_unacknowledged_header_does_not_apply_to_earlier_lines(void **state)
{
    (void)state;
    start_csv_flow("[" CSV_STEP("") "]", 1, true);
    append_text("id,gross,net\n1,119,100\n");
    scan_and_read();
    put_code = SLUICE_E_NOT_FOUND;
    append_text("2,119,100\nid,net,gross\n3,100,119\n");
    scan_and_read();
    put_code = 0;
    restart_around("true");
    scan_and_read();
    assert_published_text(ROW(1) ROW(2) ROW(3));
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, test_dir_create, test_dir_remove)
    const struct CMUnitTest tests[] = {
        CASE(test_header_orders_the_columns),
        CASE(test_label_before_the_names_is_no_column),
        CASE(test_case_is_ignored_beyond_ascii),
        CASE(test_other_names_are_assigned_by_position),
        CASE(test_titles_and_repeated_headers_are_no_rows),
        CASE(test_spaces_after_delimiters_are_reported),
        CASE(test_header_is_read_before_other_steps),
        CASE(test_each_rotated_file_has_its_own_order),
        CASE(test_missing_header_after_a_rotation_is_reported),
        CASE(test_header_applies_when_reading_starts_at_the_end),
        CASE(test_header_is_written_in_pieces),
        CASE(test_unacknowledged_header_does_not_apply_to_earlier_lines),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
