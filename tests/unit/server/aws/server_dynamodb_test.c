/* Tests the DynamoDB conditions, updates and attribute values that the KCL uses, including invalid
 * ones. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "proto/util/err.h"
#include "server/aws/dynamodb/attributes.h"
#include "server/aws/dynamodb/expression.h"

static json_t *json(const char *text)
{
    json_t *v = json_loads(text, JSON_DECODE_ANY, NULL);
    assert_non_null(v);
    return v;
}

static const char item_text[] =
    "{\"k\":{\"S\":\"a\"},\"n\":{\"N\":\"5\"},\"set\":{\"SS\":[\"x\",\"y\"]}}";
static const char names_text[] = "{\"#k\":\"k\",\"#none\":\"none\"}";
static const char values_text[] =
    "{\":a\":{\"S\":\"a\"},\":b\":{\"S\":\"b\"},\":5\":{\"N\":\"5.0\"},\":10\":{\"N\":\"10\"},\":"
    "yx\":{\"SS\":[\"y\",\"x\"]},\":bad\":{\"N\":\"x\"}}";

static int holds(const char *text)
{
    char err[ERR_MAX];
    json_t *item = json(item_text), *names = json(names_text), *values = json(values_text);
    const struct expression_placeholders w = {names, values};
    int r = expression_holds(text, &w, item, err);
    json_decref(item);
    json_decref(names);
    json_decref(values);
    return r;
}

static void conditions(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        int holds;
    } cases[] = {
        {"#k = :a", 1},
        {"k = :b", 0},
        {"k <> :b", 1},
        {"n = :5", 1},
        {"n < :10", 1},
        {"n <= :5", 1},
        {"n > :5", 0},
        {"n >= :10", 0},
        {"set = :yx", 1},
        {"attribute_exists(k)", 1},
        {"attribute_not_exists(#none)", 1},
        {"attribute_exists (#k) AND n = :10", 0},
        {"n = :10 OR k = :a AND n = :5", 1},
        {"(n = :10 OR k = :a) AND n = :10", 0},
        {"NOT n = :10", 1},
        {"not (k = :a)", 0},
        {"none = :a", 0},
        {"none <> :a", 1},
        {"k < :10", 0},
        {"", -1},
        {"k", -1},
        {"k =", -1},
        {"k = :none", -1},
        {"#x = :a", -1},
        {"(k = :a", -1},
        {"k = :a)", -1},
        {"k = :a k = :a", -1},
        {"attribute_exists(", -1},
        {"k.b = :a", -1},
        {"n = :bad", -1},
        {"size(k) = :5", -1},
        {"k = :a AND", -1},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        if (holds(cases[i].text) != cases[i].holds) {
            fail_msg("%s", cases[i].text);
        }
    }
    char deep[200];
    memset(deep, '(', sizeof deep);
    deep[sizeof deep - 1] = '\0';
    assert_int_equal(holds(deep), -1);
}

/* Applies an update (legacy AttributeUpdates if `old`) and checks that the item equals `wanted`.
 * NULL means that the update must be rejected. */
static void expect_update(bool old, const char *update, const char *wanted)
{
    char err[ERR_MAX];
    json_t *item = json(item_text), *names = json(names_text), *values = json(values_text),
           *older = old ? json(update) : NULL;
    const struct expression_placeholders w = {names, values};
    int r = old ? updates_apply(older, item, err) : expression_update(update, &w, item, err);
    assert_int_equal(r, wanted != NULL ? 0 : -1);
    if (wanted != NULL) {
        json_t *v = json(wanted);
        if (!json_equal(item, v)) {
            fail_msg("%s: %s", update, json_dumps(item, JSON_COMPACT));
        }
        json_decref(v);
    }
    json_decref(item);
    json_decref(names);
    json_decref(values);
    json_decref(older);
}

