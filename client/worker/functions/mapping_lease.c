/* mapping_lease.c: connects a mapping's shards to the consumer library. A consumer callback
 * completes at once if it can. Otherwise it completes later, when the shard has capacity for the
 * records or has finished its work. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/consumer/consumer_host.h"
#include "client/worker/functions/mapping_run.h"
#include "client/worker/job_metrics.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum {
    STEP_INTERVAL_MAX_MS = 1000, /* maximum interval between two steps of a shard */
    PROCESS_WAIT_MS = 30000      /* how long a call waits for a free process of the function */
};

/* ---- callbacks for mapping_shard.c ---- */

static bool is_withdrawn(void *user)
{
    return atomic_load(&((const struct mapping_lease *)user)->stopping);
}

static bool is_cancelled(void *user)
{
    return atomic_load(&((const struct mapping_lease *)user)->cancel);
}

static void call_run(struct job_task *w)
{
    struct lease_call *c = container_of(w, struct lease_call, work);
    const Sluice__JobInfo *job = c->held->run->task->job;
    size_t len;
    char *event = event_write(c->call.source, c->call.v, c->call.n, c->call.window, &len);
    uint64_t arrival_ms = c->call.n > 0 ? c->call.v[c->call.n - 1]->time_ms : 0;
    const struct function_call call = {.account = job->account,
                                       .name = job->mapping->function,
                                       .event = event,
                                       .len = len,
                                       .wait_ms = PROCESS_WAIT_MS,
                                       .arrival_ms = arrival_ms,
                                       .withdrawn = is_withdrawn,
                                       .cancelled = is_cancelled,
                                       .user = c->held};
    function_call(&call, &c->answer);
    bool failed = c->answer.outcome == FUNCTION_FAILED;
    if (failed || c->answer.outcome == FUNCTION_RETURNED) {
        struct job *j = c->held->run->job;
        job_metrics_add(j, JOB_METER_INVOKED, "", (double)c->call.n);
        job_metrics_add(j, JOB_METER_FAILED_INVOKE, "", failed ? (double)c->call.n : 0);
    }
    free(event);
}

/* Formats a function's error payload, {"errorType": "ValueError", "errorMessage": "no number"}, as
 * "ValueError: no number". */
static void format_function_error(const struct function_result *a, char out[256])
{
    json_t *error = a->len > 0 ? json_loadb((const char *)a->payload, a->len, 0, NULL) : NULL;
    const char *type = json_string_value(json_object_get(error, "errorType")),
               *message = json_string_value(json_object_get(error, "errorMessage"));
    if (message != NULL) {
        snprintf(out, 256, "%.60s%s%.180s", type != NULL ? type : "", type != NULL ? ": " : "",
                 message);
    } else {
        snprintf(out, 256, "%.250s", a->err);
    }
    json_decref(error);
}

static void call_done(struct env_msg *m)
{
    struct lease_call *c = container_of(m, struct lease_call, work.msg);
    struct mapping_lease *h = c->held;
    char err[ERR_MAX] = "";
    if (c->answer.outcome == FUNCTION_FAILED) {
        format_function_error(&c->answer, err);
    } else {
        err_set(err, "%s", c->answer.err);
    }
    h->calling--;
    mapping_shard_called(h->shard, c->lane,
                         &(struct mapping_call_result){.outcome = c->answer.outcome,
                                                       .published = c->answer.published,
                                                       .payload = (const char *)c->answer.payload,
                                                       .len = c->answer.len,
                                                       .err = err,
                                                       .too_large = c->answer.too_large,
                                                       .retry_after_ms = c->answer.retry_after_ms});
    function_result_free(&c->answer);
    mapping_lease_wake(h);
}

static void ops_call(void *user, const struct mapping_call *call)
{
    struct mapping_lease *h = user;
    struct lease_call *c = &h->calls[call->lane];
    *c = (struct lease_call){
        .work = {.run = call_run, .done = call_done}, .held = h, .lane = call->lane, .call = *call};
    h->calling++;
    job_submit_task(h->run->job, &c->work);
}

static uint64_t ops_now_ms(void *user)
{
    return env_boot_ns(((struct mapping_lease *)user)->run->loop) / 1000000 + 1;
}
static uint64_t ops_wall_ms(void *user)
{
    return env_wall_ms(((struct mapping_lease *)user)->run->loop);
}
static uint64_t ops_retention_ms(void *user)
{
    return job_retention_ms(((struct mapping_lease *)user)->run->job);
}
static bool ops_never_expires(void *user)
{
    return job_source_never_expires(((struct mapping_lease *)user)->run->job);
}
static uint64_t ops_random(void *user)
{
    return env_random_u64(((struct mapping_lease *)user)->run->loop);
}
static void ops_log(void *user, const char *line)
{
    job_log_loss(((struct mapping_lease *)user)->run->job, "%s", line);
}

