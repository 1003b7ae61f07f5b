/* units.c: see units.h. */
#include "proto/util/units.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct unit_suffix {
    const char *suffix;
    uint64_t factor;
};

/* Each list starts with the largest unit and ends with a NULL suffix. Units after the factor 1 are
 * accepted, but never displayed. */
static const struct unit_suffix size_units[] = {
    {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10},    {"B", 1},
    {"g", 1 << 30},   {"G", 1 << 30},   {"m", 1 << 20},      {"M", 1 << 20},
    {"k", 1 << 10},   {"K", 1 << 10},   {"TiB", 1ull << 40}, {NULL, 0},
};
static const struct unit_suffix duration_units[] = {
    {"d", UNITS_DAY_MS}, {"h", UNITS_HOUR_MS},       {"m", 60000}, {"s", UNITS_SECOND_MS},
    {"ms", 1},           {"w", 7ull * UNITS_DAY_MS}, {NULL, 0},
};

static bool parse_with_unit(const char *text, const struct unit_suffix *unit, uint64_t bare_factor,
                            uint64_t *out)
{
    char *end;
    errno = 0;
    uint64_t n = strtoull(text, &end, 10);
    while (unit->suffix != NULL && strcmp(unit->suffix, end) != 0) {
        unit++;
    }
    uint64_t factor = *end == '\0' ? bare_factor : unit->factor;
    if (text[0] < '0' || text[0] > '9' || errno != 0 || factor == 0 || n > UINT64_MAX / factor) {
        return false;
    }
    *out = n * factor;
    return true;
}

static const char *format_with_unit(uint64_t n, const struct unit_suffix *unit,
                                    char text[UNITS_TEXT_MAX])
{
    while (n % unit->factor != 0) {
        unit++;
    }
    snprintf(text, UNITS_TEXT_MAX, "%" PRIu64 "%.3s", n / unit->factor, n != 0 ? unit->suffix : "");
    return text;
}

bool units_parse_size(const char *text, uint64_t bare_bytes, uint64_t *bytes)
{
    return parse_with_unit(text, size_units, bare_bytes, bytes);
}

bool units_parse_duration(const char *text, uint64_t bare_ms, uint64_t *ms)
{
    return parse_with_unit(text, duration_units, bare_ms, ms);
}

const char *units_format_size(uint64_t bytes, char text[UNITS_TEXT_MAX])
{
    return format_with_unit(bytes, size_units, text);
}

const char *units_format_duration(uint64_t ms, char text[UNITS_TEXT_MAX])
{
    return format_with_unit(ms, ms == UNITS_DAY_MS ? duration_units + 1 : duration_units, text);
}
