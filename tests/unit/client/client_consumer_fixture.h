/* client_consumer_fixture.h: runs the workers of a consumer application against a fake cluster.
 * Each record's data is its offset. The records that a worker receives must continue from the
 * shard's checkpoint. */
#ifndef SLUICE_TEST_CLIENT_CONSUMER_FIXTURE_H
#define SLUICE_TEST_CLIENT_CONSUMER_FIXTURE_H

#include "client/consumer/consumer.h"
#include "tests/unit/client/client_fake_application.h"
#include "tests/unit/client/client_fake_push.h"

enum { SEEN_MAX = 4000, WORKERS = 3 };

struct scene;
struct worker {
    struct scene *scene;
    struct sluice_consumer *consumer;
    bool closed, ended;
    int code;
    char message[256], last_error[512];
    unsigned errors;
    /* next expected offset of each shard, first set by the initialize callback */
    uint64_t next[FAKE_SHARDS];
    /* number of calls of each consumer callback */
    unsigned initialized, lost, shards_ended, shutdown_requests, calls;
    bool holds[FAKE_SHARDS], busy[FAKE_SHARDS];
    bool fresh;    /* the last initialize call had no checkpoint */
    char note[32]; /* note passed to the last initialize call */
    unsigned idle; /* number of process_records calls without records */
    uint64_t expired;
    size_t max_records; /* largest number of records in one call */
    int fail;           /* number of upcoming process_records calls that fail */
    int fail_with;      /* code that failing calls return; 0 means 5 */
    /* the records do not come from fake_fill(), so only `process` validates them */
    bool takes_aggregates;
    /* process_records returns SLUICE_CONSUMER_LATER and stores its shard in `pending_shard` */
    bool later;
    struct sluice_consumer_shard *pending_shard;
    int (*process)(struct worker *w, struct sluice_consumer_shard *s,
                   const struct sluice_consumer_records *r);
};

struct scene {
    struct fake *fake;
    struct fake_application app;
    struct fake_push *push;
    struct sluice_client *client;
    struct worker workers[WORKERS];
    unsigned seen[FAKE_SHARDS][SEEN_MAX]; /* number of times each record was processed */
    bool (*until)(struct scene *g);
    struct env_timer poll_timer;
};

static struct scene *scene; /* current scene, for the fake cluster's frame handlers */

/* Handles a request to register the stream's push consumer. Returns false for other frames, or if
 * the scene does not use push. */
static inline bool scene_register(struct fake_conn *c, const struct frame *f)
{
    if (f->kind != FRAME_CONSUMER_REGISTER || scene->push == NULL) {
        return false;
    }
    Sluice__ConsumerRegister *m =
        sluice__consumer_register__unpack(NULL, f->message_len, f->message);
    assert_string_equal(m->name, "c");
    sluice__consumer_register__free_unpacked(m, NULL);
    if (scene->push->consumer_id != 0) {
        fake_error(c, f->correlation, SLUICE_E_EXISTS, 0);
    } else {
        Sluice__ConsumerReply r = SLUICE__CONSUMER_REPLY__INIT;
        scene->push->consumer_id = FAKE_CONSUMER;
        fake_answer(c, FRAME_CONSUMER_REGISTER_REPLY, f->correlation, &r, NULL, 0);
    }
    return true;
}

static inline bool scene_frame(struct fake_conn *c, const struct frame *f)
{
    return scene_register(c, f) || fake_application_frame(&scene->app, c, f) ||
           (scene->push != NULL && fake_push_frame(c, f));
}

static inline void scene_closed(struct fake_conn *c)
{
    if (scene->push != NULL) {
        fake_push_closed(c);
    }
}

static inline struct scene *scene_open(uint32_t shards, bool push)
{
    static const struct fake_more more = {scene_frame, scene_closed};
    struct scene *g = xcalloc(1, sizeof *g);
    scene = g;
    g->fake = fake_open(shards);
    g->push = push ? fake_push_open(g->fake) : NULL;
    g->fake->more = &more;
    g->app = (struct fake_application){.fake = g->fake, .run = 7, .lease_ms = 2000};
    g->client = fake_client(g->fake, NULL);
    return g;
}

