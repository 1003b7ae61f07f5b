/* commit.c: see commit.h.
 *
 * A commit requires the snapshot that was current when its markers were read. Markers change only
 * with a new snapshot, so it replaces exactly the markers that it has seen (I1). Files are never
 * deleted after an error, because even a conflict can be the response to a repeated request. */
#include "client/worker/delivery/iceberg/commit.h"

#include <inttypes.h>
#include <poll.h>

#include "client/common/rows/row_time.h"
#include "client/worker/clock.h"
#include "client/worker/delivery/sink_outcome.h"
#include "client/worker/job.h"
#include "client/worker/job_metrics.h"
#include "proto/util/array.h"
#include "proto/util/backoff.h"
#include "proto/util/str.h"

enum {
    MARKER_VERSION = 1,
    ATTEMPTS_MAX = 8,
    PAUSE_MIN_MS = 50,
    PAUSE_MAX_MS = 1000,
    FILE_AGE_MAX_MS = 3600000,
    MAINTENANCE_ABOVE = 5000 /* snapshots or manifests */
};

/* A restore can bring expired records back. This is twice the longest recovery window. */
static const uint64_t restorable_ms = UINT64_C(70) * 86400000;

/* ---- markers ---- */

bool iceberg_marker_parse(const char *text, struct delivery_progress *out)
{
    uint64_t fields[5];
    char again[ICEBERG_MARKER_SIZE], *end = NULL;
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        fields[i] = strtoull(i == 0 ? text : end, &end, 10);
    }
    *out = (struct delivery_progress){.planned_ms = fields[2],
                                      .upto = {fields[3], (uint32_t)fields[4]}};
    progress_parse_run(end, out);
    iceberg_marker_format(out, (int64_t)fields[1], again);
    return text[0] == '\0' || strcmp(text, again) == 0;
}

void iceberg_marker_format(const struct delivery_progress *p, int64_t append_id,
                           char out[ICEBERG_MARKER_SIZE])
{
    char run[PROGRESS_TEXT_SIZE];
    progress_format_run(p, run);
    snprintf(out, ICEBERG_MARKER_SIZE, "%d %" PRId64 " %" PRIu64 " %" PRIu64 " %" PRIu32 "%s",
             MARKER_VERSION, append_id, p->planned_ms, p->upto.offset, p->upto.sub, run);
}

/* Removes the keys of shards that may still exist. The restore of an old backup gives their records
 * a new retention period. */
static void spare_existing_shards(const struct iceberg_call *c, json_t *keys)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    struct job_reply reply = {0};
    m.name = (char *)(uintptr_t)c->batch->stream;
    int code = job_request(c->job, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply);
    const Sluice__StreamInfo *s = code == 0 ? ((Sluice__StreamReply *)reply.message)->stream : NULL;
    for (size_t i = json_array_size(keys); i-- > 0;) {
        const char *key = json_string_value(json_array_get(keys, i));
        uint64_t shard = strtoull(key + strlen(c->marker_prefix), NULL, 10);
        bool exists = s == NULL;
        for (size_t k = 0; !exists && k < s->n_shards; k++) {
            exists = s->shards[k]->shard == shard;
        }
        if (exists) {
            json_array_remove(keys, i);
        }
    }
    protobuf_c_message_free_unpacked(reply.message, NULL);
}

/* Returns the keys of the job's markers whose records can never be read again. */
static json_t *list_expired_markers(const struct iceberg_call *c, json_t *all, const json_t *fresh)
{
    json_t *keys = json_array();
    uint64_t retention_ms = job_retention_ms(c->job), before_ms = worker_wall_ms() - restorable_ms;
    if (retention_ms == 0 || retention_ms > before_ms || job_source_never_expires(c->job)) {
        return keys;
    }
    for (void *i = json_object_iter(all); i != NULL; i = json_object_iter_next(all, i)) {
        const char *key = json_object_iter_key(i);
        struct delivery_progress p;
        if (str_has_prefix(key, c->marker_prefix) && json_object_get(fresh, key) == NULL &&
            iceberg_marker_parse(iceberg_get_string(all, key), &p) &&
            max_u64(p.planned_ms, p.time_ms) < before_ms - retention_ms) {
            json_array_append_new(keys, json_string(key));
        }
    }
    if (json_array_size(keys) > 0) {
        spare_existing_shards(c, keys);
    }
    return keys;
}

/* ---- appends ---- */

static char *describe_layout(const struct iceberg_table *t)
{
    json_t *parts = json_pack("[sOO]", t->uuid, t->schema, t->spec);
    char *text = json_dumps(parts, JSON_COMPACT | JSON_SORT_KEYS);
    json_decref(parts);
    return text;
}

