/* kinesis_tokens.c: the text as tokens; memory and errors of the translation. */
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

char *kda_text(struct kda *k, const char *format, ...)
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
    at = at != NULL ? at : kda_next(k);
    int n = snprintf(k->why, ERR_MAX, "%u:%u: ", at->line, at->column);
    va_list args;
    va_start(args, format);
    vsnprintf(k->why + n, ERR_MAX - (size_t)n, format, args);
    va_end(args);
    k->failed = true;
    k->at = k->n - 1;
}

/* ---- tokens ---- */

struct reader {
    struct kda *k;
    const char *p;
    unsigned line, column;
    size_t room;
};

static void forward(struct reader *r)
{
    if (*r->p == '\n') {
        r->line++;
        r->column = 0;
    }
    r->column += ((unsigned char)*r->p & 0xc0) != 0x80; /* characters, not bytes */
    r->p++;
}

static struct kda_token *add(struct reader *r, enum kda_token_kind kind)
{
    struct kda *k = r->k;
    if (k->n == r->room) {
        r->room = r->room * 2 + 64;
        struct kda_token *more = kda_new(k, r->room * sizeof *more);
        if (k->n > 0) {
            memcpy(more, k->tokens, k->n * sizeof *more);
        }
        k->tokens = more;
    }
    struct kda_token *t = &k->tokens[k->n++];
    *t = (struct kda_token){.kind = kind, .text = "", .line = r->line, .column = r->column};
    return t;
}

static bool skip_comment(struct reader *r)
{
    if (strncmp(r->p, "--", 2) == 0 || strncmp(r->p, "//", 2) == 0) {
        while (*r->p != '\0' && *r->p != '\n') {
            forward(r);
        }
        return true;
    }
    if (strncmp(r->p, "/*", 2) == 0) {
        while (*r->p != '\0' && strncmp(r->p, "*/", 2) != 0) {
            forward(r);
        }
        for (int i = 0; i < 2 && *r->p != '\0'; i++) {
            forward(r);
        }
        return true;
    }
    return false;
}

static bool letter(char c)
{
    return isalnum((unsigned char)c) || c == '_' || c == '$' || (unsigned char)c >= 0x80;
}

static void read_word(struct reader *r)
{
    struct kda_token *t = add(r, KDA_WORD);
    const char *start = r->p;
    while (letter(*r->p)) {
        forward(r);
    }
    char *text = kda_text(r->k, "%.*s", (int)(r->p - start), start);
    for (char *c = text; *c != '\0'; c++) {
        *c = (char)toupper((unsigned char)*c);
    }
    t->text = text;
}

static void read_digits(struct reader *r)
{
    struct kda_token *t = add(r, KDA_DIGITS);
    const char *start = r->p;
    while (isdigit((unsigned char)*r->p) || *r->p == '.') {
        forward(r);
    }
    if (*r->p == 'e' || *r->p == 'E') {
        size_t sign = r->p[1] == '+' || r->p[1] == '-';
        if (isdigit((unsigned char)r->p[1 + sign])) {
            for (size_t i = 0; i <= sign || isdigit((unsigned char)*r->p); i++) {
                forward(r);
            }
        }
    }
    t->text = kda_text(r->k, "%.*s", (int)(r->p - start), start);
    if (strchr(t->text, '.') != strrchr(t->text, '.') || letter(*r->p)) {
        kda_fail(r->k, t, "%s is no number", t->text);
    }
}

/* U&'\0009' is a text with characters by their numbers. */
static const char *by_numbers(struct kda *k, const struct kda_token *at, const char *text)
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
                     "U& texts can have \\0001 to \\007F; write other characters themselves");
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

