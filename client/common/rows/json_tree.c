/* json_tree.c: see json_tree.h. */
#include "client/common/rows/json_tree.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/json_scan.h"

static const char not_json[] = "the record is not valid JSON in UTF-8";

struct tree_parser {
    struct json_tree *tree;
    const char *end;
    char *decoded; /* free space for strings, in tree->unescaped */
    const char *problem;
};

static size_t node_add(struct json_tree *t)
{
    ARRAY_GROW(t->nodes, t->n, t->cap, 64);
    return t->n++;
}

/* Decodes the string whose opening quote precedes `at`. Returns the position after it, or NULL. */
static const char *read_string(struct tree_parser *p, const char *at, const char **text,
                               uint32_t *len)
{
    size_t n;
    at = json_read_string(at, p->end, p->decoded, &n);
    *text = p->decoded;
    *len = (uint32_t)n;
    p->decoded += n;
    return at;
}

static enum json_token classify_scalar(const char *p, const char *end)
{
    if (*p > '9') {
        return *p == 'n' ? JSON_IS_NULL : JSON_IS_BOOLEAN;
    }
    p += *p == '-';
    bool is_integer = end - p <= JSON_INTEGER_DIGITS_MAX;
    for (; is_integer && p < end; p++) {
        is_integer = *p >= '0' && *p <= '9';
    }
    return is_integer ? JSON_IS_INTEGER : JSON_IS_FLOAT;
}

/* Adds the value at `at`, which is a member if `name` is not NULL. Returns the position after it,
 * or NULL on an error. */
static const char *parse_value(struct tree_parser *p, const char *at, const char *name,
                               unsigned depth)
{
    struct json_tree *t = p->tree;
    struct json_node node = {.raw = at};
    if (name != NULL && read_string(p, name, &node.name, &node.name_len) == NULL) {
        return NULL;
    }
    if (depth > JSON_TREE_DEPTH_MAX || t->n == JSON_TREE_NODES_MAX) {
        p->problem = "the record has more than 500 nesting levels or 1,000,000 values";
        return NULL;
    }
    size_t index = node_add(t);
    if (*at == '{' || *at == '[') {
        struct json_entries e = json_entries_begin(at, p->end);
        while (json_entries_next(&e)) {
            e.p = parse_value(p, e.p, e.name.p, depth + 1);
        }
        node.type = e.is_object ? JSON_IS_MAP : JSON_IS_LIST;
        at = e.p;
    } else if (*at == '"') {
        node.type = JSON_IS_TEXT;
        at = read_string(p, at + 1, &node.text, &node.len);
    } else if ((at = json_scalar_end(at, p->end)) != NULL) {
        node.type = classify_scalar(node.raw, at);
    }
    node.size = (uint32_t)(t->n - index);
    node.raw_len = at != NULL ? (uint32_t)(at - node.raw) : 0;
    if (node.type != JSON_IS_TEXT) {
        node.text = node.raw;
        node.len = node.raw_len;
    }
    t->nodes[index] = node;
    return at;
}

const char *json_tree_parse(struct json_tree *t, const void *data, size_t len)
{
    const char *start = len > 0 ? data : "", *at = json_skip_byte_order_mark(start, start + len);
    struct tree_parser p = {.tree = t, .end = start + len, .problem = not_json};
    if (at == p.end) {
        return "the record is empty";
    }
    p.decoded = strbuf_reserve(&t->unescaped, len);
    t->n = 0;
    node_add(t);
    at = json_skip_space(at, p.end);
    do {
        size_t document = t->n;
        if (at == p.end || (at = parse_value(&p, at, NULL, 1)) == NULL) {
            return p.problem;
        }
        if (t->nodes[document].type != JSON_IS_MAP) {
            return "the record is not a JSON object";
        }
    } while ((at = json_skip_space(at, p.end)) < p.end);
    t->nodes[0] = (struct json_node){.type = JSON_IS_LIST, .size = (uint32_t)t->n};
    return NULL;
}

void json_tree_free(struct json_tree *t)
{
    free(t->nodes);
    strbuf_free(&t->unescaped);
    *t = (struct json_tree){0};
}

bool json_node_number(const struct json_node *v, struct number *out)
{
    const char *p = v->text, *end = p + v->len;
    while (p < end && *p == ' ') {
        p++;
    }
    while (p < end && end[-1] == ' ') {
        end--;
    }
    return end - p <= NUMBER_PRINTED_DIGITS_MAX && number_parse(p, (size_t)(end - p), out) &&
           abs(out->exponent) < 1000000;
}
