/* columns.c: see columns.h. */
#include "client/query/shell/columns.h"

#include <stdlib.h>
#include <string.h>

#include "proto/util/numbers.h"
#include "client/query/engine/prepared.h"
#include "client/query/engine/table_file.h"
#include "proto/base.h"
#include "proto/job.h"
#include "proto/message.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

enum { MEMBER_NAME_MAX = 100 };

/* ---- declared columns ---- */

bool columns_resolve_types(struct duckdb *d, Sluice__QueryColumn *const *columns, size_t n,
                           struct cell_type **types, char err[ERR_MAX])
{
    /* validate first, because the types are embedded in SQL */
    if (!query_columns_ok(columns, n, err)) {
        return false;
    }
    struct plan_column *v = xcalloc(n + 1, sizeof *v);
    for (size_t i = 0; i < n; i++) {
        v[i] = (struct plan_column){columns[i]->name, columns[i]->type};
    }
    bool ok = types_of(d, &(struct plan_columns){v, n}, types, err);
    free(v);
    return ok;
}

static bool init_format(struct declared_columns *c, char err[ERR_MAX])
{
    const struct record_options o = {.columns = c->columns->columns,
                                     .types = c->types,
                                     .n_columns = c->columns->n_columns,
                                     .splits_json = true};
    return record_format_init(&c->format, &o, err);
}

struct declared_columns *declared_open(struct duckdb *d, Sluice__StreamColumns *columns,
                                       char err[ERR_MAX])
{
    struct declared_columns *c = xcalloc(1, sizeof *c);
    c->columns = columns;
    if (!columns_resolve_types(d, columns->columns, columns->n_columns, &c->types, err) ||
        !init_format(c, err)) {
        declared_close(d, c);
        c = NULL;
    }
    return c;
}

/* Creates the type without running SQL, which is impossible while a statement is being bound. */
static void *create_field_type(struct duckdb *d, const struct field *f)
{
    static const int ids[FIELD_JSON + 1] = {[FIELD_BOOLEAN] = DUCKDB_BOOLEAN,
                                            [FIELD_BIGINT] = DUCKDB_BIGINT,
                                            [FIELD_HUGEINT] = DUCKDB_HUGEINT,
                                            [FIELD_DOUBLE] = DUCKDB_DOUBLE,
                                            [FIELD_TIME] = DUCKDB_TIMESTAMP_TZ};
    if (f->type == FIELD_DECIMAL) {
        return d->create_decimal_type(NUMBER_DIGITS_MAX, (uint8_t)f->scale);
    }
    void *type = d->create_logical_type(ids[f->type] != 0 ? ids[f->type] : DUCKDB_VARCHAR);
    if (f->type == FIELD_JSON) {
        d->logical_type_set_alias(type, "JSON");
    }
    return type;
}

struct declared_columns *declared_from_fields(struct duckdb *d, const struct fields *fields)
{
    struct declared_columns *c = xcalloc(1, sizeof *c);
    char err[ERR_MAX];
    c->columns = columns_new();
    c->types = xcalloc(fields->n + 1, sizeof *c->types);
    for (size_t i = 0; i < fields->n; i++) {
        columns_add_field(c->columns, &fields->v[i], fields->v[i].name)->inferred = true;
        cell_type_init(&c->types[i], d, create_field_type(d, &fields->v[i]));
    }
    bool ok = init_format(c, err);
    sluice_assert(ok); /* inferred columns have supported types, and no paths */
    return c;
}

void declared_close(struct duckdb *d, struct declared_columns *c)
{
    if (c != NULL) {
        record_format_deinit(&c->format);
        types_free(d, c->types, c->types != NULL ? c->columns->n_columns : 0);
        sluice__stream_columns__free_unpacked(c->columns, NULL);
        free(c);
    }
}

