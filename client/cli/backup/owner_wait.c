/* owner_wait.c: see owner_wait.h. */
#include "client/cli/backup/owner_wait.h"

#include <inttypes.h>

enum { REQUESTS = 10, SLEEP_MIN_MS = 200, SLEEP_MAX_MS = 10000 };

static void announce(const Sluice__OwnerWatch *watch)
{
    char time[32];
    fprintf(stderr, "waiting %" PRIu64 " s to be sure that the store's owner has stopped",
            watch->wait_ms / 1000 + 1);
    if (watch->last_seen_ms != 0) {
        cli_time_text(watch->last_seen_ms, time);
        fprintf(stderr, " (its last backup: %s)", time);
    }
    fputs("; --force skips this\n", stderr);
}

bool owner_wait_continue(struct cli *c, struct owner_wait *w, const Sluice__OwnerWatch *watch,
                         char **mark)
{
    if (watch == NULL) {
        return false;
    }
    if (w->interval_ms == 0) {
        announce(watch);
        w->interval_ms = min_u64(watch->wait_ms / REQUESTS, SLEEP_MAX_MS) + 1;
    }
    snprintf(w->mark, sizeof w->mark, "%s", watch->mark);
    *mark = w->mark;
    cli_sleep(c, (unsigned)(min_u64(watch->wait_ms, w->interval_ms) + SLEEP_MIN_MS));
    return true;
}
