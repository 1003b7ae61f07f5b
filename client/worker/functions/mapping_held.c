/* Shards as the consumer library gives them. Its functions take records and return at once, or answer later:
 * when there is room, or when all is done. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/consumer/consumer_host.h"
#include "client/worker/functions/mapping_run.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum {
    LOOK_MS = 1000,         /* at the latest */
    FREE_PROCESS_MS = 30000 /* how long a call waits for a process of the function */
};

/* ---- the world of a shard --------------------------------------------------------------------------- */

static bool is_cancelled(void *user)
{
    const struct held *h = user;
    return atomic_load(&h->cancel) || atomic_load(&h->run->cancel);
}

static void call_run(struct job_task *w)
{
    struct held_call *c = container_of(w, struct held_call, work);
    const Sluice__JobInfo *job = c->held->run->task->job;
    size_t len;
    char *event = event_write(c->call.source, c->call.v, c->call.n, c->call.window, &len);
    const struct function_call call = {.account = job->account,
                                       .name = job->mapping->function,
                                       .event = event,
                                       .len = len,
                                       .wait_ms = FREE_PROCESS_MS,
                                       .cancelled = is_cancelled,
                                       .user = c->held};
    function_call(&call, &c->answer);
    free(event);
}

/* {"errorType": "ValueError", "errorMessage": "no number"} in words. */
static void tell_error(const struct function_answer *a, char out[256])
{
    json_t *error = a->len > 0 ? json_loadb((const char *)a->payload, a->len, 0, NULL) : NULL;
    const char *type = json_string_value(json_object_get(error, "errorType")),
               *message = json_string_value(json_object_get(error, "errorMessage"));
    if (message != NULL) {
        snprintf(out, 256, "%.60s%s%.180s", type != NULL ? type : "", type != NULL ? ": " : "",
                 message);
    } else {
        snprintf(out, 256, "%.250s", a->why);
    }
    json_decref(error);
}

static void call_done(struct env_msg *m)
{
    struct held_call *c = container_of(m, struct held_call, work.msg);
    struct held *h = c->held;
    char why[ERR_MAX] = "";
    if (c->answer.outcome == FUNCTION_FAILED) {
        tell_error(&c->answer, why);
    } else {
        err_set(why, "%s", c->answer.why);
    }
    h->calling--;
    mapping_shard_called(h->shard, c->lane,
                         &(struct mapping_answer){.outcome = c->answer.outcome,
                                                  .handled = c->answer.handled,
                                                  .payload = (const char *)c->answer.payload,
                                                  .len = c->answer.len,
                                                  .why = why,
                                                  .retry_after_ms = c->answer.retry_after_ms});
    function_answer_free(&c->answer);
    held_soon(h);
}

static void world_call(void *user, const struct mapping_call *call)
{
    struct held *h = user;
    struct held_call *c = &h->calls[call->lane];
    *c = (struct held_call){
        .work = {.run = call_run, .done = call_done}, .held = h, .lane = call->lane, .call = *call};
    h->calling++;
    job_submit_task(h->run->job, &c->work);
}

static uint64_t world_now_ms(void *user)
{
    return env_boot_ns(((struct held *)user)->run->loop) / 1000000 + 1;
}
static uint64_t world_wall_ms(void *user)
{
    return env_wall_ms(((struct held *)user)->run->loop);
}
static uint64_t world_retention_ms(void *user)
{
    return job_retention_ms(((struct held *)user)->run->job);
}
static uint64_t world_random(void *user)
{
    return env_random_u64(((struct held *)user)->run->loop);
}
static void world_log(void *user, const char *line)
{
    job_log(((struct held *)user)->run->job, "%s", line);
}

/* ---- answers to the consumer ------------------------------------------------------------------------------ */

static void tell(struct held *h)
{
    Sluice__JobState state;
    mapping_shard_tell(h->shard, &state);
    job_tell(h->run->job, h->consumer->stream_id, h->consumer->shard, &state);
}

static void forget_shard(struct held *h)
{
    keep_leave(h);
    failures_leave(h);
    if (h->shard != NULL) {
        Sluice__JobState last;
        mapping_shard_tell(h->shard, &last);
        job_leave(h->run->job, h->consumer->stream_id, h->consumer->shard, &last);
        mapping_shard_close(h->shard);
        h->shard = NULL;
    }
}

static void leave(struct held *h)
{
    forget_shard(h);
    env_timer_close(&h->timer);
    h->consumer->state = NULL;
    free(h);
}

static void end_saved(int code, void *user)
{
    struct held *h = user;
    h->end_saved = code == 0;
    h->end_saving = h->end_saved;
    if (code != 0) { /* the consumer asks again */
        h->wait = HELD_NOTHING;
        sluice_consumer_done(h->consumer, SLUICE_CONSUMER_AGAIN);
    } else {
        held_soon(h);
    }
}

/* Begins to save that the shard is done. True: it is. */
static bool save_end(struct held *h, int *code)
{
    if (!h->end_saving && mapping_shard_done(h->shard)) {
        h->end_saving = true;
        int wrong = sluice_consumer_checkpoint_begin(h->consumer, NULL, end_saved, h);
        h->end_saving = wrong == 0;
        *code = wrong != 0 ? SLUICE_CONSUMER_AGAIN : 0;
        return wrong != 0;
    }
    return h->end_saved;
}

