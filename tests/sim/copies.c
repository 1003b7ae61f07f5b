/* copies.c: workers derive records from the simulated stream "s" and write them to "copies",
 * through the transform library.
 *
 * Workers and nodes fail, and both streams are split and merged. A reader consumes "copies" from
 * the start, parents before children. It checks that the outputs of each source key are in source
 * order, that none is duplicated, and that none is missing in the end. */
#include "tests/sim/workers.h"

#include "client/transform/transform_impl.h"
#include "proto/base.h"

#include <stdio.h>

enum {
    SHARDS_MAX = 1024,
    KEYS = 1001,     /* the workload's keys, which are numbered from 1 */
    OUTPUTS_MAX = 3, /* maximum outputs per source record */
    OUTPUT_KEYS = 200,
    FAULT = 9,
    OPEN_MAX = 6
};

struct copy_output {
    uint64_t key, value, offset; /* key, value and offset of the source record */
    uint32_t shard, number;
};
struct copier {
    struct copies *all;
    struct sluice_client *client;
    struct sluice_consumer *consumer;
    struct sluice_transform *transform;
};
struct copies {
    struct world *world;
    struct env *env;
    struct sluice_client *client;
    struct sluice_consumer *reader;
    struct env_timer timer;
    struct copier copiers[WORKERS];
    uint64_t next[SHARDS_MAX]; /* per shard of "copies", the next offset to read */
    /* per key and output, the last source shard and offset seen, plus 1 */
    uint64_t last[KEYS][OUTPUTS_MAX];
    uint64_t wanted, found;
};

static unsigned outputs_of(uint64_t value)
{
    return (unsigned)(value % (OUTPUTS_MAX + 1));
}

/* ---- the transforming workers ---- */

static int transform_record(struct sluice_consumer_shard *s, const struct sluice_consumer_record *r)
{
    char text[32] = "";
    struct copy_output o = {.offset = r->offset, .shard = s->shard};
    memcpy(text, r->key, min_u64(r->key_len, sizeof text - 1));
    sluice_assert(sscanf(text, "k%llu", (unsigned long long *)&o.key) == 1 && o.key < KEYS);
    memcpy(&o.value, r->data, sizeof o.value);
    for (o.number = 0; o.number < outputs_of(o.value); o.number++) {
        char name[32];
        int n = snprintf(name, sizeof name, "c%llu",
                         (unsigned long long)((o.key * 7 + o.number) % OUTPUT_KEYS));
        int code = sluice_transform_put(
            s, &(struct sluice_record){
                   .key = name, .key_len = (size_t)n, .data = &o, .data_len = sizeof o});
        if (code != 0) {
            return code;
        }
    }
    return 0;
}

static void copier_ended(struct sluice_consumer *c, int code, const char *message, void *user)
{
    (void)c;
    struct copier *me = user;
    world_fail(me->all->world, FAULT, "a worker ended: %s: %s", sluice_error_text(code), message);
}

static void copier_main(struct env *env, void *arg)
{
    struct copier *me = arg;
    const struct sluice_client_options co = {.endpoints = me->all->world->endpoints,
                                             .agent = "sim"};
    const struct sluice_transform_options o = {
        .consumer = {.application = "copier", .streams = "s", .ended = copier_ended, .user = me},
        .target = "copies",
        .process = transform_record};
    sluice_assert(sluice_client_open(env, &co, &me->client) == 0);
    sluice_assert(transform_open(me->client, &o, &me->transform, &me->consumer) == 0);
}

/* ---- the reader that checks the copies ---- */

static void check_output(struct copies *a, uint32_t shard, const struct copy_output *o)
{
    uint64_t *last = &a->last[o->key][o->number];
    /* child shards have higher numbers */
    uint64_t now = ((uint64_t)o->shard << 44) + o->offset + 1;
    if (now <= *last) {
        world_fail(a->world, FAULT,
                   "shard %u of the copies has output %u of record %llu of shard %u %s", shard,
                   o->number, (unsigned long long)o->offset, o->shard,
                   now == *last ? "twice" : "out of turn, or twice");
    }
    *last = now;
    a->found++;
}

/* Checks each new record of "copies". Skips records that are redelivered after the reader
 * reacquires a shard. */
