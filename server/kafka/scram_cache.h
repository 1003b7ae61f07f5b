/* A lane's cache of SCRAM keys, in locked memory. Keys are found by the secret that they were
 * derived from, so a replaced or deleted secret needs no invalidation. */
#ifndef SLUICE_KAFKA_SCRAM_CACHE_H
#define SLUICE_KAFKA_SCRAM_CACHE_H

#include "server/kafka/protocol/sasl.h"

struct env;
struct kafka_scram_cache;

struct kafka_scram_cache *kafka_scram_cache_new(struct env *env);
/* No derivation may be pending. NULL is allowed. */
void kafka_scram_cache_free(struct kafka_scram_cache *cache);

/* Returns the keys, which are valid in this callback. If they are not cached, it returns NULL,
 * derives them on a helper thread, and calls `retry` once they are. */
const struct scram_keys *kafka_scram_cache_get(struct kafka_scram_cache *cache,
                                               enum scram_hash hash, const char *secret,
                                               const uint8_t salt[SCRAM_SALT_SIZE],
                                               void (*retry)(void *arg), void *arg);

#endif
