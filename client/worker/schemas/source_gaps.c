/* source_gaps.c: stops a job if compaction has removed tombstones or versions that it needs.
 *
 * A tombstone stays for delete.retention.ms after the values that it deletes have become
 * unreadable, which is at least min.compaction.lag.ms after its arrival. It matters only to a job
 * that has read such a value. */
#include <stdio.h>
#include <stdlib.h>

#include "client/common/compaction_removals.h"
#include "client/consumer/consumer_host.h"
#include "client/worker/clock.h"
#include "client/worker/schemas/source_watch_impl.h"

enum { SAVES_PER_RETENTION = 16, SHARDS_MAX = 2000, SHARD_NAME_SIZE = 16 };

/* ---- requests ---- */

/* Returns the reply, or NULL. */
static void *request_source(const struct source_watch *w, enum frame_kind kind,
                            const ProtobufCMessage *m, const struct sluice_call_options *o,
                            char err[ERR_MAX])
{
    struct job_reply reply;
    int code = job_request(w->o.job, kind, m, o, &reply);
    if (code != 0) {
        err_set(err, "stream '%.100s': %.250s", w->o.stream,
                reply.reason[0] != '\0' ? reply.reason : sluice_error_text(code));
    }
    return reply.message;
}

static Sluice__StreamReply *describe_source(const struct source_watch *w, char err[ERR_MAX])
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)w->o.stream;
    Sluice__StreamReply *r = request_source(w, FRAME_STREAM_DESCRIBE, &m.base, NULL, err);
    if (r != NULL && r->stream == NULL) {
        sluice__stream_reply__free_unpacked(r, NULL);
        return err_code(NULL, err, "the description of stream '%.100s' is empty", w->o.stream);
    }
    return r;
}

static int send_for_job(void *job, enum frame_kind kind, const ProtobufCMessage *m,
                        const struct sluice_call_options *o, ProtobufCMessage **out,
                        char err[ERR_MAX])
{
    struct job_reply reply;
    int code = job_request(job, kind, m, o, &reply);
    err_set(err, "%s", code != 0 && reply.reason[0] ? reply.reason : sluice_error_text(code));
    *out = reply.message;
    return code;
}

static bool fetch_removals(const struct source_watch *w, uint32_t shard,
                           struct compaction_removals *out, char err[ERR_MAX])
{
    const struct removals_client client = {send_for_job, w->o.job};
    Sluice__StreamReply *r = describe_source(w, err);
    bool ok = r != NULL && compaction_removals_fetch(&client, r, shard, out, err);
    protobuf_c_message_free_unpacked((ProtobufCMessage *)r, NULL);
    return ok;
}

/* Gets the offset before which a shard is trimmed or compacted. */
static bool fetch_log_start(const struct source_watch *w, uint32_t shard, uint64_t *offset,
                            char err[ERR_MAX])
{
    const struct sluice_call_options o = {.stream = w->o.stream, .shard = shard};
    Sluice__Position m = SLUICE__POSITION__INIT;
    m.kind = SLUICE__POSITION__KIND__LATEST;
    m.shard = shard;
    Sluice__PositionReply *r = request_source(w, FRAME_POSITION, &m.base, &o, err);
    bool ok = r != NULL;
    *offset = ok ? r->first_offset : 0;
    protobuf_c_message_free_unpacked((ProtobufCMessage *)r, NULL);
    return ok;
}

bool source_watch_has_records(const struct source_watch *w, uint64_t from_ms, uint64_t until_ms,
                              bool *found, char err[ERR_MAX])
{
    const struct removals_client client = {send_for_job, w->o.job};
    Sluice__StreamReply *r = describe_source(w, err);
    bool ok = r != NULL;
    *found = false;
    for (size_t i = 0; ok && !*found && i < r->stream->n_shards; i++) {
        ok = compaction_removals_find_record(&client, w->o.stream, r->stream->shards[i]->shard,
                                             from_ms, until_ms, found, err);
    }
    protobuf_c_message_free_unpacked((ProtobufCMessage *)r, NULL);
    return ok;
}

