/* schema_cache.h: the worker's cache of registries' schemas, by connection and id. Thread-safe.
 *
 * It does not authorize: a caller proves its permission by having the connection, which only nodes
 * hand out. A changed connection starts with an empty cache. Secrets are kept only while a fetch
 * runs. */
#ifndef SLUICE_WORKER_SCHEMA_CACHE_H
#define SLUICE_WORKER_SCHEMA_CACHE_H

#include <stdatomic.h>

#include "proto/record_formats.h"
#include "proto/util/atomic_pool.h"

enum { SCHEMA_CACHE_ENTRIES_MAX = 4096, SCHEMA_CACHE_BYTES_MAX = 64 << 20 };

struct schema_cache;
struct schema_cache *schema_cache_open(void);
/* Cancels the fetches and waits for them. No lookup may be running. */
void schema_cache_close(struct schema_cache *c);

struct schema_lookup {
    const Sluice__Connection *connection;
    uint32_t id;
    bool waits;                /* for a fetch, but not for the end of a backoff */
    const atomic_bool *cancel; /* ends the waiting; may be NULL */
    bool failed;               /* output: the last fetch of an unavailable schema has failed */
    struct tenant_key tenant;  /* for whom a fetch counts */
};

/* Starts a fetch if one is needed and due. With SCHEMA_FOUND the caller frees *out. Otherwise `err`
 * has the reason. */
enum schema_result schema_cache_get(struct schema_cache *c, struct schema_lookup *lookup,
                                    Sluice__Schema **out, char err[ERR_MAX]);

struct schema_cache_stats {
    uint64_t fetches, failures; /* a failure is a fetch that left the schema unavailable */
    size_t entries, bytes;
};
struct schema_cache_stats schema_cache_get_stats(struct schema_cache *c);
const struct atomic_pool *schema_cache_get_fetches(const struct schema_cache *c);

#endif
