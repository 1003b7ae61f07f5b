/* table.c: see table.h. PostgreSQL itself converts the JSON to rows, so no number or timestamp is
 * rounded by the worker. */
#include "client/worker/delivery/table.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/strbuf.h"

/* ---- the table's columns ---- */

void table_free(struct pg_table *t)
{
    for (size_t i = 0; i < t->n; i++) {
        free(t->v[i].name);
        free(t->v[i].quoted);
    }
    free(t->v);
    free(t->name);
    free(t->marker_table);
    *t = (struct pg_table){.n = 0};
}

static int find_column(const PGresult *r, const char *name)
{
    int row = PQntuples(r) - 1;
    while (row >= 0 && strcmp(PQgetvalue(r, row, 2), name) != 0) {
        row--;
    }
    return row;
}

bool pg_table_describe(struct database_session *u, const Sluice__DeliveryTable *settings,
                       struct pg_table *out)
{
    *out = (struct pg_table){.n = 0};
    const char *const name = settings->name;
    PGresult *r = database_query(
        u,
        "SELECT format('%I.%I', n.nspname, c.relname), format('%I.sluice_deliveries', n.nspname),"
        " a.attname, quote_ident(a.attname) FROM pg_class c JOIN pg_namespace n ON n.oid = "
        "c.relnamespace"
        " JOIN pg_attribute a ON a.attrelid = c.oid WHERE c.oid = to_regclass($1) AND a.attnum > 0"
        " AND NOT a.attisdropped AND a.attgenerated = '' AND a.attidentity <> 'a' ORDER BY "
        "a.attnum",
        1, &name);
    if (r == NULL) {
        return false;
    }
    size_t known = (size_t)PQntuples(r), n = settings->n_columns > 0 ? settings->n_columns : known;
    if (known == 0 || n > TABLE_COLUMNS_MAX) {
        snprintf(u->error, sizeof u->error,
                 known == 0 ? "there is no table '%.150s'" : "too many columns for '%.150s'", name);
        snprintf(u->state, sizeof u->state, "42P01"); /* undefined_table */
        PQclear(r);
        return false;
    }
    out->name = xstrdup(PQgetvalue(r, 0, 0));
    out->marker_table = xstrdup(PQgetvalue(r, 0, 1));
    out->v = xcalloc(n, sizeof *out->v);
    for (size_t i = 0; i < n; i++) {
        const Sluice__DeliveryColumn *wanted =
            settings->n_columns > 0 ? settings->columns[i] : NULL;
        int row = wanted != NULL ? find_column(r, wanted->name) : (int)i;
        if (row < 0) {
            snprintf(u->error, sizeof u->error,
                     "table '%.80s' has no column '%.100s' that can be written", name,
                     wanted->name);
            snprintf(u->state, sizeof u->state, "42703"); /* undefined_column */
            PQclear(r);
            table_free(out);
            return false;
        }
        out->v[out->n++] = (struct pg_column){
            xstrdup(PQgetvalue(r, row, 2)), xstrdup(PQgetvalue(r, row, 3)),
            wanted != NULL ? wanted->path[0] != '\0' ? wanted->path : wanted->name : NULL};
    }
    PQclear(r);
    return true;
}

/* ---- rows ---- */

static int compare_rows(const void *a, const void *b, void *arg)
{
    const struct pg_row *x = a, *y = b;
    int order = memcmp(x->fields, y->fields, (((const struct pg_table *)arg)->n + 7) / 8);
    return order != 0 ? order : x->record < y->record ? -1 : x->record > y->record;
}

void table_sort(const struct pg_table *t, struct pg_row *rows, size_t n)
{
    qsort_r(rows, n, sizeof *rows, compare_rows, (void *)(uintptr_t)t);
}

/* ---- the statement ---- */

static void add_literal(struct strbuf *s, PGconn *c, const char *text, size_t n)
{
    char *literal = PQescapeLiteral(c, text, n);
    strbuf_printf(s, "%s", literal != NULL ? literal : "NULL");
    PQfreemem(literal);
}

/* Appends an SQL expression for the value at `path`. As in document_field(), a field with exactly
 * that name takes precedence over a nested one. */
static void add_path(struct strbuf *s, PGconn *c, const char *path)
{
    if (path[0] == '$') {
        path += path[1] == '.' ? 2 : 1;
    }
    if (path[0] == '\0') {
        strbuf_printf(s, "j.d");
        return;
    }
    strbuf_printf(s, "coalesce(j.d -> ");
    add_literal(s, c, path, strlen(path));
    strbuf_printf(s, ", j.d #> ARRAY[");
    for (const char *p = path;; p++) {
        size_t n = strcspn(p, ".");
        add_literal(s, c, p, n);
        p += n;
        if (*p == '\0') {
            break;
        }
        strbuf_printf(s, ", ");
    }
    strbuf_printf(s, "])");
}

char *table_insert(const struct pg_table *t, PGconn *c, const uint8_t *fields)
{
    struct strbuf s = {0};
    for (int select = 0; select < 2; select++) {
        const char *comma = "";
        strbuf_printf(&s, select ? ") SELECT " : "INSERT INTO %s (", t->name);
        for (size_t i = 0; i < t->n; i++) {
            if (fields[i / 8] >> i % 8 & 1) {
                strbuf_printf(&s, "%s%s%s", comma, select ? "r." : "", t->v[i].quoted);
                comma = ", ";
            }
        }
    }
    strbuf_printf(&s,
                  " FROM pg_temp.sluice_rows s, LATERAL (SELECT s.doc::jsonb AS d OFFSET 0) j,"
                  " LATERAL jsonb_populate_record(NULL::%s, ",
                  t->name);
    if (t->v[0].path == NULL) {
        strbuf_printf(&s, "j.d");
    } else {
        strbuf_printf(&s, "'{}'::jsonb");
        for (size_t i = 0; i < t->n; i++) {
            if (fields[i / 8] >> i % 8 & 1) {
                strbuf_printf(&s, " || jsonb_build_object(");
                add_literal(&s, c, t->v[i].name, strlen(t->v[i].name));
                strbuf_printf(&s, ", ");
                add_path(&s, c, t->v[i].path);
                strbuf_printf(&s, ")");
            }
        }
    }
    strbuf_printf(&s,
                  ") r WHERE s.n >= $1::int AND s.n < $2::int ORDER BY s.n ON CONFLICT DO NOTHING");
    return s.data;
}
