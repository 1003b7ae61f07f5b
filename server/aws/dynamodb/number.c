/* number.c: see number.h. */
#include "server/aws/dynamodb/number.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

enum {
    EXPONENT_MIN = -129,
    EXPONENT_MAX = 126,
    WRITTEN_EXPONENT_MAX = 1 << 24, /* more than the digits of a request can compensate for */
    /* A sum is computed in fixed point, with one more place for the carry. */
    INTEGER_PLACES = EXPONENT_MAX + 1,
    PLACES = INTEGER_PLACES - EXPONENT_MIN + DYNAMODB_DIGITS_MAX,
    BASE = 10
};
enum { SORTS_NEGATIVE = 1, SORTS_ZERO, SORTS_POSITIVE };

/* Appends one digit. Returns false if it is significant and does not fit. */
static bool append_digit(struct dynamodb_number *x, char digit, bool fraction)
{
    if (x->n == 0 && digit == '0') {
        x->exponent -= fraction;
        return true;
    }
    x->exponent += !fraction;
    if (x->n == DYNAMODB_DIGITS_MAX) {
        return digit == '0';
    }
    x->digits[x->n++] = digit;
    return true;
}

static bool normalize_number(struct dynamodb_number *x, bool exact, char err[ERR_MAX])
{
    while (x->n > 0 && x->digits[x->n - 1] == '0') {
        x->n--;
    }
    if (x->n == 0) {
        *x = (struct dynamodb_number){0};
    }
    if (x->exponent > EXPONENT_MAX) {
        return err_fail(err, "Number overflow. Attempting to store a number with magnitude larger "
                             "than supported range");
    }
    if (x->exponent < EXPONENT_MIN) {
        return err_fail(err, "Number underflow. Attempting to store a number with magnitude "
                             "smaller than supported range");
    }
    return exact ||
           err_fail(err, "Attempting to store more than 38 significant digits in a Number");
}

static const char *skip_sign(const char *p)
{
    return p + (*p == '-' || *p == '+');
}

bool dynamodb_number_parse(const char *text, struct dynamodb_number *x, char err[ERR_MAX])
{
    *x = (struct dynamodb_number){.negative = text[0] == '-'};
    const char *p = skip_sign(text);
    bool fraction = false, valid = false, exact = true;
    for (; isdigit((unsigned char)*p) || (*p == '.' && !fraction); p++) {
        if (*p == '.') {
            fraction = true;
        } else {
            valid = true;
            exact &= append_digit(x, *p, fraction);
        }
    }
    if ((*p == 'e' || *p == 'E') && isdigit((unsigned char)*skip_sign(p + 1))) {
        char *end;
        long exponent = strtol(p + 1, &end, BASE);
        valid &= exponent < WRITTEN_EXPONENT_MAX && exponent > -WRITTEN_EXPONENT_MAX;
        x->exponent += valid ? (int)exponent : 0;
        p = end;
    }
    if (!valid || *p != '\0') {
        return err_fail(err, "The parameter cannot be converted to a numeric value: %s", text);
    }
    return normalize_number(x, exact, err);
}

void dynamodb_number_format(const struct dynamodb_number *x, char out[DYNAMODB_NUMBER_SIZE])
{
    if (x->negative) {
        *out++ = '-';
    }
    for (int i = x->exponent > 0 ? 0 : x->exponent - 1; i < x->n || i < x->exponent; i++) {
        if (i == x->exponent) {
            *out++ = '.';
        }
        *out++ = (char)(i >= 0 && i < x->n ? x->digits[i] : '0');
    }
    *out = '\0';
}

static void to_fixed_point(const struct dynamodb_number *x, char places[PLACES])
{
    memset(places, '0', PLACES);
    memcpy(places + (INTEGER_PLACES - x->exponent), x->digits, (size_t)x->n);
}

bool dynamodb_number_add(struct dynamodb_number *x, const struct dynamodb_number *y,
                         char err[ERR_MAX])
{
    char a[PLACES], b[PLACES];
    to_fixed_point(x, a);
    to_fixed_point(y, b);
    bool x_larger = memcmp(a, b, PLACES) >= 0, exact = true;
    char *sum = x_larger ? a : b;
    const char *smaller = x_larger ? b : a;
    int sign = x->negative == y->negative ? 1 : -1, carry = 0;
    for (int i = PLACES - 1; i >= 0; i--) {
        int digit = sum[i] - '0' + sign * (smaller[i] - '0') + carry;
        carry = digit < 0 ? -1 : digit / BASE;
        sum[i] = (char)('0' + digit - carry * BASE);
    }
    *x = (struct dynamodb_number){.negative = x_larger ? x->negative : y->negative};
    for (int i = 0; i < PLACES; i++) {
        exact &= append_digit(x, sum[i], i >= INTEGER_PLACES);
    }
    return normalize_number(x, exact, err);
}

void dynamodb_number_encode(const struct dynamodb_number *x, struct strbuf *out)
{
    if (x->n == 0) {
        strbuf_putc(out, SORTS_ZERO);
        return;
    }
    int invert = x->negative ? 0xff : 0;
    strbuf_putc(out, x->negative ? SORTS_NEGATIVE : SORTS_POSITIVE);
    strbuf_putc(out, (char)((x->exponent - EXPONENT_MIN) ^ invert));
    for (int i = 0; i < x->n; i++) {
        strbuf_putc(out, (char)(x->digits[i] ^ invert));
    }
    if (x->negative) {
        strbuf_putc(out, (char)invert);
    }
}
