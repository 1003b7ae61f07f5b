/* The requests that begin and finish a migration. Its only state in the map is the topic setting
 * MIGRATION_MARKER, which snapshots and backups keep like any other. */
#include "server/control/streams/streams.h"

#include "server/state/map/map_migration.h"

int migration_check_create(struct call *call, const Sluice__StreamCreate *m, const char **err)
{
    call->level = FEATURE_LEVEL_MIGRATION;
    if (!m->by_partition) {
        *err = "a migration requires distribution kafka";
    } else if (strlen(m->migration) > MIGRATION_SOURCE_MAX || !topic_value_is_valid(m->migration)) {
        *err = "a migration's source must have at most 256 printable ASCII characters";
    } else if (m->topic != NULL && m->topic->n_configs >= TAGS_MAX) {
        *err = "a migrating stream can have at most 49 topic settings";
    } else {
        return SLUICE_E_OK;
    }
    return SLUICE_E_INVALID;
}

int migration_check_finish(struct call *call, const Sluice__StreamUpdate *m, const char **err)
{
    Sluice__StreamUpdate alone = SLUICE__STREAM_UPDATE__INIT;
    alone.name = m->name;
    alone.account = m->account;
    alone.request_id = m->request_id;
    alone.stream_id = m->stream_id;
    alone.finish_migration = true;
    call->level = FEATURE_LEVEL_MIGRATION;
    if (sluice__stream_update__get_packed_size(m) !=
        sluice__stream_update__get_packed_size(&alone)) {
        *err = "a migration cannot be finished together with other changes";
        return SLUICE_E_INVALID;
    }
    return SLUICE_E_OK;
}

const char *migration_check_reshard(const Sluice__StreamReshard *m, const struct map_stream *s)
{
    if (!map_stream_is_migrating(s)) {
        return m->migration ? "the stream is not being migrated" : NULL;
    }
    /* A front's notice changes no shard of a stream with distribution KAFKA. */
    bool allowed = m->kind >= SLUICE__STREAM_RESHARD__KIND__KAFKA_WRITE ||
                   (m->kind == SLUICE__STREAM_RESHARD__KIND__PARTITIONS && m->migration);
    return allowed ? NULL : MIGRATION_REFUSAL;
}

void migration_set_marker(struct topic_change *t, char *source)
{
    t->set = xrealloc(t->set, (t->n_set + 1) * sizeof *t->set);
    t->set[t->n_set++] = (struct map_tag){(char *)MIGRATION_MARKER, source};
}
