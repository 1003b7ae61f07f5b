/* Edits the agent's configuration while lines are waiting. */
#include "agent_flow_fixture.h"

/* In a configuration, ' stands for " and @ for the test's directory. */
#define DEFAULT_FLOW(pattern, stream, more) \
    "{'filePattern': '@/" pattern "', 'kinesisStream': '" stream "'" more "}"
#define FLOW(pattern, stream, more) \
    DEFAULT_FLOW(pattern, stream, ", 'initialPosition': 'END_OF_FILE'" more)
#define KEEP(pattern) \
    ", 'dataProcessingOptions': [{'optionName': 'KEEP', 'matchPattern': '" pattern "'}]"
#define ORIGINAL FLOW("app*.log", "s", "")
#define UNRELATED FLOW("other", "t", "")
#define EVEN FLOW("app.log", "s", KEEP("[02468] of"))
#define ODD FLOW("app.log", "s", KEEP("[13579] of"))

static struct agent_settings config;
static struct flow flows[3];
static struct strbuf checkpoints;

static void start_agent(const char *list)
{
    struct strbuf text = {0};
    struct settings_warnings warnings = {0};
    char *message = NULL, err[ERR_MAX];
    strbuf_puts(&text, "{\"flows\": [");
    for (const char *p = list; *p != '\0'; p++) {
        strbuf_puts(&text, *p == '@' ? test_dir : *p == '\'' ? "\"" : (char[]){*p, '\0'});
    }
    strbuf_puts(&text, "]}");
    assert_int_equal(settings_read(&config, "test", text.data, text.len, &warnings, &message), 0);
    settings_warnings_free(&warnings);
    strbuf_free(&text);
    for (size_t i = 0; i < config.n_flows; i++) {
        flow_open(&flows[i], &config.flows[i]);
        flows[i].keep_days = 7;
        flows[i].queue.wake_fd = flow.queue.wake_fd;
    }
    retained_free(&retained);
    if (checkpoints.len > 0) {
        assert_int_equal(checkpoint_load(flows, config.n_flows, &retained, checkpoints.data,
                                         checkpoints.len, now, err),
                         0);
    }
}

/* Runs the flows until they are idle. The puts of flow i fail if bit i of `failing` is set. */
static void run_flows(unsigned failing)
{
    for (unsigned scan = 0; scan < 4; scan++) {
        now += 11000;
        for (size_t i = 0; i < config.n_flows; i++) {
            put_code = (failing >> i & 1) != 0 ? SLUICE_E_NOT_FOUND : 0;
            flow_scan(&flows[i], now);
            while (flow_read(&flows[i], &reader, now)) {
            }
            send_queue_collect(&flows[i].queue, now);
        }
    }
}

static void stop_agent(void)
{
    strbuf_truncate(&checkpoints, 0);
    checkpoint_print(flows, config.n_flows, &retained, &checkpoints);
    for (size_t i = 0; i < config.n_flows; i++) {
        send_queue_free(&flows[i].queue);
        flow_close(&flows[i]);
    }
    settings_free(&config);
}

static void run_agent(const char *list, unsigned failing)
{
    start_agent(list);
    run_flows(failing);
    stop_agent();
}

/* Lines 0 to 9 precede the first start, 10 to 39 are sent, and 40 to 49 wait in `failing` flows. */
static void leave_lines_waiting(const char *list, unsigned failing)
{
    append_lines("app.log", 0, 10);
    run_agent(list, 0);
    usleep(20000); /* later mtimes must differ from the time of the first scan */
    append_lines("app.log", 10, 40);
    run_agent(list, 0);
    strbuf_truncate(&published, 0);
    append_lines("app.log", 40, 50);
    run_agent(list, failing);
}

static int set_up(void **state)
{
    int code = test_dir_create(state);
    start_flow("unused", false);
    strbuf_free(&checkpoints);
    capture_log();
    return code;
}

static void check_edit(const char *between, const char *edited)
{
    static const char *const rotations[] = {"true", "mv app.log app.log.$n",
                                            "cp app.log app.log.$n && : >app.log",
                                            "gzip <app.log >app.log.$n.gz && rm app.log"};
    for (size_t i = 0; i < ARRAY_LEN(rotations); i++) {
        run_shell("rm -f app*");
        strbuf_free(&checkpoints);
        leave_lines_waiting(ORIGINAL, 1);
        for (int k = 0; k < 2; k++) {
            char command[100];
            snprintf(command, sizeof command, "n=%d; %s", 2 - k, rotations[i]);
            run_shell(command);
            append_lines("app.log", 50 + 10 * k, 60 + 10 * k);
            if (between != NULL) {
                run_agent(between, 1);
            }
        }
        append_lines("app_new.log", 70, 80);
        run_agent(edited, 0);
        assert_int_equal(retained.unsent_files, 0);
        run_agent(edited, 0);
        assert_lines_published(40, 80);
    }
}

#define EDIT_TEST(name, between, edited) \
    static void name(void **state) \
    { \
        (void)state; \
        check_edit(between, edited); \
    }

EDIT_TEST(test_stream, NULL, FLOW("app*.log", "new", ""))
EDIT_TEST(test_delivery, NULL,
          "{'filePattern': '@/app*.log', 'deliveryStream': 's', 'initialPosition': 'END_OF_FILE'}")
