/* kinesis_producers.c: the native producers of an endpoint: one for each incarnation of a stream and each caller who writes to it, opened when it is first needed, closed when it has
 * rested for a minute or the stream is gone. */
#include <stdlib.h>
#include <string.h>

#include "client/lib/partitions.h"
#include "proto/base.h"
#include "proto/util/err.h"
#include "server/aws/endpoint/call_pools.h"
#include "server/aws/kinesis/kinesis_put.h"
#include "server/lane/node_memory.h"

enum {
    PRODUCER_BYTES_MAX = 16 << 20,  /* records that one of them holds; calls wait above it */
    PUT_MS = 10000,                 /* a record is delivered in that time, or told as failed; so long a call waits for room, too */
    IDLE_MS = 60000,
    TICK_MS = 1000
};

struct stream_producer {
    LIST_ENTRY(stream_producer) others;
    struct kinesis *k;
    struct front_client *client;    /* names the caller in each batch */
    struct sluice_producer *producer;
    uint8_t stream_id[16];
    bool spread;                    /* distribution AUTO. A change counts from the next call on: that has another producer */
    unsigned users;                 /* calls with records in it or waiting for it */
    struct fair_share *share;       /* in kinesis.busy_producers, while it has users */
    uint64_t used_ms;
    TAILQ_HEAD(, put_call) waiting; /* for room, oldest first */
};

struct kinesis_producers {
    struct kinesis *k;
    LIST_HEAD(, stream_producer) list;
    unsigned n;
    struct env_timer timer;
};

static void tick(struct env_timer *t);

/* ---- waiting --------------------------------------------------------------------------------------------------------------- */

void put_producer_unwait(struct put_call *p)
{
    if (p->waiting) {
        p->waiting = false;
        TAILQ_REMOVE(&p->producer->waiting, p, others_waiting);
    }
}

static void writable(struct sluice_producer *producer, void *user)
{
    struct stream_producer *sp = user;
    while (!TAILQ_EMPTY(&sp->waiting)) {
        struct put_call *p = TAILQ_FIRST(&sp->waiting);
        put_producer_unwait(p);
        if (!put_feed(p, producer)) {
            p->waiting = true;
            TAILQ_INSERT_HEAD(&sp->waiting, p, others_waiting);
            return;
        }
    }
}

/* ---- life ------------------------------------------------------------------------------------------------------------------ */

/* Its records are completed: those that were not sent as rejected, the others as unknown; what waits, with the code. */
static void drop(struct stream_producer *sp, int code)
{
    struct kinesis_producers *all = sp->k->producers;
    LIST_REMOVE(sp, others);
    all->n--;
    sluice_producer_close(sp->producer);
    while (!TAILQ_EMPTY(&sp->waiting)) {
        struct put_call *p = TAILQ_FIRST(&sp->waiting);
        put_producer_unwait(p);
        put_give_up(p, code);
    }
    sluice_assert(sp->users == 0);
    front_client_close(sp->client);
    free(sp);
}

/* The one that has rested longest makes room. */
static void make_room(struct kinesis_producers *all)
{
    struct stream_producer *sp, *oldest = NULL;
    LIST_FOREACH (sp, &all->list, others) {
        if (sp->users == 0 && (oldest == NULL || sp->used_ms < oldest->used_ms)) {
            oldest = sp;
        }
    }
    if (oldest != NULL) {
        drop(oldest, SLUICE_E_SHUTTING_DOWN);
    }
}

static struct kinesis_producers *producers_of(struct kinesis *k)
{
    if (k->producers == NULL) {
        k->producers = xcalloc(1, sizeof *k->producers);
        k->producers->k = k;
        sluice_assert(env_timer_init(k->env, &k->producers->timer, tick) == 0);
    }
    return k->producers;
}

static struct stream_producer *find(struct kinesis_producers *all, const struct map_stream *s,
                                    const struct caller *caller)
{
    struct stream_producer *sp;
    LIST_FOREACH (sp, &all->list, others) {
        if (memcmp(sp->stream_id, s->id, sizeof sp->stream_id) == 0 && sp->spread == s->spread &&
            front_client_is_for(sp->client, caller)) {
            break;
        }
    }
    if (sp != NULL && sluice_producer_error(sp->producer, NULL) != 0) { /* its nodes could not be reached for long: a new one tries anew */
        drop(sp, SLUICE_E_NO_CONNECTION);
        sp = NULL;
    }
    return sp;
}

/* Takes ownership of the client. Returns NULL if the producer cannot be opened. */
static struct stream_producer *producer_open(struct kinesis_producers *all,
                                             struct front_client *client,
                                             const struct map_stream *s)
{
    struct stream_producer *sp = xcalloc(1, sizeof *sp);
    sp->client = client;
    sp->k = all->k;
    TAILQ_INIT(&sp->waiting);
    memcpy(sp->stream_id, s->id, sizeof sp->stream_id);
    sp->spread = s->spread;
    const struct sluice_producer_options o = {.distribution = s->spread ? SLUICE_AUTO : SLUICE_BY_KEYS, .no_throttle_wait = true, .no_space_wait = true, .stream_id = s->id, .record_max = BATCH_RECORD_BYTES_MAX, .buffered_bytes_max = PRODUCER_BYTES_MAX,
                                              .delivery_timeout_ms = PUT_MS, .writable = writable, .user = sp};
    if (front_producer_open(client, s->name, &o, &sp->producer) != 0) {
        front_client_close(client);
        free(sp);
        return NULL;
    }
    LIST_INSERT_HEAD(&all->list, sp, others);
    if (all->n++ == 0) {
        env_timer_start_ms(&all->timer, TICK_MS);
    }
    return sp;
}