static void read_quoted(struct reader *r, enum kda_token_kind kind, bool numbers)
{
    struct kda_token *t = add(r, kind);
    char quote = *r->p, *text = kda_new(r->k, quoted_length(r->p) + 1), *o = text;
    forward(r);
    while (*r->p != '\0' && (*r->p != quote || r->p[1] == quote)) {
        if (*r->p == quote) {
            forward(r);
        }
        *o++ = *r->p;
        forward(r);
    }
    t->text = numbers ? by_numbers(r->k, t, text) : text;
    if (*r->p == '\0') {
        kda_fail(r->k, t, "the %s has no end", quote == '"' ? "quoted name" : "text");
    } else if (kind == KDA_QUOTED && text[0] == '\0') {
        kda_fail(r->k, t, "a name is empty");
    } else {
        forward(r);
    }
}

static void read_sign(struct reader *r)
{
    static const char *const two[] = {"<>", "<=", ">=", "!=", "||"};
    struct kda_token *t = add(r, KDA_SIGN);
    if (strchr("+-*/=<>(),;.[]{}:?|!%", *r->p) == NULL) {
        kda_fail(r->k, t, "nothing begins with the character %c", *r->p);
        return;
    }
    size_t n = 1;
    for (size_t i = 0; i < ARRAY_LEN(two); i++) {
        n = strncmp(r->p, two[i], 2) == 0 ? 2 : n;
    }
    t->text = kda_text(r->k, "%.*s", (int)n, r->p);
    while (n-- > 0) {
        forward(r);
    }
}

void kda_read(struct kda *k, const char *text, const struct kda_token *from)
{
    struct reader r = {.k = k,
                       .p = text,
                       .line = from != NULL ? from->line : 1,
                       .column = from != NULL ? from->column + 1 : 1};
    k->tokens = NULL;
    k->n = k->at = 0;
    while (*r.p != '\0' && !k->failed) {
        if (isspace((unsigned char)*r.p)) {
            forward(&r);
        } else if (skip_comment(&r)) {
            continue;
        } else if (strncasecmp(r.p, "U&'", 3) == 0) {
            forward(&r);
            forward(&r);
            read_quoted(&r, KDA_STRING, true);
        } else if (isdigit((unsigned char)*r.p) ||
                   (*r.p == '.' && isdigit((unsigned char)r.p[1]))) {
            read_digits(&r);
        } else if (letter(*r.p)) {
            read_word(&r);
        } else if (*r.p == '"' || *r.p == '\'') {
            read_quoted(&r, *r.p == '"' ? KDA_QUOTED : KDA_STRING, false);
        } else {
            read_sign(&r);
        }
    }
    add(&r, KDA_END);
    k->at = k->failed ? k->n - 1 : 0;
}

/* ---- reading ---- */

const struct kda_token *kda_next(const struct kda *k)
{
    return &k->tokens[k->at];
}

const struct kda_token *kda_take(struct kda *k)
{
    const struct kda_token *t = &k->tokens[k->at];
    k->at += k->at + 1 < k->n;
    return t;
}

bool kda_is(const struct kda_token *t, const char *word)
{
    return (t->kind == KDA_WORD || t->kind == KDA_SIGN) && strcmp(t->text, word) == 0;
}

bool kda_accept(struct kda *k, const char *word)
{
    bool is = kda_is(kda_next(k), word);
    if (is) {
        kda_take(k);
    }
    return is;
}

void kda_expect(struct kda *k, const char *word)
{
    const struct kda_token *t = kda_next(k);
    if (!kda_accept(k, word)) {
        kda_fail(k, t, "%s is expected here, not %s", word,
                 t->kind == KDA_END ? "the end of the text" : t->text);
    }
}

const struct kda_token *kda_name(struct kda *k)
{
    const struct kda_token *t = kda_next(k);
    if (t->kind != KDA_WORD && t->kind != KDA_QUOTED) {
        kda_fail(k, t, "a name is expected here, not %s",
                 t->kind == KDA_END ? "the end of the text" : t->text);
    }
    return kda_take(k);
}

bool kda_more(const struct kda *k)
{
    return !k->failed && kda_next(k)->kind != KDA_END;
}
