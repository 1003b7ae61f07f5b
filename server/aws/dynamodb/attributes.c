/* attributes.c: see attributes.h. */
#include "server/aws/dynamodb/attributes.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { DEPTH_MAX = 32, DIGITS_MAX = 38, EXPONENT_MAX = 130 };

/* ---- numbers ---- */

/* A decimal number with the value 0.DIGITS * 10^exponent. Zero has no digits. */
struct dynamodb_number {
    bool negative;
    char digits[DIGITS_MAX + 1];
    int n, exponent;
};

static const char *parse_digits(const char *p, struct dynamodb_number *x, bool fraction)
{
    for (; *p >= '0' && *p <= '9'; p++) {
        if (x->n == 0 && *p == '0') {
            x->exponent -= fraction;
            continue;
        }
        if (x->n == DIGITS_MAX && *p != '0') {
            return NULL;
        }
        if (x->n < DIGITS_MAX) {
            x->digits[x->n++] = *p;
        }
        x->exponent += !fraction;
    }
    return p;
}

static bool parse_number(const char *text, struct dynamodb_number *x)
{
    *x = (struct dynamodb_number){.negative = text[0] == '-'};
    const char *p = text + (text[0] == '-' || text[0] == '+'), *begin = p;
    p = parse_digits(p, x, false);
    size_t seen = p != NULL ? (size_t)(p - begin) : 0;
    if (p != NULL && *p == '.') {
        begin = ++p;
        p = parse_digits(p, x, true);
        seen += p != NULL ? (size_t)(p - begin) : 0;
    }
    if (p == NULL || seen == 0) {
        return false;
    }
    if (*p == 'e' || *p == 'E') {
        char *end;
        long e = strtol(p + 1, &end, 10);
        if (end == p + 1 || e > EXPONENT_MAX || e < -EXPONENT_MAX) {
            return false;
        }
        x->exponent += (int)e;
        p = end;
    }
    while (x->n > 0 && x->digits[x->n - 1] == '0') {
        x->n--;
    }
    x->digits[x->n] = '\0';
    x->exponent = x->n > 0 ? x->exponent : 0;
    x->negative = x->negative && x->n > 0;
    return *p == '\0' && x->exponent <= EXPONENT_MAX && x->exponent >= -EXPONENT_MAX;
}

static int compare_numbers(const char *a, const char *b)
{
    struct dynamodb_number x, y;
    if (!parse_number(a, &x) || !parse_number(b, &y)) {
        return strcmp(a, b);
    }
    int sign = x.negative ? -1 : 1;
    if (x.negative != y.negative) {
        return sign;
    }
    if (x.n == 0 || y.n == 0) {
        return sign * ((x.n > 0) - (y.n > 0));
    }
    int order = x.exponent != y.exponent ? (x.exponent > y.exponent) - (x.exponent < y.exponent)
                                         : strcmp(x.digits, y.digits);
    return sign * ((order > 0) - (order < 0));
}

json_t *attribute_sum(const json_t *a, const json_t *b)
{
    const json_t *zero = json_object_get(a, "N"), *more = json_object_get(b, "N");
    const char *texts[] = {a == NULL ? "0" : json_string_value(zero), json_string_value(more)};
    long long sum = 0;
    for (int i = 0; i < 2; i++) {
        char *end;
        long long v = texts[i] != NULL ? strtoll(texts[i], &end, 10) : 0;
        if (texts[i] == NULL || *end != '\0' || v > 999999999999999999 || v < -999999999999999999) {
            return NULL;
        }
        sum += v;
    }
    char text[32];
    snprintf(text, sizeof text, "%lld", sum);
    return json_pack("{s:s}", "N", text);
}

/* ---- types ---- */

static const char *type_of(const json_t *value)
{
    void *first = json_object_iter((json_t *)(uintptr_t)value);
    return json_object_size(value) == 1 ? json_object_iter_key(first) : "";
}

static bool set_ok(const json_t *list, bool numbers)
{
    struct dynamodb_number x;
    size_t n = json_array_size(list);
    for (size_t i = 0; i < n; i++) {
        const char *text = json_string_value(json_array_get(list, i));
        if (text == NULL || (numbers && !parse_number(text, &x))) {
            return false;
        }
    }
    return n > 0;
}

static bool value_ok(const json_t *value, unsigned depth);

static bool members_ok(const json_t *object, unsigned depth)
{
    const char *key;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)object, key, value)
    {
        if (!value_ok(value, depth)) {
            return false;
        }
    }
    return json_is_object(object);
}

static bool value_ok(const json_t *value, unsigned depth)
{
    const char *type = type_of(value);
    const json_t *v = json_object_get(value, type);
    struct dynamodb_number x;
    if (depth == DEPTH_MAX) {
        return false;
    }
    if (strcmp(type, "S") == 0 || strcmp(type, "B") == 0) {
        return json_is_string(v);
    }
    if (strcmp(type, "N") == 0) {
        return json_is_string(v) && parse_number(json_string_value(v), &x);
    }
    if (strcmp(type, "BOOL") == 0 || strcmp(type, "NULL") == 0) {
        return json_is_boolean(v);
    }
    if (strcmp(type, "SS") == 0 || strcmp(type, "BS") == 0 || strcmp(type, "NS") == 0) {
        return set_ok(v, type[0] == 'N');
    }
    if (strcmp(type, "M") == 0) {
        return members_ok(v, depth + 1);
    }
    for (size_t i = 0; i < json_array_size(v); i++) {
        if (!value_ok(json_array_get(v, i), depth + 1)) {
            return false;
        }
    }
    return strcmp(type, "L") == 0 && json_is_array(v);
}

bool attribute_ok(const json_t *value)
{
    return value_ok(value, 0);
}
bool attributes_ok(const json_t *item)
{
    return members_ok(item, 0);
}

/* ---- comparing ---- */

static bool set_contains(const json_t *list, const char *text, bool numbers)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *t = json_string_value(json_array_get(list, i));
        if ((numbers ? compare_numbers(t, text) : strcmp(t, text)) == 0) {
            return true;
        }
    }
    return false;
}

static bool same_set(const json_t *a, const json_t *b, bool numbers)
{
    for (size_t i = 0; i < json_array_size(a); i++) {
        if (!set_contains(b, json_string_value(json_array_get(a, i)), numbers)) {
            return false;
        }
    }
    return json_array_size(a) == json_array_size(b);
}

bool attribute_equal(const json_t *a, const json_t *b)
{
    if (a == NULL || b == NULL || strcmp(type_of(a), type_of(b)) != 0) {
        return false;
    }
    const char *type = type_of(a);
    const json_t *x = json_object_get(a, type), *y = json_object_get(b, type);
    if (strcmp(type, "N") == 0) {
        return compare_numbers(json_string_value(x), json_string_value(y)) == 0;
    }
    bool set = strlen(type) == 2 && type[1] == 'S';
    return set ? same_set(x, y, type[0] == 'N') : json_equal(x, y);
}

bool attribute_order(const json_t *a, const json_t *b, int *order)
{
    const char *type = a != NULL && b != NULL ? type_of(a) : "";
    const char *x = json_string_value(json_object_get(a, type)),
               *y = json_string_value(json_object_get(b, type));
    if (x == NULL || y == NULL) {
        return false;
    }
    *order = strcmp(type, "N") == 0 ? compare_numbers(x, y) : strcmp(x, y);
    return strcmp(type, "B") != 0;
}