/* Returns when a split may have created the shard for a new partition, or 0. */
static uint64_t find_partition_start(const Sluice__StreamInfo *stream, const Sluice__ShardInfo *s)
{
    for (size_t i = 0; s->n_parents == 1 && i < stream->n_shards; i++) {
        if (stream->shards[i]->shard == s->parents[0]) {
            return stream->shards[i]->partition != s->partition ? stream->shards[i]->ended_ms : 0;
        }
    }
    return s->n_parents == 1 && s->partition > 0 ? s->created_s * 1000 : 0;
}

static bool refresh_description(struct source_watch *w, char err[ERR_MAX])
{
    if (w->described_ms != 0 && worker_now_ms() < w->described_ms + SOURCE_REFRESH_MS) {
        return true;
    }
    Sluice__StreamReply *r = describe_source(w, err);
    if (r == NULL) {
        return false;
    }
    w->described_ms = worker_now_ms();
    w->compaction = compaction_settings_of(r);
    w->save_interval_ms =
        max_u64(w->compaction.delete_retention_ms / SAVES_PER_RETENTION, SOURCE_REFRESH_MS);
    for (size_t i = 0; r->stream->by_partition && i < r->stream->n_shards; i++) {
        const Sluice__ShardInfo *s = r->stream->shards[i];
        w->resharded_ms = max_u64(w->resharded_ms, find_partition_start(r->stream, s));
    }
    sluice__stream_reply__free_unpacked(r, NULL);
    return true;
}

bool source_watch_check_complete(struct source_watch *w, bool as_table, bool *complete,
                                 char err[ERR_MAX])
{
    Sluice__StreamReply *r = describe_source(w, err);
    if (r == NULL) {
        return false;
    }
    size_t n = as_table && compaction_never_expires(r) ? 0 : r->stream->n_shards;
    bool ok = true;
    *complete = true;
    for (size_t i = 0; i < n && ok && *complete; i++) {
        uint32_t shard = r->stream->shards[i]->shard;
        uint64_t start = 0;
        ok = fetch_log_start(w, shard, &start, err);
        *complete = start == 0 && shard < n; /* a higher number shows that a shard has expired */
    }
    sluice__stream_reply__free_unpacked(r, NULL);
    return ok;
}

/* ---- progress ---- */

static uint64_t get_stored_progress(const struct source_cursor *c, char name[SHARD_NAME_SIZE])
{
    snprintf(name, SHARD_NAME_SIZE, "%u", c->shard);
    return (uint64_t)schema_history_get_number(json_object_get(c->watch->stored.object, "shards"),
                                               name);
}

static bool store_progress(json_t *object, void *arg)
{
    struct source_cursor *c = arg;
    json_t *shards = shared_object_get_child(object, "shards");
    char name[SHARD_NAME_SIZE];
    c->saved_ms = max_u64(get_stored_progress(c, name), source_watch_get(c->watch, "started_ms"));
    if (c->done_ms < c->saved_ms + c->watch->save_interval_ms ||
        c->run < source_watch_get(c->watch, "run")) {
        return false;
    }
    json_object_del(shards, name); /* keeps the members in the order of their last change */
    source_object_set(shards, name, c->done_ms);
    if (json_object_size(shards) > SHARDS_MAX) {
        json_object_del(shards, json_object_iter_key(json_object_iter(shards)));
    }
    return true;
}

void source_cursor_advance(struct source_cursor *c, uint64_t time_ms)
{
    struct source_watch *w = c->watch;
    char ignored[ERR_MAX]; /* an outdated time can only cause a needless warning */
    c->done_ms = max_u64(c->done_ms, time_ms);
    if (w != NULL && w->o.keeps_table && c->done_ms > c->saved_ms + w->save_interval_ms) {
        pthread_mutex_lock(&w->lock);
        if (!refresh_description(w, ignored) || !source_watch_edit(w, store_progress, c, ignored)) {
            c->saved_ms = c->done_ms;
        }
        pthread_mutex_unlock(&w->lock);
    }
}

