/* schema_cache.c: see schema_cache.h.
 *
 * An entry holds the result of its last fetch. A schema stays until it is evicted, because an id
 * never changes its meaning. The other results expire: a failure after its backoff, and an unknown
 * id soon after it was first returned, because the id may be registered next. */
#include "client/worker/schemas/schema_cache.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/clock.h"
#include "client/worker/schemas/registry.h"
#include "client/worker/thread_pool.h"
#include "proto/job.h"
#include "proto/list.h"
#include "proto/message.h"
#include "proto/util/backoff.h"
#include "proto/util/str.h"

enum {
    FETCHES_MAX = 64,
    FETCHES_PER_CONNECTION_MAX = 4, /* a registry that hangs does not delay the others */
    RETRY_MIN_MS = 250,
    RETRY_MAX_MS = 5000,
    UNKNOWN_MS = 1000,
    UNKNOWN_UNREAD_MS = 120000, /* longer than the interval at which any caller retries */
    CANCEL_CHECK_MS = 100
};

struct schema_entry {
    TAILQ_ENTRY(schema_entry) by_use;
    struct schema_cache *cache;
    char account[16], connection_name[JOB_NAME_MAX + 1];
    uint64_t connection_ms; /* Connection.updated_ms */
    uint32_t id;
    enum schema_result result;
    Sluice__Schema *schema; /* SCHEMA_FOUND */
    char *reason;           /* of the other results; NULL before the first fetch has ended */
    size_t bytes;
    uint64_t expires_ms, backoff_ms;
    Sluice__Connection *connection; /* a copy while a fetch runs, otherwise NULL */
    unsigned waiters;
    struct thread_task task;
};

struct schema_cache {
    pthread_mutex_t lock;
    pthread_cond_t fetched;
    TAILQ_HEAD(schema_entries, schema_entry) entries; /* the most recently used one is first */
    struct thread_pool *threads;
    atomic_bool closing;
    struct schema_cache_stats stats;
};

struct schema_cache *schema_cache_open(void)
{
    struct schema_cache *c = xcalloc(1, sizeof *c);
    pthread_mutex_init(&c->lock, NULL);
    pthread_cond_init(&c->fetched, NULL);
    TAILQ_INIT(&c->entries);
    c->threads = thread_pool_open("schemas", FETCHES_MAX);
    return c;
}

static void remove_entry(struct schema_cache *c, struct schema_entry *e)
{
    TAILQ_REMOVE(&c->entries, e, by_use);
    c->stats.entries--;
    c->stats.bytes -= e->bytes;
    sluice__schema__free_unpacked(e->schema, NULL);
    free(e->reason);
    free(e);
}

void schema_cache_close(struct schema_cache *c)
{
    atomic_store(&c->closing, true);
    thread_pool_close(c->threads);
    for (struct schema_entry *e = TAILQ_FIRST(&c->entries), *next; e != NULL; e = next) {
        next = TAILQ_NEXT(e, by_use);
        remove_entry(c, e);
    }
    pthread_cond_destroy(&c->fetched);
    pthread_mutex_destroy(&c->lock);
    free(c);
}

/* Evicts the least recently used entries that are not in use, other than `kept`. */
static void enforce_limits(struct schema_cache *c, const struct schema_entry *kept)
{
    struct schema_entry *e = TAILQ_LAST(&c->entries, schema_entries);
    while (e != NULL && (c->stats.entries > SCHEMA_CACHE_ENTRIES_MAX ||
                         c->stats.bytes > SCHEMA_CACHE_BYTES_MAX)) {
        struct schema_entry *previous = TAILQ_PREV(e, schema_entries, by_use);
        if (e != kept && e->connection == NULL && e->waiters == 0) {
            remove_entry(c, e);
        }
        e = previous;
    }
}

static bool is_of_connection(const struct schema_entry *e, const Sluice__Connection *connection)
{
    return e->connection_ms == connection->updated_ms &&
           strcmp(e->connection_name, connection->name) == 0 &&
           strcmp(e->account, connection->account) == 0;
}

/* Finds or adds the entry, and marks it as the most recently used one. */
static struct schema_entry *use_entry(struct schema_cache *c, const struct schema_lookup *lookup)
{
    struct schema_entry *e = TAILQ_FIRST(&c->entries);
    while (e != NULL && (e->id != lookup->id || !is_of_connection(e, lookup->connection))) {
        e = TAILQ_NEXT(e, by_use);
    }
    if (e != NULL) {
        TAILQ_REMOVE(&c->entries, e, by_use);
    } else {
        e = xmalloc(sizeof *e);
        *e = (struct schema_entry){.cache = c,
                                   .connection_ms = lookup->connection->updated_ms,
                                   .id = lookup->id,
                                   .result = SCHEMA_UNAVAILABLE};
        snprintf(e->account, sizeof e->account, "%s", lookup->connection->account);
        snprintf(e->connection_name, sizeof e->connection_name, "%s", lookup->connection->name);
        c->stats.entries++;
    }
    TAILQ_INSERT_HEAD(&c->entries, e, by_use);
    enforce_limits(c, e);
    return e;
}

