/* The life of compactors: start and end, steps and retries. */
#include "server/compaction/compactor.h"

#include "server/compaction/compactor_impl.h"
#include "server/control/map_confirm.h"
#include "server/shard/shard_walks.h"

enum {
    STEP_PAUSE_MS = 1, /* lets the lane serve clients between the steps */
    LONG_PASS_MS = 10000,
    STALL_MIN_MS = 5000, /* outlasts an election */
    RETRY_MS = 500,
    RETRIES_MAX = 60,
    RESTART_PASS_MS = 5000
};

static bool make_view(struct shard *s, struct compactor_view *v)
{
    if (s == NULL || !s->ready || s->phase != SHARD_RUNNING || !shard_is_direct(s) ||
        s->direct != DIRECT_COPY || s->lane->stopping) {
        return false;
    }
    const struct cluster_map *map = s->lane->map;
    *v = (struct compactor_view){.shard = s, .copy = cluster_map_shard_by_group(map, s->group_id)};
    if (v->copy != NULL) {
        v->source = map_copy_source(map, v->copy->stream->account, v->copy->stream->name);
    }
    return v->source != NULL && v->source->status != STREAM_DELETING;
}

static uint32_t get_stride(const struct compactor_view *v)
{
    return v->copy->stream->by_partition ? STRIDE_PARTITIONED : v->copy->stream->n_shards;
}

/* A copy that becomes partitioned gets new compactors, which leave new partitions to others. */
static bool is_current(const struct compactor *c, const struct compactor_view *v)
{
    return v->shard->term == c->term && get_stride(v) == c->stride;
}

static bool still_leads(const struct compactor *c, struct compactor_view *v)
{
    return make_view(shard_find(c->lane, c->group), v) && is_current(c, v);
}

static void free_compactor(struct compactor *c)
{
    fair_queue_remove(&c->lane->compaction->waiting, &c->turn);
    compaction_abort_trims(c);
    compaction_pass_free(c);
    compaction_writer_deinit(c);
    partition_link_cancel(&c->link);
    map_confirm_cancel(c->confirm);
    front_client_close(c->link.client);
    env_timer_close(&c->timer);
    copy_manifest_deinit(&c->manifest);
    id_table_take(&c->lane->compaction->by_group, c->group);
    LIST_REMOVE(c, others);
    free(c->goals);
    free(c);
}

/* ---- steps ---- */

/* A change of the lags alone does not raise the version. */
bool compactor_has_old_settings(const struct compactor *c, const struct map_stream *source)
{
    const struct compaction_settings now = map_compaction_settings(source);
    return source->settings.version != c->settings_version ||
           now.eligible_ms != c->settings.eligible_ms || now.max_lag_ms != c->settings.max_lag_ms ||
           now.eligible_bytes != c->settings.eligible_bytes ||
           now.delete_retention_ms != c->settings.delete_retention_ms ||
           now.dirty_ratio != c->settings.dirty_ratio;
}

static void run_step(struct env_timer *timer)
{
    struct compactor *c = container_of(timer, struct compactor, timer);
    struct compactor_view v;
    if (!still_leads(c, &v)) {
        free_compactor(c);
        return;
    }
    if (c->pass != NULL && compactor_has_old_settings(c, v.source)) {
        compaction_pass_free(c); /* the policy or the key may have changed */
        c->step = compaction_load;
    }
    c->idle = false;
    if (!compaction_space_update_claim(c, &v)) {
        c->step(c, &v);
    }
}

void compactor_wait(struct compactor *c, compactor_step step, uint64_t delay_ms)
{
    if (step != compaction_pass_start) {
        fair_queue_remove(&c->lane->compaction->waiting, &c->turn);
    }
    c->step = step;
    c->step_began_ms = env_now_ms(c->lane->env);
    c->retries = 0;
    c->idle = false;
    env_timer_start_ms(&c->timer, delay_ms);
}

void compactor_next(struct compactor *c, compactor_step step)
{
    compactor_wait(c, step, STEP_PAUSE_MS);
}

static void restart(struct compactor *c)
{
    const struct map_stream *source = partition_link_stream(&c->link);
    char quoted[ERR_MAX];
    log_warn(&c->lane->log, "compaction failed and will start over",
             "stream=%s group=%llu reason=\"%s\"", source != NULL ? source->name : "",
             (unsigned long long)c->group, log_quoted(quoted, sizeof quoted, c->error));
    c->lane->metrics.compaction_failures_total++;
    uint64_t delay_ms = c->pass != NULL ? RESTART_PASS_MS : RETRY_MS;
    compaction_pass_free(c);
    compactor_wait(c, compaction_load, delay_ms);
}

/* A failing pass gives way to waiting ones once it has stalled for longer than it has worked. */
static bool blocks_other_passes(const struct compactor *c)
{
    uint64_t stalled_ms = env_now_ms(c->lane->env) - c->step_began_ms;
    return c->pass != NULL && c->lane->compaction->waiting.n > 0 &&
           stalled_ms > max_u64(STALL_MIN_MS, c->step_began_ms - c->pass_began_ms);
}

void compactor_restart(struct compactor *c, const char *action, int code)
{
    c->code = err_code(code, c->error, "cannot %s: %s", action, sluice_error_text(code));
    restart(c);
}

