/* kinesis_meters.h: records the Kinesis API's calls in the metric history
 * (server/lane/meters.h). */
#ifndef SLUICE_KINESIS_METERS_H
#define SLUICE_KINESIS_METERS_H

#include "server/aws/endpoint/call.h"

/* Measurements of a successful GetRecords call, which may have returned no records. */
struct measured_get {
    uint64_t bytes, records, millis_behind, latency_ms;
};
void kinesis_measured_get(const struct kinesis *k, const uint8_t stream[16], uint32_t shard,
                          const struct measured_get *g);
void kinesis_measured_get_failed(const struct kinesis *k, const uint8_t stream[16]);

struct measured_put {
    bool batch; /* the call was PutRecords, not PutRecord */
    uint64_t bytes, latency_ms;
    uint32_t records, failed, throttled;
};
void kinesis_measured_put(const struct kinesis *k, const uint8_t stream[16],
                          const struct measured_put *p);

/* Records a SubscribeToShard attempt. `began` is true on success; `exceeded` is true if it failed
 * because of another subscription. */
void kinesis_measured_subscription(const struct kinesis *k, const uint8_t stream[16],
                                   uint64_t consumer, bool began, bool exceeded);
void kinesis_measured_event(const struct kinesis *k, const uint8_t stream[16], uint64_t consumer,
                            uint64_t bytes, uint64_t records, uint64_t millis_behind);

#endif
