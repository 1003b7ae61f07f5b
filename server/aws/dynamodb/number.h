/* number.h: DynamoDB's decimal numbers, which have up to 38 significant digits. Pure. */
#ifndef SLUICE_DYNAMODB_NUMBER_H
#define SLUICE_DYNAMODB_NUMBER_H

#include "proto/util/err.h"
#include "proto/util/strbuf.h"

enum { DYNAMODB_DIGITS_MAX = 38, DYNAMODB_NUMBER_SIZE = 176 };

/* The value is 0.DIGITS * 10^exponent, without leading or trailing zeros. Zero has no digits. */
struct dynamodb_number {
    bool negative;
    char digits[DYNAMODB_DIGITS_MAX];
    int n, exponent;
};

/* Returns false if the string is not a number, or if DynamoDB cannot store it exactly. */
bool dynamodb_number_parse(const char *text, struct dynamodb_number *x, char err[ERR_MAX]);
/* Writes the shortest form without an exponent. */
void dynamodb_number_format(const struct dynamodb_number *x, char out[DYNAMODB_NUMBER_SIZE]);
/* Adds y to x. Returns false if the sum cannot be stored exactly. */
bool dynamodb_number_add(struct dynamodb_number *x, const struct dynamodb_number *y,
                         char err[ERR_MAX]);
/* Appends bytes that sort as the numbers do. They are part of stored keys:
 *
 *   negative = 1 | ~(exponent + 129) | ~digit... | 0xff
 *   zero     = 2
 *   positive = 3 | exponent + 129 | digit...       (digits are ASCII) */
void dynamodb_number_encode(const struct dynamodb_number *x, struct strbuf *out);

#endif
