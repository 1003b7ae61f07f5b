/* typing_fields.c: chooses the type of a field from its uses, and converts the field to it. */
#include <string.h>

#include "client/query/db/field_functions.h"
#include "client/query/db/open_numbers.h"
#include "client/query/typing/typing_impl.h"
#include "proto/util/str.h"

/* ---- values ---- */

static bool is_number(enum field_type type)
{
    return type >= FIELD_BIGINT && type <= FIELD_DECIMAL;
}

/* Returns true if only the statement can show which type the field needs. */
static bool is_untyped(const struct field *f, bool is_column)
{
    return f->type == FIELD_UNKNOWN ||
           (!is_column && f->type == FIELD_TEXT && f->kinds != FIELD_HAS_STRING);
}

struct typed_value typing_field_value(struct field *f, bool is_column)
{
    return (struct typed_value){.field = f,
                                .is_column = is_column,
                                .numbers = {f},
                                .n_numbers = is_number(f->type) || f->type == FIELD_UNKNOWN};
}

struct typed_value typing_column_value(struct field *f)
{
    return typing_field_value(f, true);
}

struct typed_value typing_declared_value(const char *type)
{
    bool is_time = str_has_prefix(type, "TIMESTAMP") || strcmp(type, "DATE") == 0 ||
                   strcmp(type, "INTERVAL") == 0;
    return (struct typed_value){.hint = planner_is_number(type) || strcmp(type, "DECIMAL") == 0
                                            ? USE_NUMBER
                                        : strcmp(type, "BOOLEAN") == 0 ? USE_BOOLEAN
                                        : is_time                      ? USE_TIME
                                                                       : USE_TEXT};
}

unsigned typing_get_hint(const struct typed_value *v)
{
    if (v->field == NULL) {
        return v->hint;
    }
    enum field_type type = v->field->type;
    return is_untyped(v->field, v->is_column) || type == FIELD_JSON ? 0
           : is_number(type)                                        ? USE_NUMBER
           : type == FIELD_BOOLEAN                                  ? USE_BOOLEAN
           : type == FIELD_TIME                                     ? USE_TIME
                                                                    : USE_TEXT;
}

void typing_add_numbers(struct typed_value *to, const struct typed_value *from)
{
    for (size_t i = 0; i < from->n_numbers; i++) {
        size_t at = 0;
        while (at < to->n_numbers && to->numbers[at] != from->numbers[i]) {
            at++;
        }
        if (at == TYPING_NUMBERS_MAX) {
            from->numbers[i]->uses |= USE_UNKNOWN;
        } else if (at == to->n_numbers) {
            to->numbers[to->n_numbers++] = from->numbers[i];
        }
    }
}

bool typing_is_container(const struct typed_value *v)
{
    return v->field != NULL && !v->is_list &&
           (v->field->type == FIELD_JSON || v->field->type == FIELD_UNKNOWN);
}

/* ---- marks ---- */

void typing_mark(const struct typed_value *v, unsigned uses)
{
    if (v->field != NULL) {
        v->field->uses |= uses;
    }
    for (size_t i = 0; i < v->n_numbers; i++) {
        v->numbers[i]->uses |= uses & USE_INTEGER;
    }
}

void typing_mark_row(const struct typed_row *row, unsigned uses)
{
    for (size_t i = 0; i < row->n; i++) {
        typing_mark(&row->v[i].value, uses);
    }
}

void typing_clear_marks(struct field *f)
{
    f->uses = 0;
    for (struct field *m = f->members; m != NULL; m = m->next_member) {
        typing_clear_marks(m);
    }
    if (f->element != NULL) {
        typing_clear_marks(f->element);
    }
}

/* ---- types ---- */

static enum field_type choose_by_uses(const struct field *f, bool is_column)
{
    if ((f->uses & USE_NESTED) != 0 || (is_column && (f->uses & USE_JSON) != 0)) {
        return FIELD_JSON;
    }
    if ((f->uses & USE_NUMBER) != 0) {
        return f->type == FIELD_UNKNOWN ? FIELD_BIGINT : FIELD_DOUBLE;
    }
    bool is_text = (f->uses & (USE_TEXT | USE_SPELLING | (is_column ? USE_VALUE : 0))) != 0;
    return (f->uses & USE_BOOLEAN) != 0 ? FIELD_BOOLEAN
           : (f->uses & USE_TIME) != 0  ? FIELD_TIME
           : is_text                    ? FIELD_TEXT
                                        : FIELD_JSON;
}

/* Returns the type for a continuous query, which cannot widen it later. */
static struct field widen_ahead(const struct typing *t, const struct field *f, struct field type)
{
    const struct field open = {.type = FIELD_DECIMAL, .scale = OPEN_NUMBER_SCALE};
    if (t->keeps_integers) {
        return type;
    }
    if (type.type == FIELD_BIGINT && (f->uses & USE_INTEGER) == 0) {
        return f->whole_digits > FIELD_EXACT_DIGITS ? (struct field){.type = FIELD_HUGEINT} : open;
    }
    bool fits = f->whole_digits <= OPEN_NUMBER_WHOLE_DIGITS && f->scale <= OPEN_NUMBER_SCALE;
    return type.type == FIELD_DECIMAL && fits && (f->uses & USE_INTEGER) == 0 ? open : type;
}

