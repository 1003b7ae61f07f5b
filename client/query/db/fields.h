/* fields.h: infers column types from JSON members and CSV fields.
 *
 * A column gets the narrowest type that holds all of its values without rounding or truncating any
 * of them. The result does not depend on their order. No I/O. */
#ifndef SLUICE_QUERY_FIELDS_H
#define SLUICE_QUERY_FIELDS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/json_scan.h"
#include "proto/util/strbuf.h"

enum field_type {
    FIELD_UNKNOWN, /* only nulls so far; read as a string */
    FIELD_BOOLEAN,
    FIELD_BIGINT,
    FIELD_HUGEINT, /* integers of up to 38 digits */
    FIELD_DOUBLE,
    FIELD_DECIMAL,  /* numbers that a double would round, as DECIMAL(38, scale) */
    FIELD_NAN_TEXT, /* only strings like "NaN" so far; they count as numbers among numbers */
    FIELD_TIME,     /* strings like 2026-01-31T12:00:00Z, in UTC if they have no offset */
    FIELD_DATE,     /* 2026-01-31; only in reference tables */
    FIELD_CLOCK,    /* 12:00:00; only in reference tables */
    FIELD_TEXT,     /* strings, and other scalars as they are written */
    FIELD_JSON      /* at least one value is an object or array */
};

/* The kinds of JSON values, as a set. */
enum field_kind {
    FIELD_HAS_STRING = 1,
    FIELD_HAS_LITERAL = 2, /* a number or Boolean */
    FIELD_HAS_OBJECT = 4,
    FIELD_HAS_ARRAY = 8
};

struct field {
    char *name;
    enum field_type type;
    /* the most digits that a number had before and after the decimal point */
    int whole_digits, scale;
    bool exceeds_double; /* a double would round one of the numbers */
    unsigned kinds;      /* enum field_kind */
    /* The nested fields: a list of its objects' members, and its arrays' elements. They are
     * allocated one by one, and never move. */
    struct field *members, *next_member, *element;
    unsigned uses;   /* what a statement does with it; see typing/typing.h */
    uint32_t number; /* identifies a nested field to the shell; 0 until the shell assigns it */
};
struct fields {
    struct field *v; /* never moves */
    size_t n, n_nested;
    bool is_table; /* all values will be seen, so FIELD_DATE and FIELD_CLOCK are safe to infer */
};
enum {
    FIELDS_MAX = 1000,
    FIELD_TYPE_NAME_MAX = 32,
    /* Nested fields beyond these limits are not inferred. */
    FIELDS_NESTED_MAX = 4000,
    FIELD_MEMBERS_MAX = 256,
    FIELD_DEPTH_MAX = 16,
    FIELD_EXACT_DIGITS = 15 /* a longer integer cannot have come from a double with a fraction */
};

/* Widens the types of f so that they hold the members of a record. With add_members, adds the
 * unknown members and the nested fields too, except those whose name is empty or not valid text.
 * Does nothing unless the record is one JSON object. Returns true if a column was added or its SQL
 * type has changed. */
bool fields_infer(struct fields *f, const char *text, size_t n, bool add_members);
/* Adds the fields of `from` that `to` lacks. Returns true if there were any. */
bool fields_merge_new(struct fields *to, const struct fields *from);
/* Returns the field of exactly this name, or NULL. */
struct field *fields_find(const struct fields *f, struct text_span name);
/* Like fields_find(), but adds a missing field. Returns NULL if that is not possible. */
struct field *fields_get(struct fields *f, const char *name);
void fields_free(struct fields *f);

/* Widens the type of f so that it holds a JSON value, but not those of its nested fields. Returns
 * true if its SQL type or its kinds have changed. */
bool field_add_json(struct field *f, struct text_span value);
/* Return a nested field, which is added with an unknown type if f lacks it. The member's name may
 * differ in case if f has no member of exactly that name. */
struct field *field_get_member(struct field *f, const char *name);
struct field *field_get_element(struct field *f);
/* Gives `to` the nested fields that it lacks, and the types that it does not know yet. */
void field_adopt(struct field *to, const struct field *from);
void field_deinit(struct field *f);

/* A *sample* is a JSON value from which the type of a field and of its nested fields is inferred
 * again. It has nothing of the records but the members' names. Samples are stored data. */

/* Appends a sample of f. Omits further members once `out` has `limit` bytes. */
void field_write_sample(const struct field *f, size_t limit, struct strbuf *out);
/* Infers an empty field from a sample. Its type stays unknown if the text is not JSON. */
void field_read_sample(struct field *f, const char *sample);

/* Widens the type of f so that it holds the decoded CSV field `value`. */
void field_add_csv(struct field *f, struct text_span value);
/* Writes the field's SQL type to `out`, and returns `out`. */
char *field_type_name(const struct field *f, char out[FIELD_TYPE_NAME_MAX]);

/* Parses a time like "2026-01-31T12:00:00Z" into microseconds since the epoch. Returns false for
 * anything else, including a date alone and a fraction that is finer than a microsecond. */
bool field_time(const char *text, size_t n, int64_t *us);
/* Returns true for "NaN", "Infinity" and "-Infinity", which results have in place of the numbers
 * that JSON lacks. */
bool field_is_nan_text(struct text_span text);

#endif
