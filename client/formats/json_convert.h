/* json_convert.h: converts the logical types in JSON that Kafka Connect has written. */
#ifndef SLUICE_FORMATS_JSON_CONVERT_H
#define SLUICE_FORMATS_JSON_CONVERT_H

#include "client/formats/value_writer.h"

/* Writes a valid JSON value of the node's type, without whitespace. What has no type is copied;
 * `node` may be NULL. */
bool json_convert(struct value_writer *w, struct schema_node *node, struct text_span value);
/* Writes the comma and the name of the member at which `e` is. Returns its field, or NULL.
 * `index` counts the members. */
const struct schema_field *json_convert_name(struct value_writer *w,
                                             const struct schema_node *record,
                                             const struct json_entries *e, size_t index);

#endif
