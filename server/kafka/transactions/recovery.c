/* See recovery.h. */
#include "server/kafka/transactions/recovery.h"

#include "server/kafka/groups/requests.h"
#include "server/state/map/map_recovery.h"

bool kafka_transaction_is_outdated(const struct kafka_transaction *x)
{
    return x != NULL && x->recoveries < x->table->recoveries;
}

void kafka_transaction_abort_outdated(struct kafka_transaction *x)
{
    if (kafka_transaction_is_outdated(x) && x->phase == KAFKA_PHASE_ONGOING) {
        kafka_transaction_decide(x, KAFKA_TRANSACTION_COORDINATOR_RECOVERED);
    }
}

/* The two times are from different logs. A shard stops long before an operator recovers it, so the
 * clocks' difference can at most abort a transaction that began just after the recovery. */
bool kafka_transaction_has_recovered_participant(const struct kafka_transaction *x)
{
    const struct kafka_transactions *t = x->table;
    for (size_t i = 0; i < x->participants.n; i++) {
        const struct kafka_participant *p = x->participants.at[i];
        const struct map_stream *s =
            p->group != NULL ? kafka_group_stream(t->map, t->account, kafka_group_slot(p->group))
                             : cluster_map_stream_by_id(t->map, p->stream_id);
        const struct map_shard *m = s != NULL ? cluster_map_shard(s, p->shard) : NULL;
        if (map_shard_may_have_lost(m) && m->recovery.at_ms >= x->began_ms) {
            return true;
        }
    }
    return false;
}
