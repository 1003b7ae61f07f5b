/* json_values.h: makes jansson values from data that jansson does not take as it is. */
#ifndef SLUICE_JSON_VALUES_H
#define SLUICE_JSON_VALUES_H

#include <jansson.h>

/* Returns a string in which the bytes that are not valid UTF-8 are question marks. Error messages
 * may quote names that were truncated inside a character. */
json_t *json_lenient(const char *s);
/* Returns a string from text in any encoding: unless it is UTF-8, all bytes that are not ASCII
 * become question marks. NULL counts as empty. */
json_t *json_utf8_or_ascii(const char *s);
json_t *json_base64(const void *bytes, size_t n);
json_t *json_string_array(char *const *list, size_t n);

#endif
