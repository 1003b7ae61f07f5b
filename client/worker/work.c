/* work.c: what nodes hand over (server/work/work.h): calls of functions, statements, checks of queries.
 *
 * One thread has a connection to each node of the cluster, with some requests for work waiting there. For each
 * piece that comes it starts a thread, which blocks until it is done; the answer goes back by the same
 * connection. Each answer names the cluster's nodes, so they may come and go. */
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/process.h"
#include "client/worker/work_impl.h"
#include "proto/base.h"
#include "proto/crc32c.h"
#include "storage/env_uv.h"

enum {
    TAKES = 4,       /* that wait at each node */
    TASKS_MAX = 256, /* threads at a time */
    CHECKS_MAX =
        4, /* of them for queries that are checked; the setting `statements` is for those */
    EVENTS_MAX = 256 << 20, /* bytes of what came with them. Beyond either nothing more is taken */
    TAKE_MS = 15000,        /* a node answers within 5 s */
    DONE_MS = 20000,
    AGAIN_MS = 1000,   /* after a failure */
    LOOK_MS = 5000,    /* which nodes there are */
    FINISH_MS = 20000, /* for what runs when the worker ends */
    LINKS_MAX = 64
};

struct worker_work {
    struct worker *worker;
    pthread_t thread;
    struct env *env;
    struct sluice_client *seed; /* asks any node which others there are */
    struct link *links[LINKS_MAX];
    LIST_HEAD(, work_task) running;
    struct env_timer timer;
    struct env_msg stop;
    unsigned tasks, open; /* until their answers are told; clients that are not closed yet */
    unsigned checks;
    unsigned announcing;  /* announcements in flight */
    size_t events;        /* bytes */
    uint64_t stopping_ms; /* when that began; 0: it works */
    atomic_bool cut;      /* what runs is cut off */
    uint64_t looked_ms;
    bool queries; /* sluice-query is here */
    bool ended;
};

/* To one node. */
struct link {
    struct worker_work *work;
    struct sluice_client *client;
    char address[96];
    unsigned takes, tasks;
    uint64_t after_ms; /* nothing is taken before */
    bool announcing;   /* an announcement is in flight */
    bool listed;       /* the cluster has this node */
};

static void keep_taking(struct link *l);

/* ---- a piece of work ---- */

bool work_cut(const struct work_task *t)
{
    return atomic_load(&t->unwanted) || atomic_load(t->cut);
}

void work_failed(struct work_task *t, int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(t->why, sizeof t->why, format, args);
    va_end(args);
    t->done.code = code;
    t->done.why = t->why;
}

static void task_free(struct work_task *t)
{
    function_answer_free(&t->function);
    sluice__statement_reply__free_unpacked(t->unpacked, NULL);
    sluice__work__free_unpacked(t->m, NULL);
    free(t->output);
    free(t->payload);
    free(t);
}

static void told(const struct sluice_result *r, void *user)
{
    struct link *l = user;
    if (r->code != 0) {
        worker_log("error", "worker", "an answer did not reach %s: %s", l->address, r->message);
    }
    l->tasks--;
    l->work->tasks--;
    keep_taking(l);
}

static void tell(struct link *l, const Sluice__WorkDone *done, const void *payload, size_t len)
{
    const struct sluice_call_options o = {.timeout_ms = DONE_MS,
                                          .once = true,
                                          .patient = true,
                                          .payload = payload,
                                          .payload_len = len};
    if (sluice_call(l->client, FRAME_WORK_DONE, &done->base, &o, told, l) != 0) {
        l->tasks--;
        l->work->tasks--;
    }
}

static void came_back(struct env_msg *m)
{
    struct work_task *t = container_of(m, struct work_task, back);
    struct worker_work *w = t->work;
    pthread_join(t->thread, NULL);
    LIST_REMOVE(t, others);
    w->events -= t->len;
    w->checks -= t->m->check;
    if (t->m->statement != NULL) {
        atomic_fetch_sub(&w->worker->statements, 1);
        atomic_fetch_add(&w->worker->statements_done, 1);
        atomic_fetch_add(&w->worker->statements_failed, t->done.code != 0);
    }
    tell(t->link, &t->done, t->answer, t->answer_len);
    task_free(t);
}

