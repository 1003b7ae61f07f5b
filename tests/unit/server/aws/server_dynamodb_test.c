/* Tests DynamoDB conditions, updates, attribute values and stored formats. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "server/aws/dynamodb/definition.h"
#include "tests/unit/golden.h"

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

/* Compiles one parameter, and takes ownership of its value. */
static bool compile(struct dynamodb_expressions *all, const char *parameter, json_t *value)
{
    char err[ERR_MAX];
    json_t *values = json(values_text);
    if (!json_is_string(value) || strstr(json_string_value(value), ":bad") == NULL) {
        json_object_del(values, ":bad");
    }
    json_t *input = json_pack("{s:o, s:o, s:o}", parameter, value, "ExpressionAttributeNames",
                              json(names_text), "ExpressionAttributeValues", values);
    bool ok = expressions_compile(all, input, err);
    json_decref(input);
    return ok;
}

/* Returns 1 if the condition holds, 0 if not, and -1 if it is invalid. */
static int evaluate(const char *parameter, json_t *value)
{
    struct dynamodb_expressions all;
    json_t *item = json(item_text);
    int r = compile(&all, parameter, value) ? expression_holds(all.condition, item) : -1;
    expressions_free(&all);
    json_decref(item);
    return r;
}

static int holds(const char *text)
{
    return evaluate("ConditionExpression", json_string(text));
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
        {"k.b = :a", 0},
        {"n = :bad", -1},
        {"size(k) = :5", 0},
        {"(size(set)) < :5", 1},
        {"n BETWEEN :5 AND :10 AND k IN (:b, :a)", 1},
        {"n BETWEEN :10 AND :5", -1},
        {"begins_with(k, :a) AND NOT contains(set, :a)", 1},
        {"begins_with(k, :5)", -1},
        {"attribute_type(k, :a)", -1},
        {"attribute_exists(:a)", -1},
        {"attribute_exists(k) = :a", -1},
        {"if_not_exists(k, :a) = :a", -1},
        {"size(k)", -1},
        {"k[-1] = :a", -1},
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
    struct dynamodb_expressions all;
    bool valid = old ? compile(&all, "AttributeUpdates", json(update))
                     : compile(&all, "UpdateExpression", json_string(update));
    json_t *before = json(item_text);
    json_t *item = valid ? expression_update(all.update, before, err) : NULL;
    assert_int_equal(item != NULL, wanted != NULL);
    if (wanted != NULL) {
        json_t *v = json(wanted);
        if (!json_equal(item, v)) {
            fail_msg("%s: %s", update, json_dumps(item, JSON_COMPACT));
        }
        json_decref(v);
    }
    json_decref(item);
    json_decref(before);
    expressions_free(&all);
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
    expect_update(true, "{\"set\":{\"Action\":\"DELETE\",\"Value\":{\"SS\":[\"x\"]}}}",
                  "{\"k\":{\"S\":\"a\"},\"n\":{\"N\":\"5\"},\"set\":{\"SS\":[\"y\"]}}");
    expect_update(false, "SET n = if_not_exists(none, n) - :10 DELETE set :yx",
                  "{\"k\":{\"S\":\"a\"},\"n\":{\"N\":\"-5\"}}");
    expect_update(false, "SET none.b = :a", NULL);
    expect_update(false, "SET n = :5 REMOVE n", NULL);
    expect_update(false, "SET n = :5 SET k = :a", NULL);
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
        if (evaluate("Expected", json(cases[i].text)) != cases[i].holds) {
            fail_msg("%s", cases[i].text);
        }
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
        char err[ERR_MAX];
        if (attribute_normalize(v, err)) {
            fail_msg("%s", bad[i]);
        }
        json_decref(v);
    }
}

static void sums(void **state)
{
    (void)state;
    static const char *const cases[][3] = {
        {"0.1", "0.2", "0.3"},
        {"1e3", "-0.001", "999.999"},
        {"-7", "7.0", "0"},
        {"0.01", "-0.013", "-0.003"},
        {"99999999999999999999999999999999999999", "1", "100000000000000000000000000000000000000"},
        {"1e38", "1", ""},
        {"9e125", "1e125", ""},
        {"1.1e-130", "-1e-130", ""},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char err[ERR_MAX];
        json_t *terms = json_pack("[{s:s}, {s:s}]", "N", cases[i][0], "N", cases[i][1]);
        json_t *sum = attribute_sum(json_array_get(terms, 0), json_array_get(terms, 1), false, err);
        assert_string_equal(dynamodb_string(sum, "N"), cases[i][2]);
        json_decref(sum);
        json_decref(terms);
    }
}

static void stored_keys(void **state)
{
    (void)state;
    static const char *const items[] = {
        "{\"p\":{\"S\":\"a/b\"}}",
        "{\"p\":{\"N\":\"0\"}}",
        "{\"p\":{\"S\":\"a\"},\"s\":{\"N\":\"12.5\"}}",
        "{\"p\":{\"B\":\"AAE=\"},\"s\":{\"N\":\"-0.05\"}}",
    };
    struct strbuf keys = {0};
    for (size_t i = 0; i < sizeof items / sizeof *items; i++) {
        json_t *item = json(items[i]);
        const struct key_schema schema = {.names = {"p", "s"}, .n = json_object_size(item)};
        key_encode(&schema, item, false, &keys);
        json_decref(item);
    }
    uint8_t golden[64];
    assert_int_equal(golden_read("server_lease_table.keys", golden, sizeof golden), keys.len);
    assert_memory_equal(golden, keys.data, keys.len);
    strbuf_free(&keys);
}

static void stored_definition(void **state)
{
    (void)state;
    char err[ERR_MAX], golden[256] = "";
    golden_read("server_lease_table.definition", (uint8_t *)golden, sizeof golden - 1);
    json_t *definition = json_object(), *wanted = json(golden);
    json_t *input =
        json_pack("{s:[{s:s, s:s}], s:{s:b, s:s}, s:{s:b}}", "Tags", "Key", "a", "Value", "b",
                  "TimeToLiveSpecification", "Enabled", 1, "AttributeName", "t",
                  "PointInTimeRecoverySpecification", "PointInTimeRecoveryEnabled", 1);
    assert_true(definition_tag(definition, input, err));
    assert_false(definition_needs_upgrade(definition));
    assert_true(definition_set_ttl(definition, input, err));
    assert_true(definition_needs_upgrade(definition));
    assert_true(definition_set_recovery(definition, input, err));
    assert_true(definition_begin_deletion(definition, input, err));
    assert_true(json_equal(definition, wanted));
    json_decref(definition);
    json_decref(wanted);
    json_decref(input);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(conditions),
        cmocka_unit_test(updates),
        cmocka_unit_test(expected),
        cmocka_unit_test(numbers),
        cmocka_unit_test(sums),
        cmocka_unit_test(stored_keys),
        cmocka_unit_test(stored_definition),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
