/* kinesis_meters.c: see kinesis_meters.h. */
#include "server/aws/kinesis/kinesis_meters.h"

static struct history_stat *current_meters(const struct kinesis *k, const uint8_t stream[16],
                                           uint64_t consumer, uint32_t shard)
{
    struct meter_key key = {
        .consumer = consumer, .shard = shard, .minute = meters_minute(env_wall_ms(k->env))};
    memcpy(key.stream, stream, sizeof key.stream);
    return meters_at(&k->lane->meters, &key);
}

void kinesis_measured_get(const struct kinesis *k, const uint8_t stream[16], uint32_t shard,
                          const struct measured_get *g)
{
    struct history_stat *m = current_meters(k, stream, 0, METERS_NO_SHARD);
    history_stat_add(&m[METER_GET_BYTES], (double)g->bytes);
    history_stat_add(&m[METER_GET_RECORDS], (double)g->records);
    history_stat_add(&m[METER_GET_ITERATOR_AGE], (double)g->millis_behind);
    history_stat_add(&m[METER_GET_LATENCY], (double)g->latency_ms);
    history_stat_add(&m[METER_GET_SUCCESS], 1);
    const struct map_stream *s = cluster_map_stream_by_id(k->lane->map, stream);
    if (s != NULL && s->metrics != 0) {
        history_stat_add(&current_meters(k, stream, 0, shard)[METER_ITERATOR_AGE],
                         (double)g->millis_behind);
    }
}

void kinesis_measured_get_failed(const struct kinesis *k, const uint8_t stream[16])
{
    history_stat_add(&current_meters(k, stream, 0, METERS_NO_SHARD)[METER_GET_SUCCESS], 0);
}

void kinesis_measured_put(const struct kinesis *k, const uint8_t stream[16],
                          const struct measured_put *p)
{
    struct history_stat *m = current_meters(k, stream, 0, METERS_NO_SHARD);
    uint32_t good = p->records - p->failed - p->throttled;
    history_stat_add(&m[p->batch ? METER_PUTS_BYTES : METER_PUT_BYTES], (double)p->bytes);
    history_stat_add(&m[p->batch ? METER_PUTS_LATENCY : METER_PUT_LATENCY], (double)p->latency_ms);
    history_stat_add(&m[p->batch ? METER_PUTS_SUCCESS : METER_PUT_SUCCESS], good > 0);
    if (p->batch) {
        history_stat_add(&m[METER_PUTS_RECORDS], good);
        history_stat_add(&m[METER_PUTS_TOTAL], p->records);
        history_stat_add(&m[METER_PUTS_SUCCESSFUL], good);
        history_stat_add(&m[METER_PUTS_FAILED], p->failed);
        history_stat_add(&m[METER_PUTS_THROTTLED], p->throttled);
    }
}

void kinesis_measured_subscription(const struct kinesis *k, const uint8_t stream[16],
                                   uint64_t consumer, bool began, bool exceeded)
{
    struct history_stat *m = current_meters(k, stream, consumer, METERS_NO_SHARD);
    history_stat_add(&m[METER_SUBSCRIBE_SUCCESS], began);
    history_stat_add(&m[METER_SUBSCRIBE_EXCEEDED], exceeded);
}

void kinesis_measured_event(const struct kinesis *k, const uint8_t stream[16], uint64_t consumer,
                            uint64_t bytes, uint64_t records, uint64_t millis_behind)
{
    struct history_stat *m = current_meters(k, stream, consumer, METERS_NO_SHARD);
    history_stat_add(&m[METER_EVENT_BYTES], (double)bytes);
    history_stat_add(&m[METER_EVENT_RECORDS], (double)records);
    history_stat_add(&m[METER_EVENT_BEHIND], (double)millis_behind);
    history_stat_add(&m[METER_EVENT_SUCCESS], 1);
}
