/* filter_tree.h: a parsed filter pattern, shared by its parser and its matcher. */
#ifndef SLUICE_LOGS_FILTER_TREE_H
#define SLUICE_LOGS_FILTER_TREE_H

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "server/aws/logs/filter_pattern.h"

enum { PATTERN_FIELDS_MAX = 64 };

enum pattern_operator {
    PATTERN_AND,
    PATTERN_OR,
    PATTERN_CONTAINS,
    PATTERN_LACKS,
    PATTERN_EQUAL,
    PATTERN_UNEQUAL,
    PATTERN_LESS,
    PATTERN_AT_MOST,
    PATTERN_GREATER,
    PATTERN_AT_LEAST,
    PATTERN_IS_NULL,
    PATTERN_IS_TRUE,
    PATTERN_IS_FALSE,
    PATTERN_MISSING,
    /* steps of a JSON selector */
    PATTERN_MEMBER,
    PATTERN_ELEMENT,
    PATTERN_ANY_CHILD
};

struct pattern_node {
    enum pattern_operator op;
    struct pattern_node *left, *right; /* of AND and OR */
    struct pattern_node *path;         /* the first step of a test's selector, or the next step */
    size_t index;                      /* of an array's element, or of a field in `fields` */
    char *text;                        /* a term, a value or a member's name */
    pcre2_code *regex;                 /* replaces `text` */
    double number;                     /* the value as a number, or NaN */
    struct pattern_node *allocated;    /* the previously allocated node */
};

struct filter_pattern {
    enum { PATTERN_TERMS, PATTERN_JSON, PATTERN_FIELDS } kind;
    struct pattern_node *root; /* NULL: there is no condition */
    struct pattern_node *allocated;
    const char *fields[PATTERN_FIELDS_MAX]; /* their names; NULL is an ellipsis */
    size_t n_fields;
};

/* Returns the value of a decimal number, or NaN if the text is none. */
double pattern_parse_number(const char *text, size_t len);

#endif
