/* See scram_cache.h. */
#include "server/kafka/scram_cache.h"

#include <stdlib.h>

#include "proto/base.h"
#include "server/keys/secret.h"
#include "storage/env.h"

enum { CACHE_ENTRIES = 128 };

struct scram_cache_entry {
    uint8_t fingerprint[SCRAM_HASH_MAX];
    struct scram_keys keys;
};

struct kafka_scram_cache {
    struct env *env;
    size_t n_added; /* the oldest entry is replaced */
    struct scram_cache_entry entries[CACHE_ENTRIES];
};

struct scram_derivation {
    struct env_job job;
    struct kafka_scram_cache *cache;
    struct scram_cache_entry entry;
    enum scram_hash hash;
    uint8_t salt[SCRAM_SALT_SIZE];
    void (*retry)(void *arg);
    void *arg;
    char secret[];
};

struct kafka_scram_cache *kafka_scram_cache_new(struct env *env)
{
    struct kafka_scram_cache *cache = secret_alloc(sizeof *cache);
    cache->env = env;
    return cache;
}

void kafka_scram_cache_free(struct kafka_scram_cache *cache)
{
    secret_free(cache);
}

static const struct scram_keys *find_keys(const struct kafka_scram_cache *cache,
                                          const uint8_t fingerprint[SCRAM_HASH_MAX])
{
    for (size_t i = 0; i < min_u64(cache->n_added, CACHE_ENTRIES); i++) {
        if (memcmp(cache->entries[i].fingerprint, fingerprint, SCRAM_HASH_MAX) == 0) {
            return &cache->entries[i].keys;
        }
    }
    return NULL;
}

static void derive_keys(struct env_job *job)
{
    struct scram_derivation *d = container_of(job, struct scram_derivation, job);
    scram_derive(d->hash, d->secret, d->salt, &d->entry.keys);
}

static void on_derived(struct env_job *job)
{
    struct scram_derivation *d = container_of(job, struct scram_derivation, job);
    if (find_keys(d->cache, d->entry.fingerprint) == NULL) {
        d->cache->entries[d->cache->n_added++ % CACHE_ENTRIES] = d->entry;
    }
    d->retry(d->arg);
    explicit_bzero(d, sizeof *d + strlen(d->secret));
    free(d);
}

const struct scram_keys *kafka_scram_cache_get(struct kafka_scram_cache *cache,
                                               enum scram_hash hash, const char *secret,
                                               const uint8_t salt[SCRAM_SALT_SIZE],
                                               void (*retry)(void *arg), void *arg)
{
    uint8_t fingerprint[SCRAM_HASH_MAX];
    scram_fingerprint(hash, secret, salt, fingerprint);
    const struct scram_keys *keys = find_keys(cache, fingerprint);
    if (keys != NULL) {
        return keys;
    }
    size_t size = strlen(secret) + 1;
    struct scram_derivation *d = xmalloc(sizeof *d + size);
    *d = (struct scram_derivation){.cache = cache, .hash = hash, .retry = retry, .arg = arg};
    memcpy(d->entry.fingerprint, fingerprint, sizeof fingerprint);
    memcpy(d->salt, salt, sizeof d->salt);
    memcpy(d->secret, secret, size);
    /* No disk operation waits in this queue. */
    env_job_submit(cache->env, ENV_QUEUE_ASK, &d->job, derive_keys, on_derived);
    return NULL;
}
