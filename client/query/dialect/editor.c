/* editor.c: see editor.h. */
#include "client/query/dialect/editor.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/str.h"

enum { STRING_BYTES_MAX = 8 << 20 };

/* ---- beginning and end ---- */

/* Sets the partners of all brackets. Returns false if they are unbalanced. */
static bool pair_brackets(struct editor *e)
{
    size_t open = EDITOR_NONE; /* an unclosed bracket's `partner` is the one that encloses it */
    for (size_t i = 0; i < e->n; i++) {
        if (editor_is(e, i, "(|[|{")) {
            e->tokens[i].partner = open;
            open = i;
        } else if (editor_is(e, i, ")|]|}")) {
            if (open == EDITOR_NONE) {
                return false;
            }
            e->tokens[i].partner = open;
            open = e->tokens[open].partner;
            e->tokens[e->tokens[i].partner].partner = i;
        }
    }
    return open == EDITOR_NONE;
}

bool editor_begin(struct editor *e, const char *text, const struct dialect_options *o,
                  char err[ERR_MAX])
{
    *e = (struct editor){.text = text, .options = o, .bytes_left = STRING_BYTES_MAX};
    e->err = err;
    struct script_token t;
    size_t capacity = 0;
    bool ok;
    while ((ok = script_next(&text, &t)) && t.kind != SCRIPT_END) {
        ARRAY_GROW(e->tokens, e->n, capacity, 64);
        e->tokens[e->n] = (struct editor_token){.token = t, .partner = e->n};
        e->n++;
    }
    ok = ok && pair_brackets(e);
    if (!ok) {
        free(e->tokens);
    }
    return ok;
}

/* Writes a token's replacement, followed by enough of the token's width and line breaks to keep the
 * later text in place. *excess is the width that replacements have added to the current line. */
static void write_replacement(struct strbuf *out, const struct editor_token *t, size_t *excess)
{
    strbuf_puts(out, t->replacement);
    *excess += strlen(t->replacement);
    for (size_t i = 0; i < t->token.n; i++) {
        if (t->token.p[i] == '\n') {
            strbuf_putc(out, '\n');
            *excess = 0;
        } else if (*excess > 0) {
            --*excess;
        } else {
            strbuf_putc(out, ' ');
        }
    }
}

/* Writes the whitespace and comments between two tokens. Drops spaces to make up for *excess. */
static void write_gap(struct strbuf *out, const char *p, const char *end, size_t *excess)
{
    for (; *excess != 0 && p != end && *p == ' ' && out->data[out->len - 1] == ' '; p++) {
        --*excess;
    }
    strbuf_add(out, p, (size_t)(end - p));
    *excess = memchr(p, '\n', (size_t)(end - p)) != NULL ? 0 : *excess;
}

static bool is_word_character(char c)
{
    return c == '_' || (c >= '0' && c <= '9') || ((c | 32) >= 'a' && (c | 32) <= 'z') ||
           (unsigned char)c >= 0x80;
}

/* Writes a space if `next` would otherwise become part of the word before it. */
static void separate_words(struct strbuf *out, const char *next)
{
    if (out->len > 0 && is_word_character(out->data[out->len - 1]) && is_word_character(*next)) {
        strbuf_putc(out, ' ');
    }
}

static char *write_text(const struct editor *e)
{
    struct strbuf out = {0};
    const char *copied = e->text;
    size_t excess = 0;
    bool after_change = false;
    for (size_t i = 0; i < e->n; i++) {
        const struct editor_token *t = &e->tokens[i];
        write_gap(&out, copied, t->token.p, &excess);
        if (t->replacement != NULL) {
            separate_words(&out, t->replacement);
            write_replacement(&out, t, &excess);
        } else {
            separate_words(&out, after_change ? t->token.p : "");
            strbuf_add(&out, t->token.p, t->token.n);
        }
        after_change = t->replacement != NULL;
        copied = t->token.p + t->token.n;
    }
    strbuf_puts(&out, copied);
    return strbuf_detach(&out);
}

char *editor_end(struct editor *e)
{
    char *text = e->failed ? NULL : write_text(e);
    str_free_list(e->strings, e->n_strings);
    free(e->tokens);
    return text;
}

void editor_fail(struct editor *e, size_t i, const char *format, ...)
{
    if (e->failed) {
        return;
    }
    e->failed = true;
    unsigned line, column;
    script_line_column(e->text, i < e->n ? e->tokens[i].token.p : e->text, &line, &column);
    struct strbuf message = strbuf_fixed(e->err, ERR_MAX);
    strbuf_printf(&message, "%u:%u: ", line, column);
    va_list args;
    va_start(args, format);
    strbuf_vprintf(&message, format, args);
    va_end(args);
}

/* ---- reading ---- */

enum script_token_kind editor_kind(const struct editor *e, size_t i)
{
    return i < e->n ? e->tokens[i].token.kind : SCRIPT_END;
}

bool editor_is(const struct editor *e, size_t i, const char *pattern)
{
    bool matches = false;
    for (;;) {
        if (editor_kind(e, i) != SCRIPT_WORD && editor_kind(e, i) != SCRIPT_PUNCT) {
            return false;
        }
        const struct script_token *t = &e->tokens[i].token;
        size_t n = strcspn(pattern, " |");
        matches = matches || (n == t->n && strncasecmp(pattern, t->p, n) == 0);
        if (pattern[n] == '\0' || (pattern[n] == ' ' && !matches)) {
            return matches;
        }
        if (pattern[n] == ' ') {
            matches = false;
            i++;
        }
        pattern += n + 1;
    }
}

