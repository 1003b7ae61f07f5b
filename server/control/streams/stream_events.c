/* stream_events.c: see stream_events.h. */
#include "server/control/streams/stream_events.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

/* Returns the table key of a stream: part of its random id, never 0. */
static uint64_t slot_of(const uint8_t id[16])
{
    return get_u64(id) | 1;
}

struct stream_events *stream_events(const struct id_table *all, const struct map_stream *s)
{
    return id_table_get(all, slot_of(s->id));
}

struct stream_events *stream_events_get_or_create(struct id_table *all, const struct map_stream *s)
{
    struct stream_events *x = stream_events(all, s);
    if (x == NULL) {
        x = xcalloc(1, sizeof *x);
        id_table_put(all, slot_of(s->id), x);
    }
    return x;
}

static void log_event(const struct log *log, const struct map_stream *s,
                      const struct stream_event *e)
{
    static const char *const reasons[] = {
        [PLANNER_LEADER_LOAD] = "load", [PLANNER_LEADER_COUNT] = "number",
        [PLANNER_ZONES] = "zones",      [PLANNER_COUNT] = "number",
        [PLANNER_FILL] = "fill",        [PLANNER_LOAD] = "load",
        [PLANNER_REPAIR] = "repair",    [PLANNER_DRAIN] = "drain",
        [PLANNER_MISSING] = "missing",  [PLANNER_FOLLOW] = "partition"};
    char hash[40];
    switch (e->kind) {
    case STREAM_EVENT_CAPACITY:
        log_info(log, e->to > e->from ? "stream capacity increased" : "stream capacity decreased",
                 "stream=%s from_mibps=%u to_mibps=%u", s->name, e->from, e->to);
        break;
    case STREAM_EVENT_HOT_KEY: /* without the key itself, because the log is not encrypted */
        hash_to_decimal(&e->key, hash);
        log_warn(log,
                 "not splitting a hot shard: a single partition key accounts for most of its load. "
                 "Find it with 'sluice shard heat', and spread its records over several keys",
                 "stream=%s shard=%u hash_key=%s percent=%u", s->name, e->shard, hash,
                 e->permille / 10);
        break;
    case STREAM_EVENT_REPLICA:
        log_info(log, "moving a replica to another node",
                 "stream=%s shard=%u from=%u to=%u reason=%s", s->name, e->shard, e->from, e->to,
                 reasons[e->reason]);
        break;
    case STREAM_EVENT_LEADERSHIP:
        log_info(log, "moving leadership to a less loaded node",
                 "stream=%s shard=%u from=%u to=%u reason=%s", s->name, e->shard, e->from, e->to,
                 reasons[e->reason]);
        break;
    }
}

/* Returns true for a hot-key event that is a repeat or over the rate limit. A key stays hot until
 * its producers are changed, so it would otherwise be logged constantly. */
static bool is_suppressed(struct stream_events *x, const struct stream_event *e)
{
    if (e->kind != STREAM_EVENT_HOT_KEY) {
        return false;
    }
    for (unsigned i = 0; i < x->n; i++) {
        const struct stream_event *o = &x->last[i];
        if (o->kind == e->kind && o->shard == e->shard && hash_compare(&o->key, &e->key) == 0 &&
            e->ms < o->ms + STREAM_EVENT_REPEAT_MS) {
            return true;
        }
    }
    return !log_limit_ok(&x->hot_keys, e->ms, STREAM_EVENTS_KEPT, STREAM_EVENT_REPEAT_MS);
}

void stream_event_record(struct id_table *all, const struct log *log, const struct map_stream *s,
                         const struct stream_event *event)
{
    struct stream_events *x = stream_events_get_or_create(all, s);
    if (is_suppressed(x, event)) {
        return;
    }
    x->last = x->last != NULL ? x->last : xcalloc(STREAM_EVENTS_KEPT, sizeof *x->last);
    if (x->n == STREAM_EVENTS_KEPT) {
        x->n--;
        memmove(x->last, x->last + 1, x->n * sizeof *x->last);
    }
    x->last[x->n++] = *event;
    log_event(log, s, event);
}

static void free_events(struct stream_events *x)
{
    if (x != NULL) {
        free(x->move.boundaries);
        free(x->last);
        free(x);
    }
}

void stream_events_forget_stream(struct id_table *all, const struct map_stream *s)
{
    free_events(id_table_take(all, slot_of(s->id)));
}

void stream_events_forget(struct id_table *all)
{
    for (size_t i = 0; i < all->cap; i++) {
        free_events(all->slots[i].value);
    }
    id_table_deinit(all);
}
