/* Translates a shard's error codes to Kafka's. */
#ifndef SLUICE_KAFKA_SHARD_ERROR_H
#define SLUICE_KAFKA_SHARD_ERROR_H

#include <stdbool.h>
#include <stdint.h>

/* Returns the KAFKA_E_ code for a partition whose request ended with a SLUICE_E_ code. An unknown
 * outcome is REQUEST_TIMED_OUT (K3), and a temporary failure is NOT_LEADER_OR_FOLLOWER. So are
 * NOT_FOUND, EXPIRED and AHEAD, because only the caller can know that they are confirmed (K6). */
int16_t kafka_shard_error(int code, bool unknown);

#endif
