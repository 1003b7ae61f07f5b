/* controller_store_newest.c: carries a stream's newest version over to its restore. */
#include "server/tiering/control/store_restore.h"

#include "server/state/accounts/deleted_principals.h"
#include "server/state/restore/restore_lineage.h"

/* Returns a copy of the stream's newest version, or NULL if the backup no longer keeps it. */
static struct map_stream *copy_newest(struct controller *c, const struct map_stream *s)
{
    const struct map_stream *live = cluster_map_stream_by_id(c->map, s->id);
    if (live != NULL) {
        return machine_stream_copy(live);
    }
    const struct deleted_stream *d;
    for (size_t position = 0; (d = store_catalog_next_deleted(c, s->account, &position)) != NULL;) {
        if (memcmp(d->stream->id, s->id, sizeof s->id) == 0) {
            struct map_stream *copy = machine_stream_copy(d->stream);
            principals_retire_since(copy, d->deleted_ms, c->map);
            return copy;
        }
    }
    return NULL;
}

bool stream_source_continue(struct controller *c, struct stream_source *source, bool replaces)
{
    struct map_stream *stream = copy_newest(c, source->stream), *merged = NULL;
    if (stream == NULL) {
        return false;
    }
    const struct stream_version newest = {stream, &c->store->rounds.catalog.table};
    const bool is_live = cluster_map_stream_by_id(c->map, stream->id) != NULL;
    if (c->map->level >= FEATURE_LEVEL_LINEAGE &&
        (is_live ? replaces : restore_lineage_has_ends(newest))) {
        merged = restore_lineage_merge(source->stream, newest, source->replacing_below,
                                       controller_time(c));
    }
    if (merged != NULL) {
        machine_stream_free(source->stream);
        source->stream = merged;
    } else {
        restore_lineage_keep_retention(&source->stream->settings, &stream->settings);
        restore_lineage_swap_access(source->stream, stream);
    }
    source->keeps_offsets = merged != NULL;
    machine_stream_free(stream);
    return true;
}
