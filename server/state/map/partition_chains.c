/* partition_chains.c: see partition_chains.h. */
#include "server/state/map/partition_chains.h"

#include <limits.h>

#include "proto/base.h"

enum { ENCODED_PARTITION_BYTES = 21, FLAG_BY_PARTITION = 1, FLAG_RESTORES = 2 };

/* Returns true if the partition is idle with a known end, and became so before the shard with this
 * number was created. The numbers in a chain therefore rise. */
static bool can_continue(const struct map_stream *s, const struct map_partition *p, uint32_t shard)
{
    const struct map_shard *last = cluster_map_shard(s, p->last_shard);
    if (last != NULL) {
        return last->ended && last->children[0] < shard;
    }
    return p->last_shard == NO_SHARD || p->last_shard < shard;
}

/* Returns s->n_partitions if the shard needs a new partition. */
static uint32_t choose_partition(const struct map_stream *s, const struct map_shard *shard)
{
    uint32_t chosen = s->n_partitions;
    if (shard->n_parents == 0) {
        return chosen;
    }
    const struct map_shard *parent = cluster_map_shard(s, shard->parents[0]);
    if (parent != NULL && hash_compare(&parent->first, &shard->first) == 0) {
        return parent->partition;
    }
    for (uint32_t i = 0; i < s->n_partitions; i++) {
        const struct map_partition *p = &s->partitions[i];
        if ((p->wanted || chosen == s->n_partitions) && can_continue(s, p, shard->shard)) {
            chosen = i;
            if (p->wanted) {
                break;
            }
        }
    }
    return chosen;
}

static void add_partitions(struct map_stream *s, uint32_t count, uint64_t version)
{
    if (count > s->n_partitions) {
        s->partitions = xrealloc(s->partitions, count * sizeof *s->partitions);
    }
    while (s->n_partitions < count) {
        s->partitions[s->n_partitions++] = (struct map_partition){
            .last_shard = NO_SHARD, .wanted = true, .end = s->first_base, .added_version = version};
    }
}

static void append_shard(struct map_stream *s, struct map_shard *shard, uint64_t version)
{
    shard->partition = choose_partition(s, shard);
    add_partitions(s, shard->partition + 1, version);
    struct map_partition *p = &s->partitions[shard->partition];
    const struct map_shard *previous = cluster_map_shard(s, p->last_shard);
    shard->predecessor = p->last_shard;
    shard->has_base = previous == NULL || previous->ended;
    shard->base = shard->has_base ? p->end : 0;
    p->last_shard = shard->shard;
    p->wanted = false;
}

void partition_chains_begin(struct map_stream *s)
{
    if (s->n_partitions > 0 || map_stream_hidden(s)) {
        return;
    }
    for (unsigned i = 0; i < s->n_shards; i++) {
        struct map_shard *shard = &s->shards[i];
        if (!shard->coming) {
            append_shard(s, shard, 0);
        }
        if (shard->ended) {
            partition_chains_end(s, shard);
        }
    }
}

void partition_chains_attach(struct map_stream *s, struct map_shard *child, uint64_t version)
{
    if (s->n_partitions > 0) {
        append_shard(s, child, version);
    }
}

void partition_chains_end(struct map_stream *s, const struct map_shard *ended)
{
    if (s->n_partitions == 0) {
        return;
    }
    struct map_partition *p = &s->partitions[ended->partition];
    p->end = max_u64(p->end, ended->base + ended->ended_offset);
    struct map_shard *last = cluster_map_shard(s, p->last_shard);
    if (last != NULL && !last->has_base && last->predecessor == ended->shard) {
        last->has_base = true;
        last->base = p->end;
    }
}

void partition_chains_grow(struct map_stream *s, uint32_t count, uint64_t version)
{
    if (s->n_partitions > 0) {
        add_partitions(s, count, version);
    }
}

void partition_chains_want(struct map_stream *s, uint32_t partition)
{
    if (partition < s->n_partitions) {
        const struct map_shard *last = cluster_map_shard(s, s->partitions[partition].last_shard);
        s->partitions[partition].wanted = last == NULL || last->closed;
    }
}

const struct map_partition *partition_chains_next_wanted(const struct map_stream *s)
{
    for (unsigned i = 0; i < s->n_partitions; i++) {
        if (s->partitions[i].wanted && can_continue(s, &s->partitions[i], s->next_shard)) {
            return &s->partitions[i];
        }
    }
    return NULL;
}

