#include "client/common/json_values.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/base64.h"
#include "proto/utf8.h"

json_t *json_lenient(const char *s)
{
    char *copy = xstrdup(s);
    utf8_replace_invalid(copy, strlen(copy));
    json_t *j = json_string(copy);
    free(copy);
    return j;
}

json_t *json_utf8_or_ascii(const char *s)
{
    char *copy = xstrdup(s != NULL ? s : "");
    utf8_or_ascii(copy, strlen(copy));
    json_t *j = json_string(copy);
    free(copy);
    return j;
}

json_t *json_base64(const void *bytes, size_t n)
{
    size_t len = base64_encoded_size(n);
    char *text = xmalloc(len + 1);
    base64_encode(text, bytes, n);
    json_t *j = json_stringn_nocheck(text, len);
    free(text);
    return j;
}

json_t *json_string_array(char *const *list, size_t n)
{
    json_t *all = json_array();
    for (size_t i = 0; i < n; i++) {
        json_array_append_new(all, json_string(list[i]));
    }
    return all;
}
