/* node_history.c: gathers the measurements of all lanes on lane 0, for the metric history. Each
 * lane hands over its data, so nothing is shared. */
#include <stdlib.h>

#include "proto/base.h"
#include "server/node/node_impl.h"

struct history_gather {
    unsigned left;
    struct meter_point *all;
    size_t n;
    chronicle_measured done;
    void *arg;
};

struct history_gather_part {
    struct history_gather *gather;
    struct meter_point *figures;
    size_t n;
};

static void merge_on_lane_zero(struct lane *zero, void *arg)
{
    (void)zero;
    struct history_gather_part *p = arg;
    struct history_gather *g = p->gather;
    g->all = xrealloc(g->all, (g->n + p->n + 1) * sizeof *g->all);
    memcpy(g->all + g->n, p->figures, p->n * sizeof *g->all);
    g->n += p->n;
    free(p->figures);
    free(p);
    if (--g->left == 0) {
        g->done(g->arg, g->all, g->n);
        free(g);
    }
}

static void collect_on_lane(struct lane *l, void *arg)
{
    struct history_gather_part *p = arg;
    p->figures = meters_drain(&l->meters, l->map, &p->n);
    l->metrics.measured_dropped_total = l->meters.dropped;
    lane_run(l->node->lanes[0], merge_on_lane_zero, p);
}

void node_history_gather(struct node *n, chronicle_measured done, void *arg)
{
    struct history_gather *g = xcalloc(1, sizeof *g);
    *g = (struct history_gather){.left = n->shared.n_lanes, .done = done, .arg = arg};
    for (unsigned i = 0; i < n->shared.n_lanes; i++) {
        struct history_gather_part *p = xcalloc(1, sizeof *p);
        p->gather = g;
        lane_run(n->shared.lanes[i], collect_on_lane, p);
    }
}
