/* filter_match.c: evaluates a filter pattern for one message; see filter_pattern.h. */
#include <jansson.h>
#include <math.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/logs/filter_tree.h"

enum {
    MESSAGE_COST_MAX = 64 << 20,
    STEP_COST = 16, /* of a node, or of a step of a regular expression */
    JSON_BYTE_COST = 16,
    REGEX_HEAP_KIB = 1024
};

struct pattern_text {
    const char *p;
    size_t len;
};

struct pattern_matcher {
    const struct filter_pattern *pattern;
    struct pattern_text message;
    json_t *json;
    struct pattern_text *fields;
    uint64_t cost;
    size_t regex_position;
};

/* Adds to the cost. Returns false if matching must stop. */
static bool charge_cost(struct pattern_matcher *m, size_t cost)
{
    m->cost += STEP_COST + cost;
    return m->cost <= MESSAGE_COST_MAX;
}

/* ---- values ---- */

static int on_regex_step(pcre2_callout_block *block, void *user)
{
    struct pattern_matcher *m = user;
    size_t advanced = block->current_position - min_u64(m->regex_position, block->current_position);
    m->regex_position = block->current_position;
    return charge_cost(m, advanced) ? 0 : PCRE2_ERROR_CALLOUT;
}

static bool match_regex(struct pattern_matcher *m, const pcre2_code *regex, struct pattern_text t)
{
    pcre2_match_data *data = pcre2_match_data_create(1, NULL);
    pcre2_match_context *context = pcre2_match_context_create(NULL);
    int result = PCRE2_ERROR_NOMEMORY;
    if (data != NULL && context != NULL) {
        pcre2_set_callout(context, on_regex_step, m);
        pcre2_set_heap_limit(context, REGEX_HEAP_KIB);
        result = pcre2_match(regex, (PCRE2_SPTR)t.p, t.len, 0, 0, data, context);
    }
    pcre2_match_context_free(context);
    pcre2_match_data_free(data);
    charge_cost(m, result < PCRE2_ERROR_NOMATCH ? MESSAGE_COST_MAX : 0);
    return result >= 0;
}

/* Returns true if the whole text matches `glob`, in which an asterisk stands for any bytes. */
static bool match_glob(const char *glob, struct pattern_text t)
{
    const char *end = t.p + t.len;
    size_t n = strcspn(glob, "*");
    if (n > t.len || memcmp(glob, t.p, n) != 0) {
        return false;
    }
    while (t.p != NULL && glob[n] == '*') {
        t.p += n;
        glob += n + 1;
        n = strcspn(glob, "*");
        if (glob[n] == '\0') {
            return n <= (size_t)(end - t.p) && memcmp(end - n, glob, n) == 0;
        }
        t.p = memmem(t.p, (size_t)(end - t.p), glob, n);
    }
    return t.p != NULL && n == t.len;
}

static bool test_text(struct pattern_matcher *m, const struct pattern_node *n,
                      struct pattern_text t)
{
    charge_cost(m, t.len);
    if (n->op == PATTERN_CONTAINS || n->op == PATTERN_LACKS) {
        bool found = n->regex != NULL ? match_regex(m, n->regex, t)
                                      : memmem(t.p, t.len, n->text, strlen(n->text)) != NULL;
        return found == (n->op == PATTERN_CONTAINS);
    }
    double number = pattern_parse_number(t.p, t.len);
    switch (n->op) {
    case PATTERN_LESS:
        return number < n->number;
    case PATTERN_AT_MOST:
        return number <= n->number;
    case PATTERN_GREATER:
        return number > n->number;
    case PATTERN_AT_LEAST:
        return number >= n->number;
    default:
        break;
    }
    /* Beyond 2^53, different ids would be equal as doubles. */
    bool equal = n->regex != NULL
                     ? match_regex(m, n->regex, t)
                     : match_glob(n->text, t) || (number == n->number && fabs(number) < 0x1p53);
    return equal == (n->op == PATTERN_EQUAL);
}

/* ---- JSON ---- */

static bool test_json_value(struct pattern_matcher *m, const struct pattern_node *n,
                            const json_t *v)
{
    if (n->op >= PATTERN_IS_NULL) {
        return (n->op == PATTERN_MISSING && v == NULL) ||
               (n->op == PATTERN_IS_NULL && json_is_null(v)) ||
               (n->op == PATTERN_IS_TRUE && json_is_true(v)) ||
               (n->op == PATTERN_IS_FALSE && json_is_false(v));
    }
    if (json_is_string(v)) {
        return test_text(m, n, (struct pattern_text){json_string_value(v), json_string_length(v)});
    }
    char text[40];
    size_t len = json_is_number(v) || json_is_boolean(v)
                     ? json_dumpb(v, text, sizeof text, JSON_ENCODE_ANY)
                     : 0;
    return len > 0 && len <= sizeof text && test_text(m, n, (struct pattern_text){text, len});
}

