/* limits.h: cluster limits that several directories of the server need. */
#ifndef SLUICE_LIMITS_H
#define SLUICE_LIMITS_H

#include <stdint.h>

#include "proto/util/address.h"

enum {
    NODES_MAX = 64,
    REPLICAS_MAX = 7,
    KAFKA_LISTENERS_MAX = 8,      /* of one node */
    KAFKA_LISTENER_NAME_MAX = 32, /* size of a listener's name, with its NUL */
    LANES_MAX = 64,               /* maximum number of lanes (and so journals) of a node */
    CALLER_ENDPOINT_MAX = 32      /* maximum length of a private endpoint's name */
};

/* Write limits of one shard, per second. Batches above them are throttled, and a shard's load is
 * measured against them. settings_write_limits() derives them from the settings; they are never
 * 0. */
struct write_limits {
    uint64_t bytes_per_s, records_per_s;
};
enum { WRITE_BYTES_DEFAULT = 1 << 20, WRITE_RECORDS_DEFAULT = 1000 };

/* Load has to last this long before it changes the shards of a stream. */
enum { OVERLOAD_LASTING_S = 10 };
/* A shard's leader reports this many hash keys that divide its load into equal parts. */
enum { HEAT_REPORTED_CUTS = 7 };

#endif
