/* kinesis_tokens.c: the tokenizer, and the translator's memory and error handling. */
#include "client/query/kinesis/kinesis_tree.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/err.h"

/* ---- memory ---- */

struct kda_block {
    struct kda_block *next;
    _Alignas(16) char data[];
};

void *kda_new(struct kda *k, size_t size)
{
    struct kda_block *b = xcalloc(1, sizeof *b + size);
    b->next = k->memory;
    k->memory = b;
    return b->data;
}

char *kda_format(struct kda *k, const char *format, ...)
{
    va_list args, again;
    va_start(args, format);
    va_copy(again, args);
    int n = vsnprintf(NULL, 0, format, args);
    sluice_assert(n >= 0);
    char *text = kda_new(k, (size_t)n + 1);
    vsnprintf(text, (size_t)n + 1, format, again);
    va_end(again);
    va_end(args);
    return text;
}

char *kda_append(char *to, const char *text)
{
    while (*text != '\0') {
        *to++ = *text++;
    }
    return to;
}

void kda_free(struct kda *k)
{
    while (k->memory != NULL) {
        struct kda_block *next = k->memory->next;
        free(k->memory);
        k->memory = next;
    }
}

/* ---- errors ---- */

void kda_fail(struct kda *k, const struct kda_token *at, const char *format, ...)
{
    if (k->failed) {
        return;
    }
    at = at != NULL ? at : kda_peek(k);
    int n = snprintf(k->err, ERR_MAX, "%u:%u: ", at->line, at->column);
    va_list args;
    va_start(args, format);
    vsnprintf(k->err + n, ERR_MAX - (size_t)n, format, args);
    va_end(args);
    k->failed = true;
    k->at = k->n - 1;
}

/* ---- tokens ---- */

struct kda_lexer {
    struct kda *k;
    const char *p;
    unsigned line, column;
    size_t capacity;
};

static void advance_char(struct kda_lexer *r)
{
    if (*r->p == '\n') {
        r->line++;
        r->column = 0;
    }
    r->column += ((unsigned char)*r->p & 0xc0) != 0x80; /* count characters, not bytes */
    r->p++;
}

static struct kda_token *add_token(struct kda_lexer *r, enum kda_token_kind kind)
{
    struct kda *k = r->k;
    if (k->n == r->capacity) {
        r->capacity = r->capacity * 2 + 64;
        struct kda_token *more = kda_new(k, r->capacity * sizeof *more);
        if (k->n > 0) {
            memcpy(more, k->tokens, k->n * sizeof *more);
        }
        k->tokens = more;
    }
    struct kda_token *t = &k->tokens[k->n++];
    *t = (struct kda_token){.kind = kind, .text = "", .line = r->line, .column = r->column};
    return t;
}

static bool skip_comment(struct kda_lexer *r)
{
    if (strncmp(r->p, "--", 2) == 0 || strncmp(r->p, "//", 2) == 0) {
        while (*r->p != '\0' && *r->p != '\n') {
            advance_char(r);
        }
        return true;
    }
    if (strncmp(r->p, "/*", 2) == 0) {
        while (*r->p != '\0' && strncmp(r->p, "*/", 2) != 0) {
            advance_char(r);
        }
        for (int i = 0; i < 2 && *r->p != '\0'; i++) {
            advance_char(r);
        }
        return true;
    }
    return false;
}

static bool is_word_char(char c)
{
    return isalnum((unsigned char)c) || c == '_' || c == '$' || (unsigned char)c >= 0x80;
}

static void read_word(struct kda_lexer *r)
{
    struct kda_token *t = add_token(r, KDA_WORD);
    const char *start = r->p;
    while (is_word_char(*r->p)) {
        advance_char(r);
    }
    char *text = kda_format(r->k, "%.*s", (int)(r->p - start), start);
    for (char *c = text; *c != '\0'; c++) {
        *c = (char)toupper((unsigned char)*c);
    }
    t->text = text;
}

static void read_digits(struct kda_lexer *r)
{
    struct kda_token *t = add_token(r, KDA_DIGITS);
    const char *start = r->p;
    while (isdigit((unsigned char)*r->p) || *r->p == '.') {
        advance_char(r);
    }
    if (*r->p == 'e' || *r->p == 'E') {
        size_t sign = r->p[1] == '+' || r->p[1] == '-';
        if (isdigit((unsigned char)r->p[1 + sign])) {
            for (size_t i = 0; i <= sign || isdigit((unsigned char)*r->p); i++) {
                advance_char(r);
            }
        }
    }
    t->text = kda_format(r->k, "%.*s", (int)(r->p - start), start);
    if (strchr(t->text, '.') != strrchr(t->text, '.') || is_word_char(*r->p)) {
        kda_fail(r->k, t, "invalid number %s", t->text);
    }
}

/* Returns the contents of a string like U&'\0009' with its escapes decoded. Only escapes of ASCII
 * characters are supported. */
