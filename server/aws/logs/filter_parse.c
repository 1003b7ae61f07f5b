/* filter_parse.c: a recursive descent parser for filter patterns; see filter_pattern.h.
 * After an error the input appears to have ended, so callers need no checks. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/strbuf.h"
#include "server/aws/logs/filter_tree.h"

#define SPACES " \t\r\n"
#define DELIMITERS SPACES "=!<>&|(){}[],\""

enum { NESTING_MAX = 32, REGEXES_MAX = 5, NUMBER_LEN_MAX = 63 };

struct pattern_parser {
    struct filter_pattern *pattern;
    const char *start, *at;
    unsigned depth, n_regexes;
    char *err; /* empty until the first error */
};

double pattern_parse_number(const char *text, size_t len)
{
    char copy[NUMBER_LEN_MAX + 1] = "", *end;
    memcpy(copy, text, min_u64(len, NUMBER_LEN_MAX));
    double number = strtod(copy, &end);
    return len > 0 && strspn(copy, "0123456789+-.eE") == len && *end == '\0' ? number : NAN;
}

static void fail_expecting(struct pattern_parser *p, const char *expected)
{
    if (p->err[0] == '\0') {
        err_set(p->err, "expected %s at position %td", expected, p->at - p->start + 1);
    }
    p->at += strlen(p->at);
}

static char peek_token(struct pattern_parser *p)
{
    p->at += strspn(p->at, SPACES);
    return *p->at;
}

static bool accept_token(struct pattern_parser *p, const char *token)
{
    bool found = peek_token(p) != '\0' && strncasecmp(p->at, token, strlen(token)) == 0;
    p->at += found ? strlen(token) : 0;
    return found;
}

static void expect_token(struct pattern_parser *p, const char *token)
{
    if (!accept_token(p, token)) {
        fail_expecting(p, token);
    }
}

static struct pattern_node *add_node(struct pattern_parser *p, enum pattern_operator op)
{
    struct pattern_node *n = xcalloc(1, sizeof *n);
    n->op = op;
    n->allocated = p->pattern->allocated;
    return p->pattern->allocated = n;
}

/* Combines two conditions, of which the left one may be NULL. */
static struct pattern_node *join_nodes(struct pattern_parser *p, enum pattern_operator op,
                                       struct pattern_node *left, struct pattern_node *right)
{
    if (left == NULL) {
        return right;
    }
    struct pattern_node *n = add_node(p, op);
    n->left = left;
    n->right = right;
    return n;
}

/* ---- values ---- */

/* Returns a copy of the text up to the next of the characters in `ends`. It must not be empty. */
static char *parse_word(struct pattern_parser *p, const char *ends)
{
    struct strbuf word = {0};
    strbuf_add(&word, p->at, strcspn(p->at, ends));
    p->at += word.len;
    if (word.len == 0) {
        fail_expecting(p, "a name or value");
    }
    return strbuf_detach(&word);
}

/* Returns a copy of the text up to the closing quote. */
static char *parse_quoted(struct pattern_parser *p, const char *quote)
{
    struct strbuf text = {0};
    for (; *p->at != '\0' && *p->at != *quote; p->at++) {
        p->at += p->at[0] == '\\' && (p->at[1] == *quote || p->at[1] == '\\');
        strbuf_putc(&text, *p->at);
    }
    expect_token(p, quote);
    return strbuf_detach(&text);
}

static void parse_regex(struct pattern_parser *p, struct pattern_node *n)
{
    int error;
    PCRE2_SIZE offset;
    n->text = parse_word(p, "%");
    /* The matcher counts callouts. Possessive loops would scan without any. */
    if (strchr(n->text, '(') == NULL && ++p->n_regexes <= REGEXES_MAX) {
        n->regex = pcre2_compile((PCRE2_SPTR)n->text, PCRE2_ZERO_TERMINATED,
                                 PCRE2_AUTO_CALLOUT | PCRE2_NO_AUTO_POSSESS, &error, &offset, NULL);
    }
    if (n->regex == NULL) {
        fail_expecting(p, "at most 5 valid regular expressions without parentheses");
    }
    expect_token(p, "%");
}

static void parse_value(struct pattern_parser *p, struct pattern_node *n, const char *ends)
{
    n->number = NAN;
    if (accept_token(p, "%")) {
        parse_regex(p, n);
        return;
    }
    n->text = accept_token(p, "\"") ? parse_quoted(p, "\"") : parse_word(p, ends);
    n->number = pattern_parse_number(n->text, strlen(n->text));
}

/* ---- conditions ---- */

static void parse_bracket_step(struct pattern_parser *p, struct pattern_node *step)
{
    if (accept_token(p, "'")) {
        step->text = parse_quoted(p, "'");
    } else if (accept_token(p, "*")) {
        step->op = PATTERN_ANY_CHILD;
    } else if (*p->at >= '0' && *p->at <= '9') {
        char *end;
        step->op = PATTERN_ELEMENT;
        step->index = strtoul(p->at, &end, 10);
        p->at = end;
    } else {
        fail_expecting(p, "an index");
    }
    expect_token(p, "]");
}

static void parse_selector(struct pattern_parser *p, struct pattern_node *n)
{
    expect_token(p, "$");
    while (*p->at == '.' || *p->at == '[') {
        n->path = add_node(p, PATTERN_MEMBER);
        n = n->path;
        p->at += *p->at == '.';
        if (accept_token(p, "[")) {
            parse_bracket_step(p, n);
        } else if (accept_token(p, "*")) {
            n->op = PATTERN_ANY_CHILD;
        } else {
            n->text = parse_word(p, DELIMITERS ".");
        }
    }
}

