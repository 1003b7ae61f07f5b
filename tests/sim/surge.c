/* surge.c: see surge.h. */
#include "tests/sim/surge.h"

#include "server/node/node_impl.h"

#define MS 1000000ull

enum { FIRST_SEED = 1000, SURGES = 2, PERIOD_MS = 9000, LENGTH_MS = 2000, INTERVAL_MS = 16 };
enum { CALM_MS = 700, AFTER_FIRST_ACTION_MS = 10000 };

bool surge_is_enabled(const struct world_options *o)
{
    return o->profile->name[0] == '\0' || (o->seed >= FIRST_SEED && !o->profile->memory);
}

static uint64_t count_deferred(const struct world *w)
{
    uint64_t deferred = 0;
    for (unsigned i = 0; i < w->n_nodes; i++) {
        const struct node *n = w->nodes[i].up ? w->nodes[i].node : NULL;
        for (unsigned k = 0; n != NULL && k < n->shared.n_lanes; k++) {
            struct groups_stats stats = {0};
            if (n->shared.lanes[k] != NULL && n->shared.lanes[k]->groups != NULL) {
                groups_stats(n->shared.lanes[k]->groups, &stats);
            }
            deferred += stats.deferred;
        }
    }
    return deferred;
}

/* Leaders need a few hundred milliseconds to begin deferring, so the first faults strike then. */
void surge_begin(struct world *w)
{
    const struct world_profile *p = w->options.profile;
    if (!surge_is_enabled(&w->options) || p->steady || p->record_bytes != 0 || p->disk_bytes != 0) {
        return;
    }
    w->surge_ns = sim_now_ns(w->sim) + (p->operated ? AFTER_FIRST_ACTION_MS * MS : 0);
    if (!p->operated) {
        sim_run_until(w->sim, w->surge_ns + CALM_MS * MS);
    }
}

uint64_t surge_next_put_ns(struct world *w)
{
    uint64_t now_ns = sim_now_ns(w->sim), since_ms = (now_ns - w->surge_ns) / MS;
    if (w->surge_ns == 0 || now_ns < w->surge_ns || since_ms / PERIOD_MS >= SURGES ||
        since_ms % PERIOD_MS >= LENGTH_MS) {
        return 0;
    }
    w->result->deferred = max_u64(w->result->deferred, count_deferred(w));
    return INTERVAL_MS * MS - now_ns % (INTERVAL_MS * MS);
}
