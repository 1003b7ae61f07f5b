/* map_partitions.c: see map_partitions.h. */
#include "server/state/map/map_partitions.h"

#include "proto/base.h"
#include "server/state/restore/recovery_record.h"
#include "server/state/restore/restore_image.h"

const struct map_partition *map_partition(const struct map_stream *s, int64_t number)
{
    return number >= 0 && number < s->n_partitions ? &s->partitions[number] : NULL;
}

const struct map_shard *map_partition_last(const struct map_partition *p)
{
    return p->n_shards > 0 ? p->shards[p->n_shards - 1] : NULL;
}

bool map_partition_is_idle(const struct map_partition *p)
{
    const struct map_shard *last = map_partition_last(p);
    return last == NULL || last->closed;
}

const struct map_shard *map_partition_open_shard(const struct map_partition *p)
{
    const struct map_shard *last = map_partition_last(p);
    return last != NULL && !last->closed && last->has_base ? last : NULL;
}

const struct map_shard *map_partition_end_shard(const struct map_partition *p)
{
    uint64_t unused;
    return map_partition_locate(p, UINT64_MAX, &unused);
}

uint64_t map_partition_reported_end(const struct map_stream *s, const struct map_partition *p,
                                    uint64_t shard_end)
{
    const struct map_shard *open = map_partition_end_shard(p);
    if (open != NULL && shard_end > 0) {
        return open->base + shard_end;
    }
    uint32_t previous = open != NULL ? open->predecessor : p->last_shard;
    const uint64_t end = open != NULL ? open->base : p->end;
    for (unsigned i = p->n_shards; i-- > 0;) {
        const struct map_shard *shard = p->shards[i];
        if (shard->shard != previous) {
            continue;
        }
        /* What is not a jump is the offsets of discarded records, which clients have seen. */
        uint64_t last = shard->base + shard->ended_offset;
        uint64_t discarded = (end - min_u64(end, last)) % RECOVERY_OFFSET_JUMP;
        if (shard->ended_offset + discarded > 0) {
            return last + discarded;
        }
        previous = shard->predecessor;
    }
    /* The previous shard has expired. Shard numbers jump with the offsets, so its number shows how
     * many jumps came after it. */
    uint64_t jumps = s->first_base / RESTORE_OFFSET_JUMP;
    jumps -= min_u64(jumps, previous != NO_SHARD ? previous / RESTORE_SHARD_JUMP : 0);
    return end - min_u64(jumps, end / RESTORE_OFFSET_JUMP) * RESTORE_OFFSET_JUMP;
}

uint64_t map_partition_start(const struct map_partition *p)
{
    return p->n_shards > 0 ? p->shards[0]->base : p->end;
}

const struct map_shard *map_partition_locate(const struct map_partition *p, uint64_t offset,
                                             uint64_t *shard_offset)
{
    const struct map_shard *found = NULL;
    for (unsigned i = p->n_shards; i-- > 0;) { /* most readers are near the end */
        const struct map_shard *shard = p->shards[i];
        if (shard->ended && shard->base + shard->ended_offset <= offset) {
            break;
        }
        if (shard->has_base && (!shard->ended || shard->ended_offset > 0)) {
            found = shard;
        }
    }
    *shard_offset = found != NULL && offset > found->base ? offset - found->base : 0;
    return found;
}

bool map_shard_has_predecessor(const struct map_shard *shard)
{
    return shard->stream->n_partitions > 0 && !shard->coming && shard->predecessor != NO_SHARD;
}

const struct map_shard *map_shard_predecessor(const struct map_shard *shard)
{
    return map_shard_has_predecessor(shard) ? cluster_map_shard(shard->stream, shard->predecessor)
                                            : NULL;
}

const struct map_shard *map_shard_earlier(const struct map_shard *shard)
{
    const struct map_shard *earlier = map_shard_predecessor(shard);
    if (earlier == NULL && map_shard_has_predecessor(shard)) {
        const struct map_partition *p = &shard->stream->partitions[shard->partition];
        for (unsigned i = 0; i < p->n_shards && p->shards[i] != shard; i++) {
            earlier = p->shards[i];
        }
    }
    return earlier;
}

/* A shard's number is higher than its predecessor's, so the stream's order is the chains' order. */
void map_partitions_index(struct map_stream *s)
{
    if (s->n_partitions == 0) {
        return;
    }
    for (unsigned i = 0; i < s->n_shards; i++) {
        if (!s->shards[i].coming) {
            s->partitions[s->shards[i].partition].n_shards++;
        }
    }
    s->chains = xcalloc(s->n_shards, sizeof(void *));
    const struct map_shard **next = s->chains;
    for (unsigned i = 0; i < s->n_partitions; i++) {
        s->partitions[i].shards = next;
        next += s->partitions[i].n_shards;
        s->partitions[i].n_shards = 0;
    }
    for (unsigned i = 0; i < s->n_shards; i++) {
        if (!s->shards[i].coming) {
            struct map_partition *p = &s->partitions[s->shards[i].partition];
            p->shards[p->n_shards++] = &s->shards[i];
        }
    }
}
