/* See fetch_connection.h. */
#include "server/kafka/fetch/fetch_connection.h"

#include "server/kafka/connection.h"
#include "server/kafka/fetch/fetch_session.h"
#include "server/kafka/fetch/fetch_zone.h"
#include "server/kafka/fetch/read_ahead.h"
#include "server/lane/lane_pools.h"
#include "server/shard/shard.h"
#include "server/shard/shard_batches.h"

enum {
    WATCH_MS = 5000,
    PARKED_WATCH_MS = 20000,    /* on this node only, where a long poll can be canceled */
    WATCH_BYTES = 64 << 10,     /* small, because all of a request's long polls may end at once */
    WATCH_BATCH_MAX = 32 << 10, /* reading more in vain costs more than a second request */
    ESTIMATE_WINDOW_BYTES = 4 << 20
};

static void free_watch(struct fetch_watch *w)
{
    w->connection->metrics->fetch_long_polls--;
    partition_read_cancel(&w->read);
    free(w);
}

static void release_connection(void *state)
{
    struct fetch_connection *c = state;
    read_ahead_discard(c);
    fetch_session_close(c);
    for (size_t i = 0; i < c->watches.cap; i++) {
        if (c->watches.slots[i].id != 0) {
            free_watch(c->watches.slots[i].value);
        }
    }
    id_table_deinit(&c->watches);
    fetch_zone_clear(&c->redirects);
    free(c);
}

struct fetch_connection *fetch_connection_of(struct kafka_call *call)
{
    struct kafka_slot *slot = kafka_connection_slot(call, KAFKA_SLOT_FETCH);
    if (slot->state == NULL) {
        struct fetch_connection *c = xmalloc(sizeof *c);
        *c = (struct fetch_connection){
            .lane = call->lane, .metrics = call->metrics, .caller = call->caller};
        *slot = (struct kafka_slot){c, release_connection};
    }
    return slot->state;
}

/* ---- long polls ---- */

/* Returns the Raft group of the shard that has the read's offset, or 0. */
static uint64_t watched_group(const struct partition_read *read)
{
    const struct map_partition *p = partition_link_partition(&read->link);
    uint64_t offset;
    const struct map_shard *shard =
        p != NULL ? map_partition_locate(p, read->offset, &offset) : NULL;
    return shard != NULL && read->offset >= shard->base ? shard->group : 0;
}

static bool is_same_read(const struct partition_read *a, const struct partition_read *b)
{
    return a->offset == b->offset && a->accepts == b->accepts &&
           a->link.uncommitted == b->link.uncommitted;
}

struct fetch_watch *fetch_watch_find(struct fetch_connection *c, const struct partition_read *read)
{
    struct fetch_watch *w = id_table_get(&c->watches, watched_group(read));
    return w != NULL && w->waiter == NULL && is_same_read(&w->read, read) ? w : NULL;
}

static void on_watch_result(struct partition_read *read, struct partition_records *result)
{
    struct fetch_watch *w = container_of(read, struct fetch_watch, read);
    if (w->parked != NULL) {
        if (fetch_session_stays_parked(w, result) && watched_group(read) == w->group) {
            bool local =
                !read->from_leader &&
                routes_name(&read->link.lane->routes, read->link.stream_id, read->shard) != NULL;
            read->wait_ms = local ? PARKED_WATCH_MS : WATCH_MS;
            read->from_leader = false; /* this node's replica may have recovered */
            partition_read_start(read, on_watch_result);
            return;
        }
        fetch_session_unpark(w);
    }
    id_table_take(&w->connection->watches, w->group);
    if (w->waiter != NULL) {
        w->waiter->offset = read->offset;
        w->waiter->cb(w->waiter, result);
    }
    free_watch(w);
}

