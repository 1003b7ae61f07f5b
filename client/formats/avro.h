/* avro.h: Avro's binary encoding, and the evolution of its schemas. */
#ifndef SLUICE_FORMATS_AVRO_H
#define SLUICE_FORMATS_AVRO_H

#include "client/formats/schema.h"
#include "client/formats/value_writer.h"

/* Writes one value as JSON. Returns false unless it is valid and takes exactly these bytes. */
bool avro_decode(struct value_writer *w, const struct schema_node *node, struct text_span bytes);

/* Sets the default_value of a record's fields from their parsed_default, unless that is invalid.
 * *steps_left limits the work for all records of a schema. */
void avro_encode_defaults(struct schema *s, struct schema_node *record, size_t *steps_left);
/* Changes the writer's schema so that its records get the reader's defaults and field names. The
 * writer's schema then points into the reader's. */
void avro_resolve(struct schema *writer, struct schema *reader);

#endif
