/* Patterns are checked when they are opened, so that matching meets only rules that it knows. */
#include "proto/filter/filter.h"

#include <ctype.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/utf8.h"
#include "proto/util/err.h"

enum { DEPTH_MAX = 20 }; /* of fields in fields */

struct filter {
    size_t n;
    json_t *patterns[FILTER_PATTERNS_MAX];
    bool data; /* one of them asks for the data */
};

/* ---- texts ------------------------------------------------------------------------------------- */

static bool is_wildcard(const char *p)
{
    return *p == '*';
}

/* '*' is any text; a backslash takes the next character as it is. Goes back to the last '*' only, so the
 * time is bounded by the product of both lengths. */
static bool wildcard_fits(const char *p, const char *text, size_t len)
{
    const char *end = text + len, *star = NULL, *from = NULL;
    while (text < end) {
        const char *literal = *p == '\\' ? p + 1 : p;
        if (is_wildcard(p)) {
            star = ++p;
            from = text;
        } else if (*literal != '\0' && *literal == *text) {
            p = literal + 1;
            text++;
        } else if (star != NULL) {
            p = star;
            text = ++from;
        } else {
            return false;
        }
    }
    while (is_wildcard(p)) {
        p++;
    }
    return *p == '\0';
}

static bool same_ignoring_case(const char *a, const char *b, size_t len)
{
    return strncasecmp(a, b, len) == 0;
}

static bool same_bytes(const char *a, const char *b, size_t len)
{
    return memcmp(a, b, len) == 0;
}

/* Rules about texts: {"NAME": operand}. */
static bool text_fits(const char *name, const json_t *operand, const json_t *value)
{
    if (!json_is_string(value)) {
        return false;
    }
    bool (*same)(const char *a, const char *b, size_t len) = same_bytes;
    if (json_is_object(operand)) { /* {"prefix": {"equals-ignore-case": "text"}} */
        operand = json_object_get(operand, "equals-ignore-case");
        same = same_ignoring_case;
    }
    const char *text = json_string_value(value), *wanted = json_string_value(operand);
    size_t len = json_string_length(value), n = json_string_length(operand);
    if (strcmp(name, "wildcard") == 0) {
        return wildcard_fits(wanted, text, len);
    }
    if (strcmp(name, "equals-ignore-case") == 0) {
        return len == n && same_ignoring_case(text, wanted, n);
    }
    return len >= n && same(strcmp(name, "suffix") == 0 ? text + len - n : text, wanted, n);
}

/* ---- rules --------------------------------------------------------------------------------------- */

static bool compare_fits(const char *sign, double value, double with)
{
    return strcmp(sign, "=") == 0    ? value == with
           : strcmp(sign, "<") == 0  ? value < with
           : strcmp(sign, "<=") == 0 ? value <= with
           : strcmp(sign, ">") == 0  ? value > with
                                     : value >= with;
}

static bool numeric_fits(const json_t *operand, const json_t *value)
{
    bool fits = json_is_number(value);
    for (size_t i = 0; fits && i + 1 < json_array_size(operand); i += 2) {
        fits = compare_fits(json_string_value(json_array_get(operand, i)), json_number_value(value),
                            json_number_value(json_array_get(operand, i + 1)));
    }
    return fits;
}

static bool rule_fits(const json_t *rule, const json_t *value);

static bool any_rule_fits(const json_t *rules, const json_t *value)
{
    if (!json_is_array(rules)) {
        return rule_fits(rules, value);
    }
    bool fits = false;
    for (size_t i = 0; !fits && i < json_array_size(rules); i++) {
        fits = rule_fits(json_array_get(rules, i), value);
    }
    return fits;
}

