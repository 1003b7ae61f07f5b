/* meters.h: a lane's measurements that have not yet been reported to the metric history
 * (server/state/history/metric_history.h). These are the AWS/Kinesis metrics of streams, shards and
 * consumers, and custom metrics from PutMetricData. Use only on the lane's thread. */
#ifndef SLUICE_METERS_H
#define SLUICE_METERS_H

#include "proto/util/fair_pool.h"
#include "proto/util/id_table.h"
#include "server/state/cluster_map.h"
#include "server/state/history/metric_history.h"

/* X(field, "CloudWatch name", "unit"). The first METERS_OF_SHARD also exist per shard, in the order
 * of the bits of map_stream.metrics. */
#define METERS(X) \
    X(INCOMING_BYTES, "IncomingBytes", "Bytes") \
    X(INCOMING_RECORDS, "IncomingRecords", "Count") \
    X(OUTGOING_BYTES, "OutgoingBytes", "Bytes") \
    X(OUTGOING_RECORDS, "OutgoingRecords", "Count") \
    X(WRITE_EXCEEDED, "WriteProvisionedThroughputExceeded", "Count") \
    X(READ_EXCEEDED, "ReadProvisionedThroughputExceeded", "Count") \
    X(ITERATOR_AGE, "IteratorAgeMilliseconds", "Milliseconds") \
    X(GET_BYTES, "GetRecords.Bytes", "Bytes") \
    X(GET_ITERATOR_AGE, "GetRecords.IteratorAgeMilliseconds", "Milliseconds") \
    X(GET_LATENCY, "GetRecords.Latency", "Milliseconds") \
    X(GET_RECORDS, "GetRecords.Records", "Count") \
    X(GET_SUCCESS, "GetRecords.Success", "Count") \
    X(PUT_BYTES, "PutRecord.Bytes", "Bytes") \
    X(PUT_LATENCY, "PutRecord.Latency", "Milliseconds") \
    X(PUT_SUCCESS, "PutRecord.Success", "Count") \
    X(PUTS_BYTES, "PutRecords.Bytes", "Bytes") \
    X(PUTS_LATENCY, "PutRecords.Latency", "Milliseconds") \
    X(PUTS_RECORDS, "PutRecords.Records", "Count") \
    X(PUTS_SUCCESS, "PutRecords.Success", "Count") \
    X(PUTS_TOTAL, "PutRecords.TotalRecords", "Count") \
    X(PUTS_SUCCESSFUL, "PutRecords.SuccessfulRecords", "Count") \
    X(PUTS_FAILED, "PutRecords.FailedRecords", "Count") \
    X(PUTS_THROTTLED, "PutRecords.ThrottledRecords", "Count") \
    X(SUBSCRIBE_SUCCESS, "SubscribeToShard.Success", "Count") \
    X(SUBSCRIBE_EXCEEDED, "SubscribeToShard.RateExceeded", "Count") \
    X(EVENT_BYTES, "SubscribeToShardEvent.Bytes", "Bytes") \
    X(EVENT_BEHIND, "SubscribeToShardEvent.MillisBehindLatest", "Milliseconds") \
    X(EVENT_RECORDS, "SubscribeToShardEvent.Records", "Count") \
    X(EVENT_SUCCESS, "SubscribeToShardEvent.Success", "Count")

enum meter {
#define X(field, name, unit) METER_##field,
    METERS(X)
#undef X
        METER_COUNT,
    METERS_OF_SHARD = METER_GET_BYTES
};
#define METERS_NAMESPACE "AWS/Kinesis"

enum {
    /* maximum number of entries in each of the two tables; measurements beyond it are dropped */
    METERS_MAX = 10000
};
#define METERS_NO_SHARD UINT32_MAX

/* Identifies a stream, or one of its shards or consumers, during one minute. */
struct meter_key {
    uint8_t stream[16];
    uint64_t consumer; /* consumer id, or 0 for none */
    uint32_t shard;    /* shard number, or METERS_NO_SHARD for none */
    uint32_t minute;   /* minutes since 1970 */
};
struct meter_entry;
struct meters {
    struct id_table resources, custom;
    uint64_t dropped; /* number of measurements dropped since startup because a table was full */
    /* incremented by meters_drain(), which invalidates pointers from meters_at() */
    uint64_t generation;
    /* scratch array that meters_at() returns when the table is full */
    struct history_stat spill[METER_COUNT];
    struct fair_pool points; /* the entries of `custom` */
};

/* Returns the statistics of `key` as an array indexed by enum meter. It is valid while m->taken is
 * unchanged. */
struct history_stat *meters_at(struct meters *m, const struct meter_key *key);
/* Converts a wall-clock time to minutes since 1970. */
static inline uint32_t meters_minute(uint64_t wall_ms)
{
    return (uint32_t)(wall_ms / HISTORY_MINUTE_MS);
}
/* Adds a custom data point. `key` is a series key of the metric history. A point that needs a new
 * entry is dropped unless it was `admitted` to m->points. */
void meters_put(struct meters *m, const struct tenant *tenant, bool admitted, const char *key,
                const struct history_row *row);

/* A data point returned by meters_drain(), which empties the tables into a malloc'ed array of *n
 * points with malloc'ed keys. It drops the points of streams that are not in the map, and those of
 * shards unless enhanced monitoring is on. */
struct meter_point {
    char *key;
    struct history_row row;
    struct fair_share *share; /* in meters.points, until it is drained */
};
struct meter_point *meters_drain(struct meters *m, const struct cluster_map *map, size_t *n);
void meters_deinit(struct meters *m);

#endif
