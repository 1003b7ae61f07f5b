/* watermark.h: up to when all rows have arrived.
 *
 * A partition gets rows from many sources, each in its own pace. The *watermark* of a feed is the time before which no
 * row is expected any more. It never goes back.
 *
 *   arrival time   each source tells its clock; the slowest one counts
 *   event time     the greatest time that a source had, less the delay that is granted; again the slowest counts.
 *                  A source that was read to its end and had no row for WATERMARK_IDLE_US is *idle*: it holds up nobody.
 *                  If all are, the one that is farthest counts, and time goes on there as it passes
 *                  But no watermark is later than up to when an idle one was read: more may have come since
 *
 * There is no watermark before the sources that are known cover all hash keys of each stream. A source that has ended, as its
 * shard was split or merged, counts until later ones cover its keys. One of those has ended it, too: it may have expired before
 * anybody read its end. Pure; depends on nothing but the calls. */
#ifndef SLUICE_QUERY_WATERMARK_H
#define SLUICE_QUERY_WATERMARK_H

#include "client/query/engine/block.h"

#define WATERMARK_IDLE_US INT64_C(5000000)

/* How a feed has its watermark. */
struct watermark_rule {
    bool event_time;
    int64_t delay_us;
    const uint32_t *origins; /* whose sources it has rows of */
    size_t n_origins;
};
struct watermark_mark {
    int64_t clock, greatest;
    int64_t busy; /* the clock when it had its last row; of one that had none, its first clock */
};
struct watermark_source {
    struct block_source is;
    struct watermark_mark *marks; /* of each feed */
    bool replaced;                /* watermark.c's */
};
struct watermarks {
    const struct watermark_rule *rules; /* of each feed; the caller's */
    size_t n_feeds;
    struct watermark_source *sources; /* by their first hash keys */
    size_t n, cap;
    bool changed;  /* sources came, ended or went */
    bool *covered; /* of each feed: do its sources have all hash keys? */
    bool *quiet;   /* of each feed: all its sources are idle. It may have no watermark, */
    int64_t *free; /* but no row is expected before this time either */
    int64_t *of;   /* the watermark of each feed; BLOCK_NEVER: there is none yet */
};

void watermarks_init(struct watermarks *w, const struct watermark_rule *rules, size_t n_feeds);
void watermarks_deinit(struct watermarks *w);
/* A block came. Then watermarks_feed() for each feed in it, then watermarks_settle(), which returns whether a watermark has
 * moved. The source is valid until the next watermarks_source(). */
struct watermark_source *watermarks_source(struct watermarks *w, const struct block_source *s);
void watermarks_feed(struct watermark_source *s, size_t feed, int64_t clock, int64_t greatest);
bool watermarks_settle(struct watermarks *w);

void watermarks_save(const struct watermarks *w, struct out_buffer *out);
/* Into one that was just initialised. c->bad: damaged. */
void watermarks_load(struct watermarks *w, struct cursor *c);

#endif
