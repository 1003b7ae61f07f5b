/* aws_time.c: times as texts. */
#include "server/aws/aws_time.h"

bool aws_time_parse(struct aws_text t, int64_t *seconds)
{
    return calendar_parse_basic(t.p, t.n, seconds) || calendar_parse_http(t.p, t.n, seconds);
}

bool aws_time_parse_iso(struct aws_text t, int64_t *ms)
{
    unsigned options = ISO_ANY_DAY | ISO_LEAP_SECOND | ISO_EMPTY_FRACTION;
    int64_t seconds;
    uint32_t us;
    if (!calendar_parse_iso(t.p, t.n, options, &seconds, &us)) {
        return false;
    }
    *ms = seconds * 1000 + us / 1000;
    return true;
}

void aws_time_iso(char out[CALENDAR_TEXT_MAX], int64_t ms)
{
    int64_t seconds = calendar_clamp(ms / 1000);
    if (ms % 1000 > 0) {
        calendar_format_iso_ms(out, (uint64_t)(seconds * 1000 + ms % 1000));
    } else {
        calendar_format_iso(out, seconds);
    }
}
