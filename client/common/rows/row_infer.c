/* row_infer.c: see row_infer.h. A record is first checked against the schema as it is. Only if it
 * needs more is a copy widened, which replaces the schema if the record then fits. */
#include "client/common/rows/row_infer.h"

#include <string.h>

#include "proto/base.h"

/* Returns true if the value has no scalar in it other than null. */
static bool value_is_empty(const struct json_node *v)
{
    for (const struct json_node *at = v; at < v + v->size; at++) {
        if (at->type != JSON_IS_NULL && at->type != JSON_IS_LIST && at->type != JSON_IS_MAP) {
            return false;
        }
    }
    return true;
}

static bool is_number(const struct json_node *v)
{
    return v->type == JSON_IS_INTEGER || v->type == JSON_IS_FLOAT;
}

/* A schema does not show that its times have seven decimals, as those of SQL Server may. */
static bool needs_nanoseconds(const struct column_type *t, const struct json_node *v)
{
    const struct column_type finer = {.kind = COLUMN_TIMESTAMP_NS};
    const size_t seventh = strlen("2026-01-31T12:00:00.123456");
    return t->kind == COLUMN_TIMESTAMP && v->type == JSON_IS_TEXT && v->len > seventh &&
           v->text[seventh] != 'Z' && !row_schema_type_holds(t, v) &&
           row_schema_type_holds(&finer, v);
}

static bool needs_widening(const struct column_type *t, const struct json_node *v)
{
    if (t->kind == COLUMN_UNKNOWN) {
        return !value_is_empty(v);
    }
    if (t->kind == COLUMN_INT53 || t->kind == COLUMN_BIGINT) {
        return v->type == JSON_IS_FLOAT ? !row_schema_type_holds(t, v)
                                        : v->type == JSON_IS_INTEGER && t->kind == COLUMN_INT53 &&
                                              v->len > 15 && !row_schema_type_holds(t, v);
    }
    bool is_struct = t->kind == COLUMN_STRUCT && v->type == JSON_IS_MAP;
    if (!is_struct && (t->kind != COLUMN_ARRAY || v->type != JSON_IS_LIST)) {
        return needs_nanoseconds(t, v);
    }
    size_t hint = 0;
    JSON_FOR_EACH(child, v) {
        const struct column_type *type =
            is_struct ? column_type_find(t, child->name, child->name_len, hint) : t->children;
        if (type != NULL ? needs_widening(type, child) : !value_is_empty(child)) {
            return true;
        }
        hint = type != NULL ? (size_t)(type - t->children) + 1 : hint;
    }
    return false;
}

/* ---- widening ---- */

struct widening {
    size_t types_left, name_bytes_left;
    const char *problem;
};

/* Changes the kind of a scalar type if the value fits the new one. */
static bool try_kind(struct column_type *t, enum column_kind kind, const struct json_node *v)
{
    const struct column_type wider = {.kind = kind,
                                      .name = t->name,
                                      .precision =
                                          kind == COLUMN_DECIMAL ? COLUMN_PRECISION_MAX : 0};
    bool holds = row_schema_type_holds(&wider, v);
    *t = holds ? wider : *t;
    return holds;
}

static void widen_number(struct column_type *t, const struct json_node *v)
{
    struct number x;
    bool integer = json_node_number(v, &x) && x.is_integer;
    bool is_new = t->kind == COLUMN_UNKNOWN;
    if (integer && ((is_new && try_kind(t, COLUMN_INT53, v)) || try_kind(t, COLUMN_BIGINT, v) ||
                    try_kind(t, COLUMN_DECIMAL, v))) {
        return;
    }
    if (t->kind == COLUMN_BIGINT || (!integer && try_kind(t, COLUMN_DOUBLE, v))) {
        return;
    }
    t->kind = is_new ? COLUMN_STRING : t->kind;
}

static struct column_type *add_child(struct widening *w, struct column_type *t, const char *name,
                                     size_t len)
{
    if (name != NULL && (len == 0 || len > COLUMN_NAME_MAX || memchr(name, '\0', len) != NULL)) {
        w->problem = "a field name is empty, is longer than 255 bytes, or contains a NUL byte";
        return NULL;
    }
    if (w->types_left == 0 || w->name_bytes_left < len) {
        w->problem = "the schema would have more than 2,000 fields, or 100,000 bytes of names";
        return NULL;
    }
    w->types_left--;
    w->name_bytes_left -= len;
    return column_type_add(t, name, len);
}

