/* job_check.c: see job_check.h. */
#include "proto/job_check.h"

#include <inttypes.h>
#include <string.h>

#include "proto/utf8.h"
#include "proto/util/err.h"

bool job_text_ok(const char *what, const char *text, size_t max, char err[ERR_MAX])
{
    size_t n = strlen(text);
    if (n > max) {
        return err_fail(err, "%s has %zu bytes; the limit is %zu", what, n, max);
    }
    for (size_t i = 0; i < n; i++) {
        if ((unsigned char)text[i] < ' ' || text[i] == 0x7f) {
            return err_fail(err, "%s contains a control character", what);
        }
    }
    return utf8_valid(text, n) || err_fail(err, "%s is not UTF-8", what);
}

bool job_range_ok(const char *what, uint64_t value, uint64_t min, uint64_t max, const char *unit,
                  char err[ERR_MAX])
{
    bool ok = value == 0 || (value >= min && value <= max);
    return ok || err_fail(err, "%s is %" PRIu64 " %s; it must be %" PRIu64 " to %" PRIu64, what,
                          value, unit, min, max);
}
