/* numbers.c: see numbers.h. Common magnitudes are converted with 128-bit integer arithmetic, which
 * is exact and several times faster than strtod() and printf(). Those handle the rest. */
#include "proto/util/numbers.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"

enum {
    EXPONENT_MAX = 1 << 28, /* larger exponents saturate; no record has that many digits */
    EXACT_POWER_MAX = 22,   /* 10^22 is the largest power of ten that a double holds exactly */
    U64_DIGITS = 19,
    SHORT_SCALE_MAX = 6
};

static const double double_powers[] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,
                                       1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
                                       1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};

/* Returns 10^n, for n up to NUMBER_DIGITS_MAX. */
static number_u128 power_of_ten(int n)
{
    if (n <= U64_DIGITS) {
        return (uint64_t)double_powers[n];
    }
    return (number_u128)(uint64_t)double_powers[U64_DIGITS] *
           (uint64_t)double_powers[n - U64_DIGITS];
}

/* ---- parsing ---- */

/* Appends the digits at p to x. Zeros are counted in *zeros until another digit follows them.
 * Returns the position after the digits. */
static const char *parse_digits(const char *p, const char *end, struct number *x, int *zeros)
{
    for (; p < end && *p >= '0' && *p <= '9'; p++) {
        if (*p == '0') {
            *zeros += x->n_digits > 0;
            continue;
        }
        x->n_digits += *zeros + 1;
        if (x->n_digits <= NUMBER_DIGITS_MAX) {
            x->digits = *zeros == 0 ? x->digits * 10 : x->digits * power_of_ten(*zeros + 1);
            x->digits += (unsigned)(*p - '0');
        }
        *zeros = 0;
    }
    return p;
}

static bool parse_exponent(const char *p, const char *end, int *exponent)
{
    bool negative = p < end && *p == '-';
    p += p < end && (*p == '-' || *p == '+');
    const char *first = p;
    uint64_t value = 0;
    for (; p < end && *p >= '0' && *p <= '9'; p++) {
        value = min_u64(value * 10 + (uint64_t)(*p - '0'), EXPONENT_MAX);
    }
    *exponent += negative ? -(int)value : (int)value;
    return p > first && p == end;
}

bool number_parse(const char *text, size_t n, struct number *out)
{
    *out = (struct number){.negative = n > 0 && *text == '-', .text = text, .n = n};
    const char *end = text + n;
    const char *first = text + (n > 0 && (*text == '-' || *text == '+'));
    int zeros = 0;
    const char *p = parse_digits(first, end, out, &zeros);
    bool has_digits = p > first;
    out->is_integer = p == end;
    if (p < end && *p == '.') {
        first = p + 1;
        p = parse_digits(first, end, out, &zeros);
        out->exponent = -(int)(p - first);
        has_digits |= p > first;
    }
    out->exponent += zeros;
    bool ok = p == end || ((*p == 'e' || *p == 'E') && parse_exponent(p + 1, end, &out->exponent));
    if (out->n_digits == 0) {
        out->exponent = 0;
    }
    return ok && has_digits;
}

bool number_parse_special(const char *text, size_t n, double *out)
{
    size_t sign = n > 0 && (*text == '-' || *text == '+');
    size_t len = n - sign;
    if (len == 3 && strncasecmp(text + sign, "nan", len) == 0) {
        *out = (double)NAN;
        return true;
    }
    *out = sign > 0 && *text == '-' ? -HUGE_VAL : HUGE_VAL;
    return (len == 3 || len == 8) && strncasecmp(text + sign, "infinity", len) == 0;
}

bool number_to_scaled(const struct number *x, int scale, int max_digits, number_i128 *out)
{
    int shift = x->n_digits > 0 ? x->exponent + scale : 0;
    if (shift < 0 || x->n_digits + shift > max_digits) {
        return false;
    }
    number_i128 magnitude = (number_i128)(x->digits * power_of_ten(shift));
    *out = x->negative ? -magnitude : magnitude;
    return true;
}

/* ---- doubles ---- */

/* Returns the double that is nearest to digits / 10^scale, for digits above 0. */
static double divide_by_power(uint64_t digits, int scale)
{
    uint64_t divisor = (uint64_t)(power_of_ten(scale) >> scale); /* 5^scale */
    int divisor_shift = __builtin_clzll(divisor);
    int shift = __builtin_clzll(digits) + 63;
    divisor <<= divisor_shift;
    number_u128 dividend = (number_u128)digits << shift;
    /* The quotient has 63 or 64 bits. Its lowest one records a remainder, to break false ties. */
    uint64_t quotient = (uint64_t)(dividend / divisor);
    quotient |= (number_u128)quotient * divisor != dividend;
    return ldexp((double)quotient, divisor_shift - shift - scale);
}

