/* Tests the agent's configuration, its checkpoint file, and the recognition of rotated file
 * names. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/agent/checkpoint.h"
#include "client/agent/rotation.h"
#include "client/agent/settings.h"
#include "client/agent/settings_list.h"
#include "proto/base.h"
#include "proto/util/err.h"

static struct agent_settings settings;
static struct settings_warnings notes;

static int free_settings(void **state)
{
    (void)state;
    settings_free(&settings);
    settings_warnings_free(&notes);
    return 0;
}

/* Parses a configuration into `settings`. Fails the test if it is invalid. */
static void assert_config_valid(const char *text)
{
    char *err;
    int code = settings_read(&settings, "a.json", text, strlen(text), &notes, &err);
    if (code != 0) {
        fail_msg("%s", err);
    }
}

static void assert_config_error(const char *text, const char *expected)
{
    char *err;
    assert_int_equal(settings_read(&settings, "a.json", text, strlen(text), &notes, &err), -1);
    if (strncmp(err, expected, strlen(expected)) != 0) {
        fail_msg("\"%s\" instead of \"%s\"", err, expected);
    }
    free(err);
    free_settings(NULL);
}

static void test_a_file_of_the_kinesis_agent(void **state)
{
    (void)state;
    assert_config_valid(
        "/* of the\n agent */ {\n"
        "  \"cloudwatch.emitMetrics\": true, // none\n"
        "  \"kinesis.endpoint\": \"https://node1:4570, node2:4570/\",\n"
        "  \"firehose.endpoint\": \"\", \"checkpointFile\": \"/tmp/x//y\",\n"
        "  \"awsAccessKeyId\": \"AK\", \"awsSecretAccessKey\": \"//no comment\",\n"
        "  \"flows\": [\n"
        "    {\"filePattern\": \"/tmp/app.log*\", \"kinesisStream\": \"s\", "
        "\"partitionKeyOption\": \"RANDOM\"},\n"
        "    {\"filePattern\": [\"/a/{x,y{1,2}}.log\", \"/b/*\"], \"deliveryStream\": \"d\", "
        "\"initialPosition\": \"END_OF_FILE\",\n"
        "     \"maxBufferAgeMillis\": \"1000\", \"skipHeaderLines\": 2, "
        "\"multiLineStartPattern\": \"\\\\[\",\n"
        "     \"dataProcessingOptions\": [{\"optionName\": \"SINGLELINE\"}]}\n"
        "  ]}");
    assert_int_equal(notes.n, 0);
    assert_string_equal(settings.endpoints, "node1:4570,node2:4570");
    assert_string_equal(settings.checkpoint_file, "/tmp/x//y");
    assert_string_equal(settings.secret_key, "//no comment");
    assert_int_equal(settings.n_flows, 2);
    const struct flow_settings *a = &settings.flows[0], *b = &settings.flows[1];
    assert_string_equal(a->stream, "s");
    assert_false(a->from_end || a->deterministic_keys || a->drop_line_ends || a->as_is);
    assert_int_equal(a->age_ms, 60000);
    assert_int_equal(a->poll_ms, 100);
    assert_string_equal(b->stream, ">d");
    assert_true(b->from_end && b->convert != NULL);
    assert_int_equal(b->age_ms, 1000);
    assert_true(b->age_set && !a->age_set);
    assert_int_equal(b->header_lines, 2);
    assert_int_equal(b->n_patterns, 4);
    assert_string_equal(b->patterns[0], "/a/x.log");
    assert_string_equal(b->patterns[2], "/a/y2.log");
    assert_string_equal(b->patterns[3], "/b/*");
}

static void test_the_short_form(void **state)
{
    (void)state;
    assert_config_valid("{\"files\": {\"/var/log/a.log\": \"a\", \"/b\": \"b\"}}");
    assert_int_equal(settings.n_flows, 2);
    assert_string_equal(settings.flows[1].stream, "b");
    assert_true(!settings.flows[0].from_end && settings.flows[0].drop_line_ends);
}

static void test_it_may_be_saved_by_windows(void **state)
{
    (void)state;
    static const char text[] = "{\"files\": {\"/a\": \"b\"}}\r\n";
    char wide[2 * sizeof text + 2] = "\xff\xfe", marked[sizeof text + 3] = "\xef\xbb\xbf";
    char *err;
    for (size_t i = 0; i < sizeof text - 1; i++) {
        wide[2 * i + 2] = text[i];
    }
    assert_int_equal(settings_read(&settings, "a", wide, 2 * sizeof text, &notes, &err), 0);
    assert_string_equal(settings.flows[0].stream, "b");
    free_settings(NULL);
    memcpy(marked + 3, text, sizeof text);
    assert_config_valid(marked);
}

