/* misfit_remedy.c: chooses the columns that hold a value, and determines what an update to them
 * does to the query's state. See misfits.h. */
#include <stdio.h>

#include "client/query/db/stream_columns.h"
#include "client/query/engine/misfits.h"
#include "client/query/plan/plan_edit.h"
#include "client/query/typing/typing.h"
#include "proto/jobs/field.h"
#include "proto/utf8.h"
#include "proto/util/array.h"

enum { MEMBER_NAME_MAX = 100 };

/* ---- columns ---- */

bool misfit_is_computed(const struct field *f)
{
    bool is_text = f->type == FIELD_UNKNOWN || f->type == FIELD_TEXT;
    return (f->uses & (USE_NUMBER | USE_TIME | USE_BOOLEAN)) != 0 ||
           (!is_text && (f->uses & USE_ORDER) != 0);
}

bool misfit_is_read_as_text(const struct field *f)
{
    return (f->uses & (USE_TEXT | USE_SPELLING)) != 0;
}

static void add_literal(struct field *f, const char *json)
{
    field_add_json(f, (struct text_span){json, strlen(json)});
}

static void set_inferred_type(Sluice__QueryColumn *c, const struct field *f)
{
    char type[FIELD_TYPE_NAME_MAX];
    struct strbuf sample = {0};
    field_type_name(f, type);
    field_write_sample(f, SIZE_MAX, &sample);
    job_string_set(&c->type, type, strlen(type));
    job_string_set(&c->sample, sample.data, sample.len);
    strbuf_free(&sample);
}

/* Returns the nested field of `column` that corresponds to the path's last one. */
static struct field *follow_path(struct field *column, const struct misfit_path *path)
{
    struct field *f = column;
    for (size_t i = 1; i < path->n; i++) {
        bool is_element = path->fields[i] == path->fields[i - 1]->element;
        add_literal(f, is_element ? "[]" : "{}");
        f = is_element ? field_get_element(f) : field_get_member(f, path->fields[i]->name);
    }
    return f;
}

static bool is_number(enum field_type type)
{
    return type >= FIELD_BIGINT && type <= FIELD_DECIMAL;
}

bool misfit_widen_column(Sluice__QueryColumn *c, const struct misfit_path *path)
{
    const struct field *used = path->fields[path->n - 1];
    struct field column = {0};
    field_read_sample(&column, c->sample);
    struct field *f = follow_path(&column, path);
    bool was_unknown = f->type == FIELD_UNKNOWN;
    field_add_json(f, path->value);
    bool is_allowed =
        !misfit_is_computed(used) ||
        (is_number(f->type) && (!was_unknown || (used->uses & (USE_TIME | USE_BOOLEAN)) == 0));
    if (!misfit_is_computed(used) && misfit_is_read_as_text(used) &&
        (was_unknown || !is_number(f->type))) {
        f->type = FIELD_TEXT;
        f->kinds = FIELD_HAS_STRING;
    }
    char *before = xstrdup(c->sample);
    set_inferred_type(c, &column);
    bool has_changed = strcmp(before, c->sample) != 0; /* so widening cannot repeat forever */
    free(before);
    field_deinit(&column);
    return is_allowed && has_changed;
}

static bool is_name_taken(const Sluice__QueryInput *in, const char *name)
{
    return ARRAY_HAS_BY(strcasecmp, in->columns, in->n_columns, ->name, name) ||
           ARRAY_HAS_BY(strcasecmp, stream_columns, STREAM_COLUMNS, , name);
}

bool misfit_add_column(Sluice__QueryInput *in, struct text_span name, struct text_span value)
{
    char member[MEMBER_NAME_MAX + 1], text[2 * MEMBER_NAME_MAX];
    snprintf(member, sizeof member, "%.*s", (int)min_u64(name.n, MEMBER_NAME_MAX), name.p);
    if (name.n == 0 || strlen(member) != name.n || !utf8_valid(name.p, name.n) ||
        strchr(member, '"') != NULL) {
        return false;
    }
    size_t underscores = strspn(member, "_"); /* the planner reserves names that start with two */
    const char *stem = member + underscores - (underscores > 0);
    snprintf(text, sizeof text, "%s", stem);
    for (unsigned n = 2; is_name_taken(in, text); n++) {
        snprintf(text, sizeof text, "%s%s%u", stem, strcmp(stem, "_") != 0 ? "_" : "", n);
    }
    Sluice__QueryColumn *c = job_field_append_message(job_field_find(&in->base, "columns"));
    job_string_set(&c->name, text, strlen(text));
    if (strcmp(text, member) != 0) {
        snprintf(text, sizeof text, "$.\"%s\"", member);
        job_string_set(&c->path, text, strlen(text));
    }
    struct field f = {0};
    field_add_json(&f, value);
    set_inferred_type(c, &f);
    c->inferred = true;
    return true;
}

