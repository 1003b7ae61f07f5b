/* Fuzzes the DynamoDB condition and update expressions that the KCL uses. The first byte selects
 * the target. A condition must be deterministic, and an update must leave valid attribute
 * values. */
#include "fuzz.h"

#include "proto/util/err.h"
#include "server/aws/dynamodb/attributes.h"
#include "server/aws/dynamodb/expression.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    char *text = malloc(size), err[ERR_MAX];
    memcpy(text, data + 1, size - 1);
    text[size - 1] = '\0';
    json_t *item = json_loads("{\"k\":{\"S\":\"a\"},\"n\":{\"N\":\"5\"}}", 0, NULL),
           *names = json_loads("{\"#k\":\"k\"}", 0, NULL);
    json_t *values = json_loads("{\":a\":{\"S\":\"a\"},\":n\":{\"N\":\"7\"}}", 0, NULL);
    const struct expression_placeholders w = {names, values};
    if (data[0] & 1) {
        int holds = expression_holds(text, &w, item, err);
        sluice_assert(holds == expression_holds(text, &w, item, err));
    } else if (data[0] & 2) {
        json_t *any = json_loads(text, JSON_DECODE_ANY, NULL);
        sluice_assert(!attribute_ok(any) || attribute_equal(any, any));
        json_decref(any);
    } else if (expression_update(text, &w, item, err) == 0) {
        sluice_assert(attributes_ok(item));
    }
    json_decref(item);
    json_decref(names);
    json_decref(values);
    free(text);
    return 0;
}
