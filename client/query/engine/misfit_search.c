/* misfit_search.c: compares records with the types in which the plan reads their fields. See
 * misfits.h. Most batches are not examined: the readers report when they have met something. */
#include <strings.h>

#include "client/formats/json_members.h"
#include "client/query/db/field_functions.h"
#include "client/query/db/values.h"
#include "client/query/engine/misfits.h"
#include "client/query/typing/typed_query.h"
#include "client/query/typing/typing.h"
#include "proto/jobs/field.h"
#include "proto/message.h"
#include "proto/util/array.h"
#include "proto/util/str.h"

enum { IGNORED_MEMBERS_MAX = 256 }; /* each costs a new plan */

enum value_fit {
    FIT_EXACT,
    FIT_CONVERTED, /* it has the column's type only after a conversion that SELECT would not make */
    FIT_FAILS,     /* its record fails if the value is read */
    FIT_MISREAD    /* it is rounded, or a number that is ordered as text */
};

struct misfit_finder {
    /* The query, in which the columns of views' tables have samples too. */
    Sluice__Query *sampled;
    struct field **fields;   /* see typed_query_mark_fields() */
    bool reads_late;         /* partitions convert nested fields, where no record can be stopped */
    json_t *ignored_members; /* those that a star does not pass on, as keys */
};

struct misfit_search {
    struct engine *engine;
    struct misfit_finder *finder;
    const struct engine_relation *relation;
    size_t input;
    unsigned checks;
    bool gains_members;
    bool has_failed;         /* the current record */
    bool has_unnamed_member; /* no column can have the name of one of its new members */
    struct misfit_path path;
    enum value_fit fit;
    struct out_buffer name, text;
};

/* ---- the query's fields ---- */

/* The owner of a view has not chosen the types of its table either. */
static void sample_table_column(Sluice__QueryColumn *c)
{
    static const struct {
        const char *prefix, *sample;
    } samples[] = {{"BOOLEAN", "true"},
                   {"BIGINT", "1000000000000000"},
                   {"HUGEINT", "100000000000000000000"},
                   {"DOUBLE", "0.5"},
                   {"DECIMAL(38,", "0"},
                   {"TIMESTAMP WITH TIME ZONE", "\"2000-01-01T00:00Z\""},
                   {"VARCHAR", "\"\""},
                   {"JSON", "null"}};
    for (size_t i = 0; i < ARRAY_LEN(samples) && c->path[0] != '['; i++) {
        if (str_has_prefix(c->type, samples[i].prefix) && strchr(c->type, '[') == NULL) {
            c->inferred = true;
            if (c->sample[0] == '\0') {
                job_string_set(&c->sample, samples[i].sample, strlen(samples[i].sample));
            }
        }
    }
}

static bool converts_fields(const char *sql)
{
    return sql != NULL && strstr(sql, FIELD_FUNCTION_PREFIX) != NULL;
}

static bool converts_in_partitions(const struct plan *p)
{
    bool found = false;
    for (const struct plan_statement *s = p->statements; s < p->statements + p->n_statements; s++) {
        bool is_at_source = s->window == PLAN_EACH && p->relations[s->relation].kind == PLAN_SOURCE;
        found |= !is_at_source && converts_fields(s->sql);
        for (size_t f = 0; f < plan_count_feeds(s); f++) {
            found |= p->relations[s->feeds[f].relation].kind == PLAN_INNER &&
                     converts_fields(s->feeds[f].scan);
        }
    }
    return found && p->partitioned;
}

static struct misfit_finder *open_finder(struct engine *e)
{
    struct misfit_finder *f = xcalloc(1, sizeof *f);
    f->sampled = message_clone(&e->options.query->base);
    for (size_t i = 0; i < f->sampled->n_inputs; i++) {
        Sluice__QueryInput *in = f->sampled->inputs[i];
        for (size_t k = 0; in->is_table && k < in->n_columns; k++) {
            sample_table_column(in->columns[k]);
        }
        in->is_table = false;
    }
    f->fields = typed_query_mark_fields(e->duckdb, f->sampled);
    f->reads_late = converts_in_partitions(e->plan);
    f->ignored_members = json_object();
    return f;
}

void misfits_close(struct engine *e)
{
    struct misfit_finder *f = e->misfit_finder;
    if (f != NULL) {
        typed_query_free_fields(f->sampled, f->fields);
        sluice__query__free_unpacked(f->sampled, NULL);
        json_decref(f->ignored_members);
        free(f);
    }
    free(e->misfit);
}