/* Returns the position of the named field. The first name of a list entry declares its field. */
static size_t parse_field_name(struct pattern_parser *p)
{
    struct filter_pattern *f = p->pattern;
    const char *name = add_node(p, PATTERN_MEMBER)->text = parse_word(p, DELIMITERS);
    sluice_assert(name != NULL);
    size_t i = f->n_fields - 1;
    f->fields[i] = f->fields[i][0] == '\0' ? name : f->fields[i];
    while (f->fields[i] == NULL || strcmp(f->fields[i], name) != 0) {
        if (i-- == 0) {
            fail_expecting(p, "the name of this or an earlier field");
            return 0;
        }
    }
    return i;
}

static struct pattern_node *parse_test(struct pattern_parser *p)
{
    static const struct {
        const char *token;
        enum pattern_operator op;
    } operators[] = {{"!=", PATTERN_UNEQUAL},
                     {"<=", PATTERN_AT_MOST},
                     {">=", PATTERN_AT_LEAST},
                     {"=", PATTERN_EQUAL},
                     {"<", PATTERN_LESS},
                     {">", PATTERN_GREATER},
                     {"IS NULL", PATTERN_IS_NULL},
                     {"IS TRUE", PATTERN_IS_TRUE},
                     {"IS FALSE", PATTERN_IS_FALSE},
                     {"NOT EXISTS", PATTERN_MISSING}};
    struct pattern_node *n = add_node(p, PATTERN_AND); /* without operands it is true */
    bool json = p->pattern->kind == PATTERN_JSON;
    if (json) {
        parse_selector(p, n);
    } else {
        n->index = parse_field_name(p);
    }
    for (size_t i = 0; i < ARRAY_LEN(operators) && n->op == PATTERN_AND; i++) {
        if ((json || operators[i].op < PATTERN_IS_NULL) && accept_token(p, operators[i].token)) {
            n->op = operators[i].op;
        }
    }
    if (n->op == PATTERN_AND && json) {
        fail_expecting(p, "a comparison");
    } else if (n->op != PATTERN_AND && n->op < PATTERN_IS_NULL) {
        parse_value(p, n, DELIMITERS);
        if (n->op >= PATTERN_LESS && isnan(n->number)) {
            fail_expecting(p, "a number");
        }
    }
    return n;
}

static struct pattern_node *parse_condition(struct pattern_parser *p)
{
    struct pattern_node *any = NULL;
    if (++p->depth > NESTING_MAX) {
        fail_expecting(p, "fewer parentheses");
    }
    do {
        struct pattern_node *all = NULL;
        do {
            bool nested = accept_token(p, "(");
            all = join_nodes(p, PATTERN_AND, all, nested ? parse_condition(p) : parse_test(p));
            if (nested) {
                expect_token(p, ")");
            }
        } while (accept_token(p, "&&"));
        any = join_nodes(p, PATTERN_OR, any, all);
    } while (accept_token(p, "||"));
    p->depth--;
    return any;
}

/* ---- patterns ---- */

static void parse_fields(struct pattern_parser *p)
{
    struct filter_pattern *f = p->pattern;
    do {
        if (f->n_fields == PATTERN_FIELDS_MAX) {
            fail_expecting(p, "at most 64 fields");
        } else if (accept_token(p, "...")) {
            f->fields[f->n_fields++] = NULL;
        } else {
            f->fields[f->n_fields++] = "";
            if (peek_token(p) != ',' && peek_token(p) != ']') {
                f->root = join_nodes(p, PATTERN_AND, f->root, parse_condition(p));
            }
        }
    } while (accept_token(p, ","));
    expect_token(p, "]");
}

/* As in AWS, optional terms are ignored if there are others. */
static struct pattern_node *parse_terms(struct pattern_parser *p)
{
    struct pattern_node *all = NULL, *any = NULL;
    while (peek_token(p) != '\0') {
        bool optional = accept_token(p, "?");
        struct pattern_node *n =
            add_node(p, !optional && accept_token(p, "-") ? PATTERN_LACKS : PATTERN_CONTAINS);
        parse_value(p, n, SPACES);
        if (optional) {
            any = join_nodes(p, PATTERN_OR, any, n);
        } else {
            all = join_nodes(p, PATTERN_AND, all, n);
        }
    }
    return all != NULL ? all : any;
}

struct filter_pattern *filter_pattern_parse(const char *text, char err[ERR_MAX])
{
    struct filter_pattern *f = xcalloc(1, sizeof *f);
    struct pattern_parser p = {.pattern = f, .start = text, .at = text, .err = err};
    err[0] = '\0';
    if (strlen(text) > FILTER_PATTERN_MAX) {
        fail_expecting(&p, "at most 1024 bytes");
    } else if (accept_token(&p, "{")) {
        f->kind = PATTERN_JSON;
        f->root = parse_condition(&p);
        expect_token(&p, "}");
    } else if (accept_token(&p, "[")) {
        f->kind = PATTERN_FIELDS;
        parse_fields(&p);
    } else if (strcmp(text, "\" \"") == 0) { /* AWS's spelling of "everything" */
        return f;
    } else {
        f->root = parse_terms(&p);
    }
    if (peek_token(&p) != '\0') {
        fail_expecting(&p, "the end of the pattern");
    }
    if (err[0] != '\0') {
        filter_pattern_free(f);
        return NULL;
    }
    return f;
}

void filter_pattern_free(struct filter_pattern *p)
{
    while (p != NULL && p->allocated != NULL) {
        struct pattern_node *n = p->allocated;
        p->allocated = n->allocated;
        pcre2_code_free(n->regex);
        free(n->text);
        free(n);
    }
    free(p);
}
