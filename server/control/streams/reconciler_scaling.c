/* reconciler_scaling.c: scales on-demand streams with their load. Once a second the reports of the
 * shard leaders are collected, state/scaling/scaling_plan.c plans splits and merges, and those that
 * can start are proposed. From there on they run like any other (reconciler_reshard.c).
 *
 * A day's peak load is written to the log whenever it has risen by 10 %. So a new leader knows it,
 * and the log gets only a few entries per day. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/internal_stream.h"
#include "proto/util/calendar.h"
#include "proto/util/lower_bound.h"
#include "server/control/streams/scaling_pause.h"
#include "server/control/streams/stream_events.h"
#include "server/control/streams/streams_impl.h"
#include "server/control/streams/use_notice.h"
#include "server/state/accounts/stream_quota.h"
#include "server/state/scaling/warm_up.h"

enum {
    DAY_MS = 86400000,
    PROVISIONED_SAMPLE_MS = 4000,
    COORDINATOR_NOTICE_MS = 30000, /* for a new coordinator to load its groups and report them */
    FULL_PERMILLE = 900, /* of the limit: the least average load of a shard that stays full */
    CLOSED_MAX = 2000,   /* merges stop once a stream has this many closed shards */
    /* merges stop once the cluster has this percentage of its maximum number of shards */
    CLUSTER_CLOSED_PERCENT = 75
};

/* ---- observing the load ---- */

bool scaling_at_middle(const struct controller *c)
{
    return strcmp(c->settings->scaling_border, "middle") == 0;
}

/* A node of a version before 0.5.0 measures no overload, so one is assumed if its shard stays
 * full. */
static bool stays_full(const struct replica_heat *h)
{
    return h->full && h->throttled_ms >= OVERLOAD_LASTING_S * 1000 &&
           h->load_permille >= FULL_PERMILLE;
}

void scaling_look_at(const struct controller *c, const struct map_shard *s,
                     struct scaling_shard *out)
{
    const struct actual_group *a = actual_group(c, s->group);
    *out = (struct scaling_shard){.shard = s, .known = group_led(c, a)};
    if (!out->known) {
        return;
    }
    uint64_t now = controller_now(c);
    const struct replica_heat *h = a->heat;
    if (h == NULL) {
        out->observed_ms = now - a->since_ms;
        return;
    }
    out->observed_ms = h->observed_ms + (now - a->heat_ms);
    out->load_permille = h->load_permille;
    out->throttling = h->throttled_ms != 0;
    out->overload_permille = h->overload_permille == 0 && stays_full(h)
                                 ? (uint32_t)max_u64(h->load_permille, SCALING_LIMIT_PERMILLE)
                                 : h->overload_permille;
    out->overload_s = h->overload_s;
    out->accepted_bytes_per_s = h->bytes_per_s - min_u64(h->bytes_per_s, h->refused_bytes_per_s);
    out->accepted_records_per_s =
        h->records_per_s -
        min_u64(h->records_per_s, h->refused_records_per_s + h->kafka_records_per_s);
    out->rest_permille = h->rest_permille;
    out->key_permille = h->n_keys > 0 ? h->keys[0].permille : 0;
    if (!scaling_at_middle(c)) {
        out->n_cuts = h->has_cuts ? HEAT_REPORTED_CUTS : h->has_half;
        memcpy(out->cuts, h->has_cuts ? h->cuts : &h->half, out->n_cuts * sizeof *out->cuts);
    }
}

static unsigned scale_of(const struct controller *c)
{
    return c->settings->time_scale > 0 ? (unsigned)c->settings->time_scale : 1;
}

static uint32_t today(struct controller *c)
{
    return (uint32_t)(controller_time(c) / (DAY_MS / scale_of(c)));
}

static uint32_t get_shard_limit(const struct controller *c, const struct map_stream *s)
{
    char unused[ERR_MAX];
    uint64_t more = shard_quota_available(c->machine, s->account, s->creator, 0, unused);
    more = min_u64(more, STREAM_SHARDS_MAX);
    return (uint32_t)min_u64(stream_quota_shards(s) + more, STREAM_SHARDS_MAX);
}

