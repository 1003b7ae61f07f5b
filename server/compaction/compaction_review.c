/* A compactor's periodic review: it trims what the committed manifest has replaced, sets a goal for
 * each partition, and decides whether a pass is due. */
#include "server/compaction/compactor_impl.h"
#include "server/control/map_confirm.h"
#include "server/shard/shard_trim.h"

enum { REVIEW_MIN_MS = 5000, REVIEW_MAX_MS = 300000, REVIEWS_PER_LAG = 10 };

static void trim_source(struct compactor *c, const struct compactor_view *v);
static void plan_partition(struct compactor *c, const struct compactor_view *v);

static const struct copy_partition *current_partition(const struct compactor *c)
{
    return copy_manifest_partition(&c->manifest, c->slot);
}

static void on_source_confirmed(int code, void *user)
{
    struct compactor *c = user;
    c->confirm = NULL;
    if (code != 0) {
        compactor_retry(c, "confirm the stream's settings", code);
    } else {
        compactor_next(c, c->after_confirm);
    }
}

static void confirm_source(struct compactor *c, const struct compactor_view *v, compactor_step next)
{
    const struct map_question q = {front_client_caller(c->read.link.client), v->source->account,
                                   NULL, v->source->id};
    c->after_confirm = next;
    c->confirm = map_confirm_start(c->lane, &q, on_source_confirmed, c);
}

/* ---- the decision ---- */

static bool deletion_is_due(const struct compactor *c)
{
    for (uint32_t i = 0; i < c->n_goals; i++) {
        if (c->goals[i].start > copy_manifest_partition(&c->manifest, i)->start) {
            return true;
        }
    }
    return false;
}

static bool compaction_is_due(const struct compactor *c, const struct compaction_settings *settings)
{
    uint64_t dirty = 0, clean = 0;
    bool overdue = false;
    for (uint32_t i = 0; i < c->n_goals; i++) {
        const struct copy_partition *p = copy_manifest_partition(&c->manifest, i);
        dirty += c->goals[i].dirty;
        clean += p->records;
        overdue |= c->goals[i].dirty > 0 && c->now_ms >= p->newest_ms + settings->max_lag_ms;
    }
    return overdue ||
           (dirty > 0 && (double)dirty >= settings->dirty_ratio * (double)(dirty + clean));
}

static void finish_review(struct compactor *c, const struct compactor_view *v)
{
    const struct compaction_settings settings = map_compaction_settings(v->source);
    compaction_retry_trims(c);
    uint64_t kept_ms = shard_delayed_period(v->shard, settings.delete_retention_ms, c->now_ms);
    c->removes_tombstones =
        c->compacts && c->manifest.marked_ms != 0 && c->now_ms >= c->manifest.marked_ms + kept_ms;
    if (c->removes_tombstones || deletion_is_due(c) || compaction_is_due(c, &settings)) {
        compaction_review_accept(c, v);
    } else {
        compactor_next(c, compaction_check_keys);
    }
}

void compaction_review_accept(struct compactor *c, const struct compactor_view *v)
{
    /* An outdated map must not compact records that were written under another policy. */
    confirm_source(c, v, compaction_pass_start);
}

void compaction_review_decline(struct compactor *c, const struct compactor_view *v)
{
    const struct compaction_settings settings = map_compaction_settings(v->source);
    uint64_t lag_ms = min_u64(settings.min_lag_ms, map_stream_retention_ms(v->source));
    uint64_t delay_ms = c->trimmed ? min_u64(lag_ms / REVIEWS_PER_LAG, REVIEW_MAX_MS) : 0;
    compactor_wait(c, compaction_review, max_u64(delay_ms, REVIEW_MIN_MS));
    c->idle = true;
    c->code = 0;
}

/* ---- goals ---- */

static void plan_next_partition(struct compactor *c)
{
    compactor_select(c, c->slot + 1);
    compactor_next(c, plan_partition);
}

static void on_cutoff_found(struct partition_link *link, const struct front_shard_result *r)
{
    struct compactor *c = compactor_of(link);
    if (r->code != 0) {
        compactor_retry(c, "find the records to compact", r->code);
        return;
    }
    const Sluice__PositionReply *reply = (const Sluice__PositionReply *)r->reply;
    struct compaction_goal *goal = &c->goals[c->slot];
    uint64_t from = max_u64(goal->end, c->base + reply->first_offset), to = c->base + reply->offset;
    goal->cutoff = (struct compaction_position){c->next_shard, reply->offset};
    if (goal->dirty == 0) {
        goal->first_dirty = (struct compaction_position){c->next_shard, from - c->base};
    }
    if (to > from) {
        goal->dirty += to - from;
        goal->end = to;
    }
    if (reply->closed && reply->offset == reply->end_offset) {
        c->next_shard++;
        compactor_next(c, plan_partition);
    } else {
        plan_next_partition(c);
    }
}

static void plan_compaction(struct compactor *c, const struct compactor_view *v)
{
    const struct map_shard *shard = partition_link_shard_from(&c->read.link, c->next_shard);
    if (shard == NULL) {
        plan_next_partition(c);
        return;
    }
    uint64_t lag_ms = map_compaction_settings(v->source).min_lag_ms;
    c->next_shard = shard->shard;
    c->base = shard->base;
    partition_link_position(&c->read.link, shard, SLUICE__POSITION__KIND__AT_TIME,
                            c->now_ms - min_u64(lag_ms, c->now_ms), on_cutoff_found);
}

