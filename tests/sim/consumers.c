/* consumers.c: an application whose workers share the shards of the simulated stream, through the
 * consumer library.
 *
 * Workers die, pause and recover while faults hit the nodes. Checks that a shard is processed by
 * one worker at a time and without gaps, that a child follows its parents, and that every record is
 * processed in the end. */
#include "tests/sim/workers.h"

#include "client/consumer/consumer.h"
#include "proto/base.h"
#include "server/state/cluster_map.h"

enum { SHARDS_MAX = 1024, FAULT = 9 };

struct worker {
    struct consumers *all;
    struct sluice_client *client;
    struct sluice_consumer *consumer;
};
struct consumers {
    struct world *world;
    struct worker workers[WORKERS];
    const struct worker *holder[SHARDS_MAX]; /* worker that last initialized each shard */
    uint64_t next[SHARDS_MAX];               /* next offset that each shard's holder must receive */
    uint64_t done[SHARDS_MAX];               /* per shard, all offsets below this were processed */
    bool ended[SHARDS_MAX];
};

/* ---- consumer callbacks ---- */

static void check_parents(const struct consumers *a, uint32_t shard)
{
    const struct map_stream *s = world_stream(a->world);
    const struct map_shard *m = s != NULL ? cluster_map_shard(s, shard) : NULL;
    for (unsigned i = 0; m != NULL && i < m->n_parents; i++) {
        if (m->parents[i] < SHARDS_MAX && !a->ended[m->parents[i]]) {
            world_fail(a->world, FAULT,
                       "the application got shard %u before the end of its parent %u", shard,
                       m->parents[i]);
        }
    }
}

static int initialize(struct sluice_consumer_shard *s, const struct sluice_consumer_position *from)
{
    struct worker *me = s->user;
    struct consumers *a = me->all;
    sluice_assert(s->shard < SHARDS_MAX);
    a->holder[s->shard] = me;
    a->next[s->shard] = from != NULL ? from->offset : 0;
    if (a->next[s->shard] > a->done[s->shard]) {
        world_fail(a->world, FAULT,
                   "shard %u goes on at offset %llu, and only what is below %llu was processed",
                   s->shard, (unsigned long long)a->next[s->shard],
                   (unsigned long long)a->done[s->shard]);
    }
    check_parents(a, s->shard);
    return 0;
}

static int process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct worker *me = s->user;
    struct consumers *a = me->all;
    if (a->holder[s->shard] != me) {
        world_fail(a->world, FAULT, "two workers process shard %u", s->shard);
    }
    for (size_t i = 0; i < r->n; i++) {
        if (r->v[i].offset != a->next[s->shard]++) {
            world_fail(a->world, FAULT, "the application got record %llu of shard %u out of turn",
                       (unsigned long long)r->v[i].offset, s->shard);
        }
    }
    a->done[s->shard] = max_u64(a->done[s->shard], a->next[s->shard]);
    return 0;
}

static int shard_ended(struct sluice_consumer_shard *s)
{
    ((struct worker *)s->user)->all->ended[s->shard] = true;
    return 0;
}

static void ended(struct sluice_consumer *c, int code, const char *message, void *user)
{
    (void)c;
    struct worker *me = user;
    world_fail(me->all->world, FAULT, "a worker ended: %s: %s", sluice_error_text(code), message);
}

static void worker_main(struct env *env, void *arg)
{
    struct worker *me = arg;
    const struct sluice_client_options co = {.endpoints = me->all->world->endpoints,
                                             .agent = "sim"};
    const struct sluice_consumer_options o = {.application = "app",
                                              .streams = "s",
                                              .initialize = initialize,
                                              .process_records = process,
                                              .shard_ended = shard_ended,
                                              .ended = ended,
                                              .user = me};
    sluice_assert(sluice_client_open(env, &co, &me->client) == 0);
    sluice_assert(sluice_consumer_open(me->client, &o, &me->consumer) == 0);
}

static void start(void *arg)
{
    struct consumers *a = arg;
    void *args[WORKERS];
    for (unsigned i = 0; i < WORKERS; i++) {
        a->workers[i].all = a;
        args[i] = &a->workers[i];
    }
    workers_start(a->world, worker_main, args, false);
}

struct consumers *consumers_start(struct world *w)
{
    struct consumers *a = xcalloc(1, sizeof *a);
    a->world = w;
    workers_await_level(w, start, a);
    return a;
}

uint64_t consumers_got(const struct consumers *a, uint32_t shard)
{
    return shard < SHARDS_MAX ? a->done[shard] : UINT64_MAX;
}
