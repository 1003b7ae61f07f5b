/* A mapping's shards with a function, a clock and a cluster that a seed plays: workers die at any moment, calls fail, answers name
 * failed records or nonsense, saves are refused, and the shard splits. Each record reaches the function or the place for failures,
 * those of a key in their order; little comes again; windows count each record once. SEEDS=n plays more, SEED=n one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "client/worker/functions/mapping_impl.h"
#include "proto/crc32c.h"
#include "proto/util/err.h"

enum { RECORDS = 600, KEYS = 17, SHARDS = 3, PENDING_MAX = 32, STATES = 4, WINDOWS = 100 };

struct record {
    unsigned key, place; /* number `place` of its key */
    uint64_t time_ms;
    bool poison; /* the function always fails with it */
    bool filtered;
    unsigned done, given_up, counted, failed;
};

/* What began and has not ended. */
struct pending {
    enum { CALL = 1, FAIL, SAVE } what;
    uint32_t lane;
    uint64_t due_ms;
    struct mapping_call call;
    struct sluice_consumer_position checkpoint;
    bool moves;
    uint8_t note[4096];
    size_t note_len;
    char *state;
    uint64_t state_id;
};

struct state {
    uint64_t id;
    char *text;
};

/* A shard of the stream, and what the cluster has saved of it. */
struct shard {
    struct record v[RECORDS];
    size_t n;
    struct sluice_consumer_position saved;
    uint8_t note[4096];
    size_t note_len;
    struct state states[STATES];
    bool over;
};

struct scene {
    uint64_t random, ms;
    struct mapping mapping;
    struct memory memory;
    struct filter *filter;
    struct mapping_world world;
    struct shard shards[SHARDS];
    unsigned at; /* the shard that is processed */
    struct mapping_shard *s;
    size_t given;
    struct pending pending[PENDING_MAX];
    unsigned crashes, saves_failed;
    bool trouble; /* transient ones: not at the end */
    unsigned last[KEYS];
    uint64_t window_sum, windows[WINDOWS]; /* what each counted in its last call */
};

static uint64_t roll(struct scene *g, uint64_t n)
{
    g->random ^= g->random << 13;
    g->random ^= g->random >> 7;
    g->random ^= g->random << 17;
    return (g->random >> 11) % n;
}

static bool happens(struct scene *g, unsigned percent)
{
    return g->trouble && roll(g, 100) < percent;
}

/* ---- the world ----------------------------------------------------------------------------------- */

static struct pending *begin(struct scene *g, int what)
{
    for (unsigned i = 0; i < PENDING_MAX; i++) {
        if (g->pending[i].what == 0) {
            g->pending[i] = (struct pending){.what = what, .due_ms = g->ms + 1 + roll(g, 300)};
            return &g->pending[i];
        }
    }
    fail();
    return NULL;
}

static void call(void *user, const struct mapping_call *c)
{
    struct pending *p = begin(user, CALL);
    p->lane = c->lane;
    p->call = *c;
}

static void fail_batch(void *user, uint32_t lane, const char *message)
{
    assert_non_null(strstr(message, "KinesisBatchInfo"));
    begin(user, FAIL)->lane = lane;
}

static void save(void *user, const struct mapping_save *m)
{
    struct pending *p = begin(user, SAVE);
    p->moves = m->checkpoint != NULL;
    p->checkpoint = p->moves ? *m->checkpoint : p->checkpoint;
    assert_true(m->note_len <= sizeof p->note);
    memcpy(p->note, m->note, m->note_len);
    p->note_len = m->note_len;
    p->state = m->state != NULL ? strndup(m->state, m->state_len) : NULL;
    p->state_id = m->state_id;
}

static uint64_t now_ms(void *user)
{
    return ((struct scene *)user)->ms;
}
static uint64_t wall_ms(void *user)
{
    return 1700000000000 + ((struct scene *)user)->ms;
}
static uint64_t retention_ms(void *user)
{
    (void)user;
    return 0;
}
static uint64_t random_number(void *user)
{
    return roll(user, UINT64_MAX);
}
static void log_line(void *user, const char *line)
{
    (void)user;
    if (getenv("VERBOSE") != NULL) {
        fprintf(stderr, "%s\n", line);
    }
}

/* ---- the function ---------------------------------------------------------------------------------- */

static struct record *record_at(struct scene *g, const struct sluice_consumer_record *r)
{
    return &g->shards[g->at].v[r->offset];
}

