/* application.c: a batch of requests from the table of leases to the log and back (see application.h).
 *
 *   waiting -> step(): take_batch() -> proposed, or confirmed by a quorum -> finish() -> answered */
#include "server/application/application.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/unpack.h"
#include "server/application/application_impl.h"

enum {
    LAG_FRESH_MS = 1000, /* a description needs no new round then */
    FULL_MS =
        2000, /* where nothing can be written, no lease is given for so long: the others are renewed */
    BATCH_REQUESTS_MAX = 1000,
    BATCH_WRITES_MAX = ITEMS_WRITES_MAX,
    BATCH_CHANGES_MAX = BATCH_WRITES_MAX - 1 /* of leases: the application's own item is one more */
};

static void step(struct application *a);

/* ---- answers ---- */

static void asked_free(struct asked *q)
{
    protobuf_c_message_free_unpacked(q->message, NULL);
    free(q->codes);
}

static void answer(struct application *a, const struct asked *q)
{
    if (q->code != 0) {
        request_error(q->r, q->code, q->why, 0, 0);
    } else if (q->r->kind == FRAME_APPLICATION_SYNC) {
        application_answer_sync(a, q);
    } else if (q->r->kind == FRAME_APPLICATION_CHECKPOINT) {
        const Sluice__ApplicationCheckpoint *m = (const Sluice__ApplicationCheckpoint *)q->message;
        Sluice__ApplicationCheckpointReply reply = SLUICE__APPLICATION_CHECKPOINT_REPLY__INIT;
        reply.n_codes = m->n_checkpoints;
        reply.codes = q->codes;
        request_answer(q->r, FRAME_APPLICATION_CHECKPOINT_REPLY, &reply);
    } else {
        application_answer_describe(a, q);
    }
}

static void refuse(struct shard *s, struct request *r, int code)
{
    if (code == SLUICE_E_NOT_LEADER || code == SLUICE_E_NOT_READY) {
        shard_not_leader(s, r);
    } else {
        request_error(r, code, NULL, 0, 50);
    }
}

static void refuse_waiting(struct application *a, int code)
{
    while (!STAILQ_EMPTY(&a->waiting)) {
        struct request *r = STAILQ_FIRST(&a->waiting);
        STAILQ_REMOVE_HEAD(&a->waiting, queue_next);
        a->n_waiting--;
        refuse(a->shard, r, code);
    }
}

/* They are part of n_waiting all the time. */
static void end_curiosity(struct application *a)
{
    while (!STAILQ_EMPTY(&a->curious)) {
        struct request *r = STAILQ_FIRST(&a->curious);
        STAILQ_REMOVE_HEAD(&a->curious, queue_next);
        STAILQ_INSERT_TAIL(&a->waiting, r, queue_next);
    }
}

void application_lag_done(struct application *a)
{
    end_curiosity(a);
    application_job_complete_calls(a);
    step(a);
}

/* ---- the table ---- */

uint64_t application_now_ms(struct application *a)
{
    struct env *env = a->shard->lane->env;
    return lease_clock_ms(&a->clock, env_clock_ns(env) / 1000000u, env_wall_ms(env));
}

static void forget(struct application *a)
{
    leases_free(a->leases);
    a->leases = NULL;
}

/* False: its value cannot be opened now. */
static bool load_item(struct application *a, struct item *it)
{
    void *opened;
    const char *why;
    if (shard_item_open(a->shard, it, &opened, &why) != 0) {
        return false;
    }
    bool ok = leases_load(a->leases, it->key, it->key_len, it->value, it->value_len, it->version);
    free(opened);
    sluice_assert(ok); /* nobody else writes there */
    return true;
}

static bool load(struct application *a, const char *account)
{
    struct shard *s = a->shard;
    struct item it;
    uint64_t led_ms = s->heat_since_ms - a->clock.skipped_ms;
    a->leases = leases_new(account, a->since_ms != 0 ? a->since_ms : led_ms);
    bool ok = !shard_item(s, APPLICATION_KEY, 2, &it) || load_item(a, &it);
    uint8_t key[LEASE_KEY_SIZE];
    size_t len = 0;
    while (ok && shard_items_next(s, LEASES_KEY, 2, key, len, &it)) {
        sluice_assert(it.key_len == sizeof key);
        len = sizeof key;
        memcpy(key, it.key, len);
        ok = load_item(a, &it);
    }
    if (!ok) {
        forget(a);
    }
    return ok;
}

