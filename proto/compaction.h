/* compaction.h: the settings of compaction. */
#ifndef SLUICE_COMPACTION_H
#define SLUICE_COMPACTION_H

#include "proto/base.h"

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
