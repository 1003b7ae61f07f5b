/* repair.c: see repair.h. */
#include "client/worker/delivery/repair.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/unpack.h"
#include "client/worker/clock.h"
#include "client/worker/delivery/receipts.h"
#include "client/worker/queries/originals.h"
#include "proto/compaction.h"

enum {
    CHECK_MS = 30000,
    RETRY_MS = 5000,
    FETCH_BYTES = 1 << 20,
    FETCH_MS = 10000,
    ROUNDS_MAX = 8 /* a repeated truncate can rewind shards that were already repaired */
};

static atomic_uint_fast64_t total_records;

uint64_t repair_count_records(void)
{
    return total_records;
}

void repair_init(struct delivery_repair *r, struct job *j, const Sluice__JobInfo *info,
                 const struct sink *sink)
{
    bool checks = sink != NULL && (sink->compare_receipts != NULL || sink->check_writes != NULL);
    *r = (struct delivery_repair){.job = j,
                                  .info = info,
                                  .due_ms = checks ? worker_now_ms() + CHECK_MS : UINT64_MAX,
                                  .follows_writes = checks && sink->bills_idle_checks};
    pthread_mutex_init(&r->running, NULL);
    pthread_mutex_init(&r->lock, NULL);
}

void repair_deinit(struct delivery_repair *r)
{
    pthread_mutex_destroy(&r->running);
    pthread_mutex_destroy(&r->lock);
}

void repair_request(struct delivery_repair *r)
{
    r->due_ms = 0;
}

void repair_note_write(struct delivery_repair *r)
{
    uint_fast64_t never = UINT64_MAX;
    if (r->follows_writes) {
        atomic_compare_exchange_strong(&r->due_ms, &never, worker_now_ms() + CHECK_MS);
    }
}

bool repair_is_due(const struct delivery_repair *r)
{
    return worker_now_ms() >= r->due_ms;
}

bool repair_get_reason(struct delivery_repair *r, char out[ERR_MAX])
{
    pthread_mutex_lock(&r->lock);
    err_set(out, "%s", r->reason);
    pthread_mutex_unlock(&r->lock);
    return out[0] != '\0';
}

/* ---- one shard ---- */

struct shard_repair {
    struct delivery_repair *repair;
    const struct delivery *delivery;
    struct receipt *receipt;
    uint64_t next;   /* the offset to read */
    uint64_t needed; /* the first offset from there that the stream must have */
    /* A truncate has rewound the marker, and has made the older records irrelevant. */
    bool is_rewound;
    bool never_expires;
    bool may_lack_tombstones; /* compaction may have removed some since the marker's records */
};

static int skip_note(void *user, const void *note, size_t len)
{
    (void)user, (void)note, (void)len;
    return 0;
}

static int skip_checkpoint(void *user, const struct sluice_consumer_record *last)
{
    (void)user, (void)last;
    return 0;
}

static void skip_count(void *user, const Sluice__JobState *counts)
{
    (void)user, (void)counts;
}

/* Fills `err` with the advice for records that the stream no longer has. Returns false. */
static bool stop_at_gap(const struct shard_repair *s, char err[ERR_MAX])
{
    const Sluice__JobInfo *info = s->repair->info;
    if (s->never_expires && delivery_keeps_table(info)) {
        return err_fail(err,
                        "the database has lost committed changes, and compaction may have removed "
                        "deletes among them" SINK_ADVICE "%s'",
                        job_format_resync(info->kind, info->name, false).text);
    }
    return receipts_save_run(s->repair->job, RECEIPTS_STOPPED_KEY, s->receipt->committed.run,
                             err) &&
           err_fail(err,
                    "the database has lost committed rows, and shard %" PRIu32 " no longer has "
                    "their records, from offset %" PRIu64 " on. Restore a newer state of the "
                    "database if you can. A reset now writes the remaining records, and skips "
                    "those that the table has" SINK_ADVICE
                    "sluice app reset delivery:%s --start oldest'",
                    s->receipt->shard, s->needed, info->name);
}

