/* fields.h: reads the members of JSON records as typed columns.
 *
 * Column types are inferred from a sample of records. A later value that does not fit its column is
 * reported, so that the caller can widen the column and read again. No value is silently rounded,
 * truncated or dropped. The module does no I/O. */
#ifndef SLUICE_QUERY_FIELDS_H
#define SLUICE_QUERY_FIELDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

__extension__ typedef __int128 field_huge;

enum field_type {
    FIELD_UNKNOWN, /* null in all records so far; read as a string */
    FIELD_BOOLEAN,
    FIELD_BIGINT,
    FIELD_HUGEINT, /* integers of up to 38 digits */
    FIELD_DOUBLE,
    /* a string like 2026-01-31T12:00:00Z (UTC if it has no offset), as µs since the epoch */
    FIELD_TIME,
    FIELD_JSON, /* an object or array, verbatim */
    FIELD_TEXT, /* any value: strings are unquoted, and other values are verbatim */
    FIELD_RAW   /* any value verbatim, including quotes; only for fields_read() */
};

struct field {
    char *name;
    size_t n;
    enum field_type type;
};
struct fields {
    struct field *v;
    size_t n, cap;
};
enum { FIELDS_MAX = 1000 }; /* maximum number of columns; further members are ignored */

/* Adds a record's members to f, widening the column types as needed. Overwrites `text`. Returns
 * false, and leaves f unchanged, if the record is not a JSON object. */
bool fields_infer(struct fields *f, char *text, size_t n);
/* Returns the narrowest type that can hold the values of both types. */
enum field_type field_type_widen(enum field_type a, enum field_type b);
void fields_free(struct fields *f);

struct field_value {
    bool there; /* false if the member is absent or null */
    bool boolean;
    int64_t integer; /* value of a FIELD_BIGINT or FIELD_TIME */
    field_huge huge; /* value of a FIELD_BIGINT or FIELD_HUGEINT */
    double number;   /* value of a FIELD_DOUBLE */
    const char *text;
    size_t n;
};
enum fields_result {
    FIELDS_READ,
    FIELDS_NO_OBJECT, /* the record is not a JSON object; all values are absent */
    FIELDS_MISMATCH   /* the field wanted[*mismatch] must be widened to *type */
};
/* Reads the values of the n_wanted fields from the JSON record `text` into out. Overwrites `text`,
 * and string values point into it. */
enum fields_result fields_read(const struct field *const *wanted, size_t n_wanted, char *text,
                               size_t n, struct field_value *out, size_t *mismatch,
                               enum field_type *type);

/* One step of a JSON path: an object member or an array element. */
struct field_step {
    char *name; /* member name; NULL selects the array element `index` */
    size_t n, index;
};
/* Narrows *text and *n to the JSON value at `path`. Overwrites the text. Returns false if there is
 * no such value. */
bool field_find(char **text, size_t *n, const struct field_step *path, size_t n_path);
/* Unquotes a JSON string in place, and updates *text and *n. Returns false if it is not a
 * string. */
bool field_string(char **text, size_t *n);
/* Returns true if all of `text` is well-formed JSON. Overwrites `text`. */
bool field_json_valid(char *text, size_t n);
/* Parses a time like "2026-01-31T12:00:00Z" into microseconds since the epoch. Returns false if it
 * is not a time. */
bool field_time(const char *text, size_t n, int64_t *us);

#endif
