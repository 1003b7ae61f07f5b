/* Fuzzes the parsers of proto/util: dates, CSV fields and configuration files. */
#include <stdlib.h>

#include "proto/base.h"
#include "proto/util/calendar.h"
#include "proto/util/csv.h"
#include "proto/util/ini.h"
#include "proto/util/strbuf.h"
#include "tests/fuzz/fuzz.h"

static void check_dates(const char *p, size_t n, unsigned options)
{
    int64_t seconds, again;
    uint32_t us = 0;
    if (calendar_parse_iso(p, n, options, &seconds, &us) || calendar_parse_basic(p, n, &seconds) ||
        calendar_parse_http(p, n, &seconds)) {
        char text[CALENDAR_HTTP_MAX];
        calendar_format_http(text, seconds);
        sluice_assert(us < 1000000);
        sluice_assert(calendar_parse_http(text, strlen(text), &again));
        sluice_assert(again == calendar_clamp(seconds));
    }
}

static void check_csv(const char *p, size_t n, char separator)
{
    char *decoded = xmalloc(n);
    for (size_t at = 0; at <= n; at++) {
        struct csv_field f;
        at += csv_read_field(p + at, n - at, separator, &f);
        sluice_assert(at == n || p[at] == separator);
        struct strbuf b = {0};
        size_t len = quoted_decode(decoded, f.quoted, f.quoted_len, '"');
        quoted_write(byte_writer_strbuf(&b), decoded, len, '"');
        sluice_assert(b.len == f.quoted_len + 2);
        sluice_assert(f.quoted == NULL || memcmp(b.data + 1, f.quoted, f.quoted_len) == 0);
        strbuf_free(&b);
    }
    free(decoded);
}

static void check_ini(const char *p, size_t n, enum ini_dialect dialect)
{
    char *text = memcpy(xcalloc(n + 1, 1), p, n);
    struct ini_reader r = ini_open(text, dialect);
    for (enum ini_result result; (result = ini_next(&r)) != INI_END;) {
        sluice_assert(strpbrk(r.key, "\r\n") == NULL);
        sluice_assert((r.value != NULL) == (result == INI_PAIR));
        sluice_assert(r.value == NULL || strpbrk(r.value, "\r\n") == NULL);
    }
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > 0) {
        const char *p = (const char *)data + 1;
        check_dates(p, size - 1, data[0] | (size % 2 ? ISO_SLASHES : 0));
        check_csv(p, size - 1, (char)data[0]);
        check_ini(p, size - 1, INI_NODE);
        check_ini(p, size - 1, INI_WORKER);
        check_ini(p, size - 1, INI_ENVIRONMENT);
    }
    return 0;
}