/* Does what is due. True: the consumer's function that waits has this answer. */
static bool look(struct held *h, int *code, uint64_t *wait)
{
    *code = 0;
    *wait = LOOK_MS;
    if (h->wait == HELD_LOST) {
        return h->calling == 0;
    }
    if (h->shard == NULL) {
        return false;
    }
    keep_refused(h);
    failures_pump(h->run);
    bool holds = sluice_consumer_holds(h->consumer), asked = consumer_wants_back(h->consumer);
    if (!holds || (asked && (h->wait == HELD_RECORDS || h->wait == HELD_END) && !h->end_saving)) {
        *code = SLUICE_CONSUMER_AGAIN; /* so that the consumer goes on */
        return h->wait != HELD_NOTHING && !h->end_saving;
    }
    if (h->wait == HELD_RECORDS && h->taken < h->records.n) {
        h->taken = mapping_shard_take(h->shard, &h->records, h->taken);
    }
    *wait = min_u64(LOOK_MS, mapping_shard_step(h->shard));
    tell(h);
    if ((h->wait == HELD_RECORDS || h->wait == HELD_END) && mapping_shard_wants_anew(h->shard)) {
        *code = SLUICE_CONSUMER_RESTART;
        return mapping_shard_settled(h->shard);
    }
    return h->wait == HELD_RECORDS    ? h->taken == h->records.n
           : h->wait == HELD_END      ? save_end(h, code)
           : h->wait == HELD_SHUTDOWN ? mapping_shard_settled(h->shard)
                                      : false;
}

/* The answer was given: what follows from it. */
static void answered(struct held *h, enum held_wait wait, int code)
{
    if (wait == HELD_LOST || (wait == HELD_END && code == 0)) {
        leave(h);
    } else if (code == SLUICE_CONSUMER_RESTART) {
        forget_shard(h);
        env_timer_stop(&h->timer);
    }
}

static void timer(struct env_timer *t)
{
    struct held *h = container_of(t, struct held, timer);
    struct sluice_consumer_shard *s = h->consumer;
    int code;
    uint64_t wait;
    if (!look(h, &code, &wait)) {
        env_timer_start_ms(&h->timer, wait);
        return;
    }
    enum held_wait what = h->wait;
    h->wait = HELD_NOTHING;
    env_timer_start_ms(&h->timer, wait);
    answered(h, what, code);
    sluice_consumer_done(s, code);
}

void held_soon(struct held *h)
{
    env_timer_start_ms(&h->timer, 0);
}

/* A function of the consumer: what can be answered at once is. */
static int answer(struct held *h, enum held_wait what)
{
    int code;
    uint64_t wait;
    h->wait = what;
    bool now = look(h, &code, &wait);
    env_timer_start_ms(&h->timer, wait);
    if (!now) {
        return SLUICE_CONSUMER_LATER;
    }
    h->wait = HELD_NOTHING;
    answered(h, what, code);
    return code;
}

/* ---- the consumer's functions -------------------------------------------------------------------------------- */

static void begin(struct held *h, const char *state, size_t len)
{
    const struct sluice_consumer_shard *s = h->consumer;
    const struct mapping_world world = {.call = world_call,
                                        .fail = failures_tell,
                                        .save = keep_save,
                                        .now_ms = world_now_ms,
                                        .wall_ms = world_wall_ms,
                                        .retention_ms = world_retention_ms,
                                        .random = world_random,
                                        .log = world_log,
                                        .user = h};
    const struct mapping_past past = {.checkpoint = h->checkpoint,
                                      .note = s->note,
                                      .note_len = s->note_len,
                                      .state = state,
                                      .state_len = len};
    h->shard = mapping_shard_open(&h->run->mapping, &world, s->shard, &past);
}

void held_state(struct held *h, int code, const char *state, size_t len)
{
    if (code == 0) {
        begin(h, state, len);
    } else {
        job_log(h->run->job, "stream '%s', shard %u: the state of its window cannot be read: %s",
                h->consumer->stream, h->consumer->shard, sluice_error_text(code));
    }
    h->wait = HELD_NOTHING;
    sluice_consumer_done(h->consumer, code == 0 ? 0 : SLUICE_CONSUMER_AGAIN);
}

int held_initialize(struct sluice_consumer_shard *s,
                    const struct sluice_consumer_position *checkpoint)
{
    struct held *h = s->state;
    if (h == NULL) {
        h = s->state = xcalloc(1, sizeof *h);
        h->run = s->user;
        h->consumer = s;
        env_timer_init(h->run->loop, &h->timer, timer);
    }
    forget_shard(h); /* it begins anew */
    h->end_saved = h->end_saving = false;
    h->checkpoint = checkpoint != NULL ? *checkpoint : (struct sluice_consumer_position){0};
    if (h->run->mapping.tumbling_ms != 0) {
        h->wait = HELD_STATE;
        keep_fetch(h, mapping_note_state(s->note, s->note_len));
        return SLUICE_CONSUMER_LATER;
    }
    begin(h, NULL, 0);
    return 0;
}

int held_records(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct held *h = s->state;
    job_count_prefetched(h->run->job);
    mapping_shard_created(h->shard, s->created_s);
    if (r->n == 0) {
        mapping_shard_idle(h->shard, r->millis_behind);
    }
    h->records = *r;
    h->taken = 0;
    return answer(h, HELD_RECORDS);
}

int held_ended(struct sluice_consumer_shard *s)
{
    struct held *h = s->state;
    mapping_shard_created(h->shard, s->created_s);
    mapping_shard_end(h->shard);
    return answer(h, HELD_END);
}

int held_shutdown(struct sluice_consumer_shard *s)
{
    struct held *h = s->state;
    if (h->shard == NULL) {
        return 0;
    }
    mapping_shard_stop(h->shard);
    return answer(h, HELD_SHUTDOWN);
}

int held_lost(struct sluice_consumer_shard *s)
{
    struct held *h = s->state;
    if (h == NULL) {
        return 0;
    }
    atomic_store(&h->cancel, true);
    return answer(h, HELD_LOST);
}
