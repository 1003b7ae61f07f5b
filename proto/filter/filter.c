/* filter.c: see filter.h. filter_open() validates the patterns, so matching never encounters an
 * unknown rule. */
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

enum { DEPTH_MAX = 20 }; /* maximum nesting depth of a pattern */

struct filter {
    size_t n;
    json_t *patterns[FILTER_PATTERNS_MAX];
    bool data; /* a pattern refers to `data`, so records must be parsed as JSON */
};

/* ---- strings ---- */

static bool is_wildcard(const char *p)
{
    return *p == '*';
}

/* Matches `text` against a wildcard pattern, in which '*' matches any string and a backslash
 * escapes the next character. Backtracks only to the last '*', so the time is at most the product
 * of both lengths. */
static bool wildcard_matches(const char *p, const char *text, size_t len)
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

/* Returns true if `value` matches the string rule {"NAME": operand}, such as prefix or wildcard. */
static bool string_rule_matches(const char *name, const json_t *operand, const json_t *value)
{
    if (!json_is_string(value)) {
        return false;
    }
    bool (*same)(const char *a, const char *b, size_t len) = same_bytes;
    if (json_is_object(operand)) { /* the nested form, {"prefix": {"equals-ignore-case": "text"}} */
        operand = json_object_get(operand, "equals-ignore-case");
        same = same_ignoring_case;
    }
    const char *text = json_string_value(value), *wanted = json_string_value(operand);
    size_t len = json_string_length(value), n = json_string_length(operand);
    if (strcmp(name, "wildcard") == 0) {
        return wildcard_matches(wanted, text, len);
    }
    if (strcmp(name, "equals-ignore-case") == 0) {
        return len == n && same_ignoring_case(text, wanted, n);
    }
    return len >= n && same(strcmp(name, "suffix") == 0 ? text + len - n : text, wanted, n);
}

/* ---- rules ---- */

static bool comparison_holds(const char *op, double value, double with)
{
    return strcmp(op, "=") == 0    ? value == with
           : strcmp(op, "<") == 0  ? value < with
           : strcmp(op, "<=") == 0 ? value <= with
           : strcmp(op, ">") == 0  ? value > with
                                   : value >= with;
}

static bool numeric_matches(const json_t *operand, const json_t *value)
{
    bool matches = json_is_number(value);
    for (size_t i = 0; matches && i + 1 < json_array_size(operand); i += 2) {
        matches = comparison_holds(json_string_value(json_array_get(operand, i)),
                                   json_number_value(value),
                                   json_number_value(json_array_get(operand, i + 1)));
    }
    return matches;
}

static bool rule_matches(const json_t *rule, const json_t *value);

static bool any_rule_matches(const json_t *rules, const json_t *value)
{
    if (!json_is_array(rules)) {
        return rule_matches(rules, value);
    }
    bool matches = false;
    for (size_t i = 0; !matches && i < json_array_size(rules); i++) {
        matches = rule_matches(json_array_get(rules, i), value);
    }
    return matches;
}

/* Returns true if `value` matches a string rule with any of its operands, as in {"prefix": ["a",
 * "b"]}. Used inside anything-but. */
static bool any_string_matches(const json_t *rule, const json_t *value)
{
    const char *name = json_object_iter_key(json_object_iter((json_t *)(uintptr_t)rule));
    const json_t *operands = json_object_get(rule, name);
    if (!json_is_array(operands)) {
        return string_rule_matches(name, operands, value);
    }
    bool matches = false;
    for (size_t i = 0; !matches && i < json_array_size(operands); i++) {
        matches = string_rule_matches(name, json_array_get(operands, i), value);
    }
    return matches;
}

/* Returns true if `value`, which must be a scalar, matches one rule. */
static bool rule_matches(const json_t *rule, const json_t *value)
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
        return numeric_matches(operand, value);
    }
    if (strcmp(name, "anything-but") == 0) {
        return json_is_object(operand) ? !any_string_matches(operand, value)
                                       : !any_rule_matches(operand, value);
    }
    return string_rule_matches(name, operand, value);
}

/* Returns true if a field's value, or any element of it if it is an array, matches one of the
 * rules. A missing value matches only {"exists": false}. */
static bool leaf_matches(const json_t *rules, const json_t *value)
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
        return any_rule_matches(rules, value);
    }
    bool matches = false;
    for (size_t i = 0; !matches && i < json_array_size(value); i++) {
        matches = leaf_matches(rules, json_array_get(value, i));
    }
    return matches;
}

