/* What becomes of a batch after its call: done, done in part, tried again after a pause, in halves, or given
 * up. */
#include <stdlib.h>

#include "client/worker/functions/mapping_impl.h"
#include "proto/util/backoff.h"
#include "proto/util/err.h"

enum { PAUSE_MIN_MS = 500, PAUSE_MAX_MS = 60000 };

/* Twice as long as the last time, more or less. */
void mapping_pause(struct mapping_shard *s, struct lane *l)
{
    uint64_t top = backoff_delay(PAUSE_MIN_MS, PAUSE_MAX_MS, l->tries);
    l->tries++;
    l->not_before_ms = mapping_now(s) + top / 2 + s->w.random(s->w.user) % (top / 2 + 1);
}

bool mapping_exhausted(const struct mapping_shard *s, const struct lane *l)
{
    return s->m->gives_up && l->attempts > s->m->retries;
}

/* Told when it begins; `describe` shows the rest. */
static void trouble(struct mapping_shard *s, struct lane *l, const char *what, const char *why)
{
    char text[ERR_MAX];
    err_set(text, "function '%s' %s: %s", s->m->source.function, what,
            why[0] != '\0' ? why : "no reason was given");
    if (l->why[0] == '\0') {
        mapping_say(s, "%s", text);
    }
    memcpy(l->why, text, sizeof l->why);
    s->state.retries++;
}

/* ---- giving up --------------------------------------------------------------------------------- */

static void left_behind(struct mapping_shard *s, struct lane *l, size_t n)
{
    s->state.records_failed += n;
    s->state.records_in += n;
    memory_give(s->m->memory, mapping_lane_drop(l, n, s->next));
    s->unsaved++;
    s->dirty = true;
    if (n == 0) { /* a window's last call */
        l->attempts = l->invokes = 0;
        mapping_lane_calm(l);
        mapping_window_close(s);
    }
}

void mapping_give_up(struct mapping_shard *s, struct lane *l, size_t n, enum event_condition c)
{
    mapping_lane_batch(l, n);
    const struct window *w = &s->window;
    struct event_failure f = {.condition = c,
                              .invokes = l->invokes,
                              .error = l->error,
                              .first = n > 0 ? *l->batch[0] : w->first,
                              .last = n > 0 ? *l->batch[n - 1] : w->last,
                              .n = n > 0 ? n : w->n,
                              .now_ms = mapping_wall(s)};
    char first[SEQNO_TEXT_MAX];
    event_sequence(&s->source, &f.first, first);
    mapping_say(s, "%llu records from %s on are given up%s: %s", (unsigned long long)f.n, first,
                n > 0 ? "" : " with the state of their window",
                c == EVENT_AGE_EXCEEDED ? "they are too old"
                : l->why[0] != '\0'     ? l->why
                                        : "their retries are used up");
    if (!s->m->failures) {
        left_behind(s, l, n);
        return;
    }
    l->message = event_failure_write(&s->source, s->m->job_id, &f);
    l->work = LANE_FAILING;
    l->tries = 0;
    s->w.fail(s->w.user, (uint32_t)(l - s->lanes), l->message);
}

void mapping_shard_failed(struct mapping_shard *s, uint32_t lane, const char *why)
{
    struct lane *l = &s->lanes[lane];
    l->work = LANE_IDLE;
    if (why != NULL) {
        l->why[0] = '\0';
        trouble(s, l, "failed, and the message about that cannot be left", why);
        mapping_pause(s, l);
        return;
    }
    free(l->message);
    l->message = NULL;
    left_behind(s, l, l->n_batch);
}

/* ---- a call has ended ---------------------------------------------------------------------------- */

static void delivered(struct mapping_shard *s, struct lane *l, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        s->state.bytes_out += l->batch[i]->data_len;
    }
    s->state.bytes_in = s->state.bytes_out;
    s->state.records_in += n;
    s->state.records_out += n;
    s->state.delivered_ms = mapping_wall(s);
    s->unsaved++;
    s->dirty = true;
}

/* The next call waits until this attempt is saved: else a batch that ends workers would never be given up. */
static void attempt_failed(struct mapping_shard *s, struct lane *l)
{
    l->attempts++;
    if (!s->window.early) { /* whose state cannot be saved */
        l->mark = ++s->marks;
    }
    s->dirty = true;
    mapping_pause(s, l);
}

static void batch_failed(struct mapping_shard *s, struct lane *l, const struct event_answer *a,
                         const char *error, const char *why)
{
    uint32_t invokes = l->invokes;
    bool smaller = mapping_lane_split(l, a->failed, a->named, s->m->bisect);
    memory_give(s->m->memory, mapping_lane_drop(l, a->failed, s->next));
    l->invokes = invokes;
    l->error = error;
    trouble(s, l, "failed", why);
    if (smaller) {
        s->dirty = true;
    } else {
        attempt_failed(s, l);
    }
}

/* It may ask for a longer pause. */
static void heed(struct mapping_shard *s, struct lane *l, const struct mapping_answer *a)
{
    if (a->retry_after_ms != 0) {
        l->not_before_ms = max_u64(l->not_before_ms, mapping_now(s) + a->retry_after_ms);
    }
}

static void last_call_ended(struct mapping_shard *s, struct lane *l, const struct mapping_answer *a)
{
    mapping_lane_drop(l, 0, s->next);
    if (a->outcome == FUNCTION_ANSWERED) {
        l->attempts = l->invokes = 0;
        mapping_lane_calm(l);
        mapping_window_close(s);
        return;
    }
    l->error = a->handled ? "Handled" : "Unhandled";
    trouble(s, l, "failed in the last call of a window", a->why);
    attempt_failed(s, l);
}

void mapping_shard_called(struct mapping_shard *s, uint32_t lane, const struct mapping_answer *a)
{
    struct lane *l = &s->lanes[lane];
    bool final = l->n_batch == 0, answered = a->outcome == FUNCTION_ANSWERED;
    l->work = LANE_IDLE;
    l->gather_ms = mapping_now(s);
    if (a->outcome == FUNCTION_AWAY) { /* which is no attempt */
        mapping_lane_drop(l, 0, s->next);
        trouble(s, l, "cannot be called", a->why);
        mapping_pause(s, l);
        heed(s, l, a);
        return;
    }
    l->invokes++;
    if (final) {
        last_call_ended(s, l, a);
        return;
    }
    struct event_answer told = {0};
    if (answered) {
        event_answer_read(&(struct event_question){.source = &s->source,
                                                   .v = l->batch,
                                                   .n = l->n_batch,
                                                   .partial = s->m->partial,
                                                   .window = s->m->tumbling_ms != 0},
                          a->payload, a->len, &told);
    }
    if (told.failed > 0) {
        delivered(s, l, told.failed);
        if (told.state != NULL) {
            mapping_window_take(s, l, told.failed, &told);
        }
    }
    if (told.failed == l->n_batch) {
        memory_give(s->m->memory, mapping_lane_drop(l, told.failed, s->next));
    } else {
        batch_failed(s, l, &told,
                     answered     ? NULL
                     : a->handled ? "Handled"
                                  : "Unhandled",
                     answered ? told.why : a->why);
        heed(s, l, a);
    }
    free(told.state);
}
