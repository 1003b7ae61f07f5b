#include "client/worker/delivery/shard/shard.h"

#include <stdio.h>
#include <stdlib.h>

#include "client/common/extras_json.h"
#include "client/consumer/consumer_host.h"
#include "client/worker/delivery/shard/monitor.h"
#include "client/worker/delivery/shard/shard_impl.h"
#include "client/worker/delivery/sink_outcome.h"
#include "proto/base.h"
#include "proto/job_items.h"
#include "proto/util/err.h"

enum { TRANSFORM_RECORDS_MAX = 10000 };

static uint64_t now(const struct delivery_shard *s)
{
    return s->ops.now_ms(s->ops.user);
}

/* ---- errors and retries ---- */

/* Records that a step has failed, and logs the error if it is new. Returns SHARD_RETRY, or
 * SHARD_RESTART if the batch must be read again. */
static enum shard_result retry_step(struct delivery_shard *s, const char *what, const char *err)
{
    if (atomic_load(s->delivery->cancel)) {
        return SHARD_RETRY;
    }
    char text[sizeof s->error];
    err = err[0] != '\0' ? err : "no reason was given";
    snprintf(text, sizeof text, "%s: %s", what, err);
    if (strcmp(text, s->error) != 0) {
        memcpy(s->error, text, sizeof text);
        log_shard(s, "%s: " WORKER_LOG_PRIVATE "%s; will retry", what, err);
        if (s->step != TRANSFORM && s->step != WRITE) { /* those log each attempt themselves */
            delivery_monitor_log(s->latest->monitor, NULL, text);
        }
    }
    s->state.retries++;
    if (shard_replace_old_settings(s, now(s))) {
        return SHARD_RESTART;
    }
    if (memory_under_pressure(s->delivery->memory, now(s))) {
        log_shard(s, "low on memory: discarding the buffered records, which will be read again");
        return SHARD_RESTART;
    }
    return SHARD_RETRY;
}

static void step_to(struct delivery_shard *s, enum step step)
{
    if (s->error[0] != '\0') {
        log_shard(s, "recovered after %u attempts", s->attempts);
        s->error[0] = '\0';
    }
    s->state.stuck_record = NULL;
    s->state.stuck_refused = false;
    s->step = step;
    s->attempts = 0;
    s->began_ms = s->retry_from_ms = now(s);
    s->not_before_ms = 0;
}

/* ---- calling a sink ---- */

struct sink_call {
    struct sink_batch batch;
    struct delivery_shard *shard;
};

static void *alloc_memory(struct sink_batch *b, size_t bytes)
{
    return batch_alloc(&container_of(b, struct sink_call, batch)->shard->batch, bytes);
}

static struct sink_call sink_call_init(struct delivery_shard *s, struct sink_record *v, size_t n)
{
    const struct delivery *d = s->delivery;
    for (size_t i = 0; i < n; i++) {
        v[i].outcome = SINK_WRITTEN;
        v[i].code = v[i].message = v[i].detail = NULL;
    }
    return (struct sink_call){.shard = s,
                              .batch = {.job = d->job,
                                        .stream = d->stream,
                                        .shard = s->shard,
                                        .created_s = s->created_s,
                                        .planned_ms = s->intent.planned_ms,
                                        .version = s->intent.version,
                                        .run = s->ops.run,
                                        .verbatim_values = s->intent.verbatim_values,
                                        .naming = s->intent.names_outputs ? &s->intent : NULL,
                                        .split = s->split,
                                        .n = n,
                                        .v = v,
                                        .cancel = d->cancel,
                                        .alloc_memory = alloc_memory}};
}

static bool is_unfinished(const struct sink_record *r)
{
    return r->outcome == SINK_RETRY || r->outcome == SINK_REFUSED;
}

/* Applies the sink's requested retry delay, and returns its reason for not writing all records. */
static const char *note_retry_reason(struct delivery_shard *s, const struct sink_call *c)
{
    s->not_before_ms = now(s) + c->batch.retry_after_ms;
    if (c->batch.error[0] != '\0') {
        return c->batch.error;
    }
    for (size_t i = 0; i < c->batch.n; i++) {
        const struct sink_record *r = &c->batch.v[i];
        if (is_unfinished(r) && r->message != NULL) {
            return r->message;
        }
    }
    return "";
}

