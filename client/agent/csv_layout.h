/* csv_layout.h: assigns the columns of a CSV header to the customFieldNames of CSVTOJSON.
 *
 * Names are compared without regard to case, whitespace, hyphens and underscores. The header
 * decides only if it has all the names, or nothing but names. Otherwise customFieldNames may be
 * renaming the columns, and applies by position. */
#ifndef SLUICE_AGENT_CSV_LAYOUT_H
#define SLUICE_AGENT_CSV_LAYOUT_H

#include <stdint.h>

#include "client/agent/steps.h"

#define CSV_NO_FIELD SIZE_MAX
/* In `fields`: a column that no name can select, because it is blank or repeats a listed name. */
#define CSV_UNNAMED (SIZE_MAX - 1)

struct csv_layout {
    size_t *fields; /* for each column, the index of its name, CSV_NO_FIELD or CSV_UNNAMED */
    size_t columns;
    size_t filled, matched; /* numbers of columns that are not blank, and that have a name */
    bool by_name;           /* `fields` applies, rather than the position */
    bool moved;             /* a name has another position than in customFieldNames */
};

/* Returns false if the line cannot give a layout that applies by name. It is much faster than
 * csv_layout_parse(). */
bool csv_layout_is_possible(const struct convert_step *s, const char *line);
/* Compares the n-byte line p with the names of the step. The caller frees the result's `fields`. */
struct csv_layout csv_layout_parse(struct convert_step *s, const char *p, size_t n);
/* Returns the index of the column's name, or CSV_NO_FIELD. Without a layout, it is the position. */
size_t csv_layout_find_field(const struct csv_layout *layout, size_t n_names, size_t column);
/* Returns a warning that applies to every line with this layout, or NULL. Accepts NULL. */
const char *csv_layout_warning(const struct csv_layout *layout, size_t n_names);

#endif
