/* compaction.h: the name of a stream's compacted copy, and the settings of compaction. */
#ifndef SLUICE_COMPACTION_H
#define SLUICE_COMPACTION_H

#include "proto/base.h"

#define COPY_PREFIX ">compact:"
enum { COPY_PREFIX_LEN = sizeof COPY_PREFIX - 1, COPY_NAME_SIZE = COPY_PREFIX_LEN + 32 + 1 };

static inline void copy_stream_name(const uint8_t source_id[16], char out[COPY_NAME_SIZE])
{
    memcpy(out, COPY_PREFIX, sizeof COPY_PREFIX);
    *hex_write(out + COPY_PREFIX_LEN, source_id, 16) = '\0';
}

struct compaction_settings {
    uint64_t min_lag_ms, max_lag_ms, delete_retention_ms; /* at most RETENTION_FOREVER_MS */
    double dirty_ratio;
};

/* Returns the value of a stream's topic setting, or NULL. */
typedef const char *(*topic_config_get)(const void *stream, const char *name);
/* Reads the settings, with defaults for those that are missing or invalid. */
struct compaction_settings compaction_settings_read(topic_config_get get, const void *stream);

struct Sluice__StreamInfo;
/* Returns the age from which records can vanish for readers other than Kafka's: the retention
 * period, or a compacted stream's minimum lag, but at least RETENTION_MIN_MS. */
uint64_t compaction_readable_ms(const struct Sluice__StreamInfo *info);

#endif
