/* See migrate.h. This file has the requests about a topic's stream. */
#include "client/cli/migrate/migrate.h"

#include "client/cli/streams/stream_compaction.h"
#include "proto/util/array.h"
#include "proto/util/str.h"

enum { POLL_MS = 500 };

bool migrate_may_retry(int code)
{
    return sluice_error_retry(code) != SLUICE_RETRY_NEVER || code == SLUICE_E_NOT_ACTIVE ||
           code == SLUICE_E_EXISTS || code == SLUICE_E_CLOSED || code == SLUICE_E_SEQUENCE_GAP;
}

int migrate_explain(int code, const char *detail, char err[ERR_MAX])
{
    err_set(err, "%s", sluice_error_text(code));
    if (detail[0] != '\0' && strcmp(detail, err) != 0) {
        err_append(err, " (%s)", detail);
    }
    return code;
}

int migrate_request(struct migration *m, enum frame_kind kind, const ProtobufCMessage *message,
                    const struct sluice_call_options *o, void *reply, char err[ERR_MAX])
{
    char detail[SLUICE_MESSAGE_MAX];
    ProtobufCMessage *unused = NULL;
    int code =
        cli_ask(m->cli, kind, message, o, reply != NULL ? reply : &unused, detail, sizeof detail);
    cli_free(unused);
    return code != 0 ? migrate_explain(code, detail, err) : 0;
}

const char *migrate_get_tag(const struct migrate_topic *t, const char *key)
{
    size_t i = ARRAY_INDEX_OF(t->stream->tags, t->stream->n_tags, ->key, key);
    return i < t->stream->n_tags ? t->stream->tags[i]->value : "";
}

int migrate_set_tag(struct migration *m, const struct migrate_topic *t, const char *key,
                    const char *value, char err[ERR_MAX])
{
    Sluice__ResourceChange change = SLUICE__RESOURCE_CHANGE__INIT;
    Sluice__Tag tag = SLUICE__TAG__INIT, *list = &tag;
    tag.key = (char *)key;
    tag.value = (char *)value;
    change.stream = t->source.name;
    change.tags = &list;
    change.n_tags = 1;
    return migrate_request(m, FRAME_RESOURCE_CHANGE, &change.base, NULL, NULL, err);
}

/* New partitions split a shard in two. Only a restore gives it one child, and it can discard the
 * shard's records after a copier has continued in that child. */
static bool was_restored(const Sluice__StreamInfo *s)
{
    for (size_t i = 0; i < s->n_shards; i++) {
        if (s->shards[i]->n_children == 1) {
            return true;
        }
    }
    return false;
}

/* M10: a group that has read such records in the source would skip as many in Sluice. */
static bool check_growth(const struct cli *c, const struct migrate_topic *t, uint64_t copied,
                         char err[ERR_MAX])
{
    bool moves_groups = cli_has(c, "group");
    if (migrate_sum_ends(t) <= copied ||
        (moves_groups && migrate_matches(c, "accept-loss", t->source.name))) {
        return true;
    }
    return err_fail(err,
                    "the source has grown by %" PRIu64 " offsets since the migration was "
                    "finished. Those records are not copied: stop their producer%s",
                    migrate_sum_ends(t) - copied,
                    moves_groups ? ". If the group has not read them, use --accept-loss" : "");
}

static bool check_origin(const struct cli *c, struct migrate_topic *t, char err[ERR_MAX])
{
    const char *origin = migration_source(t->stream);
    const char *tag = migrate_get_tag(t, MIGRATE_TAG_FINISHED);
    uint64_t copied = 0;
    t->finished = origin == NULL && str_skip_prefix(&tag, t->source.id) &&
                  str_skip_prefix(&tag, " ") && cli_parse_number(tag, &copied);
    if (t->finished) {
        return check_growth(c, t, copied, err);
    }
    if (t->source.lost != NULL) {
        return err_fail(err, "cannot read the source: %s", t->source.lost);
    }
    if (t->description->feature_level < FEATURE_LEVEL_MIGRATION) {
        return err_fail(err, "upgrade all nodes to feature level %d, and then delete the stream",
                        FEATURE_LEVEL_MIGRATION);
    }
    if (origin == NULL) {
        return err_fail(err, "a stream with this name exists, and is not being migrated. Delete "
                             "it, or use --exclude");
    }
    if (was_restored(t->stream)) {
        return err_fail(err, "the stream was restored, and may lack records. Delete it to start "
                             "again");
    }
    return strcmp(origin, t->source.id) == 0 ||
           err_fail(err,
                    "the stream is a copy of another cluster or an earlier topic (%s, not %s). "
                    "Check the source's address, or delete the stream to start again",
                    origin, t->source.id);
}

int migrate_describe(struct migration *m, struct migrate_topic *t, char err[ERR_MAX])
{
    Sluice__StreamDescribe request = SLUICE__STREAM_DESCRIBE__INIT;
    Sluice__StreamReply *reply;
    request.name = t->source.name;
    request.fresh = true;
    request.progress = t->report;
    int code = migrate_request(m, FRAME_STREAM_DESCRIBE, &request.base, NULL, &reply, err);
    if (code == 0 &&
        (reply->stream == NULL || reply->stream->status == SLUICE__STREAM_INFO__STATUS__DELETING)) {
        cli_free(reply);
        code = SLUICE_E_NOT_FOUND;
    }
    if (code == SLUICE_E_NOT_FOUND) {
        err_set(err, "%s",
                t->stream != NULL ? "its stream was deleted"
                                  : "it has no copy: run 'sluice migrate copy', or use --exclude");
    }
    if (code != 0) {
        return code;
    }
    cli_free(t->description);
    t->description = reply;
    t->stream = reply->stream;
    return check_origin(m->cli, t, err) ? 0 : SLUICE_E_REFUSED;
}

