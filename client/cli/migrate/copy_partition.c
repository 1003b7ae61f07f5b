/* See copy.h. This file turns the records of one partition into puts. After any failure, the
 * partition discards what it has read, and starts again at the copy's end (M5). */
#include "client/cli/migrate/copy.h"

#include "client/cli/migrate/retention.h"

enum { BATCH_TARGET_BYTES = 512 << 10 };

struct copy_batch {
    STAILQ_ENTRY(copy_batch) link;
    uint64_t from, end; /* in the shard */
    size_t records, raw_bytes, len;
    void *data;
};

static void free_first_batch(struct copy_batches *list)
{
    struct copy_batch *b = STAILQ_FIRST(list);
    STAILQ_REMOVE_HEAD(list, link);
    free(b->data);
    free(b);
}

static void note_advance(struct partition_copy *p)
{
    p->advanced_ms = migrate_now_ms(p->copier->migration);
    p->restart_after_ms = MIGRATION_STALL_MS;
}

struct partition_copy *copy_partition_open(struct copier *c, struct migrate_topic *t,
                                           uint32_t index)
{
    struct partition_copy *p = xmalloc(sizeof *p);
    *p = (struct partition_copy){.copier = c, .topic = t, .index = index, .goal = UINT64_MAX};
    p->previous_end = UINT64_MAX;
    note_advance(p);
    STAILQ_INIT(&p->sealed);
    STAILQ_INIT(&p->sending);
    p->caught_up = p->pending = copy_topic_load(t);
    return p;
}

void copy_partition_reset(struct partition_copy *p)
{
    source_stop(&p->copier->migration->source, &p->cursor);
    STAILQ_CONCAT(&p->sending, &p->sealed);
    while (!STAILQ_EMPTY(&p->sending)) {
        free_first_batch(&p->sending);
    }
    migration_batch_deinit(&p->batch);
    p->batch = (struct migration_batch){0};
    p->base = p->next = p->batch_bytes = 0;
}

void copy_partition_close(struct partition_copy *p)
{
    copy_partition_reset(p);
    free(p);
}

/* Stops reading. The records that were read before are still stored. */
static void fail_partition(struct partition_copy *p, bool retry, const char *reason)
{
    if (!p->stopped) {
        migrate_report(p->topic, p->index, retry ? "%s; retrying" : "stopped: %s", reason);
    }
    source_stop(&p->copier->migration->source, &p->cursor);
    p->stopped |= !retry;
    p->copier->needs_refresh = true;
}

/* M7: reports a loss, and stops the partition unless the operator has accepted it. */
static bool accept_loss(struct partition_copy *p, char loss[ERR_MAX])
{
    if (migrate_matches(p->copier->migration->cli, "accept-loss", p->topic->source.name)) {
        migrate_report(p->topic, p->index, "accepted a loss: %s", loss);
        return true;
    }
    err_append(loss, ". To continue anyway, use --accept-loss %s", p->topic->source.name);
    fail_partition(p, false, loss);
    return false;
}

/* ---- starting ---- */

/* M7: handles offsets that the source has deleted before they were read. Returns true if the
 * partition may continue at `start`. */
static bool skip_deleted(struct partition_copy *p, uint64_t start)
{
    struct migration *m = p->copier->migration;
    char loss[ERR_MAX], reason[ERR_MAX];
    int code = copy_topic_check_unread(m, p->topic, reason);
    /* Trimming first ensures that the copy never has a hole, even after an interruption. */
    code = code == 0 ? migrate_trim(m, p->topic, p->index, start, reason) : code;
    if (code == 0) {
        migrate_report(p->topic, p->index,
                       "the source now starts at offset %" PRIu64 ", and so will the copy. No "
                       "consumer has moved yet",
                       start);
        p->trim_to = start;
        return true;
    }
    if (migrate_may_retry(code)) {
        fail_partition(p, true, reason);
        return false;
    }
    err_set(loss, "the source deleted offsets %" PRIu64 " to %" PRIu64 " before they were read%s%s",
            p->copied, start - 1, reason[0] != '\0' ? ", and " : "", reason);
    return accept_loss(p, loss);
}

static void start_partition(struct partition_copy *p)
{
    struct migration *m = p->copier->migration;
    const Sluice__ShardInfo *shard = migrate_find_shard(p->topic, p->index);
    char err[ERR_MAX];
    copy_partition_reset(p);
    int code = overlap_load(m, p->topic, p->index, &p->overlap, err);
    if (code != 0) {
        fail_partition(p, migrate_may_retry(code), err);
        return;
    }
    uint64_t start = p->topic->source.ranges[p->index].start;
    p->copied = p->overlap.end;
    if (p->copied == 0) {
        p->trim_to = start;
        /* No missed tombstone affects an empty copy. */
        p->caught_up = p->pending = (struct caught_up){p->copier->sampled_ms, UINT64_MAX};
    } else if (start > p->copied && !skip_deleted(p, start)) {
        return;
    }
    if (p->copied == 0 && start > 0) {
        migrate_report(p->topic, p->index, "the source starts at offset %" PRIu64, start);
    }
    p->base = shard->base_offset;
    p->next = max_u64(p->copied, start);
    migration_batch_init(&p->batch, p->topic->stream, shard, p->copied - p->base);
    source_start(&m->source, &p->cursor, p->topic->source.name, p->index, p->overlap.from);
    p->copier->has_started = true;
}

