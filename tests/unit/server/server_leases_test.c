/* Tests an application's leases with late and lost messages, workers that die, pause, join and
 * leave, leader changes, and shards that split and expire.
 * In true time a shard never has two holders, a former holder's checkpoint is never accepted,
 * children follow their parents, and every shard is held soon after the last change. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/base.h"
#include "proto/error.h"
#include "server/application/leases.h"
#include "server/state/map/map_streams.h"

enum {
    SHARDS = 60,
    WORKERS = 30,
    CALLS = 400,
    ITEMS = 200,
    STEP_MS = 10,
    SEEDS = 60,
    RECORDS = 100
};

struct model_shard {
    bool exists, closed, expired;
    uint32_t parents[2];
    unsigned n_parents;
    uint64_t end; /* number of records in the shard */
    /* Checker state: highest lease counter in use, last accepted checkpoint, and whether the shard
     * is finished. */
    uint64_t counter, read;
    bool done;
};
struct model_hold {
    uint64_t counter, until, offset;
    bool ended;
};
struct model_worker {
    bool alive;
    /* end of a pause, time of the next sync, and send time of the newest sync that got a reply */
    uint64_t asleep_until, next, last_replied;
    uint64_t run;
    struct model_hold holds[SHARDS];
    /* per shard, the highest lease counter that the worker released or lost */
    uint64_t released[SHARDS];
};
struct lease_message { /* a request or reply in flight */
    bool used, is_reply;
    unsigned worker;
    uint64_t sent, at;
    uint8_t *bytes;
    size_t len;
};
struct model_item {
    uint8_t key[LEASE_KEY_SIZE];
    size_t key_len, len;
    void *value;
    uint64_t version;
};
struct leases_world {
    uint64_t random, now;
    struct model_shard shards[SHARDS];
    unsigned n_shards;
    struct cluster_map *map;
    struct model_worker workers[WORKERS];
    unsigned n_workers;
    struct lease_message calls[CALLS];
    struct model_item items[ITEMS];
    uint64_t version;
    struct leases *leases;
    uint64_t leader_at;  /* time at which the next leader takes over */
    uint64_t faults_end; /* time after which no faults are injected */
    unsigned grants, refused;
};

static const uint8_t stream_id[16] = {7, 7};

static uint64_t random_below(struct leases_world *w, uint64_t n)
{
    assert_true(n > 0);
    w->random = w->random * 6364136223846793005u + 1442695040888963407u;
    return (w->random >> 33) % n;
}

static bool chance(struct leases_world *w, uint64_t one_in)
{
    return w->now < w->faults_end && random_below(w, one_in) == 0;
}

/* ---- shards ---- */

static void new_map(struct leases_world *w)
{
    struct cluster_map *m = cluster_map_new();
    m->version = w->map != NULL ? w->map->version + 1 : 1;
    struct map_stream stream = {0}, *s = &stream;
    memcpy(s->id, stream_id, 16);
    snprintf(s->name, sizeof s->name, "orders");
    snprintf(s->account, sizeof s->account, "1");
    s->shards = xcalloc(SHARDS, sizeof *s->shards);
    for (uint32_t i = 0; i < w->n_shards; i++) {
        const struct model_shard *x = &w->shards[i];
        if (x->exists && !x->expired) {
            struct map_shard *k = &s->shards[s->n_shards++];
            *k = (struct map_shard){.shard = i,
                                    .group = i + 10,
                                    .n_parents = x->n_parents,
                                    .closed = x->closed,
                                    .ended = x->closed,
                                    .ended_ms = 1,
                                    .opened = true};
            memcpy(k->parents, x->parents, sizeof k->parents);
        }
    }
    cluster_map_add(m, s);
    cluster_map_unref(w->map);
    w->map = m;
}

static void split_or_merge(struct leases_world *w)
{
    uint32_t a = (uint32_t)random_below(w, w->n_shards), b = (uint32_t)random_below(w, w->n_shards);
    if (w->n_shards + 2 > SHARDS || w->shards[a].closed || w->shards[b].closed) {
        return;
    }
    unsigned children = a == b || random_below(w, 2) == 0 ? 2 : 1;
    w->shards[a].closed = true;
    w->shards[b].closed |= children == 1;
    for (unsigned i = 0; i < children; i++) {
        w->shards[w->n_shards++] = (struct model_shard){
            .exists = true, .parents = {a, b}, .n_parents = children == 1 ? 2 : 1, .end = RECORDS};
    }
    new_map(w);
}

/* ---- the leader ---- */

