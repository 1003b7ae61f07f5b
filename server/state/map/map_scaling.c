/* map_scaling.c: see map_scaling.h. */
#include "server/state/map/map_scaling.h"

#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "proto/retention.h"
#include "server/settings.h"
#include "server/state/controller_entry.h"

enum { HAS_LIMITS = 128, HAS_READERS = 64 };
enum { KAFKA_REFRESH_MS = 300000 }; /* the default of metadata.max.age.ms */

static bool has_limits(const struct scaling_limits *l)
{
    return l->max_shards != 0 || l->period_ms != 0 || l->merges_paused_until_ms != 0;
}

static bool has_readers(const struct scaling_limits *l)
{
    return l->read_until_ms != 0 || l->ignores_readers;
}

struct map_scaling *map_scaling_ref(struct map_scaling *s)
{
    if (s != NULL) {
        atomic_fetch_add_explicit(&s->references, 1, memory_order_relaxed);
    }
    return s;
}

void map_scaling_unref(struct map_scaling *s)
{
    if (s != NULL && atomic_fetch_sub_explicit(&s->references, 1, memory_order_acq_rel) == 1) {
        free(s);
    }
}

/* Replaces *s, which others may be reading, by a private copy and returns it. */
static struct map_scaling *copy_for_write(struct map_scaling **s)
{
    struct map_scaling *new = xcalloc(1, sizeof *new);
    if (*s != NULL) {
        new->split_ms = (*s)->split_ms;
        new->limits = (*s)->limits;
        new->n_peaks = (*s)->n_peaks;
        new->n_decisions = (*s)->n_decisions;
        memcpy(new->peaks, (*s)->peaks, sizeof new->peaks);
        memcpy(new->decisions, (*s)->decisions, sizeof new->decisions);
        map_scaling_unref(*s);
    }
    atomic_init(&new->references, 1);
    *s = new;
    return new;
}

void map_scaling_peak(struct map_scaling **s, const struct scaling_peak *p)
{
    struct map_scaling *m = copy_for_write(s);
    unsigned at = m->n_peaks;
    while (at > 0 && m->peaks[at - 1].day > p->day) {
        at--;
    }
    if (at > 0 && m->peaks[at - 1].day == p->day) {
        struct scaling_peak *known = &m->peaks[at - 1];
        known->kib_per_s = p->kib_per_s > known->kib_per_s ? p->kib_per_s : known->kib_per_s;
        known->records_per_s =
            p->records_per_s > known->records_per_s ? p->records_per_s : known->records_per_s;
        return;
    }
    if (m->n_peaks == SCALING_DAYS) {
        if (at == 0) {
            return;
        }
        memmove(m->peaks, m->peaks + 1, (SCALING_DAYS - 1) * sizeof m->peaks[0]);
        m->n_peaks--;
        at--;
    }
    memmove(m->peaks + at + 1, m->peaks + at, (m->n_peaks - at) * sizeof m->peaks[0]);
    m->peaks[at] = *p;
    m->n_peaks++;
}

void map_scaling_began(struct map_scaling **s, uint64_t ms)
{
    copy_for_write(s)->split_ms = ms;
}

void map_scaling_decided(struct map_scaling **s, const struct scaling_decision *d)
{
    struct map_scaling *m = copy_for_write(s);
    if (m->n_decisions == SCALING_DECISIONS) {
        memmove(m->decisions, m->decisions + 1, (SCALING_DECISIONS - 1) * sizeof m->decisions[0]);
        m->n_decisions--;
    }
    m->decisions[m->n_decisions++] = *d;
    m->split_ms = d->n_parents == 1 ? d->ms : m->split_ms;
}

void map_scaling_measure_period(struct map_scaling **s, const struct scaling_decision *d)
{
    const struct map_scaling *m = *s;
    if (m != NULL && m->n_decisions > 0 && d->reason == SCALING_HOT_SHARD &&
        m->decisions[m->n_decisions - 1].reason == SCALING_COLD) {
        uint32_t period_ms = (uint32_t)min_u64(d->ms - m->split_ms, UINT32_MAX);
        copy_for_write(s)->limits.period_ms = period_ms;
    }
}

void map_scaling_reset_peak(struct map_scaling **s)
{
    struct map_scaling *m = copy_for_write(s);
    m->n_peaks = 0;
    m->limits.period_ms = 0;
}

void map_scaling_set_max(struct map_scaling **s, uint32_t max_shards)
{
    copy_for_write(s)->limits.max_shards = max_shards;
}

void map_scaling_pause_merges(struct map_scaling **s, uint64_t until_ms)
{
    copy_for_write(s)->limits.merges_paused_until_ms = until_ms;
}

void map_scaling_record_readers(struct map_scaling **s, uint64_t until_ms)
{
    copy_for_write(s)->limits.read_until_ms = until_ms;
}

void map_scaling_ignore_readers(struct map_scaling **s, bool ignores)
{
    copy_for_write(s)->limits.ignores_readers = ignores;
}

