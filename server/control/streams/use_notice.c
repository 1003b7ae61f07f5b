/* use_notice.c: see use_notice.h. */
#include "server/control/streams/use_notice.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/feature_levels.h"
#include "proto/message.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"
#include "server/lane/lane.h"
#include "server/state/map/map_partitions.h"
#include "server/state/map/map_scaling.h"

enum { NOTICE_INTERVAL_MS = 1000, READ_PAUSE_MINUTES = 15, MARGIN_MINUTES = 5 };
enum { GROUP_PAUSE_MIN_MS = 20000 }; /* two ticks of a coordinator, whatever time-scale is */

uint64_t use_notice_read_pause_ms(const struct settings *settings)
{
    return settings_retention_ms(settings, 1) * READ_PAUSE_MINUTES / 60;
}

uint64_t use_notice_group_pause_ms(const struct settings *settings)
{
    return max_u64(settings_retention_ms(settings, 1) / 2, GROUP_PAUSE_MIN_MS);
}

uint64_t use_notice_margin_ms(const struct settings *settings)
{
    return settings_retention_ms(settings, 1) * MARGIN_MINUTES / 60;
}

/* Returns true if the slot of the rate limit is free, and takes it. */
static bool take_slot(const struct lane *l, uint64_t *next_ms)
{
    uint64_t now = env_now_ms(l->env);
    if (now < *next_ms) {
        return false;
    }
    *next_ms = now + NOTICE_INTERVAL_MS;
    return true;
}

/* The audit log shows the notice under `action`. */
static void send_notice(struct lane *l, const struct caller *caller, const char *action,
                        const struct map_stream *s, Sluice__StreamReshard *m)
{
    const struct rights rights = lane_rights(l);
    char arn[RIGHTS_ARN_MAX];
    rights_stream_arn(&rights, s, arn);
    const struct control_as as = {.caller = caller, .action = action, .resource = arn};
    m->name = (char *)s->name;
    m->account = (char *)s->account;
    m->stream_id = (ProtobufCBinaryData){.len = sizeof s->id, .data = (uint8_t *)s->id};
    size_t len;
    uint8_t *packed = message_pack(&m->base, &len);
    lane_control(l, FRAME_STREAM_RESHARD, packed, len, &as, NULL, NULL);
    free(packed);
}

bool use_notice_is_recorded(const struct cluster_map *map, const struct map_stream *s)
{
    return s->on_demand || (!s->by_partition && map->level >= PROVISIONED_NOTICE_LEVEL);
}

uint64_t use_notice_write_pause_end_ms(const struct map_stream *s, bool keyed)
{
    uint64_t merges_ms = keyed ? 0 : map_scaling_limits(s->scaling).merges_paused_until_ms;
    return max_u64(s->scaling_paused_until_ms, merges_ms);
}

static bool needs_pause(const struct lane *l, const struct map_stream *s, bool keyed)
{
    return use_notice_is_recorded(l->map, s) &&
           use_notice_write_pause_end_ms(s, keyed) <
               env_wall_ms(l->env) + settings_retention_ms(&l->settings, SCALING_PAUSE_HOURS);
}

void use_notice_report_write(struct lane *l, const struct caller *caller,
                             const struct map_stream *s, uint32_t partition, bool keyed)
{
    const struct map_partition *p = &s->partitions[partition];
    bool needs_shard = map_partition_is_idle(p) && !p->wanted;
    if (!needs_shard && !needs_pause(l, s, keyed)) {
        return;
    }
    /* A notice without keys must not suppress one with keys. */
    size_t slot =
        (s->id[0] + (needs_shard ? 2 + partition : keyed)) % ARRAY_LEN(l->write_notice_ms);
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.kind = SLUICE__STREAM_RESHARD__KIND__KAFKA_WRITE;
    m.target = partition;
    m.keyless = !keyed;
    if (take_slot(l, &l->write_notice_ms[slot])) {
        send_notice(l, caller, "kafka:Produce", s, &m);
    }
}

static bool records_reads(const struct lane *l, const struct map_stream *s)
{
    return l->map->level >= FEATURE_LEVEL_KAFKA_READS && use_notice_is_recorded(l->map, s);
}

uint64_t use_notice_report_read(struct lane *l, const struct caller *caller,
                                const struct map_stream *s)
{
    if (!records_reads(l, s)) {
        return UINT64_MAX;
    }
    uint64_t now_ms = env_wall_ms(l->env), pause_ms = use_notice_read_pause_ms(&l->settings);
    uint64_t until_ms = map_scaling_limits(s->scaling).read_until_ms;
    if (until_ms >= now_ms + pause_ms) {
        return until_ms - pause_ms + 1;
    }
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.kind = SLUICE__STREAM_RESHARD__KIND__KAFKA_READ;
    if (take_slot(l, &l->read_notice_ms[s->id[0] % ARRAY_LEN(l->read_notice_ms)])) {
        send_notice(l, caller, "kafka:Fetch", s, &m);
    }
    return now_ms + NOTICE_INTERVAL_MS;
}

bool use_notice_group_is_due(const struct lane *l, const struct map_stream *s)
{
    /* A leader of release 0.6.0 grants a group only the pause of a read. */
    uint64_t pause_ms = l->map->level >= FEATURE_LEVEL_SAFE_DEFAULTS
                            ? use_notice_group_pause_ms(&l->settings)
                            : use_notice_read_pause_ms(&l->settings);
    return records_reads(l, s) &&
           map_scaling_limits(s->scaling).read_until_ms < env_wall_ms(l->env) + pause_ms;
}

void use_notice_report_group(struct lane *l, const struct map_stream *s, const char *group)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.kind = SLUICE__STREAM_RESHARD__KIND__KAFKA_READ;
    m.group = (char *)group;
    const struct caller node = {.kind = CALLER_NODE, .node = l->node->identity.node_id};
    send_notice(l, &node, "sluice:PauseScaling", s, &m);
}
