/* See group_faults.h. */
#include "server/kafka/groups/group_faults.h"

#include "server/kafka/groups/classic.h"
#include "server/kafka/groups/consumer.h"

static bool group_is_stable(const struct kafka_group *g)
{
    return g->members.n > 0 &&
           (g->consumer_protocol ? kafka_consumer_is_stable(g) : g->state == KAFKA_CLASSIC_STABLE);
}

void kafka_groups_inject_rebalance(struct kafka_groups *t, const struct lane *l, uint64_t *seen_ms)
{
    uint64_t targets = 0;
    for (size_t i = 0; i < t->groups.n; i++) {
        targets += group_is_stable(t->groups.at[i]);
    }
    if (!fault_hit_all(l, FAULT_REBALANCE, targets, seen_ms)) {
        return;
    }
    for (size_t i = 0; i < t->groups.n; i++) {
        struct kafka_group *g = t->groups.at[i];
        if (!group_is_stable(g)) {
            continue;
        }
        if (g->consumer_protocol) { /* it moves partitions only when its members change */
            struct kafka_member *m = g->members.at[0];
            m->session_deadline_ms = t->now_ms;
        } else {
            kafka_classic_rebalance(g);
        }
    }
    kafka_groups_tick(t);
}
