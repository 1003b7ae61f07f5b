/* Tests validation of continuous query settings. An error names the setting and its valid range. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/job.h"
#include "proto/util/err.h"

#define TEXT(s) ((char *)(uintptr_t)(s))

static Sluice__JobInfo job;
static Sluice__Query query;
static Sluice__QueryInput input, *inputs[] = {&input, &input};
static Sluice__QueryOutput output, *outputs[] = {&output};
static Sluice__QueryTable table, *tables[40] = {&table, &table};
static Sluice__QueryColumn column, *columns[1001] = {&column};

static int setup(void **state)
{
    (void)state;
    job = (Sluice__JobInfo)SLUICE__JOB_INFO__INIT;
    query = (Sluice__Query)SLUICE__QUERY__INIT;
    input = (Sluice__QueryInput)SLUICE__QUERY_INPUT__INIT;
    output = (Sluice__QueryOutput)SLUICE__QUERY_OUTPUT__INIT;
    table = (Sluice__QueryTable)SLUICE__QUERY_TABLE__INIT;
    column = (Sluice__QueryColumn)SLUICE__QUERY_COLUMN__INIT;
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.query = &query;
    query.text =
        TEXT("INSERT INTO counts\n\tSELECT count(*) FROM tumble(orders, INTERVAL 1 MINUTE)");
    query.inputs = inputs;
    query.n_inputs = 1;
    query.outputs = outputs;
    query.tables = tables;
    input.stream = TEXT("orders");
    input.columns = columns;
    column.name = TEXT("amount");
    column.type = TEXT("DECIMAL(18,2)");
    output.name = TEXT("DESTINATION_SQL_STREAM");
    output.stream = TEXT("counts");
    table.name = TEXT("customers");
    table.data = (ProtobufCBinaryData){8, (uint8_t *)TEXT("id\n1\n2\n")};
    return 0;
}

/* Validates the query job. Asserts that it is accepted if `reason` is "", and otherwise that the
 * error message contains `reason`. */
static void expect(const char *reason)
{
    char err[ERR_MAX] = "";
    bool ok = job_ok(&job, err);
    if (reason[0] == '\0' ? !ok : ok || strstr(err, reason) == NULL) {
        fail_msg("'%s' instead of '%s'", err, reason);
    }
}

static void texts_and_ranges(void **state)
{
    (void)state;
    static char text[100002];
    expect("");
    job.stream = TEXT("orders");
    expect("must be specified as its inputs");
    job.stream = TEXT("");
    memset(text, 'x', 100001);
    query.text = text;
    expect("1 to 100000 bytes; this one has 100001");
    text[100000] = '\0';
    expect("");
    text[0] = (char)0xff;
    expect("not UTF-8");
    query.text = TEXT("");
    expect("1 to 100000 bytes");
    query.text = TEXT("x");
    query.partitions = 65;
    expect("the number of partitions is 65 ; it must be 1 to 64");
    query.partitions = 64;
    query.memory_mib = 63;
    expect("the memory limit is 63 MiB; it must be 64 to 16384");
    query.memory_mib = 16384;
    Sluice__Position start = SLUICE__POSITION__INIT;
    start.kind = SLUICE__POSITION__KIND__AFTER_SEQUENCE;
    query.start = &start;
    expect("a query must start at");
    start.kind = SLUICE__POSITION__KIND__AT_TIME;
    expect("");
    job.query = NULL;
    expect("settings of the query are missing");
}

static void what_comes_in_parts(void **state)
{
    (void)state;
    query.text = TEXT("");
    query.n_inputs = 0;
    query.aws = (ProtobufCBinaryData){.data = (uint8_t *)TEXT("{}"), .len = 2};
    expect("1 to 100000 bytes");
    query.dialect = SLUICE__QUERY__DIALECT__KINESIS;
    expect("");
}

static void what_it_reads(void **state)
{
    (void)state;
    query.n_inputs = 0;
    expect("a query must read 1 to 32 streams");
    query.n_inputs = 2;
    expect("two inputs or tables are named orders");
    query.n_inputs = 1;
    input.separator = TEXT("|");
    expect("a separator applies only to CSV");
    input.format = SLUICE__QUERY_FORMAT__QUERY_CSV;
    expect("");
    query.errors = TEXT("orders");
    expect("writing its errors there would create a loop");
    query.errors = TEXT("");
    query.n_outputs = 1;
    output.stream = TEXT("orders");
    expect("there would create a loop");
    output.stream = TEXT("");
    expect("either a stream or a delivery");
    output.delivery = TEXT("logs");
    expect("");
}