static bool keeps_type(const Sluice__Query *q, const char *name)
{
    return ARRAY_HAS_BY(strcasecmp, q->kept_types, q->n_kept_types, , name) ||
           ARRAY_HAS(q->kept_types, q->n_kept_types, , "*");
}

/* ---- values ---- */

static enum value_fit fit_text_column(const struct field *f, struct text_span value)
{
    bool is_plain = !misfit_is_read_as_text(f), is_ordered = (f->uses & USE_ORDER) != 0;
    if (f->type == FIELD_UNKNOWN) {
        return is_plain && is_ordered && *value.p != '"' ? FIT_MISREAD : FIT_CONVERTED;
    }
    bool is_container = *value.p == '{' || *value.p == '[';
    return is_container && is_plain && !is_ordered ? FIT_CONVERTED : FIT_EXACT;
}

static enum value_fit fit_fixed_type(struct misfit_search *s, const struct field *f,
                                     const struct cell_type *type, struct text_span value)
{
    bool is_string = *value.p == '"';
    struct value_changes changes = {0};
    uint8_t bytes[VALUE_BYTES];
    struct text_span text = value;
    if (is_string) {
        s->text.len = 0;
        out_reserve(&s->text, 1);
        if (!json_decode_string((struct text_span){value.p + 1, value.n - 2}, &s->text)) {
            return FIT_EXACT; /* it is malformed, whatever the type */
        }
        text = (struct text_span){(const char *)s->text.data, s->text.len};
    }
    if (!value_parse_open(type, text, is_string, bytes, &changes)) {
        return FIT_FAILS;
    }
    return changes.is_rounded                               ? FIT_MISREAD
           : changes.is_converted && !misfit_is_computed(f) ? FIT_CONVERTED
                                                            : FIT_EXACT;
}

static enum value_fit fit_nested_field(struct misfit_search *s, const struct field *f,
                                       struct text_span value)
{
    const struct typing typing = {.keeps_integers = s->engine->plan->keeps_integers};
    const struct field chosen = typing_choose(&typing, f, false);
    struct cell_type type;
    return field_get_fixed_type(&chosen, &type) ? fit_fixed_type(s, f, &type, value) : FIT_EXACT;
}

/* A filter may keep the plan from reading a value that would fail. */
static bool is_reported(const struct misfit_search *s)
{
    bool is_nested = s->path.n > 1;
    bool is_read = s->has_failed || (is_nested ? s->finder->reads_late
                                               : s->engine->query->inputs[s->input]->is_table);
    return s->fit == FIT_MISREAD || (s->fit == FIT_FAILS && is_read) ||
           (s->fit == FIT_CONVERTED && (s->checks & ENGINE_CHECK_CONVERSIONS) != 0);
}

static bool search_nested(struct misfit_search *s, struct text_span value);

/* Returns true, and leaves s->path at it, if the value or one within it is to be reported. */
static bool search_field(struct misfit_search *s, const struct field *f, struct text_span value)
{
    if (f == NULL || *value.p == 'n' || s->path.n == ARRAY_LEN(s->path.fields)) {
        return false;
    }
    s->path.fields[s->path.n++] = f;
    s->path.value = value;
    s->fit = fit_nested_field(s, f, value);
    if (is_reported(s) || search_nested(s, value)) {
        return true;
    }
    s->path.n--;
    return false;
}

static const struct field *find_member(const struct field *f, struct text_span name)
{
    const struct field *m = f->members;
    while (m != NULL && (strlen(m->name) != name.n || memcmp(m->name, name.p, name.n) != 0)) {
        m = m->next_member;
    }
    return m;
}

static bool search_nested(struct misfit_search *s, struct text_span value)
{
    const struct field *f = s->path.fields[s->path.n - 1];
    if ((f->uses & USE_NESTED) == 0) {
        return false;
    }
    /* List functions take another value as an array of one. */
    if (*value.p != '[' && search_field(s, f->element, value)) {
        return true;
    }
    const char *end = value.p + value.n;
    for (struct json_entries e = json_entries_begin(value.p, end);
         (*value.p == '{' || *value.p == '[') && json_entries_next(&e);) {
        const char *start = e.p;
        const struct field *nested =
            e.is_object ? find_member(f, json_entries_name(&e, &s->name)) : f->element;
        if (nested == NULL) { /* the field of a member whose name is computed */
            nested = find_member(f, (struct text_span){"*", 1});
        }
        e.p = json_value_end(start, end);
        if (e.p != NULL &&
            search_field(s, nested, (struct text_span){start, (size_t)(e.p - start)})) {
            return true;
        }
    }
    return false;
}