static inline void scene_client_closed(void *user)
{
    env_stop(((struct scene *)user)->fake->env);
}

static inline void worker_close(struct worker *w)
{
    sluice_consumer_close(w->consumer);
    w->closed = true;
}

static inline void scene_close(struct scene *g)
{
    for (unsigned i = 0; i < WORKERS; i++) {
        if (g->workers[i].consumer != NULL && !g->workers[i].closed) {
            worker_close(&g->workers[i]);
        }
    }
    sluice_client_close(g->client, scene_client_closed, g);
    fake_finish(g->fake);
    if (g->push != NULL) {
        fake_push_close(g->push);
    } else {
        fake_close(g->fake);
    }
    free(g);
}

/* ---- consumer callbacks ---- */

static inline int program_initialize(struct sluice_consumer_shard *s,
                                     const struct sluice_consumer_position *checkpoint)
{
    struct worker *w = s->user;
    const struct fake_lease *l = &w->scene->app.leases[s->shard];
    assert_string_equal(s->stream, "s");
    assert_false(w->holds[s->shard]);
    assert_null(s->state);
    w->fresh = checkpoint == NULL;
    assert_true(checkpoint == NULL ||
                (checkpoint->offset == l->offset && checkpoint->sub == l->sub));
    w->next[s->shard] = checkpoint != NULL ? checkpoint->offset
                        : l->started       ? l->offset
                                           : w->scene->fake->shards[s->shard].horizon;
    snprintf(w->note, sizeof w->note, "%.*s", (int)s->note_len, (const char *)s->note);
    w->holds[s->shard] = true;
    w->initialized++;
    s->state = w;
    return 0;
}

static inline int program_process(struct sluice_consumer_shard *s,
                                  const struct sluice_consumer_records *r)
{
    struct worker *w = s->user;
    assert_true(w->holds[s->shard] && !w->busy[s->shard]);
    assert_true(sluice_consumer_holds(s));
    if (r->n == 0) {
        w->idle++;
        return w->process != NULL ? w->process(w, s, r) : 0;
    }
    w->calls++;
    w->max_records = r->n > w->max_records ? r->n : w->max_records;
    w->expired += r->expired;
    if (w->takes_aggregates) {
        return w->process(w, s, r);
    }
    w->next[s->shard] += r->expired;
    for (size_t i = 0; i < r->n; i++) {
        char text[32] = "";
        memcpy(text, r->v[i].data, r->v[i].data_len);
        assert_int_equal(r->v[i].offset, w->next[s->shard] + i);
        assert_int_equal(strtoull(text, NULL, 10), r->v[i].offset);
    }
    if (w->process != NULL) {
        return w->process(w, s, r);
    }
    if (w->fail > 0) {
        w->fail--;
        return w->fail_with != 0 ? w->fail_with : 5;
    }
    for (size_t i = 0; i < r->n; i++) {
        w->scene->seen[s->shard][r->v[i].offset]++;
    }
    w->next[s->shard] += r->n;
    if (w->later) {
        w->pending_shard = s;
        w->busy[s->shard] = true;
        return SLUICE_CONSUMER_LATER;
    }
    return 0;
}

static inline void program_done(struct worker *w, int code)
{
    struct sluice_consumer_shard *s = w->pending_shard;
    w->pending_shard = NULL;
    assert_non_null(s);
    w->busy[s->shard] = false;
    sluice_consumer_done(s, code);
}

static inline int program_release_shard(struct sluice_consumer_shard *s, unsigned *count)
{
    struct worker *w = s->user;
    assert_true(w->holds[s->shard] && !w->busy[s->shard] && s->state == w);
    w->holds[s->shard] = false;
    ++*count;
    return 0;
}
static inline int program_lost(struct sluice_consumer_shard *s)
{
    return program_release_shard(s, &((struct worker *)s->user)->lost);
}
static inline int program_shard_ended(struct sluice_consumer_shard *s)
{
    return program_release_shard(s, &((struct worker *)s->user)->shards_ended);
}
static inline int program_shutdown_requested(struct sluice_consumer_shard *s)
{
    struct worker *w = s->user;
    assert_true(w->holds[s->shard] && !w->busy[s->shard]);
    w->shutdown_requests++;
    return 0;
}

