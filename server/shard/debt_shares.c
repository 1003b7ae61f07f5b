/* See debt_shares.h. */
#include "server/shard/debt_shares.h"

#include <math.h>
#include <stdlib.h>

#include "proto/base.h"

static struct debt_share *find_share(const struct debt_shares *d, uint64_t sender)
{
    for (size_t i = 0; i < d->n; i++) {
        if (d->v[i].sender == sender) {
            return &d->v[i];
        }
    }
    return NULL;
}

/* Returns the sum of the shares, counting at most `limit` bytes of each. */
static double sum_shares(const struct debt_shares *d, double limit)
{
    double sum = 0;
    for (size_t i = 0; i < d->n; i++) {
        sum += d->v[i].bytes < limit ? d->v[i].bytes : limit;
    }
    return sum;
}

void debt_shares_repay(struct debt_shares *d, double debt)
{
    /* A share that is smaller than its part ends, and the next pass divides the rest. */
    for (size_t before = 0; d->n > 0 && d->n != before;) {
        const double part = fmax(sum_shares(d, INFINITY) - debt, 0) / (double)d->n;
        before = d->n;
        for (size_t i = d->n; i-- > 0;) {
            d->v[i].bytes -= part;
            if (d->v[i].bytes < 1) {
                d->v[i] = d->v[--d->n];
            }
        }
    }
    if (d->n == 0) {
        debt_shares_deinit(d);
    }
}

void debt_shares_add(struct debt_shares *d, uint64_t sender, double bytes)
{
    struct debt_share *share = find_share(d, sender);
    if (share != NULL) {
        share->bytes += bytes;
    } else if (d->n < DEBT_SHARES_MAX) {
        d->v = xrealloc(d->v, (d->n + 1) * sizeof *d->v);
        d->v[d->n++] = (struct debt_share){sender, bytes};
    }
}

void debt_shares_pool(struct debt_shares *d, uint64_t sender)
{
    struct debt_share *share = find_share(d, sender);
    if (share != NULL) {
        const double bytes = share->bytes;
        *share = d->v[--d->n];
        debt_shares_add(d, 0, bytes);
    }
}

void debt_shares_scale(struct debt_shares *d, double factor)
{
    for (size_t i = 0; i < d->n; i++) {
        d->v[i].bytes *= factor;
    }
}

double debt_shares_bytes_until_repaid(const struct debt_shares *d, uint64_t sender)
{
    const struct debt_share *share = find_share(d, sender);
    if (share == NULL) {
        return d->n < DEBT_SHARES_MAX ? 0 : INFINITY;
    }
    return sum_shares(d, share->bytes);
}

void debt_shares_deinit(struct debt_shares *d)
{
    free(d->v);
    *d = (struct debt_shares){0};
}
