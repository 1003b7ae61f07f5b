/* channel_template.h: converts a channel's OutputKeyTemplate to a delivery's prefix. Pure. */
#ifndef SLUICE_KINESIS_CHANNEL_TEMPLATE_H
#define SLUICE_KINESIS_CHANNEL_TEMPLATE_H

#include "proto/util/err.h"

#define CHANNEL_DEFAULT_TEMPLATE \
    "kinesis-channel/!{channel-name}/!{channel-id}/!{yyyy}/!{MM}/!{dd}/!{HH}/" \
    "!{channel-name}-!{channel-id}-!{yyyy}-!{MM}-!{dd}-!{HH}-!{mm}!{extension}"

enum { CHANNEL_PREFIX_MAX = 1024, CHANNEL_EXTENSION_MAX = 128 };

struct channel_names {
    const char *name, *id, *stream;
};

/* The delivery's unique suffix goes between the two. */
struct channel_key {
    char prefix[CHANNEL_PREFIX_MAX + 1];
    char extension[CHANNEL_EXTENSION_MAX + 1]; /* "": that of the compression */
};

/* Returns false and fills `err` if the template is invalid, or gives keys that are too long. */
bool channel_convert_template(const char *text, const struct channel_names *names,
                              struct channel_key *out, char err[ERR_MAX]);

#endif
