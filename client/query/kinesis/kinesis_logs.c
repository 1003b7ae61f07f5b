/* kinesis_logs.c: the *_LOG_PARSE functions, which split a log line into a record. Each field
 * becomes a separate expression, so no record value exists at run time. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "client/query/kinesis/kinesis_functions.h"
#include "proto/base.h"

enum { FIELDS_MAX = 100 };

struct kda_log_fields {
    const char *names[FIELDS_MAX];
    struct kda_declared types[FIELDS_MAX];
    /* character range of each field, for FIXED_COLUMN_LOG_PARSE */
    unsigned long start[FIELDS_MAX], length[FIELDS_MAX];
    size_t n;
};

static struct kda_node *make_record(struct kda *k, const struct kda_log_fields *f,
                                    struct kda_node **of)
{
    struct kda_node *r = kda_template(k, KDA_OTHER, "", f->n, of);
    r->kind = KDA_RECORD;
    r->names = kda_new(k, f->n * sizeof *r->names + 1);
    memcpy(r->names, f->names, f->n * sizeof *r->names);
    for (size_t i = 0; i < f->n; i++) {
        r->of[i] = kda_cast(k, r->of[i], &f->types[i]);
    }
    return r;
}

static void number_fields(struct kda *k, struct kda_log_fields *f, size_t n)
{
    for (f->n = 0; f->n < n && f->n < FIELDS_MAX; f->n++) {
        f->names[f->n] = kda_format(k, "COLUMN%zu", f->n + 1);
        f->types[f->n] = (struct kda_declared){.sql = "VARCHAR", .type = KDA_TEXT};
    }
}

/* Parses a string constant that lists columns, 'NAME TYPE VARCHAR(16) START 3 FOR 5, ...', into f.
 * Temporarily points the SQL tokenizer at the string. */
static void read_fields(struct kda *k, const struct kda_node *of, struct kda_log_fields *f,
                        bool fixed_column_log_parse)
{
    const char *text = kda_constant_text(k, of, "the list of columns");
    if (k->failed) {
        return;
    }
    struct kda_token *tokens = k->tokens;
    size_t n = k->n, at = k->at;
    kda_tokenize(k, text, of->at);
    do {
        if (f->n == FIELDS_MAX) {
            kda_fail(k, NULL, "a line can have at most %d columns", FIELDS_MAX);
            break;
        }
        f->names[f->n] = kda_name(k)->text;
        kda_accept(k, "TYPE");
        f->types[f->n] = kda_declaration(k);
        if (kda_peek(k)->kind == KDA_STRING) {
            kda_fail(k, NULL, "time patterns are not supported here; use CHAR_TO_TIMESTAMP");
        }
        if (kda_accept(k, "NOT")) {
            kda_expect(k, "NULL");
        }
        if (fixed_column_log_parse) {
            kda_expect(k, "START");
            f->start[f->n] = strtoul(kda_consume(k)->text, NULL, 10);
            f->length[f->n] = kda_accept(k, "FOR") ? strtoul(kda_consume(k)->text, NULL, 10) : 0;
        }
        f->n++;
    } while (kda_accept(k, ","));
    if (kda_more(k)) {
        kda_fail(k, NULL, "a comma is expected between columns");
    }
    k->tokens = tokens;
    k->n = n;
    k->at = k->failed ? n - 1 : at;
}

/* Returns a record of the capture groups of `pattern`. All fields are NULL unless the whole line
 * matches. */
static struct kda_node *record_from_regex(struct kda *k, struct kda_node *line, const char *pattern,
                                          struct kda_log_fields *f)
{
    struct kda_node *of[FIELDS_MAX];
    struct kda_node *whole = kda_quoted(k, kda_format(k, "^(?:%s)$", pattern));
    for (size_t i = 0; i < f->n; i++) {
        of[i] = kda_make(
            k, KDA_TEXT,
            kda_format(k,
                       "CASE WHEN regexp_matches(%%1, %%2) THEN regexp_extract(%%1, %%2, %zu) END",
                       i + 1),
            line, whole);
    }
    return make_record(k, f, of);
}

static struct kda_node *regex_log_parse(struct kda *k, size_t n, struct kda_node **of)
{
    struct kda_log_fields f = {.n = 0};
    unsigned groups;
    const char *pattern = kda_regex(k, of[1], &groups);
    number_fields(k, &f, groups);
    if (n > 2) {
        f.n = 0;
        read_fields(k, of[2], &f, false);
    }
    if (f.n != groups || groups == 0) {
        kda_fail(k, of[1]->at, "the pattern has %u capture groups for %zu columns", groups, f.n);
        f.n = 0;
    }
    return record_from_regex(k, of[0], pattern, &f);
}