/* False: this node does not know the application yet, or cannot open what is stored of it. */
static bool refresh(struct application *a)
{
    struct shard *s = a->shard;
    struct cluster_map *map = s->lane->map;
    const struct map_stream *own = cluster_map_stream_by_id(map, s->state.identity.stream_id);
    if (own == NULL) {
        return false;
    }
    if (a->leases == NULL && !load(a, own->account)) {
        return false;
    }
    if (a->leases->map != map) {
        leases_map(a->leases, map);
    }
    return true;
}

/* ---- a batch ---- */

static void play_checkpoint(struct application *a, struct asked *q)
{
    const Sluice__ApplicationCheckpoint *m = (const Sluice__ApplicationCheckpoint *)q->message;
    q->codes = xcalloc(m->n_checkpoints + 1, sizeof *q->codes);
    for (size_t i = 0; i < m->n_checkpoints; i++) {
        q->codes[i] = (uint32_t)leases_checkpoint(a->leases, m->worker, m->run, m->checkpoints[i],
                                                  shard_time(a->shard));
    }
}

static void play(struct application *a, struct asked *q, uint64_t now_ms)
{
    uint64_t wall_ms = shard_time(a->shard);
    if (q->r->kind == FRAME_APPLICATION_SYNC) {
        const Sluice__ApplicationSync *m = (const Sluice__ApplicationSync *)q->message;
        q->code = leases_sync(a->leases, m, now_ms, wall_ms, &q->worker, &q->why);
    } else if (q->r->kind == FRAME_APPLICATION_CHECKPOINT) {
        play_checkpoint(a, q);
    } else if (q->r->kind == FRAME_APPLICATION_RESET) {
        const Sluice__ApplicationReset *m = (const Sluice__ApplicationReset *)q->message;
        q->code = leases_reset(a->leases, m->start, wall_ms, &q->why);
        a->lag_ms = 0;
    } else if (q->r->kind == FRAME_APPLICATION_STREAMS) {
        const Sluice__ApplicationStreams *m = (const Sluice__ApplicationStreams *)q->message;
        q->code = leases_streams(a->leases, m->streams, m->n_streams, &q->why);
        a->lag_ms = 0;
    }
}

/* False: malformed, or too much at once. */
static bool read_message(struct asked *q)
{
    const struct request_info *info = request_info(q->r->kind);
    q->message =
        protobuf_c_message_unpack(info->message, unpack_memory(), q->r->message_len, q->r->message);
    return q->message != NULL &&
           (q->r->kind != FRAME_APPLICATION_CHECKPOINT ||
            ((const Sluice__ApplicationCheckpoint *)q->message)->n_checkpoints <=
                APPLICATION_CHECKPOINTS_MAX);
}

static void take_batch(struct application *a)
{
    uint64_t now_ms = application_now_ms(a); /* not before any of them was sent */
    unsigned n = 0;
    a->batch = xcalloc(min_u64(a->n_waiting, BATCH_REQUESTS_MAX), sizeof *a->batch);
    while (!STAILQ_EMPTY(&a->waiting) && n < BATCH_REQUESTS_MAX &&
           a->leases->n_changed + APPLICATION_CHECKPOINTS_MAX <= BATCH_CHANGES_MAX) {
        struct asked *q = &a->batch[n++];
        q->r = STAILQ_FIRST(&a->waiting);
        STAILQ_REMOVE_HEAD(&a->waiting, queue_next);
        a->n_waiting--;
        if (read_message(q)) {
            play(a, q, now_ms);
        } else {
            q->code = SLUICE_E_INVALID;
            q->why = "500 checkpoints at most";
        }
    }
    a->n_batch = n;
    leases_plan(a->leases, now_ms);
    for (unsigned i = 0; i < n && now_ms >= a->full_ms + FULL_MS; i++) {
        if (a->batch[i].worker != NULL) {
            leases_give(a->leases, a->batch[i].worker, BATCH_CHANGES_MAX - a->leases->n_changed,
                        now_ms);
        }
    }
}