/* Returns true if the stream has had Kafka readers, and a coordinator of its account may have been
 * unable to renew their pause. */
static bool may_lack_group_notice(const struct controller *c, const struct map_stream *s)
{
    if (!s->on_demand || map_scaling_read_pause_end_ms(s->scaling) == 0) {
        return false;
    }
    const struct cluster_map *map = c->map;
    const char *prefix = internal_kind_get(INTERNAL_KAFKA_GROUPS)->prefix;
    unsigned i = LOWER_BOUND(k, map->n_streams,
                             map_stream_compare(cluster_map_at(map, k), s->account, prefix) < 0);
    for (; i < map->n_streams; i++) {
        const struct map_stream *groups = cluster_map_at(map, i);
        if (strcmp(groups->account, s->account) != 0 ||
            !internal_stream_is(groups->name, INTERNAL_KAFKA_GROUPS)) {
            break;
        }
        const struct actual_group *a = actual_group(c, groups->shards[0].group);
        if (!group_led(c, a) || controller_now(c) - a->since_ms < COORDINATOR_NOTICE_MS) {
            return true;
        }
    }
    return false;
}

/* The caller frees in->shards. */
static void collect_input(struct controller *c, const struct map_stream *s,
                          struct scaling_input *in)
{
    struct scaling_shard *shards = xcalloc(s->n_open, sizeof *shards);
    for (unsigned i = 0; i < s->n_open; i++) {
        scaling_look_at(c, s->open[i], &shards[i]);
    }
    bool crowded = controller_machine_counted_shards(c->machine) >
                   (uint64_t)cluster_shard_limit(c->map->level) / 100 * CLUSTER_CLOSED_PERCENT;
    uint64_t now = controller_time(c);
    uint64_t split_ms = s->scaling != NULL ? s->scaling->split_ms : 0;
    bool paused = now < map_scaling_pause_end_ms(s, c->settings) || may_lack_group_notice(c, s);
    *in = (struct scaling_input){.stream = s,
                                 .limits = settings_write_limits(c->settings),
                                 .saved_s = (uint32_t)c->settings->saved_capacity_s,
                                 .shards = shards,
                                 .n = s->n_open,
                                 .peaks = s->scaling != NULL ? s->scaling->peaks : NULL,
                                 .n_peaks = s->scaling != NULL ? s->scaling->n_peaks : 0,
                                 .today = today(c),
                                 .warm_mibps = s->warm_mibps,
                                 .since_split_ms = now > split_ms ? now - split_ms : 0,
                                 .scale = scale_of(c),
                                 .closed = s->n_shards - s->n_open,
                                 .closed_max = crowded ? 0 : CLOSED_MAX,
                                 .shards_max = STREAM_SHARDS_MAX,
                                 .max_shards = map_scaling_limits(s->scaling).max_shards,
                                 .period_ms = map_scaling_limits(s->scaling).period_ms,
                                 .splits_paused = paused,
                                 .merges_paused = now < use_notice_write_pause_end_ms(s, false)};
}

static void compute_plan(struct controller *c, struct scaling_input *in, struct scaling_plan *plan)
{
    const struct map_stream *s = in->stream;
    const struct stream_events *x = stream_events(&c->rec.events, s);
    if (x != NULL) {
        in->demand = x->meter.demand;
        in->move = x->move;
    }
    scaling_plan(in, plan);
    bool changes = plan->n_steps > 0 || plan->wanted > in->n || in->move.boundaries != NULL;
    if (changes && quota_state_any(c->map->access)) { /* counting shards takes time */
        free(plan->move.boundaries);
        in->shards_max = get_shard_limit(c, s);
        scaling_plan(in, plan);
    }
    if (warm_up_must_wait(s, c->settings, controller_time(c)) &&
        plan->move.reason != SCALING_MAXIMUM) {
        plan->n_steps = 0; /* a paused stream has no other steps */
    }
}

