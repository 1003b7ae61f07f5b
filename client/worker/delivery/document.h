/* document.h: parses records as JSON documents, for sinks whose destinations have fields or
 * columns. */
#ifndef SLUICE_DELIVERY_DOCUMENT_H
#define SLUICE_DELIVERY_DOCUMENT_H

#include <jansson.h>

#include "client/worker/delivery/sink.h"

/* Parses a record as a JSON object, skipping a byte order mark. Sets *text and *len to the record's
 * bytes after the mark. Returns the object, to be released with json_decref(), or NULL if the
 * record is not a JSON object. */
json_t *document_read(const struct sink_record *r, const char **text, size_t *len);

/* Returns the field at a path such as "user.id", or NULL if there is none. Field names may
 * themselves contain dots. "$" is the whole document, and a path may begin with "$.". */
json_t *document_field(json_t *document, const char *path);

/* Copies JSON text to `out` as one line and returns its length. Line breaks become spaces, which is
 * safe because valid JSON has them only between tokens. */
size_t document_copy(char *out, const char *text, size_t len);

#endif
