/* partitions.c: see partitions.h. */
#include "client/lib/partitions.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/lib/aggregate.h"
#include "client/lib/producer_impl.h"

enum { NS_PER_MS = 1000000 };
enum { POLL_MS = 1000, POLL_MS_PER_SHARD = 2 }; /* a large map costs more to fetch */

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

uint64_t partitions_poll_ms(const struct stream *s)
{
    return POLL_MS + POLL_MS_PER_SHARD * s->n_shards;
}

void partitions_follow(struct sluice_producer *p)
{
    if (p->stream->n_partitions > 0 && !p->notified && p->polled_ns == 0) {
        p->polled_ns = max_u64(env_now_ns(p->client->env), 1);
        env_timer_start_ms(&p->map_timer, partitions_poll_ms(p->stream));
    }
}

/* The loop of a blocking handle runs only during its calls, so its map may be of any age. */
static void detect_paused_loop(struct sluice_producer *p, uint64_t now)
{
    if (p->polled_ns != 0 && (now - p->polled_ns) / NS_PER_MS > 2 * partitions_poll_ms(p->stream)) {
        p->polled_ns = p->outdated_ns = now;
    }
}

void partitions_poll(struct env_timer *t)
{
    struct sluice_producer *p = container_of(t, struct sluice_producer, map_timer);
    uint64_t now = env_now_ns(p->client->env);
    detect_paused_loop(p, now);
    p->polled_ns = 0;
    if (p->error != 0 || p->notified) {
        return;
    }
    /* Another user of the stream may just have fetched it. */
    if ((now - p->stream->refreshed_ns) / NS_PER_MS >= partitions_poll_ms(p->stream) / 2) {
        stream_refresh(p->stream);
    }
    partitions_follow(p);
}

/* Returns true while puts must wait for the map after a pause. A failed request ends the wait, too,
 * so that records can be put while no node has a map. */
static bool map_is_outdated(struct sluice_producer *p)
{
    detect_paused_loop(p, env_now_ns(p->client->env));
    if (p->stream->refreshed_ns >= p->outdated_ns &&
        (!p->stream->refreshing || p->stream->map_ns >= p->outdated_ns)) {
        p->outdated_ns = 0;
    }
    return p->outdated_ns != 0;
}

void partitions_expect(struct sluice_producer *p, uint32_t n, uint64_t map_version)
{
    p->notified = true;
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
             "delivery timed out: the key's partition of stream '%.249s' has no open shard",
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

int32_t partitions_choose(const struct sluice_record *r, const struct batch_extras *x, uint32_t n,
                          uint32_t *number)
{
    if (n == 0 || r->hash != NULL || is_aggregate(r)) {
        return PARTITION_NONE;
    }
    if (x != NULL && x->key != NULL) {
        *number = partitions_murmur2(x->key, x->key_len);
    } else if (!batch_key_is_null(r->key, r->key_len)) {
        *number = partitions_murmur2(r->key, r->key_len);
    }
    *number &= INT32_MAX;
    return (int32_t)(*number % n);
}

int partitions_route(struct sluice_producer *p, struct sluice_record *r,
                     const struct batch_extras *x, struct hash128 *hash)
{
    const struct stream *s = p->stream;
    if (s->map_version < p->map_wanted || map_is_outdated(p)) {
        return wait_for_map(p);
    }
    p->map_wanted = 0;
    uint32_t number = p->turn;
    int32_t partition = partitions_choose(r, x, s->n_partitions, &number);
    p->turn += batch_key_is_null(r->key, r->key_len);
    if (partition != PARTITION_NONE) {
        const struct shard *shard = s->partitions[partition];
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
