/* Fuzzes Java's date patterns. The input is a pattern, a bar and a text. A time that was parsed
 * must survive a round trip through a complete pattern. */
#include "fuzz.h"

#include "client/query/dialect/time_pattern.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char complete[] = "yyyy-MM-dd HH:mm:ss.SSSSSSXXXXX";
    char *pattern = memcpy(xcalloc(size + 1, 1), data, size), err[ERR_MAX];
    char *text = pattern + strcspn(pattern, "|");
    struct zoned_time t, again;
    struct strbuf out = {0};
    int32_t offset_s;
    if (*text != '\0') {
        *text++ = '\0';
    }
    sluice_assert(!time_zone_parse_offset(text, &offset_s) || abs(offset_s) <= 18 * 3600);
    if (time_pattern_check(pattern, err) && time_pattern_parse(pattern, text, &t)) {
        sluice_assert(!t.has_offset || time_pattern_has_zone(pattern));
        time_pattern_format(complete, &t, &out);
        sluice_assert(time_pattern_parse(complete, out.data, &again));
        sluice_assert(again.local_us == t.local_us && again.offset_s == t.offset_s);
        time_pattern_format(pattern, &t, &out);
    }
    strbuf_free(&out);
    free(pattern);
    return 0;
}