static void note_progress(struct partition_copy *p)
{
    if (p->copied >= p->milestone) {
        p->caught_up = p->pending;
    }
}

static uint64_t get_stall_ms(const struct partition_copy *p)
{
    const struct source_range *range = &p->topic->source.ranges[p->index];
    bool has_lag = range->leaderless || p->copied < range->end;
    return has_lag ? migrate_now_ms(p->copier->migration) - p->advanced_ms : 0;
}

bool copy_partition_is_stalled(const struct partition_copy *p)
{
    return get_stall_ms(p) >= MIGRATION_STALL_MS;
}

/* librdkafka can stop fetching a partition without an error, so a stalled one starts again. */
static void watch_progress(struct partition_copy *p)
{
    const struct source_range *range = &p->topic->source.ranges[p->index];
    p->is_current = !range->leaderless && p->copied >= min_u64(p->previous_end, range->stable);
    p->previous_end = range->stable;
    if (!range->leaderless && p->copied >= range->end) {
        note_advance(p);
    } else if (p->cursor.topic != NULL && get_stall_ms(p) >= p->restart_after_ms) {
        char reason[ERR_MAX];
        err_set(reason, "stalled at offset %" PRIu64 " for %" PRIu64 " seconds%s", p->copied,
                get_stall_ms(p) / 1000,
                p->copied == range->stable ? ", because the source has an open transaction" : "");
        p->restart_after_ms = 2 * get_stall_ms(p);
        fail_partition(p, true, reason);
    }
}

void copy_partition_trim(struct partition_copy *p)
{
    struct migration *m = p->copier->migration;
    uint64_t deleted_to = min_u64(p->topic->source.ranges[p->index].start, p->copied), expired_to;
    if (p->cursor.topic == NULL || deleted_to <= p->trimmed) {
        return;
    }
    char err[ERR_MAX];
    int code = retention_find_expired(m, p->topic, p->index, &expired_to, err);
    uint64_t offset = min_u64(deleted_to, expired_to);
    /* Small steps would rewrite a compacted stream constantly. */
    p->trim_due = p->trim_due > p->trimmed ? p->trim_due : deleted_to;
    if (code == 0 && offset >= p->trim_due) {
        code = migrate_trim(m, p->topic, p->index, offset, err);
        p->trimmed = code == 0 ? offset : p->trimmed;
    }
    if (code != 0) {
        migrate_report(p->topic, p->index, "cannot delete expired records: %s; retrying", err);
    }
}

void copy_partition_refresh(struct partition_copy *p)
{
    const struct source_range *range = &p->topic->source.ranges[p->index];
    const Sluice__ShardInfo *shard = migrate_find_shard(p->topic, p->index);
    watch_progress(p);
    if (range->leaderless) { /* M7: an outdated range must not count as having caught up */
        fail_partition(p, true, SOURCE_NO_LEADER);
        return;
    }
    p->goal = p->goal != UINT64_MAX ? p->goal : range->stable;
    if (!p->stopped && (p->cursor.topic == NULL || shard == NULL ||
                        shard->shard != p->batch.like.shard || range->end < p->copied)) {
        start_partition(p);
    }
    if (p->cursor.topic == NULL) {
        return;
    }
    uint64_t safe_ms = migrate_get_number(p->topic, "delete.retention.ms", UNITS_DAY_MS);
    p->caught_up.safe_ms = min_u64(p->caught_up.safe_ms, safe_ms);
    p->pending.safe_ms = min_u64(p->pending.safe_ms, safe_ms);
    p->checks_gaps = migrate_is_compacted(p->topic);
    note_progress(p);
    if (p->copied >= p->milestone) {
        p->milestone = range->stable;
        p->pending = (struct caught_up){p->copier->sampled_ms, safe_ms};
        note_progress(p);
    }
    if (p->trim_to > 0 && p->copied >= p->trim_to) {
        char err[ERR_MAX];
        int code = migrate_trim(p->copier->migration, p->topic, p->index, p->trim_to, err);
        if (code != 0) {
            fail_partition(p, migrate_may_retry(code), err);
        } else {
            p->trimmed = p->trim_to;
            p->trim_to = 0;
        }
    }
}

/* ---- building batches ---- */

bool copy_partition_seal(struct partition_copy *p)
{
    while (p->base + p->batch.from < p->next) {
        struct copy_batch *b = xmalloc(sizeof *b);
        *b = (struct copy_batch){
            .from = p->batch.from, .records = p->batch.builder.count, .raw_bytes = p->batch_bytes};
        int code = migration_batch_finish(&p->batch, p->next - p->base, &b->data, &b->len);
        sluice_assert(code == 0);
        b->end = p->batch.from;
        p->batch_bytes = 0;
        STAILQ_INSERT_TAIL(&p->sealed, b, link);
        /* The builder would keep its buffers, which add up over thousands of partitions. */
        batch_builder_deinit(&p->batch.builder);
        batch_builder_init(&p->batch.builder);
    }
    return !STAILQ_EMPTY(&p->sealed);
}