/* The first time in the order of its key. */
static void process(struct scene *g, const struct sluice_consumer_record *r)
{
    struct record *one = record_at(g, r);
    assert_false(one->filtered);
    if (one->done++ == 0 && one->given_up == 0) {
        /* What was given up silently may yet be done after its successors, if the worker dies then. */
        assert_true(one->place >= g->last[one->key] ||
                    (g->mapping.gives_up && !g->mapping.failures));
        g->last[one->key] = one->place;
    }
}

static size_t first_poison(struct scene *g, const struct mapping_call *c)
{
    size_t i = 0;
    while (i < c->n && !record_at(g, c->v[i])->poison) {
        i++;
    }
    return i;
}

/* Of a window: how many records its state has. The padding makes some states too long for a note. */
static size_t state_after(const struct mapping_call *c, size_t n, char *out, size_t room)
{
    unsigned long long sum = 0;
    if (c->window->state != NULL) {
        assert_int_equal(sscanf(c->window->state, "{\"n\":%llu", &sum), 1);
    }
    sum += n;
    return (size_t)snprintf(out, room, "\"state\":{\"n\":%llu,\"pad\":\"%*s\"}", sum,
                            (int)(sum * 7 % 400), "");
}

/* It may come again when a worker died: what it says last counts. */
static void last_call(struct scene *g, const struct event_window *w)
{
    unsigned long long n = 0;
    sscanf(w->state != NULL ? w->state : "", "{\"n\":%llu", &n);
    g->windows[(w->start_ms - 1700000000000) / g->mapping.tumbling_ms] = n;
}

static void function(struct scene *g, const struct mapping_call *c, struct mapping_answer *a,
                     char *text, size_t room)
{
    size_t poison = first_poison(g, c), done = c->n;
    *a = (struct mapping_answer){.outcome = FUNCTION_ANSWERED, .why = "", .payload = text};
    if (happens(g, 5)) {
        *a = (struct mapping_answer){.outcome = FUNCTION_AWAY, .why = "no process is free"};
        return;
    }
    if (happens(g, 10) || (poison < c->n && !g->mapping.partial)) {
        *a = (struct mapping_answer){.outcome = FUNCTION_FAILED, .why = "an exception"};
        for (size_t i = 0; i < c->n && c->n == 1; i++) {
            record_at(g, c->v[i])->failed++;
        }
        return;
    }
    size_t n = (size_t)snprintf(text, room, "{");
    if (poison < c->n) {
        char sequence[SEQNO_TEXT_MAX];
        done = poison;
        record_at(g, c->v[poison])->failed++;
        event_sequence(c->source, c->v[poison], sequence);
        n += (size_t)snprintf(text + n, room - n,
                              "\"batchItemFailures\":[{\"itemIdentifier\":\"%s\"}]", sequence);
    }
    for (size_t i = 0; i < done; i++) {
        process(g, c->v[i]);
    }
    if (c->window != NULL && c->window->final) {
        last_call(g, c->window);
    } else if (c->window != NULL) {
        n += (size_t)snprintf(text + n, room - n, "%s", poison < c->n ? "," : "");
        n += state_after(c, done, text + n, room - n);
    }
    a->len = n + (size_t)snprintf(text + n, room - n, "}");
}

/* ---- the cluster ------------------------------------------------------------------------------------- */

static void store(struct shard *sh, struct pending *p)
{
    if (p->moves) {
        assert_true(position_compare(p->checkpoint, sh->saved) >= 0);
        sh->saved = p->checkpoint;
    }
    memcpy(sh->note, p->note, p->note_len);
    sh->note_len = p->note_len;
    if (p->state != NULL) {
        struct state *slot = &sh->states[p->state_id % STATES];
        free(slot->text);
        *slot = (struct state){.id = p->state_id, .text = p->state};
        p->state = NULL;
    }
}

static void give_up(struct scene *g, const struct lane *l)
{
    for (size_t i = 0; i < l->n_batch; i++) {
        record_at(g, l->batch[i])->given_up++;
    }
}

/* alive: the worker hears of it. */
static void ends(struct scene *g, struct pending *p, bool alive)
{
    static char text[8192];
    struct mapping_answer a;
    bool works = !happens(g, 10);
    struct pending ended = *p;
    *p = (struct pending){0};
    switch (ended.what) {
    case CALL:
        function(g, &ended.call, &a, text, sizeof text);
        if (alive) {
            mapping_shard_called(g->s, ended.lane, &a);
        }
        break;
    case FAIL:
        if (works) {
            give_up(g, &g->s->lanes[ended.lane]);
        }
        if (alive) {
            mapping_shard_failed(g->s, ended.lane, works ? NULL : "the queue is away");
        }
        break;
    case SAVE:
        if (works) {
            store(&g->shards[g->at], &ended);
        }
        free(ended.state);
        if (alive) {
            mapping_shard_saved(g->s, works ? 0 : SLUICE_E_TIMEOUT);
        }
        break;
    }
}

