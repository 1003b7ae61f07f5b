/* numbers.h: exact conversions between decimal notation and numbers. No I/O. */
#ifndef SLUICE_UTIL_NUMBERS_H
#define SLUICE_UTIL_NUMBERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

__extension__ typedef __int128 number_i128;
__extension__ typedef unsigned __int128 number_u128;

enum { NUMBER_DIGITS_MAX = 38 /* of a HUGEINT or DECIMAL */, NUMBER_PRINTED_DIGITS_MAX = 80 };

/* A number in decimal notation. Its magnitude is digits * 10^exponent. */
struct number {
    number_u128 digits; /* without trailing zeros; valid if n_digits <= NUMBER_DIGITS_MAX */
    int n_digits;       /* significant digits; 0 for zero */
    int exponent;
    bool negative;
    bool is_integer; /* it is written without a decimal point or an exponent */
    const char *text;
    size_t n;
};

/* Parses all n bytes as [+-]digits[.digits][e[+-]digits], with digits on at least one side of the
 * point. The text must outlive *out. Returns false if it has another form. */
bool number_parse(const char *text, size_t n, struct number *out);
/* Sets *out to x * 10^scale. Returns false unless that is an integer of at most max_digits digits,
 * which must not exceed NUMBER_DIGITS_MAX. */
bool number_to_scaled(const struct number *x, int scale, int max_digits, number_i128 *out);
/* Returns the nearest double, or an infinity if x is out of range. */
double number_to_double(const struct number *x);
/* Returns the nearest float, or an infinity if x is out of range. */
float number_to_float(const struct number *x);
/* Returns true if v, printed with as many digits as x has, is x again. x must have at most
 * NUMBER_PRINTED_DIGITS_MAX digits. */
bool number_round_trips(const struct number *x, double v);
/* Returns true if all digits of x can be recovered from `nearest`, its number_to_double(). */
bool number_fits_double(const struct number *x, double nearest);
/* Parses NaN, Inf or Infinity, in any case and with an optional sign. Returns false for any other
 * text. */
bool number_parse_special(const char *text, size_t n, double *out);

/* Returns the value of a hexadecimal digit in either case, or -1. */
static inline int hex_digit(int c)
{
    unsigned digit = (unsigned)c - '0', letter = ((unsigned)c | 0x20) - 'a';
    return digit <= 9 ? (int)digit : letter <= 5 ? (int)letter + 10 : -1;
}

/* Finds the fewest digits for which digits / 10^scale is read back as v. Returns false if v is
 * outside [0.0001, 10^15), where only some values are handled. v must be positive. */
bool number_find_shortest(double v, uint64_t *digits, unsigned *scale);

#endif
