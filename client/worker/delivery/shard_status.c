/* shard_status.c: the state that a delivery's shard reports to the cluster. */
#include <stdio.h>

#include "client/worker/delivery/shard_impl.h"

/* Writes a warning to `text` if the oldest undelivered record is older than half of the stream's
 * retention, and otherwise an empty string. */
static void warn_of_expiry(struct delivery_shard *s, char *text, size_t len)
{
    uint64_t retention_ms = s->ops.retention_ms(s->ops.user), at = wall_now(s),
             age = s->batch.last.subs > 0 && at > s->batch.first.time_ms
                       ? at - s->batch.first.time_ms
                       : s->behind_ms;
    text[0] = '\0';
    if (retention_ms != 0 && age > retention_ms / 2) {
        uint64_t left = age < retention_ms ? (retention_ms - age) / 60000 : 0;
        snprintf(text, len, "%sthe oldest record that waits expires in %llu minutes",
                 s->error[0] != '\0' ? "; " : "", (unsigned long long)left);
    }
}

void delivery_shard_get_state(struct delivery_shard *s, Sluice__JobState *out)
{
    Sluice__JobState__State state = s->error[0] != '\0' ? SLUICE__JOB_STATE__STATE__STUCK
                                    : s->behind_ms > s->delivery->buffer_ms
                                        ? SLUICE__JOB_STATE__STATE__RUNNING
                                        : SLUICE__JOB_STATE__STATE__WAITING;
    if (state != s->state.state) {
        s->state.state = state;
        s->state.since_ms = wall_now(s);
    }
    char expiry[128];
    warn_of_expiry(s, expiry, sizeof expiry);
    snprintf(s->reason, sizeof s->reason, "%s%s", s->error, expiry);
    *out = s->state;
    out->reason = s->reason;
    out->told_ms = wall_now(s);
}
