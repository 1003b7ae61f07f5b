/* column_text.c: see column_text.h. */
#include "client/common/column_text.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/job_check.h"
#include "proto/util/array.h"
#include "proto/util/csv.h"
#include "proto/util/err.h"

static const char *skip_whitespace(const char *p)
{
    return p + strspn(p, " \t\r\n");
}

/* Returns the position after the quoted string that starts at p, or NULL if it is unterminated. A
 * doubled quote is an escaped quote. */
static const char *quote_end(const char *p)
{
    size_t n = strlen(p + 1), quoted = quoted_length(p + 1, n, *p);
    return quoted < n ? p + quoted + 2 : NULL;
}

/* Returns a malloc'ed copy of the quoted string [p, end), without its quotes and unescaped. */
static char *copy_unquoted(const char *p, const char *end)
{
    size_t n = (size_t)(end - p) - 2;
    char *out = xmalloc(n + 1);
    out[quoted_decode(out, p + 1, n, *p)] = '\0';
    return out;
}

static char *copy_trimmed(const char *p, const char *end)
{
    while (end > p && strchr(" \t\r\n", end[-1]) != NULL) {
        end--;
    }
    char *out = strndup(p, (size_t)(end - p));
    sluice_assert(out != NULL);
    return out;
}

/* Returns the position after the type at p, or NULL if its parentheses are unbalanced. Commas
 * inside parentheses are part of the type. */
static const char *type_end(const char *p)
{
    int depth = 0;
    for (; *p != '\0' && *p != '\'' && depth >= 0 && (*p != ',' || depth > 0); p++) {
        depth += (*p == '(') - (*p == ')');
    }
    return depth == 0 ? p : NULL;
}

static Sluice__QueryColumn *append_column(Sluice__StreamColumns *to)
{
    Sluice__QueryColumn *c = xmalloc(sizeof *c);
    sluice__query_column__init(c);
    to->columns = xrealloc(to->columns, (to->n_columns + 1) * sizeof *to->columns);
    to->columns[to->n_columns++] = c;
    return c;
}

/* Parses one column at *p and advances *p past it. Returns false and fills `err` on a syntax
 * error. */
static bool parse_column(const char **p, Sluice__StreamColumns *to, char err[ERR_MAX])
{
    const char *at = *p, *end = *at == '"' ? quote_end(at) : at + strcspn(at, " \t\r\n,'\"");
    if (end == NULL || end == at) {
        return err_fail(err, "expected a column definition such as id BIGINT at '%.40s'", at);
    }
    Sluice__QueryColumn *c = append_column(to);
    c->name = *at == '"' ? copy_unquoted(at, end) : copy_trimmed(at, end);
    at = skip_whitespace(end);
    end = type_end(at);
    if (end == NULL) {
        return err_fail(err, "the type of column %.60s has an unmatched bracket: %.40s", c->name,
                        at);
    }
    c->type = copy_trimmed(at, end);
    if (*end == '\'') {
        at = end;
        end = quote_end(at);
        if (end == NULL) {
            return err_fail(err, "the path of column %.60s is not terminated: %.40s", c->name, at);
        }
        c->path = copy_unquoted(at, end);
    }
    *p = skip_whitespace(end);
    return **p == ',' || **p == '\0' ||
           err_fail(err, "expected a comma at '%.40s', after column %.60s", *p, c->name);
}

static bool names_differ(const Sluice__StreamColumns *c, char err[ERR_MAX])
{
    for (size_t i = 0; i < c->n_columns; i++) {
        if (ARRAY_HAS_BY(strcasecmp, c->columns, i, ->name, c->columns[i]->name)) {
            return err_fail(err, "duplicate column name %.100s (names are case-insensitive)",
                            c->columns[i]->name);
        }
    }
    return true;
}

Sluice__StreamColumns *column_text_read(const char *text, char err[ERR_MAX])
{
    Sluice__StreamColumns *all = xmalloc(sizeof *all);
    sluice__stream_columns__init(all);
    const char *p = skip_whitespace(text);
    bool ok = true, more = true;
    while (ok && more) {
        ok = all->n_columns < QUERY_COLUMNS_MAX
                 ? parse_column(&p, all, err)
                 : err_fail(err, "too many columns (the limit is %d)", QUERY_COLUMNS_MAX);
        more = *p == ',';
        p = more ? skip_whitespace(p + 1) : p;
    }
    ok = ok && query_columns_ok(all->columns, all->n_columns, err) && names_differ(all, err);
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

bool columns_contain(Sluice__QueryColumn *const *columns, size_t n, const char *name)
{
    return ARRAY_HAS_BY(strcasecmp, columns, n, ->name, name);
}