/* ---- fields ---- */

static const char *const text_rules[] = {"prefix", "suffix", "equals-ignore-case", "wildcard"},
                         *const value_rules[] = {"anything-but", "numeric", "exists", "cidr"};

static bool is_one_of(const char *name, const char *const *names, size_t n)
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
    return is_one_of(name, text_rules, ARRAY_LEN(text_rules));
}

/* Returns true if a member is the $or operator, which needs an array of at least two patterns.
 * Otherwise "$or" is an ordinary field name. */
static bool is_or(const char *name, const json_t *value)
{
    bool or = strcmp(name, "$or") == 0 && json_array_size(value) >= 2;
    for (size_t i = 0; or &&i < json_array_size(value); i++) {
        const json_t *one = json_array_get(value, i);
        const char *key = json_object_iter_key(json_object_iter((json_t *)(uintptr_t)one));
        or = key != NULL && !is_text_rule(key) &&
             !is_one_of(key, value_rules, ARRAY_LEN(value_rules));
    }
    return or ;
}

static bool pattern_matches(const json_t *pattern, const json_t *event)
{
    if (json_is_array(event)) { /* an array of objects matches if any element does */
        bool matches = false;
        for (size_t i = 0; !matches && i < json_array_size(event); i++) {
            matches = pattern_matches(pattern, json_array_get(event, i));
        }
        return matches;
    }
    const char *name;
    json_t *wanted;
    json_object_foreach((json_t *)(uintptr_t)pattern, name, wanted)
    {
        bool matches = false;
        if (is_or(name, wanted)) {
            for (size_t i = 0; !matches && i < json_array_size(wanted); i++) {
                matches = pattern_matches(json_array_get(wanted, i), event);
            }
        } else {
            const json_t *value = json_object_get(event, name);
            matches = json_is_object(wanted) ? pattern_matches(wanted, value)
                                             : leaf_matches(wanted, value);
        }
        if (!matches) {
            return false;
        }
    }
    return true;
}

static json_t *build_event(const struct filter *f, const struct filter_record *r)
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
        if (data == NULL) { /* parsing may have failed on an integer that exceeds 64 bits */
            data = json_loadb(r->data, r->data_len, flags | JSON_DECODE_INT_AS_REAL, NULL);
        }
        if (data != NULL) {
            json_object_set_new(event, "data", data);
        }
    }
    return event;
}

bool filter_matches(const struct filter *f, const struct filter_record *r)
{
    json_t *event = build_event(f, r);
    bool json = json_object_get(event, "data") != NULL, matches = false;
    for (size_t i = 0; !matches && i < f->n; i++) {
        matches = (json || json_object_get(f->patterns[i], "data") == NULL) &&
                  pattern_matches(f->patterns[i], event);
    }
    json_decref(event);
    return matches;
}

/* ---- validation ---- */

static bool wildcard_ok(const char *p, char err[ERR_MAX])
{
    for (; *p != '\0'; p++) {
        if (p[0] == '*' && p[1] == '*') {
            return err_fail(err, "a wildcard has two '*' side by side");
        }
        if (*p == '\\' && *++p != '*' && *p != '\\') {
            return err_fail(err,
                            "in a wildcard, a backslash stands before '*' or another backslash");
        }
    }
    return true;
}

static bool text_operand_ok(const char *name, const json_t *operand, char err[ERR_MAX])
{
    bool affix = strcmp(name, "prefix") == 0 || strcmp(name, "suffix") == 0;
    if (affix && json_is_object(operand) && json_object_size(operand) == 1) {
        operand = json_object_get(operand, "equals-ignore-case");
    }
    if (!json_is_string(operand)) {
        return err_fail(err, "'%s' needs a text", name);
    }
    return strcmp(name, "wildcard") != 0 || wildcard_ok(json_string_value(operand), err);
}

static bool numeric_ok(const json_t *operand, char err[ERR_MAX])
{
    static const char *const operators[] = {"=", "<", "<=", ">", ">="};
    size_t n = json_array_size(operand);
    bool ok = n == 2 || n == 4;
    for (size_t i = 0; ok && i < n; i += 2) {
        const char *op = json_string_value(json_array_get(operand, i));
        ok = op != NULL && is_one_of(op, operators, ARRAY_LEN(operators)) &&
             json_is_number(json_array_get(operand, i + 1));
    }
    return ok ? true
              : err_fail(err, "'numeric' needs one or two comparisons, as [\">\", 10, \"<=\", 20]");
}