struct fetch_watch *fetch_watch_start(struct fetch_connection *c, const struct partition_read *read)
{
    uint64_t group = watched_group(read);
    struct fetch_watch *w = id_table_get(&c->watches, group);
    if (group == 0 || (w != NULL && (w->waiter != NULL || is_same_read(&w->read, read)))) {
        return fetch_watch_find(c, read);
    }
    if (w != NULL) {
        free_watch(w);
    }
    w = xmalloc(sizeof *w);
    *w = (struct fetch_watch){.read = {.link = read->link,
                                       .offset = read->offset,
                                       .max_bytes = WATCH_BYTES,
                                       .accepts = read->accepts,
                                       .wait_ms = WATCH_MS,
                                       .from_leader = read->from_leader,
                                       .omits_records = c->largest_batch > WATCH_BATCH_MAX},
                              .connection = c,
                              .group = group};
    c->metrics->fetch_long_polls++;
    id_table_put(&c->watches, group, w);
    partition_read_start(&w->read, on_watch_result);
    return id_table_get(&c->watches, group);
}

/* ---- memory ---- */

static bool responses_hold_half(const struct fetch_connection *c)
{
    return c->metrics->fetch_memory_bytes > c->lane->fetch_room.pool.limit / 2;
}

/* Reduces `bytes` to the user's share. Below half of the memory it is enough that shards enforce
 * the share. Records count twice while they are encoded, and would be read in vain. */
static size_t limit_to_user(const struct fetch_connection *c, size_t bytes)
{
    while (bytes > 0 && responses_hold_half(c) &&
           !lane_pool_admits(c->lane, &c->lane->fetch_room.pool, c->caller, bytes)) {
        bytes /= 2;
    }
    return bytes;
}

static size_t free_memory(const struct fetch_connection *c)
{
    const struct fetch_room *memory = &c->lane->fetch_room;
    return memory->pool.limit - min_u64(memory->pool.used, memory->pool.limit);
}

size_t fetch_memory_share(const struct fetch_connection *c)
{
    size_t share = free_memory(c) / FETCH_ROOM_SHARE;
    return limit_to_user(c, share - min_u64(c->held, share));
}

size_t fetch_memory_for_first_batch(const struct fetch_connection *c)
{
    if (c->held > 0) {
        return fetch_memory_share(c);
    }
    /* One batch may exceed the limit, so that small responses cannot starve a large batch. */
    return responses_hold_half(c) ? limit_to_user(c, free_memory(c)) : SIZE_MAX;
}

void fetch_memory_report_shortage(struct fetch_connection *c)
{
    c->lane->fetch_room.pool.refusals++;
    if (c->held == 0) { /* otherwise it waits for its own responses */
        c->lane->crowded_until_ms = env_now_ms(c->lane->env) + SHARD_FETCH_CROWDED_MS;
    }
}

void fetch_memory_charge(struct fetch_connection *c, int64_t bytes)
{
    c->held += (size_t)bytes;
    c->metrics->fetch_memory_bytes += (uint64_t)bytes;
    if (bytes > 0) {
        const struct tenant tenant = tenant_of_caller(c->caller);
        c->share = fair_pool_take(&c->lane->fetch_room.pool, &tenant, (uint64_t)bytes);
    } else {
        fair_pool_release(&c->lane->fetch_room.pool, c->share, (uint64_t)-bytes);
    }
    shard_batches_memory_changed(c->lane);
}

uint32_t fetch_estimate_stored(const struct fetch_connection *c, size_t limit)
{
    return (uint32_t)(c->encoded > c->stored ? limit * c->stored / c->encoded : limit);
}

void fetch_estimate_update(struct fetch_connection *c, size_t stored, size_t encoded)
{
    if (c->encoded > ESTIMATE_WINDOW_BYTES) {
        c->stored /= 2;
        c->encoded /= 2;
        c->largest_batch -= c->largest_batch / 8;
    }
    c->largest_batch = max_u64(c->largest_batch, encoded);
    c->stored += stored;
    c->encoded += encoded;
}
