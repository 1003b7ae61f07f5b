/* What the front and the coordinator both need to know about requests for one group. Pure. */
#ifndef SLUICE_KAFKA_GROUPS_REQUESTS_H
#define SLUICE_KAFKA_GROUPS_REQUESTS_H

#include "server/kafka/groups/table.h"

#include "proto/internal_stream.h"

enum {
    KAFKA_GROUP_STREAM_NAME_SIZE = 24,
    KAFKA_NATIVE_MESSAGE_MAX = 8192 /* of KafkaGroups and KafkaGroupChange, which hold only names */
};

#define KAFKA_NO_SUCH_GROUP "no such Kafka consumer group"

/* Returns the number of the hidden stream that stores a group. The function never changes. */
unsigned kafka_group_slot(const char *name);
void kafka_group_stream_name(unsigned slot, char name[KAFKA_GROUP_STREAM_NAME_SIZE]);
/* Returns the hidden stream, or NULL if the map does not have it. */
const struct map_stream *kafka_group_stream(const struct cluster_map *map, const char *account,
                                            unsigned slot);

/* Returns the group of a request, and "" for ListGroups. Returns NULL if the request is not for a
 * coordinator, or does not name exactly one group. */
const char *kafka_group_request_name(const struct kafka_api *api, const void *request);
/* Makes the response of such a request report an error. */
void kafka_group_response_fail(const struct kafka_api *api, const void *request, void *response,
                               struct arena *arena, int16_t error);

#endif