/* Returns the reason for which the shard cannot go on, and names the record that it applies to. */
static const char *note_stuck_record(struct delivery_shard *s, const struct sink_call *c)
{
    const char *reason = note_retry_reason(s, c);
    const struct sink_record *r = shard_name_stuck_record(s, c->batch.v, c->batch.n);
    return r != NULL && r->outcome == SINK_REFUSED && r->message != NULL ? r->message : reason;
}

static bool has_failure_target(const struct delivery_shard *s)
{
    return s->delivery->failures.sink != NULL || s->latest->dead_letter != NULL;
}

static void add_failed_record(struct delivery_shard *s, const struct sink_record *r,
                              const struct sink_call *c, const char *failure, const char *function)
{
    struct failed_record f = {.record = *r,
                              .failure = failure,
                              .function = function,
                              .attempts = s->attempts - r->unsent,
                              .ended_ms = wall_now(s)};
    if (f.record.message == NULL) {
        f.record.message = batch_strdup(&s->batch, c->batch.error);
    }
    batch_fail(&s->batch, &f);
    s->counts.records_failed++;
}

/* Charges the batch's extra memory to the budget: transformed data and error messages. `lines` is
 * the size of the error lines being written. They count twice, because their object holds a copy,
 * less the memory reserved for the records' own object, which is free by then. */
static void count_memory(struct delivery_shard *s, size_t lines)
{
    const struct batch *b = &s->batch;
    size_t object_bytes = s->memory_used / 2,
           need = s->memory_used + b->more - lines + b->n_failed * sizeof *b->failed +
                  (2 * lines > object_bytes ? 2 * lines - object_bytes : 0);
    if (need > s->memory) {
        memory_force_reserve(s->delivery->memory, need - s->memory);
        s->memory = need;
    }
}

/* ---- steps ---- */

static enum shard_result save_intent(struct delivery_shard *s)
{
    if (!s->planned) {
        const struct batch *b = &s->batch;
        if (s->attempts++ == 0) {
            s->intent = (struct write_intent){.first = {b->first.offset, b->first.sub},
                                              .last = {b->last.offset, b->last.sub},
                                              .planned_ms = wall_now(s),
                                              .version = s->delivery->version,
                                              .memory = s->memory,
                                              .names_outputs = s->compacted,
                                              .first_ms = b->first.time_ms};
        }
        uint8_t note[WRITE_INTENT_BYTES];
        write_intent_encode(&s->intent, note);
        int code = s->ops.note(s->ops.user, note, sizeof note);
        if (code != 0) {
            return retry_step(s, "cannot save the write intent of the batch",
                              sluice_error_text(code));
        }
        s->planned = true;
    }
    shard_remove_skipped(s);
    step_to(s, BACK_UP);
    return SHARD_DONE;
}

/* Writes all records to the backup target, if there is one. Passes copies, so that the backup's
 * outcomes do not overwrite those of the records. A record that the backup refuses has failed. */
static enum shard_result back_up(struct delivery_shard *s)
{
    const struct delivery_target *p = &s->delivery->backup_all;
    if (p->sink != NULL && s->batch.n > 0) {
        struct batch *b = &s->batch;
        struct sink_record *copy = xmalloc(b->n * sizeof *copy);
        memcpy(copy, b->v, b->n * sizeof *copy);
        const struct batch_mark mark = batch_mark(b);
        struct sink_call c = sink_call_init(s, copy, b->n);
        s->attempts++;
        p->sink->write(p->open, &c.batch);
        bool done = true;
        for (size_t i = 0; i < b->n; i++) {
            done = done && copy[i].outcome != SINK_RETRY;
        }
        size_t left = 0, failed = b->n_failed;
        for (size_t i = 0; i < b->n && done; i++) {
            if (copy[i].outcome == SINK_REFUSED && !sink_is_tombstone(&copy[i])) {
                add_failed_record(s, &copy[i], &c, p->sink->failure, NULL);
            } else {
                b->v[left++] = b->v[i];
            }
        }
        b->n = done ? left : b->n;
        const char *err = done ? "" : note_retry_reason(s, &c);
        char text[256];
        snprintf(text, sizeof text, "%s", err);
        free(copy);
        if (b->n_failed == failed) {
            batch_release(b, mark);
        }
        if (!done) {
            return retry_step(s, "cannot write to the backup", text);
        }
    }
    step_to(s, DECODE);
    return SHARD_DONE;
}

