#include "proto/util/ini.h"

#include "proto/base.h"

size_t ini_quoted_length(const char *text)
{
    static const char *const pairs[][2] = {
        {"\"", "\""}, {"'", "'"}, {"\u201c", "\u201d"}, {"\u201e", "\u201c"}, {"\u2018", "\u2019"}};
    for (size_t i = 0; i < ARRAY_LEN(pairs); i++) {
        size_t n = strlen(pairs[i][0]);
        const char *end = strncmp(text, pairs[i][0], n) == 0 ? strstr(text + n, pairs[i][1]) : NULL;
        if (end != NULL) {
            return (size_t)(end - text) + strlen(pairs[i][1]);
        }
    }
    return 0;
}

/* Returns the length of the whitespace character at p, or 0 if there is none. */
static size_t space_length(const struct ini_reader *r, const char *p)
{
    if (*p == ' ' || *p == '\t') {
        return 1;
    }
    if (r->dialect == INI_WORKER) {
        return 0;
    }
    /* No-break spaces come with text that was copied from a web page. */
    return *p == '\v' || *p == '\f' ? 1 : strncmp(p, "\xc2\xa0", 2) == 0 ? 2 : 0;
}

static char *skip_space(const struct ini_reader *r, char *p)
{
    while (space_length(r, p) > 0) {
        p += space_length(r, p);
    }
    return p;
}

/* Terminates the string at p before `end` and before any whitespace that precedes `end`. */
static void terminate_trimmed(const struct ini_reader *r, char *p, const char *end)
{
    char *last = p;
    while (p < end) {
        size_t n = space_length(r, p);
        p += n > 0 ? n : 1;
        last = n > 0 ? last : p;
    }
    *last = '\0';
}

static bool starts_comment(const char *p)
{
    return *p == '#' || *p == ';';
}

/* Returns the value that starts at p, just past the separator, or NULL if its quotes are wrong. */
static char *read_value(const struct ini_reader *r, char *p)
{
    char *value = skip_space(r, p);
    size_t quoted = ini_quoted_length(value);
    if (quoted == 0 && *value == '"') {
        return NULL;
    }
    if (r->dialect == INI_WORKER && *value == '"') {
        value[quoted - 1] = '\0';
        return value + 1;
    }
    if (r->dialect == INI_NODE && quoted > 0) {
        const char *rest = skip_space(r, value + quoted);
        if (*rest != '\0' && !starts_comment(rest)) {
            return NULL;
        }
        value[quoted] = '\0';
        return value;
    }
    bool after_space = value > p || r->dialect == INI_WORKER;
    char *end = value;
    while (*end != '\0' && !(after_space && starts_comment(end))) {
        size_t n = space_length(r, end);
        after_space = n > 0;
        end += after_space ? n : 1;
    }
    terminate_trimmed(r, value, end);
    return value;
}

/* Like read_value() for INI_ENVIRONMENT, in which no value is invalid. */
static char *read_variable_value(struct ini_reader *r, char *p)
{
    char *value = skip_space(r, p);
    size_t quoted = ini_quoted_length(value);
    const char *rest = skip_space(r, value + quoted);
    if (quoted > 0 && (*rest == '\0' || (rest > value + quoted && starts_comment(rest)))) {
        size_t quote_len = *value == '"' || *value == '\'' ? 1 : strlen("\u201c");
        value[quoted - quote_len] = '\0';
        return value + quote_len;
    }
    r->ambiguous =
        *value == '"' || *value == '\'' || strstr(p, " #") != NULL || strstr(p, "\t#") != NULL;
    terminate_trimmed(r, value, value + strlen(value));
    return value;
}

/* Returns the key after the shell's word `export`, or `key` itself. */
static char *skip_export(const struct ini_reader *r, char *key)
{
    size_t n = strlen("export");
    bool exported = strncmp(key, "export", n) == 0 && space_length(r, key + n) > 0;
    return exported ? skip_space(r, key + n) : key;
}

static char *next_line(struct ini_reader *r)
{
    char *line = r->rest, *end = line + strcspn(line, "\r\n");
    r->rest = *end == '\0' ? NULL : end + (strncmp(end, "\r\n", 2) == 0 ? 2 : 1);
    *end = '\0';
    r->line++;
    return line;
}

struct ini_reader ini_open(char *text, enum ini_dialect dialect)
{
    bool byte_order_mark = strncmp(text, "\xef\xbb\xbf", 3) == 0;
    return (struct ini_reader){.dialect = dialect, .rest = byte_order_mark ? text + 3 : text};
}

enum ini_result ini_next(struct ini_reader *r)
{
    r->value = NULL;
    r->ambiguous = false;
    do {
        if (r->rest == NULL) {
            return INI_END;
        }
        r->key = skip_space(r, next_line(r));
    } while (*r->key == '\0' || starts_comment(r->key));

    if (r->dialect == INI_NODE && *r->key == '[') {
        return INI_SECTION;
    }
    char *separator = strpbrk(r->key, r->dialect == INI_NODE ? "=:" : "=");
    if (separator == NULL) {
        return INI_NO_SEPARATOR;
    }
    bool is_variable = r->dialect == INI_ENVIRONMENT;
    r->value = is_variable ? read_variable_value(r, separator + 1) : read_value(r, separator + 1);
    terminate_trimmed(r, r->key, separator);
    r->key = is_variable ? skip_export(r, r->key) : r->key;
    return r->value != NULL ? INI_PAIR : INI_BAD_QUOTE;
}