static void *task_main(void *arg)
{
    struct work_task *t = arg;
    t->run(t);
    env_post(t->work->env, &t->back, came_back);
    return NULL;
}

static void task_begin(struct link *l, const Sluice__Work *m, const void *payload, size_t len)
{
    struct worker_work *w = l->work;
    struct work_task *t = xcalloc(1, sizeof *t);
    size_t n = sluice__work__get_packed_size(m);
    uint8_t *packed = xmalloc(n + 1);
    sluice__work__pack(m, packed);
    *t = (struct work_task){.worker = w->worker,
                            .work = w,
                            .cut = &w->cut,
                            .link = l,
                            .m = sluice__work__unpack(NULL, n, packed),
                            .payload = xmalloc(len + 1),
                            .len = len,
                            .run = m->invoke != NULL      ? work_call_run
                                   : m->statement != NULL ? work_statement_run
                                                          : work_check_run};
    free(packed);
    memcpy(t->payload, len > 0 ? payload : "", len);
    sluice__work_done__init(&t->done);
    t->done.id = m->id;
    LIST_INSERT_HEAD(&w->running, t, others);
    l->tasks++;
    w->tasks++;
    w->events += len;
    w->checks += m->check;
    atomic_fetch_add(&w->worker->statements, m->statement != NULL);
    int code = t->m != NULL ? pthread_create(&t->thread, NULL, task_main, t) : -1;
    if (code != 0) {
        memory_exhausted(NULL, sizeof *t);
    }
}

/* ---- taking ---- */

static void refuse(struct link *l, uint64_t id, int code, const char *why)
{
    Sluice__WorkDone done = SLUICE__WORK_DONE__INIT;
    done.id = id;
    done.code = code;
    done.why = (char *)(uintptr_t)why;
    l->tasks++;
    l->work->tasks++;
    tell(l, &done, NULL, 0);
}

/* Nobody waits for what came from this node by that number. */
static void forget(struct link *l, uint64_t id)
{
    struct work_task *t;
    LIST_FOREACH(t, &l->work->running, others)
    {
        if (t->link == l && t->m->id == id) {
            atomic_store(&t->unwanted, true);
        }
    }
}

static void take(struct link *l, const Sluice__Work *m, const void *payload, size_t len)
{
    const struct worker_work *w = l->work;
    uint32_t crc = m->invoke != NULL ? m->invoke->crc : 0;
    unsigned statements = atomic_load(&w->worker->statements);
    if (crc != 0 && crc != crc32c(0, payload, len)) {
        refuse(l, m->id, SLUICE_E_CORRUPT, "the event was damaged on its way to the worker");
    } else if ((m->statement != NULL && statements >= w->worker->settings->statements_max) ||
               (m->check && w->checks >= CHECKS_MAX)) {
        refuse(l, m->id, SLUICE_E_BUSY,
               "the worker runs as many statements as it may. Try again in a moment");
    } else if (m->invoke != NULL || m->statement != NULL || m->check) {
        task_begin(l, m, payload, len);
    }
}

static void taken(const struct sluice_result *r, void *user)
{
    struct link *l = user;
    l->takes--;
    if (r->code != 0) {
        l->after_ms = worker_now_ms() + AGAIN_MS;
        return;
    }
    const Sluice__Work *m = (const Sluice__Work *)r->reply;
    if (m->ended != 0) {
        forget(l, m->ended);
    } else if (m->id != 0) {
        take(l, m, r->payload, r->payload_len);
    }
    keep_taking(l);
}

