/* Fuzzes Debezium's events in JSON. The first two bytes select the expected type of the column "v"
 * and the options. The first line is the key, and the rest the value. */
#include "formats_fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2) {
        return 0;
    }
    char err[ERR_MAX];
    const struct format_spec spec = {
        .debezium = true, .json_as_string = (data[1] & 0x80) != 0, .wants_before = true};
    struct format_decoder *d = format_decoder_open(&spec, err);
    const struct format_column element = {.name = "e", .type = FORMAT_TYPE_DATE};
    const struct format_column column = {.name = "v",
                                         .type = data[0] % (FORMAT_TYPE_STRUCT + 1),
                                         .precision = data[1] & 15,
                                         .scale = (data[1] >> 4 & 7) - 2,
                                         .children = &element,
                                         .n_children = 1};
    format_decoder_expect(d, &column, 1);
    struct text_span rest = {(const char *)data + 2, size - 2};
    char *line = take_line(&rest);
    char *key = (char *)fuzz_copy((const uint8_t *)line, strlen(line));
    char *value = (char *)fuzz_copy((const uint8_t *)rest.p, rest.n);
    check_record(d, (struct format_record){{key, strlen(line)}, {value, rest.n}});
    format_decoder_close(d);
    free(line);
    free(key);
    free(value);
    return 0;
}
