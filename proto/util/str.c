#include "proto/util/str.h"

#include <stdlib.h>
#include <strings.h>

bool str_skip_prefix(const char **s, const char *prefix)
{
    bool found = str_has_prefix(*s, prefix);
    *s += found ? strlen(prefix) : 0;
    return found;
}

bool str_in_list(const char *s, const char *const *list, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(s, list[i]) == 0) {
            return true;
        }
    }
    return false;
}

bool str_in_list_ignoring_case(const char *s, const char *const *list, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (strcasecmp(s, list[i]) == 0) {
            return true;
        }
    }
    return false;
}

void str_free_list(char **list, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        free(list[i]);
    }
    free(list);
}

void str_wipe(char *s)
{
    if (s != NULL) {
        explicit_bzero(s, strlen(s));
    }
}

void str_free_secret(char *s)
{
    str_wipe(s);
    free(s);
}