uint64_t map_scaling_keyed_pause_end_ms(const struct map_stream *s, const struct settings *set)
{
    uint64_t until_ms = s->scaling_paused_until_ms, retention_ms = map_stream_retention_ms(s);
    if (until_ms == 0 || map_scaling_limits(s->scaling).ignores_readers) {
        return until_ms;
    }
    return retention_ms < RETENTION_FOREVER_MS
               ? until_ms + retention_ms / max_u64(set->time_scale, 1)
               : SCALING_PAUSE_FOREVER_MS;
}

uint64_t map_scaling_pause_end_ms(const struct map_stream *s, const struct settings *set)
{
    if (s->settings.cleanup != CLEANUP_DELETE) {
        return SCALING_PAUSE_FOREVER_MS;
    }
    return max_u64(map_scaling_keyed_pause_end_ms(s, set),
                   map_scaling_read_pause_end_ms(s->scaling));
}

uint64_t map_scaling_raised_until_ms(const struct map_stream *s, const struct settings *set)
{
    const struct map_scaling *m = s->scaling;
    uint64_t refreshed_ms =
        set->saved_capacity_s != 0 && m != NULL && m->n_decisions > 0
            ? min_u64(m->split_ms + KAFKA_REFRESH_MS, m->limits.merges_paused_until_ms)
            : 0;
    return s->on_demand ? max_u64(map_scaling_pause_end_ms(s, set), refreshed_ms) : 0;
}

uint32_t map_scaling_limit_percent(const struct map_stream *s, const struct settings *set,
                                   uint32_t quota_shards, uint64_t now_ms)
{
    if (now_ms >= map_scaling_raised_until_ms(s, set) || s->n_open == 0) {
        return 100;
    }
    uint32_t max = map_scaling_limits(s->scaling).max_shards;
    uint64_t shards = min_u64(max != 0 ? max : STREAM_SHARDS_MAX, quota_shards);
    return (uint32_t)max_u64(100, 100 * shards / s->n_open);
}

void map_scaling_encode(const struct map_scaling *s, struct out_buffer *out)
{
    out_u64(out, s->split_ms);
    out_u8(out, (uint8_t)s->n_peaks);
    for (unsigned i = 0; i < s->n_peaks; i++) {
        out_u32(out, s->peaks[i].day);
        out_u32(out, s->peaks[i].kib_per_s);
        out_u32(out, s->peaks[i].records_per_s);
    }
    out_u8(out, (uint8_t)(s->n_decisions + (has_limits(&s->limits) ? HAS_LIMITS : 0) +
                          (has_readers(&s->limits) ? HAS_READERS : 0)));
    for (unsigned i = 0; i < s->n_decisions; i++) {
        out_u64(out, s->decisions[i].ms);
        out_u8(out, (uint8_t)s->decisions[i].reason);
        out_u8(out, s->decisions[i].n_parents);
        out_u32(out, s->decisions[i].shard);
    }
    if (has_limits(&s->limits)) {
        out_u32(out, s->limits.max_shards);
        out_u32(out, s->limits.period_ms);
        out_u64(out, s->limits.merges_paused_until_ms);
    }
    if (has_readers(&s->limits)) {
        out_u64(out, s->limits.read_until_ms);
        out_u8(out, s->limits.ignores_readers);
    }
}

struct map_scaling *map_scaling_decode(struct cursor *c)
{
    struct map_scaling *s = NULL;
    copy_for_write(&s);
    s->split_ms = cursor_u64(c);
    unsigned n = cursor_u8(c);
    c->bad |= n > SCALING_DAYS;
    for (unsigned i = 0; i < n && !c->bad; i++) {
        struct scaling_peak *p = &s->peaks[s->n_peaks++];
        p->day = cursor_u32(c);
        p->kib_per_s = cursor_u32(c);
        p->records_per_s = cursor_u32(c);
        c->bad |= i > 0 && p->day <= s->peaks[i - 1].day;
    }
    n = cursor_u8(c);
    bool with_limits = (n & HAS_LIMITS) != 0, with_readers = (n & HAS_READERS) != 0;
    n %= HAS_READERS;
    c->bad |= n > SCALING_DECISIONS;
    for (unsigned i = 0; i < n && !c->bad; i++) {
        struct scaling_decision *d = &s->decisions[s->n_decisions++];
        d->ms = cursor_u64(c);
        uint8_t reason = cursor_u8(c);
        d->n_parents = cursor_u8(c);
        d->shard = cursor_u32(c);
        c->bad |= reason > SCALING_REASON_LAST || d->n_parents == 0 || d->n_parents > 2;
        d->reason = reason;
    }
    if (with_limits) {
        s->limits.max_shards = cursor_u32(c);
        s->limits.period_ms = cursor_u32(c);
        s->limits.merges_paused_until_ms = cursor_u64(c);
        c->bad |= !has_limits(&s->limits);
    }
    if (with_readers) {
        s->limits.read_until_ms = cursor_u64(c);
        s->limits.ignores_readers = cursor_bool(c);
        c->bad |= !has_readers(&s->limits);
    }
    return s;
}
