/* controller_scaling.c: the rules for requests that change a stream's number of shards. */
#include "server/control/limit_messages.h"
#include "server/control/streams/stream_events.h"
#include "server/control/streams/streams_impl.h"
#include "server/control/streams/use_notice.h"
#include "server/state/reshard_plan.h"
#include "server/state/accounts/stream_quota.h"

/* A Kafka producer's next write to an idle partition would split a shard again. */
int scaling_check_shrinking(struct controller *c, const struct map_stream *s, uint32_t target,
                            char err[ERR_MAX])
{
    if (target >= reshard_open_count(s) ||
        controller_time(c) >= use_notice_write_pause_end_ms(s, false)) {
        return SLUICE_E_OK;
    }
    return err_code(SLUICE_E_INVALID, err,
                    "stream %.64s cannot have %u shards: Kafka producers have written to it in the "
                    "last hour, and need a shard for each of its %u partitions",
                    s->name, target, s->n_partitions);
}

void scaling_note_target(struct controller *c, const Sluice__StreamReshard *m,
                         const struct map_stream *s)
{
    uint32_t most = (uint32_t)max_u64(m->target, s->n_open);
    bool has_kafka_producers = use_notice_write_pause_end_ms(s, false) != 0;
    stream_events_get_or_create(&c->rec.events, s)->partitions_max =
        m->split_first && !has_kafka_producers ? most + 1 + most / RESHARD_SHARDS_PER_SPARE : 0;
}

/* A new leader does not know how the count was requested. It goes on with the partitions that the
 * stream has by then. */
uint32_t scaling_partitions_max(const struct controller *c, const struct map_stream *s)
{
    const struct stream_events *x = stream_events(&c->rec.events, s);
    return (uint32_t)max_u64(s->target, x != NULL ? x->partitions_max : 0);
}

bool scaling_releases_capacity(const struct controller *c, const Sluice__StreamUpdate *m,
                               const struct map_stream *s)
{
    return m->reset_peak ||
           (m->warm && m->release_capacity && c->map->level >= FEATURE_LEVEL_SCALING_LIMITS &&
            scaling_warm_shards(settings_write_limits(c->settings), m->warm_mibps) <= s->n_open);
}

static int check_warm_growth(struct controller *c, const struct map_stream *s, uint64_t shards,
                             char err[ERR_MAX])
{
    uint64_t more = shards - min_u64(shards, stream_quota_shards(s));
    if (more == 0) {
        return SLUICE_E_OK;
    }
    if (controller_time(c) < use_notice_write_pause_end_ms(s, true)) {
        return err_code(
            SLUICE_E_INVALID, err,
            "stream %.64s cannot get this warm throughput: Kafka producers have written "
            "to it in the last hour, and new shards would move their keys. To accept "
            "that, add Kafka partitions until it has %llu",
            s->name, (unsigned long long)shards);
    }
    if (!limit_fits(c, 0, CHILDREN_MAX * more, "cannot add shards for this warm throughput", err)) {
        return SLUICE_E_LIMIT;
    }
    if (shard_quota_available(c->machine, s->account, s->creator, more, err) < more) {
        return SLUICE_E_LIMIT;
    }
    if (controller_time(c) < map_scaling_read_pause_end_ms(s->scaling)) {
        log_warn(c->o.log, "a warm throughput moves the keys of a stream that Kafka clients read",
                 "stream=%s account=%s shards=%llu", s->name, s->account,
                 (unsigned long long)shards);
    }
    return SLUICE_E_OK;
}

int scaling_check_update(struct controller *c, const Sluice__StreamUpdate *m,
                         const struct map_stream *s, char err[ERR_MAX])
{
    bool on_demand =
        m->mode != 0 ? m->mode == SLUICE__STREAM_UPDATE__MODE__ON_DEMAND : s->on_demand;
    if (!on_demand || (s->on_demand && !m->warm && !m->set_max_shards)) {
        return SLUICE_E_OK;
    }
    uint32_t max = m->set_max_shards ? m->max_shards : map_scaling_limits(s->scaling).max_shards;
    max = max != 0 ? max : STREAM_SHARDS_MAX;
    uint32_t mibps = m->warm ? m->warm_mibps : s->warm_mibps;
    uint64_t shards = scaling_warm_shards(settings_write_limits(c->settings), mibps);
    if (shards > max) {
        return err_code(SLUICE_E_LIMIT, err,
                        "a warm throughput of %u MiB/s needs %llu shards, which is above the "
                        "maximum of %u for stream %.64s",
                        mibps, (unsigned long long)shards, max, s->name);
    }
    uint32_t enforced = s->on_demand ? map_scaling_limits(s->scaling).max_shards : 0;
    bool lowered = max < (enforced != 0 ? enforced : STREAM_SHARDS_MAX);
    int code = lowered ? scaling_check_shrinking(c, s, max, err) : SLUICE_E_OK;
    return code == SLUICE_E_OK && m->warm ? check_warm_growth(c, s, shards, err) : code;
}