#define FLOW(more) "{\"flows\": [\n{\"filePattern\": \"/a\", \"kinesisStream\": \"s\",\n" more "}]}"
static void test_errors_name_line_and_remedy(void **state)
{
    (void)state;
    assert_config_error("{\n\"flows\": [}", "a.json:2: unexpected token near '}'");
    assert_config_error("[]", "a.json:1: expected {\"flows\"");
    assert_config_error("{}", "a.json:1: nothing to read");
    assert_config_error(FLOW("\"maxBufferAgeMillis\": 999"),
                        "a.json:3: maxBufferAgeMillis: expected a number from 1000 to 900000");
    assert_config_error(FLOW("\"maxBufferAgeMillis\": 900001"),
                        "a.json:3: maxBufferAgeMillis: expected a number from 1000 to 900000");
    assert_config_error(FLOW("\"maxBufferSizeBytes\": 0"),
                        "a.json:3: maxBufferSizeBytes: expected a number from 1 to");
    assert_config_error(FLOW("\"maxBufferSizeRecords\": 501"),
                        "a.json:3: maxBufferSizeRecords: expected a number from 1 to 500");
    assert_config_error(FLOW("\"initialPosition\": \"end\""),
                        "a.json:3: initialPosition: expected \"START_OF_FILE\" or \"END_OF_FILE\"");
    assert_config_error(FLOW("\"deliveryStream\": \"d\""),
                        "a.json:2: expected either kinesisStream or deliveryStream");
    assert_config_error(FLOW("\"multiLineStartPattern\": \"(\""),
                        "a.json:3: multiLineStartPattern: invalid regular expression");
    assert_config_error(FLOW("\"dataProcessingOptions\": [\n{\"optionName\": \"CSV\"}]"),
                        "a.json:4: optionName: expected an optionName, one of SINGLELINE");
    assert_config_error("{\"flows\": [{\"kinesisStream\": \"s\"}]}",
                        "a.json:1: this flow has no filePattern");
    assert_config_error("{\"flows\": [{\"filePattern\": \"a.log\", \"kinesisStream\": \"s\"}]}",
                        "a.json:1: filePattern: expected an absolute path");
    assert_config_error(
        "{\"kinesis.endpoint\": \"https://kinesis.eu-west-1.amazonaws.com\", \"files\": {\"/a\": "
        "\"b\"}}",
        "a.json:1: kinesis.endpoint: this is an AWS endpoint");
}

static void test_container_and_charset_settings(void **state)
{
    (void)state;
    assert_config_valid(FLOW("\"containerFormat\": \"CRI\", \"charset\": \"latin1\", "
                             "\"excludePattern\": [\"*.{a,b}\", \"/**/x/*\"]"));
    assert_int_equal(notes.n, 0);
    assert_int_equal(settings.flows[0].container, CONTAINER_CRI);
    assert_int_equal(settings.flows[0].n_excludes, 3);
    assert_non_null(settings.flows[0].charset);
    free_settings(NULL);
    assert_config_error(FLOW("\"charset\": \"none\""), "a.json:3: charset: unknown character set");
    assert_config_error(FLOW("\"charset\": \"IBM037\""), "a.json:3: charset: expected UTF-16");
    assert_config_error(FLOW("\"charset\": \"GBK\", \"encoding\": \"BYTES\""),
                        "a.json:3: charset: the encoding BYTES");
    assert_config_error(FLOW("\"containerFormat\": 1"), "a.json:3: containerFormat: expected");
    assert_config_error(FLOW("\"containerFormat\": \"AUTO\", \"skipHeaderLines\": 1"),
                        "a.json:3: containerFormat: it cannot be combined");
    assert_config_error(FLOW("\"excludePattern\": \"a/b\""), "a.json:3: excludePattern: expected");
    assert_config_valid("{\"files\": {\"/a/**.log\": \"s\", \"/a/*.gz\": \"s\"}}");
    assert_int_equal(notes.n, 2);
}

static void test_the_kinesis_url_stands_for_its_node(void **state)
{
    (void)state;
    assert_config_valid(
        "{\"kinesis.endpoint\": \"https://a:4567/, http://[::1]:4567, b:4567, c:14567\","
        " \"files\": {\"/a\": \"b\"}}");
    assert_string_equal(settings.endpoints, "a:4570,[::1]:4570,b:4567,b:4570,c:14567");
}

static void test_unknown_names_are_reported(void **state)
{
    (void)state;
    assert_config_valid(FLOW("\"partitionKeyOptions\": \"RANDOM\", \"zzz\": 1"));
    assert_int_equal(notes.n, 2);
    assert_string_equal(notes.v[0], "a.json:3: unknown setting 'partitionKeyOptions' has no "
                                    "effect; did you mean 'partitionKeyOption'?");
    assert_string_equal(notes.v[1], "a.json:3: unknown setting 'zzz' has no effect");
}

