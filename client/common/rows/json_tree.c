/* json_tree.c: see json_tree.h. The reader unescapes a copy of the record in place, so a position
 * in the copy is also the position of the original spelling. */
#include "client/common/rows/json_tree.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

enum { SHORT_NUMBER_MAX = 32 };

static const char not_json[] = "the record is not valid JSON in UTF-8";

struct tree_parser {
    struct json_tree *tree;
    struct json_reader reader;
    const char *original;
    const char *problem;
};

static size_t node_add(struct json_tree *t)
{
    if (t->n == t->cap) {
        t->cap = 2 * t->cap + 64;
        t->nodes = xrealloc(t->nodes, t->cap * sizeof *t->nodes);
    }
    return t->n++;
}

/* Like json_reader_next(), but also for numbers that are too long for it. Their syntax is checked
 * in a copy whose runs of digits are cut to two. */
static enum json_token read_token(struct json_reader *r, struct json_level *level)
{
    size_t len = strspn(r->at, "0123456789+-.eE"); /* the buffer ends with a NUL */
    if (len <= SHORT_NUMBER_MAX) {
        return json_reader_next(r, level);
    }
    char text[SHORT_NUMBER_MAX];
    struct strbuf copy = strbuf_fixed(text, sizeof text);
    for (size_t i = 0, run = 0; i < len; i++) {
        run = r->at[i] >= '0' && r->at[i] <= '9' ? run + 1 : 0;
        strbuf_add(&copy, &r->at[i], run <= 2);
    }
    struct json_reader check = {.at = text, .end = text + copy.len};
    r->at += len;
    return json_reader_next(&check, level) != JSON_IS_BAD && json_reader_ended(&check)
               ? JSON_IS_FLOAT
               : JSON_IS_BAD;
}

static bool parse_value(struct tree_parser *p, const char *name, size_t name_len, unsigned depth);

static bool parse_children(struct tree_parser *p, struct json_level *level, unsigned depth)
{
    int more;
    while ((more = json_reader_more(&p->reader, level)) > 0) {
        const char *name = NULL;
        size_t len = 0;
        if ((level->map && !json_reader_key(&p->reader, &name, &len)) ||
            !parse_value(p, name, len, depth + 1)) {
            return false;
        }
    }
    return more == 0;
}

static bool parse_value(struct tree_parser *p, const char *name, size_t name_len, unsigned depth)
{
    struct json_tree *t = p->tree;
    if (depth > JSON_TREE_DEPTH_MAX || t->n == JSON_TREE_NODES_MAX) {
        p->problem = "the record has more than 500 nesting levels or 1,000,000 values";
        return false;
    }
    if (json_reader_ended(&p->reader)) { /* also skips the whitespace before the value */
        return false;
    }
    const char *start = p->reader.at, *text = NULL;
    size_t index = node_add(t), len = 0;
    struct json_level level;
    enum json_token type = read_token(&p->reader, &level);
    bool nested = type == JSON_IS_MAP || type == JSON_IS_LIST;
    if (type == JSON_IS_BAD || (nested && !parse_children(p, &level, depth)) ||
        (type == JSON_IS_TEXT && !json_reader_text(&p->reader, &text, &len))) {
        return false;
    }
    struct json_node *node = &t->nodes[index];
    *node = (struct json_node){.type = type,
                               .size = (uint32_t)(t->n - index),
                               .name = name,
                               .name_len = (uint32_t)name_len,
                               .raw = p->original + (start - t->unescaped.data),
                               .raw_len = (uint32_t)(p->reader.at - start)};
    node->text = text != NULL ? text : node->raw;
    node->len = text != NULL ? (uint32_t)len : node->raw_len;
    return true;
}

const char *json_tree_parse(struct json_tree *t, const void *data, size_t len)
{
    size_t mark = len >= 3 && memcmp(data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    if (len == mark) {
        return "the record is empty";
    }
    struct tree_parser p = {.tree = t, .original = (const char *)data + mark, .problem = not_json};
    strbuf_truncate(&t->unescaped, 0);
    strbuf_add(&t->unescaped, p.original, len - mark);
    p.reader.at = t->unescaped.data;
    p.reader.end = t->unescaped.data + t->unescaped.len;
    t->n = 0;
    node_add(t);
    do {
        size_t document = t->n;
        if (!parse_value(&p, NULL, 0, 1)) {
            return p.problem;
        }
        if (t->nodes[document].type != JSON_IS_MAP) {
            return "the record is not a JSON object";
        }
    } while (!json_reader_ended(&p.reader));
    t->nodes[0] = (struct json_node){.type = JSON_IS_LIST, .size = (uint32_t)t->n};
    return NULL;
}

void json_tree_free(struct json_tree *t)
{
    free(t->nodes);
    strbuf_free(&t->unescaped);
    *t = (struct json_tree){0};
}
