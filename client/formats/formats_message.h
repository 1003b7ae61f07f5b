/* formats_message.h: connects the decoder to the protocol's messages and to a source of schemas. */
#ifndef SLUICE_FORMATS_MESSAGE_H
#define SLUICE_FORMATS_MESSAGE_H

#include "client/formats/formats.h"
#include "proto/record_formats.h"

/* Returns the specification of the formats, which may be NULL. It points into them. */
struct format_spec format_spec_from_message(const Sluice__RecordFormats *formats);
/* Returns the specification for showing records as they are: an envelope stays an envelope. */
struct format_spec format_spec_for_display(const Sluice__RecordFormats *formats);
/* Like format_decoder_add_schema(). */
void format_decoder_add_message(struct format_decoder *d, const Sluice__Schema *schema);

struct format_schema_source {
    /* With SCHEMA_FOUND the caller frees *out. Otherwise `err` has the reason. */
    enum schema_result (*get)(void *arg, uint32_t id, Sluice__Schema **out, char err[ERR_MAX]);
    void *arg;
};

/* Like format_decode(), but gets missing schemas from `source`. A record with an unknown schema is
 * FORMAT_FAILED. FORMAT_NEEDS_SCHEMA means that a schema is unavailable: decode the record again
 * later. In both cases result->reason is set, and may point to `err`. */
enum format_outcome format_decode_from(struct format_decoder *d,
                                       const struct format_schema_source *source,
                                       const struct format_record *record,
                                       struct format_result *result, char err[ERR_MAX]);

#endif
