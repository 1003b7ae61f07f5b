/* See shard_quota.h. */
#include "server/shard/shard_quota.h"

#include <stdlib.h>

#include "server/codec/kafka_batch.h"
#include "server/state/accounts/stream_quota.h"

static bool holds_log_events(const struct shard *s)
{
    const struct cluster_map *map = s->lane->map;
    const struct map_stream *stream =
        map != NULL ? cluster_map_stream_by_id(map, s->state.identity.stream_id) : NULL;
    return stream != NULL && internal_stream_is(stream->name, INTERNAL_LOG_EVENTS);
}

struct traffic_user *shard_quota_find_user(struct shard *s, const struct request *r)
{
    /* A front counts its own puts and fetches. Only the shard can pace a subscription without
     * holding its records in memory. */
    if (r->from_front && r->kind != FRAME_SUBSCRIBE) {
        return NULL;
    }
    /* Throttling a job's state, code or log would make it fail instead of slowing it. */
    if (r->caller->job[0] != '\0' &&
        (shard_is_direct(s) ? s->direct == DIRECT_ROWS || s->direct == DIRECT_CODE
                            : r->kind == FRAME_PUT && holds_log_events(s))) {
        return NULL;
    }
    return traffic_find_user(s->lane, r->caller);
}

bool shard_quota_refuses(struct traffic_user *user, struct request *r)
{
    char err[ERR_MAX];
    const bool is_put = r->kind == FRAME_PUT;
    const uint32_t delay_ms =
        traffic_delay_ms(user, is_put ? QUOTA_BYTES_IN : QUOTA_BYTES_OUT, r->payload_len, err);
    if (delay_ms == 0) {
        return false;
    }
    if (!is_put) {
        shard_batches_end(&r->u.fetch.batches);
    }
    request_throttle_user(r, err, delay_ms);
    return true;
}

static uint32_t count_leading_kafka_tombstones(const struct batch_header *h, const void *batch)
{
    struct kafka_batch k;
    struct kafka_record_reader reader = {0};
    uint8_t *buffer = h->raw_len <= BATCH_RAW_MAX ? malloc(h->raw_len + 1) : NULL;
    uint32_t n = 0;
    if (buffer != NULL && kafka_batch_open(&k, h, batch) &&
        kafka_batch_records(&k, h, buffer, &reader.in) == 0) {
        for (; n < h->record_count; n++) {
            struct batch_extras x = {0};
            if (!kafka_record_read(&reader, &(struct batch_record){0}, &x) || !x.null_value) {
                break;
            }
        }
    }
    free(buffer);
    return n;
}

bool shard_quota_only_deletes(const struct request *r)
{
    const struct batch_header *h = &r->u.put.header;
    if (batch_is_kafka(h)) {
        return count_leading_kafka_tombstones(h, r->payload) == h->record_count;
    }
    struct batch_extras_reader reader;
    struct batch_extras x;
    uint32_t n = 0;
    batch_extras_open(&reader, h, r->payload);
    while (n < h->record_count && batch_extras_next(&reader, &x) && x.null_value) {
        n++;
    }
    return n == h->record_count;
}

bool shard_quota_refuses_storage(struct shard *s, struct request *r)
{
    const struct map_stream *stream =
        cluster_map_stream_by_id(s->lane->map, s->state.identity.stream_id);
    if (stream == NULL || stream->excess == EXCESS_NONE ||
        ((stream->excess & EXCESS_ADMITS_TOMBSTONES) != 0 && shard_quota_only_deletes(r))) {
        return false;
    }
    bool of_user = (stream->excess & EXCESS_OF_USER) != 0;
    char err[ERR_MAX];
    err_set(err, "the storage quota of %s %s is reached: trim or delete streams, or have it raised",
            of_user ? "user" : "account", of_user ? stream->creator : stream->account);
    s->lane->metrics.put_over_quota_total++;
    request_refuse(r, SLUICE_REASON_STORAGE_QUOTA, 0, err, 0, 1000);
    return true;
}