/* ---- the update ---- */

static size_t count_result_columns(const struct plan *p)
{
    size_t n = 0;
    for (size_t i = 0; i < p->n_statements; i++) {
        n += p->statements[i].inner ? 0 : p->statements[i].columns.n;
    }
    return n;
}

/* Earlier contents of a table from S3 or PostgreSQL are not stored. */
static bool reads_changing_table(const struct plan *p, const struct plan_statement *s)
{
    bool found = false;
    for (size_t f = 0; f < s->n_feeds; f++) {
        const struct plan_relation *r = &p->relations[s->feeds[f].relation];
        found |= r->kind == PLAN_TABLE && p->query->tables[r->of]->data.len == 0;
    }
    return found;
}

/* Returns true if the update changes no result, provided that the records for a rebuild exist. */
static bool is_exact(const struct plan *p, const struct plan_edit *edit)
{
    bool exact = true;
    for (size_t i = 0; i < edit->n_previous; i++) {
        exact &= !edit->previous[i].ends_early;
    }
    for (size_t i = 0; i < edit->n_statements; i++) {
        const struct edit_statement *s = &edit->statements[i];
        exact &= s->outcome != EDIT_STARTS_EMPTY &&
                 !(s->runs && reads_changing_table(p, &p->statements[i]));
    }
    for (size_t i = 0; i < p->n_targets; i++) { /* rows beyond the lifetime cannot be corrected */
        exact &= !edit->corrects[i] || p->query->state_lifetime_ms == 0;
    }
    return exact;
}

/* Earlier records lack an added column, so its values in the state need no records. */
static json_t *list_needed_inputs(const Sluice__Query *q, const struct plan_edit *edit, bool adds)
{
    json_t *list = json_array();
    for (size_t i = 0; i < q->n_inputs; i++) {
        const struct edit_input *in = &edit->inputs[i];
        if (in->is_replayed && !(adds && in->only_fills)) {
            json_array_append_new(
                list, json_pack("[Ib]", (json_int_t)i, in->from_oldest && !in->needs_versions));
        }
    }
    return list;
}

static json_t *list_changed_columns(const Sluice__QueryInput *was, const Sluice__QueryInput *is)
{
    json_t *list = json_array();
    for (size_t i = 0; i < is->n_columns; i++) {
        const Sluice__QueryColumn *c = is->columns[i];
        if (i >= was->n_columns || strcmp(c->type, was->columns[i]->type) != 0 ||
            strcmp(c->sample, was->columns[i]->sample) != 0) {
            json_array_append_new(list, json_pack("[ssss]", c->name, c->type, c->sample, c->path));
        }
    }
    return list;
}

enum misfit_effect misfit_assess(struct engine *e, const Sluice__Query *wider, size_t input,
                                 json_t *report)
{
    const Sluice__Query *q = e->options.query;
    struct engine_options options = e->options;
    char ignored[ERR_MAX];
    options.query = wider;
    struct engine *next = engine_open(&options, ignored);
    if (next == NULL) {
        return MISFIT_INVALID;
    }
    bool adds = wider->inputs[input]->n_columns > q->inputs[input]->n_columns;
    /* An untyped plan would compare nested fields as JSON text. */
    bool is_usable = adds ? count_result_columns(next->plan) > count_result_columns(e->plan)
                          : !next->plan->is_untyped || e->plan->is_untyped;
    if (is_usable) {
        const struct plan_edit_options o = {
            .previous_query = q, .query = wider, .previous_plan = e->plan, .plan = next->plan};
        struct plan_edit *edit = plan_edit_compare(next->duckdb, &o);
        json_object_set_new(report, "columns",
                            list_changed_columns(q->inputs[input], wider->inputs[input]));
        json_object_set_new(report, "exact", json_boolean(is_exact(next->plan, edit)));
        json_object_set_new(report, "needs", list_needed_inputs(wider, edit, adds));
        plan_edit_free(edit);
    }
    engine_close(next);
    return is_usable ? MISFIT_USABLE : adds ? MISFIT_NO_EFFECT : MISFIT_INVALID;
}