static bool describe_source(struct shard_repair *s, char err[ERR_MAX])
{
    const Sluice__JobInfo *info = s->repair->info;
    if (info->stream[0] == '\0') {
        return true;
    }
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = info->stream;
    struct job_reply reply;
    int code = job_request(s->repair->job, FRAME_STREAM_DESCRIBE, &m.base, NULL, &reply);
    const Sluice__StreamReply *r = (const Sluice__StreamReply *)reply.message;
    bool ok = code == 0 && r->stream != NULL;
    if (ok) {
        uint64_t since_ms = max_u64(s->receipt->found.time_ms, info->created_ms);
        s->never_expires = compaction_never_expires(r);
        s->may_lack_tombstones =
            compaction_leaves_gaps(r) && delivery_keeps_table(info) &&
            worker_wall_ms() >= since_ms + compaction_settings_of(r).delete_retention_ms;
    }
    protobuf_c_message_free_unpacked(reply.message, NULL);
    return ok ||
           err_fail(err, "cannot describe stream '%s': %s", info->stream, sluice_error_text(code));
}

static bool skips_offsets(const struct original_range *range, uint64_t from)
{
    for (size_t i = 0; i < range->n && range->v[i].offset <= from; i++) {
        from = max_u64(from, range->v[i].offset + 1);
    }
    return from < range->until;
}

/* Reads the next of the lost records. The caller clears `range`, whatever the result. */
static bool read_records(struct shard_repair *s, struct original_range *range, char err[ERR_MAX])
{
    const uint64_t end = s->receipt->committed.upto.offset + 1;
    const struct sluice_fetch_options o = {.offset = s->next,
                                           .from_horizon = true,
                                           .fresh = true,
                                           .extras = true,
                                           .accepts = UNPACK_ACCEPTS,
                                           .max_bytes = FETCH_BYTES,
                                           .timeout_ms = FETCH_MS};
    struct sluice_fetched f;
    char reason[ERR_MAX];
    int code = job_fetch(s->repair->job, s->delivery->stream, s->receipt->shard, &o, &f, reason);
    if (code == SLUICE_E_NOT_FOUND || (code == 0 && f.shard_created_s != s->receipt->created_s)) {
        free(f.data);
        range->until = end;
        return s->is_rewound || stop_at_gap(s, err);
    }
    if (code != 0) {
        return err_fail(err, "cannot read the records that the database has lost: %s", reason);
    }
    range->until = f.offset;
    bool ok = original_range_unpack(range, &f, end, err);
    free(f.data);
    if (range->n == 0) { /* a restore may have moved the shard's end back */
        range->until = f.next_offset > s->next ? max_u64(range->until, f.next_offset) : end;
    }
    bool has_gap = (f.offset > s->needed && !s->never_expires) ||
                   (s->may_lack_tombstones && skips_offsets(range, s->needed));
    return ok && (!has_gap || s->is_rewound || stop_at_gap(s, err));
}

static bool write_range(const struct shard_repair *s, const struct delivery_shard_ops *ops,
                        const struct original_range *range, char err[ERR_MAX])
{
    const struct sluice_consumer_records records = {.n = range->n, .v = range->v};
    struct delivery_shard *shard = delivery_shard_open(s->delivery, ops, s->receipt->shard, "", 0);
    delivery_shard_set_created(shard, s->receipt->created_s);
    bool ok = delivery_shard_process(shard, &records) == SHARD_DONE &&
              delivery_shard_finish(shard) == SHARD_DONE;
    if (!ok) {
        Sluice__JobState state;
        delivery_shard_get_state(shard, &state);
        err_set(err, "restoring the rows that the database has lost: %s",
                state.reason[0] != '\0' ? state.reason : "interrupted");
    }
    total_records += ok ? range->n : 0;
    delivery_shard_close(shard, NULL);
    return ok;
}

