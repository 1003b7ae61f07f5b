/* work.c: see work.h.
 *
 *   asked on its lane -> WAITING on lane 0 -> RUNNING at a worker -> answered on its lane
 *
 * A function that the map does not have may have been made a moment ago: its call waits for a newer map. Statements
 * and checks end with whoever wants them: the worker hears of it by one of its requests for work. */
#include "server/work/work.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/error.h"
#include "proto/unpack.h"
#include "server/lane/lane.h"
#include "server/work/presence.h"
#include "server/work/work_impl.h"

enum { DOUBT_MS = 1500, ENDED_MAX = 1000 };

TAILQ_HEAD(work_calls, work_call);

/* Workers do not all do everything: calls of functions are one group, the rest the other. */
enum work_group { CALLS, STATEMENTS, GROUPS };

/* On lane 0. */
struct work_queue {
    struct work_calls waiting, running;
    TAILQ_HEAD(, work_taker) takers;
    uint64_t made; /* calls, for their ids */
    unsigned n;
    struct {
        uint64_t heard_ms; /* when a worker asked for such work last; 0: never */
        unsigned running;
    } groups[GROUPS];
    struct { /* what workers do in vain: they have not heard of it yet */
        uint64_t worker, id;
    } ended[ENDED_MAX];
    size_t n_ended;
    struct presence presence;
    bool closed;
};

static struct work_queue *work_of(struct lane *zero)
{
    if (zero->work == NULL) {
        struct work_queue *w = xcalloc(1, sizeof *w);
        TAILQ_INIT(&w->waiting);
        TAILQ_INIT(&w->running);
        TAILQ_INIT(&w->takers);
        zero->work = w;
    }
    return zero->work;
}

static enum work_group group_of(const struct work_call *k)
{
    return k->kind == WORK_INVOKE ? CALLS : STATEMENTS;
}

/* ---- back to the caller ---- */

static void came_back(struct lane *l, void *arg)
{
    (void)l;
    struct work_call *k = arg;
    struct work_result r = {.code = k->code,
                            .why = k->why,
                            .invoke = k->result != NULL ? k->result->invoke : NULL,
                            .statement = k->result != NULL ? k->result->statement : NULL,
                            .payload = k->payload,
                            .len = k->len};
    if (k->done != NULL) {
        k->done(k->arg, &r);
        k->payload = r.payload;
    }
    free(k->payload);
    sluice__work__free_unpacked(k->m, NULL);
    sluice__work_done__free_unpacked(k->result, NULL);
    free(k);
}

/* With k->why. */
static void end(struct work_queue *w, struct work_call *k, int code)
{
    k->code = code;
    if (k->worker != 0) {
        TAILQ_REMOVE(&w->running, k, others);
        w->groups[group_of(k)].running--;
    } else {
        TAILQ_REMOVE(&w->waiting, k, others);
    }
    w->n--;
    if (code != 0) {
        free(k->payload);
        k->payload = NULL;
        k->len = 0;
    }
    lane_run(k->from, came_back, k);
}

static void end_with(struct work_queue *w, struct work_call *k, int code, const char *why)
{
    snprintf(k->why, sizeof k->why, "%s", why);
    end(w, k, code);
}

/* Nobody wants it any more. A function goes on, as it may have begun something. */
static void abandon(struct work_queue *w, struct work_call *k)
{
    if (k->worker != 0 && k->kind != WORK_INVOKE && w->n_ended < ENDED_MAX) {
        w->ended[w->n_ended].worker = k->worker; /* beyond the bound it ends by its own time */
        w->ended[w->n_ended++].id = k->m->id;
    }
    end_with(w, k, k->worker != 0 ? SLUICE_E_TIMEOUT : SLUICE_E_SHUTTING_DOWN,
             "the caller has gone");
}

/* ---- handing over ---- */

/* The worker learns from each answer where the cluster's nodes are. */
static size_t list_nodes(const struct lane *zero, char addresses[WORK_NODES_MAX][96],
                         char *list[WORK_NODES_MAX])
{
    size_t n = 0;
    for (unsigned i = 0; zero->map != NULL && i < zero->map->n_nodes && n < WORK_NODES_MAX; i++) {
        const struct map_node *node = &zero->map->nodes[i];
        if (node->state == NODE_ALIVE) {
            lane_node_address(zero, node->id, addresses[n]);
            list[n] = addresses[n];
            n++;
        }
    }
    return n;
}

