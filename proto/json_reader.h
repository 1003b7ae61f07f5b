/* json_reader.h: a strict pull parser for JSON (RFC 8259) that works in place, on top of the
 * tokenizer in proto/util/json_scan.h.
 *
 * Strings are unescaped in the input buffer, which is overwritten; nothing is allocated. Malformed
 * input is rejected. After an error (JSON_IS_BAD, -1 or false) the reader must not be used again.
 * No I/O. */
#ifndef SLUICE_JSON_READER_H
#define SLUICE_JSON_READER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum json_token {
    JSON_IS_BAD,
    JSON_IS_NULL,
    JSON_IS_BOOLEAN, /* the value is in json_reader.boolean */
    JSON_IS_INTEGER, /* the value is in json_reader.integer */
    /* the value is in json_reader.number; also for integers of more than 18 digits */
    JSON_IS_FLOAT,
    JSON_IS_TEXT, /* a string; read it with json_reader_text() */
    JSON_IS_LIST, /* an array; call json_reader_more() before each element */
    JSON_IS_MAP   /* an object; call json_reader_more() and json_reader_key() before each value */
};

struct json_reader {
    char *at, *end;
    bool boolean;
    int64_t integer;
    double number;
};

/* The parser's state within one array or object. */
struct json_level {
    /* this is an object; an entry has been read, so a comma must precede the next */
    bool map, begun;
};

/* Reads the start of the next value and returns its type. For an array or object, initializes
 * *level. */
enum json_token json_reader_next(struct json_reader *j, struct json_level *level);
/* Advances to the next entry of an array or object. Returns 1 if there is one, 0 at the end, or -1
 * on a syntax error. */
int json_reader_more(struct json_reader *j, struct json_level *level);
/* Reads the key of an object's next entry. Like all strings, it is valid UTF-8. Returns false on a
 * syntax error. */
bool json_reader_key(struct json_reader *j, const char **text, size_t *n);
/* Reads the string after JSON_IS_TEXT. Returns false on a syntax error. */
bool json_reader_text(struct json_reader *j, const char **text, size_t *n);
/* Returns true if only whitespace remains. */
bool json_reader_ended(struct json_reader *j);

#endif
