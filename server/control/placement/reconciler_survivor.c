/* Recovers a shard that has lost one of two voters. The survivor has every acknowledged record, but
 * no majority. Each joining replica first confirms that it was not promoted. Then the survivor is
 * ordered to continue alone, and checks its own log before it does (server/node/replica_orders.c).
 * The ordinary repair follows. */
#include <stdlib.h>

#include "server/control/placement/stream_replicas.h"
#include "server/control/reconciler_orders.h"

enum { RETRY_MS = 2000 };

struct survivor_attempt {
    struct controller *c;
    uint64_t group;
    uint64_t joining[REPLICAS_MAX]; /* the Raft ids that have yet to confirm */
    unsigned n_joining;
    uint32_t survivor; /* its node; 0 once it has the order */
    uint64_t argument;
};

bool replicas_is_reported_lost(const struct actual_group *a, const struct map_replica *r)
{
    for (unsigned i = 0; a != NULL && i < LOST_MAX; i++) {
        if (a->lost[i] == raft_id_make(r->node, r->generation)) {
            return true;
        }
    }
    return false;
}

static bool may_survive(const struct controller *c, const struct map_shard *s,
                        const struct map_replica *r)
{
    return c->map->level >= FEATURE_LEVEL_REPLICA_COUNT && !r->joining && !r->leaving &&
           !r->doubtful && node_up(c, r->node) &&
           !replicas_is_reported_lost(actual_group(c, s->group), r);
}

bool survivor_can_continue(const struct controller *c, const struct map_shard *s, uint32_t node)
{
    uint32_t damaged[REPLICAS_MAX];
    unsigned n_damaged;
    return s->n_replicas == 2 && may_survive(c, s, &s->replicas[s->replicas[0].node == node]) &&
           controller_damage(c, s->group, damaged, &n_damaged) == GROUP_SOUND;
}

/* A node with the current map accepts nothing more from a replaced disk. */
static bool has_current_map(const struct controller *c, uint32_t node)
{
    const struct actual_node *n = actual_node(c, node);
    return n != NULL && node_up(c, node) && n->map_version >= c->map->version;
}

/* Fills in the attempt. Returns false unless exactly one replica is known to vote. */
static bool plan_attempt(const struct controller *c, const struct map_shard *s,
                         struct survivor_attempt *x)
{
    const struct actual_group *a = actual_group(c, s->group);
    uint32_t lost = 0;
    for (unsigned i = 0; i < s->n_replicas; i++) {
        const struct map_replica *r = &s->replicas[i];
        const struct map_node *n = cluster_map_node(c->map, r->node);
        if (lost == 0 && (replicas_is_reported_lost(a, r) || (n != NULL && n->lost))) {
            lost = r->node;
        } else if (r->leaving) {
            continue;
        } else if (!has_current_map(c, r->node)) {
            return false;
        } else if (r->joining) {
            x->joining[x->n_joining++] = raft_id_make(r->node, r->generation);
        } else if (x->survivor == 0 && may_survive(c, s, r)) {
            x->survivor = r->node;
        } else {
            return false;
        }
    }
    x->argument = raft_id_make(lost, s->generation);
    return x->survivor != 0 && (lost != 0 || s->generation > 1);
}

static void continue_attempt(void *arg, int code)
{
    struct survivor_attempt *x = arg;
    struct controller *c = x->c;
    if (code == SLUICE_E_OK && x->survivor != 0 && controller_ready(c) && !c->closing) {
        uint32_t node = x->survivor;
        uint64_t argument = x->argument;
        int kind = SLUICE__REPLICA_ORDER__KIND__CONTINUE_ALONE;
        if (x->n_joining > 0) {
            argument = x->joining[--x->n_joining];
            node = raft_id_node(argument);
            kind = SLUICE__REPLICA_ORDER__KIND__DENY_VOTER;
        } else {
            x->survivor = 0;
        }
        if (controller_order(c, node, x->group, kind, argument, continue_attempt, x) == 0) {
            return;
        }
    }
    c->rec.urgent_orders--;
    struct actual_group *a = actual_group(c, x->group);
    if (a != NULL) {
        a->ordered = false;
        a->order_after_ms = controller_now(c) + RETRY_MS;
    }
    free(x);
}

bool survivor_was_ordered_since(const struct controller *c, uint64_t group, uint64_t since_ms)
{
    const struct actual_group *a = actual_group(c, group);
    return a != NULL && (a->ordered || a->order_after_ms >= since_ms + RETRY_MS);
}

/* An operator's recovery that is being proposed may have chosen another copy (V2). */
void reconcile_survivor(struct controller *c, const struct map_shard *s)
{
    struct actual_group *a = actual_group(c, s->group);
    struct survivor_attempt plan = {.c = c, .group = s->group};
    bool waiting = a != NULL && (a->ordered || controller_now(c) < a->order_after_ms);
    if (waiting || controller_proposing(c, CONTROLLER_SHARD_RECOVER) || !orders_admit_urgent(c) ||
        !plan_attempt(c, s, &plan)) {
        return;
    }
    if (a == NULL) { /* followers do not report */
        a = xcalloc(1, sizeof *a);
        a->group = s->group;
        id_table_put(&c->actual, s->group, a);
    }
    a->ordered = true;
    c->rec.urgent_orders++;
    struct survivor_attempt *x = xmalloc(sizeof *x);
    *x = plan;
    continue_attempt(x, SLUICE_E_OK);
}
