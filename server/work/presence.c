/* The table of live workers; see presence.h. */
#include "server/work/presence.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

static void presence_remove(struct presence *p, size_t i)
{
    free(p->workers[i]->declined);
    free(p->workers[i]);
    p->n--;
    p->workers[i] = p->workers[p->n];
    p->seen_ms[i] = p->seen_ms[p->n];
}

void presence_announce(struct presence *p, const Sluice__WorkerPresence *m, uint64_t now_ms)
{
    size_t declined = m->n_declined;
    for (size_t i = 0; i < p->n;) {
        uint64_t age_ms = now_ms - p->seen_ms[i];
        if (age_ms >= PRESENCE_EXPIRY_MS || p->workers[i]->instance == m->instance) {
            presence_remove(p, i);
        } else {
            p->workers[i]->age_ms = (uint32_t)age_ms;
            declined += p->workers[i++]->n_declined;
        }
    }
    if (p->n == PRESENCE_WORKERS_MAX || declined > PRESENCE_DECLINED_MAX) {
        return;
    }
    Sluice__WorkerPresence *copy = xmalloc(sizeof *copy);
    sluice__worker_presence__init(copy);
    copy->instance = m->instance;
    copy->leaving = m->leaving;
    copy->n_declined = m->n_declined;
    if (m->n_declined > 0) {
        copy->declined = xmalloc(m->n_declined * sizeof *m->declined);
        memcpy(copy->declined, m->declined, m->n_declined * sizeof *m->declined);
    }
    p->workers[p->n] = copy;
    p->seen_ms[p->n++] = now_ms;
}

void presence_clear(struct presence *p)
{
    while (p->n > 0) {
        presence_remove(p, 0);
    }
}
