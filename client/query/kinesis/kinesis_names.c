/* kinesis_names.c: resolves the names in a SELECT. Matching is case-insensitive, but an exact match
 * wins. */
#include <string.h>

#include "client/query/kinesis/kinesis_functions.h"
#include "proto/base.h"

enum { PARTS_MAX = 6 };

bool kda_names_equal(const char *a, const char *b)
{
    return strcasecmp(a, b) == 0;
}

void kda_add(struct kda *k, struct kda_items *to, const char *name, struct kda_node *node)
{
    if (to->n == KDA_COLUMNS_MAX) {
        kda_fail(k, NULL, "more than %d columns", KDA_COLUMNS_MAX);
        return;
    }
    if ((to->n & (to->n + 1)) == 0) { /* the array is full at 0, 1, 3, 7, ... items */
        struct kda_item *more = kda_new(k, (2 * to->n + 1) * sizeof *more);
        if (to->n > 0) {
            memcpy(more, to->v, to->n * sizeof *more);
        }
        to->v = more;
    }
    to->v[to->n++] = (struct kda_item){.name = name, .node = node};
}

/* ---- columns ---- */

static const struct kda_column *find_column(const struct kda_source *s, const char *name)
{
    const struct kda_column *found = NULL;
    for (size_t i = 0; i < s->n; i++) {
        if (strcmp(s->columns[i].name, name) == 0) {
            return &s->columns[i];
        }
        if (kda_names_equal(s->columns[i].name, name)) {
            found = &s->columns[i];
        }
    }
    return found;
}

static struct kda_node *make_column_ref(struct kda *k, const struct kda_source *s,
                                        const struct kda_column *c, const char *name)
{
    struct kda_node *n = kda_constant(k, c->type, name);
    n->kind = KDA_COLUMN;
    n->source = s;
    n->declared = c->declared;
    n->follows_rowtime = c->follows_rowtime;
    n->monotonic = c->monotonic;
    n->step_us = c->step_us;
    if (c->declared != NULL && (kda_names_equal(c->declared, "TIMESTAMPTZ") ||
                                kda_names_equal(c->declared, "TIMESTAMP WITH TIME ZONE"))) {
        n = kda_make(k, KDA_TIME, "make_timestamp(epoch_us(%1))", n);
    }
    return n;
}

static struct kda_node *make_column_node(struct kda *k, const struct kda_source *s,
                                         const struct kda_column *c)
{
    if (c->is != NULL || c->n_fields == 0) {
        return c->is != NULL ? c->is : make_column_ref(k, s, c, c->name);
    }
    struct kda_node *r = kda_constant(k, KDA_OTHER, "");
    r->kind = KDA_RECORD;
    r->n = c->n_fields;
    r->of = kda_new(k, r->n * sizeof *r->of);
    r->names = kda_new(k, r->n * sizeof *r->names);
    for (size_t i = 0; i < r->n; i++) {
        r->names[i] = c->fields[i].name;
        r->of[i] = make_column_ref(k, s, &c->fields[i],
                                   kda_format(k, "%s.%s", c->name, c->fields[i].name));
    }
    return r;
}

static struct kda_node *make_rowtime(struct kda *k, const struct kda_source *s)
{
    struct kda_node *n = kda_constant(k, KDA_TIME, "");
    n->kind = KDA_ROWTIME;
    n->source = s != NULL && s->stream != NULL ? s : NULL;
    return n;
}

/* Returns the node for a pseudo-column of the source, such as ROWTIME or PARTITION_KEY, or NULL if
 * it has none with this name. */
static struct kda_node *resolve_pseudo_column(struct kda *k, const struct kda_source *s,
                                              const char *name)
{
    static const char *const kinesis_names[] = {"PARTITION_KEY", "SHARD_ID", "SEQUENCE_NUMBER",
                                                "APPROXIMATE_ARRIVAL_TIME"};
    static const struct kda_column text = {.declared = "VARCHAR", .type = KDA_TEXT},
                                   time = {.declared = "TIMESTAMPTZ", .type = KDA_TIME};
    static const char *const sluice_names[] = {"partition_key", "shard_id", "sequence_number",
                                               "approximate_arrival_time"};
    if (kda_names_equal(name, "ROWTIME") && (s->stream == NULL || s->stream->kind != KDA_TABLE)) {
        return make_rowtime(k, s);
    }
    for (size_t i = 0; i < ARRAY_LEN(kinesis_names); i++) {
        if (s->stream != NULL && s->stream->kind == KDA_SOURCE &&
            kda_names_equal(name, kinesis_names[i])) {
            return make_column_ref(k, s, i == 3 ? &time : &text, sluice_names[i]);
        }
    }
    return NULL;
}

static struct kda_node *resolve_in_source(struct kda *k, const struct kda_source *s,
                                          const char *name)
{
    const struct kda_column *c = find_column(s, name);
    return c != NULL ? make_column_node(k, s, c) : resolve_pseudo_column(k, s, name);
}

