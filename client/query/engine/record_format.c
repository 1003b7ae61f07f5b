/* record_format.c: validates the description of an input or table; see records.h. */
#include "client/query/engine/records.h"
#include "client/query/db/fields.h"
#include "client/query/db/values.h"

/* Checks that column c flattens the same array as the earlier columns. */
static bool check_flattened(const struct record_format *f, const struct record_column *c,
                            char err[ERR_MAX])
{
    const struct record_column *first = f->flattened;
    bool same = first->n_array_steps == c->n_array_steps;
    for (size_t i = 0; same && i < c->n_array_steps; i++) {
        same = json_step_equals(&first->path.steps[i], &c->path.steps[i]);
    }
    return same || err_fail(err,
                            "columns %s and %s take their rows from different arrays. Only one "
                            "array can be flattened; end the other path at [0:] to get it as text",
                            first->declared->name, c->declared->name);
}

static bool init_column_path(struct record_format *f, struct record_column *c, char err[ERR_MAX])
{
    const char *name = c->declared->name;
    const char *path = c->declared->path;
    if (path[0] == '\0') {
        c->path = (struct json_path){xcalloc(1, sizeof *c->path.steps), 1};
        c->path.steps->name = (struct text_span){name, strlen(name)};
        return true;
    }
    if (!json_path_parse(path, &c->path)) {
        return err_fail(err,
                        "column %s: %s is not a supported path. Write it like $.customer.name, "
                        "$.items[0] or $.items[0:].price",
                        name, path);
    }
    if (c->path.n > 0 && c->path.steps[c->path.n - 1].kind == JSON_STEP_ALL) {
        c->path.n--; /* a path that ends with [0:] selects the array as one value */
    }
    f->rows_are_objects &= c->path.n > 0 && c->path.steps->kind == JSON_STEP_MEMBER;
    for (size_t i = 0; i < c->path.n; i++) {
        if (c->path.steps[i].kind != JSON_STEP_ALL) {
            continue;
        }
        if (c->n_array_steps > 0) {
            return err_fail(err, "column %s: %s flattens two arrays, and only one is supported",
                            name, path);
        }
        c->n_array_steps = i + 1;
        f->flattened = f->flattened != NULL ? f->flattened : c;
    }
    return c->n_array_steps == 0 || check_flattened(f, c, err);
}

static void read_sample(struct record_column *c)
{
    struct field sampled = {0};
    c->is_open = c->declared->inferred && c->declared->sample[0] != '\0';
    field_read_sample(&sampled, c->is_open ? c->declared->sample : "");
    c->sampled_type = (int)sampled.type;
    field_deinit(&sampled);
}

static bool init_columns(struct record_format *f, const struct record_options *o, char err[ERR_MAX])
{
    f->columns = xcalloc(o->n_columns + 1, sizeof *f->columns);
    for (size_t i = 0; i < o->n_columns; i++) {
        struct record_column *c = &f->columns[f->n++];
        *c = (struct record_column){.declared = o->columns[i], .type = &o->types[i]};
        c->metadata = o->is_table ? NULL : metadata_find_path(c->declared->path);
        if (c->metadata != NULL && c->type->id != c->metadata->type_id) {
            return err_fail(err, "column %s: the path %s needs the type %s", c->declared->name,
                            c->metadata->path, c->metadata->type);
        }
        if (c->metadata != NULL) {
            continue;
        }
        c->index = f->n_in_data++;
        f->inferred |= c->declared->inferred != 0 || c->declared->from_schema != 0;
        if (!value_type_known(c->type)) {
            return err_fail(err,
                            "column %s: records have no values of the type %s. Declare it as JSON "
                            "or VARCHAR, and cast it where you use it",
                            c->declared->name, c->declared->type);
        }
        read_sample(c);
        if (!f->csv && c->type->json && strcmp(c->declared->path, OTHER_FIELDS_PATH) == 0) {
            f->others = c;
        } else if (!f->csv && !init_column_path(f, c, err)) {
            return false;
        }
    }
    return true;
}

bool record_format_init(struct record_format *f, const struct record_options *o, char err[ERR_MAX])
{
    const char *row_separator = o->row_separator != NULL ? o->row_separator : "";
    const char *row_path = o->row_path != NULL ? o->row_path : "";
    *f = (struct record_format){
        .csv = o->format == SLUICE__QUERY_FORMAT__QUERY_CSV,
        .rejects_duplicates = o->rejects_duplicates,
        .booleans_are_numbers = o->booleans_are_numbers,
        .is_table = o->is_table,
        .syntax = csv_syntax_make(o->separator != NULL ? o->separator : "", row_separator),
        .fields_max = SIZE_MAX,
        .rows_are_objects = true};
    if (!init_columns(f, o, err)) {
        return false;
    }
    if (f->csv) {
        f->has_several_rows = f->syntax.row_end != CSV_ONE_ROW;
        return strcmp(f->syntax.separator.p, row_separator) != 0 ||
               err_fail(err, "the separators of columns and of rows must differ");
    }
    f->has_several_rows = (o->splits_json && f->n_in_data > 0 && !f->inferred) ||
                          row_path[0] != '\0' || f->flattened != NULL;
    return json_path_parse(row_path, &f->row_path) ||
           err_fail(err, "%s is not a supported row path. Write it like $.order or $.items[0:]",
                    row_path);
}

void record_format_deinit(struct record_format *f)
{
    for (size_t i = 0; i < f->n; i++) {
        free(f->columns[i].path.steps);
    }
    free(f->columns);
    free(f->row_path.steps);
    *f = (struct record_format){0};
}
