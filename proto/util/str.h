/* str.h: small operations on strings. */
#ifndef SLUICE_UTIL_STR_H
#define SLUICE_UTIL_STR_H

#include "proto/base.h"

static inline bool str_has_prefix(const char *s, const char *prefix)
{
    return strncmp(s, prefix, strlen(prefix)) == 0;
}
/* If *s starts with the prefix, advances *s past it and returns true. */
bool str_skip_prefix(const char **s, const char *prefix);

/* Returns true if s equals one of the n strings of the list. */
bool str_in_list(const char *s, const char *const *list, size_t n);
bool str_in_list_ignoring_case(const char *s, const char *const *list, size_t n);

/* Compares byte strings like memcmp(), with a prefix before the longer string. Returns -1, 0 or 1.
 * An empty string may be a NULL pointer. */
static inline int str_compare_bytes(const void *a, size_t a_len, const void *b, size_t b_len)
{
    int order = a_len > 0 && b_len > 0 ? memcmp(a, b, min_u64(a_len, b_len)) : 0;
    return order != 0 ? (order > 0) - (order < 0) : (a_len > b_len) - (a_len < b_len);
}

/* Frees the n strings of a list, and the list. */
void str_free_list(char **list, size_t n);

/* Overwrites a secret with zeros. s may be NULL. */
void str_wipe(char *s);
/* Like str_wipe(), and then frees s. */
void str_free_secret(char *s);

#endif