static void updates(void **state)
{
    (void)state;
    expect_update(false, "SET #none = :b, n = :10 REMOVE set",
                  "{\"k\":{\"S\":\"a\"},\"n\":{\"N\":\"10\"},\"none\":{\"S\":\"b\"}}");
    expect_update(false, "ADD n :10 REMOVE set, none SET k = n",
                  "{\"k\":{\"N\":\"5\"},\"n\":{\"N\":\"15\"}}");
    expect_update(false, "SET k = none", NULL);
    expect_update(false, "SET k :a", NULL);
    expect_update(false, "ADD k :10", NULL);
    expect_update(false, "DROP k", NULL);
    expect_update(
        true,
        "{\"set\":{\"Action\":\"DELETE\"},\"n\":{\"Action\":\"ADD\",\"Value\":{\"N\":\"-6\"}},"
        "\"k\":{\"Value\":{\"S\":\"b\"}}}",
        "{\"k\":{\"S\":\"b\"},\"n\":{\"N\":\"-1\"}}");
    expect_update(true, "{\"k\":{\"Action\":\"PUT\"}}", NULL);
    expect_update(true, "{\"set\":{\"Action\":\"DELETE\",\"Value\":{\"SS\":[\"x\"]}}}", NULL);
}

static void expected(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        int holds;
    } cases[] = {
        {"{}", 1},
        {"{\"k\":{\"Exists\":true,\"Value\":{\"S\":\"a\"}},\"none\":{\"Exists\":false}}", 1},
        {"{\"k\":{\"Exists\":false}}", 0},
        {"{\"none\":{\"Value\":{\"S\":\"a\"}}}", 0},
        {"{\"k\":{\"ComparisonOperator\":\"NE\",\"AttributeValueList\":[{\"S\":\"b\"}]}}", 1},
        {"{\"k\":{\"ComparisonOperator\":\"NE\",\"Value\":{\"S\":\"a\"}}}", 0},
        {"{\"k\":{\"ComparisonOperator\":\"NOT_NULL\"}}", 1},
        {"{\"k\":{\"ComparisonOperator\":\"NULL\"}}", 0},
        {"{\"k\":{\"Exists\":true}}", -1},
        {"{\"k\":{\"Exists\":false,\"Value\":{\"S\":\"a\"}}}", -1},
        {"{\"k\":{\"ComparisonOperator\":\"BETWEEN\",\"Value\":{\"S\":\"a\"}}}", -1},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char err[ERR_MAX];
        json_t *e = json(cases[i].text), *item = json(item_text);
        if (expected_holds(e, item, err) != cases[i].holds) {
            fail_msg("%s", cases[i].text);
        }
        json_decref(e);
        json_decref(item);
    }
}

static bool number_is(const char *a, const char *b, int wanted)
{
    json_t *x = json_pack("{s:s}", "N", a), *y = json_pack("{s:s}", "N", b);
    int order;
    bool ok =
        attribute_order(x, y, &order) && order == wanted && attribute_equal(x, y) == (wanted == 0);
    json_decref(x);
    json_decref(y);
    return ok;
}

static void numbers(void **state)
{
    (void)state;
    assert_true(number_is("1", "1.0", 0) && number_is("-0", "0", 0) && number_is("1e2", "100", 0) &&
                number_is("0.05", "5E-2", 0) && number_is("007", "7", 0));
    assert_true(number_is("9", "10", -1) && number_is("-9", "-10", 1) && number_is("-1", "1", -1) &&
                number_is("0.5", "0.49", 1) && number_is("0", "-3", 1) &&
                number_is("13.648848", "13.65", -1));
    static const char *const bad[] = {"{\"N\":\"\"}",
                                      "{\"N\":\"1.\u0661\"}",
                                      "{\"N\":\"1e\"}",
                                      "{\"N\":\"0x1\"}",
                                      "{\"N\":\"1e999\"}",
                                      "{\"N\":5}",
                                      "{\"S\":5}",
                                      "{\"SS\":[]}",
                                      "{\"NS\":[\"x\"]}",
                                      "{}",
                                      "{\"S\":\"a\",\"N\":\"1\"}",
                                      "{\"X\":\"a\"}",
                                      "{\"M\":{\"a\":{}}}",
                                      "{\"L\":[{\"N\":\"x\"}]}",
                                      "5"};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        json_t *v = json(bad[i]);
        if (attribute_ok(v)) {
            fail_msg("%s", bad[i]);
        }
        json_decref(v);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(conditions), cmocka_unit_test(updates),
                                       cmocka_unit_test(expected), cmocka_unit_test(numbers)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
