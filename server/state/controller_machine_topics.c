/* controller_machine_topics.c: applies the entries about Kafka's partitions, topic settings and
 * addresses. */
#include "proto/base.h"
#include "proto/error.h"
#include "proto/migration.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_listeners.h"
#include "server/state/map/map_origins.h"
#include "server/state/map/partition_chains.h"

void machine_node_kafka(struct controller_machine *m, const struct controller_entry *e,
                        struct controller_result *r)
{
    struct map_node *n = machine_node(m, e->node.id);
    if (n == NULL) {
        r->code = SLUICE_E_NOT_FOUND;
        return;
    }
    memcpy(n->kafka_host, e->node.kafka_host, sizeof n->kafka_host);
    n->kafka_port = e->node.kafka_port;
}

void machine_node_listeners(struct controller_machine *m, const struct controller_entry *e,
                            struct controller_result *r)
{
    if (machine_node(m, e->node.id) == NULL) {
        r->code = SLUICE_E_NOT_FOUND;
        return;
    }
    struct map_listener_list list;
    map_listener_list_decode(&list, &(struct cursor){.p = e->image, .left = e->image_len});
    map_listeners_replace(&m->listeners, e->node.id, &list);
}

static unsigned copy_without(const char *key, struct map_tag *to, const struct map_tag *from,
                             unsigned n)
{
    unsigned copied = 0;
    for (unsigned i = 0; i < n; i++) {
        if (strcmp(from[i].key, key) != 0) {
            to[copied++] = from[i];
        }
    }
    return copied;
}

static bool will_use_segments(const struct controller_machine *m, const struct map_stream *old)
{
    return old == NULL || old->settings.cleanup == CLEANUP_DELETE
               ? m->level >= FEATURE_LEVEL_SEGMENTS
               : compaction_uses_segments(map_stream_config(old, COMPACTION_MARKER));
}

int machine_configs_change(struct controller_machine *m, struct map_resource *configs,
                           const struct controller_entry *e, const struct map_stream *old)
{
    const struct topic_change *t = &e->topic;
    struct resource_change change = {.tags = t->set,
                                     .n_tags = t->n_set,
                                     .untags = t->replace ? configs->tags : t->unset,
                                     .n_untags = t->replace ? configs->n_tags : t->n_unset};
    struct map_tag set[TAGS_MAX + 1], unset[TAGS_MAX + 1];
    /* Only setting the policy changes the marker. A restored stream has it if its backup does. */
    if (m->level >= FEATURE_LEVEL_COMPACTION_V2 && !e->restored) {
        const struct map_tag marker = {(char *)COMPACTION_MARKER, (char *)"on"};
        change.n_tags = copy_without(COMPACTION_MARKER, set, change.tags, change.n_tags);
        change.n_untags = copy_without(COMPACTION_MARKER, unset, change.untags, change.n_untags);
        if (t->replace) {
            change.n_untags = copy_without(MIGRATION_MARKER, unset, unset, change.n_untags);
            change.n_untags = copy_without(ORIGIN_NAMES, unset, unset, change.n_untags);
            change.n_untags = copy_without(ORIGIN_KEYS, unset, unset, change.n_untags);
        }
        change.tags = set;
        change.untags = unset;
        if (t->cleanup > CLEANUP_DELETE + 1 && will_use_segments(m, old)) {
            set[change.n_tags++] = (struct map_tag){marker.key, (char *)COMPACTION_BY_SEGMENTS};
        } else if (t->cleanup == CLEANUP_COMPACT_DELETE + 1) {
            set[change.n_tags++] = marker;
        } else if (t->cleanup != 0) {
            unset[change.n_untags++] = marker;
        }
    }
    return change.n_tags <= TAGS_MAX ? machine_resource_change(m, configs, &change)
                                     : SLUICE_E_LIMIT;
}

static uint64_t count_wanted_partitions(const struct controller_machine *m)
{
    uint64_t n = 0;
    for (unsigned i = 0; i < m->n_streams; i++) {
        for (unsigned k = 0; k < m->streams[i]->n_partitions; k++) {
            n += m->streams[i]->partitions[k].wanted;
        }
    }
    return n;
}

static int add_partitions(const struct controller_machine *m, struct map_stream *s, uint32_t count)
{
    if (count <= s->n_partitions || count > STREAM_SHARDS_MAX) {
        return SLUICE_E_INVALID;
    }
    uint64_t splits = count_wanted_partitions(m) + count - s->n_partitions;
    if (controller_machine_counted_shards(m) + CHILDREN_MAX * splits >
        cluster_shard_limit(m->level)) {
        return SLUICE_E_TOO_LARGE;
    }
    partition_chains_grow(s, count, m->index);
    return SLUICE_E_OK;
}

static int supersede_predecessors(struct map_stream *s, uint32_t number)
{
    const struct map_shard *full = cluster_map_shard(s, number);
    if (full == NULL || full->coming || s->settings.retention_bytes == 0) {
        return SLUICE_E_CONFLICT;
    }
    for (struct map_shard *shard = s->shards; shard < full; shard++) {
        if (shard->ended && shard->partition == full->partition) {
            shard->superseded = true;
        }
    }
    return SLUICE_E_OK;
}

void machine_partition(struct controller_machine *m, const struct controller_entry *e,
                       struct controller_result *r)
{
    struct map_stream *s = machine_stream_by_id(m, e->stream_id);
    memcpy(r->stream_id, e->stream_id, sizeof r->stream_id);
    if (s == NULL || s->status == STREAM_DELETING || s->n_partitions == 0) {
        r->code = SLUICE_E_NOT_FOUND;
        return;
    }
    switch (e->partition_op) {
    case PARTITION_OP_ADD:
        r->code = add_partitions(m, s, e->target);
        break;
    case PARTITION_OP_WRITE:
    case PARTITION_OP_WRITE_KEYLESS:
        partition_chains_want(s, e->target);
        break;
    case PARTITION_OP_SUPERSEDE:
        r->code = supersede_predecessors(s, e->target);
        break;
    case PARTITION_OP_READ:
        map_scaling_record_readers(&s->scaling, e->time_ms);
        return;
    }
    if (r->code != SLUICE_E_OK || e->time_ms == 0) {
        return;
    }
    if (e->partition_op == PARTITION_OP_WRITE || m->level < FEATURE_LEVEL_SCALING_LIMITS) {
        s->scaling_paused_until_ms = e->time_ms;
    } else {
        map_scaling_pause_merges(&s->scaling, e->time_ms);
    }
}
