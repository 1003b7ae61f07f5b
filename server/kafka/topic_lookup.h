/* Resolves the topics of a request to streams, with the caller's permissions (K6, K12).
 *
 * Authorization comes first, so a refusal does not reveal whether a topic exists. Hidden streams
 * are never topics. A topic is reported as unknown only after the controller's leader has
 * confirmed that, because this node's map may be outdated. */
#ifndef SLUICE_KAFKA_TOPIC_LOOKUP_H
#define SLUICE_KAFKA_TOPIC_LOOKUP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct kafka_call;
struct map_stream;

enum kafka_topic_access {
    KAFKA_TOPIC_DESCRIBE, /* like StreamDescribe: any permission to describe, read or write */
    KAFKA_TOPIC_CONFIGS,  /* like KAFKA_TOPIC_DESCRIBE, but an ACL must allow DescribeConfigs */
    KAFKA_TOPIC_OFFSETS,  /* like Position */
    KAFKA_TOPIC_READ,     /* like Fetch, including the stream's key */
    KAFKA_TOPIC_WRITE     /* like Put, including the stream's key */
};

struct kafka_topic {
    const char *name; /* input; NULL selects the topic by `id` */
    uint8_t id[16];   /* the stream's incarnation; an output if `name` is set */
    /* Optional input: the highest partition that the request names. If this node's map lacks that
     * partition, the map is confirmed, so the handler may report the partition as unknown. */
    int32_t last_partition;
    bool fresh; /* optional input: confirm the map even if it has the topic */
    /* Output: 0, TOPIC_AUTHORIZATION_FAILED, INVALID_TOPIC_EXCEPTION (no stream can have the name),
     * UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID, or LEADER_NOT_AVAILABLE (no confirmation). */
    int16_t error;
    bool internal; /* output: see KAFKA_INTERNAL_TOPIC */
    /* Output, NULL on error. It points into the lane's map and is valid only in this turn, so use
     * `id` later. A stream that is being created is found; one that is being deleted is not. */
    const struct map_stream *stream;
};

typedef void (*kafka_topics_cb)(struct kafka_call *call, void *user);

/* Resolves `n` topics, audits denials, and calls `done`: inside this function unless a topic needs
 * confirmation, and otherwise within a few seconds. `done` also runs for a canceled call. Until
 * then, `topics` must stay valid and the call must not be finished. */
void kafka_topics_lookup(struct kafka_call *call, struct kafka_topic *topics, size_t n,
                         enum kafka_topic_access access, kafka_topics_cb done, void *user);

/* Resolves one topic from this node's map alone. Returns false, with the error
 * LEADER_NOT_AVAILABLE, if the result needs confirmation by kafka_topics_lookup(). */
bool kafka_topic_find(struct kafka_call *call, struct kafka_topic *topic,
                      enum kafka_topic_access access);

/* Returns true if the stream is a topic of the caller's account to which the caller has this
 * access. Denials are not audited, so this suits lists of all topics. */
bool kafka_topic_is_visible(const struct kafka_call *call, const struct map_stream *stream,
                            enum kafka_topic_access access);

/* Raises topic->last_partition to include a partition. */
void kafka_topic_name_partition(struct kafka_topic *topic, int32_t partition);
/* Returns 0 or the error of a partition in Fetch or ListOffsets, in the turn of the lookup. */
int16_t kafka_topic_read_error(const struct kafka_topic *topic, int32_t partition);
/* Like kafka_shard_error(), for Fetch and ListOffsets. Java's consumer fails for good on errors
 * that Kafka does not send there, such as REQUEST_TIMED_OUT. */
int16_t kafka_read_error(int code);

/* Stands for the hidden streams of the groups (admin/README.md). Lookups refuse it with
 * TOPIC_AUTHORIZATION_FAILED, and set `internal` if the caller has access. */
#define KAFKA_INTERNAL_TOPIC "__consumer_offsets"
/* Returns true if `name`, which may be NULL, is that of the internal topic and of no stream. */
bool kafka_topic_is_internal(const struct kafka_call *call, const char *name);
/* Like kafka_topic_is_internal(), but the caller must also be allowed to describe the topic. */
bool kafka_topic_shows_internal(const struct kafka_call *call, const char *name);

#endif