struct field typing_choose(const struct typing *t, const struct field *f, bool is_column)
{
    struct field type = {.type = f->type, .scale = f->scale};
    unsigned uses = f->uses & ~(unsigned)(USE_JSON | USE_NESTED | USE_WRITTEN);
    if (is_column && t->number_field != NULL) { /* the shell widens its columns instead */
        type.type = f->type == FIELD_UNKNOWN ? FIELD_TEXT : f->type;
        return type;
    }
    if (is_untyped(f, is_column)) {
        type.type = choose_by_uses(f, is_column);
    } else if (uses == 0) {
        type.type = FIELD_JSON;
    } else if (f->type == FIELD_TIME && !is_column && (uses & USE_TIME) == 0 &&
               (uses == USE_SHOWN || (uses & USE_SPELLING) != 0)) {
        type.type = FIELD_TEXT;
    }
    return t->number_field == NULL ? widen_ahead(t, f, type) : type;
}

bool typing_is_open_number(const struct typing *t, const struct field *type)
{
    return t->number_field == NULL && !t->keeps_integers && type->type == FIELD_DECIMAL &&
           type->scale == OPEN_NUMBER_SCALE;
}

bool typing_stays_untyped(const struct typing *t, const struct typed_value *v)
{
    return v->field != NULL && !v->is_list && is_untyped(v->field, v->is_column) &&
           typing_choose(t, v->field, v->is_column).type == FIELD_JSON;
}

bool typing_has_open_number(const struct typing *t, const struct typed_value *v)
{
    for (size_t i = 0; i < v->n_numbers; i++) {
        const struct field type = typing_choose(t, v->numbers[i], false);
        if (typing_is_open_number(t, &type)) {
            return true;
        }
    }
    return false;
}

/* ---- rewriting ---- */

static void fill_placeholders(json_t *e, json_t *x)
{
    const char *key, *name = tree_column_name(e);
    json_t *child;
    size_t i;
    if (name != NULL && strcmp(name, "__x") == 0) {
        tree_replace(e, x);
        json_object_set_new(e, "alias", json_string(""));
        return;
    }
    json_array_foreach(e, i, child)
    {
        fill_placeholders(child, x);
    }
    json_object_foreach(e, key, child)
    {
        fill_placeholders(child, x);
    }
}

void typing_replace(struct typing *t, json_t *e, const char *sql, json_t *x)
{
    json_t *replacement = t->rewrites ? planner_expression(t->planner, sql) : NULL;
    if (replacement != NULL) {
        fill_placeholders(replacement, x);
        json_object_set_new(replacement, "alias", json_string(tree_text(e, "alias")));
        tree_replace(e, replacement);
        t->n_changes++;
    }
}

static const char *get_function(struct typing *t, const struct field *type, bool is_list)
{
    const char *name = field_function_get(t->planner->duckdb, type, is_list);
    return name != NULL ? name : "sluice_unavailable";
}

const char *typing_function(struct typing *t, enum field_type type)
{
    return get_function(t, &(struct field){.type = type}, false);
}

const char *typing_escape(struct typing *t, const char *name)
{
    struct strbuf out = {0};
    for (const char *p = name; *p != '\0'; p++) {
        strbuf_add(&out, "\\", strchr(".[\\", *p) != NULL);
        strbuf_putc(&out, *p);
    }
    return planner_own(t->planner, strbuf_detach(&out));
}

static void convert_operand(struct typing *t, const struct operand *o, struct field *f,
                            bool is_list)
{
    const struct field type = typing_choose(t, f, false);
    /* A field of several kinds has no wider type, and any value can be read as a string. */
    bool is_watched = t->number_field != NULL && type.type != FIELD_JSON &&
                      (f->type == FIELD_UNKNOWN || !is_untyped(f, false));
    t->has_open_numbers |= typing_is_open_number(t, &type);
    struct sql *call = sql_statement("%s(__x, %L, ", get_function(t, &type, is_list), o->path);
    fprintf(call->out, "%u)", is_watched ? t->number_field(t, f) : 0);
    typing_replace(t, o->e, planner_end(t->planner, call), o->base);
}

struct typed_value typing_finish(struct typing *t, struct operand *o, unsigned uses)
{
    typing_mark(&o->value, uses);
    if (o->base != NULL && t->rewrites) {
        convert_operand(t, o, o->value.field, false);
    }
    o->base = NULL;
    return o->value;
}

struct typed_value typing_finish_list(struct typing *t, struct operand *o)
{
    struct field *array = o->value.field, *element = field_get_element(array);
    array->uses |= USE_NESTED;
    if (o->base == NULL) {
        o->base = o->e;
        o->path = typing_escape(t, array->name);
    }
    if (t->rewrites) {
        convert_operand(t, o, element, true);
    }
    o->base = NULL;
    o->value = typing_field_value(element, false);
    o->value.is_list = true;
    return o->value;
}
