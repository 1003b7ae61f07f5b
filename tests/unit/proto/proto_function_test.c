/* Tests validation of function and mapping settings. An error names the setting and its valid
 * range. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/function.h"
#include "proto/job.h"
#include "proto/util/err.h"

#define TEXT(s) ((char *)(uintptr_t)(s))

static Sluice__Function function;
static Sluice__Mapping mapping;

static int setup(void **state)
{
    (void)state;
    function = (Sluice__Function)SLUICE__FUNCTION__INIT;
    function.runtime = TEXT("python3.12");
    function.handler = TEXT("app.handler");
    mapping = (Sluice__Mapping)SLUICE__MAPPING__INIT;
    mapping.function = TEXT("f");
    return 0;
}

/* Validates the job. Asserts that it is accepted if `reason` is "", and otherwise that the error
 * message contains `reason`. */
static void expect(Sluice__JobKind kind, const char *reason)
{
    char err[ERR_MAX] = "";
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = kind;
    job.function = kind == SLUICE__JOB_KIND__FUNCTION ? &function : NULL;
    job.mapping = kind == SLUICE__JOB_KIND__MAPPING ? &mapping : NULL;
    bool ok = job_ok(&job, err);
    if (reason[0] == '\0' ? !ok : ok || strstr(err, reason) == NULL) {
        fail_msg("'%s' instead of '%s'", err, reason);
    }
}

static void expect_function(const char *reason)
{
    expect(SLUICE__JOB_KIND__FUNCTION, reason);
}

static void expect_mapping(const char *reason)
{
    expect(SLUICE__JOB_KIND__MAPPING, reason);
}

static void functions(void **state)
{
    (void)state;
    expect_function("");
    function.timeout_ms = 900001;
    expect_function("the timeout is 900001 ms; it must be 1 to 900000");
    function.timeout_ms = 900000;
    function.memory_mib = 127;
    expect_function("128 to 10240");
    function.memory_mib = 10240;
    expect_function("");
    function.runtime = TEXT("../python");
    expect_function("a function needs a runtime such as python3.12");
    function.runtime = TEXT("provided.al2023");
    function.handler = TEXT("");
    expect_function("needs a handler");
    function.connection = TEXT("service");
    expect_function("an HTTP function cannot have a runtime");
    function.runtime = TEXT("");
    expect_function("");
}

static void environments(void **state)
{
    (void)state;
    static char value[4097];
    Sluice__Tag a = SLUICE__TAG__INIT, b = SLUICE__TAG__INIT, *list[] = {&a, &b};
    function.environment = list;
    function.n_environment = 1;
    a.key = TEXT("TABLE");
    memset(value, 'x', 4091);
    a.value = value;
    expect_function("");
    value[4091] = 'x';
    expect_function("the environment has 4097 bytes; the limit is 4096");
    a.value = TEXT("");
    static const char *const bad[] = {"", "1st", "A-B", "_x"};
    for (size_t i = 0; i < ARRAY_LEN(bad); i++) {
        a.key = TEXT(bad[i]);
        expect_function("a name must begin with a letter");
    }
    a.key = TEXT("AWS_LAMBDA_RUNTIME_API");
    expect_function("is set by the runtime");
    a.key = b.key = TEXT("TWICE");
    function.n_environment = 2;
    expect_function("specified twice");
}