static void tick(struct env_timer *t)
{
    struct kinesis_producers *all = container_of(t, struct kinesis_producers, timer);
    uint64_t now = env_now_ms(all->k->env);
    struct stream_producer *sp, *next;
    LIST_FOREACH_SAFE (sp, &all->list, others, next) {
        while (!TAILQ_EMPTY(&sp->waiting) && now - TAILQ_FIRST(&sp->waiting)->waits_since_ms >= PUT_MS) {
            struct put_call *p = TAILQ_FIRST(&sp->waiting);
            put_producer_unwait(p);
            put_give_up(p, SLUICE_E_BUSY);
        }
        if (sp->users == 0 && now - sp->used_ms >= IDLE_MS) {
            drop(sp, SLUICE_E_SHUTTING_DOWN);
        }
    }
    if (all->n > 0) {
        env_timer_start_ms(&all->timer, TICK_MS);
    }
}

void kinesis_producers_map(struct kinesis *k)
{
    if (k->producers == NULL) {
        return;
    }
    struct stream_producer *sp, *next;
    LIST_FOREACH_SAFE (sp, &k->producers->list, others, next) {
        const struct map_stream *s = cluster_map_stream_by_id(k->lane->map, sp->stream_id);
        if (s == NULL || s->status == STREAM_DELETING) {
            drop(sp, SLUICE_E_NOT_FOUND);
        }
    }
}

void kinesis_producers_close(struct kinesis *k)
{
    if (k->producers == NULL) {
        return;
    }
    while (!LIST_EMPTY(&k->producers->list)) {
        drop(LIST_FIRST(&k->producers->list), SLUICE_E_SHUTTING_DOWN);
    }
    env_timer_close(&k->producers->timer);
    free(k->producers);
    k->producers = NULL;
}

/* ---- calls ----------------------------------------------------------------------------------------------------------------- */

/* Returns the caller that the call's batches name. The source address is left out if the put is
 * allowed with and without it, so that a user's many hosts share one producer and its batches. */
static struct caller producer_caller(const struct call *c, const struct map_stream *s)
{
    const struct rights rights = lane_rights(c->k->lane);
    struct caller anywhere = c->caller;
    struct rights_asked asked;
    char reason[ERR_MAX];
    bool lasting = true;
    anywhere.source[0] = '\0';
    bool shared =
        rights_shard(&rights, &anywhere, FRAME_PUT, s, 0, &lasting, &asked, reason) == 0 &&
        lasting && rights_shard(&rights, &c->caller, FRAME_PUT, s, 0, NULL, &asked, reason) == 0;
    return shared ? anywhere : c->caller;
}

bool put_producer_choose(struct put_call *p, const struct map_stream *s)
{
    struct kinesis_producers *all = producers_of(p->call->k);
    struct fair_pool *busy = &all->k->busy_producers;
    if (!call_memory_admits(p->call, &all->k->lane->node->memory->aws_puts, p->bytes)) {
        return p->call->tenant.user == 0 || call_refuse_share(p->call, "aws_put_memory");
    }
    const struct caller caller = producer_caller(p->call, s);
    p->producer = find(all, s, &caller);
    if ((p->producer == NULL || p->producer->users == 0) && !call_pool_admits(p->call, busy, 1)) {
        p->producer = NULL;
        return p->call->tenant.user == 0 || call_refuse_share(p->call, busy->name);
    }
    if (p->producer != NULL) {
        front_client_refresh(p->producer->client);
    } else {
        if (all->n >= busy->limit) {
            make_room(all);
        }
        struct front_client *client = call_client_open(p->call, &caller, NULL, NULL);
        if (client == NULL) {
            return false;
        }
        p->producer = producer_open(all, client, s);
    }
    if (p->producer != NULL) {
        partitions_expect(p->producer->producer, s->by_partition ? s->n_partitions : 0,
                          all->k->lane->map->version);
    }
    return true;
}

void put_producer_use(struct put_call *p)
{
    struct kinesis_producers *all = p->call->k->producers;
    struct stream_producer *sp = p->producer;
    if (sp == NULL) {
        put_give_up(p, SLUICE_E_MEMORY);
        return;
    }
    if (sp->users++ == 0) {
        sp->share = call_pool_take(p->call, &all->k->busy_producers);
    }
    sp->used_ms = env_now_ms(p->call->k->env);
    atomic_pool_take(&all->k->lane->node->memory->aws_puts, p->call->tenant, p->bytes);
    p->waits_since_ms = sp->used_ms;
    if (!TAILQ_EMPTY(&sp->waiting) || !put_feed(p, sp->producer)) {
        p->waiting = true;
        TAILQ_INSERT_TAIL(&sp->waiting, p, others_waiting);
    }
}

void put_producer_leave(struct put_call *p)
{
    struct stream_producer *sp = p->producer;
    if (sp != NULL) {
        put_producer_unwait(p);
        p->producer = NULL;
        if (--sp->users == 0) {
            fair_pool_release(&sp->k->busy_producers, sp->share, 1);
        }
        sp->used_ms = env_now_ms(sp->k->env);
        atomic_pool_release(&sp->k->lane->node->memory->aws_puts, p->call->tenant, p->bytes);
    }
}
