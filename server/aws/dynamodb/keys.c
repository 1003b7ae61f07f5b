/* keys.c: see keys.h. */
#include "server/aws/dynamodb/keys.h"

#include <string.h>

#include "proto/base.h"

enum { KEY_CONSTANT_MAX = 4096 }; /* more than the longest key in base64 */

size_t dynamodb_find(const json_t *list, const char *member, const char *value)
{
    size_t i = 0;
    while (i < json_array_size(list) &&
           strcmp(dynamodb_string(json_array_get(list, i), member), value) != 0) {
        i++;
    }
    return i;
}

json_t *definition_index(const json_t *definition, size_t i)
{
    const json_t *global = json_object_get(definition, "GlobalSecondaryIndexes");
    const json_t *local = json_object_get(definition, "LocalSecondaryIndexes");
    size_t n = json_array_size(global);
    return i < n ? json_array_get(global, i) : json_array_get(local, i - n);
}

json_t *definition_index_named(const json_t *definition, const char *name)
{
    for (size_t i = 0;; i++) {
        json_t *index = definition_index(definition, i);
        if (index == NULL || strcmp(dynamodb_string(index, "IndexName"), name) == 0) {
            return index;
        }
    }
}

struct key_schema key_schema_of(const json_t *definition, const json_t *index)
{
    const json_t *parts = json_object_get(index != NULL ? index : definition, "KeySchema");
    const json_t *attributes = json_object_get(definition, "AttributeDefinitions");
    struct key_schema s = {.n = json_array_size(parts) > 1 ? KEY_PARTS_MAX : 1};
    for (size_t i = 0; i < s.n; i++) {
        s.names[i] = dynamodb_string(json_array_get(parts, i), "AttributeName");
        size_t at = dynamodb_find(attributes, "AttributeName", s.names[i]);
        s.types[i] = dynamodb_string(json_array_get(attributes, at), "AttributeType");
        /* Earlier versions lost attribute definitions in UpdateTable. */
        if (!dynamodb_word_in(s.types[i], "S N B")) {
            s.types[i] = index != NULL ? "S N B" : "S";
        }
    }
    return s;
}

static bool check_part(const struct key_schema *s, size_t i, const json_t *value, char err[ERR_MAX])
{
    if (value == NULL) {
        return err_fail(err, INVALID_PARAMETER "Missing the key %s in the item", s->names[i]);
    }
    if (!attribute_is(value, s->types[i])) {
        return err_fail(err, INVALID_PARAMETER "Type mismatch for key %s expected: %s actual: %s",
                        s->names[i], s->types[i], attribute_type(value));
    }
    return json_string_length(attribute_content(value)) > 0 ||
           err_fail(err, INVALID_PARAMETER "The key attribute %s cannot be empty", s->names[i]);
}

bool key_check(const struct key_schema *s, const json_t *item, char err[ERR_MAX])
{
    for (size_t i = 0; i < s->n; i++) {
        if (!check_part(s, i, json_object_get(item, s->names[i]), err)) {
            return false;
        }
    }
    return true;
}

bool key_check_indexes(const json_t *definition, const json_t *item, const json_t *old,
                       char err[ERR_MAX])
{
    const json_t *index;
    for (size_t n = 0; (index = definition_index(definition, n)) != NULL; n++) {
        struct key_schema s = key_schema_of(definition, index);
        for (size_t i = 0; i < s.n; i++) {
            const json_t *value = json_object_get(item, s.names[i]);
            if (value != NULL && !json_equal(value, json_object_get(old, s.names[i])) &&
                !check_part(&s, i, value, err)) {
                err_append(err, " IndexName: %s", dynamodb_string(index, "IndexName"));
                return false;
            }
        }
    }
    return true;
}

void key_copy(const struct key_schema *s, const json_t *item, json_t *to)
{
    for (size_t i = 0; i < s->n; i++) {
        json_object_set(to, s->names[i], json_object_get(item, s->names[i]));
    }
}

void key_encode_part(const json_t *value, bool delimited, struct strbuf *out)
{
    if (!delimited) {
        attribute_bytes(value, out);
        return;
    }
    struct strbuf bytes = {0};
    attribute_bytes(value, &bytes);
    for (size_t i = 0; i < bytes.len; i++) {
        strbuf_putc(out, bytes.data[i]);
        if (bytes.data[i] == '\0') {
            strbuf_putc(out, '\xff');
        }
    }
    strbuf_add(out, "\0\1", 2);
    strbuf_free(&bytes);
}

void key_encode(const struct key_schema *s, const json_t *item, bool delimited, struct strbuf *out)
{
    for (size_t i = 0; i < s->n; i++) {
        key_encode_part(json_object_get(item, s->names[i]), delimited || i + 1 < s->n, out);
    }
}

/* ---- key conditions ---- */

/* Returns the position of a comparison's path. "value < path" is as valid as "path > value". */
static size_t path_position(const struct dynamodb_expression *e)
{
    return e->kind <= EXPRESSION_GE && e->args[0]->kind == EXPRESSION_VALUE;
}

/* Checks a comparison of a key attribute with constants, and stores it in `terms`. */
static bool add_key_term(const struct key_schema *s, const struct dynamodb_expression *e,
                         const struct dynamodb_expression *terms[KEY_PARTS_MAX], char err[ERR_MAX])
{
    if (e->kind < EXPRESSION_EQ || e->kind > EXPRESSION_BEGINS_WITH) {
        return err_fail(err, "Invalid operator used in KeyConditionExpression");
    }
    const struct dynamodb_expression *path = e->args[path_position(e)];
    if (path->kind != EXPRESSION_PATH || json_array_size(path->json) != 1) {
        return err_fail(err, "A key condition must name a top-level attribute");
    }
    const char *name = json_string_value(json_array_get(path->json, 0));
    size_t part = strcmp(name, s->names[0]) == 0 ? 0 : s->n - 1;
    if (strcmp(name, s->names[part]) != 0) {
        return err_fail(err, "Query key condition not supported: %s is not a key", name);
    }
    if (terms[part] != NULL) {
        return err_fail(err, "KeyConditionExpressions must only contain one condition per key");
    }
    for (size_t i = 0; i < e->n_args; i++) {
        if (json_string_length(attribute_content(e->args[i]->json)) > KEY_CONSTANT_MAX) {
            return err_fail(err, INVALID_PARAMETER "A value is too long for the key %s", name);
        }
        if (e->args[i] != path && !attribute_is(e->args[i]->json, s->types[part])) {
            return err_fail(err, INVALID_PARAMETER
                            "Condition parameter type does not match schema type");
        }
    }
    terms[part] = e;
    return true;
}

const json_t *key_condition_partition(const struct key_schema *s,
                                      const struct dynamodb_expression *condition,
                                      char err[ERR_MAX])
{
    const struct dynamodb_expression *terms[KEY_PARTS_MAX] = {NULL};
    bool several = condition->kind == EXPRESSION_AND;
    for (size_t i = 0; i < (several ? condition->n_args : 1); i++) {
        if (!add_key_term(s, several ? condition->args[i] : condition, terms, err)) {
            return NULL;
        }
    }
    if (terms[0] == NULL || terms[0]->kind != EXPRESSION_EQ) {
        err_set(err, "Query condition missed key schema element: %s needs an equality condition",
                s->names[0]);
        return NULL;
    }
    return terms[0]->args[1 - path_position(terms[0])]->json;
}
