/* shard_faults.c: see shard_faults.h. */
#include "server/shard/shard_faults.h"

#include "server/shard/shard.h"

bool shard_fault_holds(const struct shard *s, const struct request *r)
{
    fault_board->last_shard = r->shard;
    fault_board->last_stream = get_u64(r->stream_id);
    bool held = fault_hit_during(s->lane, FAULT_HOLD_PUTS, FAULT_HOLD_MS);
    fault_board->puts += !held;
    return held;
}

/* A refusal does not count as heat, because a split is a separate fault. */
bool shard_fault_throttles(struct shard *s, struct request *r)
{
    const struct put *put = &r->u.put;
    uint64_t now_ms = env_now_ms(s->lane->env);
    if (r->from_front && put->kafka_bytes == 0) {
        return false; /* the Kinesis endpoint throttles single records */
    }
    if (fault_hit_during(s->lane, FAULT_THROTTLE_PUTS, FAULT_THROTTLE_MS)) {
        s->lane->metrics.put_throttled_total++;
        shard_refused(s, METER_WRITE_EXCEEDED, put->header.record_count);
        s->pipeline_paused_until_ms = now_ms + SHARD_PIPELINE_PAUSE_MS;
    } else if (!put->pipelined || now_ms >= s->pipeline_paused_until_ms) {
        return false;
    }
    request_error(r, SLUICE_E_THROTTLED, NULL, 0, FAULT_THROTTLE_MS);
    return true;
}
