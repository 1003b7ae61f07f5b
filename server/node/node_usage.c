/* node_usage.c: sums the usage counters of all lanes on lane 0, for the usage ledger. Each lane
 * copies its counters into a message, so nothing is shared. */
#include <stdlib.h>

#include "proto/base.h"
#include "server/node/node_impl.h"

struct usage_gather {
    unsigned left;
    struct usage_count *all;
    size_t n;
    usage_counted done;
    void *arg;
};

struct usage_gather_part {
    struct usage_gather *gather;
    struct usage_count *counts;
    size_t n;
};

static int compare_counts(const void *a, const void *b)
{
    return usage_key_compare(&((const struct usage_count *)a)->key,
                             &((const struct usage_count *)b)->key);
}

/* Adds up counters with the same key, since a stream has shards on several lanes. Returns the
 * number that remain. */
static size_t merge_counts(struct usage_count *all, size_t n)
{
    size_t kept = 0;
    qsort(all, n, sizeof *all, compare_counts);
    for (size_t i = 0; i < n; i++) {
        if (kept == 0 || compare_counts(&all[kept - 1], &all[i]) != 0) {
            all[kept++] = all[i];
            continue;
        }
        for (unsigned k = 0; k < USAGE_COUNTED; k++) {
            all[kept - 1].n[k] += all[i].n[k];
        }
        all[kept - 1].deleted += all[i].deleted;
    }
    return kept;
}

static void merge_on_lane_zero(struct lane *zero, void *arg)
{
    (void)zero;
    struct usage_gather_part *p = arg;
    struct usage_gather *g = p->gather;
    g->all = xrealloc(g->all, (g->n + p->n + 1) * sizeof *g->all);
    memcpy(g->all + g->n, p->counts, p->n * sizeof *g->all);
    g->n += p->n;
    free(p->counts);
    free(p);
    if (--g->left == 0) {
        g->done(g->arg, g->all, merge_counts(g->all, g->n));
        free(g);
    }
}

static void collect_on_lane(struct lane *l, void *arg)
{
    struct usage_gather_part *p = arg;
    p->counts = usage_counts_snapshot(&l->usage, l->map, &p->n);
    lane_run(l->node->lanes[0], merge_on_lane_zero, p);
}

void node_usage_gather(struct node *n, usage_counted done, void *arg)
{
    struct usage_gather *g = xcalloc(1, sizeof *g);
    *g = (struct usage_gather){.left = n->shared.n_lanes, .done = done, .arg = arg};
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        struct usage_gather_part *p = xcalloc(1, sizeof *p);
        p->gather = g;
        lane_run(n->shared.lanes[i], collect_on_lane, p);
    }
}
