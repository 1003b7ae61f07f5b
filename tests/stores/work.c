/* Tests the validation of continuous queries that a worker performs for a node. It returns the
 * query's plan or its error, and cannot read local files. SLUICE_DUCKDB names the DuckDB
 * library. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <jansson.h>

#include "client/worker/work_impl.h"
#include "proto/error.h"
#include "proto/util/err.h"

#define TEXT(t) ((char *)(uintptr_t)(t))

struct query_check_result {
    int code;
    char err[ERR_MAX];
    json_t *plan;
};

static struct query_check_result check_query(const char *text)
{
    Sluice__QueryColumn region = SLUICE__QUERY_COLUMN__INIT;
    Sluice__QueryInput input = SLUICE__QUERY_INPUT__INIT;
    Sluice__Query query = SLUICE__QUERY__INIT;
    region.name = TEXT("region");
    region.type = TEXT("VARCHAR");
    input.stream = input.name = TEXT("orders");
    input.n_columns = 1;
    input.columns = &(Sluice__QueryColumn *){&region};
    query.text = TEXT(text);
    query.n_inputs = 1;
    query.inputs = &(Sluice__QueryInput *){&input};
    uint8_t packed[4096];
    static struct worker_settings settings;
    static atomic_bool cut;
    struct worker worker = {.settings = &settings};
    Sluice__Work m = SLUICE__WORK__INIT;
    m.check = true;
    m.deadline_ms = 60000;
    struct work_task t = {.worker = &worker, .cut = &cut, .m = &m, .payload = packed};
    t.len = sluice__query__pack(&query, packed);
    sluice__work_done__init(&t.done);
    work_check_run(&t);
    struct query_check_result c = {.code = t.done.code};
    err_set(c.err, "%s", t.err);
    c.plan = t.done.code == 0 ? json_loadb(t.reply_payload, t.reply_payload_len, 0, NULL) : NULL;
    free(t.output);
    return c;
}

static void what_a_query_needs(void **state)
{
    (void)state;
    struct query_check_result c =
        check_query("INSERT INTO counts SELECT region, count(*) AS n FROM "
                    "tumble(orders, INTERVAL 1 MINUTE) GROUP BY region");
    assert_string_equal(c.err, "");
    assert_non_null(c.plan);
    assert_true(json_integer_value(json_object_get(c.plan, "partitions")) > 0);
    json_decref(c.plan);
}

static void what_is_wrong_with_it(void **state)
{
    (void)state;
    struct query_check_result c = check_query("INSERT INTO counts SELECT nothing FROM orders");
    assert_int_equal(c.code, SLUICE_E_INVALID);
    assert_non_null(strstr(c.err, "nothing"));
    c = check_query("INSERT INTO counts SELECT * FROM read_text('/etc/hosts')");
    assert_int_equal(c.code, SLUICE_E_INVALID);
    assert_null(strstr(c.err, "localhost"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_a_query_needs),
        cmocka_unit_test(what_is_wrong_with_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