static struct model_item *find_or_add_item(struct leases_world *w, const void *key, size_t len)
{
    struct model_item *free_slot = NULL;
    for (unsigned i = 0; i < ITEMS; i++) {
        struct model_item *x = &w->items[i];
        if (x->key_len == len && memcmp(x->key, key, len) == 0) {
            return x;
        }
        free_slot = x->key_len == 0 ? x : free_slot;
    }
    assert_non_null(free_slot);
    memcpy(free_slot->key, key, len);
    free_slot->key_len = len;
    return free_slot;
}

static void become_leader(struct leases_world *w)
{
    w->leases = leases_new("1", w->now);
    for (unsigned i = 0; i < ITEMS; i++) {
        const struct model_item *x = &w->items[i];
        if (x->value != NULL) {
            assert_true(leases_load(w->leases, x->key, x->key_len, x->value, x->len, x->version));
        }
    }
    leases_set_map(w->leases, w->map);
}

static void commit(struct leases_world *w, bool lost)
{
    struct lease_write writes[SHARDS * 2 + 2];
    unsigned n = leases_collect_writes(w->leases, writes, ARRAY_LEN(writes));
    for (unsigned i = 0; i < n; i++) {
        struct model_item *x = find_or_add_item(w, writes[i].key, writes[i].key_len);
        assert_int_equal(x->version, writes[i].expected);
        if (lost) {
            free(writes[i].value);
            x->key_len = x->value != NULL ? x->key_len : 0;
            continue;
        }
        free(x->value);
        x->value = writes[i].value;
        x->len = writes[i].len;
        x->version = x->value != NULL ? ++w->version : 0;
        x->key_len = x->value != NULL ? x->key_len : 0;
        leases_written(w->leases, writes[i].key, writes[i].key_len, x->version);
    }
}

static void lose_leader(struct leases_world *w)
{
    leases_free(w->leases);
    w->leases = NULL;
    w->leader_at = w->now + random_below(w, 2000);
}

static struct lease_message *send_message(struct leases_world *w, unsigned worker, uint64_t sent,
                                          const ProtobufCMessage *m, bool back)
{
    for (unsigned i = 0; i < CALLS; i++) {
        struct lease_message *c = &w->calls[i];
        if (!c->used) {
            *c = (struct lease_message){.used = true,
                                        .is_reply = back,
                                        .worker = worker,
                                        .sent = sent,
                                        .at = w->now + STEP_MS + random_below(w, 30) +
                                              (chance(w, 20) ? random_below(w, 9000) : 0)};
            c->bytes = xmalloc(protobuf_c_message_get_packed_size(m) + 1);
            c->len = protobuf_c_message_pack(m, c->bytes);
            return c;
        }
    }
    fail_msg("too many calls");
    return NULL;
}

static void send_sync_reply(struct leases_world *w, struct lease_message *c,
                            struct lease_worker *who)
{
    Sluice__ApplicationSyncReply r = SLUICE__APPLICATION_SYNC_REPLY__INIT;
    Sluice__Lease granted[SHARDS], *list[SHARDS];
    Sluice__LeaseId ids[SHARDS];
    Sluice__Checkpoint points[SHARDS];
    for (unsigned i = 0; i < w->leases->n; i++) {
        const struct application_lease *l = &w->leases->v[i];
        if (l->worker != who || l->run != w->leases->run) {
            continue;
        }
        size_t k = r.n_leases++;
        sluice__lease__init(&granted[k]);
        sluice__lease_id__init(&ids[k]);
        sluice__checkpoint__init(&points[k]);
        ids[k].shard = l->shard;
        points[k].offset = l->offset;
        granted[k].id = &ids[k];
        granted[k].checkpoint = &points[k];
        granted[k].counter = l->counter;
        granted[k].wanted = l->revoking;
        list[k] = &granted[k];
    }
    r.leases = list;
    r.run = w->leases->run;
    r.lease_ms = w->leases->lease_ms;
    r.sync_ms = leases_sync_ms(w->leases, who, w->now);
    send_message(w, c->worker, c->sent, &r.base, true);
}

static void handle_sync(struct leases_world *w, struct lease_message *c)
{
    Sluice__ApplicationSync *m = sluice__application_sync__unpack(NULL, c->len, c->bytes);
    struct lease_worker *who;
    const char *err;
    assert_int_equal(leases_sync(w->leases, m, w->now, w->now, &who, &err), 0);
    leases_plan(w->leases, w->now);
    w->grants += leases_grant(w->leases, who, SHARDS, w->now);
    sluice__application_sync__free_unpacked(m, NULL);
    bool lost = chance(w, 200); /* the leader fails before it can reply */
    commit(w, lost && random_below(w, 2) == 0);
    if (lost) {
        lose_leader(w);
    } else {
        send_sync_reply(w, c, who);
    }
}

