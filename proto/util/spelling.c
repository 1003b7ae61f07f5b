#include "proto/util/spelling.h"

#include <limits.h>
#include <strings.h>

#include "proto/base.h"

unsigned spelling_distance(const char *a, const char *b)
{
    /* rows of the distance matrix for the last three characters of a */
    unsigned rows[3][SPELLING_MAX + 1];
    size_t n = strlen(a), m = strlen(b);
    if (n > SPELLING_MAX || m > SPELLING_MAX) {
        return UINT_MAX;
    }
    for (size_t j = 0; j <= m; j++) {
        rows[0][j] = (unsigned)j;
    }
    for (size_t i = 1; i <= n; i++) {
        unsigned *now = rows[i % 3], *last = rows[(i + 2) % 3], *before = rows[(i + 1) % 3];
        now[0] = (unsigned)i;
        for (size_t j = 1; j <= m; j++) {
            bool same = strncasecmp(a + i - 1, b + j - 1, 1) == 0;
            now[j] = (unsigned)min_u64(min_u64(last[j], now[j - 1]) + 1, last[j - 1] + !same);
            if (i > 1 && j > 1 && strncasecmp(a + i - 1, b + j - 2, 1) == 0 &&
                strncasecmp(a + i - 2, b + j - 1, 1) == 0) {
                now[j] = (unsigned)min_u64(now[j], before[j - 2] + 1);
            }
        }
    }
    return rows[n % 3][m];
}