/* Translates FAST_REGEX_LOG_PARSE, whose patterns have their own character classes, such as
 * <Digit>, and whose quantifiers are lazy. */
static struct kda_node *fast_regex_log_parse(struct kda *k, size_t n, struct kda_node **of)
{
    static const char *const classes[][2] = {
        {"<Digit>", "[0-9]"},       {"<Upper>", "[A-Z]"},
        {"<Lower>", "[a-z]"},       {"<Alpha>", "[A-Za-z]"},
        {"<Alnum>", "[A-Za-z0-9]"}, {"<Space>", "\\s"},
        {"<Blank>", "[ \\t]"},      {"<XDigit>", "[0-9a-fA-F]"},
        {"<Punct>", "[[:punct:]]"}, {"<Cntrl>", "[[:cntrl:]]"},
        {"<Print>", "[[:print:]]"}, {"<Graph>", "[[:graph:]]"},
        {"<ASCII>", "[[:ascii:]]"}, {"@", ".*?"},
    };
    (void)n;
    const char *p = kda_constant_text(k, of[1], "a regular expression");
    char *text = kda_new(k, 14 * strlen(p) + 1), *o = text;
    struct kda_log_fields f = {.n = 0};
    size_t groups = 0;
    while (*p != '\0') {
        size_t i = 0;
        while (i < ARRAY_LEN(classes) && strncmp(p, classes[i][0], strlen(classes[i][0])) != 0) {
            i++;
        }
        if (i < ARRAY_LEN(classes)) {
            o = kda_append(o, classes[i][1]);
            p += strlen(classes[i][0]);
            continue;
        }
        if (strchr("#&\"<~", *p) != NULL) {
            kda_fail(k, of[1]->at, "%c in this pattern is not supported; use REGEX_LOG_PARSE", *p);
        }
        groups += *p == '(';
        if (*p == '\\' && p[1] != '\0') {
            *o++ = *p++;
        }
        bool repeats = strchr("*+?}", *p) != NULL;
        *o++ = *p++;
        if (repeats) {
            *o++ = '?';
        }
    }
    number_fields(k, &f, groups);
    return record_from_regex(k, of[0], text, &f);
}

/* Returns a regular expression for the Apache log format p, with one capture group per % directive.
 * Adds their number to *groups. */
static const char *apache_format_to_regex(struct kda *k, const struct kda_node *at, const char *p,
                                          size_t *groups)
{
    char *text = kda_new(k, 32 * strlen(p) + 1), *o = text;
    bool quoted = false;
    for (; *p != '\0'; p++) {
        if (*p == '\\' && p[1] == '"') {
            continue;
        }
        if (*p != '%' || p[1] == '%') {
            p += *p == '%';
            quoted ^= *p == '"';
            if (ispunct((unsigned char)*p)) {
                *o++ = '\\';
            }
            *o++ = *p;
            continue;
        }
        p += 1 + strspn(p + 1, "!0123456789,<>");
        if (*p == '[' || *p == '{') { /* skip a parameter, as in %{Referer}i */
            p += strcspn(p, "]}");
            p += *p != '\0';
        }
        const char *group = quoted                                  ? "((?:[^\"\\\\]|\\\\.)*)"
                            : *p == 't' && o > text && o[-1] == '[' ? "([^\\]]*)"
                            : *p == 't'                             ? "(\\[[^\\]]*\\])"
                                                                    : "(\\S*)";
        if (!isalpha((unsigned char)*p)) {
            kda_fail(k, at->at, "expected a letter after %% in the log format");
            break;
        }
        o = kda_append(o, group);
        ++*groups;
    }
    return text;
}

static struct kda_node *w3c_log_parse(struct kda *k, size_t n, struct kda_node **of)
{
    static const char *const formats[][2] = {
        {"COMMON", "%h %l %u %t \"%r\" %>s %b"},
        {"COMMON WITH VHOST", "%v %h %l %u %t \"%r\" %>s %b"},
        {"NCSA EXTENDED", "%h %l %u %t \"%r\" %>s %b \"%[Referer]i\" \"%[User-agent]i\""},
        {"REFERER", "%[Referer]i ---> %U"},
        {"AGENT", "%[User-agent]i"},
    };
    (void)n;
    const char *format = kda_constant_text(k, of[1], "the log format");
    for (size_t i = 0; i < ARRAY_LEN(formats); i++) {
        format = strcasecmp(format, formats[i][0]) == 0 ? formats[i][1] : format;
    }
    if (strchr(format, '%') == NULL) {
        kda_fail(k, of[1]->at,
                 "the format '%s' is not supported; use Apache's notation, such as '%%h %%l'",
                 format);
    }
    struct kda_log_fields f = {.n = 0};
    size_t groups = 0;
    const char *pattern = strcmp(format, "%[User-agent]i") == 0
                              ? (groups = 1, "(.*)")
                              : apache_format_to_regex(k, of[1], format, &groups);
    number_fields(k, &f, groups);
    return record_from_regex(k, of[0], pattern, &f);
}

