/* controller_load.c: serves STREAM_LOAD and the per-stream metrics: the write load of a stream's
 * shards, its capacity, and recent and upcoming scaling decisions. Runs on the controller's leader,
 * which receives the load reports. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/unpack.h"
#include "server/control/controller_status.h"
#include "server/control/streams/scaling_pause.h"
#include "server/control/streams/stream_events.h"
#include "server/control/streams/streams_impl.h"
#include "server/state/accounts/stream_quota.h"

/* A StreamLoadReply together with the storage that it points to. */
struct stream_load_reply {
    Sluice__StreamLoadReply reply;
    struct shard_load {
        Sluice__ShardLoad load;
        Sluice__ShardHeat heat;
        Sluice__HotKey keys[REPLICA_HOT_KEYS], *list[REPLICA_HOT_KEYS];
    } * shards;
    Sluice__ShardLoad **shard_list;
    Sluice__LoadPeak peaks[SCALING_DAYS], *peak_list[SCALING_DAYS];
    struct decision_message {
        Sluice__ScalingDecision message;
        uint32_t shards[PARENTS_MAX];
    } decisions[SCALING_DECISIONS], next[SCALING_STEPS_MAX];
    Sluice__ScalingDecision *decision_list[SCALING_DECISIONS], *next_list[SCALING_STEPS_MAX];
    Sluice__StreamEvent events[STREAM_EVENTS_KEPT], *event_list[STREAM_EVENTS_KEPT];
    Sluice__HotKey event_keys[STREAM_EVENTS_KEPT];
    struct scaling_pause pause;
};

static void add_shards(struct controller *c, const struct map_stream *s,
                       struct stream_load_reply *x)
{
    x->shards = xcalloc(s->n_open + 1, sizeof *x->shards);
    x->shard_list = xcalloc(s->n_open + 1, sizeof(Sluice__ShardLoad *));
    x->reply.shards = x->shard_list;
    for (unsigned i = 0; i < s->n_open; i++) {
        const struct map_shard *shard = s->open[i];
        const struct actual_group *a = actual_group(c, shard->group);
        struct shard_load *to = &x->shards[i];
        sluice__shard_load__init(&to->load);
        to->load.shard = shard->shard;
        to->load.hash_first =
            (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)(uintptr_t)shard->first.b};
        to->load.hash_last =
            (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)(uintptr_t)shard->last.b};
        to->load.known = group_led(c, a);
        if (to->load.known && a->heat != NULL) {
            heat_fill_reply(a->heat, &to->heat, to->keys, to->list);
            to->load.heat = &to->heat;
        }
        x->shard_list[x->reply.n_shards++] = &to->load;
    }
}

static Sluice__ScalingDecision *fill_decision(struct decision_message *to,
                                              enum scaling_reason reason, uint64_t ms,
                                              const uint32_t *shards, unsigned n, bool merge)
{
    sluice__scaling_decision__init(&to->message);
    to->message.ms = ms;
    to->message.reason = (Sluice__ScalingDecision__Reason)reason;
    to->message.merge = merge;
    memcpy(to->shards, shards, n * sizeof to->shards[0]);
    to->message.shards = to->shards;
    to->message.n_shards = n;
    return &to->message;
}

static void add_history(const struct map_scaling *m, struct stream_load_reply *x)
{
    for (unsigned i = 0; i < m->n_peaks; i++) {
        sluice__load_peak__init(&x->peaks[i]);
        x->peaks[i].day = m->peaks[i].day;
        x->peaks[i].kib_per_s = m->peaks[i].kib_per_s;
        x->peaks[i].records_per_s = m->peaks[i].records_per_s;
        x->peak_list[x->reply.n_peaks++] = &x->peaks[i];
    }
    for (unsigned i = 0; i < m->n_decisions; i++) {
        const struct scaling_decision *d = &m->decisions[i];
        x->decision_list[x->reply.n_decisions++] =
            fill_decision(&x->decisions[i], d->reason, d->ms, &d->shard, 1, d->n_parents == 2);
    }
}

static uint32_t find_limit_percent(const struct controller *c, const struct map_stream *s,
                                   uint64_t now_ms)
{
    uint32_t quota_shards = shard_quota_raised_share(c->map, s, c->settings, now_ms);
    return map_scaling_limit_percent(s, c->settings, quota_shards, now_ms);
}

static void add_plan(const struct controller *c, const struct scaling_input *in,
                     const struct scaling_plan *plan, struct stream_load_reply *x)
{
    x->reply.capacity_mibps = (uint32_t)min_u64((plan->capacity + (1 << 20) - 1) >> 20, UINT32_MAX);
    x->reply.shard_bytes_per_s = in->limits.bytes_per_s;
    x->reply.shard_records_per_s = in->limits.records_per_s;
    x->reply.wanted_shards = plan->wanted;
    x->reply.warm_mibps = in->warm_mibps;
    x->reply.today = in->today;
    x->reply.time_scale = in->scale;
    x->reply.needed_shards = plan->needed;
    if (!in->stream->settings.limits_off) {
        x->reply.saved_capacity_s = in->saved_s;
        x->reply.limit_percent = find_limit_percent(c, in->stream, x->reply.now_ms);
    }
    x->reply.split_middle = scaling_at_middle(c);
    for (unsigned i = 0; i < plan->n_steps; i++) {
        const struct scaling_step *step = &plan->steps[i];
        x->next_list[x->reply.n_next++] =
            fill_decision(&x->next[i], step->reason, 0, step->plan.parents, step->plan.n_parents,
                          step->plan.n_parents == 2);
    }
}

