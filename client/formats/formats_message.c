/* formats_message.c: see formats_message.h. */
#include "client/formats/formats_message.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

/* A record needs its key's schema, its value's, and the reader's. */
enum { SCHEMAS_PER_RECORD_MAX = 8 };

static struct format_part part_from_message(Sluice__RecordFormats__Encoding encoding,
                                            const char *schema)
{
    switch (encoding) {
    case SLUICE__RECORD_FORMATS__ENCODING__AVRO:
        return (struct format_part){.encoding = FORMAT_AVRO, .schema = schema};
    case SLUICE__RECORD_FORMATS__ENCODING__REGISTRY:
        return (struct format_part){.encoding = FORMAT_REGISTRY};
    default:
        return (struct format_part){.encoding = FORMAT_PLAIN};
    }
}

struct format_spec format_spec_from_message(const Sluice__RecordFormats *formats)
{
    if (formats == NULL) {
        return (struct format_spec){0};
    }
    const char *placeholder = formats->unavailable_value;
    return (struct format_spec){.key = part_from_message(formats->keys, formats->key_schema),
                                .value = part_from_message(formats->values, formats->value_schema),
                                .debezium = formats->debezium,
                                .unavailable_value = placeholder[0] != '\0' ? placeholder : NULL};
}

struct format_spec format_spec_for_display(const Sluice__RecordFormats *formats)
{
    struct format_spec spec = format_spec_from_message(formats);
    spec.debezium = false;
    return spec;
}

void format_decoder_add_message(struct format_decoder *d, const Sluice__Schema *schema)
{
    struct format_reference *references = xcalloc(schema->n_references + 1, sizeof *references);
    for (size_t i = 0; i < schema->n_references; i++) {
        references[i] =
            (struct format_reference){schema->references[i]->name, schema->references[i]->text};
    }
    const struct format_schema converted = {
        .id = schema->id,
        .type = strcmp(schema->type, "AVRO") == 0       ? FORMAT_SCHEMA_AVRO
                : strcmp(schema->type, "JSON") == 0     ? FORMAT_SCHEMA_JSON
                : strcmp(schema->type, "PROTOBUF") == 0 ? FORMAT_SCHEMA_PROTOBUF
                                                        : FORMAT_SCHEMA_UNKNOWN,
        .text = schema->text,
        .references = references,
        .n_references = schema->n_references};
    format_decoder_add_schema(d, &converted);
    free(references);
}

enum format_outcome format_decode_from(struct format_decoder *d,
                                       const struct format_schema_source *source,
                                       const struct format_record *record,
                                       struct format_result *result, char err[ERR_MAX])
{
    for (int i = 0; i < SCHEMAS_PER_RECORD_MAX; i++) {
        enum format_outcome outcome = format_decode(d, record, result);
        if (outcome != FORMAT_NEEDS_SCHEMA) {
            return outcome;
        }
        Sluice__Schema *schema = NULL;
        uint32_t id = result->schema_id;
        enum schema_result found = source->get(source->arg, id, &schema, err);
        if (found != SCHEMA_FOUND) {
            *result = (struct format_result){.schema_id = id, .reason = err};
            return found == SCHEMA_UNKNOWN ? FORMAT_FAILED : FORMAT_NEEDS_SCHEMA;
        }
        schema->id = id;
        format_decoder_add_message(d, schema);
        sluice__schema__free_unpacked(schema, NULL);
    }
    *result =
        (struct format_result){.reason = "the record's schemas do not fit in memory together"};
    return FORMAT_FAILED;
}