/* Translates SYS_LOG_PARSE, for lines like "Jan  5 10:11:12 server message". The year is taken from
 * ROWTIME. */
static struct kda_node *sys_log_parse(struct kda *k, size_t n, struct kda_node **of)
{
    (void)n;
    struct kda_log_fields f = {.n = 0};
    number_fields(k, &f, 2);
    f.types[0] = (struct kda_declared){.sql = "TIMESTAMP", .type = KDA_TIME};
    struct kda_node *row = kda_constant(k, KDA_TIME, "");
    row->kind = KDA_ROWTIME;
    return make_record(
        k, &f,
        (struct kda_node *[]){
            kda_make(k, KDA_TIME,
                     "try_strptime(concat(year(%2), ' ', left(%1, 15)), '%%Y %%b %%d "
                     "%%H:%%M:%%S')",
                     of[0], row),
            kda_make(k, KDA_TEXT, "substring(%1, 17)", of[0])});
}

static struct kda_node *variable_column_log_parse(struct kda *k, size_t n, struct kda_node **of)
{
    struct kda_log_fields f = {.n = 0};
    struct kda_node *parts[FIELDS_MAX];
    if (n > 3) {
        kda_fail(k, of[3]->at, "escapes and quotes are not supported here; use REGEX_LOG_PARSE");
    }
    if (of[1]->type == KDA_INTEGER) {
        unsigned long count = strtoul(of[1]->text, NULL, 10);
        if (of[1]->kind != KDA_CONSTANT || count == 0 || count > FIELDS_MAX) {
            kda_fail(k, of[1]->at, "a line must have 1 to %d columns", FIELDS_MAX);
        }
        number_fields(k, &f, count);
    } else {
        read_fields(k, of[1], &f, false);
    }
    for (size_t i = 0; i < f.n; i++) {
        parts[i] = kda_make(k, KDA_TEXT, kda_format(k, "string_split(%%1, %%2)[%zu]", i + 1), of[0],
                            of[2]);
    }
    return make_record(k, &f, parts);
}

static struct kda_node *fixed_column_log_parse(struct kda *k, size_t n, struct kda_node **of)
{
    (void)n;
    struct kda_log_fields f = {.n = 0};
    struct kda_node *parts[FIELDS_MAX];
    read_fields(k, of[1], &f, true);
    for (size_t i = 0; i < f.n; i++) {
        const char *text = f.length[i] == 0 ? kda_format(k, "substring(%%1, %lu)", f.start[i] + 1)
                                            : kda_format(k, "substring(%%1, %lu, %lu)",
                                                         f.start[i] + 1, f.length[i]);
        parts[i] = kda_make(k, KDA_TEXT, text, of[0]);
    }
    return make_record(k, &f, parts);
}

static const struct {
    const char *name;
    size_t min, max;
    struct kda_node *(*make)(struct kda *k, size_t n, struct kda_node **of);
} functions[] = {
    {"REGEX_LOG_PARSE", 2, 3, regex_log_parse},
    {"FAST_REGEX_LOG_PARSE", 2, 2, fast_regex_log_parse},
    {"FAST_REGEX_LOG_PARSER", 2, 2, fast_regex_log_parse},
    {"W3C_LOG_PARSE", 2, 2, w3c_log_parse},
    {"SYS_LOG_PARSE", 1, 1, sys_log_parse},
    {"VARIABLE_COLUMN_LOG_PARSE", 3, 5, variable_column_log_parse},
    {"FIXED_COLUMN_LOG_PARSE", 2, 2, fixed_column_log_parse},
};

struct kda_node *kda_parsed_log(struct kda *k, const struct kda_token *name, size_t n,
                                struct kda_node **of)
{
    for (size_t i = 0; i < ARRAY_LEN(functions); i++) {
        if (kda_is(name, functions[i].name)) {
            if (n < functions[i].min || n > functions[i].max) {
                kda_fail(k, name, "%s takes %zu arguments, not %zu", name->text, functions[i].min,
                         n);
                return kda_constant(k, KDA_ANY, "NULL");
            }
            return functions[i].make(k, n, of);
        }
    }
    return NULL;
}