/* ---- gaps ---- */

struct gap_edit {
    const struct source_cursor *cursor;
    uint64_t first_ms;  /* of the batch; 0 if it is empty */
    bool is_compacted;  /* the batch is from the compacted part of its shard */
    bool skips_offsets; /* and some of that part is absent */
    bool lacks_versions;
    uint64_t gap; /* the first absent offset after the shard's position */
    struct compaction_removals removals;
};

static bool may_miss_tombstones(const struct gap_edit *e)
{
    const struct source_cursor *c = e->cursor;
    const struct source_watch *w = c->watch;
    if (c->is_rebuild || e->removals.deleted_end <= e->gap) {
        return false;
    }
    /* An edit that has added the stream has read its rows as of skip_ms. */
    uint64_t started_ms = max_u64(source_watch_get(w, "started_ms"), c->skip_ms);
    if (e->removals.deleted_ms != 0) {
        return e->removals.deleted_ms >= started_ms;
    }
    /* The copy is from before feature level 19, so only the settings show what can have expired. */
    char name[SHARD_NAME_SIZE];
    uint64_t done_ms = max_u64(c->done_ms, get_stored_progress(c, name));
    uint64_t since_ms = max_u64(done_ms + w->compaction.min_lag_ms, started_ms);
    return worker_wall_ms() >= since_ms + w->compaction.delete_retention_ms;
}

static bool store_gap(json_t *object, void *arg)
{
    const struct gap_edit *e = arg;
    const struct source_watch *w = e->cursor->watch;
    uint64_t oldest_ms = source_watch_get(w, "oldest_ms");
    bool is_oldest = e->first_ms != 0 && (oldest_ms == 0 || e->first_ms < oldest_ms);
    if (e->cursor->run < source_watch_get(w, "run")) {
        return false;
    }
    if (is_oldest) {
        source_object_set(object, "oldest_ms", e->first_ms);
    }
    if (!e->is_compacted) {
        return is_oldest;
    }
    source_object_set(object, "gap_ms", worker_wall_ms());
    if (e->skips_offsets && may_miss_tombstones(e)) {
        source_object_set(object, "missed", 1);
    }
    if (e->lacks_versions) {
        source_object_set(object, "lookups", 1);
    }
    if (w->resharded_ms != 0 &&
        (e->cursor->is_rebuild || w->resharded_ms < source_watch_get(w, "started_ms"))) {
        source_object_set(object, "moved_ms", w->resharded_ms);
        if (e->removals.deleted_ms >= w->resharded_ms) {
            source_object_set(object, "revived", 1);
        }
    }
    return true;
}

/* Returns the batch's first absent offset, or UINT64_MAX. */
static uint64_t find_gap(const struct sluice_consumer_records *r)
{
    if (r->absent > 0) {
        return consumer_records_start(r) - r->absent;
    }
    for (size_t i = 1; i < r->n; i++) {
        if (consumer_absent_before(r, i) > 0) {
            return r->v[i - 1].offset + 1;
        }
    }
    return UINT64_MAX;
}

/* Only lookups from before the last replacement can miss a removed version. */
static bool check_lookups(struct source_cursor *c, uint64_t log_start, struct gap_edit *e,
                          char err[ERR_MAX])
{
    struct source_watch *w = c->watch;
    char name[SHARD_NAME_SIZE];
    pthread_mutex_lock(&w->lock);
    uint64_t from_ms = c->is_rebuild ? 0 : max_u64(c->done_ms, get_stored_progress(c, name));
    pthread_mutex_unlock(&w->lock);
    if (w->o.needs_versions == NULL || c->is_edit || log_start == c->checked_start) {
        return true;
    }
    bool ok = w->o.needs_versions(w->o.user, max_u64(from_ms, c->skip_ms), e->removals.replaced_ms,
                                  &e->lacks_versions, err);
    c->checked_start = ok && !e->lacks_versions ? log_start : 0;
    return ok;
}