/* Column types are inserted into SQL verbatim, so they must be validated strictly. */
static void columns_of_streams(void **state)
{
    (void)state;
    static char name[129], type[256];
    input.n_columns = 1;
    static const char *const good[] = {
        "BIGINT",    "TIMESTAMP WITH TIME ZONE",     "DECIMAL(18,2)",
        "VARCHAR[]", "STRUCT(a INTEGER, b VARCHAR)", "STRUCT(\"order\" INTEGER)"};
    for (size_t i = 0; i < ARRAY_LEN(good); i++) {
        column.type = TEXT(good[i]);
        expect("");
    }
    static const char *const bad[] = {"", "BIGINT; DROP TABLE x", "BIGINT -- x", "\"x\"", "'x'"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        column.type = TEXT(bad[i]);
        expect("column amount needs a type such as");
    }
    column.type = TEXT("BIGINT");
    column.name = TEXT("");
    expect("column 1 has no name");
    column.name = TEXT("a\nb");
    expect("control character");
    column.name = TEXT("a \"b\"");
    expect("");
    input.n_columns = 1001;
    expect("there are 1001 columns; the limit is 1000");
    for (size_t i = 0; i < 1000; i++) {
        columns[i] = &column;
    }
    memset(name, 'n', 128);
    column.name = name;
    input.n_columns = 1000;
    memset(type, 'T', 255);
    column.type = type;
    expect("exceed 64 KiB");
}

static void tables_for_joins(void **state)
{
    (void)state;
    struct job_need needs[JOB_NEEDS_MAX];
    query.n_tables = 17;
    expect("there are 17 tables; the limit is 16");
    query.n_tables = 2;
    expect("two inputs or tables are named customers");
    query.n_tables = 1;
    expect("");
    assert_int_equal(job_needs(&job, needs), 0);
    table.sql = TEXT("SELECT 1");
    expect("exactly one source");
    table.data.len = 0;
    expect("");
    assert_int_equal(job_needs(&job, needs), 1);
    assert_int_equal(needs[0].kind, SLUICE__CONNECTION__KIND__POSTGRES);
    table.sql = TEXT("");
    expect("exactly one source");
    table.bucket = TEXT("b");
    expect("needs a bucket and an object key");
    table.object = TEXT("customers.csv");
    expect("");
    table.refresh_ms = 9999;
    expect("it must be 10000 to");
    table.refresh_ms = 0;
    assert_int_equal(job_needs(&job, needs), 1);
    assert_int_equal(needs[0].kind, SLUICE__CONNECTION__KIND__S3);
    assert_ptr_equal(needs[0].name, &table.connection);
    table.bucket = table.object = TEXT("");
    static uint8_t data[65537];
    table.data = (ProtobufCBinaryData){sizeof data, data};
    expect("has 65537 bytes; the limit is 65536");
}

static void its_streams(void **state)
{
    (void)state;
    const char *name;
    assert_false(job_has_records(&job));
    query.partitions = 4;
    assert_true(job_has_records(&job));
    assert_string_equal(job_records_name("query:counts").text, ">query:counts");
    assert_int_equal(internal_stream_find(">query:counts", &name)->job, SLUICE__JOB_KIND__QUERY);
    assert_string_equal(name, "counts");
}

/* Hidden streams are shown to users under the name of their application or job. */
static void test_titles(void **state)
{
    (void)state;
    char title[STREAM_TITLE_MAX];
    assert_string_equal(stream_title("orders", title), "stream orders");
    assert_string_equal(stream_title("@billing", title), "application billing");
    assert_string_equal(stream_title("@delivery:logs", title), "delivery logs");
    assert_string_equal(stream_title(">logs", title), "delivery logs");
    assert_string_equal(stream_title(">query:per-region", title), "query per-region");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_titles),
        cmocka_unit_test_setup(texts_and_ranges, setup),
        cmocka_unit_test_setup(what_comes_in_parts, setup),
        cmocka_unit_test_setup(what_it_reads, setup),
        cmocka_unit_test_setup(columns_of_streams, setup),
        cmocka_unit_test_setup(tables_for_joins, setup),
        cmocka_unit_test_setup(its_streams, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
