/* json_path.h: the subset of JSONPath that Kinesis Data Analytics has: $.a.b, $["a b"], $.a[0], and
 * $.a[0:] or $.a[*] for all elements. No I/O. */
#ifndef SLUICE_QUERY_JSON_PATH_H
#define SLUICE_QUERY_JSON_PATH_H

#include "proto/util/json_scan.h"

enum json_step_kind { JSON_STEP_MEMBER, JSON_STEP_ELEMENT, JSON_STEP_ALL };
struct json_step {
    enum json_step_kind kind;
    struct text_span name; /* JSON_STEP_MEMBER; points into the path's text */
    size_t index;          /* JSON_STEP_ELEMENT */
};
struct json_path {
    struct json_step *steps;
    size_t n;
};

/* Parses `text`, which must outlive the path. The leading "$." may be omitted. Returns false on a
 * syntax error. The caller frees path->steps in either case. */
bool json_path_parse(const char *text, struct json_path *path);
bool json_step_equals(const struct json_step *a, const struct json_step *b);

struct json_row_visitor {
    /* Reads the row at p. Returns the position after it, or NULL to stop. */
    const char *(*visit)(void *user, const char *p, const char *end);
    void *user;
    bool splits_arrays; /* an array at the end of the path is a row for each element */
};
/* Visits the values at `path` in the document at p, which must be before `end`. A step for all
 * elements treats an object as an array of one. A null at a member of the path is no row. Returns
 * the position after the document, or NULL if it is malformed or the visitor stopped. */
const char *json_path_visit_rows(struct json_path path, const char *p, const char *end,
                                 const struct json_row_visitor *visitor);

#endif