/* ---- workers --------------------------------------------------------------------------------------------- */

static void worker_starts(struct scene *g)
{
    struct shard *sh = &g->shards[g->at];
    struct mapping_past past = {
        .checkpoint = sh->saved, .note = sh->note, .note_len = sh->note_len};
    uint64_t id = mapping_note_state(sh->note, sh->note_len);
    if (id != 0) {
        assert_int_equal(sh->states[id % STATES].id, id);
        past.state = sh->states[id % STATES].text;
        past.state_len = strlen(past.state);
    }
    g->s = mapping_shard_open(&g->mapping, &g->world, g->at, &past);
    mapping_shard_created(g->s, 1600000000);
    g->given = sh->saved.offset;
}

/* What was under way happens nonetheless, or not. */
static void worker_dies(struct scene *g)
{
    for (unsigned i = 0; i < PENDING_MAX; i++) {
        if (g->pending[i].what != 0 && roll(g, 2) == 0) {
            ends(g, &g->pending[i], false);
        }
        free(g->pending[i].state);
        g->pending[i] = (struct pending){0};
    }
    mapping_shard_close(g->s);
    assert_int_equal(atomic_load(&g->memory.used), 0);
    g->crashes++;
    worker_starts(g);
}

/* Some of the next records. */
static void give(struct scene *g)
{
    const struct shard *sh = &g->shards[g->at];
    struct sluice_consumer_record v[50];
    char keys[50][8], data[50][48];
    size_t n = min_u64(sh->n - g->given, 1 + roll(g, 50));
    for (size_t i = 0; i < n; i++) {
        const struct record *r = &sh->v[g->given + i];
        v[i] = (struct sluice_consumer_record){
            .key = keys[i],
            .key_len = (size_t)snprintf(keys[i], sizeof keys[i], "k%u", r->key),
            .data = data[i],
            .data_len = (size_t)snprintf(data[i], sizeof data[i], "{\"wanted\":%s}",
                                         r->filtered ? "false" : "true"),
            .offset = g->given + i,
            .time_ms = r->time_ms,
            .subs = 1};
    }
    if (n > 0) {
        g->given += mapping_shard_take(g->s, &(struct sluice_consumer_records){.n = n, .v = v}, 0);
    } else {
        mapping_shard_idle(g->s, 0);
        mapping_shard_end(g->s);
    }
}

static void run_shard(struct scene *g)
{
    struct shard *sh = &g->shards[g->at];
    worker_starts(g);
    for (unsigned turns = 0; g->given < sh->n || !mapping_shard_done(g->s); turns++) {
        assert_true(turns < 2000000);
        g->trouble = turns < 20000;
        if (happens(g, 3) && happens(g, 30)) {
            worker_dies(g);
        }
        if (mapping_shard_wants_anew(g->s) && mapping_shard_settled(g->s)) {
            mapping_shard_close(g->s);
            worker_starts(g);
        }
        give(g);
        uint64_t wait = mapping_shard_step(g->s);
        struct pending *next = NULL;
        for (unsigned i = 0; i < PENDING_MAX; i++) {
            struct pending *p = &g->pending[i];
            next = p->what != 0 && (next == NULL || p->due_ms < next->due_ms) ? p : next;
        }
        if (next != NULL && (g->given == sh->n || roll(g, 2) == 0)) {
            g->ms = max_u64(g->ms, next->due_ms);
            ends(g, next, true);
        } else {
            g->ms += min_u64(wait, 1 + roll(g, 50));
        }
    }
    mapping_shard_close(g->s);
    assert_int_equal(atomic_load(&g->memory.used), 0);
    assert_int_equal(sh->saved.offset, sh->n);
    sh->over = true;
}

/* ---- a seed -------------------------------------------------------------------------------------------------- */