static void add_record(struct partition_copy *p, const struct source_event *e)
{
    if (overlap_is_too_large(e)) {
        char loss[ERR_MAX];
        err_set(loss, "the record at offset %" PRIu64 " exceeds 10 MiB", p->next);
        p->next += accept_loss(p, loss);
        return;
    }
    struct batch_record r = e->record;
    r.offset -= p->base;
    int code = p->batch_bytes < BATCH_TARGET_BYTES ? migration_batch_add(&p->batch, r, e->extras)
                                                   : SLUICE_E_TOO_LARGE;
    if (code == SLUICE_E_TOO_LARGE) {
        copy_partition_seal(p);
        code = migration_batch_add(&p->batch, r, e->extras);
    }
    if (code != 0) {
        fail_partition(p, false, sluice_error_text(code));
        return;
    }
    size_t bytes = (size_t)r.key_len + r.data_len + e->extras.headers_len;
    p->batch_bytes += bytes;
    p->copier->round_bytes += bytes;
    p->next++;
}

/* M7: absent offsets may have had tombstones for keys whose older values are already copied. */
static bool may_skip_to(struct partition_copy *p, uint64_t offset)
{
    uint64_t now_ms = env_wall_ms(p->copier->migration->cli->env);
    if (now_ms - min_u64(p->caught_up.at_ms, now_ms) <= p->caught_up.safe_ms) {
        return true;
    }
    char loss[ERR_MAX];
    err_set(loss,
            "the copy has not caught up within delete.retention.ms, so compaction may have removed "
            "tombstones from offsets %" PRIu64 " to %" PRIu64 " or later, and deleted keys would "
            "remain",
            p->next, offset - 1);
    p->checks_gaps = false; /* one report for each refresh */
    return accept_loss(p, loss);
}

void copy_partition_handle(struct partition_copy *p, const struct source_event *e)
{
    char err[ERR_MAX];
    uint64_t offset = e->record.offset;
    if (e->error != NULL) {
        err_set(err, "cannot read offset %" PRIu64 " of the source: %s", p->next, e->error);
        fail_partition(p, e->kind == SOURCE_ERROR, err);
    } else if (!p->overlap.passed && !overlap_compare(&p->overlap, e, err)) {
        fail_partition(p, false, err);
    } else if (!p->overlap.passed) {
        return;
    } else if (offset < p->next || offset > MIGRATION_OFFSET_MAX) {
        fail_partition(p, true, "the source returned an unexpected offset");
    } else if (offset == p->next || !p->checks_gaps || may_skip_to(p, offset)) {
        p->next = offset;
        if (e->kind == SOURCE_RECORD) {
            add_record(p, e);
        }
    }
}

/* ---- putting ---- */

static void put_next_batch(struct partition_copy *p);

static void on_put(const struct sluice_result *r, void *user)
{
    struct partition_copy *p = user;
    const struct copy_batch *b = STAILQ_FIRST(&p->sending);
    if (r->code == 0) {
        p->copied = p->base + b->end;
        p->copier->records += b->records;
        p->copier->bytes += b->raw_bytes;
        note_progress(p);
        note_advance(p);
        free_first_batch(&p->sending);
        put_next_batch(p);
    } else {
        char err[ERR_MAX] = "a batch was already stored, by an earlier attempt or another copier";
        if (r->code != SLUICE_E_SEQUENCE_GAP) {
            migrate_explain(r->code, r->message, err);
        }
        /* The next refresh explains a stream that was finished or deleted. */
        bool changed = r->code == SLUICE_E_REFUSED || r->code == SLUICE_E_NOT_FOUND;
        fail_partition(p, changed || migrate_may_retry(r->code), err);
        copy_partition_reset(p);
    }
    if (--p->copier->in_flight == 0) {
        env_stop(p->copier->migration->cli->env);
    }
}

static void put_next_batch(struct partition_copy *p)
{
    const struct copy_batch *b = STAILQ_FIRST(&p->sending);
    if (b == NULL) {
        return;
    }
    Sluice__Put put = SLUICE__PUT__INIT;
    put.stream_id = (ProtobufCBinaryData){sizeof p->batch.like.stream_id, p->batch.like.stream_id};
    put.shard = p->batch.like.shard;
    put.from = b->from;
    put.migration = true;
    const struct sluice_call_options o = {.stream = p->topic->source.name,
                                          .shard = put.shard,
                                          .payload = b->data,
                                          .payload_len = b->len};
    int code = sluice_call(p->copier->migration->cli->client, FRAME_PUT, &put.base, &o, on_put, p);
    sluice_assert(code == 0);
    p->copier->in_flight++;
}

void copy_partition_send(struct partition_copy *p)
{
    sluice_assert(STAILQ_EMPTY(&p->sending));
    STAILQ_CONCAT(&p->sending, &p->sealed);
    put_next_batch(p);
}