static void on_start_found(const struct kafka_offsets *range, void *user)
{
    struct compactor *c = user;
    c->range = NULL;
    if (range->code != 0) {
        compactor_retry(c, "find the start of a partition", range->code);
        return;
    }
    struct compaction_goal *goal = &c->goals[c->slot];
    goal->start = max_u64(goal->start, min_u64((uint64_t)range->start, goal->end));
    plan_next_partition(c);
}

/* The copy of a stream that is no longer compacted expires with its newest record. */
static void plan_expiry(struct compactor *c, const struct compactor_view *v)
{
    const struct copy_partition *p = current_partition(c);
    uint64_t period_ms = map_stream_retention_ms(v->source);
    if (c->now_ms > p->newest_ms + shard_delayed_period(v->shard, period_ms, c->now_ms)) {
        c->goals[c->slot].start = p->end;
    }
    compactor_query_start(c, on_start_found);
}

static void plan_partition(struct compactor *c, const struct compactor_view *v)
{
    const struct copy_partition *p = current_partition(c);
    if (c->slot == c->n_goals) {
        finish_review(c, v);
    } else if (c->compacts) {
        plan_compaction(c, v);
    } else if (v->source->settings.cleanup != CLEANUP_COMPACT && p->start < p->end) {
        plan_expiry(c, v);
    } else {
        plan_next_partition(c);
    }
}

/* Keeps the goals' starts, which requests may have set, and the results of checking their keys,
 * unless the settings have changed. */
static void reset_goals(struct compactor *c, const struct map_stream *source)
{
    uint32_t n = (source->n_partitions + c->n_shards - 1 - c->shard) / c->n_shards;
    n = (uint32_t)max_u64(n, c->manifest.n_partitions); /* the map may be older than the manifest */
    uint32_t kept = c->settings_version == source->settings.version ? c->n_goals : 0;
    c->goals = xrealloc(c->goals, (n + 1) * sizeof *c->goals);
    for (uint32_t i = 0; i < n; i++) {
        c->goals[i] =
            (struct compaction_goal){.start = i < kept ? c->goals[i].start : 0,
                                     .end = copy_manifest_partition(&c->manifest, i)->end,
                                     .has_current_key = i < kept && c->goals[i].has_current_key};
    }
    c->n_goals = n;
    c->settings_version = source->settings.version;
}

static void start_planning(struct compactor *c, const struct compactor_view *v)
{
    reset_goals(c, v->source);
    c->now_ms = shard_expiry_time(v->shard);
    c->compacts = v->source->settings.cleanup == CLEANUP_COMPACT && c->trimmed && c->now_ms != 0;
    if (c->compacts && c->manifest.marked_ms == 0 && copy_manifest_has_marks(&c->manifest)) {
        c->manifest.marked_ms = c->now_ms;
    }
    compactor_select(c, 0);
    compactor_next(c, plan_partition);
}

/* ---- trimming ---- */

static void on_source_trimmed(struct partition_link *link, const struct front_shard_result *r)
{
    struct compactor *c = compactor_of(link);
    if (r->code != 0) {
        compactor_retry(c, "delete the records that the copy replaces", r->code);
    } else {
        c->next_shard++;
        compactor_next(c, trim_source);
    }
}

static void trim_source(struct compactor *c, const struct compactor_view *v)
{
    if (c->slot >= c->manifest.n_partitions) {
        c->trimmed = true;
        start_planning(c, v);
        return;
    }
    uint64_t end = current_partition(c)->end;
    const struct map_shard *shard = partition_link_shard_from(&c->read.link, c->next_shard);
    if (shard == NULL || shard->base >= end) {
        compactor_select(c, c->slot + 1);
        compactor_next(c, trim_source);
        return;
    }
    Sluice__StreamTrim m = SLUICE__STREAM_TRIM__INIT;
    m.compacted = true;
    m.stream_id = shard_stream_id(shard);
    m.shard = c->next_shard = shard->shard;
    m.offset = min_u64(end - shard->base, shard->ended ? shard->ended_offset : UINT64_MAX);
    const struct front_shard_request request = {.kind = FRAME_STREAM_TRIM, .message = &m.base};
    partition_link_send(&c->read.link, &request, on_source_trimmed);
}

/* A restore must not find a trimmed source without the copy that replaces its records. */
static void start_trimming(struct compactor *c, const struct compactor_view *v)
{
    c->waits_for_backup = !tier_backup_has_trim(v->shard, c->manifest.first_position);
    compactor_select(c, 0);
    compactor_next(c, c->waits_for_backup ? start_planning : trim_source);
}

void compaction_review(struct compactor *c, const struct compactor_view *v)
{
    c->trimmed |= c->manifest_end == 0;
    if (c->trimmed) {
        start_planning(c, v);
        return;
    }
    v->shard->direct_done = max_u64(v->shard->direct_done, c->manifest.first_position);
    shard_retention_step(v->shard);
    confirm_source(c, v, start_trimming); /* an outdated map may lack shards to trim */
}