/* ---- completing the consumer's callbacks ---- */

static void report_state(struct mapping_lease *h)
{
    Sluice__JobState state;
    mapping_shard_get_state(h->shard, &state);
    job_report_shard_state(h->run->job, h->consumer->stream_id, h->consumer->shard, &state);
}

static void close_shard_state(struct mapping_lease *h)
{
    mapping_store_detach(h);
    failures_detach(h);
    mapping_dead_letters_cancel(h);
    if (h->shard != NULL) {
        Sluice__JobState last;
        mapping_shard_get_state(h->shard, &last);
        job_report_shard_released(h->run->job, h->consumer->stream_id, h->consumer->shard, &last);
        mapping_shard_close(h->shard);
        h->shard = NULL;
    }
}

static void release_lease(struct mapping_lease *h)
{
    close_shard_state(h);
    env_timer_close(&h->timer);
    h->consumer->state = NULL;
    free(h);
}

static void end_saved(int code, void *user)
{
    struct mapping_lease *h = user;
    h->end_saved = code == 0;
    h->end_saving = h->end_saved;
    if (code != 0) { /* the consumer will call shard_ended again */
        h->wait = LEASE_IDLE;
        sluice_consumer_done(h->consumer, SLUICE_CONSUMER_AGAIN);
    } else {
        mapping_lease_wake(h);
    }
}

/* Starts saving the shard's final checkpoint once all its records are done. Returns true if the
 * shard_ended callback can complete, with *code. */
static bool save_end(struct mapping_lease *h, int *code)
{
    if (!h->end_saving && mapping_shard_done(h->shard)) {
        h->end_saving = true;
        int failed = sluice_consumer_checkpoint_begin(h->consumer, NULL, end_saved, h);
        h->end_saving = failed == 0;
        *code = failed != 0 ? SLUICE_CONSUMER_AGAIN : 0;
        return failed != 0;
    }
    return h->end_saved;
}

/* Does the shard's due work and sets *wait to the ms until the next step. Returns true if the
 * pending consumer callback can complete, with *code. */
static bool step_lease(struct mapping_lease *h, int *code, uint64_t *wait)
{
    *code = 0;
    *wait = STEP_INTERVAL_MAX_MS;
    if (h->wait == LEASE_LOST) {
        return h->calling == 0;
    }
    if (h->shard == NULL) {
        return false;
    }
    mapping_store_report_refusal(h);
    failures_pump(h->run);
    mapping_dead_letters_report(h);
    bool holds = sluice_consumer_holds(h->consumer), wanted_back = consumer_wants_back(h->consumer);
    if (!holds ||
        (wanted_back && (h->wait == LEASE_RECORDS || h->wait == LEASE_ENDING) && !h->end_saving)) {
        /* complete the callback, so that the consumer can renew or hand over the lease */
        *code = SLUICE_CONSUMER_AGAIN;
        return h->wait != LEASE_IDLE && !h->end_saving;
    }
    if (h->wait == LEASE_RECORDS && h->taken < h->records.n) {
        h->taken = mapping_shard_accept(h->shard, &h->records, h->taken);
    }
    *wait = min_u64(STEP_INTERVAL_MAX_MS, mapping_shard_step(h->shard));
    report_state(h);
    if ((h->wait == LEASE_RECORDS || h->wait == LEASE_ENDING) &&
        mapping_shard_needs_restart(h->shard)) {
        *code = SLUICE_CONSUMER_RESTART;
        return mapping_shard_settled(h->shard);
    }
    return h->wait == LEASE_RECORDS    ? h->taken == h->records.n
           : h->wait == LEASE_ENDING   ? save_end(h, code)
           : h->wait == LEASE_SHUTDOWN ? mapping_shard_settled(h->shard)
                                       : false;
}

/* Releases or resets the shard, as the result of a completed consumer callback requires. */
static void after_callback(struct mapping_lease *h, enum lease_callback wait, int code)
{
    if (wait == LEASE_LOST || (wait == LEASE_ENDING && code == 0)) {
        release_lease(h);
    } else if (code == SLUICE_CONSUMER_RESTART) {
        close_shard_state(h);
        env_timer_stop(&h->timer);
    }
}

static void on_timer(struct env_timer *t)
{
    struct mapping_lease *h = container_of(t, struct mapping_lease, timer);
    struct sluice_consumer_shard *s = h->consumer;
    int code;
    uint64_t wait;
    if (!step_lease(h, &code, &wait)) {
        env_timer_start_ms(&h->timer, wait);
        return;
    }
    enum lease_callback what = h->wait;
    h->wait = LEASE_IDLE;
    env_timer_start_ms(&h->timer, wait);
    after_callback(h, what, code);
    sluice_consumer_done(s, code);
}