static const char *decode_unicode_escapes(struct kda *k, const struct kda_token *at,
                                          const char *text)
{
    char *out = kda_new(k, strlen(text) + 1), *o = out;
    for (const char *p = text; *p != '\0'; p++) {
        if (*p != '\\' || p[1] == '\\') {
            p += *p == '\\';
            *o++ = *p;
            continue;
        }
        char digits[5] = {0}, *end;
        strncpy(digits, p + 1, 4);
        unsigned long c = strtoul(digits, &end, 16);
        if (end != digits + 4 || c == 0 || c > 0x7f) {
            kda_fail(k, at,
                     "U& strings support only the escapes \\0001 to \\007F; write other characters "
                     "literally");
            return text;
        }
        *o++ = (char)c;
        p += 4;
    }
    return out;
}

static size_t quoted_length(const char *p)
{
    size_t n = 1;
    while (p[n] != '\0' && (p[n] != p[0] || p[n + 1] == p[0])) {
        n += p[n] == p[0] ? 2 : 1;
    }
    return n;
}

static void read_quoted(struct kda_lexer *r, enum kda_token_kind kind, bool unicode_escapes)
{
    struct kda_token *t = add_token(r, kind);
    char quote = *r->p, *text = kda_new(r->k, quoted_length(r->p) + 1), *o = text;
    advance_char(r);
    while (*r->p != '\0' && (*r->p != quote || r->p[1] == quote)) {
        if (*r->p == quote) {
            advance_char(r);
        }
        *o++ = *r->p;
        advance_char(r);
    }
    t->text = unicode_escapes ? decode_unicode_escapes(r->k, t, text) : text;
    if (*r->p == '\0') {
        kda_fail(r->k, t, "unterminated %s", quote == '"' ? "quoted name" : "string");
    } else if (kind == KDA_QUOTED && text[0] == '\0') {
        kda_fail(r->k, t, "a name is empty");
    } else {
        advance_char(r);
    }
}

static void read_operator(struct kda_lexer *r)
{
    static const char *const two[] = {"<>", "<=", ">=", "!=", "||"};
    struct kda_token *t = add_token(r, KDA_OPERATOR);
    if (strchr("+-*/=<>(),;.[]{}:?|!%", *r->p) == NULL) {
        kda_fail(r->k, t, "unexpected character %c", *r->p);
        return;
    }
    size_t n = 1;
    for (size_t i = 0; i < ARRAY_LEN(two); i++) {
        n = strncmp(r->p, two[i], 2) == 0 ? 2 : n;
    }
    t->text = kda_format(r->k, "%.*s", (int)n, r->p);
    while (n-- > 0) {
        advance_char(r);
    }
}

void kda_tokenize(struct kda *k, const char *text, const struct kda_token *from)
{
    struct kda_lexer r = {.k = k,
                          .p = text,
                          .line = from != NULL ? from->line : 1,
                          .column = from != NULL ? from->column + 1 : 1};
    k->tokens = NULL;
    k->n = k->at = 0;
    while (*r.p != '\0' && !k->failed) {
        if (isspace((unsigned char)*r.p)) {
            advance_char(&r);
        } else if (skip_comment(&r)) {
            continue;
        } else if (strncasecmp(r.p, "U&'", 3) == 0) {
            advance_char(&r);
            advance_char(&r);
            read_quoted(&r, KDA_STRING, true);
        } else if (isdigit((unsigned char)*r.p) ||
                   (*r.p == '.' && isdigit((unsigned char)r.p[1]))) {
            read_digits(&r);
        } else if (is_word_char(*r.p)) {
            read_word(&r);
        } else if (*r.p == '"' || *r.p == '\'') {
            read_quoted(&r, *r.p == '"' ? KDA_QUOTED : KDA_STRING, false);
        } else {
            read_operator(&r);
        }
    }
    add_token(&r, KDA_END);
    k->at = k->failed ? k->n - 1 : 0;
}

/* ---- reading ---- */

const struct kda_token *kda_peek(const struct kda *k)
{
    return &k->tokens[k->at];
}

const struct kda_token *kda_consume(struct kda *k)
{
    const struct kda_token *t = &k->tokens[k->at];
    k->at += k->at + 1 < k->n;
    return t;
}

bool kda_is(const struct kda_token *t, const char *word)
{
    return (t->kind == KDA_WORD || t->kind == KDA_OPERATOR) && strcmp(t->text, word) == 0;
}

bool kda_accept(struct kda *k, const char *word)
{
    bool is = kda_is(kda_peek(k), word);
    if (is) {
        kda_consume(k);
    }
    return is;
}

void kda_expect(struct kda *k, const char *word)
{
    const struct kda_token *t = kda_peek(k);
    if (!kda_accept(k, word)) {
        kda_fail(k, t, "%s is expected here, not %s", word,
                 t->kind == KDA_END ? "the end of the text" : t->text);
    }
}

const struct kda_token *kda_name(struct kda *k)
{
    const struct kda_token *t = kda_peek(k);
    if (t->kind != KDA_WORD && t->kind != KDA_QUOTED) {
        kda_fail(k, t, "a name is expected here, not %s",
                 t->kind == KDA_END ? "the end of the text" : t->text);
    }
    return kda_consume(k);
}

bool kda_more(const struct kda *k)
{
    return !k->failed && kda_peek(k)->kind != KDA_END;
}