EDIT_TEST(test_pattern, NULL, FLOW("*.log", "s", ""))
EDIT_TEST(test_everything, NULL, UNRELATED "," FLOW("a*.log*", "new", KEEP("line")))
EDIT_TEST(test_split_by_file, NULL, FLOW("app_*", "a", "") "," FLOW("app.log", "b", ""))
EDIT_TEST(test_split_by_line, NULL, EVEN "," ODD "," FLOW("app_*", "s", ""))
EDIT_TEST(test_removed_and_put_back, UNRELATED, ORIGINAL)
EDIT_TEST(test_removed_and_replaced, UNRELATED, FLOW("*.log", "new", ""))
EDIT_TEST(test_mistyped_and_put_back, FLOW("app*.log", "typo", ""), ORIGINAL)
EDIT_TEST(test_excluded_and_put_back, FLOW("app*.log", "s", ", 'excludePattern': 'app*'"), ORIGINAL)

static void test_reordered_flows_keep_their_positions(void **state)
{
    (void)state;
    leave_lines_waiting(EVEN "," ODD, 1);
    run_agent(ODD "," EVEN, 0);
    assert_lines_published(40, 50);
}

static void test_ambiguous_released_entries_use_the_lower_position(void **state)
{
    (void)state;
    leave_lines_waiting(EVEN "," ORIGINAL, 1);
    for (char *p; (p = strstr(checkpoints.data, "processing")) != NULL;) {
        *p = '_';
    }
    strbuf_truncate(&published, 0);
    run_agent(ORIGINAL "," EVEN, 0);
    assert_int_equal(flows[0].queue.records, 10);
    assert_int_equal(flows[1].queue.records, 5);
}

static void test_one_of_two_destinations_is_corrected(void **state)
{
    (void)state;
    leave_lines_waiting(ORIGINAL "," FLOW("app.log", "typo", ""), 2);
    assert_lines_published(40, 50);
    run_agent(FLOW("app.log", "new", "") "," ORIGINAL, 2);
    assert_lines_published(40, 50);
}

static void test_another_path_to_the_file(void **state)
{
    (void)state;
    leave_lines_waiting(ORIGINAL, 1);
    run_shell("ln -s app.log link");
    run_agent(FLOW("link", "s", ""), 1);
    run_shell("mkdir d && mv app.log d");
    run_agent(FLOW("d/app.log", "s", ""), 0);
    assert_lines_published(40, 50);
}

static void test_initial_position_still_applies(void **state)
{
    (void)state;
    append_lines("old.log", 100, 110);
    leave_lines_waiting(ORIGINAL, 1);
    run_agent(FLOW("*.log", "s", "") "," FLOW("app.log", "added", ""), 0);
    assert_lines_published(40, 50);
    run_agent(DEFAULT_FLOW("app.log", "new", ""), 0);
    assert_lines_published(0, 50);
    assert_logged("old.log, byte 580: starting here");
}

static void test_a_removed_flow_is_reported_once(void **state)
{
    (void)state;
    append_lines("app_idle.log", 0, 10);
    leave_lines_waiting(ORIGINAL, 1);
    append_lines("app_new.log", 50, 51);
    run_agent(UNRELATED, 0);
    assert_logged("app.log, byte 2270: not sent");
    assert_logged("app_new.log, byte 0: not sent");
    assert_int_equal(retained.unsent_files, 2);
    assert_int_equal(retained.unsent_bytes, 11 * 57);
    run_agent(UNRELATED, 0);
    assert_int_equal(retained.unsent_files, 0);
}

static void test_lines_that_were_only_in_memory_are_reported(void **state)
{
    (void)state;
    leave_lines_waiting(ORIGINAL, 1);
    start_agent(ORIGINAL);
    run_flows(1);
    run_shell(": >app.log");
    run_flows(1);
    stop_agent();
    run_agent(FLOW("app*.log", "new", ""), 0);
    assert_logged("app.log, byte 2270: lost");
    assert_int_equal(flows[0].counts.lost_bytes, 10 * 57);
}

static void test_golden_file(void **state)
{
    (void)state;
    size_t n;
    char *golden = file_read(SLUICE_GOLDEN_DIR "/agent_checkpoints_retained.json", 65536, &n);
    assert_non_null(golden);
    strbuf_add(&checkpoints, golden, n);
    start_agent("{'filePattern': '/nonexistent/a', 'kinesisStream': 's', "
                "'dataProcessingOptions': [{'optionName': 'SINGLELINE'}]}");
    flows[0].scanned = true;
    stop_agent();
    assert_string_equal(checkpoints.data, golden);
    free(golden);
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, test_dir_remove)
    const struct CMUnitTest tests[] = {
        CASE(test_stream),
        CASE(test_delivery),
        CASE(test_pattern),
        CASE(test_everything),
        CASE(test_split_by_file),
        CASE(test_split_by_line),
        CASE(test_removed_and_put_back),
        CASE(test_removed_and_replaced),
        CASE(test_mistyped_and_put_back),
        CASE(test_excluded_and_put_back),
        CASE(test_reordered_flows_keep_their_positions),
        CASE(test_ambiguous_released_entries_use_the_lower_position),
        CASE(test_one_of_two_destinations_is_corrected),
        CASE(test_another_path_to_the_file),
        CASE(test_initial_position_still_applies),
        CASE(test_a_removed_flow_is_reported_once),
        CASE(test_lines_that_were_only_in_memory_are_reported),
        CASE(test_golden_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
