/* shard_capacity.c: see shard_capacity.h. */
#include "server/shard/shard_capacity.h"

#include <math.h>

#include "proto/base.h"
#include "proto/batch_layout.h"
#include "server/shard/heat.h"
#include "server/shard/shard.h"
#include "server/state/accounts/stream_quota.h"
#include "server/state/scaling/hash_position.h"
#include "server/state/map/map_scaling.h"

enum {
    NOMINAL_PERCENT = 100,
    RETRY_AFTER_MAX_MS = 60000,
    QUOTA_CHECK_MS = 5000,
    DEBT_MAX_MS = 30000 /* limits what others pay for producers that reconnect to escape pauses */
};

static void configure_bucket(const struct shard *s, struct quota *bucket, uint64_t nominal_rate)
{
    const struct shard_capacity *c = &s->capacity;
    uint64_t rate = min_u64(nominal_rate * c->percent / NOMINAL_PERCENT, QUOTA_MAX);
    uint64_t seconds = c->on_demand ? max_u64(s->lane->settings.saved_capacity_s, 1) : 1;
    quota_resize(bucket, rate, rate * seconds, env_now_ms(s->lane->env));
}

/* Counting an account's shards takes too long to repeat it for every version of the map. */
static uint32_t find_on_demand_percent(struct shard *s, const struct map_stream *stream)
{
    struct shard_capacity *c = &s->capacity;
    const struct lane *l = s->lane;
    uint64_t wall_ms = env_wall_ms(l->env), now_ms = env_now_ms(l->env);
    if (wall_ms >= c->raised_until_ms) {
        c->quota_due_ms = 0;
        return NOMINAL_PERCENT;
    }
    if (now_ms >= c->quota_due_ms) {
        c->quota_shards = shard_quota_raised_share(l->map, stream, &l->settings, wall_ms);
        c->quota_due_ms = now_ms + QUOTA_CHECK_MS;
    }
    return map_scaling_limit_percent(stream, &l->settings, c->quota_shards, wall_ms);
}

/* On the way to a shard count, a shard may stand for several wanted ones (reshard_steps.h). */
static uint32_t find_limit_percent(struct shard *s, const struct map_stream *stream)
{
    if (stream->on_demand) {
        return find_on_demand_percent(s, stream);
    }
    const struct shard_identity *i = &s->state.identity;
    double width = ldexp((double)(hash_to_position(&i->last) - hash_to_position(&i->first)), -128);
    return (uint32_t)fmax(round(width * stream->target * NOMINAL_PERCENT), NOMINAL_PERCENT);
}

void shard_capacity_refresh(struct shard *s)
{
    struct shard_capacity *c = &s->capacity;
    const struct cluster_map *map = s->lane->map;
    uint64_t version = map != NULL ? map->version : 0;
    if (c->percent != 0 && c->map_version == version &&
        (c->quota_due_ms == 0 || !c->on_demand ||
         (env_wall_ms(s->lane->env) < c->raised_until_ms &&
          env_now_ms(s->lane->env) < c->quota_due_ms))) {
        return;
    }
    const struct map_stream *stream =
        map != NULL ? cluster_map_stream_by_id(map, s->state.identity.stream_id) : NULL;
    c->map_version = version;
    c->on_demand = stream != NULL && stream->on_demand;
    c->raised_until_ms =
        stream != NULL ? map_scaling_raised_until_ms(stream, &s->lane->settings) : 0;
    c->percent = stream != NULL ? find_limit_percent(s, stream) : NOMINAL_PERCENT;
    const struct settings *set = &s->lane->settings;
    configure_bucket(s, &c->bytes, set->shard_bytes_per_s);
    configure_bucket(s, &c->records, set->shard_records_per_s);
    configure_bucket(s, &c->read_calls, set->shard_read_calls_per_s);
    configure_bucket(s, &c->position_calls, set->shard_read_calls_per_s);
    configure_bucket(s, &c->read_payload, set->shard_read_bytes_per_s);
}

void shard_capacity_reset(struct shard_capacity *c)
{
    debt_shares_deinit(&c->shares);
    *c = (struct shard_capacity){0};
}

/* ---- puts ---- */

static uint64_t count_limited_records(const struct put *put)
{
    return put->kafka_bytes != 0 ? 0 : put->header.record_count;
}

/* A put needs at most one second's tokens. Otherwise, small puts would starve a large one. */
static uint64_t bucket_wait_ms(struct quota *bucket, uint64_t n, uint64_t now_ms)
{
    return n == 0 ? 0 : quota_wait_ms(bucket, min_u64(n, bucket->rate), now_ms);
}

uint64_t shard_capacity_put_wait_ms(struct shard *s, const struct put *put)
{
    shard_capacity_refresh(s);
    struct shard_capacity *c = &s->capacity;
    uint64_t now_ms = env_now_ms(s->lane->env), bytes = batch_header_weight(&put->header);
    uint64_t wait_ms = bucket_wait_ms(&c->bytes, bytes, now_ms);
    if (c->overdrawn && put->kafka_bytes == 0) {
        quota_resize(&c->reserve, (c->bytes.rate + 1) / 2, (c->bytes.rate + 1) / 2, now_ms);
        wait_ms = min_u64(wait_ms, bucket_wait_ms(&c->reserve, bytes, now_ms));
    }
    return max_u64(wait_ms, bucket_wait_ms(&c->records, count_limited_records(put), now_ms));
}