static struct kda_node *resolve_unqualified(struct kda *k, const struct kda_token *name)
{
    const struct kda_select *s = k->select;
    struct kda_node *found = NULL;
    for (size_t i = 0; i < s->n_seen; i++) {
        const struct kda_column *c = find_column(s->seen[i], name->text);
        if (c != NULL && found != NULL) {
            kda_fail(
                k, name,
                "column %s is ambiguous: it is in %s and in %s; qualify it, as in \"%s\".\"%s\"",
                name->text, s->seen[0]->name, s->seen[i]->name, s->seen[i]->name, name->text);
        }
        found = c != NULL ? make_column_node(k, s->seen[i], c) : found;
    }
    if (found == NULL && kda_names_equal(name->text, "ROWTIME")) {
        return make_rowtime(k, NULL);
    }
    for (size_t i = 0; i < s->n_seen && found == NULL; i++) {
        found = resolve_pseudo_column(k, s->seen[i], name->text);
    }
    for (size_t i = 0; i < s->items.n && found == NULL && s->named; i++) {
        found = kda_names_equal(s->items.v[i].name, name->text) ? s->items.v[i].node : NULL;
    }
    return found;
}

/* ---- names ---- */

static struct kda_node *resolve_time_keyword(struct kda *k, const struct kda_token *name)
{
    static const char *const words[][2] = {
        {"CURRENT_TIMESTAMP", "%1"},
        {"CURRENT_ROW_TIMESTAMP", "%1"},
        {"LOCALTIMESTAMP", "%1"},
        {"CURRENT_DATE", "CAST(%1 AS DATE)"},
        {"CURRENT_TIME", "CAST(%1 AS TIME)"},
        {"LOCALTIME", "CAST(%1 AS TIME)"},
    };
    for (size_t i = 0; i < ARRAY_LEN(words); i++) {
        if (kda_is(name, words[i][0])) {
            struct kda_node *now = make_rowtime(k, NULL);
            return i < 3 ? now : kda_make(k, KDA_OTHER, words[i][1], now);
        }
    }
    return NULL;
}

static struct kda_node *resolve_parameter(const struct kda *k, const struct kda_token *name)
{
    for (size_t i = 0; k->call != NULL && i < k->call->n; i++) {
        if (kda_names_equal(k->call->parameters[i], name->text)) {
            return k->call->of[i];
        }
    }
    return NULL;
}

static struct kda_node *resolve_field(struct kda *k, const struct kda_node *record,
                                      const struct kda_token *name)
{
    for (size_t i = 0; record->kind == KDA_RECORD && i < record->n; i++) {
        if (kda_names_equal(record->names[i], name->text)) {
            return record->of[i];
        }
    }
    kda_fail(k, name, "there is no column %s in the record", name->text);
    return kda_constant(k, KDA_ANY, "NULL");
}

static const struct kda_source *find_source(const struct kda *k, const char *name)
{
    for (size_t i = 0; i < k->select->n_seen; i++) {
        if (kda_names_equal(k->select->seen[i]->name, name)) {
            return k->select->seen[i];
        }
    }
    return NULL;
}

struct kda_node *kda_lookup(struct kda *k)
{
    const struct kda_token *parts[PARTS_MAX];
    size_t n = 0, i = 1;
    do {
        parts[n++] = kda_name(k);
    } while (n < PARTS_MAX && kda_accept(k, "."));
    if (k->failed || k->select == NULL) {
        kda_fail(k, parts[0], "%s cannot be referenced here", parts[0]->text);
        return kda_constant(k, KDA_ANY, "NULL");
    }
    struct kda_node *found = n == 1 ? resolve_parameter(k, parts[0]) : NULL;
    const struct kda_source *s = n > 1 ? find_source(k, parts[0]->text) : NULL;
    if (found == NULL && k->call == NULL) {
        found = s != NULL ? resolve_in_source(k, s, parts[i++]->text)
                          : resolve_unqualified(k, parts[0]);
    }
    found = found == NULL && n == 1 ? resolve_time_keyword(k, parts[0]) : found;
    if (found == NULL) {
        const struct kda_token *last = s != NULL ? parts[1] : parts[0];
        for (size_t j = 0; j < k->select->n_seen; j++) {
            if (k->select->seen[j]->n == 0) {
                kda_fail(k, last, "the columns of %s are not declared", k->select->seen[j]->name);
            }
        }
        kda_fail(k, last, "there is no column %s%s%s", last->text, s != NULL ? " in " : "",
                 s != NULL ? s->name : "");
        return kda_constant(k, KDA_ANY, "NULL");
    }
    while (i < n && !k->failed) {
        found = resolve_field(k, found, parts[i++]);
    }
    return found;
}

void kda_expand_star(struct kda *k, struct kda_items *to, const struct kda_source *of)
{
    if (of->n == 0) {
        kda_fail(k, of->at, "the columns of %s are not declared, so * cannot be expanded",
                 of->name);
    }
    for (size_t i = 0; i < of->n; i++) {
        kda_add(k, to, of->columns[i].name, make_column_node(k, of, &of->columns[i]));
    }
}
