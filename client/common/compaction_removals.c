/* See compaction_removals.h. */
#include "client/common/compaction_removals.h"

#include "proto/base.h"
#include "proto/feature_levels.h"
#include "proto/internal_stream.h"

enum { STREAM_ID_BYTES = 16 };

struct removals_query {
    const struct removals_client *client;
    const Sluice__StreamInfo *copy;
    bool are_reported; /* otherwise any absent offset may have had a value or a tombstone */
};

static bool add_partition(const struct removals_query *q, uint32_t partition, uint64_t base,
                          struct compaction_removals *out, char err[ERR_MAX])
{
    Sluice__Compaction m = SLUICE__COMPACTION__INIT;
    m.stream_id = q->copy->id;
    m.shard = partition % (uint32_t)q->copy->n_shards;
    m.partition = partition;
    m.offset_limit = UINT64_MAX;
    const struct sluice_call_options o = {.stream = q->copy->name, .shard = m.shard};
    ProtobufCMessage *reply;
    if (q->client->send(q->client->user, FRAME_COMPACTION, &m.base, &o, &reply, err) != 0) {
        return false;
    }
    Sluice__CompactionReply *r = (Sluice__CompactionReply *)reply;
    if (!q->are_reported && r->live_records < r->end - r->start) {
        r->replaced_ms = r->newest_ms;
        r->deleted_end = r->end;
    }
    out->replaced_ms = max_u64(out->replaced_ms, r->replaced_ms);
    out->deleted_end = r->deleted_end - min_u64(base, r->deleted_end);
    out->deleted_ms = r->deleted_ms;
    protobuf_c_message_free_unpacked(reply, NULL);
    return true;
}

static bool add_partitions(const struct removals_query *q, const Sluice__StreamInfo *s,
                           uint32_t shard, struct compaction_removals *out, char err[ERR_MAX])
{
    bool ok = true;
    for (uint32_t p = 0; shard == REMOVALS_ALL_SHARDS && p < s->partitions && ok; p++) {
        ok = add_partition(q, p, 0, out, err);
    }
    for (size_t i = 0; i < s->n_shards; i++) {
        if (s->shards[i]->shard == shard) {
            ok = add_partition(q, s->shards[i]->partition, s->shards[i]->base_offset, out, err);
        }
    }
    return ok;
}

bool compaction_removals_fetch(const struct removals_client *c,
                               const Sluice__StreamReply *description, uint32_t shard,
                               struct compaction_removals *out, char err[ERR_MAX])
{
    const Sluice__StreamInfo *s = description->stream;
    *out = (struct compaction_removals){0};
    if (s->topic == NULL || s->id.len != STREAM_ID_BYTES) {
        return true;
    }
    struct internal_name name = internal_stream_name_by_id(INTERNAL_COMPACTED_COPY, s->id.data);
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = name.text;
    ProtobufCMessage *reply;
    char reason[ERR_MAX];
    int code = c->send(c->user, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply, reason);
    bool ok = code == 0 || code == SLUICE_E_NOT_FOUND; /* the stream was never compacted */
    if (code == 0) {
        const struct removals_query q = {.client = c,
                                         .copy = ((const Sluice__StreamReply *)reply)->stream,
                                         .are_reported = description->feature_level >=
                                                         FEATURE_LEVEL_JOB_DEFAULTS};
        ok = q.copy == NULL || q.copy->n_shards == 0 || add_partitions(&q, s, shard, out, reason);
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    return ok || err_fail(err, "cannot determine what compaction has removed from '%.64s': %.200s",
                          s->name, reason);
}

bool compaction_removals_find_record(const struct removals_client *c, const char *stream,
                                     uint32_t shard, uint64_t from_ms, uint64_t until_ms,
                                     bool *found, char err[ERR_MAX])
{
    const struct sluice_call_options o = {.stream = stream, .shard = shard};
    uint64_t offsets[2] = {0};
    for (size_t i = 0; from_ms < until_ms && i < ARRAY_LEN(offsets); i++) {
        Sluice__Position m = SLUICE__POSITION__INIT;
        m.kind = SLUICE__POSITION__KIND__AT_TIME;
        m.time_ms = i == 0 ? from_ms : until_ms;
        m.shard = shard;
        ProtobufCMessage *reply;
        char reason[ERR_MAX];
        if (c->send(c->user, FRAME_POSITION, &m.base, &o, &reply, reason) != 0) {
            return err_fail(err, "stream '%.128s', shard %u: %.250s", stream, shard, reason);
        }
        offsets[i] = ((const Sluice__PositionReply *)reply)->offset;
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    *found |= offsets[0] < offsets[1];
    return true;
}