static int read_copies(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct copies *a = s->user;
    sluice_assert(s->shard < SHARDS_MAX);
    for (size_t i = 0; i < r->n; i++) {
        struct copy_output o;
        if (r->v[i].offset < a->next[s->shard]) {
            continue;
        }
        a->next[s->shard] = r->v[i].offset + 1;
        sluice_assert(r->v[i].data_len == sizeof o);
        memcpy(&o, r->v[i].data, sizeof o);
        check_output(a, s->shard, &o);
    }
    return 0;
}

static void reader_ended(struct sluice_consumer *c, int code, const char *message, void *user)
{
    (void)c;
    struct copies *a = user;
    world_fail(a->world, FAULT, "the copies' reader ended: %s: %s", sluice_error_text(code),
               message);
}

/* ---- the target stream ---- */

static void ignore_result(const struct sluice_result *r, void *user)
{
    (void)r; /* success, refusal and a lost request are all acceptable */
    (void)user;
}

static void reshard(struct env_timer *t)
{
    struct copies *a = container_of(t, struct copies, timer);
    if (a->world->healed_at != 0) {
        return;
    }
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.force = true; /* the stream may be compacted */
    m.name = (char *)(uintptr_t) "copies";
    m.kind = SLUICE__STREAM_RESHARD__KIND__COUNT;
    m.target = 1 + (uint32_t)env_random_below(a->env, OPEN_MAX);
    sluice_call(a->client, FRAME_STREAM_RESHARD, &m.base,
                &(struct sluice_call_options){.timeout_ms = 2000}, ignore_result, NULL);
    uint64_t ms = a->world->options.profile->reshard_ms;
    env_timer_start_ms(t, ms / 2 + env_random_below(a->env, ms));
}

static void start_reader(void *arg)
{
    struct copies *a = arg;
    const struct sluice_consumer_options o = {.application = "looks",
                                              .streams = "copies",
                                              .process_records = read_copies,
                                              .ended = reader_ended,
                                              .user = a};
    sluice_assert(sluice_consumer_open(a->client, &o, &a->reader) == 0);
    env_timer_start_ms(&a->timer, a->world->options.profile->reshard_ms);
}

static void start(void *arg)
{
    struct copies *a = arg;
    void *args[WORKERS];
    sim_call(a->env, sim_now_ns(a->world->sim), start_reader, a);
    for (unsigned i = 0; i < WORKERS; i++) {
        a->copiers[i].all = a;
        args[i] = &a->copiers[i];
    }
    workers_start(a->world, copier_main, args, true);
}

static void await_level(void *arg)
{
    workers_await_level(((struct copies *)arg)->world, start, arg);
}

static void create(struct copies *a);

static void created(const struct sluice_result *r, void *user)
{
    struct copies *a = user;
    if (r->code != 0 && r->code != SLUICE_E_EXISTS) {
        create(a);
        return;
    }
    /* run outside any simulated process */
    sim_at(a->world->sim, sim_now_ns(a->world->sim), await_level, a);
}

static void create(struct copies *a)
{
    const struct world_profile *p = a->world->options.profile;
    sluice_assert(sluice_stream_create(a->client, "copies", 2, p->retention_hours, p->replicas,
                                       created, a) == 0);
}

static void reader_main(struct env *env, void *arg)
{
    struct copies *a = arg;
    const struct sluice_client_options co = {.endpoints = a->world->endpoints, .agent = "sim"};
    a->env = env;
    sluice_assert(sluice_client_open(env, &co, &a->client) == 0);
    sluice_assert(env_timer_init(env, &a->timer, reshard) == 0);
    create(a);
}

struct copies *copies_start(struct world *w)
{
    struct copies *a = xcalloc(1, sizeof *a);
    a->world = w;
    sim_client_start(sim_host_add(w->sim, "copies"), reader_main, a);
    return a;
}

void copies_want(struct copies *a, uint64_t value)
{
    a->wanted += outputs_of(value);
}
bool copies_complete(const struct copies *a)
{
    return a->found == a->wanted;
}

void copies_check(const struct copies *a)
{
    if (!copies_complete(a)) {
        world_fail(a->world, FAULT, "of %llu outputs %llu are there", (unsigned long long)a->wanted,
                   (unsigned long long)a->found);
    }
}
