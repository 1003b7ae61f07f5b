/* See map_compaction.h. */
#include "server/state/map_compaction.h"

#include <stdlib.h>

enum { DAY_MS = 24 * RETENTION_HOUR_MS, WEEK_MS = 7 * DAY_MS, ID_DIGITS = 32 };
static const double DEFAULT_DIRTY_RATIO = 0.5;
static const char DIGITS[] = "0123456789abcdef";

bool stream_name_of_copy(const char *name)
{
    return name[0] == DIRECT_MARK && strncmp(name, COPY_PREFIX, COPY_PREFIX_LEN) == 0 &&
           strspn(name + COPY_PREFIX_LEN, DIGITS) == ID_DIGITS && name[COPY_NAME_SIZE - 1] == '\0';
}

const struct map_stream *map_stream_copy(const struct cluster_map *m, const struct map_stream *s)
{
    char name[COPY_NAME_SIZE];
    copy_stream_name(s->id, name);
    return cluster_map_stream(m, s->account, name);
}

const struct map_stream *map_copy_source(const struct cluster_map *m, const char *account,
                                         const char *name)
{
    if (!stream_name_of_copy(name)) {
        return NULL;
    }
    uint8_t id[16] = {0};
    for (unsigned i = 0; i < ID_DIGITS; i++) {
        id[i / 2] =
            (uint8_t)(id[i / 2] << 4 | (strchr(DIGITS, name[COPY_PREFIX_LEN + i]) - DIGITS));
    }
    const struct map_stream *s = cluster_map_stream_by_id(m, id);
    return s != NULL && !map_stream_hidden(s) && strcmp(s->account, account) == 0 ? s : NULL;
}

const uint8_t *map_stream_store_id(const struct cluster_map *m, const struct map_stream *s)
{
    const struct map_stream *source = map_copy_source(m, s->account, s->name);
    return source != NULL ? source->id : s->id;
}

static double read_number(const struct map_stream *s, const char *name, double fallback)
{
    const char *value = map_stream_config(s, name);
    char *end = NULL;
    double number = value != NULL ? strtod(value, &end) : -1;
    return number >= 0 && end != value && *end == '\0' ? number : fallback;
}

static uint64_t read_duration(const struct map_stream *s, const char *name, uint64_t fallback)
{
    double ms = read_number(s, name, (double)fallback);
    return ms < (double)RETENTION_FOREVER_MS ? (uint64_t)ms : RETENTION_FOREVER_MS;
}

struct compaction_settings map_compaction_settings(const struct map_stream *s)
{
    uint64_t max_lag_ms = read_duration(s, "max.compaction.lag.ms", WEEK_MS);
    /* The default minimum must not defeat a lower maximum. */
    uint64_t min_lag_ms =
        read_duration(s, "min.compaction.lag.ms", min_u64(DAY_MS, max_lag_ms / 2));
    return (struct compaction_settings){
        .min_lag_ms = min_lag_ms,
        .max_lag_ms = max_lag_ms > min_lag_ms ? max_lag_ms : 2 * min_lag_ms,
        .delete_retention_ms = read_duration(s, "delete.retention.ms", DAY_MS),
        .dirty_ratio = read_number(s, "min.cleanable.dirty.ratio", DEFAULT_DIRTY_RATIO)};
}