const Sluice__ShardInfo *migrate_find_shard(const struct migrate_topic *t, uint32_t partition)
{
    for (size_t i = 0; i < t->stream->n_shards; i++) {
        const Sluice__ShardInfo *shard = t->stream->shards[i];
        if (shard->partition == partition && shard->open && shard->has_base) {
            return shard;
        }
    }
    return NULL;
}

int migrate_query_shard(struct migration *m, const struct migrate_topic *t,
                        const Sluice__ShardInfo *shard, struct migrate_position *out,
                        char err[ERR_MAX])
{
    if (shard == NULL) {
        return err_code(SLUICE_E_NOT_READY, err, "the copy does not have this partition yet");
    }
    Sluice__Position request = SLUICE__POSITION__INIT;
    Sluice__PositionReply *reply;
    request.stream_id = t->stream->id;
    request.shard = shard->shard;
    request.kind = SLUICE__POSITION__KIND__LATEST;
    request.accepts = BATCH_ACCEPTS_SPARSE;
    const struct sluice_call_options o = {.stream = t->source.name, .shard = shard->shard};
    int code = migrate_request(m, FRAME_POSITION, &request.base, &o, &reply, err);
    if (code == 0) {
        *out = (struct migrate_position){shard->base_offset + reply->first_offset,
                                         shard->base_offset + reply->end_offset,
                                         reply->settings_version};
        cli_free(reply);
    }
    return code;
}

int migrate_await_offset(struct migration *m, struct migrate_topic *t, uint32_t partition,
                         uint64_t offset, const char *whose, char err[ERR_MAX])
{
    for (;; cli_sleep(m->cli, POLL_MS)) {
        struct migrate_position at;
        int code = t->stream != NULL ? 0 : migrate_describe(m, t, err);
        if (code == 0) {
            code = migrate_query_shard(m, t, migrate_find_shard(t, partition), &at, err);
        }
        if (code == 0 && at.end < offset) {
            code =
                err_code(SLUICE_E_NOT_READY, err,
                         "%s at offset %" PRIu64 ", but the copy ends at %" PRIu64
                         ". Check that 'sluice migrate copy' is running, and that no transaction "
                         "stays open",
                         whose, offset, at.end);
        }
        if (code == 0 || !migrate_may_retry(code) || migrate_now_ms(m) >= m->deadline_ms) {
            return code;
        }
        code = migrate_describe(m, t, err); /* new partitions replace shards */
        if (code != 0 && !migrate_may_retry(code)) {
            return code;
        }
    }
}

int migrate_set_offset(struct migration *m, const char *group, const struct rd_partition *to,
                       char err[ERR_MAX])
{
    Sluice__Position start = SLUICE__POSITION__INIT;
    start.kind = SLUICE__POSITION__KIND__AT_OFFSET;
    start.shard = (uint32_t)to->partition;
    start.offset = (uint64_t)to->offset;
    Sluice__KafkaGroupChange change = SLUICE__KAFKA_GROUP_CHANGE__INIT;
    change.change = SLUICE__KAFKA_GROUP_CHANGE__CHANGE__RESET;
    change.create = true;
    change.group = (char *)group;
    change.stream = to->topic;
    change.start = &start;
    change.metadata = (ProtobufCBinaryData){to->metadata_len, to->metadata};
    return migrate_request(m, FRAME_KAFKA_GROUP_CHANGE, &change.base, NULL, NULL, err);
}

int migrate_trim(struct migration *m, const struct migrate_topic *t, uint32_t partition,
                 uint64_t offset, char err[ERR_MAX])
{
    int code = 0;
    for (size_t i = 0; code == 0 && i < t->stream->n_shards; i++) { /* parents come first */
        const Sluice__ShardInfo *shard = t->stream->shards[i];
        if (shard->partition != partition || !shard->has_base || shard->base_offset >= offset ||
            stream_is_compacted(t->stream)) {
            continue;
        }
        struct migrate_position at;
        code = migrate_query_shard(m, t, shard, &at, err);
        if (code == 0 && at.log_start < min_u64(offset, at.end)) {
            Sluice__StreamTrim trim = SLUICE__STREAM_TRIM__INIT;
            trim.stream_id = t->stream->id;
            trim.shard = shard->shard;
            trim.group = shard->group;
            trim.offset = min_u64(offset, at.end) - shard->base_offset;
            const struct sluice_call_options o = {.stream = t->source.name, .shard = trim.shard};
            code = migrate_request(m, FRAME_STREAM_TRIM, &trim.base, &o, NULL, err);
        } else if (code == 0 && at.log_start > shard->base_offset && stream_compacts(t->stream) &&
                   stream_compaction_trim_shard(m->cli, t->stream, shard->shard,
                                                min_u64(offset, at.end) - shard->base_offset) !=
                       0) {
            code = err_code(SLUICE_E_NOT_READY, err, "cannot delete compacted records");
        }
    }
    return code;
}