bool columns_same(const Sluice__StreamColumns *a, const Sluice__StreamColumns *b)
{
    bool same = (a == NULL) == (b == NULL) && (a == NULL || a->n_columns == b->n_columns);
    for (size_t i = 0; same && a != NULL && i < a->n_columns; i++) {
        const Sluice__QueryColumn *x = a->columns[i], *y = b->columns[i];
        same = strcmp(x->name, y->name) == 0 && strcmp(x->type, y->type) == 0 &&
               strcmp(x->path, y->path) == 0;
    }
    return same;
}

/* ---- lists ---- */

Sluice__StreamColumns *columns_new(void)
{
    Sluice__StreamColumns *c = xmalloc(sizeof *c);
    sluice__stream_columns__init(c);
    return c;
}

Sluice__QueryColumn *columns_add(Sluice__StreamColumns *to, const char *name, size_t name_len,
                                 const char *type, size_t type_len)
{
    Sluice__QueryColumn *c = xmalloc(sizeof *c);
    sluice__query_column__init(c);
    c->name = strndup(name, name_len);
    c->type = strndup(type, type_len);
    sluice_assert(c->name != NULL && c->type != NULL);
    to->columns = xrealloc(to->columns, (to->n_columns + 1) * sizeof *to->columns);
    to->columns[to->n_columns++] = c;
    return c;
}

Sluice__QueryColumn *columns_add_field(Sluice__StreamColumns *to, const struct field *f,
                                       const char *name)
{
    char type[FIELD_TYPE_NAME_MAX];
    field_type_name(f, type);
    Sluice__QueryColumn *c = columns_add(to, name, strlen(name), type, strlen(type));
    if (strcmp(name, f->name) != 0) {
        struct strbuf path = {0};
        strbuf_printf(&path, strchr(f->name, '"') == NULL ? "$.\"%s\"" : "$['%s']", f->name);
        c->path = strbuf_detach(&path);
    }
    return c;
}

void columns_clear_inferred(Sluice__QueryColumn *const *columns, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        columns[i]->inferred = false;
    }
}

/* ---- a stream's columns ---- */

char **columns_sql_names(const Sluice__StreamColumns *c)
{
    char **names = xcalloc(STREAM_COLUMNS + c->n_columns + 1, sizeof *names);
    for (size_t i = 0; i < STREAM_COLUMNS + c->n_columns; i++) {
        const char *name =
            i < STREAM_COLUMNS ? stream_columns[i] : c->columns[i - STREAM_COLUMNS]->name;
        names[i] = table_unique_name(name, names, i);
    }
    for (size_t i = 0; i < STREAM_COLUMNS; i++) {
        free(names[i]);
    }
    memmove(names, names + STREAM_COLUMNS, (c->n_columns + 1) * sizeof *names);
    return names;
}

void columns_free_names(char **names)
{
    for (size_t i = 0; names[i] != NULL; i++) {
        free(names[i]);
    }
    free(names);
}

/* Returns the inferred columns under their SQL names. Omits members that a query cannot have as
 * columns, such as those that start with __, which the engine reserves. */
static Sluice__StreamColumns *infer_columns(struct streams *s, const struct stream_table *t)
{
    struct declared_columns *all = declared_from_fields(s->duckdb, &t->fields);
    char **names = columns_sql_names(all->columns);
    Sluice__StreamColumns *usable = columns_new();
    for (size_t i = 0; i < t->fields.n; i++) {
        const char *member = t->fields.v[i].name;
        if (strchr(member, '"') == NULL && strlen(member) <= MEMBER_NAME_MAX &&
            strncmp(member, "__", 2) != 0) {
            columns_add_field(usable, &t->fields.v[i], names[i])->inferred = true;
        }
    }
    columns_free_names(names);
    declared_close(s->duckdb, all);
    return usable;
}

Sluice__StreamColumns *columns_for_stream(struct streams *s, const char *stream, bool *empty,
                                          char err[ERR_MAX])
{
    struct stream_table *t = streams_table(s, stream, err);
    if (t == NULL) {
        return NULL;
    }
    *empty = t->declared == NULL && !t->has_records;
    return t->declared != NULL ? message_clone(&t->declared->columns->base) : infer_columns(s, t);
}
