/* placeholder.h: recognizes what Debezium writes in place of an unchanged TOAST value. The
 * placeholder is one string, but each type of column has its own form of it. */
#ifndef SLUICE_FORMATS_PLACEHOLDER_H
#define SLUICE_FORMATS_PLACEHOLDER_H

#include "proto/util/json_scan.h"

enum { PLACEHOLDER_FORMS_MAX = 12, PLACEHOLDER_BYTES_MAX = 1024 };

struct placeholder {
    struct out_buffer bytes;
    struct out_buffer forms[PLACEHOLDER_FORMS_MAX]; /* as JSON without whitespace */
    size_t n_forms, shortest, longest;
    struct out_buffer scratch;
};

/* `setting` is the connector's unavailable.value.placeholder, or NULL. Returns false if it is too
 * long, or begins with "hex:" and is not hexadecimal. Call placeholder_deinit() in any case. */
bool placeholder_init(struct placeholder *p, const char *setting);
void placeholder_deinit(struct placeholder *p);
/* Returns true if a valid JSON value is the placeholder, before or after its conversion. */
bool placeholder_matches(struct placeholder *p, struct text_span value);

#endif
