/* policy_match.c: see policy_match.h. */
#include "server/policy/policy_match.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#include "proto/util/calendar.h"

/* ---- texts --------------------------------------------------------------------------------------------------------------------- */

static char lower(char c) { return c >= 'A' && c <= 'Z' ? (char)(c + 'a' - 'A') : c; }

/* Bytes of the UTF-8 character at p. */
static size_t character(const char *p, const char *end)
{
    const char *next = p + 1;
    while (next < end && ((uint8_t)*next & 0xc0) == 0x80) {
        next++;
    }
    return (size_t)(next - p);
}

/* How many bytes from p on stand for themselves. */
static size_t literal(const char *p, const char *end)
{
    const char *at = p;
    while (at < end && (uint8_t)*at > PATTERN_LAST) {
        at++;
    }
    return (size_t)(at - p);
}

/* Only the last run is ever made longer: what the ones before it took does not matter to what follows. */
bool pattern_matches(struct span pattern, struct span text, bool any_case)
{
    const char *p = pattern.p, *p_end = p + pattern.n, *t = text.p, *t_end = t + text.n;
    const char *after_run = NULL, *taken = NULL;
    size_t piece = 0; /* after the run */
    while (t < t_end) {
        if (p == after_run && piece > 0) {
            bool last = p + piece == p_end;
            t = last && (size_t)(t_end - t) > piece ? t_end - piece : t;
            t = memmem(t, (size_t)(t_end - t), p, piece);
            if (t == NULL || last) {
                return t != NULL;
            }
            taken = t;
            p += piece;
            t += piece;
        } else if (p < p_end && *p == PATTERN_RUN) {
            after_run = ++p;
            taken = t;
            piece = any_case ? 0 : literal(p, p_end);
        } else if (p < p_end && *p == PATTERN_ONE) {
            p++;
            t += character(t, t_end);
        } else if (p < p_end && (*p == *t || (any_case && lower(*p) == lower(*t)))) {
            p++;
            t++;
        } else if (after_run != NULL) {
            p = after_run;
            t = ++taken;
        } else {
            return false;
        }
    }
    while (p < p_end && *p == PATTERN_RUN) {
        p++;
    }
    return p == p_end;
}

void pattern_take_partition(struct span *pattern, struct span *text)
{
    static const char usual[] = "arn:aws:", any[] = "arn:aws-";
    const size_t same = sizeof "arn:aws" - 1;
    if (pattern->n < sizeof usual - 1 || memcmp(pattern->p, usual, sizeof usual - 1) != 0 || text->n < sizeof any - 1 || memcmp(text->p, any, sizeof any - 1) != 0) {
        return;
    }
    const char *end = memchr(text->p + same, ':', text->n - same);
    if (end != NULL) { /* both begin with the colon now */
        *pattern = (struct span){pattern->p + same, pattern->n - same};
        *text = (struct span){end, text->n - (size_t)(end - text->p)};
    }
}

enum { ARN_PARTS = 6 };

static bool arn_split(struct span arn, struct span parts[ARN_PARTS])
{
    for (int i = 0; i < ARN_PARTS - 1; i++) {
        const char *colon = memchr(arn.p, ':', arn.n);
        if (colon == NULL) {
            return false;
        }
        parts[i] = (struct span){arn.p, (size_t)(colon - arn.p)};
        arn = (struct span){colon + 1, arn.n - parts[i].n - 1};
    }
    parts[ARN_PARTS - 1] = arn;
    return true;
}

bool pattern_matches_arn(struct span pattern, struct span arn)
{
    struct span wanted[ARN_PARTS], parts[ARN_PARTS];
    if (!arn_split(arn, parts)) {
        return false;
    }
    if (pattern.n == 1 && *pattern.p == PATTERN_RUN) {
        return true;
    }
    if (!arn_split(pattern, wanted)) {
        return false;
    }
    bool usual = wanted[1].n == 3 && memcmp(wanted[1].p, "aws", 3) == 0 && parts[1].n > 4 && memcmp(parts[1].p, "aws-", 4) == 0; /* pattern_take_partition() */
    for (int i = 0; i < ARN_PARTS; i++) {
        if (!(i == 1 && usual) && !pattern_matches(wanted[i], parts[i], false)) {
            return false;
        }
    }
    return true;
}

/* ---- numbers and times --------------------------------------------------------------------------------------------------------- */

static const char *digits(const char *p)
{
    while (*p >= '0' && *p <= '9') {
        p++;
    }
    return p;
}

/* strtod() takes more than we do: blanks, hexadecimal numbers, infinity. */
bool policy_number(const char *text, double *number)
{
    const char *p = text + (*text == '-' || *text == '+'), *end = digits(p);
    bool ok = end > p;
    if (*end == '.') {
        p = end + 1;
        end = digits(p);
        ok = ok && end > p;
    }
    if (*end == 'e' || *end == 'E') {
        p = end + 1 + (end[1] == '-' || end[1] == '+');
        end = digits(p);
        ok = ok && end > p;
    }
    if (!ok || *end != '\0' || end - text > 64) {
        return false;
    }
    *number = strtod(text, NULL);
    return true;
}

bool policy_time(const char *text, int64_t *ms)
{
    const char *p = digits(text);
    if (*p == '\0' && p - text > 4 && p - text <= 12) {
        *ms = (int64_t)strtoll(text, NULL, 10) * 1000;
        return true;
    }
    unsigned options = ISO_PARTIAL_DATE | ISO_OPTIONAL_SECONDS | ISO_LEAP_SECOND;
    int64_t seconds;
    uint32_t us;
    if (!calendar_parse_iso(text, strlen(text), options, &seconds, &us)) {
        return false;
    }
    *ms = seconds * 1000 + us / 1000;
    return true;
}

/* ---- addresses ----------------------------------------------------------------------------------------------------------------- */

bool policy_address(const char *text, struct address_range *range)
{
    char address[INET6_ADDRSTRLEN];
    size_t n = strcspn(text, "/");
    if (n >= sizeof address) {
        return false;
    }
    memcpy(address, text, n);
    address[n] = '\0';
    *range = (struct address_range){.n = 4};
    if (inet_pton(AF_INET, address, range->bytes) != 1) {
        range->n = 16;
        if (inet_pton(AF_INET6, address, range->bytes) != 1) {
            return false;
        }
    }
    unsigned bits = 8u * range->n;
    if (text[n] == '/') {
        const char *p = text + n + 1, *end = digits(p);
        if (end == p || end - p > 3 || *end != '\0' || (bits = (unsigned)strtoul(p, NULL, 10)) > 8u * range->n) {
            return false;
        }
    }
    static const uint8_t mapped[12] = {[10] = 0xff, [11] = 0xff};
    if (range->n == 16 && bits >= 96 && memcmp(range->bytes, mapped, sizeof mapped) == 0) {
        memmove(range->bytes, range->bytes + 12, 4);
        range->n = 4;
        bits -= 96;
    }
    range->bits = (uint8_t)bits;
    return true;
}

bool address_within(const struct address_range *range, const struct address_range *address)
{
    unsigned whole = range->bits / 8, rest = range->bits % 8;
    return range->n == address->n && address->bits >= range->bits && memcmp(range->bytes, address->bytes, whole) == 0 &&
           (rest == 0 || (range->bytes[whole] ^ address->bytes[whole]) >> (8 - rest) == 0);
}