bool editor_is_identifier(const struct editor *e, size_t i)
{
    return editor_kind(e, i) == SCRIPT_WORD || editor_kind(e, i) == SCRIPT_QUOTED;
}

bool editor_is_named(const struct editor *e, size_t i, const char *name)
{
    char own[SCRIPT_NAME_MAX];
    return i < e->n && script_name(&e->tokens[i].token, own) && strcasecmp(own, name) == 0;
}

bool editor_name_exists(const struct editor *e, size_t i, enum dialect_name kind)
{
    char name[SCRIPT_NAME_MAX];
    return e->options->exists != NULL && i < e->n && script_name(&e->tokens[i].token, name) &&
           e->options->exists(e->options->user, kind, name);
}

bool editor_ends_operand(const struct editor *e, size_t i)
{
    static const char before_operands[] =
        "select|distinct|all|from|join|lateral|on|where|by|having|qualify|limit|and|or|not|in|"
        "between|like|ilike|case|when|then|else|for|to|zone|of";
    return editor_kind(e, i) == SCRIPT_PUNCT
               ? editor_is(e, i, ")|]|}")
               : editor_kind(e, i) != SCRIPT_END && !editor_is(e, i, before_operands);
}

bool editor_is_call(const struct editor *e, size_t i)
{
    /* other names with a parenthesis are those of a method, an alias, a new object or a WITH */
    return editor_kind(e, i) == SCRIPT_WORD && editor_is(e, i + 1, "(") &&
           !editor_ends_operand(e, i - 1) && !editor_is(e, i - 1, ".") &&
           !editor_is(e, editor_skip(e, i + 1), "as (|materialized|not");
}

size_t editor_skip(const struct editor *e, size_t i)
{
    return (i < e->n && e->tokens[i].partner > i ? e->tokens[i].partner : i) + 1;
}

size_t editor_find(const struct editor *e, struct token_range r, const char *pattern)
{
    for (size_t i = r.begin; i < r.end; i = editor_skip(e, i)) {
        if (editor_is(e, i, pattern) && !editor_is(e, i - 1, ".")) {
            return i;
        }
    }
    return EDITOR_NONE;
}

struct token_range editor_inside(const struct editor *e, size_t open)
{
    return tokens_between(open + 1, e->tokens[open].partner);
}

size_t editor_split(const struct editor *e, struct token_range r, struct token_range *items,
                    size_t max)
{
    size_t n = 0;
    while (r.begin < r.end) {
        size_t end = min_u64(editor_find(e, r, ","), r.end);
        if (n < max) {
            items[n] = tokens_between(r.begin, end);
        }
        n++;
        r.begin = end + 1;
    }
    return n;
}

struct token_range editor_find_select(const struct editor *e, size_t i)
{
    size_t begin = i, end = i;
    while (begin < e->n && !editor_is(e, begin, "select|(|[|{|;")) {
        begin = e->tokens[begin].partner - 1; /* wraps around before the first token */
    }
    while (end < e->n && !editor_is(e, end, ")|]|}|;|union|except|intersect")) {
        end = editor_skip(e, end);
    }
    return editor_is(e, begin, "select") ? tokens_between(begin, end) : tokens_between(i, i);
}

struct token_range editor_find_clause(const struct editor *e, struct token_range select,
                                      const char *keywords)
{
    size_t begin = editor_find(e, select, keywords);
    while (begin != EDITOR_NONE && editor_is(e, begin - 2, "is|not distinct from")) {
        begin = editor_find(e, tokens_between(begin + 1, select.end), keywords);
    }
    if (begin == EDITOR_NONE) {
        return tokens_between(select.end, select.end);
    }
    begin += strchr(keywords, ' ') != NULL ? 2 : 1;
    size_t end = editor_find(e, tokens_between(begin, select.end),
                             "where|group|having|window|qualify|order|limit");
    return tokens_between(begin, min_u64(end, select.end));
}

/* ---- writing ---- */

/* Takes the contents of b and returns them. Returns "" if that exceeds the limit. */
static const char *keep_string(struct editor *e, struct strbuf *b)
{
    if (b->len >= e->bytes_left) {
        editor_fail(e, 0, "the translation of this SQL is too long: nest fewer function calls");
        strbuf_free(b);
        return "";
    }
    e->bytes_left -= b->len + 1;
    e->strings = xrealloc(e->strings, (e->n_strings + 1) * sizeof *e->strings);
    e->strings[e->n_strings] = strbuf_detach(b);
    return e->strings[e->n_strings++];
}

const char *editor_format(struct editor *e, const char *format, ...)
{
    struct strbuf b = {0};
    va_list args;
    va_start(args, format);
    strbuf_vprintf(&b, format, args);
    va_end(args);
    return keep_string(e, &b);
}

const char *editor_text(struct editor *e, struct token_range r)
{
    struct strbuf b = {0};
    const char *previous_end = NULL;
    for (size_t i = r.begin; i < r.end && i < e->n; i++) {
        const struct editor_token *t = &e->tokens[i];
        if (t->replacement != NULL && t->replacement[0] == '\0') {
            continue;
        }
        if (b.len > 0 && t->token.p != previous_end) {
            strbuf_putc(&b, ' ');
        }
        strbuf_add(&b, t->replacement != NULL ? t->replacement : t->token.p,
                   t->replacement != NULL ? strlen(t->replacement) : t->token.n);
        previous_end = t->token.p + t->token.n;
    }
    return keep_string(e, &b);
}

void editor_replace(struct editor *e, struct token_range r, const char *text)
{
    for (size_t i = r.begin; i < r.end && i < e->n; i++) {
        e->tokens[i].replacement = i == r.begin ? text : "";
    }
}
