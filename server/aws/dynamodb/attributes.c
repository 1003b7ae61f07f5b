/* attributes.c: see attributes.h. */
#include "server/aws/dynamodb/attributes.h"

#include <stdint.h>
#include <string.h>

#include "proto/base.h"
#include "proto/base64.h"
#include "proto/util/str.h"
#include "server/aws/dynamodb/number.h"

static const char *string_or_empty(const json_t *v)
{
    const char *text = json_string_value(v);
    return text != NULL ? text : "";
}

const char *dynamodb_string(const json_t *object, const char *member)
{
    return string_or_empty(json_object_get(object, member));
}

bool dynamodb_word_in(const char *word, const char *words)
{
    while (*words != '\0') {
        size_t n = strcspn(words, " ");
        if (strncmp(word, words, n) == 0 && word[n] == '\0') {
            return true;
        }
        words += n + (words[n] == ' ');
    }
    return false;
}

const char *attribute_type(const json_t *value)
{
    void *first = json_object_iter((json_t *)(uintptr_t)value);
    return json_object_size(value) == 1 ? json_object_iter_key(first) : "";
}

bool attribute_is(const json_t *value, const char *types)
{
    return dynamodb_word_in(attribute_type(value), types);
}

json_t *attribute_content(const json_t *value)
{
    return json_object_get(value, attribute_type(value));
}

static bool same_type(const json_t *a, const json_t *b)
{
    return a != NULL && b != NULL && strcmp(attribute_type(a), attribute_type(b)) == 0;
}

static bool append_decoded(const char *base64, struct strbuf *out)
{
    size_t n = strlen(base64), decoded, bad_at;
    uint8_t *space = (uint8_t *)strbuf_reserve(out, n);
    bool ok = base64_decode(space, base64, n, &decoded, &bad_at) == BASE64_OK;
    strbuf_commit(out, ok ? decoded : 0);
    return ok;
}

/* ---- sets ---- */

/* Returns a string that is the same for equal elements. Earlier versions stored numbers as they
 * were written. */
static const char *element_identity(const json_t *set, const json_t *element,
                                    char buffer[DYNAMODB_NUMBER_SIZE])
{
    struct dynamodb_number x;
    char err[ERR_MAX];
    if (attribute_is(set, "NS") && dynamodb_number_parse(string_or_empty(element), &x, err)) {
        dynamodb_number_format(&x, buffer);
        return buffer;
    }
    return string_or_empty(element);
}

/* Returns a new object whose keys are the set's elements. */
static json_t *index_elements(const json_t *set)
{
    json_t *index = json_object(), *elements = attribute_content(set);
    char buffer[DYNAMODB_NUMBER_SIZE];
    for (size_t i = 0; i < json_array_size(elements); i++) {
        const char *key = element_identity(set, json_array_get(elements, i), buffer);
        json_object_set_new_nocheck(index, key, json_true());
    }
    return index;
}

json_t *attribute_combine_sets(const json_t *a, const json_t *b, bool subtract)
{
    json_t *all = index_elements(a), *other = index_elements(b), *result = json_array(), *unused;
    const char *element;
    json_object_update(all, other);
    json_object_foreach(all, element, unused)
    {
        if (!subtract || json_object_get(other, element) == NULL) {
            json_array_append_new(result, json_string(element));
        }
    }
    json_t *set =
        json_array_size(result) > 0 ? json_pack("{s:O}", attribute_type(b), result) : NULL;
    json_decref(all);
    json_decref(other);
    json_decref(result);
    return set;
}

/* ---- validation ---- */

static bool fail_malformed(char err[ERR_MAX])
{
    return err_fail(err, "Supplied AttributeValue is empty or malformed: it must contain exactly "
                         "one of the supported datatypes");
}

static bool normalize_scalar(char type, json_t *content, char err[ERR_MAX])
{
    if (!json_is_string(content)) {
        return fail_malformed(err);
    }
    if (type == 'B') {
        struct strbuf bytes = {0};
        bool ok = append_decoded(json_string_value(content), &bytes);
        strbuf_free(&bytes);
        return ok || err_fail(err, INVALID_PARAMETER "A binary value is not valid base64");
    }
    if (type == 'N') {
        struct dynamodb_number x;
        char text[DYNAMODB_NUMBER_SIZE];
        if (!dynamodb_number_parse(json_string_value(content), &x, err)) {
            return false;
        }
        dynamodb_number_format(&x, text);
        json_string_set_nocheck(content, text);
    }
    return true;
}