static bool is_value(const json_t *v)
{
    return v != NULL && !json_is_object(v) && !json_is_array(v);
}

static bool anything_but_ok(const json_t *operand, char err[ERR_MAX])
{
    if (json_is_object(operand)) {
        const char *name = json_object_iter_key(json_object_iter((json_t *)(uintptr_t)operand));
        if (json_object_size(operand) != 1 || !is_text_rule(name)) {
            return err_fail(err, "'anything-but' takes values, or one rule about texts");
        }
        const json_t *strings = json_object_get(operand, name);
        bool ok = !json_is_array(strings) ? text_operand_ok(name, strings, err)
                  : json_array_size(strings) > 0
                      ? true
                      : err_fail(err, "'anything-but' needs at least one value");
        for (size_t i = 0; ok && i < json_array_size(strings); i++) {
            ok = text_operand_ok(name, json_array_get(strings, i), err);
        }
        return ok;
    }
    bool ok = json_is_array(operand) ? json_array_size(operand) > 0 : is_value(operand);
    for (size_t i = 0; ok && i < json_array_size(operand); i++) {
        ok = is_value(json_array_get(operand, i));
    }
    return ok ? true : err_fail(err, "'anything-but' needs a value, or a list of values");
}

static bool rule_ok(const json_t *rule, char err[ERR_MAX])
{
    if (is_value(rule)) {
        return true;
    }
    if (json_object_size(rule) != 1) {
        return err_fail(err, "a rule is a value or an object with one key, as {\"prefix\": \"a\"}");
    }
    const char *name = json_object_iter_key(json_object_iter((json_t *)(uintptr_t)rule));
    const json_t *operand = json_object_get(rule, name);
    if (is_text_rule(name)) {
        return text_operand_ok(name, operand, err);
    }
    if (strcmp(name, "numeric") == 0) {
        return numeric_ok(operand, err);
    }
    if (strcmp(name, "anything-but") == 0) {
        return anything_but_ok(operand, err);
    }
    if (strcmp(name, "exists") == 0) {
        return json_is_boolean(operand) ? true : err_fail(err, "'exists' is true or false");
    }
    return err_fail(err, "there is no rule '%.40s'", name);
}

static bool pattern_ok(const json_t *pattern, unsigned depth, char err[ERR_MAX])
{
    if (!json_is_object(pattern) || json_object_size(pattern) == 0) {
        return err_fail(err, "a pattern is an object with at least one field");
    }
    if (depth == DEPTH_MAX) {
        return err_fail(err, "there are more than %d objects in each other", DEPTH_MAX);
    }
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)pattern, name, value)
    {
        bool ok = true, or = is_or(name, value);
        if (json_is_object(value)) {
            ok = pattern_ok(value, depth + 1, err);
        } else if (json_array_size(value) == 0) {
            return err_fail(err, "field '%.60s' needs a list of values or rules, as [\"a\"]", name);
        }
        for (size_t i = 0; ok && i < json_array_size(value); i++) {
            const json_t *one = json_array_get(value, i);
            ok = or ? pattern_ok(one, depth + 1, err) : rule_ok(one, err);
        }
        if (!ok) {
            return false;
        }
    }
    return true;
}

static bool refers_to_data(const json_t *pattern)
{
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)pattern, name, value)
    {
        bool refers = strcmp(name, "data") == 0;
        for (size_t i = 0; !refers && is_or(name, value) && i < json_array_size(value); i++) {
            refers = refers_to_data(json_array_get(value, i));
        }
        if (refers) {
            return true;
        }
    }
    return false;
}

struct filter *filter_open(char *const *patterns, size_t n, char err[ERR_MAX])
{
    if (n == 0 || n > FILTER_PATTERNS_MAX) {
        err_set(err, "a filter has 1 to %d patterns", FILTER_PATTERNS_MAX);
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
            err_set(err, "filter %zu: %.230s", i + 1, reason);
            json_decref(pattern);
            filter_close(f);
            return NULL;
        }
        f->patterns[f->n++] = pattern;
        f->data = f->data || refers_to_data(pattern);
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
