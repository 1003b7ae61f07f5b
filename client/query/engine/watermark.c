/* watermark.c: see watermark.h. */
#include "client/query/engine/watermark.h"

enum { SOURCES_MAX = 1 << 20 };
#define FAR INT64_C(1000000000000000000) /* sums of two times have room */

static int64_t bounded(int64_t us)
{
    return us == BLOCK_NEVER ? us : us > FAR ? FAR : us < -FAR ? -FAR : us;
}

void watermarks_init(struct watermarks *w, const struct watermark_rule *rules, size_t n_feeds)
{
    *w = (struct watermarks){.rules = rules, .n_feeds = n_feeds};
    w->of = xcalloc(n_feeds + 1, sizeof *w->of);
    w->covered = xcalloc(n_feeds + 1, sizeof *w->covered);
    w->quiet = xcalloc(n_feeds + 1, sizeof *w->quiet);
    w->free = xcalloc(n_feeds + 1, sizeof *w->free);
    for (size_t i = 0; i < n_feeds; i++) {
        w->of[i] = BLOCK_NEVER;
    }
}

void watermarks_deinit(struct watermarks *w)
{
    for (size_t i = 0; i < w->n; i++) {
        free(w->sources[i].marks);
    }
    free(w->sources);
    free(w->covered);
    free(w->quiet);
    free(w->free);
    free(w->of);
}

/* ---- sources ---- */

static void drop(struct watermarks *w, size_t i)
{
    free(w->sources[i].marks);
    memmove(&w->sources[i], &w->sources[i + 1], (w->n - i - 1) * sizeof *w->sources);
    w->n--;
    w->changed = true;
}

static bool overlap(const struct block_source *a, const struct block_source *b)
{
    return a->origin == b->origin && hash_compare(&a->first, &b->last) <= 0 &&
           hash_compare(&b->first, &a->last) <= 0;
}

/* A shard is read when those that it was made of are done, or gone with all their records, as the stream keeps them no
 * longer. Nobody tells the end of those. */
static void end_older(struct block_source *a, struct block_source *b)
{
    if (a->shard != b->shard && overlap(a, b)) {
        *(a->shard < b->shard ? &a->ended : &b->ended) = true;
    }
}

static struct watermark_source *add(struct watermarks *w, const struct block_source *s)
{
    size_t i = w->n;
    while (i > 0 && hash_compare(&w->sources[i - 1].is.first, &s->first) > 0) {
        i--;
    }
    if (w->n == w->cap) {
        w->cap = w->cap * 2 + 16;
        w->sources = xrealloc(w->sources, w->cap * sizeof *w->sources);
    }
    memmove(&w->sources[i + 1], &w->sources[i], (w->n - i) * sizeof *w->sources);
    w->n++;
    w->changed = true;
    w->sources[i] = (struct watermark_source){
        .is = *s, .marks = xcalloc(w->n_feeds + 1, sizeof *w->sources[i].marks)};
    for (size_t k = 0; k < w->n_feeds; k++) {
        w->sources[i].marks[k] = (struct watermark_mark){BLOCK_NEVER, BLOCK_NEVER, BLOCK_NEVER};
    }
    for (size_t k = 0; k < w->n; k++) {
        end_older(&w->sources[k].is, &w->sources[i].is);
    }
    return &w->sources[i];
}

struct watermark_source *watermarks_source(struct watermarks *w, const struct block_source *s)
{
    for (size_t i = w->n; i-- > 0;) { /* a stream that was deleted and made anew has other shards */
        if (w->sources[i].is.origin == s->origin &&
            memcmp(w->sources[i].is.stream, s->stream, sizeof s->stream) != 0) {
            drop(w, i);
        }
    }
    for (size_t i = 0; i < w->n; i++) {
        struct block_source *known = &w->sources[i].is;
        if (known->origin == s->origin && known->shard == s->shard) {
            known->at_end = s->at_end;
            w->changed |= s->ended && !known->ended;
            known->ended |= s->ended;
            return &w->sources[i];
        }
    }
    return add(w, s);
}

void watermarks_feed(struct watermark_source *s, size_t feed, int64_t clock, int64_t greatest)
{
    struct watermark_mark *m = &s->marks[feed];
    clock = bounded(clock);
    greatest = bounded(greatest);
    m->clock = clock > m->clock ? clock : m->clock;
    if (greatest != BLOCK_NEVER || m->busy == BLOCK_NEVER) {
        m->busy = m->clock;
    }
    m->greatest = greatest > m->greatest ? greatest : m->greatest;
}

/* Do the sources of an origin, from the shard `from` on, cover the range? They stand by their first keys. */
static bool covered(const struct watermarks *w, uint32_t origin, uint64_t from,
                    const struct hash128 *first, const struct hash128 *last)
{
    struct hash128 reached = {{0}}; /* the last key that is covered */
    bool any = false;
    for (size_t i = 0; i < w->n; i++) {
        const struct block_source *s = &w->sources[i].is;
        if (s->origin != origin || s->shard < from) {
            continue;
        }
        bool joins =
            any ? hash_compare(&s->first, &reached) <= 0 || hash_follows(&reached, &s->first)
                : hash_compare(&s->first, first) <= 0;
        if (!joins) {
            return false; /* of the later ones none begins earlier */
        }
        if (hash_compare(&s->last, any ? &reached : first) >= 0) {
            reached = s->last;
            any = true;
            if (hash_compare(&reached, last) >= 0) {
                return true;
            }
        }
    }
    return false;
}

