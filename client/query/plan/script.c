/* script.c: see script.h. */
#include "client/query/plan/script.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "proto/util/err.h"

/* ---- tokens ---- */

static bool digit(char c)
{
    return c >= '0' && c <= '9';
}

static bool letter(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || (unsigned char)c >= 0x80;
}

/* Behind the remark at p, which may hold others. NULL: it has no end. */
static const char *remark_end(const char *p)
{
    if (p[1] == '-') {
        return p + strcspn(p, "\n");
    }
    unsigned depth = 0;
    do {
        bool opens = p[0] == '/' && p[1] == '*', closes = p[0] == '*' && p[1] == '/';
        if (*p == '\0') {
            return NULL;
        }
        depth += opens ? 1 : 0;
        depth -= closes ? 1 : 0;
        p += opens || closes ? 2 : 1;
    } while (depth > 0);
    return p;
}

/* Behind the text whose first quote is at p; two quotes stand for one. NULL: it has no end. */
static const char *quote_end(const char *p, bool backslashes)
{
    char quote = *p++;
    while (*p != '\0') {
        if (backslashes && *p == '\\' && p[1] != '\0') {
            p += 2;
        } else if (*p != quote) {
            p++;
        } else if (p[1] == quote) {
            p += 2;
        } else {
            return p + 1;
        }
    }
    return NULL;
}

/* $tag$ ... $tag$; p itself: this is another sign. NULL: it has no end. */
static const char *dollar_end(const char *p)
{
    size_t n = 1;
    while (letter(p[n]) || (n > 1 && digit(p[n]))) {
        n++;
    }
    if (p[n] != '$') {
        return p;
    }
    n++;
    const char *end = memmem(p + n, strlen(p + n), p, n);
    return end != NULL ? end + n : NULL;
}

static const char *word_end(const char *p)
{
    while (letter(*p) || digit(*p) || *p == '$') {
        p++;
    }
    return p;
}

static const char *number_end(const char *p)
{
    while (letter(*p) || digit(*p) || *p == '.' ||
           ((*p == '+' || *p == '-') && (p[-1] | 32) == 'e')) {
        p++;
    }
    return p;
}

static const char *token_end(const char *p, enum script_token_kind *kind)
{
    const char *end = *p == '$' ? dollar_end(p) : p;
    if (end != p) {
        *kind = SCRIPT_STRING;
        return end;
    }
    if (*p == '\'' || ((*p | 32) == 'e' && p[1] == '\'')) {
        *kind = SCRIPT_STRING;
        return quote_end(p + (*p != '\''), *p != '\'');
    }
    if (*p == '"') {
        *kind = SCRIPT_QUOTED;
        return quote_end(p, false);
    }
    if (letter(*p)) {
        *kind = SCRIPT_WORD;
        return word_end(p);
    }
    if (digit(*p) || (*p == '.' && digit(p[1]))) {
        *kind = SCRIPT_NUMBER;
        return number_end(p);
    }
    *kind = *p != '\0' ? SCRIPT_SIGN : SCRIPT_END;
    return p + (*p != '\0');
}

bool script_next(const char **p, struct script_token *t)
{
    *t = (struct script_token){.p = *p};
    for (;;) {
        *p += strspn(*p, " \t\r\n\f\v");
        bool remark = (*p)[0] == '-' && (*p)[1] == '-';
        if (!remark && !((*p)[0] == '/' && (*p)[1] == '*')) {
            break;
        }
        const char *end = remark_end(*p);
        if (end == NULL) {
            return false;
        }
        *p = end;
    }
    t->p = *p;
    const char *end = token_end(*p, &t->kind);
    if (end == NULL) {
        return false;
    }
    t->n = (size_t)(end - *p);
    *p = end;
    return true;
}

bool script_is(const struct script_token *t, const char *word)
{
    return (t->kind == SCRIPT_WORD || t->kind == SCRIPT_SIGN) && strlen(word) == t->n &&
           strncasecmp(t->p, word, t->n) == 0;
}

bool script_name(const struct script_token *t, char out[SCRIPT_NAME_MAX])
{
    size_t n = 0;
    bool quoted = t->kind == SCRIPT_QUOTED;
    if ((!quoted && t->kind != SCRIPT_WORD) || t->n >= SCRIPT_NAME_MAX) {
        return false;
    }
    for (size_t i = quoted; i < t->n - quoted; i++) {
        out[n++] = t->p[i];
        i += quoted && t->p[i] == '"'; /* two for one */
    }
    out[n] = '\0';
    return n > 0;
}

const char *script_closed(const char *p)
{
    struct script_token t;
    unsigned depth = 0;
    do {
        if (!script_next(&p, &t) || t.kind == SCRIPT_END) {
            return NULL;
        }
        depth += script_is(&t, "(");
        depth -= script_is(&t, ")");
    } while (depth > 0);
    return p;
}

void script_where(const char *text, const char *p, unsigned *line, unsigned *column)
{
    *line = *column = 1;
    for (const char *c = text; c < p && *c != '\0'; c++) {
        if (*c == '\n') {
            ++*line;
            *column = 1;
        } else {
            *column += ((unsigned char)c[1] & 0xc0) != 0x80; /* not within a letter */
        }
    }
}