bool iceberg_append_prepare(struct iceberg_call *c, const struct iceberg_table *t,
                            struct iceberg_append *a, size_t *taken)
{
    struct delivery_progress progress;
    a->layout = describe_layout(t);
    a->begun_ms = worker_wall_ms();
    snprintf(a->key, sizeof a->key, "%s%" PRIu32 ".%" PRIu64, c->marker_prefix, c->batch->shard,
             c->batch->created_s);
    snprintf(a->old_marker, sizeof a->old_marker, "%s", iceberg_get_string(t->properties, a->key));
    if (!iceberg_marker_parse(a->old_marker, &progress)) {
        return err_fail(c->err, "its property %s was edited, or is from a newer worker", a->key);
    }
    const struct data_files_input in = {t, c->delivery->table, &progress, &c->store, c->batch};
    if (!data_files_write(&in, &a->files, taken, c->err)) {
        return false;
    }
    if (a->files.n > 0) {
        struct sink_batch part = *c->batch;
        part.n = *taken;
        progress = progress_advance(&progress, &part, false);
        iceberg_marker_format(&progress, iceberg_draw_id(), a->marker);
    }
    return true;
}

void iceberg_append_free(struct iceberg_append *a)
{
    data_files_free(&a->files);
    free(a->layout);
}

/* Maintenance deletes old files that no snapshot has, so they must not be committed (I4). */
static bool is_too_old(const struct iceberg_append *a, const struct iceberg_table *t)
{
    uint64_t ms = strtoull(iceberg_get_string(t->properties, "sluice.max-file-age-ms"), NULL, 10);
    return worker_wall_ms() > a->begun_ms + (ms > 0 && ms < FILE_AGE_MAX_MS ? ms : FILE_AGE_MAX_MS);
}

/* Compares the appends with the table, and adds those that stay open to the snapshot. Returns their
 * markers. */
static json_t *select_appends(struct iceberg_append *const *appends, size_t n,
                              struct iceberg_snapshot *s)
{
    json_t *markers = json_object();
    char *layout = describe_layout(s->table);
    for (size_t i = 0; i < n; i++) {
        struct iceberg_append *a = appends[i];
        const char *current = iceberg_get_string(s->table->properties, a->key);
        if (strcmp(current, a->marker) == 0) {
            a->state = APPEND_COMMITTED;
        } else if (strcmp(current, a->old_marker) != 0 || strcmp(a->layout, layout) != 0 ||
                   is_too_old(a, s->table) || json_object_get(markers, a->key) != NULL) {
            a->state = APPEND_OUTDATED;
        }
        if (a->state != APPEND_OPEN) {
            continue;
        }
        json_object_set_new(markers, a->key, json_string(a->marker));
        for (size_t k = 0; k < a->files.n; k++) {
            ARRAY_GROW(s->files.v, s->files.n, s->files.cap, 16);
            s->files.v[s->files.n++] = a->files.v[k];
            s->rows += a->files.v[k]->rows;
            s->bytes += a->files.v[k]->bytes;
        }
    }
    free(layout);
    return markers;
}

/* ---- the request ---- */

static json_t *make_summary(const struct iceberg_snapshot *s)
{
    const struct {
        const char *added, *total;
        json_int_t n;
    } counts[] = {{"added-data-files", "total-data-files", (json_int_t)s->files.n},
                  {"added-records", "total-records", s->rows},
                  {"added-files-size", "total-files-size", s->bytes},
                  {NULL, "total-delete-files", 0},
                  {NULL, "total-position-deletes", 0},
                  {NULL, "total-equality-deletes", 0}};
    const json_t *before = json_object_get(s->table->snapshot, "summary");
    json_t *summary = json_pack("{ss ss}", "operation", "append", "engine-name", "sluice");
    for (size_t i = 0; i < ARRAY_LEN(counts); i++) {
        const char *total = iceberg_get_string(before, counts[i].total);
        if (counts[i].added != NULL) {
            json_object_set_new(summary, counts[i].added, json_sprintf("%lld", counts[i].n));
        }
        if (total[0] != '\0' || s->table->snapshot == NULL) {
            unsigned long long sum = strtoull(total, NULL, 10) + (uint64_t)counts[i].n;
            json_object_set_new(summary, counts[i].total, json_sprintf("%llu", sum));
        }
    }
    return summary;
}

static json_t *make_request(const struct iceberg_call *c, const struct iceberg_snapshot *s,
                            json_t *markers)
{
    const struct iceberg_table *t = s->table;
    json_t *parent = json_object_get(t->snapshot, "snapshot-id");
    json_int_t now_ms = (json_int_t)worker_wall_ms();
    json_int_t updated_ms = iceberg_get_integer(t->metadata, "last-updated-ms");
    json_t *snapshot = json_pack(
        "{sI sO* sI sI ss sI so}", "snapshot-id", s->id, "parent-snapshot-id", parent,
        "sequence-number", s->sequence_number, "timestamp-ms",
        now_ms > updated_ms ? now_ms : updated_ms, "manifest-list", s->list_url, "schema-id",
        iceberg_get_integer(t->schema, "schema-id"), "summary", make_summary(s));
    json_t *branch = json_pack("{ss ss ss sI}", "action", "set-snapshot-ref", "ref-name", "main",
                               "type", "branch", "snapshot-id", s->id);
    /* The branch keeps its retention settings. */
    json_object_update_missing(branch,
                               json_object_get(json_object_get(t->metadata, "refs"), "main"));
    json_t *updates = json_pack("[{ss so} o {ss sO}]", "action", "add-snapshot", "snapshot",
                                snapshot, branch, "action", "set-properties", "updates", markers);
    json_t *expired = list_expired_markers(c, t->properties, markers);
    if (json_array_size(expired) > 0) {
        json_array_append_new(
            updates, json_pack("{ss sO}", "action", "remove-properties", "removals", expired));
    }
    json_decref(expired);
    return json_pack("{s[{ss ss} {ss ss sO?}] so}", "requirements", "type", "assert-table-uuid",
                     "uuid", t->uuid, "type", "assert-ref-snapshot-id", "ref", "main",
                     "snapshot-id", parent, "updates", updates);
}

