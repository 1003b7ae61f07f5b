/* Serves a Kafka call by sending its parts, one per group or id, to their coordinators in turn. */
#ifndef SLUICE_KAFKA_GROUPS_RELAY_H
#define SLUICE_KAFKA_GROUPS_RELAY_H

#include "server/kafka/call.h"

struct kafka_group_exchange;
struct kafka_topic;

/* A kind of coordinator. */
struct kafka_relay_target {
    /* Authorizes the part in x->request and sets x->slot. Returns 0 or the part's error. */
    int16_t (*route)(struct kafka_call *call, int32_t index, struct kafka_group_exchange *x);
    /* Runs when a coordinator has served a part. May be NULL. */
    void (*replied)(struct kafka_call *call, const struct kafka_group_exchange *x);
    /* Returns Kafka's error for the code of a failed exchange. */
    int16_t (*translate_error)(const struct kafka_api *api, int code);
    /* Fills in the response of a failed part. */
    void (*fail)(const struct kafka_api *api, const void *request, void *response,
                 struct arena *arena, int16_t error);
};

struct kafka_relay_plan {
    const struct kafka_relay_target *target; /* NULL: the coordinators of groups */
    int32_t n_parts;                         /* for a list, the number of a part is its slot */
    int16_t version;                         /* of the parts */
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
