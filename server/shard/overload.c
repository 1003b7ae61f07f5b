/* overload.c: see overload.h. */
#include "server/shard/overload.h"

#include <math.h>

enum {
    EXCESS_MAX_S = 300, /* so that an overload is forgotten as fast as saved capacity returns */
    /* Large batches meet by chance, so the excess must be that of this many, up to half of the
     * maximum. */
    CHANCE_BATCHES = 20,
    RECENT_MS = 5000 /* an overload is reported for this long after its last peak */
};

void overload_add(struct overload *o, double load_s, uint64_t now_ms)
{
    double excess_s = o->excess_s - (double)(now_ms - o->added_ms) / 1000;
    if (excess_s <= 0) {
        *o = (struct overload){.began_ms = now_ms};
        excess_s = 0;
    }
    o->added_ms = now_ms;
    o->excess_s = excess_s + load_s < EXCESS_MAX_S ? excess_s + load_s : EXCESS_MAX_S;
    o->largest_s = load_s > o->largest_s ? load_s : o->largest_s;
    o->later_s += now_ms > o->began_ms + 1000 ? load_s : 0;
    if (o->excess_s >= o->peak_s) {
        o->peak_s = o->excess_s;
        o->peak_ms = now_ms;
    }
}

void overload_refuse(struct overload *o, double load_s)
{
    o->later_s = fmax(o->later_s - load_s, 0);
}

double overload_measure(const struct overload *o, uint64_t now_ms, double *excess_s)
{
    double chance_s = fmin(CHANCE_BATCHES * o->largest_s, EXCESS_MAX_S / 2.0);
    if (o->peak_ms < o->began_ms + OVERLOAD_LASTING_S * 1000ull ||
        now_ms >= o->peak_ms + RECENT_MS || o->peak_s < fmax(OVERLOAD_LASTING_S, chance_s)) {
        *excess_s = 0;
        return 0;
    }
    *excess_s = o->excess_s;
    return fmax(o->later_s / ((double)(o->added_ms - o->began_ms) / 1000 - 1), 1);
}