bool scaling_look(struct controller *c, const struct map_stream *s, struct scaling_input *in,
                  struct scaling_plan *plan)
{
    if (!s->on_demand || s->n_open == 0) {
        return false;
    }
    collect_input(c, s, in);
    compute_plan(c, in, plan);
    free(plan->move.boundaries);
    plan->move = (struct scaling_move){0};
    return true;
}

/* ---- acting on the plan ---- */

static void measure_demand(struct controller *c, const struct scaling_input *in)
{
    struct scaling_meter *meter = &stream_events_get_or_create(&c->rec.events, in->stream)->meter;
    struct scaling_peak peak;
    scaling_meter_sample(meter, in, controller_now(c));
    if (scaling_meter_find_peak(meter, in, &peak)) {
        struct controller_entry e = {.kind = CONTROLLER_STREAM_LOAD, .peak = peak};
        memcpy(e.stream_id, in->stream->id, 16);
        reconciler_propose(c, &e);
    }
}

/* A provisioned stream needs only the average of each minute, for which fewer samples suffice. */
static bool is_sample_due(struct controller *c, const struct map_stream *s)
{
    const struct stream_events *x = s->on_demand ? NULL : stream_events(&c->rec.events, s);
    return x == NULL || (controller_now(c) - x->meter.minute_ms) * scale_of(c) >=
                            (uint64_t)x->meter.samples * PROVISIONED_SAMPLE_MS;
}

void scaling_reset_meter(struct controller *c, const struct map_stream *s)
{
    stream_events_get_or_create(&c->rec.events, s)->meter = (struct scaling_meter){0};
}

static void report_hot_keys(struct controller *c, const struct scaling_input *in)
{
    for (unsigned i = 0; i < in->n; i++) {
        const struct map_shard *s = in->shards[i].shard;
        if (!scaling_held_by_key(&in->shards[i])) {
            continue;
        }
        const struct replica_hot_key *k = &actual_group(c, s->group)->heat->keys[0];
        struct stream_event e = {.kind = STREAM_EVENT_HOT_KEY,
                                 .ms = controller_time(c),
                                 .shard = s->shard,
                                 .key = k->hash,
                                 .permille = k->permille};
        snprintf(e.key_name, sizeof e.key_name, "%s", k->name);
        stream_event_record(&c->rec.events, c->o.log, in->stream, &e);
    }
}

static uint32_t ceil_mib(uint64_t bytes)
{
    return (uint32_t)min_u64((bytes + (1 << 20) - 1) >> 20, UINT32_MAX);
}

static void report_capacity(struct controller *c, const struct map_stream *s, uint64_t capacity)
{
    struct stream_events *x = stream_events_get_or_create(&c->rec.events, s);
    if (x->capacity != 0 && ceil_mib(x->capacity) != ceil_mib(capacity)) {
        const struct stream_event e = {.kind = STREAM_EVENT_CAPACITY,
                                       .ms = controller_time(c),
                                       .from = ceil_mib(x->capacity),
                                       .to = ceil_mib(capacity)};
        stream_event_record(&c->rec.events, c->o.log, s, &e);
    }
    x->capacity = capacity;
}

static void warn_if_held_back(struct controller *c, const struct scaling_input *in,
                              const struct scaling_plan *plan)
{
    bool throttles = false;
    for (unsigned i = 0; i < in->n; i++) {
        const struct scaling_shard *x = &in->shards[i];
        throttles |= x->throttling && x->overload_permille != 0 && !scaling_held_by_key(x);
    }
    struct stream_events *x = stream_events_get_or_create(&c->rec.events, in->stream);
    uint64_t now = controller_now(c);
    if (throttles && plan->needed > plan->wanted && in->n >= plan->wanted &&
        now >= x->next_warning_ms) {
        x->next_warning_ms = now + STREAM_EVENT_REPEAT_MS;
        log_warn(c->o.log, "an on-demand stream is throttled, and cannot grow",
                 "stream=%s account=%s shards=%u remedy=\"%s\"", in->stream->name,
                 in->stream->account, in->n,
                 plan->wanted == in->max_shards
                     ? "raise its maximum with 'sluice stream update --max-shards'"
                     : "raise the quota with 'sluice quota set --shards'");
    }
}

