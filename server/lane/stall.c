/* stall.c: see stall.h. */
#include "server/lane/stall.h"

#include <stdio.h>

struct stall stall_get(const struct stall_board *board)
{
    uint64_t word = atomic_load(&board->verdict);
    return (struct stall){.ms = (uint32_t)word,
                          .cause = (uint8_t)(word >> 32),
                          .lane = (uint8_t)(word >> 40),
                          .withdrawn = word >> 48 != 0};
}

void stall_set(struct stall_board *board, struct stall s)
{
    atomic_store(&board->verdict, s.ms | (uint64_t)s.cause << 32 | (uint64_t)s.lane << 40 |
                                      (uint64_t)s.withdrawn << 48);
}

char *stall_describe(struct stall s, char reason[STALL_REASON_MAX])
{
    unsigned seconds = s.ms / 1000;
    if (s.cause == STALL_NONE) {
        reason[0] = '\0';
    } else if (s.ms == 0) {
        snprintf(reason, STALL_REASON_MAX, "progress has resumed only a moment ago");
    } else if (s.cause == STALL_LOOP) {
        snprintf(reason, STALL_REASON_MAX, "lane %u has been blocked for %u s", s.lane, seconds);
    } else if (s.cause == STALL_MAP) {
        snprintf(reason, STALL_REASON_MAX,
                 "its copy of the cluster map is outdated and has not advanced for %u s", seconds);
    } else {
        snprintf(reason, STALL_REASON_MAX, "its disk has not completed a %s of lane %u for %u s",
                 s.cause == STALL_READ ? "read" : "write", s.lane, seconds);
    }
    return reason;
}