void compactor_retry_with_reason(struct compactor *c, const char *action, int code,
                                 const char *reason)
{
    c->code = err_code(code, c->error, "cannot %s: %s", action,
                       reason != NULL && reason[0] != '\0' ? reason : sluice_error_text(code));
    if (c->retries++ == RETRIES_MAX || blocks_other_passes(c)) {
        restart(c);
        return;
    }
    env_timer_start_ms(&c->timer, RETRY_MS);
}

void compactor_retry(struct compactor *c, const char *action, int code)
{
    compactor_retry_with_reason(c, action, code, NULL);
}

void compactor_select(struct compactor *c, uint32_t slot)
{
    c->slot = slot;
    c->next_shard = 0;
    c->link.partition = c->shard + slot * c->stride;
}

/* ---- the lane's compactors ---- */

struct lane_compaction *compaction_of_lane(struct lane *l)
{
    if (l->compaction == NULL) {
        l->compaction = xcalloc(1, sizeof *l->compaction);
        fair_pool_init(&l->compaction->passes, &l->pools, "compaction_passes", 1);
    }
    return l->compaction;
}

static struct compactor *start_compactor(struct lane *l, const struct compactor_view *v)
{
    struct compactor *c = xcalloc(1, sizeof *c);
    if (env_timer_init(l->env, &c->timer, run_step) != 0) {
        free(c);
        return NULL;
    }
    const struct caller node = {.kind = CALLER_NODE, .node = l->node->identity.node_id};
    struct front_client *client = front_client_open_for_lane(l, &node, v->source->account);
    c->lane = l;
    c->group = v->shard->group_id;
    c->term = v->shard->term;
    c->shard = v->copy->shard;
    c->stride = get_stride(v);
    c->link = partition_link_make(l, client, v->source->id, 0);
    hash_middle(&v->copy->first, &v->copy->last, &c->writer.origin);
    batch_builder_init(&c->writer.builder);
    STAILQ_INIT(&c->trims);
    LIST_INSERT_HEAD(&l->compaction->compactors, c, others);
    id_table_put(&l->compaction->by_group, c->group, c);
    group_use_reserve(v->shard->group);
    compaction_load(c, v);
    return c;
}

struct compactor *compactor_for(struct shard *s)
{
    struct lane *l = s->lane;
    struct compactor_view v;
    if (l->closing || !make_view(s, &v)) {
        return NULL;
    }
    struct compactor *c = id_table_get(&compaction_of_lane(l)->by_group, s->group_id);
    if (c != NULL && is_current(c, &v)) {
        return c;
    }
    if (c != NULL) {
        free_compactor(c);
    }
    return start_compactor(l, &v);
}

bool compaction_has_long_pass(const struct lane *l, uint64_t group)
{
    const struct compactor *c =
        l->compaction != NULL ? id_table_get(&l->compaction->by_group, group) : NULL;
    return c != NULL && c->has_long_pass;
}

static void tick_compactor(struct compactor *c)
{
    struct compactor_view v;
    if (!still_leads(c, &v)) {
        free_compactor(c);
        return;
    }
    if (c->idle &&
        (compactor_has_old_settings(c, v.source) ||
         v.shard->state.settings.version != c->copy_version || c->lane->map->level != c->level)) {
        compactor_next(c, compaction_review);
    }
    if (c->loaded && c->manifest.n_partitions > 0) {
        const struct copy_partition *last = &c->manifest.partitions[c->manifest.n_partitions - 1];
        tier_set_manifest_position(v.shard, last->position_limit);
    }
    bool is_long = c->pass != NULL && env_now_ms(c->lane->env) - c->pass_began_ms >= LONG_PASS_MS;
    if (is_long != c->has_long_pass) {
        c->has_long_pass = is_long;
        shard_status_changed(v.shard);
    }
    compaction_retry_trims(c);
    c->lane->metrics.compactors_failing += c->code != 0;
    c->lane->metrics.compacted_orphans += compaction_count_orphans(c);
    for (uint32_t i = 0; i < c->manifest.n_partitions; i++) {
        c->lane->metrics.compacted_bytes += c->manifest.partitions[i].bytes;
    }
}

void compaction_tick(struct lane *l)
{
    FOREACH_INTERNAL_SHARD(s, l)
    {
        if (shard_is_direct(s) && s->direct == DIRECT_COPY) {
            compactor_for(s);
        }
    }
    l->metrics.compactors_failing = l->metrics.compacted_bytes = 0;
    l->metrics.compacted_orphans = 0;
    disk_claims_tick(l);
    struct compactor *c = l->compaction != NULL ? LIST_FIRST(&l->compaction->compactors) : NULL;
    while (c != NULL) {
        struct compactor *next = LIST_NEXT(c, others);
        tick_compactor(c);
        c = next;
    }
}

void compaction_close(struct lane *l)
{
    if (l->compaction == NULL) {
        return;
    }
    for (struct compactor *c = LIST_FIRST(&l->compaction->compactors), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, others);
        free_compactor(c);
    }
    disk_claims_expire(l, UINT64_MAX);
    id_table_deinit(&l->compaction->by_group);
    fair_pool_deinit(&l->compaction->passes);
    free(l->compaction);
    l->compaction = NULL;
}