static enum shard_result decode_batch(struct delivery_shard *s)
{
    if (delivery_decodes(s->delivery)) {
        char err[ERR_MAX];
        s->attempts++;
        if (!shard_decode_records(s, has_failure_target(s), err)) {
            return retry_step(s, "cannot decode a record", err);
        }
        shard_close_decoder(s);
        count_memory(s, 0);
    }
    step_to(s, PROCESS);
    return SHARD_DONE;
}

static enum shard_result process_batch(struct delivery_shard *s)
{
    char err[ERR_MAX] = "";
    s->attempts++;
    if (processor_has_steps(&s->delivery->processor) &&
        !shard_process_records(s, has_failure_target(s), err)) {
        return retry_step(s, "cannot process a record", err);
    }
    s->transformed = s->bisect_end = 0;
    step_to(s, TRANSFORM);
    return SHARD_DONE;
}

/* Returns how many of the next records to pass to the transformation in one call. */
static size_t transform_chunk_size(const struct delivery_shard *s)
{
    const struct batch *b = &s->batch;
    size_t bytes = 0, i = s->transformed;
    for (; i < b->n && i - s->transformed < TRANSFORM_RECORDS_MAX; i++) {
        bytes += b->v[i].len + extras_json_member_size(b->v[i].extras);
        if (i > s->transformed && bytes > s->delivery->transform.buffer_bytes) {
            break;
        }
    }
    return min_u64(i - s->transformed, s->transformed < s->bisect_end ? s->bisect_size : SIZE_MAX);
}

static void remove_unwritable_records(struct delivery_shard *s)
{
    struct batch *b = &s->batch;
    size_t left = 0;
    for (size_t i = 0; i < b->n; i++) {
        s->counts.records_dropped += b->v[i].outcome == SINK_DROPPED;
        if (b->v[i].outcome == SINK_WRITTEN) {
            b->v[left++] = b->v[i];
        }
    }
    b->n = left;
}

/* Halves the next chunk, to find the record on which the function fails. */
static enum shard_result bisect_chunk(struct delivery_shard *s, size_t n)
{
    s->bisect_end = max_u64(s->bisect_end, s->transformed + n);
    s->bisect_size = n / 2;
    return SHARD_DONE;
}

static enum shard_result transform(struct delivery_shard *s)
{
    const struct transform *t = &s->delivery->transform;
    struct batch *b = &s->batch;
    while (t->write != NULL && s->transformed < b->n) {
        shard_keep_originals(s);
        size_t n = transform_chunk_size(s);
        struct sink_record *v = b->v + s->transformed, *before = xmalloc(n * sizeof *before);
        /* failed records are reported with their original data */
        memcpy(before, v, n * sizeof *before);
        const struct batch_mark mark = batch_mark(b);
        struct sink_call c = sink_call_init(s, v, n);
        uint64_t called_ms = now(s);
        t->write(t->function, &c.batch);
        delivery_monitor_transformed(s->latest->monitor, &c.batch, now(s) - called_ms);
        s->attempts += !c.batch.interrupted;
        bool failures = has_failure_target(s), called = v[0].outcome != SINK_RETRY, refused = false;
        bool crashed = !called && shard_may_isolate_record(s, v[0].code);
        bool may_retry = s->attempts <= t->retries && !(crashed && s->transformed < s->bisect_end);
        for (size_t i = 0; i < n; i++) {
            refused = refused || v[i].outcome == SINK_REFUSED;
        }
        const char *failure =
            !called && (!failures || may_retry || atomic_load(s->delivery->cancel))
                ? "the transformation failed"
            : refused && !failures ? "the transformation rejected records, and the delivery has no "
                                     "destination for failed records"
                                   : NULL;
        if (failure != NULL || (crashed && n > 1)) {
            enum shard_result a = failure != NULL ? retry_step(s, failure, note_stuck_record(s, &c))
                                                  : bisect_chunk(s, n);
            memcpy(v, before, n * sizeof *v); /* the retry must get the original records */
            free(before);
            batch_release(b, mark);
            return a;
        }
        for (size_t i = 0; i < n; i++) {
            if (v[i].outcome == SINK_REFUSED || v[i].outcome == SINK_RETRY) {
                before[i].code = v[i].code;
                before[i].message = v[i].message;
                before[i].detail = NULL;
                add_failed_record(s, &before[i], &c, "processing-failed", t->address);
                v[i].outcome = SINK_REFUSED;
            }
        }
        free(before);
        count_memory(s, 0);
        s->transformed += n;
        s->bisect_size = called ? 2 * n : 1;
        s->attempts = 0;
    }
    if (t->write != NULL) {
        remove_unwritable_records(s);
    }
    step_to(s, WRITE);
    return SHARD_DONE;
}

