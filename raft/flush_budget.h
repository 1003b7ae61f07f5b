/* flush_budget.h: what the lanes of a node share, so that small puts cause about as many flushes on
 * many lanes as on a few. See server/lane/README.md, "Puts that may wait". */
#ifndef SLUICE_FLUSH_BUDGET_H
#define SLUICE_FLUSH_BUDGET_H

#include <stdatomic.h>
#include <stdint.h>

enum { FLUSH_BUDGET_LANES = 64, FLUSH_PACE_MIN_MS = 2, FLUSH_PACE_MAX_MS = 10 };

/* One for each node, and initially zero. Any lane may use it. */
struct flush_budget {
    _Atomic uint64_t in_flight; /* proposals of all lanes */
    _Atomic uint64_t overlaps;  /* those so far that were made while another was in flight */
    struct flush_demand {
        _Atomic uint64_t until_ms; /* the rate is out of date from then on */
        _Atomic uint64_t entries_per_s;
    } demands[FLUSH_BUDGET_LANES];
};

/* One for each lane. Its owner sets the first two fields, and zeroes the others. */
struct flush_share {
    struct flush_budget *node;
    unsigned lane;
    uint64_t window_ms; /* when the current window began */
    uint64_t entries;   /* appended since then */
    unsigned extra_ms;  /* of the pace, beyond FLUSH_PACE_MIN_MS */
};

/* Counts an entry that the lane appends to its journal, as a leader or as a follower. */
void flush_share_note_entry(struct flush_share *s, uint64_t now_ms);

/* Returns how old the lane's previous flush must be before a paced entry causes another. */
static inline unsigned flush_share_pace_ms(const struct flush_share *s)
{
    return FLUSH_PACE_MIN_MS + s->extra_ms;
}

#endif
