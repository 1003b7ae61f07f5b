/* partitions.c: see partitions.h. */
#include "client/lib/partitions.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/lib/aggregate.h"
#include "client/lib/producer_impl.h"

enum { PARTITIONS_MAX = 1 << 20, NS_PER_MS = 1000000 };

uint32_t partitions_murmur2(const void *key, size_t n)
{
    static const uint32_t seed = 0x9747b28c;
    static const uint32_t multiplier = 0x5bd1e995;
    const uint8_t *p = key;
    uint32_t h = seed ^ (uint32_t)n;
    for (; n >= sizeof h; n -= sizeof h, p += sizeof h) {
        uint32_t word = get_u32(p) * multiplier;
        h = (h * multiplier) ^ ((word ^ word >> 24) * multiplier);
    }
    if (n > 0) {
        uint8_t tail[sizeof h] = {0};
        memcpy(tail, p, n);
        h = (h ^ get_u32(tail)) * multiplier;
    }
    h = (h ^ h >> 13) * multiplier;
    return h ^ h >> 15;
}

void partitions_update(struct stream *s, const Sluice__StreamInfo *info)
{
    free(s->partitions);
    s->partitions = NULL;
    s->is_topic = info->partitions > 0;
    s->n_partitions = info->by_partition ? (uint32_t)min_u64(info->partitions, PARTITIONS_MAX) : 0;
    if (s->n_partitions == 0) {
        return;
    }
    s->partitions = xcalloc(s->n_partitions, sizeof(struct shard *));
    for (size_t i = 0; i < info->n_shards; i++) {
        const Sluice__ShardInfo *shard = info->shards[i];
        if (shard->open && shard->partition < s->n_partitions) {
            s->partitions[shard->partition] = stream_shard(s, shard->shard);
        }
    }
}

void partitions_expect(struct sluice_producer *p, uint32_t n, uint64_t map_version)
{
    if (p->stream->n_partitions != n && p->stream->map_version < map_version) {
        p->map_wanted = map_version;
    }
}

static int wait_for_map(struct sluice_producer *p)
{
    uint64_t now = env_now_ns(p->client->env);
    p->map_wait_ns = p->map_wait_ns != 0 ? p->map_wait_ns : now;
    stream_refresh(p->stream);
    if ((now - p->map_wait_ns) / NS_PER_MS < p->options.delivery_timeout_ms) {
        p->blocked = true;
        return SLUICE_E_BUSY;
    }
    p->map_wait_ns = 0;
    snprintf(p->error_text, sizeof p->error_text,
             "delivery timed out: the key's partition of stream '%.128s' has no open shard",
             p->stream->name);
    return SLUICE_E_NOT_READY;
}

/* The KCL drops an aggregate whose keys are outside its shard's range. */
static bool is_aggregate(const struct sluice_record *r)
{
    struct aggregate_reader reader = {0};
    bool valid = aggregate_open(&reader, r->data, r->data_len);
    aggregate_reader_deinit(&reader);
    return valid;
}

static uint32_t hash_record(struct sluice_producer *p, const struct sluice_record *r,
                            const struct batch_extras *x)
{
    if (x != NULL && x->key != NULL) {
        return partitions_murmur2(x->key, x->key_len);
    }
    return batch_key_is_null(r->key, r->key_len) ? p->turn++
                                                 : partitions_murmur2(r->key, r->key_len);
}

int partitions_route(struct sluice_producer *p, struct sluice_record *r,
                     const struct batch_extras *x, struct hash128 *hash)
{
    const struct stream *s = p->stream;
    if (s->map_version < p->map_wanted) {
        return wait_for_map(p);
    }
    p->map_wanted = 0;
    if (s->n_partitions > 0 && r->hash == NULL && !is_aggregate(r)) {
        uint32_t number = hash_record(p, r, x) & INT32_MAX;
        const struct shard *shard = s->partitions[number % s->n_partitions];
        if (shard == NULL || hash_compare(&shard->first, &shard->last) > 0) {
            return wait_for_map(p);
        }
        /* Keys get different hash keys, by which shards recognize hot ones. */
        hash_within(&shard->first, &shard->last, number, hash);
        r->hash = hash;
    } else if (r->hash != NULL) {
        *hash = *r->hash;
    } else {
        hash_key_of(r->key, r->key_len, hash);
    }
    p->map_wait_ns = 0;
    return 0;
}