/* The user manual mentions every setting that has an effect. */
static void test_the_manual_names_every_setting(void **state)
{
    (void)state;
    const struct agent_setting *const lists[] = {agent_settings_list, flow_settings_list};
    size_t n;
    char *page = file_read(SLUICE_GOLDEN_DIR "/../../deploy/manual/clients/agent.md", 1 << 20, &n);
    assert_non_null(page);
    page[n] = '\0';
    for (size_t i = 0; i < ARRAY_LEN(lists); i++) {
        for (const struct agent_setting *k = lists[i]; k->name != NULL; k++) {
            char cell[100];
            snprintf(cell, sizeof cell, "`%s`", k->name);
            if (k->type != SETTING_IGNORED && strstr(page, cell) == NULL) {
                fail_msg("deploy/manual/clients/agent.md does not tell of %s", k->name);
            }
        }
    }
    free(page);
}

static void test_names_of_rotation(void **state)
{
    (void)state;
    static const char *const yes[] = {"app.log.1",           "app.log.12.gz",
                                      "app.log-20260131",    "app.log.2026-01-31",
                                      "app.log.gz",          "app-20260131.log",
                                      "app-20260131.log.gz", "app.2026-01-31.log",
                                      "app.log.old",         "app.log_20260131T10:00:00Z"};
    static const char *const no[] = {
        "app.log",  "app.log.bak", "app.logs",     "app.log-errors.log", "app2.log",
        "app.log.", "zapp.log.1",  "app-test.log", "app.log.1.bz2"};
    static const char *const maybe[] = {"app-1.log", "app_8080.log", "app-4194303.log.gz",
                                        "app.1.log", "app.log-1",    "app.log_12.gz"};
    for (size_t i = 0; i < ARRAY_LEN(yes); i++) {
        assert_int_equal(rotation_classify("app.log", yes[i]), ROTATION_CERTAIN);
    }
    for (size_t i = 0; i < ARRAY_LEN(no); i++) {
        assert_int_equal(rotation_classify("app.log", no[i]), ROTATION_NONE);
    }
    for (size_t i = 0; i < ARRAY_LEN(maybe); i++) {
        assert_int_equal(rotation_classify("app.log", maybe[i]), ROTATION_AMBIGUOUS);
    }
    assert_int_equal(rotation_classify("messages", "messages.1"), ROTATION_CERTAIN);
    assert_int_equal(rotation_classify("messages.1", "messages"), ROTATION_NONE);
    assert_true(rotation_same_stem("app.log.1", "app.log.12.gz"));
    assert_true(rotation_same_stem("app.log", "app.log-20260131"));
    assert_false(rotation_same_stem("app.log.1", "app2.log.1"));
    assert_false(rotation_same_stem("app.log", "app.log.bak"));
}

/* The golden checkpoint file is in the format that this version writes. Later versions must be able
 * to read it. */
static void test_checkpoints(void **state)
{
    (void)state;
    struct flow flow;
    struct retained_entries retained = {0};
    struct strbuf out = {0};
    char err[ERR_MAX];
    size_t n;
    assert_config_valid("{\"files\": {\"/var/log/app.log\": \"s\"}}");
    flow_open(&flow, &settings.flows[0]);
    char *golden = file_read(SLUICE_GOLDEN_DIR "/agent_checkpoints.json", 65536, &n);
    assert_non_null(golden);
    assert_int_equal(checkpoint_load(&flow, 1, &retained, golden, n, 1, err), 0);
    assert_int_equal(flow.n_files, 2);
    assert_true(flow.continued);
    const struct logfile *c = TAILQ_FIRST(&flow.files);
    assert_int_equal(c->acked.position, 588935);
    assert_int_equal(c->head.n, 1024);
    assert_true(c->rotated && c->acked.in_long_line);
    flow.scanned = true;
    checkpoint_print(&flow, 1, &retained, &out);
    assert_int_equal(out.len, n);
    assert_memory_equal(out.data, golden, n);
    flow_close(&flow);

    flow_open(&flow, &settings.flows[0]);
    assert_int_equal(checkpoint_load(&flow, 1, &retained, golden, n / 2, 1, err), -1);
    assert_int_equal(
        checkpoint_load(&flow, 1, &retained, "{\"version\": 2, \"files\": []}", 27, 1, err), -1);
    assert_string_equal(err, "it was written by a newer version of the agent");
    flow_close(&flow);
    free(golden);
    strbuf_free(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_a_file_of_the_kinesis_agent, free_settings),
        cmocka_unit_test_teardown(test_the_short_form, free_settings),
        cmocka_unit_test_teardown(test_it_may_be_saved_by_windows, free_settings),
        cmocka_unit_test_teardown(test_errors_name_line_and_remedy, free_settings),
        cmocka_unit_test_teardown(test_unknown_names_are_reported, free_settings),
        cmocka_unit_test_teardown(test_container_and_charset_settings, free_settings),
        cmocka_unit_test_teardown(test_the_kinesis_url_stands_for_its_node, free_settings),
        cmocka_unit_test(test_the_manual_names_every_setting),
        cmocka_unit_test(test_names_of_rotation),
        cmocka_unit_test_teardown(test_checkpoints, free_settings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
