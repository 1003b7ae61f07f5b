/* See flush_budget.h. */
#include "raft/flush_budget.h"

#include "proto/base.h"

enum { WINDOW_MS = 200, FLUSHES_PER_S = 800 };

/* A lane flushes at most once for each entry, and at most once in `pace_ms`. */
static uint64_t estimate_flushes_per_s(const struct flush_budget *b, unsigned pace_ms,
                                       uint64_t now_ms)
{
    uint64_t sum = 0;
    for (unsigned i = 0; i < FLUSH_BUDGET_LANES; i++) {
        const struct flush_demand *d = &b->demands[i];
        sum += now_ms < d->until_ms ? min_u64(d->entries_per_s, 1000 / pace_ms) : 0;
    }
    return sum;
}

static void end_window(struct flush_share *s, uint64_t now_ms)
{
    struct flush_demand *own = &s->node->demands[s->lane];
    own->entries_per_s = s->entries * 1000 / (now_ms - s->window_ms);
    own->until_ms = now_ms + 2 * (uint64_t)WINDOW_MS;
    s->window_ms = now_ms;
    s->entries = s->extra_ms = 0;
    while (flush_share_pace_ms(s) < FLUSH_PACE_MAX_MS &&
           estimate_flushes_per_s(s->node, flush_share_pace_ms(s), now_ms) > FLUSHES_PER_S) {
        s->extra_ms++;
    }
}

void flush_share_note_entry(struct flush_share *s, uint64_t now_ms)
{
    if (now_ms - s->window_ms >= WINDOW_MS) {
        end_window(s, now_ms);
    }
    s->entries++;
}