unsigned partition_chains_splits_needed(const struct map_stream *s)
{
    unsigned wanted = 0, begun = 0;
    for (unsigned i = 0; i < s->n_partitions; i++) {
        wanted += s->partitions[i].wanted && can_continue(s, &s->partitions[i], s->next_shard);
    }
    for (unsigned i = 0; i < s->n_reshards; i++) {
        begun += s->reshards[i].n_children == 2 && !s->reshards[i].decided;
    }
    return wanted > begun ? wanted - begun : 0;
}

unsigned partition_chains_splits_allowed(const struct map_stream *s, uint32_t limit)
{
    if (s->n_partitions == 0) {
        return UINT_MAX;
    }
    /* Splits are decided in any order, so an idle partition counts only if all can continue it. */
    uint32_t oldest = s->next_shard;
    unsigned begun = 0;
    for (unsigned i = 0; i < s->n_reshards; i++) {
        if (s->reshards[i].n_children == 2 && !s->reshards[i].decided) {
            oldest = (uint32_t)min_u64(oldest, s->reshards[i].children[1]);
            begun++;
        }
    }
    unsigned available = limit > s->n_partitions ? limit - s->n_partitions : 0;
    for (unsigned i = 0; i < s->n_partitions; i++) {
        available += can_continue(s, &s->partitions[i], oldest);
    }
    return available > begun ? available - begun : 0;
}

/* ---- snapshots ---- */

static bool has_restores(const struct map_stream *s)
{
    return s->restore_number != 0 || s->restored_below != 0 || s->replacing_below != 0;
}

void partition_chains_encode(const struct map_stream *s, struct out_buffer *out)
{
    out_u8(out, (uint8_t)(s->by_partition | (has_restores(s) ? FLAG_RESTORES : 0)));
    if (has_restores(s)) {
        out_u64(out, s->restore_number);
        out_u32(out, s->restored_below);
        out_u32(out, s->replacing_below);
    }
    out_u64(out, s->scaling_paused_until_ms);
    out_u64(out, s->first_base);
    out_u32(out, s->n_partitions);
    for (unsigned i = 0; i < s->n_partitions; i++) {
        const struct map_partition *p = &s->partitions[i];
        out_u32(out, p->last_shard);
        out_u8(out, p->wanted);
        out_u64(out, p->end);
        out_u64(out, p->added_version);
    }
    for (unsigned i = 0; i < s->n_shards && s->n_partitions > 0; i++) {
        const struct map_shard *shard = &s->shards[i];
        if (!shard->coming) {
            out_u32(out, shard->partition);
            out_u32(out, shard->predecessor);
            out_u8(out, shard->has_base);
            out_u8(out, shard->superseded);
            out_u8(out, shard->kafka_producers);
            out_u64(out, shard->base);
        }
    }
}

void partition_chains_decode(struct map_stream *s, struct cursor *c)
{
    uint8_t flags = cursor_u8(c);
    c->bad |= flags > (FLAG_BY_PARTITION | FLAG_RESTORES);
    s->by_partition = (flags & FLAG_BY_PARTITION) != 0;
    if ((flags & FLAG_RESTORES) != 0) {
        s->restore_number = cursor_u64(c);
        s->restored_below = cursor_u32(c);
        s->replacing_below = cursor_u32(c);
        c->bad |= !has_restores(s);
    }
    s->scaling_paused_until_ms = cursor_u64(c);
    s->first_base = cursor_u64(c);
    uint32_t n = cursor_u32(c);
    c->bad |= n > c->left / ENCODED_PARTITION_BYTES || (s->by_partition && s->on_demand);
    if (c->bad || n == 0) {
        return;
    }
    add_partitions(s, n, 0);
    for (unsigned i = 0; i < n; i++) {
        struct map_partition *p = &s->partitions[i];
        p->last_shard = cursor_u32(c);
        p->wanted = cursor_bool(c);
        p->end = cursor_u64(c);
        p->added_version = cursor_u64(c);
    }
    for (unsigned i = 0; i < s->n_shards; i++) {
        struct map_shard *shard = &s->shards[i];
        if (!shard->coming) {
            shard->partition = cursor_u32(c);
            shard->predecessor = cursor_u32(c);
            shard->has_base = cursor_bool(c);
            shard->superseded = cursor_bool(c);
            shard->kafka_producers = cursor_u8(c);
            shard->base = cursor_u64(c);
            c->bad |= shard->partition >= n || (shard->superseded && !shard->ended);
        }
    }
}
