/* mapping_discard.c: gives up a batch. Its records go to the dead-letter stream, then a report goes
 * to the on-failure destination. Only then are the records counted as failed and passed. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/functions/failure_bucket.h"
#include "client/worker/functions/mapping_impl.h"

static void finish_discard(struct mapping_shard *s, struct key_group *l)
{
    size_t n = l->n_batch;
    s->state.records_failed += n;
    s->state.records_in += n;
    mapping_drop_records(s, l, n);
    s->unsaved++;
    s->dirty = true;
    if (n == 0) { /* the window's final call was discarded */
        l->attempts = l->invokes = 0;
        key_group_clear_error(l);
        mapping_window_close(s);
    }
}

/* Logs the range of the records and the place where they can be read. */
static void log_discard(const struct mapping_shard *s, const struct key_group *l,
                        const struct event_failure *f)
{
    char first[SEQNO_TEXT_MAX], last[SEQNO_TEXT_MAX], place[ERR_MAX + SEQNO_TEXT_MAX];
    event_sequence(&s->source, &f->first, first);
    event_sequence(&s->source, &f->last, last);
    if (l->needs_dead_letters) {
        snprintf(place, sizeof place, "they go to the dead-letter stream '%s'", s->m->dead_letter);
    } else {
        snprintf(place, sizeof place,
                 "to read that range before it expires: sluice get %s --shard %" PRIu32
                 " --start %s --limit %" PRIu64,
                 s->source.stream, s->source.shard, first, f->last.offset - f->first.offset + 1);
    }
    mapping_log(s, "%" PRIu64 " records from %s to %s are discarded%s (%s): %s%.400s", f->n, first,
                last, l->n_batch > 0 ? "" : " with the state of their window", place,
                f->condition == EVENT_AGE_EXCEEDED ? "" : WORKER_LOG_PRIVATE, l->discard_reason);
}

/* Returns the event of the batch, which the caller frees. */
static char *format_discarded_event(struct mapping_shard *s, const struct key_group *l)
{
    const struct event_window *window =
        s->window.open ? mapping_window_for_event(s, l, l->n_batch == 0) : NULL;
    size_t len;
    return event_write(&s->source, l->batch, l->n_batch, window, &len);
}

void mapping_discard_batch(struct mapping_shard *s, struct key_group *l, size_t n,
                           enum event_condition c)
{
    key_group_make_batch(l, n);
    const struct mapping_window *w = &s->window;
    struct event_failure f = {.condition = c,
                              .invokes = l->invokes,
                              .error = l->error,
                              .published = l->published,
                              .first = n > 0 ? *l->batch[0] : w->first,
                              .last = n > 0 ? *l->batch[n - 1] : w->last,
                              .n = n > 0 ? n : w->n,
                              .now_ms = mapping_wall(s)};
    l->condition = c;
    err_set(l->discard_reason, "%s",
            c == EVENT_AGE_EXCEEDED ? "they exceeded the maximum record age"
            : l->err[0] != '\0'     ? l->err
                                    : "their retries are exhausted");
    l->needs_dead_letters = n > 0 && s->m->dead_letter != NULL;
    l->message = s->m->failures ? event_failure_write(&s->source, s->m->job_id, &f) : NULL;
    if (s->m->failure_payloads) {
        l->message = failure_bucket_add_payload(l->message, format_discarded_event(s, l));
    }
    l->tries = 0;
    if (f.n > 0) {
        log_discard(s, l, &f);
    }
    if (!mapping_continue_discard(s, l)) {
        finish_discard(s, l);
    }
}

bool mapping_continue_discard(struct mapping_shard *s, struct key_group *l)
{
    uint32_t lane = (uint32_t)(l - s->lanes);
    if (!key_group_is_discarding(l)) {
        return false;
    }
    l->work = GROUP_REPORTING_FAILURE;
    if (l->needs_dead_letters) {
        const struct mapping_dead_letters letters = {.lane = lane,
                                                     .v = l->batch,
                                                     .n = l->n_batch,
                                                     .source = &s->source,
                                                     .code = event_condition_name(l->condition),
                                                     .reason = l->discard_reason,
                                                     .attempts = l->invokes};
        s->w.write_dead_letters(s->w.user, &letters);
    } else {
        s->w.fail(s->w.user, lane, l->message);
    }
    return true;
}

void mapping_shard_failed(struct mapping_shard *s, uint32_t group, const char *err)
{
    struct key_group *l = &s->lanes[group];
    l->work = GROUP_IDLE;
    if (err != NULL) {
        l->err[0] = '\0';
        mapping_record_failure(
            s, l,
            l->needs_dead_letters
                ? "failed, and its records cannot be written to the dead-letter stream"
                : "failed, and the on-failure destination cannot be notified",
            err);
        mapping_back_off(s, l);
        return;
    }
    if (l->needs_dead_letters) {
        l->needs_dead_letters = false;
    } else {
        free(l->message);
        l->message = NULL;
    }
    if (!key_group_is_discarding(l)) {
        finish_discard(s, l);
    }
}