static bool search_column(struct misfit_search *s, size_t column, struct text_span value)
{
    const Sluice__Query *q = s->finder->sampled;
    const Sluice__QueryColumn *c = q->inputs[s->input]->columns[column];
    const struct field *f = &s->finder->fields[s->input][column];
    const struct cell_type *type = s->relation->format.columns[column].type;
    if (*value.p == 'n' || f->uses == 0 || !c->inferred || c->sample[0] == '\0' ||
        keeps_type(q, c->name)) {
        return false;
    }
    s->path = (struct misfit_path){.fields = {f}, .n = 1, .value = value};
    if (type->json) {
        return !s->engine->plan->is_untyped && search_nested(s, value);
    }
    s->fit =
        type->form == CELL_FIXED ? fit_fixed_type(s, f, type, value) : fit_text_column(f, value);
    return is_reported(s);
}

/* ---- records ---- */

/* Returns the column that reads a member, or SIZE_MAX. The search starts at `next`. */
static size_t find_column(const struct misfit_search *s, struct text_span name, size_t next)
{
    size_t n = s->finder->sampled->inputs[s->input]->n_columns, similar = SIZE_MAX;
    for (size_t k = 0; k < n; k++) {
        size_t i = (next + k) % n;
        const struct record_column *c = &s->relation->format.columns[i];
        if (c->path.n != 1 || c->path.steps->name.n != name.n) {
            continue;
        }
        if (memcmp(c->path.steps->name.p, name.p, name.n) == 0) {
            return i;
        }
        if (c->declared->path[0] == '\0' &&
            strncasecmp(c->path.steps->name.p, name.p, name.n) == 0) {
            similar = i;
        }
    }
    return similar;
}

/* Returns true if the column matches `name` only without case, and reads another member instead. */
static bool prefers_other_member(const struct misfit_search *s, size_t column,
                                 struct text_span name, struct text_span object)
{
    const struct record_column *c = &s->relation->format.columns[column];
    return memcmp(c->path.steps->name.p, name.p, name.n) != 0 &&
           member_find(object, c->declared->name).p != NULL;
}

static json_t *report_value(struct misfit_search *s, size_t column)
{
    Sluice__QueryColumn *c =
        message_clone(&s->finder->sampled->inputs[s->input]->columns[column]->base);
    json_t *report =
        json_pack("{s:s, s:b}", "column", c->name, "converts", s->fit == FIT_CONVERTED);
    if (misfit_widen_column(c, &s->path)) {
        Sluice__Query *wider = message_clone(&s->engine->options.query->base);
        Sluice__QueryColumn *own = wider->inputs[s->input]->columns[column];
        char *type = own->type, *sample = own->sample;
        own->type = c->type;
        own->sample = c->sample;
        misfit_assess(s->engine, wider, s->input, report);
        own->type = type;
        own->sample = sample;
        sluice__query__free_unpacked(wider, NULL);
    }
    sluice__query_column__free_unpacked(c, NULL);
    return report;
}

/* Adds a column to *wider, which is created if it is NULL, unless the member is known not to reach
 * a result. */
static void add_member(struct misfit_search *s, Sluice__Query **wider, struct text_span name,
                       struct text_span value, json_t *added)
{
    json_t *ignored = s->finder->ignored_members;
    if (json_object_size(ignored) < IGNORED_MEMBERS_MAX &&
        json_object_getn(ignored, name.p, name.n) == NULL &&
        json_object_getn(added, name.p, name.n) == NULL) {
        *wider = *wider != NULL ? *wider : message_clone(&s->engine->options.query->base);
        s->has_unnamed_member |= !misfit_add_column((*wider)->inputs[s->input], name, value);
        json_object_setn_new_nocheck(added, name.p, name.n, json_null());
    }
}

/* Returns true unless a new member with a plain name would reach no result. */
static bool star_reaches_result(struct misfit_search *s)
{
    static const char name[] = "new_field";
    Sluice__Query *wider = message_clone(&s->engine->options.query->base);
    json_t *ignored = json_object();
    misfit_add_column(wider->inputs[s->input], (struct text_span){name, strlen(name)},
                      (struct text_span){"0", 1});
    bool reaches = misfit_assess(s->engine, wider, s->input, ignored) != MISFIT_NO_EFFECT;
    json_decref(ignored);
    sluice__query__free_unpacked(wider, NULL);
    return reaches;
}

