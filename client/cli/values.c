/* values.c: options whose values are sizes, durations or start positions (cli.h). */
#include "client/cli/cli.h"

#include "client/common/moment.h"
#include "proto/jobs/option.h"

struct quantity_kind {
    const char *noun, *units;
    bool (*parse)(const char *text, uint64_t bare_factor, uint64_t *out);
    const char *(*format)(uint64_t n, char text[UNITS_TEXT_MAX]);
};

static bool read_quantity(const struct cli *c, const char *name, const struct quantity_kind *kind,
                          uint64_t unit, uint64_t min, uint64_t max, uint64_t *out)
{
    const char *text = cli_value(c, name);
    char low[UNITS_TEXT_MAX], high[UNITS_TEXT_MAX];
    uint64_t n;
    if (text == NULL) {
        return true;
    }
    bool parsed = kind->parse(text, unit, &n);
    if (!parsed || n < min * unit || n > max * unit) {
        cli_usage(c, "--%s: expected %s from %s to %s, not '%s'%s%s", name, kind->noun,
                  kind->format(min * unit, low), kind->format(max * unit, high), text,
                  parsed ? "" : ". Write a whole number followed by ", parsed ? "" : kind->units);
        return false;
    }
    if (n % unit != 0) {
        cli_usage(c, "--%s: expected a multiple of %s, not '%s'", name, kind->format(unit, low),
                  text);
        return false;
    }
    *out = n / unit;
    return true;
}

static const struct quantity_kind size_kind = {"a size", "B, KiB, MiB or GiB", units_parse_size,
                                               units_format_size};
static const struct quantity_kind duration_kind = {"a duration", "ms, s, m, h, d or w",
                                                   units_parse_duration, units_format_duration};

bool cli_size(const struct cli *c, const char *name, uint64_t otherwise, uint64_t min, uint64_t max,
              uint64_t *out)
{
    *out = otherwise;
    return read_quantity(c, name, &size_kind, 1, min, max, out);
}

bool cli_size_in_mib(const struct cli *c, const char *name, uint64_t otherwise, uint64_t min,
                     uint64_t max, uint64_t *out)
{
    *out = otherwise;
    return read_quantity(c, name, &size_kind, UNITS_MIB, min, max, out);
}

bool cli_duration_in(const struct cli *c, const char *name, uint64_t unit_ms, uint64_t otherwise,
                     uint64_t min, uint64_t max, uint64_t *out)
{
    *out = otherwise;
    return read_quantity(c, name, &duration_kind, unit_ms, min, max, out);
}

bool cli_start_position(struct cli *c, Sluice__Position *start)
{
    const char *text = cli_value(c, "start");
    if (text == NULL || job_parse_position_name(text, &start->kind)) {
        return true;
    }
    start->kind = SLUICE__POSITION__KIND__AT_TIME;
    if (!cli_parse_time(c, text, &start->time_ms)) {
        cli_usage(c, "--start: expected oldest, latest or a time (" MOMENT_FORMS "), not '%s'",
                  text);
        return false;
    }
    return cli_time_is_past(c, "start", start->time_ms);
}

int cli_refuse_repeated(const struct cli *c, const char *name)
{
    return cli_usage(c, "--%s is repeated with different values; give it only once", name);
}