/* status 0: what the batch says is so, and was so after its last request had come. */
static void finish(struct application *a, int status)
{
    struct asked *batch = a->batch;
    unsigned n = a->n_batch;
    struct shard *s = a->shard;
    for (unsigned i = 0; i < a->n_writes; i++) {
        struct lease_write *w = &a->writes[i];
        struct item it;
        if (status == 0) {
            shard_item(s, w->key, w->key_len, &it);
            leases_written(a->leases, w->key, w->key_len, it.version);
        }
        free(w->value);
    }
    free(a->writes);
    a->writes = NULL;
    a->n_writes = 0;
    a->busy = false;
    a->batch = NULL;
    a->n_batch = 0;
    if (status == SLUICE_E_NO_SPACE || status == SLUICE_E_LIMIT) {
        a->full_ms = application_now_ms(a);
    }
    if (status != 0) {
        a->since_ms = application_now_ms(a);
        forget(a);
    }
    for (unsigned i = 0; i < n; i++) {
        if (status == 0) {
            answer(a, &batch[i]);
        } else {
            refuse(s, batch[i].r, status);
        }
        asked_free(&batch[i]);
    }
    free(batch);
    if (a->stale) {
        a->stale = false;
        forget(a);
    }
}

static void confirmed(struct group_fresh *g, int status)
{
    struct application *a = container_of(g, struct application, fresh);
    finish(a, status);
    step(a);
}

static void written(struct items_proposal *p, int status)
{
    struct application *a = container_of(p, struct application, proposal);
    finish(a, status);
    step(a);
}

static int propose(struct application *a)
{
    struct item_write *w = xcalloc(a->n_writes, sizeof *w);
    for (unsigned i = 0; i < a->n_writes; i++) {
        const struct lease_write *l = &a->writes[i];
        w[i] = (struct item_write){.op = l->value != NULL ? ITEM_PUT : ITEM_REMOVE,
                                   .key = l->key,
                                   .key_len = (uint32_t)l->key_len,
                                   .value = l->value,
                                   .value_len = (uint32_t)l->len,
                                   .expected = l->expected};
    }
    const char *why;
    int code = shard_items_write(a->shard, &a->proposal, w, a->n_writes, &why, written);
    free(w);
    return code;
}

static void step(struct application *a)
{
    struct shard *s = a->shard;
    while (!a->busy && !STAILQ_EMPTY(&a->waiting)) {
        if (!s->ready || s->phase != SHARD_RUNNING || s->lane->map == NULL || !refresh(a)) {
            refuse_waiting(a, SLUICE_E_NOT_READY);
            return;
        }
        if (!shard_clocks_heard(s)) { /* a new leader, for a moment: nothing can be written */
            refuse_waiting(a, SLUICE_E_BUSY);
            return;
        }
        take_batch(a);
        a->writes = xcalloc(BATCH_WRITES_MAX, sizeof *a->writes);
        a->n_writes = leases_writes(a->leases, a->writes, BATCH_WRITES_MAX);
        a->busy = true;
        if (a->n_writes == 0) {
            group_fresh_read(s->group, &a->fresh, confirmed);
            return;
        }
        int code = propose(a);
        if (code == 0) {
            return;
        }
        finish(a, code);
    }
}

/* ---- the shard's side ---- */

static void role(struct shard_above *above)
{
    struct application *a = container_of(above, struct application, above);
    struct shard *s = a->shard;
    if (s->term != a->term || !s->leading || s->phase != SHARD_RUNNING) {
        a->term = s->term;
        a->since_ms = 0;
        a->stale = a->busy; /* its end comes soon, as unknown */
        if (!a->busy) {
            forget(a);
        }
        a->lag_ms = 0;
        end_curiosity(a);
        application_job_complete_calls(a);
        refuse_waiting(a, SLUICE_E_NOT_LEADER);
    }
}

