/* edit_sources.c: checks whether the records for a rebuild still exist. See edit_preview.h. */
#include "client/common/replay_check.h"
#include "client/query/shell/edit_preview.h"
#include "client/query/shell/streams.h"
#include "proto/compaction.h"
#include "proto/util/calendar.h"

enum { REQUEST_TIMEOUT_MS = 5000 };

enum source_state { SOURCE_COMPLETE, SOURCE_INCOMPLETE, SOURCE_COMPACTED, SOURCE_UNKNOWN };

struct replayed_source {
    const char *stream;
    uint64_t from_ms;
    bool is_changelog;
    const json_t *positions; /* of the snapshot from which the rebuild starts, or NULL */
};

/* `from` is the offset at which a snapshot continues, or NULL. */
static enum source_state check_shard(struct sluice *handle, const struct replayed_source *source,
                                     uint32_t shard, const uint64_t *from)
{
    Sluice__Position m = replay_make_request(shard, source->from_ms);
    if (from != NULL) {
        m.kind = SLUICE__POSITION__KIND__LATEST;
        m.time_ms = 0;
    }
    const struct sluice_call_options o = {
        .stream = source->stream, .shard = shard, .timeout_ms = REQUEST_TIMEOUT_MS};
    ProtobufCMessage *reply;
    if (sluice_request(handle, FRAME_POSITION, &m.base, &o, &reply) != 0) {
        return SOURCE_UNKNOWN;
    }
    const Sluice__PositionReply *p = (const Sluice__PositionReply *)reply;
    bool complete = from != NULL ? p->first_offset <= *from
                                 : replay_is_complete(p, source->from_ms, source->is_changelog);
    protobuf_c_message_free_unpacked(reply, NULL);
    return complete ? SOURCE_COMPLETE : SOURCE_INCOMPLETE;
}

static enum source_state check_stream(struct sluice *handle, const struct replayed_source *source)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)source->stream;
    const struct sluice_call_options o = {.timeout_ms = REQUEST_TIMEOUT_MS};
    ProtobufCMessage *reply;
    if (sluice_request(handle, FRAME_STREAM_DESCRIBE, &m.base, &o, &reply) != 0) {
        return SOURCE_UNKNOWN;
    }
    const Sluice__StreamReply *r = (const Sluice__StreamReply *)reply;
    const Sluice__StreamInfo *info = r->stream;
    enum source_state state = info != NULL ? SOURCE_COMPLETE : SOURCE_UNKNOWN;
    bool can_expire = info != NULL && !(source->is_changelog && compaction_never_expires(r));
    for (size_t i = 0; can_expire && state == SOURCE_COMPLETE && i < info->n_shards; i++) {
        const Sluice__ShardInfo *shard = info->shards[i];
        uint64_t from[2];
        bool continues = query_pairs_get(source->positions, query_stream_key(info->id).text,
                                         query_shard_key(shard->shard, 0), from);
        bool needs_parents = !continues && replay_needs_parents(shard->created_s, source->from_ms);
        state = needs_parents && !replay_has_all_parents(info, shard)
                    ? SOURCE_INCOMPLETE
                    : check_shard(handle, source, shard->shard, continues ? from : NULL);
    }
    state = state == SOURCE_INCOMPLETE && compaction_never_expires(r) ? SOURCE_COMPACTED : state;
    protobuf_c_message_free_unpacked(reply, NULL);
    return state;
}

static void describe_source(json_t *preview, json_t *entry, const struct replayed_source *source,
                            enum source_state state)
{
    static const char *const texts[] = {
        [SOURCE_COMPLETE] = "all records still exist",
        [SOURCE_INCOMPLETE] = "some records have expired, so the results will omit them",
        [SOURCE_COMPACTED] =
            "compaction has removed records, so the results may omit or alter rows",
        [SOURCE_UNKNOWN] = "cannot check whether records have expired"};
    char time[CALENDAR_TEXT_MAX];
    json_object_set_new(entry, "complete",
                        state == SOURCE_UNKNOWN ? json_null()
                                                : json_boolean(state == SOURCE_COMPLETE));
    edit_preview_add_line(preview, "reads", "%s from %s: %s", source->stream,
                          source->positions != NULL ? "the snapshot"
                          : source->from_ms != 0    ? calendar_format_iso_ms(time, source->from_ms)
                                                    : "its oldest record",
                          texts[state]);
    if (state != SOURCE_COMPLETE && !json_is_true(json_object_get(entry, "added")) &&
        json_is_true(json_object_get(entry, "replaces_state"))) {
        json_object_set_new(preview, "loses_state", json_true());
    }
}

static void name_incomplete_columns(json_t *preview, const json_t *names)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        edit_preview_add_line(preview, "incomplete",
                              "\"%s\" can only cover the records that still exist",
                              json_string_value(json_array_get(names, i)));
    }
}

void edit_sources_check(struct streams *s, const struct edit_request *r)
{
    json_t *preview = r->preview, *sources = json_object_get(preview, "sources");
    for (size_t i = 0; i < json_array_size(sources); i++) {
        json_t *entry = json_array_get(sources, i);
        const struct replayed_source source = {
            .stream = json_string_value(json_object_get(entry, "stream")),
            .from_ms = (uint64_t)json_integer_value(json_object_get(entry, "from_ms")),
            .positions = r->restored != NULL ? r->restored->positions : NULL,
            .is_changelog = json_is_true(json_object_get(entry, "changelog"))};
        enum source_state state = SOURCE_UNKNOWN;
        struct sluice *handle;
        if (streams_acquire_connection(s, &handle) == 0) {
            state = check_stream(handle, &source);
            streams_release_connection(s, handle);
        }
        describe_source(preview, entry, &source, state);
        if (state != SOURCE_COMPLETE && !json_is_true(json_object_get(entry, "added"))) {
            name_incomplete_columns(preview, json_object_get(entry, "fills"));
        }
    }
}
