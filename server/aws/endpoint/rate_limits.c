/* rate_limits.c: see rate_limits.h. */
#include "server/aws/endpoint/rate_limits.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/endpoint/call.h"
#include "server/quota.h"

enum { BURST_S = 2, KEPT = 512 };

struct rates_of {
    struct rates_of *next;
    char whose[RATES_KEY_SIZE];
    struct quota buckets[AWS_OPERATION_COUNT]; /* of rate 0: not asked for yet */
};

struct kinesis_rates {
    struct rates_of *first; /* the one asked for last */
    unsigned n;
};

struct kinesis_rates *rates_make(void) { return xcalloc(1, sizeof(struct kinesis_rates)); }

void rates_free(struct kinesis_rates *r)
{
    while (r != NULL && r->first != NULL) {
        struct rates_of *a = r->first;
        r->first = a->next;
        free(a);
    }
    free(r);
}

static struct rates_of *find(struct kinesis_rates *r, const char *whose)
{
    struct rates_of **at = &r->first;
    while (*at != NULL && strcmp((*at)->whose, whose) != 0) {
        if ((*at)->next == NULL && r->n == KEPT) { /* the one that was not asked for longest is as good as new */
            free(*at);
            *at = NULL;
            r->n--;
            break;
        }
        at = &(*at)->next;
    }
    struct rates_of *a = *at;
    if (a == NULL) {
        a = xcalloc(1, sizeof *a);
        snprintf(a->whose, sizeof a->whose, "%s", whose);
        r->n++;
    } else {
        *at = a->next;
    }
    a->next = r->first;
    r->first = a;
    return a;
}

bool rates_take(struct kinesis_rates *r, const char *whose, unsigned operation, uint32_t per_s, uint64_t now_ms)
{
    sluice_assert(operation < AWS_OPERATION_COUNT && per_s > 0);
    struct quota *q = &find(r, whose)->buckets[operation];
    if (q->rate == 0) {
        quota_init(q, per_s, (uint64_t)per_s * BURST_S, now_ms);
    }
    bool allowed = quota_wait_ms(q, 1, now_ms) == 0;
    if (allowed) {
        quota_take(q, 1, now_ms);
    }
    return allowed;
}

/* ---- between lanes ---- */

struct question {
    struct call *call;
    struct lane *from;
    char whose[RATES_WHOSE_SIZE], key[RATES_KEY_SIZE];
    unsigned operation;
    uint32_t per_s;
    bool allowed;
    void (*then)(struct call *c);
};

static void answered(struct call *c, const struct question *q)
{
    if (c->gone || c->answered) {
        return;
    }
    if (q->allowed) {
        q->then(c);
        return;
    }
    c->k->metrics.rate_exceeded_total++;
    const char *stream = strchr(q->whose, '/');
    enum aws_error e = c->op->service == &aws_kms ? AWS_E_ThrottlingException : AWS_E_LimitExceededException;
    if (stream != NULL) {
        call_fail(c, e, "Rate exceeded for stream %s under account %.12s.", stream + 1, q->whose);
    } else {
        call_fail(c, e, "Rate exceeded for account %s.", q->whose);
    }
}

static void answer_here(struct lane *l, void *arg)
{
    (void)l;
    struct question *q = arg;
    answered(q->call, q);
    call_release(q->call);
    free(q);
}

static void ask_here(struct lane *zero, void *arg)
{
    struct question *q = arg;
    struct kinesis_rates *rates = zero->kinesis != NULL ? zero->kinesis->rates : NULL; /* none: it has closed already, the others are about to */
    q->allowed = rates == NULL || rates_take(rates, q->key, q->operation, q->per_s, env_now_ms(zero->env));
    lane_run(q->from, answer_here, q);
}

void kinesis_rates_ask(struct call *c, void (*then)(struct call *c))
{
    struct lane *l = c->k->lane, *zero = l->node->lanes[0];
    const struct call_operation *o = call_operation(c);
    struct question q = {.call = c, .from = l, .operation = (unsigned)c->op_number, .per_s = o->per_s, .then = then};
    char stream[NAME_MAX_LEN + 1];
    if (!o->per_stream) {
        snprintf(q.whose, sizeof q.whose, "%s", c->caller.account);
    } else if (call_stream_named(c, stream)) {
        snprintf(q.whose, sizeof q.whose, "%.12s/%s", c->account, stream);
    } else {
        return;
    }
    snprintf(q.key, sizeof q.key, "%x %s", (unsigned)c->tenant.user, q.whose);
    if (l == zero) {
        q.allowed = rates_take(c->k->rates, q.key, q.operation, q.per_s, env_now_ms(l->env));
        answered(c, &q);
        return;
    }
    struct question *sent = xcalloc(1, sizeof *sent);
    *sent = q;
    call_hold(c);
    lane_run(zero, ask_here, sent);
}