/* ---- workers ---- */

static void check_alone(const struct leases_world *w, uint32_t shard)
{
    unsigned n = 0;
    for (unsigned i = 0; i < w->n_workers; i++) {
        n += w->workers[i].alive && w->workers[i].holds[shard].until > w->now;
    }
    assert_true(n <= 1);
}

static void handle_sync_reply(struct leases_world *w, const struct lease_message *c)
{
    struct model_worker *k = &w->workers[c->worker];
    Sluice__ApplicationSyncReply *r =
        sluice__application_sync_reply__unpack(NULL, c->len, c->bytes);
    if (c->sent <= k->last_replied) { /* a newer reply arrived first */
        sluice__application_sync_reply__free_unpacked(r, NULL);
        return;
    }
    k->last_replied = c->sent;
    k->run = r->run;
    k->next = w->now + r->sync_ms;
    bool has[SHARDS] = {false};
    for (size_t i = 0; i < r->n_leases; i++) {
        const Sluice__Lease *l = r->leases[i];
        struct model_hold *h = &k->holds[l->id->shard];
        if (l->counter <= k->released[l->id->shard]) {
            continue; /* released in the meantime */
        }
        has[l->id->shard] = true;
        if (h->counter != l->counter) {
            *h = (struct model_hold){.counter = l->counter, .offset = l->checkpoint->offset};
        }
        h->until = c->sent + r->lease_ms * 9 / 10;
        check_alone(w, l->id->shard);
        if (l->wanted && random_below(w, 3) == 0) {
            k->released[l->id->shard] = l->counter;
            h->until = 0;
            k->next = w->now;
        }
    }
    for (uint32_t i = 0; i < w->n_shards; i++) {
        if (!has[i] && k->holds[i].until != 0) {
            k->released[i] = k->holds[i].counter;
            k->holds[i].until = 0;
        }
    }
    sluice__application_sync_reply__free_unpacked(r, NULL);
}

static void send_sync(struct leases_world *w, unsigned at)
{
    struct model_worker *k = &w->workers[at];
    Sluice__ApplicationSync m = SLUICE__APPLICATION_SYNC__INIT;
    Sluice__ApplicationSync__Held held[SHARDS], *list[SHARDS];
    Sluice__LeaseId ids[SHARDS];
    char name[16], *streams[] = {(char[]){"orders"}};
    snprintf(name, sizeof name, "w%u", at);
    m.worker = name;
    m.run = k->run;
    m.n_streams = 1;
    m.streams = streams;
    for (uint32_t i = 0; i < w->n_shards; i++) {
        if (k->released[i] != 0) {
            sluice__application_sync__held__init(&held[m.n_held]);
            sluice__lease_id__init(&ids[m.n_held]);
            ids[m.n_held].stream_id = (ProtobufCBinaryData){16, (uint8_t *)(uintptr_t)stream_id};
            ids[m.n_held].shard = i;
            held[m.n_held].id = &ids[m.n_held];
            held[m.n_held].counter = k->released[i];
            held[m.n_held].released = true;
            list[m.n_held] = &held[m.n_held];
            m.n_held++;
        }
    }
    m.held = list;
    k->next = w->now + 500; /* retry time if no reply arrives */
    send_message(w, at, w->now, &m.base, false);
}

static int checkpoint(struct leases_world *w, unsigned at, uint32_t shard)
{
    const struct model_hold *h = &w->workers[at].holds[shard];
    Sluice__ApplicationCheckpoint__One one = SLUICE__APPLICATION_CHECKPOINT__ONE__INIT;
    Sluice__LeaseId id = SLUICE__LEASE_ID__INIT;
    Sluice__Checkpoint c = SLUICE__CHECKPOINT__INIT;
    char name[16];
    snprintf(name, sizeof name, "w%u", at);
    id.stream_id = (ProtobufCBinaryData){16, (uint8_t *)(uintptr_t)stream_id};
    id.shard = shard;
    c.offset = h->offset;
    c.ended = h->ended;
    one.id = &id;
    one.counter = h->counter;
    one.checkpoint = &c;
    int code = leases_checkpoint(w->leases, name, w->workers[at].run, &one, w->now);
    commit(w, false);
    return code;
}

/* Reads one record from each shard that the worker believes it holds, and checks lease counters and
 * parent order. */