static void warn_if_paused(struct controller *c, const struct scaling_input *in)
{
    struct stream_events *x = stream_events_get_or_create(&c->rec.events, in->stream);
    struct scaling_pause pause;
    if (controller_now(c) < x->next_pause_warning_ms ||
        !scaling_pause_describe(&pause, in->stream, c->settings, controller_time(c), in) ||
        pause.message.overloaded_shards == 0) {
        return;
    }
    char until[CALENDAR_TEXT_MAX];
    x->next_pause_warning_ms = controller_now(c) + STREAM_EVENT_REPEAT_MS;
    log_warn(c->o.log, "an on-demand stream is above its usual limits, and does not grow",
             "stream=%s account=%s shards=%u cause=\"%s\" until=%s "
             "remedy=\"in that account, %s\"",
             in->stream->name, in->stream->account, in->n, pause.message.cause,
             calendar_format_iso(until, (int64_t)(pause.message.until_ms / 1000)),
             pause.message.remedy);
}

static bool propose_scaling_step(struct controller *c, const struct map_stream *s,
                                 const struct scaling_step *step)
{
    static const char *const reasons[] = {"a shard is above its limit", "the stream needs capacity",
                                          "adjacent shards are idle",
                                          "the stream is above its maximum"};
    struct controller_entry e = {.kind = CONTROLLER_SCALE,
                                 .n_parents = step->plan.n_parents,
                                 .at = step->plan.at,
                                 .reason = step->reason};
    memcpy(e.stream_id, s->id, 16);
    memcpy(e.parents, step->plan.parents, sizeof e.parents);
    bool begun = reshard_place(c, s, &e) && reconciler_propose(c, &e);
    free(e.placement);
    if (begun) {
        stream_events_get_or_create(&c->rec.events, s)->decided[step->reason]++;
        log_info(c->o.log, e.n_parents == 1 ? "splitting a shard" : "merging two shards",
                 "stream=%s shard=%u reason=\"%s\"", s->name, e.parents[0], reasons[step->reason]);
    }
    return begun;
}

static void keep_move(struct controller *c, const struct map_stream *s, struct scaling_move move)
{
    struct stream_events *x = stream_events_get_or_create(&c->rec.events, s);
    free(x->move.boundaries);
    x->move = move;
}

static void scale_stream(struct controller *c, struct scaling_input *in)
{
    const struct map_stream *s = in->stream;
    struct scaling_plan plan;
    compute_plan(c, in, &plan);
    keep_move(c, s, plan.move);
    report_capacity(c, s, plan.capacity);
    report_hot_keys(c, in);
    warn_if_held_back(c, in, &plan);
    if (plan.n_steps + s->n_reshards == 0) {
        warn_if_paused(c, in);
    }
    unsigned begun = 0;
    while (begun < plan.n_steps && s->n_reshards + begun < RESHARDS_MAX &&
           propose_scaling_step(c, s, &plan.steps[begun])) {
        begun++;
    }
    if (plan.n_steps > 0) {
        reconciler_note(c,
                        "stream %.40s: %u of its shards will be split or merged to match its load",
                        s->name, plan.n_steps);
    }
}

void reconcile_scaling(struct controller *c, const struct map_stream *s)
{
    if (!c->rec.scaling_due || s->status == STREAM_DELETING || s->n_open == 0 ||
        c->map->level < FEATURE_LEVEL_SCALING || !is_sample_due(c, s)) {
        return;
    }
    struct scaling_input in;
    collect_input(c, s, &in);
    measure_demand(c, &in); /* also for provisioned streams, which may become on-demand later */
    if (s->on_demand && s->status == STREAM_ACTIVE) {
        scale_stream(c, &in);
    } else {
        keep_move(c, s, (struct scaling_move){0});
    }
    free((void *)(uintptr_t)in.shards);
}