/* ---- fetching ---- */

static void run_fetch(struct thread_task *task)
{
    struct schema_entry *e = container_of(task, struct schema_entry, task);
    struct schema_cache *c = e->cache;
    const struct registry_lookup lookup = {
        .connection = e->connection, .id = e->id, .cancel = &c->closing};
    Sluice__Schema *schema = NULL;
    char reason[ERR_MAX] = "";
    enum schema_result result = registry_fetch(&lookup, &schema, reason);

    pthread_mutex_lock(&c->lock);
    str_wipe(e->connection->secret);
    sluice__connection__free_unpacked(e->connection, NULL);
    e->connection = NULL;
    free(e->reason);
    e->reason = xstrdup(reason);
    e->result = result;
    e->schema = schema;
    e->bytes = schema != NULL ? sluice__schema__get_packed_size(schema) : 0;
    bool failed = result == SCHEMA_UNAVAILABLE;
    e->backoff_ms = failed ? backoff_next(RETRY_MIN_MS, RETRY_MAX_MS, e->backoff_ms) : 0;
    e->expires_ms = result == SCHEMA_FOUND
                        ? UINT64_MAX
                        : worker_now_ms() + (failed ? e->backoff_ms : UNKNOWN_UNREAD_MS);
    c->stats.fetches++;
    c->stats.failures += failed;
    c->stats.bytes += e->bytes;
    enforce_limits(c, e);
    pthread_cond_broadcast(&c->fetched);
    pthread_mutex_unlock(&c->lock);
}

static bool may_start_fetch(const struct schema_cache *c, const Sluice__Connection *connection)
{
    unsigned n = 0;
    const struct schema_entry *e;
    TAILQ_FOREACH(e, &c->entries, by_use)
    {
        n += e->connection != NULL && is_of_connection(e, connection);
    }
    return n < FETCHES_PER_CONNECTION_MAX;
}

/* Returns true if the entry's result is current. Otherwise it starts a fetch if it can. */
static bool refresh_entry(struct schema_cache *c, struct schema_entry *e,
                          const struct schema_lookup *lookup)
{
    if (e->connection != NULL) {
        return false;
    }
    if (worker_now_ms() < e->expires_ms) {
        return true;
    }
    if (may_start_fetch(c, lookup->connection)) {
        e->connection = message_clone(&lookup->connection->base);
        e->task.run = run_fetch;
        thread_pool_submit(c->threads, lookup->tenant, &e->task);
    }
    return false;
}

static void await_fetch(struct schema_cache *c, struct schema_entry *e)
{
    struct timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_nsec += CANCEL_CHECK_MS * 1000000L;
    until.tv_sec += until.tv_nsec / 1000000000L;
    until.tv_nsec %= 1000000000L;
    e->waiters++;
    pthread_cond_clockwait(&c->fetched, &c->lock, CLOCK_MONOTONIC, &until);
    e->waiters--;
}

enum schema_result schema_cache_get(struct schema_cache *c, struct schema_lookup *lookup,
                                    Sluice__Schema **out, char err[ERR_MAX])
{
    pthread_mutex_lock(&c->lock);
    struct schema_entry *e = use_entry(c, lookup);
    bool current;
    while (!(current = refresh_entry(c, e, lookup)) && lookup->waits &&
           (lookup->cancel == NULL || !atomic_load(lookup->cancel))) {
        await_fetch(c, e);
    }
    enum schema_result result = current ? e->result : SCHEMA_UNAVAILABLE;
    lookup->failed = e->result == SCHEMA_UNAVAILABLE && e->reason != NULL;
    if (result == SCHEMA_FOUND) {
        *out = message_clone(&e->schema->base);
    } else if (current || lookup->failed) {
        err_set(err, "%s", e->reason != NULL ? e->reason : "the registry gave no schema");
    } else {
        err_set(err, "schema %u is being fetched from registry '%s'", e->id, e->connection_name);
    }
    if (result == SCHEMA_UNKNOWN) {
        e->expires_ms = min_u64(e->expires_ms, worker_now_ms() + UNKNOWN_MS);
    }
    pthread_mutex_unlock(&c->lock);
    return result;
}

const struct atomic_pool *schema_cache_get_fetches(const struct schema_cache *c)
{
    return thread_pool_get_busy(c->threads);
}

struct schema_cache_stats schema_cache_get_stats(struct schema_cache *c)
{
    pthread_mutex_lock(&c->lock);
    struct schema_cache_stats stats = c->stats;
    pthread_mutex_unlock(&c->lock);
    return stats;
}
