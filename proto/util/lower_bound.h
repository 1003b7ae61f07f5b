/* lower_bound.h: binary search. */
#ifndef SLUICE_UTIL_LOWER_BOUND_H
#define SLUICE_UTIL_LOWER_BOUND_H

#include <stddef.h>

/* Returns the first index in [0, n) for which the expression `is_before` is false, or n if there is
 * none. The expression must be true for all indexes before that one, and false for all after it.
 * The macro declares the size_t `i` for the expression, and evaluates n (below 2^63) once.
 *
 *     LOWER_BOUND(i, n, v[i] < key)     the first element that is not less than the key
 *     LOWER_BOUND(i, n, v[i] <= key)    the first element that is greater than the key */
#define LOWER_BOUND(i, n, is_before) \
    __extension__({ \
        size_t low_ = 0, high_ = (n); \
        while (low_ < high_) { \
            const size_t i = (low_ + high_) / 2; \
            if (is_before) { \
                low_ = (i) + 1; \
            } else { \
                high_ = (i); \
            } \
        } \
        low_; \
    })

#endif
