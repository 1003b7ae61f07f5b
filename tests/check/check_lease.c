/* check_lease.c: checks the workers that share an application's shards. A shard has one lease
 * holder at a time (anomaly 17), only the holder's checkpoints are accepted (18), checkpoints never
 * go back (19), and shards are shared equally (27). */
#include <stdlib.h>

#include "proto/base.h"
#include "tests/check/check_judge.h"

enum { CHANGED_HANDS_MIN = 4, SHARED_NS_SECONDS = 10 };

static int compare(uint64_t x, uint64_t y)
{
    return x < y ? -1 : x > y;
}

static int by_shard_and_start(const void *a, const void *b)
{
    const struct check_hold *x = a, *y = b;
    int c = compare(x->application, y->application);
    c = c != 0 ? c : compare(x->shard, y->shard);
    c = c != 0 ? c : compare(x->start, y->start);
    return c != 0 ? c : compare(x->end, y->end);
}

static bool same_tenure(const struct check_hold *a, const struct check_hold *b)
{
    return a->process == b->process && a->session == b->session && a->shard == b->shard;
}

/* Returns the tenures sorted by shard and start; the caller frees them. A worker logs a tenure
 * repeatedly, each time from its start, so only the longest entry is kept. */
static struct check_hold *tenures_of(const struct history *h, size_t *n)
{
    struct check_hold *v = xmalloc((h->n_holds + 1) * sizeof *v);
    if (h->n_holds > 0) {
        memcpy(v, h->holds, h->n_holds * sizeof *v);
        qsort(v, h->n_holds, sizeof *v, by_shard_and_start);
    }
    *n = 0;
    for (size_t i = 0; i < h->n_holds; i++) {
        *n -= *n > 0 && same_tenure(&v[*n - 1], &v[i]);
        v[(*n)++] = v[i];
    }
    return v;
}

/* Returns the shard's next tenure after the one that saved checkpoint `c`, or NULL. */
static const struct check_hold *successor(const struct check_hold *v, size_t n,
                                          const struct check_checkpoint *c)
{
    size_t i = 0;
    while (i < n &&
           !(v[i].process == c->process && v[i].session == c->session && v[i].shard == c->shard)) {
        i++;
    }
    return i + 1 < n && v[i + 1].shard == c->shard && v[i + 1].application == c->application
               ? &v[i + 1]
               : NULL;
}

static void check_checkpoint(struct judge *j, const struct check_checkpoint *c,
                             const struct check_hold *next)
{
    if (c->start > next->start) {
        anomaly(j, 18, c->shard, c->end,
                "a checkpoint of worker %u was taken at offset %llu, though worker %u had the "
                "shard before it was sent",
                c->process, (ull)c->to, next->process);
    } else if (next->from < c->to) {
        anomaly(j, 19, c->shard, next->start,
                "worker %u began at offset %llu, though worker %u had saved a checkpoint at %llu",
                next->process, (ull)next->from, c->process, (ull)c->to);
    }
}

void check_leases(struct judge *j)
{
    const struct history *h = j->h;
    size_t n, changed = 0;
    struct check_hold *v = tenures_of(h, &n);
    for (size_t i = 1; i < n; i++) {
        const struct check_hold *a = &v[i - 1], *b = &v[i];
        j->s->steps++;
        if (a->application != b->application || a->shard != b->shard) {
            continue;
        }
        changed++;
        if (b->start < a->end) {
            anomaly(j, 17, b->shard, b->start,
                    "worker %u began to hold it %.3f s before worker %u held it last", b->process,
                    (double)(a->end - b->start) / 1e9, a->process);
        }
    }
    for (size_t i = 0; i < h->n_checkpoints; i++) {
        const struct check_checkpoint *c = &h->checkpoints[i];
        const struct check_hold *next = c->result == CHECK_OK ? successor(v, n, c) : NULL;
        if (next != NULL) {
            check_checkpoint(j, c, next);
        }
    }
    for (size_t i = 0; i < h->n_shares; i++) {
        const struct check_shares *s = &h->shares[i];
        if (s->most > s->least + 1 || s->at > s->since + SHARED_NS_SECONDS * 1000000000ull) {
            anomaly(j, 27, CHECK_SHARD_UNKNOWN, s->at,
                    "%.1f s after the last change one worker has %u shards and another %u",
                    (double)(s->at - s->since) / 1e9, s->most, s->least);
        }
    }
    if (h->n_holds > 0 && changed < CHANGED_HANDS_MIN) {
        check_reason(j->s, "shards passed from one worker to the next only %zu times", changed);
    }
    j->s->changed_hands = changed;
    free(v);
}
