/* plan.h: what a worker is about to write, saved beside the checkpoint before it does. Whoever has the shard
 * next first writes exactly that: the same records under the same name. */
#ifndef SLUICE_DELIVERY_PLAN_H
#define SLUICE_DELIVERY_PLAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "client/consumer/consumer.h"

struct plan {
    struct sluice_consumer_position first, last;
    uint64_t planned_ms;  /* since 1970 */
    uint64_t version;     /* of the job */
    uint64_t memory;      /* bytes that the records take */
    bool verbatim_values; /* planned by a version that does not escape partition values */
};
enum { PLAN_BYTES = 64 };

void plan_write(const struct plan *p, uint8_t out[PLAN_BYTES]);
/* False: it is none that this version knows. */
bool plan_read(const void *note, size_t len, struct plan *out);

#endif