static void mappings(void **state)
{
    (void)state;
    expect_mapping("");
    mapping.batch_records = 10001;
    expect_mapping("the batch size is 10001 records; it must be 1 to 10000");
    mapping.batch_records = 10000;
    mapping.parallel = 11;
    expect_mapping("1 to 10");
    mapping.parallel = 10;
    expect_mapping("");
    mapping.tumbling_ms = 60000;
    expect_mapping("one batch per shard at a time");
    mapping.parallel = 1;
    expect_mapping("");
    mapping.retries = 3;
    expect_mapping("requires gives_up");
    mapping.gives_up = true;
    expect_mapping("");
    Sluice__MappingFailures failures = SLUICE__MAPPING_FAILURES__INIT;
    mapping.failures = &failures;
    expect_mapping("only one on-failure destination");
    failures.stream = TEXT("failed");
    expect_mapping("");
    failures.connection = TEXT("service");
    expect_mapping("only one on-failure destination");
    failures.stream = TEXT("");
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    struct job_need needs[JOB_NEEDS_MAX];
    job.kind = SLUICE__JOB_KIND__MAPPING;
    job.mapping = &mapping;
    assert_int_equal(job_needs(&job, needs), 1);
    assert_string_equal(*needs[0].name, "service");
    assert_string_equal(job_function(&job), "f");
}

/* The name of a job's hidden stream identifies the job. */
static void records(void **state)
{
    (void)state;
    assert_string_equal(job_records_name("function:f").text, ">function:f");
    assert_string_equal(job_records_name("delivery:logs").text, ">logs");
    const char *name;
    assert_int_equal(internal_stream_find(">function:f", &name)->job, SLUICE__JOB_KIND__FUNCTION);
    assert_string_equal(name, "f");
    assert_int_equal(internal_stream_find(">logs", &name)->job, SLUICE__JOB_KIND__DELIVERY);
    assert_string_equal(name, "logs");
}

/* An archive is assembled from parts that arrive in any order, duplicated, or mixed with other
 * uploads. Corruption is detected once all parts have arrived. */
static void archives(void **state)
{
    (void)state;
    enum { SIZE = FUNCTION_PART_BYTES + 1000 };
    static uint8_t archive[SIZE], first[FUNCTION_PART_MAX], last[FUNCTION_PART_MAX];
    uint8_t hash[FUNCTION_HASH], other[FUNCTION_HASH] = {0};
    struct function_archive a;
    Sluice__FunctionCode code = SLUICE__FUNCTION_CODE__INIT;
    memset(archive, 'a', SIZE);
    archive[SIZE - 1] = 'z';
    function_hash(archive, SIZE, hash);
    code.sha256 = (ProtobufCBinaryData){sizeof hash, hash};
    code.size = SIZE;
    size_t n = function_part_write(archive, SIZE, 0, first);
    size_t rest = function_part_write(archive, SIZE, FUNCTION_PART_BYTES, last);
    assert_int_equal(n, FUNCTION_PART_MAX);
    assert_int_equal(rest, FUNCTION_PART_HEAD + 1000);
    assert_int_equal(function_part_write(archive, SIZE, 2 * FUNCTION_PART_BYTES, first), 0);

    assert_true(function_archive_init(&a, &code));
    assert_false(function_archive_add(&a, hash, sizeof hash, last, rest));
    assert_false(function_archive_add(&a, other, sizeof other, first, n));
    assert_false(function_archive_add(&a, hash, sizeof hash, last, rest));
    assert_true(function_archive_add(&a, hash, sizeof hash, first, n));
    assert_memory_equal(a.data, archive, SIZE);
    function_archive_deinit(&a);

    assert_true(function_archive_init(&a, &code));
    first[100] ^= 1;
    assert_false(function_archive_add(&a, hash, sizeof hash, first, n));
    assert_false(function_archive_add(&a, hash, sizeof hash, last, rest));
    first[100] ^= 1;
    assert_false(function_archive_add(&a, hash, sizeof hash, first, n));
    assert_true(function_archive_add(&a, hash, sizeof hash, last, rest));
    function_archive_deinit(&a);

    code.size = FUNCTION_ARCHIVE_MAX + 1;
    assert_false(function_archive_init(&a, &code));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(functions, setup),
        cmocka_unit_test_setup(environments, setup),
        cmocka_unit_test_setup(mappings, setup),
        cmocka_unit_test(records),
        cmocka_unit_test(archives),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
