/* Brings a shard to its limit of aborted ranges without running that many transactions. */
#ifndef SLUICE_SERVER_ROLL_FIXTURE_H
#define SLUICE_SERVER_ROLL_FIXTURE_H

#include "tests/unit/server/cluster/server_cluster_fixture.h"

static inline const struct map_stream *stream_in_map(const struct world *w, const char *name)
{
    const struct node *n = w->nodes[w->nodes[0].node != NULL ? 0 : 1].node;
    return cluster_map_stream(n->map, "000000000000", name);
}

/* Gives each replica of a shard without transactions `n` ranges, which hide no record. */
static inline void plant_aborted_ranges(struct world *w, const char *stream, uint32_t shard,
                                        size_t n)
{
    w->group = cluster_map_shard(stream_in_map(w, stream), shard)->group;
    for (unsigned node = 0; node < w->first; node++) {
        struct shard *s = shard_on(w, node);
        CHECK(s->state.transactions == NULL && s->state.first < s->state.next);
        struct transactions *t = s->state.transactions = xcalloc(1, sizeof *t);
        t->first_open = UINT64_MAX;
        t->ranges = xcalloc(n, sizeof *t->ranges);
        t->n_ranges = t->ranges_capacity = n;
        for (size_t i = 0; i < n; i++) {
            t->ranges[i] = (struct aborted_range){.producer = {1, (uint8_t)(i >> 8), (uint8_t)i},
                                                  .to = s->state.next};
        }
    }
}

/* Waits until the shard has rolled, and returns its child. The stream stays ACTIVE. */
static inline uint32_t await_roll(struct world *w, const char *stream, uint32_t shard)
{
    for (uint64_t end_ms = now_ms(w) + 60000;; run_ms(w, 10)) {
        const struct map_stream *s = stream_in_map(w, stream);
        const struct map_shard *parent = cluster_map_shard(s, shard);
        CHECK(now_ms(w) < end_ms && s->status == STREAM_ACTIVE);
        if (parent->ended && parent->reshard == 0) {
            const struct map_shard *child = cluster_map_shard(s, parent->children[0]);
            CHECK(parent->n_children == 1 && child->n_parents == 1);
            CHECK(hash_compare(&child->first, &parent->first) == 0);
            CHECK(hash_compare(&child->last, &parent->last) == 0);
            CHECK(child->partition == parent->partition);
            CHECK(child->base == parent->base + parent->ended_offset);
            return child->shard;
        }
    }
}

#endif
