/* registers.c: several clients concurrently update an application's versioned items. Each item is a
 * register whose value is the list of its updates.
 *
 * A client reads a register, appends a unique number, and writes it back if the version is
 * unchanged. Every list that is read or acknowledged must therefore be a prefix of all later ones,
 * and a read must include everything acknowledged before it began. */
#include "tests/sim/world.h"

#include "client/sluice.h"
#include "proto/base.h"

#include <stdio.h>
#include <stdlib.h>

enum {
    /* LOST and STALE are anomaly numbers (jepsen/README.md) */
    CLIENTS = 5,
    REGISTERS = 3,
    UPDATES_MAX = 16384,
    REST_MS = 40,
    LOST = 2,
    STALE = 12
};

struct update_list {
    uint32_t n, at[UPDATES_MAX];
};
struct register_writer {
    struct registers *all;
    struct env_timer timer;
    unsigned key;
    uint32_t acknowledged_before; /* number of updates acknowledged before the read began */
    struct update_list list;
};
struct registers {
    struct world *world;
    struct env *env;
    struct sluice_client *client;
    struct register_writer writers[CLIENTS];
    struct update_list longest[REGISTERS];
    uint32_t acknowledged[REGISTERS], last;
    uint64_t written_at[REGISTERS]; /* time of each register's last acknowledged write, in ns */
    bool stream_exists;
};

static void schedule_turn(struct register_writer *x)
{
    env_timer_start_ms(&x->timer, REST_MS + env_random_below(x->all->env, REST_MS));
}

static ProtobufCBinaryData name_of(const struct register_writer *x)
{
    static const char names[REGISTERS][2] = {"a", "b", "c"};
    return (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)(uintptr_t)names[x->key]};
}

static void check_list_prefix(struct register_writer *x, const char *how)
{
    struct update_list *longest = &x->all->longest[x->key];
    uint32_t both = (uint32_t)min_u64(x->list.n, longest->n);
    if (memcmp(x->list.at, longest->at, both * sizeof x->list.at[0]) != 0) {
        world_fail(x->all->world, LOST,
                   "register %u of the application, %s with %u updates, has not the same as before",
                   x->key, how, x->list.n);
    }
    if (x->list.n > longest->n) {
        *longest = x->list;
    }
}

static int send_items(struct register_writer *x, const Sluice__Items *m, sluice_call_cb cb)
{
    return sluice_call(x->all->client, FRAME_ITEMS, &m->base,
                       &(struct sluice_call_options){
                           .stream = "@app", .timeout_ms = 5000, .once = m->n_writes > 0},
                       cb, x);
}

static void written(const struct sluice_result *r, void *user)
{
    struct register_writer *x = user;
    struct registers *a = x->all;
    if (r->code == 0 && !((const Sluice__ItemsReply *)r->reply)->conflict) {
        check_list_prefix(x, "written");
        a->acknowledged[x->key] = (uint32_t)max_u64(a->acknowledged[x->key], x->list.n);
        a->written_at[x->key] = sim_now_ns(a->world->sim);
    }
    x->key = (x->key + 1) % REGISTERS;
    schedule_turn(x);
}

static void was_read(const struct sluice_result *r, void *user)
{
    struct register_writer *x = user;
    if (r->code != 0) {
        schedule_turn(x);
        return;
    }
    const Sluice__Item *it = ((const Sluice__ItemsReply *)r->reply)->items[0];
    x->list.n = (uint32_t)(it->value.len / sizeof x->list.at[0]);
    sluice_assert(x->list.n < UPDATES_MAX);
    if (x->list.n > 0) {
        memcpy(x->list.at, it->value.data, it->value.len);
    }
    if (x->list.n < x->acknowledged_before) {
        world_fail(x->all->world, STALE,
                   "register %u of the application was read with %u updates, after %u had been "
                   "acknowledged",
                   x->key, x->list.n, x->acknowledged_before);
    }
    check_list_prefix(x, "read");
    x->list.at[x->list.n++] = ++x->all->last;
    Sluice__Items__Write one = SLUICE__ITEMS__WRITE__INIT, *list = &one;
    one.key = name_of(x);
    one.value = (ProtobufCBinaryData){.len = x->list.n * sizeof x->list.at[0],
                                      .data = (uint8_t *)x->list.at};
    one.expected = it->version;
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.writes = &list;
    m.n_writes = 1;
    sluice_assert(send_items(x, &m, written) == 0);
}

static void created(const struct sluice_result *r, void *user)
{
    struct register_writer *x = user;
    x->all->stream_exists = x->all->stream_exists || r->code == 0 || r->code == SLUICE_E_EXISTS;
    schedule_turn(x);
}

static void start_turn(struct env_timer *t)
{
    struct register_writer *x = container_of(t, struct register_writer, timer);
    if (!x->all->stream_exists) {
        Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
        m.name = (char *)(uintptr_t) "@app";
        m.shards = 1;
        m.replicas = 3; /* explicit, so that creation is refused while too many nodes drain */
        sluice_assert(sluice_call(x->all->client, FRAME_STREAM_CREATE, &m.base, NULL, created, x) ==
                      0);
        return;
    }
    ProtobufCBinaryData key = name_of(x);
    Sluice__Items m = SLUICE__ITEMS__INIT;
    m.get = &key;
    m.n_get = 1;
    m.fresh = true;
    x->acknowledged_before = x->all->acknowledged[x->key];
    sluice_assert(send_items(x, &m, was_read) == 0);
}

static void registers_main(struct env *env, void *arg)
{
    struct registers *a = arg;
    struct sluice_client_options o = {.endpoints = a->world->endpoints, .agent = "sim"};
    a->env = env;
    sluice_assert(sluice_client_open(env, &o, &a->client) == 0);
    for (unsigned i = 0; i < CLIENTS; i++) {
        a->writers[i].all = a;
        a->writers[i].key = i % REGISTERS;
        sluice_assert(env_timer_init(env, &a->writers[i].timer, start_turn) == 0);
        schedule_turn(&a->writers[i]);
    }
}

struct registers *registers_start(struct world *w)
{
    struct registers *a = xcalloc(1, sizeof *a);
    a->world = w;
    sim_client_start(sim_host_add(w->sim, "registers"), registers_main, a);
    return a;
}

bool registers_served(const struct registers *a)
{
    for (unsigned i = 0; i < REGISTERS; i++) {
        if (a->written_at[i] <= a->world->healed_at) {
            return false;
        }
    }
    return true;
}
