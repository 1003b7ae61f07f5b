/* extras_json.h: a record's extras as JSON, the same in the CLI, the console and events.
 *
 *   {"timestamp_ms": 1700000000000, "null_value": true, "key_base64": "AAE=",
 *    "headers": [{"name": "trace", "value": "7"}, {"name": "empty", "value": null}]}
 *
 * Members that do not apply are absent. Bytes that are not UTF-8, or that contain NUL, are in
 * "key_base64", "name_base64" or "value_base64" instead. */
#ifndef SLUICE_EXTRAS_JSON_H
#define SLUICE_EXTRAS_JSON_H

#include <jansson.h>

#include "proto/record_extras.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

/* Appends `,"extras":{...}`, or nothing if x is NULL. */
void extras_json_add_member(struct strbuf *out, const struct batch_extras *x);
/* Returns the number of bytes that extras_json_add_member() appends. */
size_t extras_json_member_size(const struct batch_extras *x);
/* Sets the member "extras" of an object, unless x is NULL. */
void extras_json_set_member(json_t *object, const struct batch_extras *x);
/* Appends the array of headers. */
void extras_json_add_headers(struct strbuf *out, const struct batch_extras *x);
/* Appends an object with the last value of each header: a string, null, or {"base64": "..."}.
 * Headers whose names are not text are omitted. */
void extras_json_add_header_map(struct strbuf *out, const struct batch_extras *x);

/* Extras that own their memory. Starts zeroed. */
struct extras_buffer {
    struct batch_extras extras;
    struct strbuf key, headers;
};
void extras_buffer_add_header(struct extras_buffer *b, const struct batch_record_header *header);
/* Frees the memory and leaves the buffer empty. */
void extras_buffer_free(struct extras_buffer *b);
/* Parses the value of "extras" into an empty buffer, which the caller frees in either case. NULL
 * and null give no extras. Returns false and fills err if the value is invalid. */
bool extras_json_parse(json_t *value, struct extras_buffer *out, char err[ERR_MAX]);

#endif
