/* Serves ListOffsets, once its handler (groups/resets.c) has consulted the groups' coordinators. */
#ifndef SLUICE_KAFKA_LIST_OFFSETS_H
#define SLUICE_KAFKA_LIST_OFFSETS_H

#include "server/kafka/call.h"

enum { KAFKA_TIME_LATEST = -1, KAFKA_TIME_EARLIEST = -2 };

/* Looks up the offsets and responds to the call. `starts_ms` is NULL, or has an element for each
 * partition of the request, in order. If that is not -1, the partition's latest offset is replaced
 * by that of the first record which arrived at or after this time (K7). */
void kafka_list_offsets_start(struct kafka_call *call, const int64_t *starts_ms);

#endif