/* A report without columns stops the query. */
static json_t *report_members(struct misfit_search *s, const Sluice__Query *wider, json_t *added)
{
    json_t *report = json_pack("{s:s, s:b}", "column", "*", "converts", false);
    enum misfit_effect effect =
        s->has_unnamed_member ? MISFIT_INVALID : misfit_assess(s->engine, wider, s->input, report);
    if (effect == MISFIT_USABLE || (effect == MISFIT_INVALID && star_reaches_result(s))) {
        return report;
    }
    json_object_update(s->finder->ignored_members, added);
    json_decref(report);
    return NULL;
}

/* Returns the report for a record that is one valid JSON object, or NULL if it fits. */
static json_t *search_object(struct misfit_search *s, const char *p, const char *end)
{
    Sluice__Query *wider = NULL;
    json_t *report = NULL, *added = NULL;
    size_t next = 0;
    s->has_unnamed_member = false;
    for (struct json_entries e = json_entries_begin(p, end);
         report == NULL && json_entries_next(&e);) {
        const char *start = e.p;
        const struct text_span name = json_entries_name(&e, &s->name);
        e.p = json_value_end(start, end);
        const struct text_span value = {start, (size_t)(e.p - start)};
        size_t column = find_column(s, name, next);
        if (column != SIZE_MAX &&
            !prefers_other_member(s, column, name, (struct text_span){p, (size_t)(end - p)})) {
            next = column + 1;
            report = search_column(s, column, value) ? report_value(s, column) : NULL;
        } else if (s->gains_members) {
            added = added != NULL ? added : json_object();
            add_member(s, &wider, name, value, added);
        }
    }
    if (report == NULL && wider != NULL) {
        report = report_members(s, wider, added);
    }
    json_decref(added);
    sluice__query__free_unpacked(wider, NULL);
    return report;
}

static json_t *search_record(struct misfit_search *s, size_t at)
{
    const struct engine_run *run = &s->engine->run;
    const struct engine_record *x = &run->records[at];
    const struct text_span data =
        x->decoded != NULL ? x->decoded->value : (struct text_span){x->data, x->data_len};
    if (data.n == 0) {
        return NULL;
    }
    const char *end = data.p + data.n;
    const char *p = json_skip_space(json_skip_byte_order_mark(data.p, end), end);
    const char *after = p < end && *p == '{' ? json_valid_value_end(p, end) : NULL;
    s->has_failed = (run->failed[at / 64] >> at % 64 & 1) != 0;
    json_t *report =
        after != NULL && json_skip_space(after, end) == end ? search_object(s, p, end) : NULL;
    json_object_set_new(report, "offset", json_integer((json_int_t)x->offset));
    return report;
}

/* ---- batches ---- */

static const struct engine_relation *find_relation(const struct engine_task *t)
{
    const struct engine *e = t->engine;
    for (const struct engine_relation *r = e->relations; r < e->relations + e->plan->n_relations;
         r++) {
        if (r->stream != NULL && r->origins[0] == t->origin) {
            return r;
        }
    }
    return NULL;
}

/* Returns true if a star reads the input, and the plan has no column for its other fields. */
static bool may_gain_members(const struct misfit_search *s)
{
    const Sluice__QueryInput *in = s->finder->sampled->inputs[s->input];
    return s->finder->fields[s->input][in->n_columns].uses != 0 &&
           s->relation->format.others == NULL && !keeps_type(s->finder->sampled, "*");
}

char *misfits_search(struct engine_task *t, unsigned checks)
{
    struct engine *e = t->engine;
    const struct engine_relation *r = find_relation(t);
    if (r == NULL || e->run.n == 0 || r->format.csv) {
        return NULL;
    }
    e->misfit_finder = e->misfit_finder != NULL ? e->misfit_finder : open_finder(e);
    struct misfit_search s = {.engine = e,
                              .finder = e->misfit_finder,
                              .relation = r,
                              .input = r->plan->of,
                              .checks = checks};
    bool has_suspects = field_functions_take_suspects(e->duckdb) || e->run.has_suspects;
    if (s.finder->fields == NULL) {
        return NULL;
    }
    s.gains_members = may_gain_members(&s);
    has_suspects |= s.gains_members || s.finder->reads_late || (checks & ENGINE_CHECK_ALWAYS) != 0;
    json_t *report = NULL;
    for (size_t i = 0; has_suspects && report == NULL && i < e->run.n; i++) {
        report = search_record(&s, i);
    }
    char *text = report != NULL ? json_dumps(report, JSON_COMPACT) : NULL;
    json_decref(report);
    out_free(&s.name);
    out_free(&s.text);
    return text;
}