static bool normalize_set(json_t *set, char err[ERR_MAX])
{
    json_t *elements = attribute_content(set);
    size_t n = json_array_size(elements);
    if (n == 0) {
        return err_fail(err, INVALID_PARAMETER "A set may not be empty");
    }
    for (size_t i = 0; i < n; i++) {
        if (!normalize_scalar(attribute_type(set)[0], json_array_get(elements, i), err)) {
            return false;
        }
    }
    json_t *index = index_elements(set);
    bool unique = json_object_size(index) == n;
    json_decref(index);
    return unique || err_fail(err, INVALID_PARAMETER "Input collection contains duplicates");
}

unsigned attribute_depth(const json_t *value)
{
    const json_t *list = json_object_get(value, "L");
    json_t *map = json_object_get(value, "M"), *member;
    const char *name;
    uint64_t deepest = 0;
    for (size_t i = 0; i < json_array_size(list); i++) {
        deepest = max_u64(deepest, attribute_depth(json_array_get(list, i)));
    }
    json_object_foreach(map, name, member)
    {
        deepest = max_u64(deepest, attribute_depth(member));
    }
    return (unsigned)deepest + 1;
}

static bool normalize_value(json_t *value, unsigned depth, char err[ERR_MAX]);

static bool normalize_members(json_t *object, unsigned depth, char err[ERR_MAX])
{
    const char *name;
    json_t *value;
    json_object_foreach(object, name, value)
    {
        if (!normalize_value(value, depth, err)) {
            return false;
        }
    }
    return json_is_object(object) || fail_malformed(err);
}

static bool normalize_value(json_t *value, unsigned depth, char err[ERR_MAX])
{
    json_t *content = attribute_content(value);
    if (depth == ATTRIBUTE_DEPTH_MAX) {
        return err_fail(err, "Nesting Levels have exceeded supported limits");
    }
    if (attribute_is(value, "S N B")) {
        return normalize_scalar(attribute_type(value)[0], content, err);
    }
    if (attribute_is(value, "SS NS BS")) {
        return normalize_set(value, err);
    }
    if (attribute_is(value, "M")) {
        return normalize_members(content, depth + 1, err);
    }
    for (size_t i = 0; i < json_array_size(content); i++) {
        if (!normalize_value(json_array_get(content, i), depth + 1, err)) {
            return false;
        }
    }
    return (attribute_is(value, "L") && json_is_array(content)) ||
           (attribute_is(value, "BOOL") && json_is_boolean(content)) ||
           (attribute_is(value, "NULL") && json_is_true(content)) || fail_malformed(err);
}

bool attribute_normalize(json_t *value, char err[ERR_MAX])
{
    return normalize_value(value, 0, err);
}

bool attributes_normalize(json_t *item, char err[ERR_MAX])
{
    return normalize_members(item, 0, err);
}

/* ---- comparisons ---- */

bool attribute_bytes(const json_t *value, struct strbuf *out)
{
    const char *text = string_or_empty(attribute_content(value));
    struct dynamodb_number x;
    char err[ERR_MAX];
    if (attribute_is(value, "S")) {
        strbuf_puts(out, text);
        return true;
    }
    if (attribute_is(value, "N") && dynamodb_number_parse(text, &x, err)) {
        dynamodb_number_encode(&x, out);
        return true;
    }
    return attribute_is(value, "B") && append_decoded(text, out);
}

int attribute_bytes_compare(const struct strbuf *a, const struct strbuf *b)
{
    return str_compare_bytes(a->data, a->len, b->data, b->len);
}

bool attribute_order(const json_t *a, const json_t *b, int *order)
{
    if (attribute_is(a, "S") && attribute_is(b, "S")) { /* needs no copies */
        int difference = strcmp(dynamodb_string(a, "S"), dynamodb_string(b, "S"));
        *order = (difference > 0) - (difference < 0);
        return true;
    }
    struct strbuf x = {0}, y = {0};
    bool comparable = same_type(a, b) && attribute_bytes(a, &x) && attribute_bytes(b, &y);
    *order = attribute_bytes_compare(&x, &y);
    strbuf_free(&x);
    strbuf_free(&y);
    return comparable;
}

