/* mapping_result.c: handles the outcome of a call. The batch is done, partly done, retried after a
 * backoff, bisected or discarded. */
#include <stdlib.h>

#include "client/worker/functions/mapping_impl.h"
#include "proto/util/backoff.h"
#include "proto/util/err.h"

enum { PAUSE_MIN_MS = 500, PAUSE_MAX_MS = 60000 };

/* Delays the key group's next call, with exponential backoff and jitter. */
void mapping_back_off(struct mapping_shard *s, struct key_group *l)
{
    uint64_t top = backoff_delay(PAUSE_MIN_MS, PAUSE_MAX_MS, l->tries);
    l->tries++;
    l->not_before_ms = mapping_now(s) + top / 2 + s->w.random(s->w.user) % (top / 2 + 1);
}

bool mapping_retries_exhausted(const struct mapping_shard *s, const struct key_group *l)
{
    return s->m->gives_up && l->attempts > s->m->retries;
}

/* Stores the key group's error and counts a retry. Logs only the first error of a series;
 * `describe` shows the latest. */
static void record_failure(struct mapping_shard *s, struct key_group *l, const char *what,
                           const char *err)
{
    char text[ERR_MAX];
    err_set(text, "function '%s' %s: %s", s->m->source.function, what,
            err[0] != '\0' ? err : "no reason was given");
    if (l->err[0] == '\0') {
        mapping_log(s, "%s", text);
    }
    memcpy(l->err, text, sizeof l->err);
    s->state.retries++;
}

/* ---- discarding ---- */

static void finish_discard(struct mapping_shard *s, struct key_group *l, size_t n)
{
    s->state.records_failed += n;
    s->state.records_in += n;
    memory_release(s->m->memory, key_group_drop(l, n, s->next));
    s->unsaved++;
    s->dirty = true;
    if (n == 0) { /* the window's final call was discarded */
        l->attempts = l->invokes = 0;
        key_group_clear_error(l);
        mapping_window_close(s);
    }
}

void mapping_discard_batch(struct mapping_shard *s, struct key_group *l, size_t n,
                           enum event_condition c)
{
    key_group_make_batch(l, n);
    const struct mapping_window *w = &s->window;
    struct event_failure f = {.condition = c,
                              .invokes = l->invokes,
                              .error = l->error,
                              .first = n > 0 ? *l->batch[0] : w->first,
                              .last = n > 0 ? *l->batch[n - 1] : w->last,
                              .n = n > 0 ? n : w->n,
                              .now_ms = mapping_wall(s)};
    char first[SEQNO_TEXT_MAX];
    event_sequence(&s->source, &f.first, first);
    mapping_log(s, "%llu records from %s on are given up%s: %s", (unsigned long long)f.n, first,
                n > 0 ? "" : " with the state of their window",
                c == EVENT_AGE_EXCEEDED ? "they are too old"
                : l->err[0] != '\0'     ? l->err
                                        : "their retries are used up");
    if (!s->m->failures) {
        finish_discard(s, l, n);
        return;
    }
    l->message = event_failure_write(&s->source, s->m->job_id, &f);
    l->work = GROUP_REPORTING_FAILURE;
    l->tries = 0;
    s->w.fail(s->w.user, (uint32_t)(l - s->lanes), l->message);
}

void mapping_shard_failed(struct mapping_shard *s, uint32_t group, const char *err)
{
    struct key_group *l = &s->lanes[group];
    l->work = GROUP_IDLE;
    if (err != NULL) {
        l->err[0] = '\0';
        record_failure(s, l, "failed, and the message about that cannot be left", err);
        mapping_back_off(s, l);
        return;
    }
    free(l->message);
    l->message = NULL;
    finish_discard(s, l, l->n_batch);
}

/* ---- handling a call's result ---- */

static void count_delivered(struct mapping_shard *s, struct key_group *l, size_t n)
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

/* Counts a failed attempt and backs off. The next call waits until the count is saved; otherwise a
 * batch that crashes workers would never be discarded. */
static void attempt_failed(struct mapping_shard *s, struct key_group *l)
{
    l->attempts++;
    if (!s->window.early) { /* a window that ends early has a state that cannot be saved */
        l->mark = ++s->marks;
    }
    s->dirty = true;
    mapping_back_off(s, l);
}

static void batch_failed(struct mapping_shard *s, struct key_group *l, const struct event_result *a,
                         const char *error, const char *err)
{
    uint32_t invokes = l->invokes;
    bool smaller = key_group_split(l, a->failed, a->named, s->m->bisect);
    memory_release(s->m->memory, key_group_drop(l, a->failed, s->next));
    l->invokes = invokes;
    l->error = error;
    record_failure(s, l, "failed", err);
    if (smaller) {
        s->dirty = true;
    } else {
        attempt_failed(s, l);
    }
}

/* Extends the backoff if the function's endpoint requested a longer delay. */
static void apply_retry_after(struct mapping_shard *s, struct key_group *l,
                              const struct mapping_call_result *a)
{
    if (a->retry_after_ms != 0) {
        l->not_before_ms = max_u64(l->not_before_ms, mapping_now(s) + a->retry_after_ms);
    }
}

static void last_call_ended(struct mapping_shard *s, struct key_group *l,
                            const struct mapping_call_result *a)
{
    key_group_drop(l, 0, s->next);
    if (a->outcome == FUNCTION_RETURNED) {
        l->attempts = l->invokes = 0;
        key_group_clear_error(l);
        mapping_window_close(s);
        return;
    }
    l->error = a->handled ? "Handled" : "Unhandled";
    record_failure(s, l, "failed in the last call of a window", a->err);
    attempt_failed(s, l);
}

void mapping_shard_called(struct mapping_shard *s, uint32_t group,
                          const struct mapping_call_result *a)
{
    struct key_group *l = &s->lanes[group];
    bool final = l->n_batch == 0, returned = a->outcome == FUNCTION_RETURNED;
    l->work = GROUP_IDLE;
    l->gather_ms = mapping_now(s);
    if (a->outcome == FUNCTION_UNAVAILABLE) {
        /* a function that was not called does not use up an attempt */
        key_group_drop(l, 0, s->next);
        record_failure(s, l, "cannot be called", a->err);
        mapping_back_off(s, l);
        apply_retry_after(s, l, a);
        return;
    }
    l->invokes++;
    if (final) {
        last_call_ended(s, l, a);
        return;
    }
    struct event_result result = {0};
    if (returned) {
        event_result_parse(&(struct event_batch){.source = &s->source,
                                                 .v = l->batch,
                                                 .n = l->n_batch,
                                                 .partial = s->m->partial,
                                                 .window = s->m->tumbling_ms != 0},
                           a->payload, a->len, &result);
    }
    if (result.failed > 0) {
        count_delivered(s, l, result.failed);
        if (result.state != NULL) {
            mapping_window_store_state(s, l, result.failed, &result);
        }
    }
    if (result.failed == l->n_batch) {
        memory_release(s->m->memory, key_group_drop(l, result.failed, s->next));
    } else {
        batch_failed(s, l, &result,
                     returned     ? NULL
                     : a->handled ? "Handled"
                                  : "Unhandled",
                     returned ? result.err : a->err);
        apply_retry_after(s, l, a);
    }
    free(result.state);
}