static void keep_taking(struct link *l)
{
    struct worker_work *w = l->work;
    Sluice__WorkTake m = SLUICE__WORK_TAKE__INIT;
    const struct sluice_call_options o = {.timeout_ms = TAKE_MS, .once = true, .patient = true};
    m.worker = w->worker->name;
    m.no_calls = w->worker->settings->function.off;
    m.statements = w->queries;
    if (m.no_calls && w->worker->settings->statements_max == 0) {
        return;
    }
    while (w->stopping_ms == 0 && l->listed && l->takes < TAKES && w->tasks < TASKS_MAX &&
           w->events < EVENTS_MAX && worker_now_ms() >= l->after_ms &&
           sluice_call(l->client, FRAME_WORK_TAKE, &m.base, &o, taken, l) == 0) {
        l->takes++;
    }
}

/* ---- nodes ---- */

static void client_closed(void *user)
{
    struct worker_work *w = user;
    w->open--;
    env_stop(w->env); /* work_main() looks what is left */
}

static struct sluice_client *client_open(struct worker_work *w, const char *endpoints)
{
    struct sluice_client_options o = w->worker->client;
    struct sluice_client *client;
    o.endpoints = endpoints;
    int code = sluice_client_open(w->env, &o, &client);
    if (code != 0) { /* main.c has opened one with the same settings */
        return NULL;
    }
    w->open++;
    return client;
}

static struct link **link_place(struct worker_work *w, const char *address)
{
    struct link **free_place = NULL;
    for (size_t i = 0; i < LINKS_MAX; i++) {
        if (w->links[i] == NULL) {
            free_place = free_place != NULL ? free_place : &w->links[i];
        } else if (strcmp(w->links[i]->address, address) == 0) {
            return &w->links[i];
        }
    }
    return free_place;
}

/* Links follow the list. One to a node that is gone ends when nothing waits for it any more. */
static void take_nodes(struct worker_work *w, char *const *nodes, size_t n)
{
    for (size_t i = 0; i < LINKS_MAX; i++) {
        if (w->links[i] != NULL) {
            w->links[i]->listed = false;
        }
    }
    for (size_t i = 0; i < n; i++) {
        struct link **place = link_place(w, nodes[i]);
        struct sluice_client *client =
            place != NULL && *place == NULL ? client_open(w, nodes[i]) : NULL;
        if (client != NULL) {
            *place = xcalloc(1, sizeof **place);
            (*place)->work = w;
            (*place)->client = client;
            snprintf((*place)->address, sizeof(*place)->address, "%s", nodes[i]);
        }
        if (place != NULL && *place != NULL) {
            (*place)->listed = true;
            keep_taking(*place);
        }
    }
}

static void announcement_done(const struct sluice_result *r, void *user)
{
    struct link *l = user;
    struct worker_work *w = l->work;
    l->announcing = false;
    w->announcing--;
    if (r->code == 0) {
        scheduler_update_peers(w->worker, (const Sluice__Work *)r->reply);
    }
    if (w->stopping_ms != 0 && w->announcing == 0 && w->tasks == 0) {
        w->ended = true;
        env_stop(w->env);
    }
}

/* Announces this worker to every node. A worker that cannot list the jobs claims no share. */
static void announce_to_nodes(struct worker_work *w)
{
    Sluice__WorkTake m = SLUICE__WORK_TAKE__INIT;
    Sluice__WorkerPresence presence;
    const struct sluice_call_options o = {.timeout_ms = AGAIN_MS};
    scheduler_fill_presence(w->worker, &presence);
    presence.leaving = w->stopping_ms != 0;
    m.worker = w->worker->name;
    m.look = m.no_calls = true;
    m.presence = &presence;
    for (size_t i = 0; i < LINKS_MAX && atomic_load(&w->worker->connected); i++) {
        struct link *l = w->links[i];
        if (l != NULL && l->listed && !l->announcing &&
            sluice_call(l->client, FRAME_WORK_TAKE, &m.base, &o, announcement_done, l) == 0) {
            l->announcing = true;
            w->announcing++;
        }
    }
    free(presence.declined);
}