/* Compares the contents of two lists or two maps of the same size. */
static bool members_equal(json_t *x, const json_t *y)
{
    const char *name;
    json_t *value;
    for (size_t i = 0; i < json_array_size(x); i++) {
        if (!attribute_equal(json_array_get(x, i), json_array_get(y, i))) {
            return false;
        }
    }
    json_object_foreach(x, name, value)
    {
        if (!attribute_equal(value, json_object_get(y, name))) {
            return false;
        }
    }
    return true;
}

bool attribute_equal(const json_t *a, const json_t *b)
{
    json_t *x = attribute_content(a), *y = attribute_content(b);
    int order;
    if (!same_type(a, b) || json_array_size(x) != json_array_size(y) ||
        json_object_size(x) != json_object_size(y)) {
        return false;
    }
    if (attribute_is(a, "N") && attribute_order(a, b, &order)) {
        return order == 0;
    }
    if (attribute_is(a, "SS NS BS")) {
        json_t *left = index_elements(a), *right = index_elements(b);
        bool equal = json_equal(left, right);
        json_decref(left);
        json_decref(right);
        return equal;
    }
    return attribute_is(a, "L M") ? members_equal(x, y) : json_equal(x, y);
}

/* ---- functions ---- */

static bool has_substring(const json_t *value, const json_t *part, bool at_start)
{
    if (!attribute_is(value, "S B") || !same_type(value, part) ||
        json_string_length(attribute_content(part)) >
            json_string_length(attribute_content(value))) {
        return false;
    }
    struct strbuf x = {0}, y = {0};
    bool found = attribute_bytes(value, &x) && attribute_bytes(part, &y) && y.len <= x.len &&
                 (y.len == 0 || memmem(x.data, at_start ? y.len : x.len, y.data, y.len) != NULL);
    strbuf_free(&x);
    strbuf_free(&y);
    return found;
}

bool attribute_begins_with(const json_t *value, const json_t *prefix)
{
    return has_substring(value, prefix, true);
}

bool attribute_contains(const json_t *value, const json_t *part)
{
    const json_t *elements = attribute_content(value);
    bool in_list = attribute_is(value, "L");
    bool in_set = attribute_is(value, "SS NS BS") && attribute_is(part, "S N B") &&
                  attribute_type(value)[0] == attribute_type(part)[0];
    char buffers[2][DYNAMODB_NUMBER_SIZE];
    const char *wanted = element_identity(value, attribute_content(part), buffers[0]);
    for (size_t i = 0; (in_list || in_set) && i < json_array_size(elements); i++) {
        const json_t *element = json_array_get(elements, i);
        if (in_list ? attribute_equal(element, part)
                    : strcmp(element_identity(value, element, buffers[1]), wanted) == 0) {
            return true;
        }
    }
    return has_substring(value, part, false);
}

/* Returns the length of a UTF-8 string in UTF-16 code units. */
static size_t utf16_length(const char *text)
{
    size_t n = 0;
    for (const uint8_t *p = (const uint8_t *)text; *p != 0; p++) {
        n += (size_t)((*p & 0xc0) != 0x80) + (*p >= 0xf0);
    }
    return n;
}

json_t *attribute_size(const json_t *value)
{
    const json_t *content = attribute_content(value);
    size_t size = json_array_size(content) + json_object_size(content);
    if (attribute_is(value, "S")) {
        size = utf16_length(string_or_empty(content));
    } else if (attribute_is(value, "B")) {
        size = strcspn(string_or_empty(content), "=") * 3 / 4;
    } else if (!attribute_is(value, "SS NS BS L M")) {
        return NULL;
    }
    return json_pack("{s:o}", "N", json_sprintf("%zu", size));
}

json_t *attribute_sum(const json_t *a, const json_t *b, bool subtract, char err[ERR_MAX])
{
    struct dynamodb_number x, y;
    if (!dynamodb_number_parse(dynamodb_string(a, "N"), &x, err) ||
        !dynamodb_number_parse(dynamodb_string(b, "N"), &y, err)) {
        return NULL;
    }
    y.negative ^= subtract;
    if (!dynamodb_number_add(&x, &y, err)) {
        return NULL;
    }
    char text[DYNAMODB_NUMBER_SIZE];
    dynamodb_number_format(&x, text);
    return json_pack("{s:s}", "N", text);
}