static bool widen(struct widening *w, struct column_type *t, const struct json_node *v,
                  unsigned depth);

static bool widen_children(struct widening *w, struct column_type *t, const struct json_node *v,
                           unsigned depth)
{
    JSON_FOR_EACH(child, v) {
        if (value_is_empty(child)) {
            continue;
        }
        struct column_type *type = t->kind == COLUMN_STRUCT
                                       ? column_type_find(t, child->name, child->name_len, 0)
                                       : t->children;
        type = type != NULL ? type : add_child(w, t, child->name, child->name_len);
        if (type == NULL || !widen(w, type, child, depth + 1)) {
            return false;
        }
    }
    return true;
}

static size_t count_children(const struct json_node *v)
{
    size_t n = 0;
    JSON_FOR_EACH(child, v) {
        n++;
    }
    return n;
}

/* Gives a new column or field the type of its first array or object. */
static void infer_nested(struct widening *w, struct column_type *t, const struct json_node *v,
                         unsigned depth)
{
    struct widening trial = *w;
    struct column_type nested = {.kind = v->type == JSON_IS_MAP ? COLUMN_STRUCT : COLUMN_ARRAY};
    if (depth < COLUMN_DEPTH_MAX &&
        (v->type == JSON_IS_LIST || count_children(v) <= ROW_INFER_STRUCT_MAX) &&
        widen_children(&trial, &nested, v, depth) && row_schema_type_holds(&nested, v)) {
        nested.name = t->name;
        *t = nested;
        *w = trial;
    } else {
        column_type_free(&nested);
        t->kind = COLUMN_JSON;
    }
}

/* Returns false if a limit is in the way. A value of the wrong type is left to the writer. */
static bool widen(struct widening *w, struct column_type *t, const struct json_node *v,
                  unsigned depth)
{
    if (!needs_widening(t, v)) {
        return true;
    }
    if (t->kind == COLUMN_STRUCT || t->kind == COLUMN_ARRAY) {
        return widen_children(w, t, v, depth);
    }
    if (t->kind == COLUMN_TIMESTAMP) {
        t->kind = COLUMN_TIMESTAMP_NS;
    } else if (is_number(v)) {
        widen_number(t, v);
    } else if (v->type == JSON_IS_MAP || v->type == JSON_IS_LIST) {
        infer_nested(w, t, v, depth);
    } else {
        t->kind = v->type == JSON_IS_BOOLEAN ? COLUMN_BOOLEAN : COLUMN_STRING;
    }
    return true;
}

static void charge_children(struct widening *w, const struct column_type *t)
{
    for (size_t i = 0; i < t->n_children; i++) {
        const struct column_type *child = &t->children[i];
        w->types_left -= w->types_left > 0;
        w->name_bytes_left -=
            min_u64(w->name_bytes_left, child->name != NULL ? strlen(child->name) : 0);
        charge_children(w, child);
    }
}

bool row_infer_widen(struct row_schema *s, const struct json_tree *record, char err[ERR_MAX])
{
    bool needed = false, ok = true;
    JSON_FOR_EACH(document, record->nodes) {
        needed = needed || needs_widening(&s->root, document);
    }
    if (!needed) {
        return true;
    }
    struct row_schema wider = {.origin = COLUMN_INFERRED, .root = column_type_copy(&s->root)};
    struct widening w = {.types_left = ROW_INFER_TYPES_MAX,
                         .name_bytes_left = ROW_INFER_NAME_BYTES_MAX};
    charge_children(&w, &wider.root);
    JSON_FOR_EACH(document, record->nodes) {
        ok = ok && (widen(&w, &wider.root, document, 0) || err_fail(err, "%s", w.problem));
    }
    struct strbuf rows = {0};
    ok = ok && row_schema_write(&wider, record, &rows, NULL, err);
    strbuf_free(&rows);
    row_schema_free(ok ? s : &wider);
    *s = ok ? wider : *s;
    return ok;
}

/* ---- storing ---- */

void row_infer_save(const struct row_schema *s, struct strbuf *out)
{
    if (s->root.n_children > 0) {
        column_type_format(&s->root, out);
    }
}

bool row_infer_load(struct row_schema *s, const char *text)
{
    row_schema_free(s);
    if (text[0] != '\0' &&
        (!column_type_parse(text, COLUMN_INFERRED, &s->root) || s->root.kind != COLUMN_STRUCT)) {
        row_schema_free(s);
        return false;
    }
    return true;
}
