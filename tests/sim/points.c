/* points.c: worlds in which nodes die exactly at the places of storage/env_points.h.
 *
 * A seed stands for a cell: a place, a way to die (kill, power cut), and who dies: one node at a time, or whoever comes there. Which passage it is is drawn. So that
 * every place is passed, the cluster has much to do: shards split and merge, replicas move, leaders are cut off or asked to hand over, and a second stream ("errand") lives through what is rare: it is split, gets other
 * settings, and is deleted; or it stays and expires, because all wall clocks go ahead by more than its retention now and then. The stream that is judged keeps its records for a year.
 * points_keys.c does what is rare with keys. */
#include "tests/sim/points.h"

#include "client/sluice.h"
#include "proto/base.h"
#include "server/node/node_impl.h"
#include "storage/journal/pack/pack_writer.h"

#include <stdlib.h>

#define MS 1000000ull
enum { DEATHS_MAX = 6, ERRANDS = 7, AHEAD_MS = 25 * 3600 * 1000, AHEAD_EVERY_S = 4, OLD_SECONDS = 30 };

struct points {
    struct world *world;
    struct points_cell cell;
    uint64_t countdown;  /* passages until the next death */
    unsigned deaths;
    struct env *env;     /* of the errands' client */
    struct sluice_client *client;
    struct sluice_producer *producer;
    struct env_timer timer;
    struct points_keys *keys;
    unsigned errand;
    bool waiting;
    bool old;            /* the place is one that only records come to that are a day old */
};

struct points_cell points_cell(uint64_t seed)
{
    uint64_t k = (seed - 1) % POINTS_CELLS;
    return (struct points_cell){.point = (enum env_point)(k % POINTS), .how = k / POINTS % 2 == 0 ? SIM_CRASH_KILL : SIM_CRASH_POWER, .everybody = k / POINTS / 2 == 1};
}

void points_cell_text(uint64_t seed, char out[128])
{
    struct points_cell c = points_cell(seed);
    snprintf(out, 128, " (%s at %s, %s)", c.how == SIM_CRASH_KILL ? "killed" : "without power", env_point_name(c.point), c.everybody ? "whoever comes there" : "one at a time");
}

/* ---- deaths ---- */

/* The first time soon, later anywhere among the passages that a busy place has. */
static uint64_t draw_passage(struct points *p) { return 1 + sim_random(p->world->sim) % (1ull << sim_random(p->world->sim) % (p->deaths == 0 ? 2 : 9)); }

static bool others_are_up(const struct world *w)
{
    unsigned up = 0;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        up += w->nodes[i].up;
    }
    return up == w->n_nodes;
}

static void passed(struct env_watch *watch, struct env *env, enum env_point at)
{
    (void)env;
    struct world_node *n = container_of(watch, struct world_node, watch);
    struct world *w = n->world;
    struct points *p = w->points;
    if (!n->up) {
        return; /* it is dead, though the turn goes on: nothing that it does there reaches anything */
    }
    w->result->passages += at == p->cell.point;
    if (at != p->cell.point || w->healing || p->deaths == DEATHS_MAX || (!p->cell.everybody && !others_are_up(w)) || --p->countdown > 0) {
        return;
    }
    p->deaths++;
    w->result->deaths++;
    p->countdown = draw_passage(p);
    world_start_node_at(n, sim_now_ns(w->sim) + (50 + sim_random(w->sim) % 400) * MS);
    world_crash_node(w, n, p->cell.how);
}

void points_watch(struct world_node *n, struct env *env)
{
    n->watch.passed = passed;
    env->watch = &n->watch;
}

/* ---- errands ---- */

static void answered(const struct sluice_result *r, void *user)
{
    struct points *p = user;
    p->waiting = false;
    /* Whatever came of it: what cannot be done now is asked for again in the next round. */
    p->errand += r->code == 0 || r->code == SLUICE_E_NOT_FOUND || r->code == SLUICE_E_EXISTS || r->code == SLUICE_E_INVALID;
}

static void put_done(const struct sluice_put_result *r, void *user)
{
    (void)r;
    (void)user;
}

static void put_some(struct points *p)
{
    struct sluice_producer_options o = {.delivery_timeout_ms = 5000};
    if (p->producer == NULL && sluice_producer_open(p->client, "errand", &o, &p->producer) != 0) {
        p->producer = NULL;
        return;
    }
    for (unsigned i = 0; i < 20; i++) {
        char key[8];
        struct sluice_record r = {.key = key, .key_len = (size_t)snprintf(key, sizeof key, "e%u", i), .data = "errand", .data_len = 6};
        sluice_producer_put(p->producer, &r, put_done, NULL);
    }
}

static void call(struct points *p, enum frame_kind kind, const ProtobufCMessage *m)
{
    struct sluice_call_options o = {.timeout_ms = 3000};
    p->waiting = sluice_call(p->client, kind, m, &o, answered, p) == 0;
}

static void transferred(const struct sluice_result *r, void *user)
{
    (void)r; /* done, or not: the next one comes soon */
    (void)user;
}

