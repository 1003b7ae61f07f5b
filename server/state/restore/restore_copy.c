/* restore_copy.c: see restore_copy.h. */
#include "server/state/restore/restore_copy.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/internal_stream.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/map/map_migration.h"
#include "server/state/map_resource.h"
#include "server/state/map/partition_chains.h"

struct map_stream *restore_copy_source(const struct controller_machine *image)
{
    return image->streams[map_stream_hidden(image->streams[0]) ? 1 : 0];
}

/* Closed shards end where their backup does, even if a split or merge was still in progress. */
static void end_closed_shards(struct map_stream *s, uint64_t now_ms)
{
    for (struct map_shard *shard = s->shards; shard < s->shards + s->n_shards; shard++) {
        if (shard->closed) {
            shard->ended_ms = shard->ended ? shard->ended_ms : now_ms;
            shard->ended = true;
            shard->ended_offset = shard->origin.end;
            partition_chains_end(s, shard);
        }
    }
}

static void replace_id(struct map_stream *s, const uint8_t id[16], struct backup_table *omitted)
{
    for (struct map_shard *shard = s->shards; shard < s->shards + s->n_shards; shard++) {
        shard->origin.is_copy = true;
        memcpy(shard->origin.source_id, s->id, sizeof s->id);
    }
    for (size_t i = 0; i < omitted->n; i++) {
        if (memcmp(omitted->v[i].stream_id, s->id, sizeof s->id) == 0) {
            memcpy(omitted->v[i].stream_id, id, sizeof s->id);
        }
    }
    memcpy(s->id, id, sizeof s->id);
}

static void forget_history(struct map_stream *s, const struct restore_copy *copy)
{
    memcpy(s->request_id, copy->request_id, sizeof s->request_id);
    s->created_ms = copy->now_ms;
    snprintf(s->creator, sizeof s->creator, "%s", copy->creator);
    s->excess = EXCESS_NONE; /* the source's creator may be above a quota */
    s->n_scaled = s->n_keyed = 0;
    map_stream_end_migration(s);
    while (s->n_consumers > 0) {
        map_resource_unref(&s->consumers[--s->n_consumers].resource);
    }
    for (unsigned i = 0; i < s->n_partitions; i++) {
        s->partitions[i].added_version = 0;
    }
}

static void take_protection(struct map_stream *s, const struct restore_copy *copy)
{
    const struct map_stream *newest = copy->newest;
    struct map_resource resource;
    map_resource_make(&resource, newest->resource.tags, newest->resource.n_tags, copy->policy);
    map_resource_unref(&s->resource);
    s->resource = resource;
    map_resource_unref(&s->configs);
    s->configs = map_resource_ref(&copy->configs);
    if (newest != s && newest->key_name != NULL) {
        free(s->key_name);
        s->key_name = xstrdup(newest->key_name);
        memcpy(s->key, newest->key, sizeof s->key);
    }
}

void restore_copy_apply(struct controller_machine *image, const struct restore_copy *copy,
                        struct backup_table *omitted)
{
    take_protection(restore_copy_source(image), copy);
    const struct internal_name compacted =
        internal_stream_name_by_id(INTERNAL_COMPACTED_COPY, copy->id);
    for (unsigned i = 0; i < image->n_streams; i++) {
        struct map_stream *s = image->streams[i];
        bool hidden = map_stream_hidden(s);
        snprintf(s->name, sizeof s->name, "%.*s", NAME_MAX_LEN,
                 hidden ? compacted.text : copy->name);
        replace_id(s, hidden ? copy->compacted_id : copy->id, omitted);
        end_closed_shards(s, copy->now_ms);
        forget_history(s, copy);
    }
    struct map_stream *first = image->streams[0], *last = image->streams[image->n_streams - 1];
    if (map_stream_compare(first, last->account, last->name) > 0) {
        image->streams[0] = last;
        image->streams[1] = first;
    }
    backup_table_sort(omitted);
}