static void read_shards(struct leases_world *w, unsigned at)
{
    struct model_worker *k = &w->workers[at];
    for (uint32_t i = 0; i < w->n_shards; i++) {
        struct model_hold *h = &k->holds[i];
        struct model_shard *s = &w->shards[i];
        if (h->until <= w->now || h->ended) {
            continue;
        }
        assert_true(h->counter >= s->counter);
        s->counter = h->counter;
        for (unsigned p = 0; p < s->n_parents; p++) {
            assert_true(w->shards[s->parents[p]].done || w->shards[s->parents[p]].expired);
        }
        h->offset += h->offset < s->end;
        h->ended = s->closed && h->offset == s->end;
    }
}

static void send_checkpoints(struct leases_world *w, unsigned at)
{
    struct model_worker *k = &w->workers[at];
    for (uint32_t i = 0; i < w->n_shards && w->leases != NULL; i++) {
        struct model_hold *h = &k->holds[i];
        struct model_shard *s = &w->shards[i];
        if (h->counter == 0 || s->expired) {
            continue;
        }
        uint64_t newest = leases_find(w->leases, stream_id, i)->counter;
        int code = checkpoint(w, at, i);
        assert_true(h->counter == newest || code == SLUICE_E_SUPERSEDED);
        w->refused += code != 0;
        if (code == 0) {
            assert_true(h->offset >= s->read);
            s->read = h->offset;
            s->done |= h->ended;
        }
    }
}

static void step_worker(struct leases_world *w, unsigned at)
{
    struct model_worker *k = &w->workers[at];
    if (!k->alive || w->now < k->asleep_until) {
        return;
    }
    read_shards(w, at);
    if (random_below(w, 20) == 0) {
        send_checkpoints(w, at);
    }
    if (w->now >= k->next) {
        send_sync(w, at);
    }
    if (chance(w, 3000)) {
        k->asleep_until = w->now + random_below(w, 15000);
    }
    if (chance(w, 3000)) {
        k->alive = false;
    }
}

/* ---- the simulation loop ---- */

static void deliver(struct leases_world *w, struct lease_message *c)
{
    struct model_worker *k = &w->workers[c->worker];
    if (c->is_reply && w->now < k->asleep_until) {
        return; /* the reply waits in the paused worker's socket */
    }
    if (c->is_reply && k->alive) {
        handle_sync_reply(w, c);
    } else if (!c->is_reply && w->leases != NULL) {
        handle_sync(w, c);
    }
    free(c->bytes);
    c->used = false;
}

static void inject_events(struct leases_world *w)
{
    if (w->leases == NULL && w->now >= w->leader_at) {
        become_leader(w);
    }
    if (chance(w, 1000)) {
        split_or_merge(w);
    }
    uint32_t old = (uint32_t)random_below(w, w->n_shards);
    if (w->shards[old].closed && !w->shards[old].expired && chance(w, 300)) {
        w->shards[old].expired = true;
        new_map(w);
    }
    if (w->leases != NULL && w->leases->map != w->map) {
        leases_set_map(w->leases, w->map);
    }
    if (w->leases != NULL && chance(w, 1500)) {
        lose_leader(w);
    }
    if (w->n_workers < WORKERS && chance(w, 400)) {
        w->workers[w->n_workers++] = (struct model_worker){.alive = true};
    }
}

static void run_until(struct leases_world *w, uint64_t until)
{
    while (w->now < until) {
        w->now += STEP_MS;
        inject_events(w);
        for (unsigned i = 0; i < CALLS; i++) {
            if (w->calls[i].used && w->calls[i].at <= w->now) {
                deliver(w, &w->calls[i]);
            }
        }
        for (unsigned i = 0; i < w->n_workers; i++) {
            step_worker(w, i);
        }
    }
}

static void all_are_held_or_done(const struct leases_world *w)
{
    unsigned least = SHARDS, most = 0;
    for (uint32_t i = 0; i < w->n_shards; i++) {
        unsigned holders = 0;
        for (unsigned k = 0; k < w->n_workers; k++) {
            holders += w->workers[k].alive && w->workers[k].holds[i].until > w->now &&
                       !w->workers[k].holds[i].ended;
        }
        if (!w->shards[i].closed) {
            assert_int_equal(holders, 1);
        }
    }
    for (unsigned k = 0; k < w->n_workers; k++) {
        unsigned n = 0;
        for (uint32_t i = 0; i < w->n_shards; i++) {
            n += w->workers[k].holds[i].until > w->now && !w->workers[k].holds[i].ended;
        }
        if (w->workers[k].alive) {
            least = n < least ? n : least;
            most = n > most ? n : most;
        }
    }
    assert_true(most - least <= 1);
}