/* {"anything-but": {"prefix": ["a", "b"]}}: none of the texts. */
static bool any_text_fits(const json_t *rule, const json_t *value)
{
    const char *name = json_object_iter_key(json_object_iter((json_t *)(uintptr_t)rule));
    const json_t *operands = json_object_get(rule, name);
    if (!json_is_array(operands)) {
        return text_fits(name, operands, value);
    }
    bool fits = false;
    for (size_t i = 0; !fits && i < json_array_size(operands); i++) {
        fits = text_fits(name, json_array_get(operands, i), value);
    }
    return fits;
}

/* value: no array and no object. */
static bool rule_fits(const json_t *rule, const json_t *value)
{
    if (json_is_number(rule)) {
        return json_is_number(value) && json_number_value(rule) == json_number_value(value);
    }
    if (!json_is_object(rule)) {
        return json_equal(rule, value);
    }
    const char *name = json_object_iter_key(json_object_iter((json_t *)(uintptr_t)rule));
    const json_t *operand = json_object_get(rule, name);
    if (strcmp(name, "exists") == 0) {
        return json_is_true(operand);
    }
    if (strcmp(name, "numeric") == 0) {
        return numeric_fits(operand, value);
    }
    if (strcmp(name, "anything-but") == 0) {
        return json_is_object(operand) ? !any_text_fits(operand, value)
                                       : !any_rule_fits(operand, value);
    }
    return text_fits(name, operand, value);
}

/* Of an array each element counts. */
static bool leaf_fits(const json_t *rules, const json_t *value)
{
    if (value == NULL || json_is_object(value) ||
        (json_is_array(value) && json_array_size(value) == 0)) {
        for (size_t i = 0; i < json_array_size(rules); i++) {
            if (json_is_false(json_object_get(json_array_get(rules, i), "exists"))) {
                return true;
            }
        }
        return false;
    }
    if (!json_is_array(value)) {
        return any_rule_fits(rules, value);
    }
    bool fits = false;
    for (size_t i = 0; !fits && i < json_array_size(value); i++) {
        fits = leaf_fits(rules, json_array_get(value, i));
    }
    return fits;
}

/* ---- fields ---------------------------------------------------------------------------------------- */

static const char *const text_rules[] = {"prefix", "suffix", "equals-ignore-case", "wildcard"},
                         *const value_rules[] = {"anything-but", "numeric", "exists", "cidr"};

