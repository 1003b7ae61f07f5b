/* The metrics of the groups that a node coordinates. */
#ifndef SLUICE_KAFKA_GROUPS_STATS_H
#define SLUICE_KAFKA_GROUPS_STATS_H

#include "server/kafka/groups/table.h"

struct lane;

enum { KAFKA_SAMPLE_PAUSED_MAX = 8 };

struct kafka_group_sample {
    char label[2 * KAFKA_GROUP_NAME_MAX + 1]; /* the name, escaped for Prometheus */
    char account[16];
    uint64_t members, generation;
    bool live;
    bool lag_known; /* of every partition, or the lag of the others is above 0 */
    uint64_t unknown_partitions;
    uint64_t records_behind, millis_behind, records_undecided;
    uint64_t retention_permille; /* highest age of a waiting record, relative to its retention */
    /* The first on-demand streams whose scaling the group's offsets pause. */
    char paused[KAFKA_SAMPLE_PAUSED_MAX][NAME_MAX_LEN + 1];
    size_t n_paused;
};

struct kafka_group_stats {
    uint64_t groups, provisional_groups;
    uint64_t fullest_percent;           /* of a coordinator's guaranteed capacity */
    struct kafka_group_sample *samples; /* malloc'ed */
    size_t n_samples;
};

/* Returns the lane's numbers, with samples for at most `stream-metrics` groups. Live groups
 * come first, here and in a merged result, so that abandoned ones do not displace them. */
struct kafka_group_stats kafka_group_stats_collect(const struct lane *l);
/* Adds `part` to `sum`, and frees its samples. */
void kafka_group_stats_merge(struct kafka_group_stats *sum, struct kafka_group_stats *part);
/* Escapes a name for a Prometheus label. `out` needs twice the name's length, plus one byte. */
void kafka_escape_label(const char *name, char *out);

#endif
