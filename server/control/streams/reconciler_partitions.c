/* reconciler_partitions.c: splits shards for idle Kafka partitions that are wanted, and applies the
 * size limit of a partition to its earlier shards. */
#include <stdlib.h>
#include <string.h>

#include "server/control/limit_messages.h"
#include "server/control/streams/streams_impl.h"
#include "server/state/map/map_partitions.h"
#include "server/state/map/partition_chains.h"

enum { SPLITS_PER_ROUND = 32 };

/* Returns the width of the hash key range in units of 2^64. */
static uint64_t range_width(const struct map_shard *shard)
{
    uint64_t first = 0, last = 0;
    for (size_t i = 0; i < sizeof first; i++) {
        first = first << 8 | shard->first.b[i];
        last = last << 8 | shard->last.b[i];
    }
    return last - first;
}

static int compare_widest_first(const void *a, const void *b)
{
    const struct map_shard *x = *(const struct map_shard *const *)a;
    const struct map_shard *y = *(const struct map_shard *const *)b;
    if (range_width(x) != range_width(y)) {
        return range_width(x) > range_width(y) ? -1 : 1;
    }
    return (x->shard > y->shard) - (x->shard < y->shard);
}

static bool propose_split(struct controller *c, const struct map_shard *shard, struct hash128 at)
{
    struct controller_entry e = {
        .kind = CONTROLLER_PARTITION_SPLIT, .n_parents = 1, .parents = {shard->shard}, .at = at};
    memcpy(e.stream_id, shard->stream->id, sizeof e.stream_id);
    bool proposed = reshard_place(c, shard->stream, &e) && reconciler_propose(c, &e);
    free(e.placement);
    return proposed;
}

/* A shard that is narrower than the widest one's children waits for the next round. */
static void split_widest_shards(struct controller *c, const struct map_stream *s, unsigned count)
{
    const struct map_shard **open = xmalloc(s->n_open * sizeof(void *));
    memcpy(open, s->open, s->n_open * sizeof(void *));
    qsort(open, s->n_open, sizeof(void *), compare_widest_first);
    for (unsigned i = 0; i < count && i < s->n_open && i < SPLITS_PER_ROUND; i++) {
        struct hash128 middle;
        hash_middle(&open[i]->first, &open[i]->last, &middle);
        if (range_width(open[i]) < range_width(open[0]) / 2 || !propose_split(c, open[i], middle)) {
            break;
        }
    }
    free(open);
}

static bool descends_from(const struct map_shard *shard, const struct map_shard *ended)
{
    return ended != NULL && hash_compare(&shard->first, &ended->last) <= 0 &&
           hash_compare(&ended->first, &shard->last) <= 0;
}

/* Continues a partition with a shard of one hash key, so that no key of another partition moves and
 * leaves its value behind. As a descendant of the partition's last shard, it is read after that. */
static void split_without_moving_keys(struct controller *c, const struct map_stream *s,
                                      const struct map_partition *p)
{
    const struct map_shard *best = NULL, *last = map_partition_last(p);
    for (unsigned i = 0; i < s->n_open; i++) {
        const struct map_shard *shard = s->open[i];
        if (hash_compare(&shard->first, &shard->last) < 0 &&
            (best == NULL || descends_from(shard, last))) {
            best = shard;
        }
    }
    if (best != NULL) {
        propose_split(c, best, best->last);
    }
}

static void supersede_earlier_shards(struct controller *c, const struct map_stream *s)
{
    for (unsigned i = 0; i < s->n_shards; i++) {
        const struct map_shard *previous = map_shard_earlier(&s->shards[i]);
        const struct actual_group *a = actual_group(c, s->shards[i].group);
        if (previous != NULL && previous->ended && !previous->superseded && group_led(c, a) &&
            a->oversize) {
            struct controller_entry e = {.kind = CONTROLLER_PARTITION,
                                         .partition_op = PARTITION_OP_SUPERSEDE,
                                         .target = s->shards[i].shard};
            memcpy(e.stream_id, s->id, sizeof e.stream_id);
            reconciler_propose(c, &e);
        }
    }
}

void reconcile_partitions(struct controller *c, const struct map_stream *s)
{
    if (s->settings.retention_bytes != 0) {
        supersede_earlier_shards(c, s);
    }
    unsigned needed = partition_chains_splits_needed(s);
    if (needed == 0) {
        return;
    }
    bool full = !limit_fits_shards(c, CHILDREN_MAX) || s->n_open >= STREAM_SHARDS_MAX;
    reconciler_note(c, "stream %.40s: %u of its Kafka partitions wait for a shard%s", s->name,
                    needed, full ? ", but the shard limit is reached" : "");
    if (full || s->status != STREAM_ACTIVE || s->n_reshards > 0) {
        return;
    }
    /* Keys may move to a new partition, because somebody has requested it. */
    const struct map_partition *next = partition_chains_next_wanted(s);
    if (s->settings.cleanup != CLEANUP_DELETE && !s->by_partition && next->last_shard != NO_SHARD) {
        split_without_moving_keys(c, s, next);
    } else {
        split_widest_shards(c, s, needed);
    }
}