static bool stands_in(const char *name, const char *const *names, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(name, names[i]) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_text_rule(const char *name)
{
    return stands_in(name, text_rules, ARRAY_LEN(text_rules));
}

/* "$or" is one only with at least two patterns behind it; else it is a field like any other. */
static bool is_or(const char *name, const json_t *value)
{
    bool or = strcmp(name, "$or") == 0 && json_array_size(value) >= 2;
    for (size_t i = 0; or &&i < json_array_size(value); i++) {
        const json_t *one = json_array_get(value, i);
        const char *key = json_object_iter_key(json_object_iter((json_t *)(uintptr_t)one));
        or = key != NULL && !is_text_rule(key) &&
             !stands_in(key, value_rules, ARRAY_LEN(value_rules));
    }
    return or ;
}

static bool pattern_fits(const json_t *pattern, const json_t *event)
{
    if (json_is_array(event)) { /* of objects: one of them */
        bool fits = false;
        for (size_t i = 0; !fits && i < json_array_size(event); i++) {
            fits = pattern_fits(pattern, json_array_get(event, i));
        }
        return fits;
    }
    const char *name;
    json_t *wanted;
    json_object_foreach((json_t *)(uintptr_t)pattern, name, wanted)
    {
        bool fits = false;
        if (is_or(name, wanted)) {
            for (size_t i = 0; !fits && i < json_array_size(wanted); i++) {
                fits = pattern_fits(json_array_get(wanted, i), event);
            }
        } else {
            const json_t *value = json_object_get(event, name);
            fits = json_is_object(wanted) ? pattern_fits(wanted, value) : leaf_fits(wanted, value);
        }
        if (!fits) {
            return false;
        }
    }
    return true;
}

static json_t *event_of(const struct filter *f, const struct filter_record *r)
{
    json_t *event =
        json_pack("{s:s, s:s, s:f}", "kinesisSchemaVersion", "1.0", "sequenceNumber", r->sequence,
                  "approximateArrivalTimestamp", (double)r->time_ms / 1000);
    if (utf8_valid(r->key, r->key_len)) {
        json_object_set_new(event, "partitionKey", json_stringn(r->key, r->key_len));
    }
    if (f->data) {
        const size_t flags = JSON_DECODE_ANY | JSON_ALLOW_NUL;
        json_t *data = json_loadb(r->data, r->data_len, flags, NULL);
        if (data == NULL) { /* perhaps because of a number beyond 64 bits */
            data = json_loadb(r->data, r->data_len, flags | JSON_DECODE_INT_AS_REAL, NULL);
        }
        if (data != NULL) {
            json_object_set_new(event, "data", data);
        }
    }
    return event;
}

bool filter_fits(const struct filter *f, const struct filter_record *r)
{
    json_t *event = event_of(f, r);
    bool json = json_object_get(event, "data") != NULL, fits = false;
    for (size_t i = 0; !fits && i < f->n; i++) {
        fits = (json || json_object_get(f->patterns[i], "data") == NULL) &&
               pattern_fits(f->patterns[i], event);
    }
    json_decref(event);
    return fits;
}

/* ---- checks ------------------------------------------------------------------------------------------ */

static bool wildcard_ok(const char *p, char why[ERR_MAX])
{
    for (; *p != '\0'; p++) {
        if (p[0] == '*' && p[1] == '*') {
            return err_fail(why, "a wildcard has two '*' side by side");
        }
        if (*p == '\\' && *++p != '*' && *p != '\\') {
            return err_fail(why,
                            "in a wildcard, a backslash stands before '*' or another backslash");
        }
    }
    return true;
}

static bool text_operand_ok(const char *name, const json_t *operand, char why[ERR_MAX])
{
    bool affix = strcmp(name, "prefix") == 0 || strcmp(name, "suffix") == 0;
    if (affix && json_is_object(operand) && json_object_size(operand) == 1) {
        operand = json_object_get(operand, "equals-ignore-case");
    }
    if (!json_is_string(operand)) {
        return err_fail(why, "'%s' needs a text", name);
    }
    return strcmp(name, "wildcard") != 0 || wildcard_ok(json_string_value(operand), why);
}

static bool numeric_ok(const json_t *operand, char why[ERR_MAX])
{
    static const char *const signs[] = {"=", "<", "<=", ">", ">="};
    size_t n = json_array_size(operand);
    bool ok = n == 2 || n == 4;
    for (size_t i = 0; ok && i < n; i += 2) {
        const char *sign = json_string_value(json_array_get(operand, i));
        ok = sign != NULL && stands_in(sign, signs, ARRAY_LEN(signs)) &&
             json_is_number(json_array_get(operand, i + 1));
    }
    return ok ? true
              : err_fail(why, "'numeric' needs one or two comparisons, as [\">\", 10, \"<=\", 20]");
}

static bool is_value(const json_t *v)
{
    return v != NULL && !json_is_object(v) && !json_is_array(v);
}

static bool anything_but_ok(const json_t *operand, char why[ERR_MAX])
{
    if (json_is_object(operand)) {
        const char *name = json_object_iter_key(json_object_iter((json_t *)(uintptr_t)operand));
        if (json_object_size(operand) != 1 || !is_text_rule(name)) {
            return err_fail(why, "'anything-but' takes values, or one rule about texts");
        }
        const json_t *texts = json_object_get(operand, name);
        bool ok = !json_is_array(texts) ? text_operand_ok(name, texts, why)
                  : json_array_size(texts) > 0
                      ? true
                      : err_fail(why, "'anything-but' needs at least one value");
        for (size_t i = 0; ok && i < json_array_size(texts); i++) {
            ok = text_operand_ok(name, json_array_get(texts, i), why);
        }
        return ok;
    }
    bool ok = json_is_array(operand) ? json_array_size(operand) > 0 : is_value(operand);
    for (size_t i = 0; ok && i < json_array_size(operand); i++) {
        ok = is_value(json_array_get(operand, i));
    }
    return ok ? true : err_fail(why, "'anything-but' needs a value, or a list of values");
}

static bool rule_ok(const json_t *rule, char why[ERR_MAX])
{
    if (is_value(rule)) {
        return true;
    }
    if (json_object_size(rule) != 1) {
        return err_fail(why, "a rule is a value or an object with one key, as {\"prefix\": \"a\"}");
    }
    const char *name = json_object_iter_key(json_object_iter((json_t *)(uintptr_t)rule));
    const json_t *operand = json_object_get(rule, name);
    if (is_text_rule(name)) {
        return text_operand_ok(name, operand, why);
    }
    if (strcmp(name, "numeric") == 0) {
        return numeric_ok(operand, why);
    }
    if (strcmp(name, "anything-but") == 0) {
        return anything_but_ok(operand, why);
    }
    if (strcmp(name, "exists") == 0) {
        return json_is_boolean(operand) ? true : err_fail(why, "'exists' is true or false");
    }
    return err_fail(why, "there is no rule '%.40s'", name);
}

static bool pattern_ok(const json_t *pattern, unsigned depth, char why[ERR_MAX])
{
    if (!json_is_object(pattern) || json_object_size(pattern) == 0) {
        return err_fail(why, "a pattern is an object with at least one field");
    }
    if (depth == DEPTH_MAX) {
        return err_fail(why, "there are more than %d objects in each other", DEPTH_MAX);
    }
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)pattern, name, value)
    {
        bool ok = true, or = is_or(name, value);
        if (json_is_object(value)) {
            ok = pattern_ok(value, depth + 1, why);
        } else if (json_array_size(value) == 0) {
            return err_fail(why, "field '%.60s' needs a list of values or rules, as [\"a\"]", name);
        }
        for (size_t i = 0; ok && i < json_array_size(value); i++) {
            const json_t *one = json_array_get(value, i);
            ok = or ? pattern_ok(one, depth + 1, why) : rule_ok(one, why);
        }
        if (!ok) {
            return false;
        }
    }
    return true;
}