/* An edit may be the repair, so its rebuild never stops. */
static bool check_stop(struct source_cursor *c, char err[ERR_MAX])
{
    source_cursor_poll(c);
    return !c->has_stopped || c->is_edit || err_fail(err, "%s", c->notice);
}

static bool record_gaps(struct source_cursor *c, const struct sluice_consumer_records *r,
                        char err[ERR_MAX])
{
    struct source_watch *w = c->watch;
    /* A shard that starts among compacted records is not informed of the offsets before them. */
    uint64_t gap = !c->has_read && r->n > 0 ? min_u64(r->v[0].offset, find_gap(r)) : find_gap(r);
    uint64_t log_start = 0;
    if (gap == UINT64_MAX || (c->has_read && worker_now_ms() < c->gap_check_ms)) {
        return true;
    }
    if (!fetch_log_start(w, c->shard, &log_start, err)) { /* later gaps are aborted records */
        return false;
    }
    struct gap_edit e = {.cursor = c,
                         .first_ms = r->n > 0 ? r->v[0].time_ms : 0,
                         .is_compacted = gap < log_start,
                         .skips_offsets = find_gap(r) < log_start,
                         .gap = find_gap(r)};
    bool starts_after_gap = e.is_compacted && gap > 0;
    if ((e.skips_offsets || starts_after_gap) &&
        !(fetch_removals(w, c->shard, &e.removals, err) && check_lookups(c, log_start, &e, err))) {
        return false;
    }
    pthread_mutex_lock(&w->lock);
    bool ok = (!e.is_compacted || refresh_description(w, err)) &&
              source_watch_edit(w, store_gap, &e, err);
    if (ok && (e.skips_offsets || c->has_read)) {
        c->gap_check_ms =
            worker_now_ms() + min_u64(SOURCE_REFRESH_MS, w->compaction.delete_retention_ms);
    }
    pthread_mutex_unlock(&w->lock);
    c->has_read |= ok && r->n > 0;
    return ok;
}

bool source_cursor_check_gaps(struct source_cursor *c, const struct sluice_consumer_records *r,
                              char err[ERR_MAX])
{
    return !c->watch->o.keeps_table ||
           (check_stop(c, err) && record_gaps(c, r, err) && check_stop(c, err));
}

bool source_watch_describe_gaps(const struct source_watch *w, char text[ERR_MAX])
{
    uint64_t oldest_ms = source_watch_get(w, "oldest_ms");
    bool has_moved = oldest_ms != 0 && oldest_ms < source_watch_get(w, "moved_ms");
    if (has_moved && source_watch_get(w, "revived") != 0) {
        err_set(text, "deleted rows would return, because tombstones have expired since the "
                      "compacted stream gained partitions. To continue, ");
        source_watch_advise_refill(w, text);
    } else if (source_watch_get(w, "lookups") != 0 && w->o.needs_versions != NULL) {
        err_set(text,
                REMOVED_VERSIONS_CAUSE
                ". " REMOVED_VERSIONS_ADVICE
                ". To omit those records, pause the query and resume it with a later --start",
                w->o.stream, w->o.stream);
    } else if (source_watch_get(w, "missed") != 0) {
        err_set(text,
                "deleted rows would remain, because compaction has removed tombstones of stream "
                "'%.64s' before they were read. To continue, ",
                w->o.stream);
        source_watch_advise_resync(w, text);
    } else {
        if (has_moved) {
            err_set(text, "deleted rows may return, because the compacted stream has gained "
                          "partitions. To prevent that, ");
            source_watch_advise_refill(w, text);
        }
        return false;
    }
    return true;
}
