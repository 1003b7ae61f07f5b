/* Fuzzes the settings that are parsed from text: a channel's key template and a split rule. */
#include "fuzz.h"

#include "proto/jobs/processing.h"
#include "server/aws/kinesis/channel_template.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct channel_names names = {.name = "name", .id = "id", .stream = ".."};
    char *text = memcpy(xcalloc(size + 1, 1), data, size), err[ERR_MAX];
    struct channel_key key;
    struct split_rule rule;
    if (channel_convert_template(text, &names, &key, err)) {
        sluice_assert(key.prefix[0] != '/' && strstr(key.prefix, "../") == NULL);
        sluice_assert(strlen(key.extension) <= CHANNEL_EXTENSION_MAX);
    }
    if (processing_parse_split(text, &rule, err) && rule.kind == SPLIT_DELIMITED) {
        sluice_assert(rule.delimiter_len > 0 && rule.delimiter_len <= sizeof rule.delimiter);
    }
    free(text);
    return 0;
}
