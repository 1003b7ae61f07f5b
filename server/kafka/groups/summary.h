/* Describes groups and their lag for the native request and the metrics. Pure. */
#ifndef SLUICE_KAFKA_GROUPS_SUMMARY_H
#define SLUICE_KAFKA_GROUPS_SUMMARY_H

#include "server/kafka/groups/group.h"
#include "sluice.pb-c.h"

/* A partition of a topic in which a group has an offset or an assignment. */
struct kafka_group_row {
    uint8_t stream_id[16];
    uint32_t partition;
    int64_t offset; /* negative: none */
    uint64_t committed_ms;

    /* Valid only until the table or its map changes. */
    const struct map_stream *stream;
    const struct kafka_member *member; /* may be NULL */

    bool lag_known;
    uint64_t end_offset, records_behind, millis_behind, records_undecided;
};

/* Returns the group's rows by stream name and partition, without lag. The caller frees them.
 * After KAFKA_GROUP_PARTITIONS_MAX rows, only those with an offset or a member follow. */
struct kafka_group_row *kafka_group_rows(const struct kafka_group *g, size_t *n);
/* Takes ownership of rows whose lag was measured. */
void kafka_group_set_lags(struct kafka_group *g, struct kafka_group_row *rows, size_t n);

/* Fills in the reply with what `op` allows. It points into the table and the operation's arena. */
void kafka_groups_summarize(const struct kafka_groups *t, struct kafka_group_op *op,
                            const Sluice__KafkaGroups *query, Sluice__KafkaGroupsReply *reply);

/* Casts a string for a protobuf message that is only encoded. */
static inline char *kafka_message_string(const char *s)
{
    return (char *)(uintptr_t)(s != NULL ? s : "");
}

#endif