/* ---- statements ---- */

static bool wrong(const char **p, const char *at, char why[ERR_MAX], const char *text)
{
    *p = at;
    return err_fail(why, "%s", text);
}

static const char *advice(const struct script_token *first, const struct script_token *second)
{
    if (script_is(first, "select") || script_is(first, "with") || script_is(first, "from")) {
        return "its rows have no place to go: write INSERT INTO stream SELECT ..., or CREATE "
               "STREAM name AS SELECT ...";
    }
    if (script_is(second, "pump") || script_is(second, "or")) {
        return "this looks like Kinesis Data Analytics, which is a dialect of its own: kinesis";
    }
    if (script_is(first, "create")) {
        return "only streams can be made: write CREATE STREAM name AS SELECT ...";
    }
    return "a query has the statements INSERT INTO stream SELECT ... and CREATE STREAM name AS "
           "SELECT ...";
}

/* name, or schema.name */
static bool read_name(const char **p, struct script_statement *out, char why[ERR_MAX])
{
    struct script_token t;
    if (!script_next(p, &t) || !script_name(&t, out->name)) {
        return wrong(p, t.p, why,
                     "a name is missing here; put it in \"\" if it has other signs than letters, "
                     "digits and _");
    }
    const char *behind = *p;
    if (!script_next(&behind, &t) || !script_is(&t, ".")) {
        return true;
    }
    snprintf(out->schema, sizeof out->schema, "%s", out->name);
    if (!script_next(&behind, &t) || !script_name(&t, out->name)) {
        return wrong(p, t.p, why, "a name is missing behind the dot");
    }
    *p = behind;
    return true;
}

static bool read_columns(const char **p, struct script_statement *out, char why[ERR_MAX])
{
    struct script_token t;
    const char *behind = *p;
    if (!script_next(&behind, &t) || !script_is(&t, "(")) {
        return true;
    }
    struct script_token first;
    const char *inside = behind;
    if (script_next(&inside, &first) &&
        (script_is(&first, "select") || script_is(&first, "with"))) {
        return true; /* a query in brackets */
    }
    const char *end = script_closed(t.p);
    if (end == NULL) {
        return wrong(p, t.p, why, "this bracket is not closed");
    }
    out->columns = (struct script_piece){behind, (size_t)(end - 1 - behind)};
    *p = end;
    return true;
}

/* Everything up to the semicolon. */
static bool read_query(const char **p, struct script_statement *out, char why[ERR_MAX])
{
    struct script_token t;
    const char *end = *p;
    for (;;) {
        if (!script_next(p, &t)) {
            return wrong(p, *p, why, "this quoted text or remark has no end");
        }
        if (t.kind == SCRIPT_END || script_is(&t, ";")) {
            break;
        }
        out->query.p = out->query.p != NULL ? out->query.p : t.p;
        end = *p;
    }
    out->query.n = out->query.p != NULL ? (size_t)(end - out->query.p) : 0;
    return true;
}

/* What may stand behind the name. */
static bool read_rest(const char **p, struct script_statement *out, char why[ERR_MAX])
{
    if (!read_columns(p, out, why)) {
        return false;
    }
    struct script_token t;
    const char *behind = *p;
    if (out->create && script_next(&behind, &t) && script_is(&t, "as")) {
        *p = behind;
    } else if (out->create) {
        if (script_next(p, &t) && (t.kind == SCRIPT_END || script_is(&t, ";"))) {
            return true;
        }
        return wrong(p, t.p, why,
                     "behind the stream's name comes (column type, ...), AS SELECT ... or a ;");
    }
    if (!read_query(p, out, why)) {
        return false;
    }
    return out->query.p != NULL || wrong(p, out->at, why, "it has no SELECT");
}

bool script_statement(const char **p, struct script_statement *out, char why[ERR_MAX])
{
    struct script_token first, second;
    *out = (struct script_statement){.at = *p};
    why[0] = '\0';
    do {
        if (!script_next(p, &first)) {
            return wrong(p, *p, why, "this quoted text or remark has no end");
        }
    } while (script_is(&first, ";"));
    if (first.kind == SCRIPT_END) {
        return false;
    }
    out->at = first.p;
    if (!script_next(p, &second)) {
        return wrong(p, *p, why, "this quoted text or remark has no end");
    }
    out->create = script_is(&first, "create") && script_is(&second, "stream");
    if (!out->create && !(script_is(&first, "insert") && script_is(&second, "into"))) {
        return wrong(p, first.p, why, advice(&first, &second));
    }
    return read_name(p, out, why) && read_rest(p, out, why);
}

void script_rename_time(char *text)
{
    struct script_token t, sign, equals;
    for (const char *p = text; script_next(&p, &t) && t.kind != SCRIPT_END;) {
        const char *behind = p;
        if (script_is(&t, "time") && script_next(&behind, &sign) && script_next(&behind, &equals) &&
            ((script_is(&sign, ":") && script_is(&equals, "=")) ||
             (script_is(&sign, "=") && script_is(&equals, ">")))) {
            memcpy(text + (t.p - text), "__at", 4);
        }
    }
}
