/* loads.c: the load that an on-demand stream must scale to while nodes fail. Every few seconds the
 * load rises, falls or moves to other keys. Occasionally the stream is switched to provisioned mode
 * for a while and resharded manually.
 *
 * The time-scale setting makes 30 days pass in 26 s. Shards are therefore merged within one seed,
 * and an idle stream soon shrinks to its minimum, which the world waits for at the end. */
#include "tests/sim/loads.h"

#include <stdlib.h>

#include "proto/base.h"
#include "server/state/cluster_map.h"
#include "server/state/scaling/scaling_plan.h"

#define SECOND 1000000000ull

enum {
    /* large, so that few records make a high load; they compress well on disk */
    RECORD_BYTES = 20000,
    IDLE_PER_S = 40, /* small records per second while idle */
    LOAD_S_MAX = 24, /* maximum duration of one load, in seconds */
    MODE_S = 20,     /* average time in on-demand mode, in seconds */
    RETENTION_HOURS = 8760,
    CALL_MS = 3000
};

struct loads {
    struct world *world;
    struct env *env;
    struct sluice_client *client;
    struct env_timer load_timer, mode_timer;
    uint64_t keys[LOADS_KEYS]; /* key numbers, sorted by hash */
    unsigned first, n;         /* range of `keys` that is currently written */
    unsigned per_s;
    bool idle;
};

/* ---- the load ---- */

struct hashed_key {
    struct hash128 hash;
    uint64_t number;
};

static int by_hash(const void *a, const void *b)
{
    const struct hashed_key *x = a;
    const struct hashed_key *y = b;
    return hash_compare(&x->hash, &y->hash);
}

static void sort_keys(struct loads *l)
{
    struct hashed_key *keys = xcalloc(LOADS_KEYS, sizeof *keys);
    for (unsigned i = 0; i < LOADS_KEYS; i++) {
        keys[i].number = i + 1;
        workload_key_hash(keys[i].number, &keys[i].hash);
    }
    qsort(keys, LOADS_KEYS, sizeof *keys, by_hash);
    for (unsigned i = 0; i < LOADS_KEYS; i++) {
        l->keys[i] = keys[i].number;
    }
    free(keys);
}

static void next_load(struct env_timer *t)
{
    struct loads *l = container_of(t, struct loads, load_timer);
    /* 400 is the capacity of eight shards */
    static const unsigned per_s[] = {10, 10, 50, 100, 200, 400};
    static const unsigned keys[] = {LOADS_KEYS, LOADS_KEYS, LOADS_KEYS / 4, LOADS_KEYS / 20, 1};
    if (l->idle) {
        return;
    }
    l->per_s = per_s[env_random_below(l->env, ARRAY_LEN(per_s))];
    l->n = keys[env_random_below(l->env, ARRAY_LEN(keys))];
    l->first = (unsigned)env_random_below(l->env, LOADS_KEYS);
    env_timer_start_ms(t, 1000 + env_random_below(l->env, 1000 * LOAD_S_MAX));
}

uint64_t loads_key(struct loads *l)
{
    return l->keys[(l->first + env_random_below(l->env, l->n)) % LOADS_KEYS];
}

unsigned loads_per_s(const struct loads *l)
{
    return l->per_s;
}

size_t loads_record_bytes(const struct loads *l)
{
    return l->idle ? 100 : RECORD_BYTES;
}

/* ---- the stream ---- */

void loads_create(struct world *w, struct sluice_client *client, sluice_call_cb cb, void *user)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)"s";
    m.shards = w->n_shards;
    m.retention_hours = RETENTION_HOURS;
    m.on_demand = true;
    sluice_call(client, FRAME_STREAM_CREATE, &m.base, NULL, cb, user);
}

static void mode_update_done(const struct sluice_result *r, void *user)
{
    (void)r; /* next_mode() reads the outcome from the map */
    (void)user;
}

static void next_mode(struct env_timer *t)
{
    struct loads *l = container_of(t, struct loads, mode_timer);
    const struct map_stream *s = world_stream(l->world);
    bool on_demand = s == NULL || s->on_demand;
    if (!on_demand || !l->idle) {
        Sluice__StreamUpdate m = SLUICE__STREAM_UPDATE__INIT;
        m.name = (char *)"s";
        m.mode = on_demand ? SLUICE__STREAM_UPDATE__MODE__PROVISIONED
                           : SLUICE__STREAM_UPDATE__MODE__ON_DEMAND;
        struct sluice_call_options o = {.timeout_ms = CALL_MS};
        sluice_call(l->client, FRAME_STREAM_UPDATE, &m.base, &o, mode_update_done, l);
    }
    uint64_t seconds = l->idle || on_demand ? CALL_MS / 1000 + 1 : MODE_S;
    env_timer_start_ms(t, 1000 * seconds / 2 + env_random_below(l->env, 1000 * seconds));
}

struct loads *loads_begin(struct world *w, struct env *env, struct sluice_client *client)
{
    struct loads *l = xcalloc(1, sizeof *l);
    *l = (struct loads){.world = w, .env = env, .client = client};
    sort_keys(l);
    sluice_assert(env_timer_init(env, &l->load_timer, next_load) == 0);
    sluice_assert(env_timer_init(env, &l->mode_timer, next_mode) == 0);
    next_load(&l->load_timer);
    env_timer_start_ms(&l->mode_timer, 1000 * MODE_S);
    return l;
}

/* ---- the end ---- */

void loads_go_idle(struct loads *l)
{
    l->idle = true;
    l->per_s = IDLE_PER_S;
    l->first = 0;
    l->n = LOADS_KEYS;
}

bool loads_scaled_down(struct world *w)
{
    const struct map_stream *s = world_stream(w);
    return s != NULL && s->on_demand && s->status == STREAM_ACTIVE && s->n_reshards == 0 &&
           s->n_open == SCALING_SHARDS_MIN;
}

void loads_report_not_scaled_down(struct world *w)
{
    const struct map_stream *s = world_stream(w);
    if (s == NULL) {
        world_fail(w, 21, "no node knows the stream after a time without load");
        return;
    }
    world_fail(w, 21,
               "after a time without load the stream is %s, status %d, with %u open shards "
               "instead of %d, and %u splits or merges under way; puts %s an outcome",
               s->on_demand ? "on demand" : "provisioned", (int)s->status, s->n_open,
               SCALING_SHARDS_MIN, s->n_reshards,
               workload_drained(w->workload) ? "have" : "wait for");
}