static void world_close(struct leases_world *w)
{
    leases_free(w->leases);
    cluster_map_unref(w->map);
    for (unsigned i = 0; i < CALLS; i++) {
        free(w->calls[i].used ? w->calls[i].bytes : NULL);
    }
    for (unsigned i = 0; i < ITEMS; i++) {
        free(w->items[i].value);
    }
    free(w);
}

static struct leases_world *world_make(uint64_t seed, unsigned shards, unsigned workers)
{
    struct leases_world *w = xcalloc(1, sizeof *w);
    w->random = seed * 7919;
    w->now = 1000000;
    w->n_shards = shards;
    w->n_workers = workers;
    for (uint32_t i = 0; i < shards; i++) {
        w->shards[i] = (struct model_shard){.exists = true, .end = RECORDS};
    }
    for (unsigned i = 0; i < workers; i++) {
        w->workers[i].alive = true;
    }
    new_map(w);
    return w;
}

static void test_never_two_holders_and_soon_one_for_each_shard(void **state)
{
    (void)state;
    unsigned grants = 0, refused = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct leases_world *w = world_make(seed, 8, 3);
        w->faults_end = w->now + 60000;
        run_until(w, w->faults_end);
        for (unsigned i = 0; i < w->n_workers; i++) {
            w->workers[i].asleep_until = 0;
        }
        w->workers[w->n_workers - 1].alive = true;
        run_until(w,
                  w->faults_end + 25000); /* several generations of shards are read in sequence */
        all_are_held_or_done(w);
        grants += w->grants;
        refused += w->refused;
        world_close(w);
    }
    assert_true(grants > SEEDS * 20);
    assert_true(refused > SEEDS);
}

/* Without other faults, a dead worker's shards are taken over within the promised 10 s. */
static void test_a_dead_workers_shards_go_on_within_10_s(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct leases_world *w = world_make(seed, 8, 3);
        run_until(w, w->now + 20000 + random_below(w, 2000));
        all_are_held_or_done(w);
        w->workers[0].alive = false;
        if (seed % 2 == 0) {
            lose_leader(w);
        }
        run_until(w, w->now + 10000 - STEP_MS);
        for (uint32_t i = 0; i < w->n_shards; i++) {
            assert_true(w->workers[1].holds[i].until > w->now ||
                        w->workers[2].holds[i].until > w->now);
        }
        world_close(w);
    }
}

/* Workers that are unaware of a reset may continue until their leases expire, and no other worker
 * gets their shards before that. */
static void test_a_reset_restarts_all_shards_without_two_holders(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct leases_world *w = world_make(seed, 8, 3);
        run_until(w, w->now + 5000);
        Sluice__Position start = SLUICE__POSITION__INIT;
        const char *err;
        assert_int_equal(leases_reset(w->leases, &start, w->now, &err), 0);
        commit(w, false);
        for (uint32_t i = 0; i < w->n_shards; i++) {
            assert_int_equal(w->shards[i].read, RECORDS);
            w->shards[i].read = 0;
        }
        w->workers[0].asleep_until = w->now + random_below(w, 10000);
        run_until(w, w->now + 30000);
        all_are_held_or_done(w);
        for (uint32_t i = 0; i < w->n_shards; i++) {
            assert_int_equal(w->shards[i].read, RECORDS);
        }
        world_close(w);
    }
}

/* A start time in the future is refused, because it would silently skip all records until then. */
static void test_no_application_begins_at_a_time_to_come(void **state)
{
    (void)state;
    struct leases_world *w = world_make(1, 2, 1);
    run_until(w, w->now + 5000);
    uint64_t run = w->leases->run, wall_ms = 1000000000000;
    const char *err = "";
    Sluice__Position start = SLUICE__POSITION__INIT;
    start.kind = SLUICE__POSITION__KIND__AT_TIME;
    start.time_ms = wall_ms + 86400000;
    assert_int_equal(leases_reset(w->leases, &start, wall_ms, &err), SLUICE_E_INVALID);
    assert_true(strstr(err, "in the future") != NULL && w->leases->run == run);
    start.time_ms = wall_ms + 1000; /* allowed: the client's clock is slightly fast */
    assert_int_equal(leases_reset(w->leases, &start, wall_ms, &err), 0);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_never_two_holders_and_soon_one_for_each_shard),
        cmocka_unit_test(test_a_dead_workers_shards_go_on_within_10_s),
        cmocka_unit_test(test_a_reset_restarts_all_shards_without_two_holders),
        cmocka_unit_test(test_no_application_begins_at_a_time_to_come),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