static inline void program_error(const char *text, void *user)
{
    struct worker *w = user;
    w->errors++;
    snprintf(w->last_error, sizeof w->last_error, "%s", text);
    if (getenv("VERBOSE") != NULL) {
        fprintf(stderr, "trouble: %s\n", text);
    }
}

static inline void program_ended(struct sluice_consumer *c, int code, const char *message,
                                 void *user)
{
    struct worker *w = user;
    assert_ptr_equal(c, w->consumer);
    assert_false(w->ended || w->closed);
    for (unsigned i = 0; i < FAKE_SHARDS; i++) {
        assert_false(w->holds[i]);
    }
    w->ended = true;
    w->code = code;
    snprintf(w->message, sizeof w->message, "%s", message);
}

/* Starts worker i with these options, filling in defaults and the fixture's callbacks. Returns the
 * worker. */
static inline struct worker *start_worker(struct scene *g, unsigned i,
                                          struct sluice_consumer_options o)
{
    struct worker *w = &g->workers[i];
    char name[8];
    snprintf(name, sizeof name, "w%u", i);
    w->scene = g;
    o.application = o.application != NULL ? o.application : "billing";
    o.streams = o.streams != NULL ? o.streams : "s";
    o.worker = name;
    o.initialize = program_initialize;
    o.process_records = program_process;
    o.lease_lost = program_lost;
    o.shard_ended = o.shard_ended != NULL ? o.shard_ended : program_shard_ended;
    o.shutdown_requested = program_shutdown_requested;
    o.trouble = program_error;
    o.ended = program_ended;
    o.user = w;
    assert_int_equal(sluice_consumer_open(g->client, &o, &w->consumer), 0);
    return w;
}

/* ---- waiting ---- */

static inline void scene_poll(struct env_timer *t)
{
    struct scene *g = container_of(t, struct scene, poll_timer);
    if (g->until(g)) {
        env_stop(g->fake->env);
    } else {
        env_timer_start_ms(t, 1);
    }
}

/* Runs the event loop until `until` returns true. Fails the test on timeout. */
static inline void await(struct scene *g, bool (*until)(struct scene *g))
{
    g->until = until;
    env_timer_init(g->fake->env, &g->poll_timer, scene_poll);
    env_timer_start_ms(&g->poll_timer, 0);
    bool late = fake_run(g->fake, FAKE_TIMEOUT_MS);
    env_timer_close(&g->poll_timer);
    assert_false(late);
}

/* Returns true if every retained record of every shard has been processed. */
static inline bool all_seen(struct scene *g)
{
    for (unsigned s = 0; s < FAKE_SHARDS; s++) {
        for (uint64_t i = g->fake->shards[s].horizon; i < g->fake->shards[s].end; i++) {
            if (g->seen[s][i] == 0) {
                return false;
            }
        }
    }
    return true;
}

/* Returns true if every record has been processed and every checkpoint is at the end of its
 * shard. */
static inline bool all_saved(struct scene *g)
{
    for (unsigned s = 0; s < FAKE_SHARDS; s++) {
        if (g->fake->shards[s].exists && g->app.leases[s].offset != g->fake->shards[s].end) {
            return false;
        }
    }
    return all_seen(g);
}

static inline void assert_seen_once(const struct scene *g)
{
    for (unsigned s = 0; s < FAKE_SHARDS; s++) {
        for (uint64_t i = 0; i < g->fake->shards[s].end; i++) {
            assert_int_equal(g->seen[s][i], 1);
        }
    }
}

static inline bool all_ended(struct scene *g)
{
    for (unsigned i = 0; i < WORKERS; i++) {
        if (g->workers[i].consumer != NULL && !g->workers[i].closed && !g->workers[i].ended) {
            return false;
        }
    }
    return true;
}

#endif
