/* column_text.c: see column_text.h. */
#include "client/common/column_text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/job_check.h"
#include "proto/util/csv.h"
#include "proto/util/err.h"

static const char *blanks(const char *p)
{
    return p + strspn(p, " \t\r\n");
}

/* Behind the text whose first quote is at p; two quotes stand for one. NULL: it has no end. */
static const char *quote_end(const char *p)
{
    size_t n = strlen(p + 1), quoted = quoted_length(p + 1, n, *p);
    return quoted < n ? p + quoted + 2 : NULL;
}

/* What stands between the quotes at p and before end. */
static char *unquoted(const char *p, const char *end)
{
    size_t n = (size_t)(end - p) - 2;
    char *out = xmalloc(n + 1);
    out[quoted_decode(out, p + 1, n, *p)] = '\0';
    return out;
}

static char *copied(const char *p, const char *end)
{
    while (end > p && strchr(" \t\r\n", end[-1]) != NULL) {
        end--;
    }
    char *out = strndup(p, (size_t)(end - p));
    sluice_assert(out != NULL);
    return out;
}

/* Behind the type at p: commas in its brackets belong to it. NULL: a bracket has no partner. */
static const char *type_end(const char *p)
{
    int depth = 0;
    for (; *p != '\0' && *p != '\'' && depth >= 0 && (*p != ',' || depth > 0); p++) {
        depth += (*p == '(') - (*p == ')');
    }
    return depth == 0 ? p : NULL;
}

static Sluice__QueryColumn *add(Sluice__StreamColumns *to)
{
    Sluice__QueryColumn *c = xmalloc(sizeof *c);
    sluice__query_column__init(c);
    to->columns = xrealloc(to->columns, (to->n_columns + 1) * sizeof *to->columns);
    to->columns[to->n_columns++] = c;
    return c;
}

/* One column at *p, which moves behind it. */
static bool read_one(const char **p, Sluice__StreamColumns *to, char why[ERR_MAX])
{
    const char *at = *p, *end = *at == '"' ? quote_end(at) : at + strcspn(at, " \t\r\n,'\"");
    if (end == NULL || end == at) {
        return err_fail(why, "a column is wanted at '%.40s', such as id BIGINT", at);
    }
    Sluice__QueryColumn *c = add(to);
    c->name = *at == '"' ? unquoted(at, end) : copied(at, end);
    at = blanks(end);
    end = type_end(at);
    if (end == NULL) {
        return err_fail(why, "the type of column %.60s has a bracket without its partner: %.40s",
                        c->name, at);
    }
    c->type = copied(at, end);
    if (*end == '\'') {
        at = end;
        end = quote_end(at);
        if (end == NULL) {
            return err_fail(why, "the path of column %.60s has no end: %.40s", c->name, at);
        }
        c->path = unquoted(at, end);
    }
    *p = blanks(end);
    return **p == ',' || **p == '\0' ||
           err_fail(why, "a comma is wanted at '%.40s', behind column %.60s", *p, c->name);
}

static bool names_differ(const Sluice__StreamColumns *c, char why[ERR_MAX])
{
    for (size_t i = 0; i < c->n_columns; i++) {
        for (size_t k = 0; k < i; k++) {
            if (strcasecmp(c->columns[i]->name, c->columns[k]->name) == 0) {
                return err_fail(why,
                                "two columns are called %.100s: SQL does not tell upper and lower "
                                "case apart",
                                c->columns[i]->name);
            }
        }
    }
    return true;
}

Sluice__StreamColumns *column_text_read(const char *text, char why[ERR_MAX])
{
    Sluice__StreamColumns *all = xmalloc(sizeof *all);
    sluice__stream_columns__init(all);
    const char *p = blanks(text);
    bool ok = true, more = true;
    while (ok && more) {
        ok = all->n_columns < QUERY_COLUMNS_MAX
                 ? read_one(&p, all, why)
                 : err_fail(why, "at most %d columns are taken", QUERY_COLUMNS_MAX);
        more = *p == ',';
        p = more ? blanks(p + 1) : p;
    }
    ok = ok && query_columns_ok(all->columns, all->n_columns, why) && names_differ(all, why);
    if (!ok) {
        sluice__stream_columns__free_unpacked(all, NULL);
        return NULL;
    }
    return all;
}

char *column_text_write(Sluice__QueryColumn *const *columns, size_t n)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    char *text;
    size_t len;
    FILE *out = open_memstream(&text, &len);
    sluice_assert(out != NULL);
    for (size_t i = 0; i < n; i++) {
        const Sluice__QueryColumn *c = columns[i];
        fputs(i > 0 ? ", " : "", out);
        if (c->name[strspn(c->name, plain)] == '\0') {
            fputs(c->name, out);
        } else {
            quoted_write(byte_writer_file(out), c->name, strlen(c->name), '"');
        }
        fprintf(out, " %s", c->type);
        if (c->path[0] != '\0') {
            fputc(' ', out);
            quoted_write(byte_writer_file(out), c->path, strlen(c->path), '\'');
        }
    }
    fclose(out);
    return text;
}
