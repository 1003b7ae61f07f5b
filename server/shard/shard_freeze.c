/* See shard_freeze.h. */
#include "server/shard/shard_freeze.h"

#include "proto/internal_stream.h"

int shard_freeze_error(const struct shard *s, const char **err)
{
    bool is_final = handover_phase_of(shard_handover(s)) == HANDOVER_COMMITTED;
    *err = is_final ? HANDOVER_FINISHED : HANDOVER_RUNNING;
    return SLUICE_E_BUSY;
}

void shard_freeze_refuse(const struct shard *s, struct request *r)
{
    const char *err;
    int code = shard_freeze_error(s, &err);
    request_error(r, code, err, 0, SHARD_FROZEN_RETRY_MS);
}

/* The final round's cut needs working coordinators, and a restore drops their items anyway. */
bool shard_freeze_holds_items(const struct shard *s)
{
    if (!shard_is_frozen(s)) {
        return false;
    }
    const struct map_stream *own = shard_kafka_groups_stream(s);
    return own == NULL || !internal_stream_is(own->name, INTERNAL_KAFKA_TRANSACTIONS);
}

bool shard_freeze_is_due(const struct shard *s)
{
    return shard_handover(s) > s->state.handover &&
           (shard_is_frozen(s) || handover_freezes(s->state.handover));
}
