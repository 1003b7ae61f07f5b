/* See lookup_versions.h. */
#include "client/query/shell/lookup_versions.h"

#include "client/common/compaction_removals.h"
#include "proto/base.h"
#include "proto/util/calendar.h"

static int send_request(void *handle, enum frame_kind kind, const ProtobufCMessage *m,
                        const struct sluice_call_options *o, ProtobufCMessage **reply,
                        char err[ERR_MAX])
{
    int code = sluice_request(handle, kind, m, o, reply);
    const char *message = code != 0 ? sluice_message(handle) : "";
    err_set(err, "%s", message[0] != '\0' ? message : sluice_error_text(code));
    return code;
}

static bool is_event_stream(const struct stream_table *t)
{
    return t->used && !t->reads_latest && !t->is_table;
}

static bool check_table(struct streams *s, struct sluice *handle, const struct stream_table *t,
                        char err[ERR_MAX])
{
    const struct removals_client client = {send_request, handle};
    struct compaction_removals removals;
    Sluice__StreamReply *r;
    bool ok = streams_describe(s, t->name, &r, err) == 0 &&
              compaction_removals_fetch(&client, r, REMOVALS_ALL_SHARDS, &removals, err);
    protobuf_c_message_free_unpacked((ProtobufCMessage *)r, NULL);
    if (!ok || removals.replaced_ms == 0) {
        return ok;
    }
    bool has_events = false, found = false;
    for (size_t i = 0; i < s->n_tables; i++) {
        has_events |= is_event_stream(s->tables[i]);
    }
    for (size_t i = 0; i < s->n_tables && ok; i++) {
        /* Without such a stream, the records that look up are those of a changelog. */
        const struct stream_table *other = s->tables[i];
        bool looks_up = has_events ? is_event_stream(other) : other->used;
        for (size_t k = 0; looks_up && ok && !found && k < other->n_shards; k++) {
            ok = compaction_removals_find_record(&client, other->name, other->shards[k].shard,
                                                 other->range.from_ms, removals.replaced_ms, &found,
                                                 err);
        }
    }
    char time[CALENDAR_TEXT_MAX];
    calendar_format_iso(time, calendar_clamp((int64_t)(removals.replaced_ms / 1000 + 1)));
    return ok && (!found || err_fail(err,
                                     REMOVED_VERSIONS_CAUSE
                                     ". " REMOVED_VERSIONS_ADVICE
                                     ". To omit those records, add the condition "
                                     "ALIAS.approximate_arrival_time >= '%s' for their stream",
                                     t->name, t->name, time));
}

/* A statement that follows its streams keeps the versions that its first round has read. */
static bool needs_check(const struct stream_table *t)
{
    bool has_read = false;
    for (size_t i = 0; t->resumes && i < t->n_shards; i++) {
        has_read |= t->shards[i].next > 0;
    }
    return t->used && t->is_looked_up && t->has_gaps && !has_read;
}

bool lookup_versions_check(struct streams *s, char err[ERR_MAX])
{
    bool ok = true;
    for (size_t i = 0; i < s->n_tables && ok; i++) {
        if (!needs_check(s->tables[i])) {
            continue;
        }
        struct sluice *handle;
        int code = streams_acquire_connection(s, &handle);
        if (code != 0) {
            return err_fail(err, "%s", sluice_error_text(code));
        }
        ok = check_table(s, handle, s->tables[i], err);
        streams_release_connection(s, handle);
    }
    return ok;
}