static double convert_text(const struct number *x, bool single)
{
    char *copy = memcpy(xmalloc(x->n + 1), x->text, x->n); /* the text is not terminated */
    copy[x->n] = '\0';
    double v = single ? (double)strtof(copy, NULL) : strtod(copy, NULL);
    free(copy);
    return v;
}

float number_to_float(const struct number *x)
{
    return (float)convert_text(x, true);
}

double number_to_double(const struct number *x)
{
    uint64_t digits = (uint64_t)x->digits;
    bool is_moderate = x->n_digits <= U64_DIGITS && abs(x->exponent) <= EXACT_POWER_MAX;
    double v;
    if (is_moderate && digits >> DBL_MANT_DIG == 0) { /* both operands are exact */
        v = x->exponent < 0 ? (double)digits / double_powers[-x->exponent]
                            : (double)digits * double_powers[x->exponent];
    } else if (is_moderate && x->exponent < 0) {
        v = divide_by_power(digits, -x->exponent);
    } else {
        v = fabs(convert_text(x, false));
    }
    return x->negative ? -v : v;
}

/* Rounds |v| * 10^scale to the nearest integer. Sets *reads_back if that integer, divided by
 * 10^scale, is closer to v than half the spacing of doubles. |v| must be in [10^-7, 2^52), and
 * scale at most EXACT_POWER_MAX. */
static uint64_t round_scaled(double v, int scale, bool *reads_back)
{
    uint64_t bits;
    memcpy(&bits, &v, sizeof bits);
    const uint64_t hidden_bit = 1ULL << (DBL_MANT_DIG - 1);
    int shift = 1075 - (int)(bits >> 52 & 0x7ff); /* |v| is the mantissa / 2^shift */
    number_u128 power = power_of_ten(scale);
    number_u128 product = ((bits & (hidden_bit - 1)) | hidden_bit) * power;
    number_u128 unit = (number_u128)1 << shift;
    number_u128 rest = product & (unit - 1);
    uint64_t rounded = (uint64_t)(product >> shift);
    bool up = 2 * rest > unit || (2 * rest == unit && rounded % 2 == 1);
    *reads_back = 2 * (up ? unit - rest : rest) < power;
    return rounded + up;
}

bool number_round_trips(const struct number *x, double v)
{
    char text[NUMBER_PRINTED_DIGITS_MAX + sizeof ".e+308"];
    struct number printed;
    sluice_assert(x->n_digits <= NUMBER_PRINTED_DIGITS_MAX);
    int n = snprintf(text, sizeof text, "%.*e", x->n_digits > 0 ? x->n_digits - 1 : 0, fabs(v));
    bool same = number_parse(text, (size_t)n, &printed) && printed.n_digits == x->n_digits &&
                printed.exponent == x->exponent;
    const char *p = x->text; /* x->digits may hold only some of the digits */
    while (same && x->n_digits > 0 && (*p < '1' || *p > '9')) {
        p++;
    }
    for (int i = 0; same && i < x->n_digits; i++) {
        p += *p == '.';
        same = *p++ == text[i + (i > 0)];
    }
    return same;
}

bool number_fits_double(const struct number *x, double nearest)
{
    if (x->n_digits == 0 || (x->n_digits <= DBL_DIG && isnormal(nearest))) {
        return true;
    }
    if (x->n_digits > DBL_DECIMAL_DIG || !isfinite(nearest)) {
        return false;
    }
    bool reads_back;
    if (x->exponent < 0 && x->exponent >= -EXACT_POWER_MAX && fabs(nearest) < 0x1p52) {
        return round_scaled(nearest, -x->exponent, &reads_back) == x->digits;
    }
    return number_round_trips(x, nearest);
}

bool number_find_shortest(double v, uint64_t *digits, unsigned *scale)
{
    /* Most values have few decimals. Dividing two exact doubles gives what a parser would. */
    for (*scale = 0; v < 1e9 && *scale <= SHORT_SCALE_MAX; ++*scale) {
        *digits = (uint64_t)(int64_t)(v * double_powers[*scale] + 0.5);
        if ((double)(int64_t)*digits / double_powers[*scale] == v) {
            return true;
        }
    }
    if (v < 1e-4 || v >= 1e15) {
        return false;
    }
    int whole_digits = v >= 0.1 ? 0 : v >= 0.01 ? -1 : v >= 0.001 ? -2 : -3;
    while (whole_digits >= 0 && v >= double_powers[whole_digits]) {
        whole_digits++;
    }
    bool reads_back = false;
    for (int n = DBL_DIG; n <= DBL_DECIMAL_DIG && !reads_back; n++) {
        *scale = (unsigned)(n - whole_digits);
        *digits = round_scaled(v, (int)*scale, &reads_back);
    }
    for (; *scale > 0 && *digits % 10 == 0; --*scale) {
        *digits /= 10;
    }
    return reads_back;
}
