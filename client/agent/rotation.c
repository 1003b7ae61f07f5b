#include "client/agent/rotation.h"

#include <ctype.h>
#include <string.h>

/* Returns true if the n bytes at p are ".old", or a number or date preceded by '.', '-' or '_'. */
static bool is_rotation_suffix(const char *p, size_t n)
{
    if (n < 2 || strchr(".-_", p[0]) == NULL) {
        return false;
    }
    if (n == 4 && memcmp(p, ".old", 4) == 0) {
        return true;
    }
    for (size_t i = 1; i < n; i++) {
        if (!isdigit((unsigned char)p[i]) && strchr(".-_:TZ", p[i]) == NULL) {
            return false;
        }
    }
    return isdigit((unsigned char)p[1]) != 0;
}

/* Classifies a rotation suffix. A short number is ambiguous, because it could be a pid or port,
 * unless it is a final ".N". */
static enum rotation_match classify_suffix(const char *suffix, size_t n, bool at_end)
{
    size_t digits = 0;
    if (!is_rotation_suffix(suffix, n)) {
        return ROTATION_NONE;
    }
    for (size_t i = 0; i < n; i++) {
        digits += isdigit((unsigned char)suffix[i]) != 0;
    }
    return digits == 0 || digits >= 8 || (at_end && suffix[0] == '.') ? ROTATION_CERTAIN
                                                                      : ROTATION_AMBIGUOUS;
}

enum rotation_match rotation_classify(const char *name, const char *other)
{
    size_t n = strlen(name), m = strlen(other);
    if (m > 3 && strcmp(other + m - 3, ".gz") == 0) {
        m -= 3;
        if (m == n && memcmp(name, other, n) == 0) {
            return ROTATION_CERTAIN;
        }
    }
    if (m > n && memcmp(name, other, n) == 0) {
        return classify_suffix(other + n, m - n, true);
    }
    const char *dot = strrchr(name, '.'); /* the suffix may also come before the extension */
    if (dot == NULL || dot == name || m <= n) {
        return ROTATION_NONE;
    }
    size_t stem = (size_t)(dot - name), end = n - stem;
    bool around = memcmp(name, other, stem) == 0 && memcmp(dot, other + m - end, end) == 0;
    return around ? classify_suffix(other + stem, m - n, false) : ROTATION_NONE;
}

/* Returns the length of the name without its rotation suffix and ".gz". */
static size_t stem_length(const char *name)
{
    size_t n = strlen(name), i = 1;
    n -= n > 3 && strcmp(name + n - 3, ".gz") == 0 ? 3 : 0;
    while (i < n && !is_rotation_suffix(name + i, n - i)) {
        i++;
    }
    return i;
}

bool rotation_same_stem(const char *name, const char *other)
{
    size_t n = stem_length(name);
    return n == stem_length(other) && memcmp(name, other, n) == 0;
}
