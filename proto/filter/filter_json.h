/* filter_json.h: parses JSON from other programs, such as records, into a jansson tree. */
#ifndef SLUICE_FILTER_JSON_H
#define SLUICE_FILTER_JSON_H

#include <jansson.h>

/* Parses a JSON value, including those that jansson alone refuses although they are valid: huge
 * numbers, unpaired surrogates, NUL in a member's name, and a leading byte order mark. Integers
 * that fit into 64 bits stay exact. Returns NULL and fills `error` if the text is not JSON. */
json_t *filter_json_parse(const char *text, size_t len, size_t flags, json_error_t *error);

#endif