/* k NULL: nothing. ended: what it does in vain; 0: nothing. */
static void give(struct lane *zero, struct work_taker *t, struct work_call *k, uint64_t ended)
{
    char addresses[WORK_NODES_MAX][96], *list[WORK_NODES_MAX];
    Sluice__Work m = SLUICE__WORK__INIT;
    void *payload = NULL;
    size_t len = 0;
    if (k != NULL) {
        m = *k->m;
        payload = k->payload;
        len = k->len;
        k->payload = NULL;
        k->len = 0;
    }
    m.nodes = list;
    m.n_nodes = list_nodes(zero, addresses, list);
    m.ended = ended;
    if (t->look && t->presence != NULL) {
        struct presence *p = &zero->work->presence;
        presence_announce(p, t->presence, env_now_ms(zero->env));
        m.workers = p->workers;
        m.n_workers = p->n;
    }
    TAILQ_REMOVE(&zero->work->takers, t, others);
    t->give(t, &m, payload, len);
}

static struct work_taker *taker_for(struct work_queue *w, enum work_group group)
{
    struct work_taker *t;
    TAILQ_FOREACH(t, &w->takers, others)
    {
        if (group == CALLS ? t->calls : t->statements) {
            return t;
        }
    }
    return NULL;
}

/* Those who can be reached hear what they do in vain. */
static void tell_ended(struct lane *zero)
{
    struct work_queue *w = zero->work;
    struct work_taker *t, *next;
    for (size_t i = 0; i < w->n_ended;) {
        bool told = false;
        TAILQ_FOREACH_SAFE(t, &w->takers, others, next)
        {
            if (t->owner == w->ended[i].worker && !told) {
                give(zero, t, NULL, w->ended[i].id);
                told = true;
            }
        }
        if (told) {
            w->ended[i] = w->ended[--w->n_ended];
        } else {
            i++;
        }
    }
}

static void hand_over(struct lane *zero, struct work_taker *t, struct work_call *k)
{
    struct work_queue *w = zero->work;
    int code = work_equip(zero, k, k->why);
    if (code != 0) {
        end(w, k, code);
        return;
    }
    TAILQ_REMOVE(&w->waiting, k, others);
    TAILQ_INSERT_TAIL(&w->running, k, others);
    w->groups[group_of(k)].running++;
    k->worker = t->owner;
    k->deadline_ms = env_now_ms(zero->env) + work_patience_ms(k);
    give(zero, t, k, 0);
}

/* As far as there are workers for it. */
static void match(struct lane *zero)
{
    struct work_queue *w = work_of(zero);
    uint64_t now = env_now_ms(zero->env);
    struct work_call *k, *next;
    bool stuck[GROUPS] = {false}; /* nobody takes this one, and so none behind it */
    tell_ended(zero);
    TAILQ_FOREACH_SAFE(k, &w->waiting, others, next)
    {
        if (stuck[group_of(k)]) {
            continue;
        }
        int code = work_judge(zero, k, k->why);
        if (code == WORK_DOUBT && now - k->since_ms < DOUBT_MS) {
            continue;
        }
        struct work_taker *t = taker_for(w, group_of(k));
        if (code != 0) {
            end(w, k, code == WORK_DOUBT ? SLUICE_E_NOT_FOUND : code);
        } else if (k->kind == WORK_INVOKE && k->m->invoke->dry_run) {
            k->result = sluice__work_done__unpack(unpack_memory(), 2, (const uint8_t *)"\x22\0");
            free(k->payload);
            k->payload = NULL;
            k->len = 0;
            end(w, k, 0);
        } else if (t != NULL) {
            hand_over(zero, t, k);
        } else {
            stuck[group_of(k)] = true;
        }
        if (stuck[CALLS] && stuck[STATEMENTS]) {
            break;
        }
    }
}

/* ---- callers ---- */

static void arrived(struct lane *zero, void *arg)
{
    struct work_call *k = arg;
    struct work_queue *w = work_of(zero);
    k->since_ms = env_now_ms(zero->env);
    k->m->id = ++w->made;
    TAILQ_INSERT_TAIL(&w->waiting, k, others);
    w->n++;
    int code = k->code != 0 ? k->code : work_judge_new(k, k->why);
    if (w->closed) {
        end_with(w, k, SLUICE_E_SHUTTING_DOWN, "the node is stopping");
    } else if (w->n > WORK_CALLS_MAX) {
        snprintf(k->why, sizeof k->why, "%d calls wait for workers at this node", WORK_CALLS_MAX);
        end(w, k, SLUICE_E_BUSY);
    } else if (code != 0) {
        end(w, k, code);
    } else {
        match(zero);
    }
}

