/* shard_limits.c: a shard's throughput limits, by its leader: of what is put, and of what readers take that share them (Fetch.shared, Position.shared). */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/lane/faults.h"
#include "server/shard/heat.h"
#include "server/shard/shard.h"
#include "server/shard/shard_settings.h"

void shard_apply_settings(struct lane *l, const struct settings *settings)
{
    const struct settings *old = &l->settings;
    bool changed = old->shard_bytes_per_s != settings->shard_bytes_per_s ||
                   old->shard_records_per_s != settings->shard_records_per_s ||
                   old->shard_read_calls_per_s != settings->shard_read_calls_per_s ||
                   old->shard_read_bytes_per_s != settings->shard_read_bytes_per_s ||
                   old->saved_capacity_s != settings->saved_capacity_s ||
                   old->hot_key_names != settings->hot_key_names;
    l->settings = *settings;
    if (!changed) {
        return;
    }
    struct shard *s;
    LIST_FOREACH (s, &l->shards, others) {
        shard_capacity_reset(&s->capacity);
        if (s->heat != NULL) {
            heat_configure(s->heat, settings_write_limits(settings), settings->hot_key_names);
        }
    }
}

bool shard_limited(const struct shard *s)
{
    return !s->state.settings.limits_off && strcmp(s->lane->settings.limits, "off") != 0;
}

static bool throttled(struct shard *s, struct request *r, const char *what, uint64_t rate, uint64_t wait_ms)
{
    char why[160];
    snprintf(why, sizeof why, "shard %u limits its shared readers to %llu %s per second",
             s->state.identity.shard, (unsigned long long)rate, what);
    s->lane->metrics.reads_throttled_total++;
    shard_refused(s, METER_READ_EXCEEDED, 1);
    request_error(r, SLUICE_E_THROTTLED, why, 0, (uint32_t)min_u64(wait_ms, 60000));
    return false;
}

bool shard_shared_read_ok(struct shard *s, struct request *r, struct quota *calls)
{
    if (!s->ready || s->phase != SHARD_RUNNING) {
        shard_not_leader(s, r);
        return false;
    }
    shard_capacity_refresh(s);
    if (faults_enabled() && calls == &s->capacity.read_calls &&
        fault_applies(s->lane, r->caller, r->stream_id) &&
        fault_hit_during(s->lane, FAULT_THROTTLE_READS, FAULT_THROTTLE_MS)) {
        return throttled(s, r, "fetches", calls->rate, FAULT_THROTTLE_MS);
    }
    if (!shard_limited(s)) {
        return true;
    }
    uint64_t now = env_now_ms(s->lane->env), wait = quota_wait_ms(calls, 1, now);
    if (wait > 0) {
        return throttled(s, r, calls == &s->capacity.read_calls ? "fetches" : "position lookups",
                         calls->rate, wait);
    }
    if (calls == &s->capacity.read_calls && (wait = shard_capacity_read_wait_ms(s, NULL)) > 0) { /* a large answer is paid back first */
        return throttled(s, r, "bytes", s->capacity.read_payload.rate, wait);
    }
    quota_take(calls, 1, now);
    return true;
}