static bool asks_for_data(const json_t *pattern)
{
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)pattern, name, value)
    {
        bool asks = strcmp(name, "data") == 0;
        for (size_t i = 0; !asks && is_or(name, value) && i < json_array_size(value); i++) {
            asks = asks_for_data(json_array_get(value, i));
        }
        if (asks) {
            return true;
        }
    }
    return false;
}

struct filter *filter_open(char *const *patterns, size_t n, char why[ERR_MAX])
{
    if (n == 0 || n > FILTER_PATTERNS_MAX) {
        err_set(why, "a filter has 1 to %d patterns", FILTER_PATTERNS_MAX);
        return NULL;
    }
    struct filter *f = xcalloc(1, sizeof *f);
    for (size_t i = 0; i < n; i++) {
        char reason[ERR_MAX] = "it is longer than 4,096 bytes";
        json_error_t error;
        json_t *pattern = NULL;
        if (strlen(patterns[i]) <= FILTER_PATTERN_MAX) {
            pattern = json_loads(patterns[i], 0, &error);
            snprintf(reason, sizeof reason, "it is no JSON: %.160s", error.text);
        }
        if (pattern == NULL || !pattern_ok(pattern, 0, reason)) {
            err_set(why, "filter %zu: %.230s", i + 1, reason);
            json_decref(pattern);
            filter_close(f);
            return NULL;
        }
        f->patterns[f->n++] = pattern;
        f->data = f->data || asks_for_data(pattern);
    }
    return f;
}

void filter_close(struct filter *f)
{
    for (size_t i = 0; f != NULL && i < f->n; i++) {
        json_decref(f->patterns[i]);
    }
    free(f);
}
