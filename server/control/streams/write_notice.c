/* write_notice.c: see write_notice.h. */
#include "server/control/streams/write_notice.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/feature_levels.h"
#include "proto/message.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"
#include "server/lane/lane.h"
#include "server/state/map/map_partitions.h"
#include "server/state/map/map_scaling.h"

enum { NOTICE_INTERVAL_MS = 1000 };

static void send_notice(struct lane *l, const struct caller *caller, const struct map_stream *s,
                        uint32_t partition, bool keyed)
{
    Sluice__StreamReshard m = SLUICE__STREAM_RESHARD__INIT;
    m.kind = SLUICE__STREAM_RESHARD__KIND__KAFKA_WRITE;
    m.name = (char *)s->name;
    m.account = (char *)s->account;
    m.stream_id = (ProtobufCBinaryData){.len = sizeof s->id, .data = (uint8_t *)s->id};
    m.target = partition;
    m.keyless = !keyed;
    size_t len;
    uint8_t *packed = message_pack(&m.base, &len);
    const struct rights rights = lane_rights(l);
    char arn[RIGHTS_ARN_MAX];
    rights_stream_arn(&rights, s, arn);
    const struct control_as as = {.caller = caller, .action = "kafka:Produce", .resource = arn};
    lane_control(l, FRAME_STREAM_RESHARD, packed, len, &as, NULL, NULL);
    free(packed);
}

bool write_notice_is_recorded(const struct cluster_map *map, const struct map_stream *s)
{
    return s->on_demand || (!s->by_partition && map->level >= PROVISIONED_NOTICE_LEVEL);
}

uint64_t write_notice_pause_end_ms(const struct map_stream *s, bool keyed)
{
    uint64_t merges_ms = keyed ? 0 : map_scaling_limits(s->scaling).merges_paused_until_ms;
    return max_u64(s->scaling_paused_until_ms, merges_ms);
}

static bool needs_pause(const struct lane *l, const struct map_stream *s, bool keyed)
{
    return write_notice_is_recorded(l->map, s) &&
           write_notice_pause_end_ms(s, keyed) <
               env_wall_ms(l->env) + settings_retention_ms(&l->settings, SCALING_PAUSE_HOURS);
}

void write_notice_send(struct lane *l, const struct caller *caller, const struct map_stream *s,
                       uint32_t partition, bool keyed)
{
    const struct map_partition *p = &s->partitions[partition];
    bool needs_shard = map_partition_is_idle(p) && !p->wanted;
    if (!needs_shard && !needs_pause(l, s, keyed)) {
        return;
    }
    /* A notice without keys must not suppress one with keys. */
    size_t slot =
        (s->id[0] + (needs_shard ? 2 + partition : keyed)) % ARRAY_LEN(l->write_notice_ms);
    uint64_t now = env_now_ms(l->env);
    if (now >= l->write_notice_ms[slot]) {
        l->write_notice_ms[slot] = now + NOTICE_INTERVAL_MS;
        send_notice(l, caller, s, partition, keyed);
    }
}
