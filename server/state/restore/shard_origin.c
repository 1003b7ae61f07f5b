/* shard_origin.c: see shard_origin.h. */
#include "server/state/restore/shard_origin.h"

#include "proto/base.h"

enum { KIND_WITH_CLUSTER = 2, KIND_MASK = 3, FLAG_DELAY = 4, FLAG_COPY = 8 };

void shard_origin_encode(const struct shard_origin *o, struct out_buffer *out)
{
    out_u8(out,
           (uint8_t)((o->restored + o->with_cluster) | (o->expiry_delay_ms != 0 ? FLAG_DELAY : 0) |
                     (o->is_copy ? FLAG_COPY : 0)));
    if (o->restored) {
        tail_place_encode(&o->section, out);
        out_u64(out, o->end);
        out_u64(out, o->captured_ms);
    }
    if (o->expiry_delay_ms != 0) {
        out_u64(out, o->expiry_delay_ms);
    }
    if (o->is_copy) {
        out_bytes(out, o->source_id, sizeof o->source_id);
    }
}

void shard_origin_decode(struct shard_origin *o, struct cursor *c)
{
    uint8_t flags = cursor_u8(c), kind = flags & KIND_MASK;
    if (flags == 0) {
        return;
    }
    c->bad |= kind == 0 || kind > KIND_WITH_CLUSTER || flags > (KIND_MASK | FLAG_DELAY | FLAG_COPY);
    *o = (struct shard_origin){.restored = true,
                               .with_cluster = kind == KIND_WITH_CLUSTER,
                               .is_copy = (flags & FLAG_COPY) != 0};
    tail_place_decode(&o->section, c);
    o->end = cursor_u64(c);
    o->captured_ms = cursor_u64(c);
    if ((flags & FLAG_DELAY) != 0) {
        o->expiry_delay_ms = cursor_u64(c);
        c->bad |= o->expiry_delay_ms == 0 || o->expiry_delay_ms > RETENTION_FOREVER_MS;
    }
    if (o->is_copy) {
        cursor_bytes(c, o->source_id, sizeof o->source_id);
    }
}

void shard_origin_set_delay(struct map_shard *shard, const struct map_stream *s,
                            const struct shard_origin *previous, const struct backup_entry *e,
                            uint64_t now_ms)
{
    struct shard_origin *o = &shard->origin;
    if (e == NULL || o->captured_ms <= 1) { /* a salvage writes 1 for a replica without a time */
        return;
    }
    /* A shard that stays open eventually has only records from after its previous restore. */
    bool renewed = !shard->closed && !map_stream_has_items(s) && e->first >= previous->end;
    uint64_t delay_ms = now_ms > o->captured_ms ? now_ms - o->captured_ms : 1;
    o->expiry_delay_ms =
        min_u64(delay_ms + (renewed ? 0 : previous->expiry_delay_ms), RETENTION_FOREVER_MS);
}

uint64_t shard_origin_delay_at(const struct shard_origin *o, uint64_t horizon_ms)
{
    return horizon_ms > o->captured_ms + o->expiry_delay_ms ? 0 : o->expiry_delay_ms;
}

uint64_t map_stream_delay_at(const struct map_stream *s, uint64_t horizon_ms)
{
    uint64_t delay_ms = 0;
    for (unsigned i = 0; i < s->n_shards; i++) {
        delay_ms = max_u64(delay_ms, shard_origin_delay_at(&s->shards[i].origin, horizon_ms));
    }
    return delay_ms;
}

uint64_t map_shard_retained_from(const struct map_shard *shard)
{
    const struct shard_origin *o = &shard->origin;
    return max_u64(shard->ended_ms, min_u64(shard->ended_ms, o->captured_ms) + o->expiry_delay_ms);
}
