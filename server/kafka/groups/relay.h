/* Serves a Kafka call by sending its parts, one for each group, to their coordinators in turn. */
#ifndef SLUICE_KAFKA_GROUPS_RELAY_H
#define SLUICE_KAFKA_GROUPS_RELAY_H

#include "server/kafka/call.h"

struct kafka_topic;

struct kafka_relay_plan {
    int32_t n_parts; /* for ListGroups, the number of a part is its slot */
    int16_t version; /* of the parts */
    /* Narrows a copy of the call's request to one part. Returns false to skip it. May be NULL. */
    bool (*split)(struct kafka_call *call, int32_t index, void *request);
    /* Adds a part's response to the call's. With NULL, it becomes the call's response. */
    void (*merge)(struct kafka_call *call, int32_t index, void *response);
    /* Optional. If this node's map lacks one of these partitions, it is confirmed first (K6). A
     * coordinator treats a partition as unknown only if its own map is at least as new. */
    struct kafka_topic *topics;
    size_t n_topics;
};

/* Authorizes and sends the parts, and responds to the call. */
void kafka_relay_start(struct kafka_call *call, struct kafka_relay_plan plan);

#endif