static bool repair_shard(struct delivery_repair *r, const struct delivery *settings,
                         const struct delivery_shard_ops *lease_ops, struct receipt *receipt,
                         char err[ERR_MAX])
{
    struct delivery d = *settings;
    d.repaired = receipt;
    d.backup_all = (struct delivery_target){0};
    d.monitor = NULL;
    d.retry_ms = UINT64_MAX;
    struct delivery_shard_ops ops = *lease_ops;
    ops.note = skip_note;
    ops.checkpoint = skip_checkpoint;
    ops.count = skip_count;
    ops.delivered = NULL;
    ops.check_row = NULL;

    const struct delivery_progress *found = &receipt->found, *committed = &receipt->committed;
    bool is_of_run = found->run == committed->run ||
                     (found->run == 0 && found->planned_ms != 0 && committed->run == 1);
    struct shard_repair s = {.repair = r,
                             .delivery = &d,
                             .receipt = receipt,
                             .is_rewound = found->run == committed->run && found->time_ms == 0};
    /* The marker may be within an aggregated record, so its own offset is read if it is there. */
    bool resumes = is_of_run && !s.is_rewound;
    s.next = resumes ? found->upto.offset : committed->from;
    job_log(r->job, "%s: writing shard %" PRIu32 " again, offsets %" PRIu64 " to %" PRIu64,
            s.is_rewound ? "later changes have overtaken a truncate"
                         : "the database has lost commits",
            receipt->shard, s.next + resumes, committed->upto.offset);
    bool ok = describe_source(&s, err);
    for (; ok && s.next <= committed->upto.offset; resumes = false) {
        struct original_range range = {0};
        s.needed = s.next + resumes;
        ok = read_records(&s, &range, err) && (range.n == 0 || write_range(&s, &ops, &range, err));
        s.next = max_u64(range.until, s.next + 1);
        original_range_clear(&range);
    }
    /* The last records may have been compacted or skipped, so the marker can stay behind. */
    receipt->committed = receipt->found;
    return ok && receipt_save(r->job, receipt, true, err);
}

/* ---- all shards ---- */

enum repair_result { REPAIR_NOT_NEEDED, REPAIR_DONE, REPAIR_UNKNOWN, REPAIR_FAILED };

static enum repair_result repair_shards(struct delivery_repair *r, const struct delivery *d,
                                        const struct delivery_shard_ops *ops, char err[ERR_MAX])
{
    struct receipts all = {.job = r->job, .run = ops->run};
    const struct sink_batch b = {.job = d->job,
                                 .stream = d->stream,
                                 .run = ops->run,
                                 .never_expires = job_source_never_expires(r->job),
                                 .cancel = d->cancel};
    if (d->to.sink->check_writes != NULL) {
        static const enum repair_result results[] = {[SINK_HAS_WRITES] = REPAIR_NOT_NEEDED,
                                                     [SINK_WRITES_UNKNOWN] = REPAIR_UNKNOWN,
                                                     [SINK_LACKS_WRITES] = REPAIR_FAILED};
        return results[d->to.sink->check_writes(d->to.open, &b, err)];
    }
    bool is_known = receipts_load_all(&all, err) &&
                    (all.n == 0 || d->to.sink->compare_receipts(d->to.open, &b, &all, err));
    enum repair_result result = is_known ? REPAIR_NOT_NEEDED : REPAIR_UNKNOWN;
    for (size_t i = 0; is_known && result != REPAIR_FAILED && i < all.n; i++) {
        if (all.v[i].is_lost) {
            result = repair_shard(r, d, ops, &all.v[i], err) ? REPAIR_DONE : REPAIR_FAILED;
        }
    }
    uint64_t retention_ms = job_retention_ms(r->job), now_ms = worker_wall_ms();
    if (result == REPAIR_NOT_NEEDED && retention_ms != 0 && retention_ms < now_ms) {
        receipts_prune(&all, now_ms - retention_ms);
    }
    receipts_free(&all);
    return result;
}

bool repair_run(struct delivery_repair *r, const struct delivery *d,
                const struct delivery_shard_ops *ops)
{
    if (pthread_mutex_trylock(&r->running) != 0) {
        return false;
    }
    char err[ERR_MAX] = "";
    enum repair_result result = REPAIR_DONE;
    r->due_ms = worker_now_ms() + CHECK_MS;
    for (unsigned i = 0; i < ROUNDS_MAX && result == REPAIR_DONE; i++) {
        result = repair_shards(r, d, ops, err);
    }
    r->due_ms = result != REPAIR_NOT_NEEDED ? worker_now_ms() + RETRY_MS
                : r->follows_writes         ? UINT64_MAX
                                            : worker_now_ms() + CHECK_MS;
    pthread_mutex_lock(&r->lock);
    if (result == REPAIR_FAILED && strcmp(err, r->reason) != 0) {
        job_log_loss(r->job, "stuck: " WORKER_LOG_PRIVATE "%s", err);
    }
    if (result != REPAIR_UNKNOWN) { /* a batch reports an outage itself */
        err_set(r->reason, "%s", result == REPAIR_FAILED ? err : "");
    }
    pthread_mutex_unlock(&r->lock);
    pthread_mutex_unlock(&r->running);
    return result == REPAIR_NOT_NEEDED;
}