/* A copy, with whatever the message points to. */
static Sluice__Work *work_copy(const Sluice__Work *m)
{
    size_t n = sluice__work__get_packed_size(m);
    uint8_t *packed = xmalloc(n + 1);
    sluice__work__pack(m, packed);
    Sluice__Work *copy = sluice__work__unpack(unpack_memory(), n, packed);
    free(packed);
    sluice_assert(copy != NULL);
    return copy;
}

struct work_call *work_wants(struct lane *l, const struct work_wanted *w,
                             void (*done)(void *arg, struct work_result *r), void *arg)
{
    Sluice__Work m = SLUICE__WORK__INIT;
    struct work_call *k = xcalloc(1, sizeof *k);
    m.invoke = (Sluice__Invoke *)(uintptr_t)w->invoke;
    m.statement = (Sluice__Statement *)(uintptr_t)w->statement;
    m.account = w->invoke != NULL      ? w->invoke->account
                : w->statement != NULL ? w->statement->account
                                       : m.account;
    m.check = w->check;
    *k = (struct work_call){.from = l,
                            .kind = w->check               ? WORK_CHECK
                                    : w->statement != NULL ? WORK_STATEMENT
                                                           : WORK_INVOKE,
                            .owner = w->owner,
                            .m = work_copy(&m),
                            .payload = w->payload,
                            .len = w->len,
                            .done = done,
                            .arg = arg};
    if (w->caller != NULL) {
        k->caller = *w->caller;
    }
    k->code = work_authorize(l, k, k->why);
    lane_run(l->node->lanes[0], arrived, k);
    return k;
}

struct work_call *work_check_query(struct lane *l, const void *query, size_t n,
                                   void (*done)(void *arg, struct work_result *r), void *arg)
{
    void *copy = xmalloc(n + 1);
    memcpy(copy, query, n);
    return work_wants(l, &(struct work_wanted){.check = true, .payload = copy, .len = n}, done,
                      arg);
}

void work_forget(struct work_call *k)
{
    k->done = NULL;
    atomic_store(&k->forgotten, true); /* lane 0 sees it at its next tick */
}

/* ---- workers ---- */

void work_take(struct lane *zero, struct work_taker *t)
{
    struct work_queue *w = work_of(zero);
    if (w->closed) {
        t->give(t, NULL, NULL, 0);
        return;
    }
    t->since_ms = env_now_ms(zero->env);
    w->groups[CALLS].heard_ms = t->calls ? t->since_ms : w->groups[CALLS].heard_ms;
    w->groups[STATEMENTS].heard_ms = t->statements ? t->since_ms : w->groups[STATEMENTS].heard_ms;
    TAILQ_INSERT_TAIL(&w->takers, t, others);
    if (t->look) {
        give(zero, t, NULL, 0);
    } else {
        match(zero);
    }
}

static struct work_call *running(struct work_queue *w, uint64_t worker, uint64_t id)
{
    struct work_call *k;
    TAILQ_FOREACH(k, &w->running, others)
    {
        if (k->m->id == id && k->worker == worker) {
            return k;
        }
    }
    return NULL;
}

void work_finish(struct lane *zero, uint64_t owner, const Sluice__WorkDone *m, void *payload,
                 size_t len)
{
    struct work_queue *w = work_of(zero);
    struct work_call *k = running(w, owner, m->id);
    for (size_t i = 0; i < w->n_ended; i++) {
        if (w->ended[i].worker == owner && w->ended[i].id == m->id) {
            w->ended[i] = w->ended[--w->n_ended];
            break;
        }
    }
    if (k == NULL) {
        free(payload);
        return;
    }
    w->groups[group_of(k)].heard_ms = env_now_ms(zero->env);
    k->payload = payload;
    k->len = len;
    if (m->code != 0 || !work_answered(k, m)) {
        end_with(w, k, m->code > 0 ? m->code : SLUICE_E_INTERNAL, m->why);
        return;
    }
    size_t n = sluice__work_done__get_packed_size(m);
    uint8_t *packed = xmalloc(n + 1);
    sluice__work_done__pack(m, packed);
    k->result = sluice__work_done__unpack(unpack_memory(), n, packed);
    free(packed);
    end_with(w, k, 0, "");
}

/* ---- both ---- */