/* Returns true if the test holds for any value that the steps select within `v`. */
static bool test_selected(struct pattern_matcher *m, const struct pattern_node *n,
                          const struct pattern_node *step, json_t *v)
{
    for (; step != NULL && v != NULL && step->op != PATTERN_ANY_CHILD; step = step->path) {
        v = step->op == PATTERN_MEMBER ? json_object_get(v, step->text)
                                       : json_array_get(v, step->index);
    }
    if (!charge_cost(m, 0)) {
        return false;
    }
    if (step == NULL || v == NULL) {
        return test_json_value(m, n, v);
    }
    bool found = false;
    for (size_t i = 0; i < json_array_size(v) && !found; i++) {
        found = test_selected(m, n, step->path, json_array_get(v, i));
    }
    for (void *i = json_object_iter(v); i != NULL && !found; i = json_object_iter_next(v, i)) {
        found = test_selected(m, n, step->path, json_object_iter_value(i));
    }
    return found;
}

/* Parses the message from its first brace on, because runtimes put a prefix before the JSON. */
static json_t *parse_json_message(struct pattern_matcher *m)
{
    const char *start = memchr(m->message.p, '{', m->message.len);
    if (start == NULL) {
        return NULL;
    }
    size_t len = m->message.len - (size_t)(start - m->message.p);
    const size_t flags = JSON_DISABLE_EOF_CHECK | JSON_ALLOW_NUL;
    json_error_t error;
    charge_cost(m, len * JSON_BYTE_COST);
    json_t *json = json_loadb(start, len, flags, &error);
    return json == NULL && json_error_code(&error) == json_error_numeric_overflow
               ? json_loadb(start, len, flags | JSON_DECODE_INT_AS_REAL, NULL)
               : json;
}

/* ---- conditions ---- */

static bool evaluate_node(struct pattern_matcher *m, const struct pattern_node *n)
{
    if (n == NULL || !charge_cost(m, 0)) {
        return true;
    }
    if (n->op == PATTERN_AND) {
        return evaluate_node(m, n->left) && evaluate_node(m, n->right);
    }
    if (n->op == PATTERN_OR) {
        return evaluate_node(m, n->left) || evaluate_node(m, n->right);
    }
    if (m->pattern->kind == PATTERN_JSON) {
        return test_selected(m, n, n->path, m->json);
    }
    return test_text(m, n, m->pattern->kind == PATTERN_FIELDS ? m->fields[n->index] : m->message);
}

/* ---- space-delimited fields ---- */

static bool is_separator(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static void skip_separators(struct pattern_text *t)
{
    for (; t->len > 0 && is_separator(*t->p); t->len--) {
        t->p++;
    }
}

/* Removes the first field from `rest`, which is not empty. Quotes or brackets enclose one field. */
static struct pattern_text split_field(struct pattern_matcher *m, struct pattern_text *rest)
{
    const char *start = rest->p;
    bool opens = *start == '"' || *start == '[';
    const char *close = opens ? memchr(start + 1, *start == '[' ? ']' : '"', rest->len - 1) : NULL;
    size_t n = close != NULL ? (size_t)(close - start) + 1 : 0;
    while (close == NULL && n < rest->len && !is_separator(start[n])) {
        n++;
    }
    *rest = (struct pattern_text){start + n, rest->len - n};
    skip_separators(rest);
    charge_cost(m, (size_t)(rest->p - start) + (opens && close == NULL ? rest->len : 0));
    return close != NULL ? (struct pattern_text){start + 1, n - 2}
                         : (struct pattern_text){start, n};
}

/* Assigns `rest` to the fields from position i on, in every way until the condition holds. Without
 * an ellipsis, the last field takes the remainder of the message. */
static bool match_fields(struct pattern_matcher *m, size_t i, struct pattern_text rest, bool exact)
{
    const struct filter_pattern *f = m->pattern;
    for (; i < f->n_fields && f->fields[i] != NULL; i++) {
        const struct pattern_text remainder = rest;
        if (rest.len == 0) {
            return false;
        }
        m->fields[i] = split_field(m, &rest);
        if (i + 1 == f->n_fields && !exact && rest.len > 0) {
            m->fields[i] = remainder;
            rest.len = 0;
        }
    }
    if (i + 1 >= f->n_fields) { /* at most a final ellipsis is left */
        return (rest.len == 0 || i < f->n_fields) && evaluate_node(m, f->root);
    }
    while (charge_cost(m, 0) && !match_fields(m, i + 1, rest, true)) {
        if (rest.len == 0) {
            return false;
        }
        split_field(m, &rest);
    }
    return true;
}

enum pattern_result filter_pattern_match(const struct filter_pattern *p, const char *message,
                                         size_t len, uint64_t *cost)
{
    struct pattern_text fields[PATTERN_FIELDS_MAX];
    struct pattern_matcher m = {.pattern = p, .message = {message, len}, .fields = fields};
    bool matches;
    if (p->kind == PATTERN_FIELDS) {
        skip_separators(&m.message);
        while (m.message.len > 0 && is_separator(m.message.p[m.message.len - 1])) {
            m.message.len--;
        }
        matches = match_fields(&m, 0, m.message, false);
    } else {
        m.json = p->kind == PATTERN_JSON ? parse_json_message(&m) : NULL;
        matches = (p->kind != PATTERN_JSON || m.json != NULL) && evaluate_node(&m, p->root);
        json_decref(m.json);
    }
    *cost += m.cost;
    if (m.cost > MESSAGE_COST_MAX) {
        return PATTERN_TOO_COSTLY;
    }
    return matches ? PATTERN_MATCHES : PATTERN_DIFFERS;
}
