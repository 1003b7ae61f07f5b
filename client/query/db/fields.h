/* fields.h: the members of records' JSON objects as typed columns.
 *
 * The types are learnt from some records. A later value that does not fit its column is told, so that the
 * caller can widen the column and read again: nothing is rounded, cut or left out in silence. Pure. */
#ifndef SLUICE_QUERY_FIELDS_H
#define SLUICE_QUERY_FIELDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

__extension__ typedef __int128 field_huge;

enum field_type {
    FIELD_UNKNOWN, /* null in all records so far: read as text */
    FIELD_BOOLEAN,
    FIELD_BIGINT,
    FIELD_HUGEINT, /* whole numbers of up to 38 digits */
    FIELD_DOUBLE,
    FIELD_TIME, /* a text as 2026-01-31T12:00:00Z; microseconds since 1970. Without an offset it is UTC */
    FIELD_JSON, /* an object or a list, as it stands */
    FIELD_TEXT, /* any: strings as they are, everything else as it stands */
    FIELD_RAW   /* any value as it stands, quotes included. For fields_read() alone */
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
enum { FIELDS_MAX = 1000 }; /* members beyond them are not columns */

/* Takes the types of a record's members into account. The text is written over. False: it is no JSON object,
 * and nothing is learnt. */
bool fields_learn(struct fields *f, char *text, size_t n);
/* The narrowest type that has room for both. */
enum field_type field_type_both(enum field_type a, enum field_type b);
void fields_free(struct fields *f);

struct field_value {
    bool there; /* false: absent or null */
    bool boolean;
    int64_t integer; /* BIGINT, TIME */
    field_huge huge; /* BIGINT, HUGEINT */
    double number;   /* DOUBLE */
    const char *text;
    size_t n;
};
enum fields_result {
    FIELDS_READ,
    FIELDS_NO_OBJECT, /* all values are absent */
    FIELDS_MISFIT     /* wanted[*misfit] needs the type *type */
};
/* The values of the fields `wanted`, of `n_wanted` pointers, into out. Texts point into `text`, which is written
 * over. */
enum fields_result fields_read(const struct field *const *wanted, size_t n_wanted, char *text,
                               size_t n, struct field_value *out, size_t *misfit,
                               enum field_type *type);

/* A step into a value: a member, or an entry of a list. */
struct field_step {
    char *name; /* NULL: the entry `entry` */
    size_t n, entry;
};
/* Finds a value in the JSON `*text`, which is written over. False: there is none. */
bool field_find(char **text, size_t *n, const struct field_step *path, size_t n_path);
/* A string of JSON with its quotes, as it is without: in place. False: it is none. */
bool field_string(char **text, size_t *n);
/* Is it well-formed throughout? The text is written over. */
bool field_json_valid(char *text, size_t n);
/* Reads "2026-01-31T12:00:00Z" as FIELD_TIME has it. */
bool field_time(const char *text, size_t n, int64_t *us);

#endif
