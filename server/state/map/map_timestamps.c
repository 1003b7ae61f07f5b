/* See map_timestamps.h. */
#include "server/state/map/map_timestamps.h"

#include <stdlib.h>

#include "proto/feature_levels.h"

/* Kafka 3 has one setting for both directions, which the specific ones override. */
static int64_t read_limit(const struct map_stream *s, const char *name)
{
    const char *text = map_stream_config(s, name);
    text = text != NULL ? text : map_stream_config(s, "message.timestamp.difference.max.ms");
    char *end = NULL;
    int64_t ms = text != NULL ? strtoll(text, &end, 10) : -1;
    return ms >= 0 && end != text && *end == '\0' ? ms : -1;
}

int64_t map_timestamp_before_ms(const struct map_stream *s)
{
    return read_limit(s, "message.timestamp.before.max.ms");
}

int64_t map_timestamp_after_ms(const struct map_stream *s)
{
    return read_limit(s, "message.timestamp.after.max.ms");
}

bool map_allows_timestamp_ahead(const struct cluster_map *m, const uint8_t stream_id[16],
                                uint64_t ahead_ms)
{
    const struct map_stream *s = m != NULL ? cluster_map_stream_by_id(m, stream_id) : NULL;
    int64_t limit_ms =
        s != NULL && m->level >= FEATURE_LEVEL_TIMESTAMPS_AHEAD ? map_timestamp_after_ms(s) : -1;
    return limit_ms >= 0 && ahead_ms <= (uint64_t)limit_ms;
}
