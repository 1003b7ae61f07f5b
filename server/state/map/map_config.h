/* map_config.h: the cluster's settings, as a packed Sluice__ClusterConfig. The state machine does
 * not interpret them: all rules are on the leader (server/control/config). Immutable and
 * reference-counted. In all functions, NULL means that no settings are stored.
 *
 *   encoding: u64 version | u32 n | n bytes */
#ifndef SLUICE_MAP_CONFIG_H
#define SLUICE_MAP_CONFIG_H

#include <stdatomic.h>
#include <stdint.h>

#include "proto/util/cursor.h"

enum { MAP_CONFIG_BYTES = 512 << 10 };

struct map_config {
    atomic_uint references;
    uint64_t version; /* index of the entry that stored it */
    uint32_t n;
    uint8_t bytes[];
};

static inline uint64_t map_config_version(const struct map_config *x)
{
    return x != NULL ? x->version : 0;
}

struct map_config *map_config_new(uint64_t version, const uint8_t *bytes, uint32_t n);
struct map_config *map_config_ref(struct map_config *x);
void map_config_unref(struct map_config *x);
/* Replaces *x with a copy of the bytes. Returns 0, or CONFLICT unless *x has version `known`. */
int map_config_replace(struct map_config **x, uint64_t known, uint64_t version,
                       const uint8_t *bytes, uint32_t n);
void map_config_encode(const struct map_config *x, struct out_buffer *out);
/* Returns NULL and marks the cursor as bad if the data is malformed. */
struct map_config *map_config_decode(struct cursor *c);

#endif
