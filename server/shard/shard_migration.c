/* See shard_migration.h. */
#include "server/shard/shard_migration.h"

#include "proto/batch_layout.h"
#include "server/shard/shard_losses.h"
#include "server/state/map/map_migration.h"

bool shard_migration_is_finishing(const struct shard *s)
{
    const struct cluster_map *map = s->lane->map;
    const struct map_stream *stream =
        map != NULL ? cluster_map_stream_by_id(map, s->state.identity.stream_id) : NULL;
    return s->state.settings.migrating && stream != NULL && !map_stream_is_migrating(stream) &&
           stream->settings.version > s->state.settings.version;
}

int shard_migration_check_put(const struct shard *s, const struct put *put, const char **err)
{
    if (!put->migration) { /* M6 */
        return refuse(err, MIGRATION_REFUSAL, SLUICE_E_REFUSED);
    }
    if (!s->state.settings.migrating) {
        return refuse(err, "the stream is not being migrated", SLUICE_E_REFUSED);
    }
    if (shard_batch_key(&put->header, &(struct dedupe_key){0})) {
        return refuse(err, "a migration's batch must not have a producer id", SLUICE_E_INVALID);
    }
    if (put->from != s->next_in_flight) { /* M5 */
        return refuse(err, "the batch does not begin at the shard's end", SLUICE_E_SEQUENCE_GAP);
    }
    if (put->from + batch_header_span(&put->header) > MIGRATION_OFFSET_MAX) {
        return refuse(err, "offsets from 2^43 on cannot be migrated", SLUICE_E_INVALID);
    }
    return 0;
}

void shard_migration_filter_read(struct shard_batches_read *read)
{
    struct batch_read *r = &read->read;
    for (unsigned i = 0; i < r->n; i++) {
        const uint8_t *batch = r->reads[i].data;
        if (!batch_is_sparse(batch) || lost_batch_is(batch, r->reads[i].place.len)) {
            continue;
        }
        if ((read->owner->accepts & BATCH_ACCEPTS_SPARSE) == 0) {
            shard_batches_end_before(
                read, i, SLUICE_E_NOT_SUPPORTED,
                "the next records were migrated from Kafka with gaps in their "
                "offsets, and this client cannot skip those; upgrade the client");
            return;
        }
        uint64_t absent = batch_estimate_absent(batch, r->offset);
        r->limit += absent;
        read->wanted_limit += absent;
        read->has_absent = true;
    }
}