static void add_events(const struct stream_events *from, struct stream_load_reply *x)
{
    for (unsigned i = 0; from != NULL && i < from->n; i++) {
        const struct stream_event *e = &from->last[i];
        Sluice__StreamEvent *to = &x->events[i];
        sluice__stream_event__init(to);
        to->ms = e->ms;
        to->kind = (Sluice__StreamEvent__Kind)e->kind;
        to->shard = e->shard;
        to->from = e->from;
        to->to = e->to;
        if (e->kind == STREAM_EVENT_HOT_KEY) {
            sluice__hot_key__init(&x->event_keys[i]);
            x->event_keys[i].hash =
                (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)(uintptr_t)e->key.b};
            x->event_keys[i].name = (char *)(uintptr_t)e->key_name;
            x->event_keys[i].permille = e->permille;
            to->key = &x->event_keys[i];
        }
        x->event_list[x->reply.n_events++] = to;
    }
}

static void reply_with_load(struct call *call, const struct map_stream *s)
{
    struct stream_load_reply *x = xcalloc(1, sizeof *x);
    sluice__stream_load_reply__init(&x->reply);
    x->reply.peaks = x->peak_list;
    x->reply.decisions = x->decision_list;
    x->reply.next = x->next_list;
    x->reply.events = x->event_list;
    x->reply.on_demand = s->on_demand;
    x->reply.now_ms = controller_time(call->c);
    const struct scaling_limits scaling = map_scaling_limits(s->scaling);
    x->reply.max_shards = scaling.max_shards;
    if (s->on_demand && scaling.merges_paused_until_ms > x->reply.now_ms) {
        x->reply.merges_paused_until_ms = scaling.merges_paused_until_ms;
    }
    if (!s->settings.limits_off) {
        const struct write_limits limits = settings_write_limits(call->c->settings);
        x->reply.shard_bytes_per_s = limits.bytes_per_s;
        x->reply.shard_records_per_s = limits.records_per_s;
    }
    add_shards(call->c, s, x);
    add_events(stream_events(&call->c->rec.events, s), x);
    if (s->on_demand && s->scaling != NULL) {
        add_history(s->scaling, x);
    }
    struct scaling_input in;
    struct scaling_plan plan;
    if (scaling_look(call->c, s, &in, &plan)) {
        add_plan(call->c, &in, &plan, x);
        if (scaling_pause_describe(&x->pause, s, call->c->settings, x->reply.now_ms, &in)) {
            x->reply.pause = &x->pause.message;
            x->reply.paused_until_ms = x->pause.message.until_ms;
        }
        free((void *)(uintptr_t)in.shards);
    }
    call_answer(call, FRAME_STREAM_LOAD_REPLY, &x->reply);
    free(x->shards);
    free(x->shard_list);
    free(x);
}

void call_load(struct call *call)
{
    struct controller *c = call->c;
    Sluice__StreamLoad *m = sluice__stream_load__unpack(unpack_memory(), call->len, call->message);
    const struct map_stream *s =
        m != NULL && controller_ready(c) ? cluster_map_stream(c->map, m->account, m->name) : NULL;
    if (m == NULL) {
        call_error(call, SLUICE_E_PROTOCOL, NULL);
    } else if (!controller_ready(c)) {
        call_error(call, SLUICE_E_NO_CONTROLLER, NULL);
    } else if (s == NULL) {
        call_error(call, SLUICE_E_NOT_FOUND, NULL);
    } else {
        reply_with_load(call, s);
    }
    if (m != NULL) {
        sluice__stream_load__free_unpacked(m, NULL);
    }
}

/* ---- metrics ---- */

static void collect_stream_stats(const struct controller *c, const struct map_stream *s,
                                 struct stream_stats *out)
{
    uint64_t now_ms = env_wall_ms(c->o.env);
    uint32_t percent = find_limit_percent(c, s, now_ms);
    bool is_paused = s->on_demand && now_ms < map_scaling_pause_end_ms(s, c->settings);
    out->on_demand = s->on_demand;
    out->open = s->n_open;
    out->max_shards = map_scaling_limits(s->scaling).max_shards;
    out->closed = s->n_shards - s->n_open;
    snprintf(out->name, sizeof out->name, "%s", s->name);
    snprintf(out->account, sizeof out->account, "%s", s->account);
    for (unsigned i = 0; i < s->n_open; i++) {
        if (i + PREFETCH_SHARDS < s->n_open) {
            controller_prefetch_shard(c, s->open[i + PREFETCH_SHARDS]);
        }
        struct scaling_shard is;
        scaling_look_at(c, s->open[i], &is);
        out->overloaded += is.overload_permille >= 10ull * percent;
        out->held_back += is_paused && scaling_pause_holds_back(&is);
        out->hot_keys += scaling_held_by_key(&is);
        out->bytes_per_s += is.accepted_bytes_per_s;
        const struct actual_group *a = actual_group(c, s->open[i]->group);
        if (group_led(c, a) && a->heat != NULL) {
            const struct replica_heat *h = a->heat;
            out->records_per_s +=
                h->records_per_s - min_u64(h->records_per_s, h->refused_records_per_s);
            out->throttled_per_s += h->refused_records_per_s;
        }
    }
    const struct stream_events *events = stream_events(&c->rec.events, s);
    if (events != NULL) {
        out->capacity = events->capacity;
        memcpy(out->decided, events->decided, sizeof out->decided);
    }
}

struct stream_stats *controller_stream_stats(const struct controller *c, size_t *n)
{
    *n = 0;
    if (!c->leading || c->map == NULL) {
        return NULL;
    }
    size_t max = min_u64(c->map->n_streams, c->settings->stream_metrics);
    struct stream_stats *all = xcalloc(max + 1, sizeof *all);
    for (; *n < max; (*n)++) {
        collect_stream_stats(c, cluster_map_at(c->map, *n), &all[*n]);
    }
    return all;
}
