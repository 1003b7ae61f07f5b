/* Fuzzes DynamoDB's expressions, attribute values and table definitions. The first byte selects a
 * parameter, or a whole request in JSON. An update must leave valid attribute values, and must not
 * change the item that it reads. */
#include "fuzz.h"

#include "server/aws/dynamodb/definition.h"

static const char *const parameters[] = {"UpdateExpression", "ConditionExpression", NULL,
                                         "ProjectionExpression"};

static void run_expressions(json_t *input, json_t *item)
{
    const struct key_schema key = {{"k", "n"}, {"S", "N"}, 2};
    struct dynamodb_expressions all;
    char err[ERR_MAX];
    if (expressions_compile(&all, input, err)) {
        json_t *before = json_deep_copy(item), *updated = expression_update(all.update, item, err);
        sluice_assert(updated == NULL || attributes_normalize(updated, err));
        sluice_assert(json_equal(before, item));
        sluice_assert(expression_holds(all.condition, item) ==
                      expression_holds(all.condition, before));
        if (all.condition != NULL) {
            key_condition_partition(&key, all.condition, err);
        }
        json_decref(expression_project(all.projection, item));
        json_decref(expression_project(all.update, updated));
        json_decref(updated);
        json_decref(before);
    }
    expressions_free(&all);
}

/* Any JSON can be stored as a definition. */
static void run_definition(json_t *input)
{
    char err[ERR_MAX];
    json_t *created = json_object(), *stored = json_deep_copy(input);
    definition_create(created, input, err);
    definition_update(stored, input, err);
    definition_tag(stored, input, err);
    key_check_indexes(stored, input, NULL, err);
    json_decref(definition_describe(stored, "name", "arn"));
    json_decref(created);
    json_decref(stored);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    const char *parameter = parameters[data[0] % ARRAY_LEN(parameters)];
    char *text = xcalloc(size, 1), err[ERR_MAX];
    memcpy(text, data + 1, size - 1);
    json_t *item = json_pack("{s:{s:s}, s:{s:s}, s:{s:[s]}, s:{s:[{s:{s:{s:s}}}]}}", "k", "S", "a",
                             "n", "N", "5", "s", "NS", "7", "l", "L", "M", "b", "B", "AAE=");
    json_t *input = json_loads(parameter == NULL ? text : "{}", 0, NULL);
    if (parameter != NULL) {
        json_object_set_new(input, parameter, json_string(text));
        json_object_set_new(input, "ExpressionAttributeNames", json_pack("{s:s}", "#k", "k"));
        json_object_set_new(input, "ExpressionAttributeValues",
                            json_pack("{s:{s:s}, s:{s:s}, s:{s:[s]}}", ":a", "S", "a", ":n", "N",
                                      "7", ":s", "NS", "7"));
    } else {
        sluice_assert(!attribute_normalize(input, err) || attribute_equal(input, input));
        run_definition(input);
    }
    run_expressions(input, item);
    json_decref(input);
    json_decref(item);
    free(text);
    return 0;
}