static void closed(struct shard_above *above)
{
    struct application *a = container_of(above, struct application, above);
    sluice_assert(!a->busy && STAILQ_EMPTY(&a->waiting));
    forget(a);
    free(a->job_cleanup);
    free(a);
}

struct application *application_of(struct shard *s)
{
    if (s->above == NULL) {
        struct application *a = xcalloc(1, sizeof *a);
        a->above = (struct shard_above){.role = role, .closed = closed};
        a->shard = s;
        a->term = s->term;
        STAILQ_INIT(&a->waiting);
        STAILQ_INIT(&a->curious);
        STAILQ_INIT(&a->job_calls);
        s->above = &a->above;
    }
    return container_of(s->above, struct application, above);
}

bool application_lag_is_fresh(const struct application *a)
{
    return a->lag_ms != 0 && env_now_ms(a->shard->lane->env) < a->lag_ms + LAG_FRESH_MS;
}

/* A batch that is on its way has the table to itself: a newer map waits. */
bool application_prepare(struct application *a)
{
    return a->shard->lane->map != NULL && (a->busy ? a->leases != NULL : refresh(a));
}

void application_request(struct shard *s, struct request *r)
{
    if (!shard_request_ok(s, r)) {
        return;
    }
    if (!s->ready || s->phase != SHARD_RUNNING || !s->state.opened) {
        shard_not_leader(s, r);
        return;
    }
    if (!s->state.settings.items) {
        request_error(r, SLUICE_E_INVALID, "this is a stream and no application", 0, 0);
        return;
    }
    struct application *a = application_of(s);
    if (a->n_waiting == APPLICATION_REQUESTS_MAX) {
        request_error(r, SLUICE_E_BUSY, NULL, 0, 100);
        return;
    }
    a->n_waiting++;
    if (r->kind == FRAME_APPLICATION && !application_lag_is_fresh(a) && application_prepare(a)) {
        STAILQ_INSERT_TAIL(&a->curious, r, queue_next);
        application_lag_ask(a);
    } else {
        STAILQ_INSERT_TAIL(&a->waiting, r, queue_next);
        step(a);
    }
}

void application_tick(struct lane *l)
{
    struct shard *s;
    LIST_FOREACH(s, &l->shards, others)
    {
        if (s->ready && s->phase == SHARD_RUNNING && s->state.opened && s->state.settings.items) {
            struct application *a = application_of(s);
            if (application_prepare(a)) {
                application_job_cleanup(a);
                application_lag_ask(a);
            }
        }
    }
}

static void count(const struct leases *t, uint64_t now_ms, struct application_stats *x)
{
    for (unsigned i = 0; i < t->n; i++) {
        const struct lease *l = &t->v[i];
        uint32_t parent;
        bool held = lease_held(t, l, now_ms);
        x->held += held;
        x->free += !held && l->in_map != NULL && !lease_done(t, l) && !lease_waits(t, l, &parent);
        x->records += l->lag_known ? l->records_behind : 0;
        x->millis = max_u64(x->millis, l->lag_known ? l->millis_behind : 0);
    }
}

struct application_stats *application_stats(struct lane *l, size_t *n)
{
    struct application_stats *all = NULL;
    const struct shard *s;
    *n = 0;
    LIST_FOREACH(s, &l->shards, others)
    {
        struct application *a =
            s->above != NULL ? container_of(s->above, struct application, above) : NULL;
        const struct leases *t = a != NULL && s->ready ? a->leases : NULL;
        const struct map_stream *own =
            t != NULL ? cluster_map_stream_by_id(t->map, s->state.identity.stream_id) : NULL;
        if (own != NULL) {
            all = xrealloc(all, (*n + 1) * sizeof *all);
            struct application_stats *x = &all[(*n)++];
            uint64_t now_ms = application_now_ms(a);
            *x = (struct application_stats){.workers = leases_live(t, now_ms)};
            snprintf(x->name, sizeof x->name, "%s", own->name + 1);
            snprintf(x->account, sizeof x->account, "%s", own->account);
            count(t, now_ms, x);
            application_job_stats(a, x);
        }
    }
    return all;
}