static enum shard_result write_records(struct delivery_shard *s)
{
    const struct delivery *d = s->delivery;
    struct batch *b = &s->batch;
    if (b->n > 0) {
        const struct batch_mark mark = batch_mark(b);
        size_t failed = b->n_failed;
        struct sink_call c = sink_call_init(s, b->v, b->n);
        c.batch.failed = b->failed;
        c.batch.n_failed = b->n_failed;
        c.batch.retries_refused = !has_failure_target(s);
        c.batch.stores_failures = !d->failures_separate && s->latest->dead_letter == NULL;
        c.batch.last_attempt = (d->failures_separate || s->latest->dead_letter != NULL) &&
                               now(s) - s->retry_from_ms >= d->retry_ms;
        c.batch.is_full = s->is_full;
        c.batch.repaired = d->repaired;
        c.batch.never_expires = s->ops.never_expires != NULL && s->ops.never_expires(s->ops.user);
        c.batch.omissions = &s->omissions;
        c.batch.wait_max_ms = shard_get_wait_max_ms(s, now(s));
        s->attempts++;
        d->to.sink->write(d->to.open, &c.batch);
        s->split = c.batch.split;
        if (c.batch.needs_repair && s->ops.request_repair != NULL) {
            s->ops.request_repair(s->ops.user);
        }
        if (!delivery_deletes_by_key(d)) {
            shard_drop_tombstones(&c.batch);
        }
        delivery_monitor_written(s->latest->monitor, &c.batch);
        shard_log_warning(s, c.batch.warning);
        s->retry_from_ms = c.batch.restart_retry_time ? now(s) : s->retry_from_ms;
        bool give_up =
            c.batch.last_attempt && !c.batch.restart_retry_time && !atomic_load(d->cancel);
        char err[ERR_MAX] = "";
        size_t left = 0;
        uint64_t written_ms = wall_now(s);
        for (size_t i = 0; i < b->n; i++) {
            struct sink_record *r = &b->v[i];
            if (r->outcome == SINK_WRITTEN) {
                s->counts.records_out++;
                s->counts.bytes_out += r->len;
                s->state.delivered_ms = written_ms;
            } else if (!is_unfinished(r)) {
                s->counts.records_duplicate += r->outcome == SINK_DUPLICATE;
                s->counts.records_dropped += r->outcome == SINK_DROPPED;
            } else if (has_failure_target(s) && (r->outcome == SINK_REFUSED || give_up)) {
                add_failed_record(s, r, &c, d->to.sink->failure, NULL);
            } else {
                b->v[left++] = *r;
            }
        }
        b->n = c.batch.n = left;
        if (left > 0 && !c.batch.is_pending) {
            err_set(err, "%s", note_stuck_record(s, &c));
        }
        if (b->n_failed == failed) {
            /* only if no record failed, since their messages are in the arena */
            batch_release(b, mark);
        }
        count_memory(s, 0);
        if (left > 0 && !c.batch.is_pending) {
            return retry_step(s, "cannot write", err);
        }
        if (left > 0 && b->n_failed == 0) {
            s->not_before_ms = now(s) + c.batch.retry_after_ms;
            return SHARD_DONE;
        }
    }
    step_to(s, DEAD_LETTERS);
    return SHARD_DONE;
}

/* Writes some of the failed records to the dead-letter stream. It replaces the error objects in the
 * destination's own bucket, but not a backup. */
static enum shard_result write_dead_letters(struct delivery_shard *s)
{
    char err[ERR_MAX];
    if (s->latest->dead_letter == NULL || s->batch.n_dead_letters == s->batch.n_failed) {
        bool objects = s->latest->dead_letter == NULL || s->delivery->failures_separate;
        step_to(s, objects ? FAILURES : CHECKPOINT);
        return SHARD_DONE;
    }
    s->attempts++;
    return shard_write_dead_letters(s, err) ? SHARD_DONE
                                            : retry_step(s, "cannot write failed records", err);
}

/* Writes the failed records to the failure target, one error type at a time, since each type has
 * its own objects. */