void shard_capacity_count_throttled(struct shard *s, const struct put *put)
{
    s->lane->metrics.put_throttled_total++;
    shard_refused(s, METER_WRITE_EXCEEDED, put->header.record_count);
    if (s->heat != NULL) {
        heat_refuse(s->heat, &put->header, put->kafka_bytes != 0);
    }
}

bool shard_capacity_refuses_put(struct shard *s, struct request *r, uint64_t wait_ms)
{
    const struct put *put = &r->u.put;
    if (put->kafka_bytes != 0) {
        return false;
    }
    uint64_t now_ms = env_now_ms(s->lane->env);
    if (wait_ms > 0) {
        shard_capacity_count_throttled(s, put);
        s->pipeline_paused_until_ms = now_ms + SHARD_PIPELINE_PAUSE_MS;
    } else if (!put->pipelined || now_ms >= s->pipeline_paused_until_ms) {
        return false; /* it does not follow a throttled put */
    }
    request_error(r, SLUICE_E_THROTTLED, NULL, 0, (uint32_t)min_u64(wait_ms, RETRY_AFTER_MAX_MS));
    return true;
}

/* Returns the debt of the limit on bytes, after passing its repayment on to the senders. */
static double settle_debt(struct shard_capacity *c, uint64_t now_ms)
{
    const double debt = quota_debt(&c->bytes, now_ms);
    debt_shares_repay(&c->shares, debt);
    return debt;
}

uint32_t shard_capacity_debt_ms(struct shard *s, const struct put *put)
{
    struct shard_capacity *c = &s->capacity;
    double bytes = settle_debt(c, env_now_ms(s->lane->env));
    if (put->kafka_sender != 0) {
        bytes = fmin(bytes, debt_shares_bytes_until_repaid(&c->shares, put->kafka_sender));
    }
    return bytes > 0 ? (uint32_t)fmin(bytes * 1000 / (double)c->bytes.rate, DEBT_MAX_MS) : 0;
}

static void charge_kafka_bytes(struct shard_capacity *c, const struct put *put, uint64_t bytes,
                               uint64_t now_ms)
{
    const double before = settle_debt(c, now_ms);
    for (size_t i = 0; i < DEBT_CLOSED_MAX && put->kafka_closed[i] != 0; i++) {
        debt_shares_pool(&c->shares, put->kafka_closed[i]);
    }
    quota_take(&c->bytes, bytes, now_ms);
    const double debt = quota_debt(&c->bytes, now_ms);
    const double limit = (double)c->bytes.rate * DEBT_MAX_MS / 1000;
    if (debt > 0) {
        c->overdrawn = true;
        debt_shares_add(&c->shares, put->kafka_sender, debt - before);
    }
    if (debt > limit) {
        quota_refund(&c->bytes, (uint64_t)(debt - limit));
        debt_shares_scale(&c->shares, limit / debt);
    }
}

void shard_capacity_charge_put(struct shard *s, const struct put *put)
{
    struct shard_capacity *c = &s->capacity;
    uint64_t now_ms = env_now_ms(s->lane->env), bytes = batch_header_weight(&put->header);
    if (put->kafka_bytes != 0) {
        charge_kafka_bytes(c, put, bytes, now_ms);
        return;
    }
    c->overdrawn = c->overdrawn && bucket_wait_ms(&c->bytes, bytes, now_ms) > 0;
    if (c->overdrawn) {
        quota_take(&c->reserve, bytes, now_ms);
    }
    quota_take(&c->bytes, bytes, now_ms);
    quota_take(&c->records, put->header.record_count, now_ms);
}

/* ---- reads ---- */

/* Returns NULL if the bytes are unlimited. A closed shard's children wait for its readers, and it
 * has no further records by which they could exceed their share. */
static struct quota *find_read_bucket(struct shard *s, struct quota *consumer)
{
    shard_capacity_refresh(s);
    if (!shard_limited(s) || (s->capacity.on_demand && s->state.closed)) {
        return NULL;
    }
    if (consumer == NULL) {
        return &s->capacity.read_payload;
    }
    configure_bucket(s, consumer, s->lane->settings.push_bytes_per_s);
    return consumer;
}

uint64_t shard_capacity_read_wait_ms(struct shard *s, struct quota *consumer)
{
    struct quota *bucket = find_read_bucket(s, consumer);
    return bucket != NULL ? quota_wait_ms(bucket, 1, env_now_ms(s->lane->env)) : 0;
}

static bool is_raised_backlog(const struct shard *s, const struct shard_batches_read *read)
{
    uint64_t until_ms = s->capacity.raised_until_ms;
    return until_ms != 0 && read->n > 0 && env_wall_ms(s->lane->env) >= until_ms &&
           get_u64((const uint8_t *)read->iov[0].iov_base + POS_TIME_MS) < until_ms;
}

void shard_capacity_charge_read(struct shard *s, struct quota *consumer,
                                const struct shard_batches *b, uint64_t offset)
{
    struct quota *bucket = find_read_bucket(s, consumer);
    if (bucket == NULL) {
        return;
    }
    if (!is_raised_backlog(s, b->read)) {
        uint64_t max = consumer != NULL ? UINT64_MAX : SHARD_FETCH_BYTES_MAX;
        quota_take(bucket, min_u64(shard_batches_weight(b, offset), max), env_now_ms(s->lane->env));
    } else if (consumer == NULL) {
        quota_refund(&s->capacity.read_calls, 1);
    }
}