void mapping_lease_wake(struct mapping_lease *h)
{
    env_timer_start_ms(&h->timer, 0);
}

/* Handles a consumer callback of the kind `what`. Returns its result if it can complete at once,
 * otherwise SLUICE_CONSUMER_LATER. */
static int start_callback(struct mapping_lease *h, enum lease_callback what)
{
    int code;
    uint64_t wait;
    h->wait = what;
    bool now = step_lease(h, &code, &wait);
    env_timer_start_ms(&h->timer, wait);
    if (!now) {
        return SLUICE_CONSUMER_LATER;
    }
    h->wait = LEASE_IDLE;
    after_callback(h, what, code);
    return code;
}

/* ---- callbacks for the consumer ---- */

static void open_shard_state(struct mapping_lease *h, const char *state, size_t len)
{
    const struct sluice_consumer_shard *s = h->consumer;
    const struct mapping_ops ops = {.call = ops_call,
                                    .write_dead_letters = mapping_dead_letters_write,
                                    .fail = failures_report,
                                    .save = mapping_store_save,
                                    .now_ms = ops_now_ms,
                                    .wall_ms = ops_wall_ms,
                                    .retention_ms = ops_retention_ms,
                                    .never_expires = ops_never_expires,
                                    .random = ops_random,
                                    .log = ops_log,
                                    .user = h};
    const struct mapping_saved_state past = {.checkpoint = h->checkpoint,
                                             .note = s->note,
                                             .note_len = s->note_len,
                                             .state = state,
                                             .state_len = len};
    sluice__job_state__init(&h->counted);
    h->shard = mapping_shard_open(&h->run->mapping, &ops, s->shard, &past);
}

void mapping_lease_state_loaded(struct mapping_lease *h, int code, const char *state, size_t len)
{
    if (code == 0) {
        open_shard_state(h, state, len);
    } else {
        job_log(h->run->job, "stream '%s', shard %u: cannot read the window state: %s",
                h->consumer->stream, h->consumer->shard, sluice_error_text(code));
    }
    h->wait = LEASE_IDLE;
    sluice_consumer_done(h->consumer, code == 0 ? 0 : SLUICE_CONSUMER_AGAIN);
}

int mapping_lease_initialize(struct sluice_consumer_shard *s,
                             const struct sluice_consumer_position *checkpoint)
{
    struct mapping_lease *h = s->state;
    if (h == NULL) {
        h = s->state = xcalloc(1, sizeof *h);
        h->run = s->user;
        h->consumer = s;
        env_timer_init(h->run->loop, &h->timer, on_timer);
    }
    close_shard_state(h); /* on a restart, discard the shard's previous state */
    h->end_saved = h->end_saving = false;
    h->checkpoint = checkpoint != NULL ? *checkpoint : (struct sluice_consumer_position){0};
    if (h->run->mapping.tumbling_ms != 0 || mapping_note_state_id(s->note, s->note_len) != 0) {
        h->wait = LEASE_LOADING;
        mapping_store_fetch(h, mapping_note_state_id(s->note, s->note_len));
        return SLUICE_CONSUMER_LATER;
    }
    open_shard_state(h, NULL, 0);
    return 0;
}

int mapping_lease_records(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct mapping_lease *h = s->state;
    job_count_prefetched(h->run->job);
    mapping_shard_set_created(h->shard, s->created_s);
    if (r->n == 0) {
        mapping_shard_idle(h->shard, r);
    }
    h->records = *r;
    h->taken = 0;
    return start_callback(h, LEASE_RECORDS);
}

bool mapping_lease_wants_tip(const struct sluice_consumer_shard *s)
{
    const struct mapping_lease *h = s->state;
    return h != NULL && h->shard != NULL && mapping_shard_wants_tip(h->shard);
}

int mapping_lease_ended(struct sluice_consumer_shard *s)
{
    struct mapping_lease *h = s->state;
    mapping_shard_set_created(h->shard, s->created_s);
    mapping_shard_end(h->shard);
    return start_callback(h, LEASE_ENDING);
}

int mapping_lease_shutdown(struct sluice_consumer_shard *s)
{
    struct mapping_lease *h = s->state;
    if (h->shard == NULL) {
        return 0;
    }
    mapping_shard_stop(h->shard);
    atomic_store(&h->stopping, true);
    return start_callback(h, LEASE_SHUTDOWN);
}

int mapping_lease_lost(struct sluice_consumer_shard *s)
{
    struct mapping_lease *h = s->state;
    if (h == NULL) {
        return 0;
    }
    if (h->shard != NULL) {
        mapping_shard_stop(h->shard);
    }
    atomic_store(&h->cancel, true);
    return start_callback(h, LEASE_LOST);
}
