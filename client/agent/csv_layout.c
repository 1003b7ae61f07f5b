#include "client/agent/csv_layout.h"

#include <stdlib.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/case_fold.h"
#include "proto/util/str.h"

/* Returns s after the characters that do not count in a name. These include the quotes that remain
 * after a space, and the byte order mark that remains when files are concatenated. */
static const char *skip_ignored(const char *s)
{
    for (;; s++) {
        if (s[0] == '\xef' && s[1] == '\xbb' && s[2] == '\xbf') {
            s += 2;
        } else if (*s != ' ' && *s != '\t' && *s != '\r' && *s != '"' && *s != '-' && *s != '_') {
            return s;
        }
    }
}

/* Returns the position after the name if s starts with it, otherwise NULL. */
static const char *skip_name(const char *s, const char *name, locale_t letters)
{
    for (;;) {
        s = skip_ignored(s);
        name = skip_ignored(name);
        if (*name == '\0') {
            return s;
        }
        if (*s == '\0' || case_fold_next(&s, letters) != case_fold_next(&name, letters)) {
            return NULL;
        }
    }
}

bool csv_layout_is_possible(const struct convert_step *s, const char *line)
{
    for (size_t i = 0; i < s->n_names; i++) { /* with nothing but names, it starts with one */
        if (skip_name(line, s->plain_names[i], s->letters) != NULL) {
            return true;
        }
    }
    const char *name = skip_ignored(s->plain_names[0]);
    const wint_t initial = case_fold_next(&name, s->letters);
    for (const char *p = line; initial != 0 && *p != '\0';) { /* with all names, it has the first */
        if (case_fold_next(&p, s->letters) == initial && skip_name(p, name, s->letters) != NULL) {
            return true;
        }
    }
    return false;
}

static bool is_filled(const struct strbuf *column)
{
    return column->len > 0 && *skip_ignored(column->data) != '\0';
}

static bool is_assigned(const struct csv_layout *layout, size_t field)
{
    for (size_t i = 0; i < layout->columns; i++) {
        if (layout->fields[i] == field) {
            return true;
        }
    }
    return false;
}

/* Gives the column at `index` the first unassigned name that matches it, unless it has one. */
static void match_column(const struct convert_step *s, struct csv_layout *layout, size_t index,
                         const char *column, bool exactly)
{
    for (size_t i = 0; i < s->n_names && layout->fields[index] == CSV_NO_FIELD; i++) {
        const char *name = s->plain_names[i], *end = skip_name(column, name, s->letters);
        if (end != NULL && *end == '\0' && (!exactly || strcmp(name, column) == 0) &&
            !is_assigned(layout, i)) {
            layout->fields[index] = i;
            layout->matched++;
            layout->moved = layout->moved || i != index;
        }
    }
}

/* Returns the offset of a header's first column. The logs of IIS and Zeek put "#Fields:" before the
 * names, and other files with spaces as delimiters put a comment character there. */
static size_t skip_label(struct convert_step *s, const char *p, size_t n, struct strbuf *label)
{
    size_t at = 0;
    bool is_label = n > 1 && (p[0] == '#' || p[0] == '%') && csv_next(&s->csv, p, n, &at, label) &&
                    label->len > 0 &&
                    ((label->len == 1 && p[1] == ' ') || strcasecmp(label->data, "#fields") == 0 ||
                     strcasecmp(label->data, "#fields:") == 0);
    return is_label && !str_in_list(label->data, s->plain_names, s->n_names) ? at : 0;
}

struct csv_layout csv_layout_parse(struct convert_step *s, const char *p, size_t n)
{
    struct csv_layout layout = {0};
    struct strbuf column = {0};
    const size_t start = skip_label(s, p, n, &column);
    for (size_t at = start, capacity = 0; csv_next(&s->csv, p, n, &at, &column);) {
        ARRAY_GROW(layout.fields, layout.columns, capacity, 32);
        layout.fields[layout.columns++] = CSV_NO_FIELD;
        if (is_filled(&column)) {
            layout.filled++;
            match_column(s, &layout, layout.columns - 1, column.data, true);
        }
    }
    /* Similar names come second, so that "_id" does not take the place of "id". */
    for (size_t at = start, i = 0; i < layout.columns && csv_next(&s->csv, p, n, &at, &column);
         i++) {
        if (is_filled(&column)) {
            match_column(s, &layout, i, column.data, false);
        }
        if (layout.fields[i] == CSV_NO_FIELD &&
            (!is_filled(&column) || str_in_list(column.data, s->plain_names, s->n_names))) {
            layout.fields[i] = CSV_UNNAMED;
        }
    }
    layout.by_name = layout.matched == s->n_names || layout.matched == layout.columns;
    strbuf_free(&column);
    return layout;
}

size_t csv_layout_find_field(const struct csv_layout *layout, size_t n_names, size_t column)
{
    if (layout == NULL || !layout->by_name || !layout->moved) {
        return column < n_names ? column : CSV_NO_FIELD;
    }
    return column < layout->columns && layout->fields[column] != CSV_UNNAMED
               ? layout->fields[column]
               : CSV_NO_FIELD;
}

const char *csv_layout_warning(const struct csv_layout *layout, size_t n_names)
{
    if (layout == NULL || !layout->moved || layout->matched == n_names) {
        return NULL;
    }
    return layout->by_name
               ? "the header lacks some of customFieldNames; those fields are null"
               : "the header has one of customFieldNames in another column, but lacks others, so "
                 "the names are assigned by position; use the header's names";
}
