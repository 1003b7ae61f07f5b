/* Keeps partitioned copies (map_compaction.h) in step with their sources. The entry that gives a
 * partition its first shard also adds the copy's shard, so no map has one without the other. */
#include "proto/base.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/replica_count.h"

/* Returns the number of partitions up to the last one that has ever had a shard. */
static unsigned count_used_partitions(const struct map_stream *s)
{
    unsigned n = s->n_partitions;
    while (n > 0 && s->partitions[n - 1].last_shard == NO_SHARD) {
        n--;
    }
    return n;
}

/* Gives a new group the nodes of the partition's newest shard, or of another if it has none. */
static void place_with_partition(struct map_shard *shard, const struct map_stream *source,
                                 uint32_t partition)
{
    const struct map_shard *anchor =
        partition < source->n_partitions
            ? cluster_map_shard(source, source->partitions[partition].last_shard)
            : NULL;
    anchor = anchor != NULL ? anchor : &source->shards[partition % source->n_shards];
    uint32_t nodes[REPLICAS_MAX] = {anchor->preferred_leader};
    shard->n_replicas = (unsigned)max_u64(replica_count_list_settled(anchor, nodes), 1);
    for (unsigned i = 0; i < shard->n_replicas; i++) {
        shard->replicas[i] = (struct map_replica){.node = nodes[i], .generation = 1, .first = true};
    }
    shard->preferred_leader = nodes[0];
}

/* No record is routed to a copy by its hash key, so the ranges may overlap. */
static void grow_copy(struct controller_machine *m, struct map_stream *copy, unsigned count)
{
    copy->shards = xrealloc(copy->shards, count * sizeof *copy->shards);
    for (; copy->n_shards < count; m->n_shards++) {
        struct map_shard *shard = &copy->shards[copy->n_shards++];
        *shard = (struct map_shard){.group = m->next_group++,
                                    .shard = copy->next_shard++,
                                    .opened = true,
                                    .created_s = machine_numbers_s(m),
                                    .generation = 1};
        hash_range(0, 1, &shard->first, &shard->last);
    }
    machine_index_shards(m, copy);
}

/* Does nothing unless `copy` is a compacted copy in which no two partitions share a shard. */
static void align_copy(struct controller_machine *m, struct map_stream *copy, uint64_t first_new)
{
    uint8_t id[16];
    struct map_stream *source =
        copy != NULL && map_copy_source_id(copy->name, id) ? machine_stream_by_id(m, id) : NULL;
    unsigned count = source != NULL ? count_used_partitions(source) : 0;
    if (count == 0 || (!copy->by_partition && copy->n_shards < count)) {
        return;
    }
    machine_touch(m, copy);
    machine_touch(m, source);
    m->n_uncounted -= map_uncounted_shards(copy);
    copy->by_partition = true;
    if (copy->n_shards < count) {
        grow_copy(m, copy, count);
    }
    m->n_uncounted += map_uncounted_shards(copy);
    machine_usage_track(m, copy->id);
    for (unsigned i = 0; i < copy->n_shards; i++) {
        if (copy->shards[i].group >= first_new) {
            place_with_partition(&copy->shards[i], source, i);
        }
    }
    for (struct map_shard *s = source->shards; s < source->shards + source->n_shards; s++) {
        if (s->group >= first_new && s->closed) { /* it is being restored */
            place_with_partition(s, source, s->partition);
        }
    }
}

void machine_align_copies(struct controller_machine *m, const struct controller_entry *e,
                          uint64_t first_new)
{
    if (m->level < FEATURE_LEVEL_PARTITIONED_COPIES) {
        return;
    }
    struct map_stream *s = machine_stream_by_id(m, e->stream_id);
    if (e->kind == CONTROLLER_TOPIC_CREATE) {
        align_copy(m, s, first_new);
    } else if (e->kind == CONTROLLER_RESHARD_STEP && e->step == RESHARD_STEP_DECIDE && s != NULL) {
        const struct internal_name name =
            internal_stream_name_by_id(INTERNAL_COMPACTED_COPY, s->id);
        align_copy(m, machine_stream_by_name(m, s->account, name.text), first_new);
    } else if (e->kind == CONTROLLER_LEVEL || e->kind == CONTROLLER_ADOPT) {
        for (unsigned i = 0; i < m->n_streams; i++) {
            align_copy(m, m->streams[i], first_new);
        }
    }
}

/* A copy's shard outlives those of an idle partition, so at most half of all shards are exempt. */
uint64_t controller_machine_counted_shards(const struct controller_machine *m)
{
    return m->n_shards - min_u64(m->n_uncounted, m->n_shards / 2);
}
