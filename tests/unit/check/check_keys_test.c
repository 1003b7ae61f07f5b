/* Keys and what is sealed by them (25): a change holds for everybody within two seconds, or five after a fault; nothing else excuses a refusal, or a use. */
#include "tests/check/check.h"

#include "proto/base.h"
#include "proto/error.h"

#include <setjmp.h>
#include <stdarg.h>
#include <cmocka.h>

#define SECOND 1000000000ull

static struct history h;

/* In seconds. */
static void change(uint64_t at, enum check_key_call call, enum check_result result)
{
    history_key(&h, &(struct check_key){.stream = history_stream(&h, "s"), .start = at * SECOND, .end = at * SECOND + SECOND / 10, .result = result, .call = call});
}

static void use(double at, int code)
{
    uint64_t start = (uint64_t)(at * 1e9);
    history_key_use(&h, &(struct check_key_use){.stream = history_stream(&h, "s"), .start = start, .end = start + SECOND / 100, .put_at = start, .code = code});
}

static void get(double at, double put_at)
{
    uint64_t start = (uint64_t)(at * 1e9);
    history_key_use(&h, &(struct check_key_use){.stream = history_stream(&h, "s"), .start = start, .end = start + SECOND / 100, .put_at = (uint64_t)(put_at * 1e9), .get = true});
}

static size_t judged(void)
{
    static struct check_summary s;
    check(&h, &s, NULL);
    assert_int_equal(s.anomalies, s.by_kind[25]);
    history_deinit(&h);
    return s.anomalies;
}

static void begin(void)
{
    history_init(&h);
    history_stream(&h, "other");
    change(10, CHECK_KEY_ENCRYPT, CHECK_OK);
}

static void test_a_life(void **state)
{
    (void)state;
    begin();
    change(20, CHECK_KEY_DISABLE, CHECK_OK);
    change(30, CHECK_KEY_ENABLE, CHECK_OK);
    change(40, CHECK_KEY_DELETE, CHECK_OK);
    change(50, CHECK_KEY_KEEP, CHECK_OK);
    change(60, CHECK_KEY_ENABLE, CHECK_OK);
    change(65, CHECK_KEY_ROTATE, CHECK_OK);
    change(70, CHECK_KEY_DESTROY, CHECK_OK);
    const struct { double at; int code; } right[] = {{11, 0}, {19, 0}, {21, 0}, {21, SLUICE_E_KEY_DISABLED}, {29, SLUICE_E_KEY_DISABLED}, {31, SLUICE_E_KEY_DISABLED}, {31, 0}, {39, 0},
                                                     {45, SLUICE_E_KEY_STATE}, {55, SLUICE_E_KEY_DISABLED}, {66, 0}, {75, SLUICE_E_KEY_STATE}, {900, SLUICE_E_KEY_NOT_FOUND}};
    for (size_t i = 0; i < ARRAY_LEN(right); i++) {
        use(right[i].at, right[i].code);
    }
    assert_int_equal(judged(), 0);
}

/* Each of these alone is found. */
static void test_wrong_answers(void **state)
{
    (void)state;
    const struct { double at; int code; } wrong[] = {
        {5, SLUICE_E_KEY_DISABLED},  {19, SLUICE_E_KEY_DISABLED}, {19, SLUICE_E_KEY_UNAVAILABLE}, {23, 0},                   {23, SLUICE_E_KEY_STATE}, {33, SLUICE_E_KEY_DISABLED},
        {45, SLUICE_E_KEY_DISABLED}, {45, 0},                     {15, SLUICE_E_CORRUPT},         {25, SLUICE_E_CORRUPT}};
    for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
        begin();
        change(20, CHECK_KEY_DISABLE, CHECK_OK);
        change(30, CHECK_KEY_ENABLE, CHECK_OK);
        change(40, CHECK_KEY_DESTROY, CHECK_OK);
        use(wrong[i].at, wrong[i].code);
        assert_int_equal(judged(), 1);
    }
}

static void test_faults_and_unknown_outcomes(void **state)
{
    (void)state;
    struct check_fault f = {.start = 21 * SECOND, .end = 26 * SECOND};
    begin();
    change(20, CHECK_KEY_DISABLE, CHECK_OK);
    history_fault(&h, &f);
    use(30, 0);                         /* a node that was cut off until 26 */
    use(15, SLUICE_E_KEY_DISABLED);     /* wrong whatever comes later */
    use(32, 0);                         /* wrong: too late */
    assert_int_equal(judged(), 2);
    begin();
    change(20, CHECK_KEY_DISABLE, CHECK_INFO); /* perhaps it never was */
    change(22, CHECK_KEY_DESTROY, CHECK_FAIL);
    use(40, 0);
    use(40, SLUICE_E_KEY_DISABLED);
    use(40, SLUICE_E_KEY_NOT_FOUND);    /* wrong */
    assert_int_equal(judged(), 1);
}

/* What was put before the stream got its key is sealed by another one. */
static void test_older_records(void **state)
{
    (void)state;
    begin();
    change(20, CHECK_KEY_DESTROY, CHECK_OK);
    get(30, 9);
    get(30, 11);
    assert_int_equal(judged(), 0);
    begin();
    change(20, CHECK_KEY_DESTROY, CHECK_OK);
    get(30, 13);
    assert_int_equal(judged(), 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_life),
        cmocka_unit_test(test_wrong_answers),
        cmocka_unit_test(test_faults_and_unknown_outcomes),
        cmocka_unit_test(test_older_records),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