static void looked(const struct sluice_result *r, void *user)
{
    struct worker_work *w = user;
    if (r->code == 0 && w->stopping_ms == 0) {
        const Sluice__Work *m = (const Sluice__Work *)r->reply;
        take_nodes(w, m->nodes, m->n_nodes);
        announce_to_nodes(w);
    }
}

static void look(struct worker_work *w)
{
    Sluice__WorkTake m = SLUICE__WORK_TAKE__INIT;
    m.worker = w->worker->name;
    m.look = true;
    m.no_calls = true; /* this is no request for work */
    w->looked_ms = worker_now_ms();
    char program[PROCESS_PATH_MAX]; /* its package may come and go */
    w->queries = w->worker->settings->statements_max > 0 && process_find("sluice-query", program);
    sluice_call(w->seed, FRAME_WORK_TAKE, &m.base,
                &(struct sluice_call_options){.timeout_ms = LOOK_MS - AGAIN_MS}, looked, w);
}

/* ---- the thread ---- */

static void link_close(struct worker_work *w, struct link **place)
{
    sluice_client_close((*place)->client, client_closed, w); /* what waits ends within the call */
    free(*place);
    *place = NULL;
}

static void turn(struct env_timer *t)
{
    struct worker_work *w = container_of(t, struct worker_work, timer);
    uint64_t now = worker_now_ms();
    for (size_t i = 0; i < LINKS_MAX; i++) {
        struct link *l = w->links[i];
        if (l != NULL && !l->listed && l->tasks == 0 && l->takes == 0) {
            link_close(w, &w->links[i]);
        } else if (l != NULL) {
            keep_taking(l);
        }
    }
    if (w->stopping_ms != 0 && now - w->stopping_ms >= FINISH_MS) {
        atomic_store(&w->cut, true);
    }
    if (w->stopping_ms != 0 && w->tasks == 0 && w->announcing == 0) {
        w->ended = true;
        env_stop(w->env);
        return;
    }
    if (w->stopping_ms == 0) {
        announce_to_nodes(w);
    }
    if (w->stopping_ms == 0 && w->seed != NULL && now - w->looked_ms >= LOOK_MS) {
        look(w);
    }
    env_timer_start_ms(&w->timer, AGAIN_MS);
}

static void stop_here(struct env_msg *m)
{
    struct worker_work *w = container_of(m, struct worker_work, stop);
    w->stopping_ms = worker_now_ms();
    announce_to_nodes(w);
    env_timer_start_ms(&w->timer, 0);
}

static void *work_main(void *arg)
{
    struct worker_work *w = arg;
    w->seed = client_open(w, w->worker->settings->endpoints);
    if (w->seed != NULL) {
        look(w);
    }
    env_timer_init(w->env, &w->timer, turn);
    env_timer_start_ms(&w->timer, AGAIN_MS);
    while (!w->ended) {
        env_uv_run(w->env);
    }
    env_timer_close(&w->timer);
    for (size_t i = 0; i < LINKS_MAX; i++) {
        if (w->links[i] != NULL) {
            link_close(w, &w->links[i]);
        }
    }
    if (w->seed != NULL) {
        sluice_client_close(w->seed, client_closed, w);
    }
    while (w->open > 0) {
        env_uv_run(w->env);
    }
    return NULL;
}

struct worker_work *worker_work_open(struct worker *worker)
{
    struct worker_work *w = xcalloc(1, sizeof *w);
    w->worker = worker;
    LIST_INIT(&w->running);
    if (env_uv_open(&w->env) != 0 || pthread_create(&w->thread, NULL, work_main, w) != 0) {
        memory_exhausted(NULL, sizeof *w);
    }
    return w;
}

void worker_work_close(struct worker_work *w)
{
    if (w == NULL) {
        return;
    }
    env_post(w->env, &w->stop, stop_here);
    pthread_join(w->thread, NULL);
    env_uv_close(w->env);
    free(w);
}
