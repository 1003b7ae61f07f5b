/* Fuzzes a registry's schemas and the records that follow them. The first byte selects JSON Schema
 * (1) and Debezium (2). Three lines are the writer's schema, its reference and the reader's schema.
 * The rest is a value without its prefix. */
#include "formats_fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    char err[ERR_MAX];
    const struct format_spec spec = {
        .value = {FORMAT_REGISTRY, NULL, 2}, .debezium = (data[0] & 2) != 0, .wants_before = true};
    struct format_decoder *d = format_decoder_open(&spec, err);
    struct text_span rest = {(const char *)data + 1, size - 1};
    char *writer = take_line(&rest), *referenced = take_line(&rest), *reader = take_line(&rest);
    const struct format_reference reference = {"r", referenced};
    enum format_schema_type type = data[0] & 1 ? FORMAT_SCHEMA_JSON : FORMAT_SCHEMA_AVRO;
    size_t n = referenced[0] != '\0';
    format_decoder_add_schema(d, &(struct format_schema){1, type, writer, &reference, n});
    format_decoder_add_schema(d, &(struct format_schema){2, type, reader, &reference, n});

    char *value = xmalloc(FORMAT_PREFIX_BYTES + rest.n);
    memcpy(value, "\0\0\0\0\1", FORMAT_PREFIX_BYTES);
    memcpy(value + FORMAT_PREFIX_BYTES, rest.p, rest.n);
    const struct format_record record = {.value = {value, FORMAT_PREFIX_BYTES + rest.n}};
    check_record(d, record);
    format_decoder_remove_schema(d, 2);
    check_record(d, record);
    format_decoder_close(d);
    free(value);
    free(writer);
    free(referenced);
    free(reader);
    return 0;
}
