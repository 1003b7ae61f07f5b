/* paced_reader.c: see paced_reader.h. */
#include "server/tiering/verify/paced_reader.h"

#include <errno.h>
#include <stdlib.h>

#include "proto/base.h"
#include "server/lane/node_memory.h"

enum {
    ATTEMPTS = 5,
    RETRY_MS = 500, /* doubles with each attempt */
    HELD_BYTES_MAX = 32 << 20,
    REQUESTS_PER_S = 500,
    BACKGROUND_REQUESTS_PER_S = 10,
    BACKGROUND_BYTES_PER_S = 16 << 20
};

struct paced_read {
    TAILQ_ENTRY(paced_read) queue;
    struct paced_reader *reader;
    struct object_request *original, *attempt; /* only the attempt is submitted */
    object_done_cb done;
    void *user;
    unsigned failures;
    uint64_t due_ms, held;
};

void paced_reader_init(struct paced_reader *p, struct lane *l, struct object_store *const *store,
                       bool background)
{
    uint64_t rate = l->node->settings.store_rate, now = env_now_ms(l->env);
    if (background && (rate == 0 || rate > BACKGROUND_BYTES_PER_S)) {
        rate = BACKGROUND_BYTES_PER_S;
    }
    *p = (struct paced_reader){.lane = l, .store = store};
    quota_init(&p->bytes, rate, 0, now);
    quota_init(&p->requests, background ? BACKGROUND_REQUESTS_PER_S : REQUESTS_PER_S, 0, now);
    TAILQ_INIT(&p->reads);
}

static void end_attempt(struct paced_read *x)
{
    transfer_release(x->reader->lane->node->memory, x->held);
    x->reader->held -= x->held;
    x->held = 0;
    x->attempt = NULL;
}

static void remove_read(struct paced_read *x)
{
    TAILQ_REMOVE(&x->reader->reads, x, queue);
    x->reader->n_reads--;
    object_request_free(x->original);
    free(x);
}

void paced_reader_cancel(struct paced_reader *p)
{
    struct paced_read *x, *next;
    TAILQ_FOREACH_SAFE(x, &p->reads, queue, next)
    {
        object_request_cancel(x->attempt);
        end_attempt(x);
        remove_read(x);
    }
}

static void on_attempt(struct object_request *r)
{
    struct paced_read *x = r->user;
    struct paced_reader *p = x->reader;
    uint64_t now = env_now_ms(p->lane->env);
    end_attempt(x);
    if (r->status == 0 && r->op == OBJECT_GET) {
        quota_take(&p->bytes, r->len, now);
        p->lane->metrics.store_verified_bytes_total += r->len;
    }
    if (r->status == -EIO && ++x->failures < ATTEMPTS) {
        x->due_ms = now + ((uint64_t)RETRY_MS << (x->failures - 1));
        object_request_free(r);
        return;
    }
    object_done_cb done = x->done;
    r->user = x->user;
    remove_read(x);
    paced_reader_tick(p);
    done(r);
}

/* Returns false if the request has to wait for the limits. */
static bool start_attempt(struct paced_read *x, uint64_t now)
{
    struct paced_reader *p = x->reader;
    struct lane *l = p->lane;
    const struct object_request *o = x->original;
    uint64_t bytes = o->op == OBJECT_GET && o->len >= TRANSFER_SMALL_BYTES ? o->len : 0;
    if (quota_wait_ms(&p->requests, 1, now) > 0 || quota_wait_ms(&p->bytes, 1, now) > 0 ||
        (p->held > 0 && p->held + bytes > HELD_BYTES_MAX) ||
        (bytes > 0 &&
         !transfer_reserve(l->node->memory, l->number, TRANSFER_RESTORE, bytes, now))) {
        return false;
    }
    quota_take(&p->requests, 1, now);
    x->held = bytes;
    p->held += bytes;
    x->attempt = object_request_new(o->op, o->name);
    memcpy(x->attempt->after, o->after, sizeof o->after);
    x->attempt->offset = o->offset;
    x->attempt->len = o->len;
    object_store_submit(*p->store, x->attempt, on_attempt, x);
    return true;
}

void paced_reader_tick(struct paced_reader *p)
{
    struct paced_read *x;
    TAILQ_FOREACH(x, &p->reads, queue)
    {
        uint64_t now = env_now_ms(p->lane->env);
        if (x->attempt == NULL && now >= x->due_ms &&
            (*p->store == NULL || !start_attempt(x, now))) {
            return;
        }
    }
}

void paced_reader_submit(struct paced_reader *p, struct object_request *r, object_done_cb done,
                         void *user)
{
    struct paced_read *x = xmalloc(sizeof *x);
    *x = (struct paced_read){.reader = p, .original = r, .done = done, .user = user};
    TAILQ_INSERT_TAIL(&p->reads, x, queue);
    p->n_reads++;
    paced_reader_tick(p);
}