static void gone_here(struct lane *zero, void *arg)
{
    uint64_t *owner = arg;
    struct work_queue *w = work_of(zero);
    struct work_taker *t, *next_taker;
    struct work_call *k, *next;
    TAILQ_FOREACH_SAFE(t, &w->takers, others, next_taker)
    {
        if (t->owner == *owner) {
            TAILQ_REMOVE(&w->takers, t, others);
            t->give(t, NULL, NULL, 0);
        }
    }
    TAILQ_FOREACH_SAFE(k, &w->running, others, next)
    {
        if (k->worker == *owner) {
            end(w, k, work_lost(k, "the worker was lost while", k->why));
        } else if (k->owner == *owner) {
            abandon(w, k);
        }
    }
    TAILQ_FOREACH_SAFE(k, &w->waiting, others, next)
    {
        if (k->owner == *owner) {
            abandon(w, k);
        }
    }
    for (size_t i = 0; i < w->n_ended;) {
        if (w->ended[i].worker == *owner) {
            w->ended[i] = w->ended[--w->n_ended];
        } else {
            i++;
        }
    }
    match(zero);
    free(owner);
}

void work_gone(struct lane *l, uint64_t owner)
{
    uint64_t *copy = xmalloc(sizeof *copy);
    *copy = owner;
    lane_run(l->node->lanes[0], gone_here, copy);
}

/* Is there anybody for such work? */
static bool heard(const struct work_queue *w, enum work_group group, uint64_t now)
{
    uint64_t heard_ms = w->groups[group].heard_ms;
    return w->groups[group].running > 0 ||
           (heard_ms != 0 && now - heard_ms < 2 * (uint64_t)WORK_TAKE_MS);
}

bool work_has_statements(const struct lane *zero)
{
    return zero->work != NULL && heard(zero->work, STATEMENTS, env_now_ms(zero->env));
}

bool work_has_calls(const struct lane *zero)
{
    return zero->work != NULL && heard(zero->work, CALLS, env_now_ms(zero->env));
}

/* Nobody is free: is there anybody at all? */
static void lose_patience(struct work_queue *w, struct work_call *k, uint64_t now)
{
    enum work_group group = group_of(k);
    uint64_t waited = now - k->since_ms;
    if (!heard(w, group, now) && waited >= WORK_NOBODY_MS) {
        end_with(w, k, SLUICE_E_REFUSED, work_nobody(k));
    } else if (waited >= WORK_BUSY_MS) {
        snprintf(k->why, sizeof k->why, "all workers have been busy for %d s", WORK_BUSY_MS / 1000);
        end(w, k, SLUICE_E_BUSY);
    }
}

void work_tick(struct lane *zero)
{
    struct work_queue *w = zero->work;
    if (w == NULL) {
        return;
    }
    uint64_t now = env_now_ms(zero->env);
    struct work_taker *t, *next_taker;
    struct work_call *k, *next;
    TAILQ_FOREACH_SAFE(k, &w->running, others, next)
    {
        if (atomic_load(&k->forgotten) && k->kind != WORK_INVOKE) {
            abandon(w, k);
        } else if (now >= k->deadline_ms) {
            end(w, k, work_lost(k, "the worker has not answered in time while", k->why));
        }
    }
    match(zero);
    TAILQ_FOREACH_SAFE(t, &w->takers, others, next_taker)
    {
        if (now - t->since_ms >= WORK_TAKE_MS) {
            give(zero, t, NULL, 0);
        }
    }
    TAILQ_FOREACH_SAFE(k, &w->waiting, others, next)
    {
        if (atomic_load(&k->forgotten) && k->kind != WORK_INVOKE) {
            abandon(w, k);
        } else {
            lose_patience(w, k, now);
        }
    }
}

void work_close(struct lane *zero)
{
    struct work_queue *w = work_of(zero);
    struct work_taker *t;
    struct work_call *k;
    w->closed = true;
    presence_clear(&w->presence);
    while ((t = TAILQ_FIRST(&w->takers)) != NULL) {
        TAILQ_REMOVE(&w->takers, t, others);
        t->give(t, NULL, NULL, 0);
    }
    while ((k = TAILQ_FIRST(&w->waiting)) != NULL) {
        end_with(w, k, SLUICE_E_SHUTTING_DOWN, "the node is stopping");
    }
    while ((k = TAILQ_FIRST(&w->running)) != NULL) {
        end(w, k, work_lost(k, "the node stopped while", k->why));
    }
}
