/* See migration_progress.h. */
#include "server/control/streams/migration_progress.h"

#include "server/control/streams/stream_events.h"
#include "server/state/map/map_migration.h"

void migration_progress_record(struct controller *c, const struct map_stream *s,
                               const Sluice__MigrationProgress *report)
{
    if (c->leading && map_stream_is_migrating(s)) {
        struct stream_events *x = stream_events_get_or_create(&c->rec.events, s);
        x->migration.at_ms = max_u64(controller_now(c), 1);
        x->migration.lag = min_u64(report->lag, MIGRATION_OFFSET_MAX);
        x->migration.lag_known = report->lag_known;
        x->migration.stalled_partitions = report->stalled_partitions;
    }
}

bool migration_progress_get(const struct controller *c, const struct map_stream *s,
                            Sluice__MigrationProgress *out)
{
    if (!c->leading || !map_stream_is_migrating(s)) {
        return false;
    }
    const struct stream_events *x = stream_events(&c->rec.events, s);
    uint64_t now_ms = controller_now(c), wall_ms = env_wall_ms(c->o.env);
    sluice__migration_progress__init(out);
    out->reported = x != NULL && x->migration.at_ms != 0;
    if (out->reported) {
        out->lag = x->migration.lag;
        out->lag_known = x->migration.lag_known;
        out->stalled_partitions = x->migration.stalled_partitions;
        out->contact_age_ms = now_ms - min_u64(x->migration.at_ms, now_ms);
    } else {
        out->contact_age_ms = min_u64(now_ms - min_u64(c->leading_since_ms, now_ms),
                                      wall_ms - min_u64(s->created_ms, wall_ms));
    }
    out->stalled = out->stalled_partitions > 0 || out->contact_age_ms > MIGRATION_STALL_MS;
    return true;
}
