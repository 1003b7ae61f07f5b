/* ini.h: reads configuration files of `key = value` lines.
 *
 * Lines end with LF, CR LF or CR. A UTF-8 byte order mark, blank lines and comments are skipped. A
 * comment starts with # or ; at the beginning of a line or after whitespace, outside of quotes. */
#ifndef SLUICE_UTIL_INI_H
#define SLUICE_UTIL_INI_H

#include <stdbool.h>
#include <stddef.h>

/* The dialects are those of released programs, whose files must keep their meaning. */
enum ini_dialect {
    /* The dialect of sluiced. A colon also separates key and value. Form feeds, vertical tabs and
     * no-break spaces are whitespace. A value keeps its quotes, which are any that
     * ini_quoted_length() accepts, and only a comment may follow them. */
    INI_NODE,
    /* The dialect of sluice-worker. Double quotes are removed, and the rest of their line is
     * ignored. A comment may directly follow the equals sign. */
    INI_WORKER,
    /* The dialect of a function's environment. Only whole lines are comments, and `export` may
     * precede a key. A value that is wholly in quotes, as in INI_NODE, loses them and may be
     * followed by a comment. Any other value is the rest of its line. */
    INI_ENVIRONMENT
};

enum ini_result {
    INI_END,
    INI_PAIR,
    INI_SECTION,      /* a line that starts with [, in INI_NODE only; `key` is the whole line */
    INI_NO_SEPARATOR, /* `key` is the whole line */
    INI_BAD_QUOTE     /* the quoted value of `key` is not closed, or text follows it */
};

struct ini_reader {
    enum ini_dialect dialect;
    char *rest;        /* the unread text; NULL at the end */
    unsigned line;     /* the number of the last line read, from 1 */
    char *key, *value; /* point into the text; `value` is NULL unless the result is INI_PAIR */
    /* INI_ENVIRONMENT: the value has an opening quote or what looks like a comment, and keeps it */
    bool ambiguous;
};

/* Returns a reader for the NUL-terminated text, which reading modifies. */
struct ini_reader ini_open(char *text, enum ini_dialect dialect);
/* Reads the next line that is neither blank nor a comment. Reading can continue after an error. */
enum ini_result ini_next(struct ini_reader *r);

/* Returns the length, including the quotes, of the quoted string at the start of text, or 0 if
 * there is none. Double, single and typographic quotes count. */
size_t ini_quoted_length(const char *text);

#endif