/* A source without a row goes on where those stood that it replaces; else time would stand still. The slowest counts. */
static void take_over(const struct watermarks *w, struct watermark_source *s)
{
    for (size_t k = 0; k < w->n_feeds; k++) {
        int64_t least = INT64_MAX;
        for (size_t i = 0; i < w->n; i++) {
            const struct watermark_source *old = &w->sources[i];
            int64_t greatest = old->marks[k].greatest;
            if (old->replaced && old->is.shard < s->is.shard && overlap(&old->is, &s->is) &&
                greatest != BLOCK_NEVER && greatest < least) {
                least = greatest;
            }
        }
        if (least != INT64_MAX && s->marks[k].greatest == BLOCK_NEVER) {
            s->marks[k].greatest = least;
        }
    }
}

static void drop_replaced(struct watermarks *w)
{
    for (size_t i = 0; i < w->n; i++) {
        const struct block_source *s = &w->sources[i].is;
        w->sources[i].replaced =
            s->ended && covered(w, s->origin, (uint64_t)s->shard + 1, &s->first, &s->last);
    }
    for (size_t i = 0; i < w->n; i++) {
        if (!w->sources[i].replaced) {
            take_over(w, &w->sources[i]);
        }
    }
    for (size_t i = w->n; i-- > 0;) {
        if (w->sources[i].replaced) {
            drop(w, i);
        }
    }
}

/* ---- watermarks ---- */

static bool has_origin(const struct watermark_rule *r, uint32_t origin)
{
    bool has = false;
    for (size_t i = 0; i < r->n_origins; i++) {
        has |= r->origins[i] == origin;
    }
    return has;
}

/* Up to when the source's rows are there. *idle: it holds up nobody. */
static int64_t reached(const struct watermark_rule *r, const struct watermark_source *s,
                       const struct watermark_mark *m, bool *idle)
{
    *idle = false;
    if (!r->event_time) {
        return m->clock;
    }
    bool quiet = m->clock != BLOCK_NEVER && m->clock - m->busy >= WATERMARK_IDLE_US;
    if (s->is.origin == BLOCK_PARTITIONS) { /* they are never ahead of their clocks for long */
        return quiet || m->greatest == BLOCK_NEVER ? m->clock : m->greatest;
    }
    *idle = quiet && s->is.at_end;
    if (m->greatest == BLOCK_NEVER) {
        return BLOCK_NEVER;
    }
    return m->greatest + (*idle ? m->clock - m->busy : 0);
}

static int64_t settle(struct watermarks *w, const struct watermark_rule *r)
{
    size_t feed = (size_t)(r - w->rules);
    w->quiet[feed] = false;
    int64_t slowest = INT64_MAX, farthest = BLOCK_NEVER, passed = INT64_MAX;
    size_t busy = 0;
    if (!w->covered[feed]) {
        return BLOCK_NEVER;
    }
    for (size_t i = 0; i < w->n; i++) {
        if (!has_origin(r, w->sources[i].is.origin)) {
            continue;
        }
        bool idle;
        int64_t at = reached(r, &w->sources[i], &w->sources[i].marks[feed], &idle);
        if (idle) {
            farthest = at > farthest ? at : farthest;
            int64_t clock = w->sources[i].marks[feed].clock;
            passed = clock < passed ? clock : passed;
        } else {
            busy++;
            slowest = at < slowest ? at : slowest;
        }
    }
    w->quiet[feed] = busy == 0;
    w->free[feed] = passed - r->delay_us;
    int64_t at = busy > 0 ? slowest : farthest;
    at = passed < at ? passed : at;
    return at == BLOCK_NEVER ? at : at - (r->event_time ? r->delay_us : 0);
}

static bool has_all_keys(const struct watermarks *w, const struct watermark_rule *r)
{
    static const struct hash128 first = {{0}};
    struct hash128 last;
    bool all = true;
    memset(&last, 0xff, sizeof last);
    for (size_t i = 0; i < r->n_origins && all; i++) {
        all = covered(w, r->origins[i], 0, &first, &last);
    }
    return all;
}

bool watermarks_settle(struct watermarks *w)
{
    bool moved = false;
    if (w->changed) {
        drop_replaced(w);
        for (size_t i = 0; i < w->n_feeds; i++) {
            w->covered[i] = has_all_keys(w, &w->rules[i]);
        }
        w->changed = false;
    }
    for (size_t i = 0; i < w->n_feeds; i++) {
        int64_t at = settle(w, &w->rules[i]);
        moved |= at > w->of[i];
        w->of[i] = at > w->of[i] ? at : w->of[i];
    }
    return moved;
}

/* ---- saved ---- */

void watermarks_save(const struct watermarks *w, struct out_buffer *out)
{
    out_u32(out, (uint32_t)w->n);
    for (size_t i = 0; i < w->n; i++) {
        block_put_source(out, &w->sources[i].is);
        for (size_t k = 0; k < w->n_feeds; k++) {
            const struct watermark_mark *m = &w->sources[i].marks[k];
            out_i64(out, m->clock);
            out_i64(out, m->greatest);
            out_i64(out, m->busy);
        }
    }
    for (size_t k = 0; k < w->n_feeds; k++) {
        out_i64(out, w->of[k]);
    }
}

void watermarks_load(struct watermarks *w, struct cursor *c)
{
    uint32_t n = cursor_u32(c);
    c->bad |= n > SOURCES_MAX;
    for (uint32_t i = 0; i < n && !c->bad; i++) {
        struct block_source is;
        block_take_source(c, &is);
        struct watermark_source *s = add(w, &is);
        for (size_t k = 0; k < w->n_feeds; k++) {
            s->marks[k].clock = bounded(cursor_i64(c));
            s->marks[k].greatest = bounded(cursor_i64(c));
            s->marks[k].busy = bounded(cursor_i64(c));
        }
    }
    for (size_t k = 0; k < w->n_feeds; k++) {
        w->of[k] = bounded(cursor_i64(c));
    }
}
