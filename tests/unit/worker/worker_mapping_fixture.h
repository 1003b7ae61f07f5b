/* worker_mapping_fixture.h: a fake function, clock and cluster for one shard of a mapping. */
#ifndef WORKER_MAPPING_FIXTURE_H
#define WORKER_MAPPING_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/lib/aggregate.h"
#include "client/worker/functions/mapping_impl.h"
#include "proto/crc32c.h"

enum { START_MS = 1000000 };

struct mapping_fixture {
    struct mapping mapping;
    struct worker_memory budget;
    struct memory memory;
    struct mapping_ops world;
    struct mapping_shard *s;
    uint64_t ms, next; /* current time in ms, and the offset of the next record to feed */
    struct mapping_call calls[MAPPING_GROUPS_MAX];
    bool calling[MAPPING_GROUPS_MAX];
    unsigned n_calls, messages;
    char message[2000];
    struct mapping_dead_letters letters;
    struct sluice_consumer_position saved;
    uint8_t note[4096];
    size_t note_len;
    char log[8192];
};

static inline void record_call(void *user, const struct mapping_call *c)
{
    struct mapping_fixture *g = user;
    g->calls[c->lane] = *c;
    g->calling[c->lane] = true;
    g->n_calls++;
}
static inline void fail_batch(void *user, uint32_t lane, const char *message)
{
    struct mapping_fixture *g = user;
    (void)lane;
    g->messages++;
    snprintf(g->message, sizeof g->message, "%s", message);
}
static inline void record_dead_letters(void *user, const struct mapping_dead_letters *letters)
{
    ((struct mapping_fixture *)user)->letters = *letters;
}
static inline void record_save(void *user, const struct mapping_save *m)
{
    struct mapping_fixture *g = user;
    g->saved = m->checkpoint != NULL ? *m->checkpoint : g->saved;
    memcpy(g->note, m->note, m->note_len);
    g->note_len = m->note_len;
}
static inline uint64_t now_ms(void *user)
{
    return ((struct mapping_fixture *)user)->ms;
}
static inline uint64_t retention_ms(void *user)
{
    (void)user;
    return 3600000;
}
static inline uint64_t random_number(void *user)
{
    (void)user;
    return 0;
}
static inline void log_line(void *user, const char *line)
{
    struct mapping_fixture *g = user;
    size_t n = strlen(g->log);
    snprintf(g->log + n, sizeof g->log - n, "%s\n", line);
}

static inline void open_shard(struct mapping_fixture *g)
{
    g->s =
        mapping_shard_open(&g->mapping, &g->world, 0,
                           &(struct mapping_saved_state){
                               .checkpoint = g->saved, .note = g->note, .note_len = g->note_len});
    mapping_shard_set_created(g->s, 1600000000);
    g->next = g->saved.offset;
}

static inline struct mapping_fixture *fixture_open(struct mapping m)
{
    struct mapping_fixture *g = xcalloc(1, sizeof *g);
    g->ms = START_MS;
    g->memory.all = &g->budget;
    g->budget.pool.limit = 1 << 20;
    m.source =
        (struct event_source){.account = "1", .region = "r", .stream = "orders", .function = "f"};
    m.lanes = m.lanes != 0 ? m.lanes : 1;
    m.batch_records = m.batch_records != 0 ? m.batch_records : 10;
    m.memory = &g->memory;
    g->mapping = m;
    g->world = (struct mapping_ops){
        record_call,  record_dead_letters, fail_batch, record_save, now_ms, now_ms,
        retention_ms, random_number,       log_line,   g,           NULL};
    open_shard(g);
    return g;
}

static inline void fixture_close(struct mapping_fixture *g)
{
    mapping_shard_close(g->s);
    assert_int_equal(atomic_load(&g->budget.pool.used), 0);
    free(g);
}

/* Offers n records with this key to the mapping. Returns the number that it accepted. */
static inline size_t feed_records(struct mapping_fixture *g, const char *key, size_t n)
{
    struct sluice_consumer_record v[100];
    for (size_t i = 0; i < n; i++) {
        v[i] = (struct sluice_consumer_record){.key = key,
                                               .key_len = strlen(key),
                                               .data = "data",
                                               .data_len = 4,
                                               .offset = g->next + i,
                                               .time_ms = g->ms,
                                               .subs = 1};
    }
    size_t taken = mapping_shard_accept(g->s, &(struct sluice_consumer_records){.n = n, .v = v}, 0);
    g->next += taken;
    return taken;
}

/* Runs everything that is due at the current time, and completes any saves. */
static inline void run_steps(struct mapping_fixture *g)
{
    for (int i = 0; i < 5; i++) {
        mapping_shard_step(g->s);
        if (g->s->saving) {
            mapping_shard_saved(g->s, 0);
        }
    }
}

static inline void complete_call(struct mapping_fixture *g, uint32_t lane,
                                 enum function_outcome outcome, const char *payload)
{
    assert_true(g->calling[lane]);
    g->calling[lane] = false;
    mapping_shard_called(
        g->s, lane,
        &(struct mapping_call_result){
            .outcome = outcome, .payload = payload, .len = strlen(payload), .err = "why"});
    run_steps(g);
}

static inline void advance_clock(struct mapping_fixture *g, uint64_t ms)
{
    g->ms += ms;
    run_steps(g);
}

/* Advances the clock by a second, and asserts that all records are processed and checkpointed. */
static inline void assert_done(struct mapping_fixture *g)
{
    advance_clock(g, 1000);
    assert_true(mapping_shard_done(g->s));
}

/* Returns a key that hashes to the given key group, out of two. */
static inline const char *key_of(uint32_t lane)
{
    static const char *const keys[] = {"a", "b", "c", "d", "e", "f"};
    size_t i = 0;
    while (crc32c(0, keys[i], 1) % 2 != lane) {
        i++;
    }
    return keys[i];
}

static inline Sluice__JobState get_state(struct mapping_fixture *g)
{
    Sluice__JobState state;
    mapping_shard_get_state(g->s, &state);
    return state;
}

static inline void restart_shard(struct mapping_fixture *g)
{
    mapping_shard_close(g->s);
    memset(g->calling, 0, sizeof g->calling);
    open_shard(g);
}

#endif