/* ---- committing ---- */

static bool upload_manifests(struct iceberg_call *c, struct iceberg_snapshot *s)
{
    const json_t *parent = s->table->snapshot;
    struct out_buffer manifest = manifest_write(s), previous = {0}, list = {0};
    s->manifest_bytes = manifest.len;
    s->manifest_url = iceberg_name_file(s->table, ICEBERG_METADATA_FILE);
    s->list_url = iceberg_name_file(s->table, ICEBERG_METADATA_FILE);
    bool ok = parent == NULL ||
              iceberg_store_get_list(&c->store, iceberg_get_string(parent, "manifest-list"),
                                     &previous, c->err);
    const struct text_span entries = {(const char *)previous.data, previous.len};
    ok = ok && manifest_list_write(s, entries, &list, c->err);
    size_t bytes = manifest.len + previous.len + list.len;
    memory_force_reserve(job_memory(c->job), bytes);
    ok = ok && iceberg_store_put(&c->store, s->manifest_url, manifest.data, manifest.len, c->err) &&
         iceberg_store_put(&c->store, s->list_url, list.data, list.len, c->err);
    out_free(&manifest);
    out_free(&previous);
    out_free(&list);
    memory_release(job_memory(c->job), bytes);
    return ok;
}

static void report_commit(const struct iceberg_call *c, const struct iceberg_snapshot *s)
{
    size_t n_snapshots = s->table->n_snapshots + 1;
    job_metrics_add(c->job, JOB_METER_SNAPSHOTS, "Iceberg", (double)n_snapshots);
    job_metrics_add(c->job, JOB_METER_MANIFESTS, "Iceberg", (double)s->n_manifests);
    bool may_be_wrong = strcmp(c->batch->warning, ROW_TIME_WARNING) == 0; /* that matters more */
    if (max_u64(n_snapshots, s->n_manifests) > MAINTENANCE_ABOVE && !may_be_wrong) {
        c->batch->warning[0] = '\0';
        sink_warn(c->batch,
                  "the table has more than %d snapshots or manifests, which slows down "
                  "commits; expire its snapshots and rewrite its manifests",
                  MAINTENANCE_ABOVE);
    }
}

static enum catalog_result try_commit(struct iceberg_call *c, const struct iceberg_table *t,
                                      struct iceberg_append *const *appends, size_t n)
{
    struct iceberg_snapshot s = {.table = t, .id = iceberg_draw_id()};
    s.sequence_number = iceberg_get_integer(t->metadata, "last-sequence-number") + 1;
    json_t *markers = select_appends(appends, n, &s);
    enum catalog_result result = s.files.n > 0 ? CATALOG_FAILED : CATALOG_OK;
    if (s.files.n > 0 && upload_manifests(c, &s)) {
        json_t *request = make_request(c, &s, markers);
        result = catalog_commit(c->catalog, c->batch->cancel, request, c->err);
        json_decref(request);
        job_metrics_add(c->job, JOB_METER_CONFLICTS, "Iceberg", result == CATALOG_CONFLICT);
        if (result == CATALOG_OK) {
            report_commit(c, &s);
        }
    }
    json_decref(markers);
    free(s.files.v);
    free(s.manifest_url);
    free(s.list_url);
    return result;
}

void iceberg_commit(struct iceberg_call *c, struct iceberg_append *const *appends, size_t n)
{
    enum catalog_result result = CATALOG_CONFLICT;
    bool is_dropped = false;
    for (unsigned i = 0; i < ATTEMPTS_MAX && result == CATALOG_CONFLICT; i++) {
        struct iceberg_table t;
        uint64_t pause_ms = backoff_delay(PAUSE_MIN_MS, PAUSE_MAX_MS, i);
        poll(NULL, 0, i > 0 ? (int)((uint64_t)iceberg_draw_id() % pause_ms) : 0);
        result = catalog_load_table(c->catalog, c->batch->cancel, &t, c->err);
        is_dropped = result == CATALOG_MISSING;
        result = result == CATALOG_OK ? try_commit(c, &t, appends, n) : result;
        iceberg_table_free(&t);
    }
    for (size_t i = 0; i < n && (result == CATALOG_OK || is_dropped); i++) {
        if (appends[i]->state == APPEND_OPEN) {
            appends[i]->state = is_dropped ? APPEND_OUTDATED : APPEND_COMMITTED;
        }
    }
}
