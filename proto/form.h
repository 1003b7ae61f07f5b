/* form.h: the fields of a URL's query, or of a form (application/x-www-form-urlencoded). */
#ifndef SLUICE_FORM_H
#define SLUICE_FORM_H

#include "proto/util/strbuf.h"

void form_append_encoded(struct strbuf *b, const char *value);
/* Appends a field, after a '&' unless the buffer is empty. */
void form_add(struct strbuf *b, const char *name, const char *value);
/* Decodes the first field with this name into `out`, of `size` > 0 bytes. Returns false if it is
 * missing, malformed or too long, or contains a NUL. */
bool form_get(const char *form, const char *name, char *out, size_t size);

#endif