static enum shard_result write_failures(struct delivery_shard *s)
{
    struct batch *b = &s->batch;
    const struct delivery_target *p = &s->delivery->failures;
    while (b->n_failed > 0) {
        const char *kind = b->failed[0].failure, *first = b->failed[0].record.message;
        struct sink_record *lines = xmalloc(b->n_failed * sizeof *lines);
        const struct batch_mark mark = batch_mark(b);
        struct sink_call c = sink_call_init(s, lines, 0);
        c.batch.failure = kind;
        count_memory(s, batch_failure_lines(b, &c.batch));
        s->attempts++;
        p->sink->write(p->open, &c.batch);
        size_t n = c.batch.n;
        bool done = true;
        for (size_t i = 0; i < n; i++) {
            done = done && lines[i].outcome == SINK_WRITTEN;
        }
        char err[ERR_MAX];
        err_set(err, "%s", done ? "" : note_retry_reason(s, &c));
        free(lines);
        batch_release(b, mark);
        if (!done) {
            return retry_step(s, "cannot write to the error output", err);
        }
        size_t left = 0, written = 0;
        for (size_t i = 0; i < b->n_failed; i++) {
            if (written < n && strcmp(b->failed[i].failure, kind) == 0) {
                written++;
            } else {
                b->failed[left++] = b->failed[i];
            }
        }
        log_shard(s,
                  "wrote %zu records to the error output as %s; first error: " WORKER_LOG_PRIVATE
                  "%.300s",
                  n, kind, first != NULL ? first : "no reason was given");
        b->n_failed = left;
    }
    step_to(s, CHECKPOINT);
    return SHARD_DONE;
}

static void discard_batch(struct delivery_shard *s)
{
    batch_clear(&s->batch);
    sluice__job_state__init(&s->counts);
    shard_release_memory(s);
    s->gather_ms = s->gap_end = 0;
    s->planned = s->split = s->is_full = s->lacks_schema = false;
    omissions_clear(&s->omissions);
    shard_close_decoder(s);
    s->delivery = s->latest;
}

static enum shard_result save_checkpoint(struct delivery_shard *s)
{
    if (s->batch.n > 0) { /* the sink has waited for the failed records to be stored */
        s->batch.n_failed = s->batch.n_dead_letters = 0;
        step_to(s, WRITE);
        return SHARD_DONE;
    }
    if (s->attempts++ == 0) {
        s->counts.records_in = s->batch.taken;
        s->counts.bytes_in = s->batch.bytes;
        s->ops.count(s->ops.user, &s->counts);
    }
    const struct sluice_consumer_record last =
        s->gap_end != 0 ? consumer_record_before(s->gap_end) : s->batch.last;
    int code = s->ops.checkpoint(s->ops.user, &last);
    if (code == SLUICE_E_INVALID) { /* the consumer has already restarted this shard */
        return SHARD_RESTART;
    }
    if (code != 0) {
        return retry_step(s, "cannot save the checkpoint", sluice_error_text(code));
    }
    s->counts.records_expired = 0; /* shard_report_expired() has added them */
    job_report_add(&s->state, &s->counts);
    if (s->ops.delivered != NULL) {
        s->ops.delivered(s->ops.user, &s->omissions);
    }
    discard_batch(s);
    step_to(s, GATHER);
    return SHARD_DONE;
}

/* Runs the steps from the current one through the checkpoint. Stops at the first that does not
 * return SHARD_DONE. */
static enum shard_result deliver(struct delivery_shard *s)
{
    enum shard_result a = SHARD_DONE;
    if (s->step == GATHER) {
        step_to(s, SAVE_INTENT);
    }
    if (s->batch.taken > 0) {
        delivery_monitor_pending(s->latest->monitor, s->batch.first.time_ms);
    }
    while (a == SHARD_DONE && s->step != GATHER) {
        if (now(s) < s->not_before_ms || atomic_load(s->delivery->cancel) ||
            !s->ops.holds(s->ops.user)) {
            return SHARD_RETRY;
        }
        switch (s->step) {
        case SAVE_INTENT:
            a = save_intent(s);
            break;
        case BACK_UP:
            a = back_up(s);
            break;
        case DECODE:
            a = decode_batch(s);
            break;
        case PROCESS:
            a = process_batch(s);
            break;
        case TRANSFORM:
            a = transform(s);
            break;
        case WRITE:
            a = write_records(s);
            break;
        case DEAD_LETTERS:
            a = write_dead_letters(s);
            break;
        case FAILURES:
            a = write_failures(s);
            break;
        case CHECKPOINT:
            a = save_checkpoint(s);
            break;
        case GATHER:
            break;
        }
    }
    return a;
}