/* Leaders hand over by themselves when a node is drained or stops, which is seldom. */
static void move_some_leader(struct points *p)
{
    const struct map_stream *s = world_stream(p->world);
    if (s == NULL || s->n_open == 0) {
        return;
    }
    Sluice__Transfer m = SLUICE__TRANSFER__INIT;
    m.stream_id = (ProtobufCBinaryData){.len = sizeof s->id, .data = (uint8_t *)(uintptr_t)s->id};
    m.shard = s->open[env_random_below(p->env, s->n_open)]->shard;
    struct sluice_call_options o = {.timeout_ms = 1000};
    sluice_call(p->client, FRAME_TRANSFER, &m.base, &o, transferred, NULL);
}

static void next_errand(struct env_timer *t)
{
    struct points *p = container_of(t, struct points, timer);
    env_timer_start_ms(t, 100 + env_random_below(p->env, 200));
    if (!p->world->healing && env_random_below(p->env, 3) == 0) {
        move_some_leader(p);
    }
    if (!p->world->healing) {
        points_keys_step(p->keys);
    }
    if (p->waiting || p->world->healing) {
        return;
    }
    switch (p->errand % ERRANDS) {
    case 0:
        p->waiting = sluice_stream_create(p->client, "errand", 2, 24, 0, answered, p) == 0;
        break;
    case 1:
    case 3:
        put_some(p);
        p->errand++;
        break;
    case 2: {
        Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
        m.force = true; /* the stream may be compacted */
        m.name = (char *)"errand";
        m.kind = SLUICE__STREAM_RESHARD__KIND__COUNT;
        m.target = 3;
        call(p, FRAME_STREAM_RESHARD, &m.base);
        break;
    }
    case 4: {
        Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
        m.name = (char *)"errand";
        m.limits = p->errand / ERRANDS % 2 == 0 ? SLUICE__STREAM_UPDATE__LIMITS__OFF : SLUICE__STREAM_UPDATE__LIMITS__KINESIS;
        call(p, FRAME_STREAM_UPDATE, &m.base);
        break;
    }
    case 5: /* where its records are to expire, it stays for good */
        if (!p->old) {
            Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
            m.name = (char *)"errand";
            m.retention_hours = 25 + p->errand;
            call(p, FRAME_STREAM_UPDATE, &m.base);
        }
        break;
    default:
        if (p->producer != NULL) {
            sluice_producer_close(p->producer);
            p->producer = NULL;
        }
        p->waiting = sluice_stream_delete(p->client, "errand", answered, p) == 0;
        break;
    }
}

static void errands_main(struct env *env, void *arg)
{
    struct points *p = arg;
    p->env = env;
    struct sluice_client_options o = {.endpoints = p->world->endpoints, .agent = "errands"};
    sluice_assert(sluice_client_open(env, &o, &p->client) == 0 && env_timer_init(env, &p->timer, next_errand) == 0);
    p->keys = points_keys_open(env, p->client);
    env_timer_start_ms(&p->timer, 1);
}

/* Every clock at once: the nodes agree on it, so what was written before expires. */
static void clocks_ahead(void *arg)
{
    struct world *w = arg;
    if (w->healing) {
        return;
    }
    w->ahead_ms += AHEAD_MS;
    sim_at(w->sim, sim_now_ns(w->sim) + AHEAD_EVERY_S * 1000 * MS, clocks_ahead, w);
    for (unsigned i = 0; i < w->n_nodes; i++) {
        sim_host_set_clock(w->nodes[i].host, w->ahead_ms, 0);
    }
}

void points_begin(struct world *w)
{
    struct points *p = xcalloc(1, sizeof *p);
    p->world = w;
    p->cell = points_cell(w->options.seed);
    enum env_point at = p->cell.point;
    p->old = at == POINT_TRIM_BEGIN || at == POINT_TRIM_DURABLE || at == POINT_SHARD_TRIM || at == POINT_SHARD_TRIMMED || at == POINT_RESHARD_GONE || at == POINT_RESHARD_VANISHED;
    w->points = p;
    p->countdown = draw_passage(p);
}

/* Holes are made only where room is short: nearly all of the simulated disk's TiB is kept in reserve. */
void points_settings(const struct world *w, struct settings *s)
{
    enum env_point at = w->points->cell.point;
    if (at == POINT_HOLES_NOTED || at == POINT_HOLES_PUNCHED) {
        s->disk_reserve = 600ull << 30;
        s->test_disable_journal |= JOURNAL_TEST_URGENT_CARRY;
    }
    if (at == POINT_PACK_WRITTEN || at == POINT_PACK_RENAMED) {
        s->test_disable_journal |= JOURNAL_TEST_PACK_DELAY;
    }
}

uint64_t points_run(struct world *w, uint64_t seconds)
{
    sim_client_start(sim_host_add(w->sim, "errands"), errands_main, w->points);
    sim_at(w->sim, sim_now_ns(w->sim) + AHEAD_EVERY_S * 1000 * MS, clocks_ahead, w);
    return w->points->old ? OLD_SECONDS : seconds;
}
