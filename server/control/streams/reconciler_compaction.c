/* Creates the compacted copy of each compacted stream, keeps its key equal to the stream's, and
 * deletes it after the stream. A copy outlives a change of the cleanup policy, because it still
 * holds records. server/kafka/compaction/ writes it. */
#include "server/control/jobs/jobs.h"
#include "server/control/streams/streams.h"
#include "server/state/key_state.h"
#include "server/state/map_compaction.h"

enum { COPY_SHARDS_MAX = 8 };

static void create_copy(struct controller *c, const struct map_stream *source)
{
    struct controller_entry e = {.kind = CONTROLLER_TOPIC_CREATE,
                                 .shards = (uint32_t)min_u64(source->n_partitions, COPY_SHARDS_MAX),
                                 .replicas = source->replicas,
                                 .retention_hours = 24,
                                 .topic = {.retention_ms = RETENTION_FOREVER_MS},
                                 .limits_off = true,
                                 .record_max = RECORD_MAX_MOST};
    struct placement_node nodes[NODES_MAX];
    unsigned n_shards = e.shards;
    for (unsigned i = 0; i < c->map->n_streams; i++) {
        n_shards += c->map->streams[i].n_shards;
    }
    /* The copy replaces the source's records, so it must not have fewer replicas. */
    if (controller_placement(c, nodes, false) < e.replicas || n_shards > CLUSTER_SHARDS_MAX) {
        reconciler_note(c, "cannot compact stream %s: too few nodes or too many shards",
                        source->name);
        return;
    }
    char name[COPY_NAME_SIZE];
    copy_stream_name(source->id, name);
    reconciler_create_hidden(c, source->account, name, &e);
}

static void follow_key(struct controller *c, const struct map_stream *copy,
                       const struct map_stream *source)
{
    if (copy->status != STREAM_ACTIVE || memcmp(copy->key, source->key, sizeof copy->key) == 0 ||
        (source->key_name != NULL &&
         cluster_key_usable(cluster_keys_find(c->map->keys, source->key)) != SLUICE_E_OK)) {
        return;
    }
    struct controller_entry e = {.kind = CONTROLLER_STREAM_KEY,
                                 .key_name =
                                     source->key_name != NULL ? source->key_name : (char *)""};
    memcpy(e.stream_id, copy->id, sizeof e.stream_id);
    memcpy(e.key, source->key, sizeof e.key);
    reconciler_propose(c, &e);
}

void reconcile_compaction(struct controller *c, const struct cluster_map *map)
{
    for (unsigned i = 0; i < map->n_streams; i++) {
        const struct map_stream *s = &map->streams[i];
        const struct map_stream *source = map_copy_source(map, s->account, s->name);
        if (source != NULL) {
            follow_key(c, s, source);
        } else if (stream_name_of_copy(s->name)) {
            reconciler_delete_hidden(c, s);
        } else if (s->settings.cleanup == CLEANUP_COMPACT && s->status != STREAM_DELETING &&
                   s->n_partitions > 0 && map_stream_copy(map, s) == NULL) {
            create_copy(c, s);
        }
    }
}