/* ---- gathering ---- */

/* Passes absent offsets that no record follows yet. They can complete a write intent. */
static enum shard_result pass_final_gap(struct delivery_shard *s,
                                        const struct sluice_consumer_records *r)
{
    shard_pass_absent(s, r->absent, r->gap_end);
    if (shard_gap_is_due(s)) {
        step_to(s, CHECKPOINT);
    }
    return s->step != GATHER || shard_batch_is_due(s, now(s)) ? deliver(s) : SHARD_DONE;
}

enum shard_result delivery_shard_process(struct delivery_shard *s,
                                         const struct sluice_consumer_records *r)
{
    s->behind_ms = r->millis_behind;
    shard_report_expired(s, r);
    if (r->n > 0) {
        shard_check_compaction(s);
    }
    size_t i = shard_find_unseen_record(s, r);
    uint64_t at = now(s);
    bool full = false;
    for (;;) {
        /* Under memory pressure, flush the batch at the end of every call. */
        bool last = i == r->n && s->batch.n > 0 && !s->planned &&
                    memory_under_pressure(s->delivery->memory, at);
        full = full || (i < r->n && s->step == GATHER && shard_batch_is_full(s));
        if (s->step != GATHER || full || last || shard_batch_is_due(s, at)) {
            s->is_full = s->step == GATHER ? (full || last) && !s->is_blocked : s->is_full;
            enum shard_result a = deliver(s);
            if (a != SHARD_DONE) {
                return a;
            }
            at = now(s);
        }
        if (i == r->n) {
            return r->gap_end != 0 ? pass_final_gap(s, r) : SHARD_DONE;
        }
        if ((processor_has_steps(&s->delivery->processor) || delivery_decodes(s->delivery)) &&
            atomic_load(s->delivery->cancel)) {
            return SHARD_RETRY; /* measuring highly compressed records takes long */
        }
        shard_pass_absent(s, consumer_absent_before(r, i), r->v[i].offset);
        full = !shard_is_within_intent(s, &r->v[i]) || !shard_reserve_memory(s, &r->v[i]);
        if (full && s->batch.n == 0) {
            if (!s->is_blocked) {
                shard_wait_for_memory(s, at);
            }
            return SHARD_RETRY;
        }
        if (!full) {
            s->gather_ms = s->batch.n == 0 ? shard_get_interval_start(s, at) : s->gather_ms;
            batch_add(&s->batch, &r->v[i]);
            s->counts.records_expired += s->expired;
            s->expired = s->gap_end = 0;
            s->next = (struct sluice_consumer_position){r->v[i].offset, r->v[i].sub + 1};
            i++;
        }
    }
}

enum shard_result delivery_shard_finish(struct delivery_shard *s)
{
    enum shard_result a = s->batch.last.subs > 0 ? deliver(s) : SHARD_DONE;
    if (a == SHARD_DONE && s->ops.checkpoint(s->ops.user, NULL) != 0) {
        return SHARD_RETRY;
    }
    return a;
}

/* ---- opening and closing ---- */

struct delivery_shard *delivery_shard_open(const struct delivery *d,
                                           const struct delivery_shard_ops *w, uint32_t shard,
                                           const void *note, size_t len)
{
    struct delivery_shard *s = xcalloc(1, sizeof *s);
    s->delivery = s->latest = d;
    s->ops = *w;
    s->shard = shard;
    s->planned = len > 0 && write_intent_decode(note, len, &s->intent);
    if (s->planned && s->intent.version != d->version) {
        const struct delivery *earlier = w->earlier(w->user, s->intent.version);
        s->delivery = earlier != NULL ? earlier : d;
    }
    sluice__job_state__init(&s->state);
    s->state.since_ms = wall_now(s);
    return s;
}

void delivery_shard_set_created(struct delivery_shard *s, uint64_t created_s)
{
    s->created_s = created_s;
}

bool delivery_shard_is_idle(const struct delivery_shard *s)
{
    return s->step == GATHER && s->batch.n == 0;
}

void delivery_shard_close(struct delivery_shard *s, Sluice__JobState *last)
{
    discard_batch(s);
    if (last != NULL) {
        delivery_shard_get_state(s, last);
        last->reason = (char *)"";
        if (last->state == SLUICE__JOB_STATE__STATE__STUCK) {
            /* the next worker detects the error again if it persists */
            last->state = SLUICE__JOB_STATE__STATE__WAITING;
        }
    }
    free(s);
}
