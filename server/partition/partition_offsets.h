/* Finds a partition's start and end, as Kafka offsets.
 *
 * A query follows the partition's chain of shards and its compacted copy. The start and the end
 * come from leaders that a quorum has confirmed, so they reflect every acknowledged request. */
#ifndef SLUICE_PARTITION_OFFSETS_H
#define SLUICE_PARTITION_OFFSETS_H

#include <stdbool.h>
#include <stdint.h>

struct kafka_offsets_query;
struct front_client;
struct lane;

enum kafka_offsets_kind {
    KAFKA_OFFSETS_RANGE, /* `start` and `end` */
    KAFKA_OFFSETS_START, /* only `start` */
    KAFKA_OFFSETS_END,   /* only `end` */
};

struct kafka_offsets_request {
    const uint8_t *stream_id; /* 16 bytes; copied */
    uint32_t partition;
    enum kafka_offsets_kind kind;
    bool stable; /* `end` is the stable offset, which open transactions hold back */
};

/* Values that were not requested are -1. */
struct kafka_offsets {
    int code;           /* 0 or a SLUICE_E_ code, which kafka_shard_error(code, false) translates */
    int64_t start, end; /* no record is at or after `end` (map_partition_reported_end()) */
    int64_t limit;      /* the next record's offset; a restore's gap can lie before it */
};

typedef void (*kafka_offsets_cb)(const struct kafka_offsets *result, void *user);

/* Starts a query with the permissions of the client, which must stay open until the query ends.
 * Returns the query, never NULL. `cb` runs once, never inside this function, and the query is
 * freed by then. */
struct kafka_offsets_query *kafka_offsets_query(struct lane *l, struct front_client *client,
                                                const struct kafka_offsets_request *request,
                                                kafka_offsets_cb cb, void *user);
/* Frees a query whose callback has not run yet. NULL is allowed. */
void kafka_offsets_cancel(struct kafka_offsets_query *query);

#endif