static void make_records(struct scene *g)
{
    unsigned places[KEYS] = {0};
    uint64_t ms = 1700000000000;
    bool poison = g->mapping.gives_up && roll(g, 2) == 0;
    for (size_t i = 0; i < RECORDS; i++) {
        unsigned key = (unsigned)roll(g, KEYS);
        struct shard *sh = &g->shards[i < RECORDS / 2 ? 0 : 1 + key % 2];
        ms += roll(g, 40);
        sh->v[sh->n++] = (struct record){.key = key,
                                         .place = places[key]++,
                                         .time_ms = ms,
                                         .poison = poison && roll(g, 60) == 0,
                                         .filtered = g->filter != NULL && roll(g, 3) == 0};
    }
}

static void settings(struct scene *g)
{
    char pattern[] = "{\"data\":{\"wanted\":[true]}}", *patterns[] = {pattern}, why[ERR_MAX];
    g->filter = roll(g, 3) == 0 ? filter_open(patterns, 1, why) : NULL;
    bool tumbling = roll(g, 3) == 0;
    g->mapping = (struct mapping){.source = {.account = "123456789012",
                                             .region = "us-east-1",
                                             .stream = "orders",
                                             .function = "count"},
                                  .batch_records = 1 + (uint32_t)roll(g, 40),
                                  .window_ms = roll(g, 2) * roll(g, 500),
                                  .lanes = tumbling ? 1 : 1 + (uint32_t)roll(g, MAPPING_LANES_MAX),
                                  .bisect = roll(g, 2) == 0,
                                  .partial = roll(g, 2) == 0,
                                  .gives_up = roll(g, 3) > 0,
                                  .retries = (uint32_t)roll(g, 5),
                                  .tumbling_ms = tumbling ? 1000 : 0,
                                  .filter = g->filter,
                                  .failures = roll(g, 2) == 0,
                                  .memory = &g->memory};
    g->memory.max = roll(g, 4) == 0 ? 20000 : 1 << 20;
    g->world = (struct mapping_world){call,         fail_batch,    save,     now_ms, wall_ms,
                                      retention_ms, random_number, log_line, g};
}

static void judge(const struct scene *g)
{
    const struct mapping *m = &g->mapping;
    uint64_t repeated = 0, wanted = 0;
    for (unsigned k = 0; k < SHARDS; k++) {
        for (size_t i = 0; i < g->shards[k].n; i++) {
            const struct record *r = &g->shards[k].v[i];
            assert_true(r->filtered || r->done > 0 || r->given_up > 0 ||
                        (m->gives_up && !m->failures));
            assert_true(!r->poison || r->done == 0);
            /* Retries are not had anew with each worker. */
            assert_true(!m->gives_up || !m->bisect || r->failed <= m->retries + 2 + 2 * g->crashes);
            repeated += r->done > 1 ? r->done - 1 : 0;
            wanted += !r->filtered;
        }
    }
    assert_true(repeated <= 10 * (uint64_t)g->crashes * m->batch_records * m->lanes);
    assert_true(m->tumbling_ms == 0 || m->gives_up || g->window_sum == wanted);
    if (getenv("VERBOSE") != NULL) {
        fprintf(stderr, "%llu records, %u workers died, %llu came again, batch %u lanes %u\n",
                (unsigned long long)wanted, g->crashes, (unsigned long long)repeated,
                m->batch_records, m->lanes);
    }
}

static void play(uint64_t seed)
{
    struct scene *g = xcalloc(1, sizeof *g);
    g->random = seed * 0x9e3779b97f4a7c15 + 1;
    g->ms = 1000;
    for (unsigned i = 0; i < 10; i++) {
        roll(g, 2);
    }
    settings(g);
    make_records(g);
    for (g->at = 0; g->at < SHARDS; g->at++) { /* parents first */
        run_shard(g);
        for (unsigned i = 0; i < WINDOWS; i++) {
            g->window_sum += g->windows[i];
            g->windows[i] = 0;
        }
    }
    judge(g);
    for (unsigned k = 0; k < SHARDS; k++) {
        for (unsigned i = 0; i < STATES; i++) {
            free(g->shards[k].states[i].text);
        }
    }
    filter_close(g->filter);
    free(g);
}

static void test_seeds(void **state)
{
    (void)state;
    const char *one = getenv("SEED"), *many = getenv("SEEDS");
    uint64_t first = one != NULL ? strtoull(one, NULL, 10) : 1, n = one != NULL ? 1
                                                                    : many != NULL
                                                                        ? strtoull(many, NULL, 10)
                                                                        : 300;
    for (uint64_t seed = first; seed < first + n; seed++) {
        play(seed);
    }
}

int main(int argc, char **argv)
{
    (void)argc;
    (void)argv;
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_seeds)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
