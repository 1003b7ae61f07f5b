/* key_decoder.c: see key_decoder.h. */
#include "client/formats/key_decoder.h"

bool key_decoder_open(struct key_decoder *d, const Sluice__RecordFormats *formats,
                      char err[ERR_MAX])
{
    const struct format_spec displayed = format_spec_for_display(formats);
    const struct format_spec converted = format_spec_from_message(formats);
    *d = (struct key_decoder){0};
    if (displayed.key.encoding != FORMAT_PLAIN &&
        (d->displayed = format_decoder_open(&displayed, err)) == NULL) {
        return false;
    }
    return !converted.debezium || (d->converted = format_decoder_open(&converted, err)) != NULL;
}

void key_decoder_close(struct key_decoder *d)
{
    format_decoder_close(d->displayed);
    format_decoder_close(d->converted);
}

bool key_decoder_decode(struct key_decoder *d, const struct format_schema_source *source,
                        struct text_span key, struct key_decoding *out, char err[ERR_MAX])
{
    struct format_decoder *const decoders[] = {d->displayed, d->converted};
    struct text_span *const forms[] = {&out->displayed, &out->converted};
    const struct format_record tombstone = {.key = key};
    *out = (struct key_decoding){0};
    for (size_t i = 0; i < 2 && key.p != NULL; i++) {
        struct format_result result;
        if (decoders[i] == NULL) {
            continue;
        }
        enum format_outcome outcome =
            format_decode_from(decoders[i], source, &tombstone, &result, err);
        if (outcome != FORMAT_DELETE) {
            out->reason = result.reason;
            return outcome != FORMAT_NEEDS_SCHEMA;
        }
        *forms[i] = result.key;
    }
    return true;
}
