/* shard_promise.c: see shard_promise.h. A promise follows from applied entries alone, so it needs
 * no quorum round, and that of a deposed leader is still true. */
#include "server/shard/shard_promise.h"

#include <string.h>

#include "proto/base.h"
#include "proto/source_steps.h"
#include "server/shard/shard_committed.h"
#include "server/state/map/map_view.h"

enum { TICK_RETRY_MS = 20 }; /* another entry of the leader may be in flight */

/* Returns 0 unless the shard belongs to a view's table. */
static uint64_t get_view_version(const struct shard *s)
{
    const struct map_stream *t =
        cluster_map_stream_by_id(s->lane->map, s->state.identity.stream_id);
    return map_stream_is_owned_view(t) ? t->columns->view_version : 0;
}

static struct shard_completion get_promise(const struct shard *s, bool is_view)
{
    if (is_view) {
        return s->state.complete;
    }
    uint64_t time_ms = shard_count_unstable(s) > 0 ? shard_stable_time_ms(s)
                                                   : shard_limit_to_end_ms(s, s->state.time_ms);
    return (struct shard_completion){.time_ms = time_ms, .offset = shard_visible_end(s, false)};
}

/* Such a time comes from a clock that was wrong. Waiting for it would stop the reader. */
static bool is_far_ahead(const struct shard *s, uint64_t time_ms)
{
    return time_ms > env_wall_ms(s->lane->env) + CLOCKS_AGREE_MS;
}

/* The versions of two leaders differ, and none is 0. */
static uint64_t get_board_version(const struct shard *s)
{
    return s->term << 40 | s->board.changes;
}

static bool is_satisfied(const struct shard *s, const struct promising *p)
{
    if (p->is_writer) {
        return get_board_version(s) != p->version;
    }
    return get_promise(s, p->is_view).time_ms >= p->wanted_ms || is_far_ahead(s, p->wanted_ms) ||
           shard_end_is_final(s, false);
}

static void send_reply(struct shard *s, struct request *r)
{
    const struct promising *p = &r->u.promise;
    const struct shard_completion promise = get_promise(s, p->is_view);
    Sluice__PromiseReply reply = SLUICE__PROMISE_REPLY__INIT;
    reply.time_ms = promise.time_ms;
    if (!p->is_writer && is_far_ahead(s, p->wanted_ms)) {
        reply.time_ms = max_u64(reply.time_ms, p->wanted_ms);
    }
    if (p->is_writer && p->is_view) { /* its next rows must not precede the ones that exist */
        reply.time_ms = max_u64(reply.time_ms, s->state.highest_ms);
    }
    reply.offset = promise.offset;
    reply.held = shard_count_unstable(s) > 0;
    reply.wanted_ms = p->is_writer ? s->board.wanted_ms : p->wanted_ms;
    reply.version = p->is_writer ? get_board_version(s) : 0;
    reply.pace_ms = p->is_writer ? s->board.pace_ms : 0;
    reply.first_offset = s->state.first;
    request_answer(r, FRAME_PROMISE_REPLY, &reply);
}

/* ---- waiting ---- */

static void stop_waiting(struct request *r)
{
    LIST_REMOVE(r, u.promise.waiters);
    env_timer_close(&r->u.promise.timer);
}

void shard_promise_wake(struct shard *s)
{
    struct request *r, *next;
    LIST_FOREACH_SAFE(r, &s->promises, u.promise.waiters, next)
    {
        if (is_satisfied(s, &r->u.promise)) {
            stop_waiting(r);
            send_reply(s, r);
        }
    }
}

void shard_promise_reject(struct shard *s, int code)
{
    while (!LIST_EMPTY(&s->promises)) {
        struct request *r = LIST_FIRST(&s->promises);
        stop_waiting(r);
        request_error(r, code, NULL, 0, 0);
    }
}

/* A pace counts as a change even if it is repeated, because workers let it expire. */
static void change_board(struct shard *s, uint64_t wanted_ms, const uint64_t *pace_ms)
{
    if (wanted_ms > s->board.wanted_ms || pace_ms != NULL) {
        s->board.wanted_ms = max_u64(s->board.wanted_ms, wanted_ms);
        s->board.pace_ms = pace_ms != NULL ? *pace_ms : s->board.pace_ms;
        s->board.changes++;
        shard_promise_wake(s);
    }
}

/* Does what a reader's promise needs now, and returns the time until the next attempt. A reader can
 * never make a view's query wait for a time in the future. */
static uint64_t pursue_promise(struct shard *s, uint64_t wanted_ms, bool is_view)
{
    uint64_t now_ms = env_wall_ms(s->lane->env);
    if (is_view) {
        change_board(s, min_u64(wanted_ms, source_step_end_ms(now_ms)), NULL);
        return wanted_ms > source_step_end_ms(now_ms) ? SOURCE_STEP_MS : UINT64_MAX;
    }
    if (now_ms < wanted_ms) {
        return wanted_ms - now_ms;
    }
    if (s->time_in_flight < wanted_ms && shard_clocks_heard(s) && shard_time(s) >= wanted_ms) {
        shard_nudge(s);
    }
    return shard_count_unstable(s) > 0 ? SOURCE_STEP_MS : TICK_RETRY_MS;
}

static void on_timer(struct env_timer *t)
{
    struct request *r = container_of(t, struct request, u.promise.timer);
    struct shard *s = r->shard_at;
    const struct promising *p = &r->u.promise;
    uint64_t waited_ms = (env_now_ns(s->lane->env) - r->arrived_ns) / 1000000;
    if (waited_ms >= p->wait_ms || is_satisfied(s, p)) {
        stop_waiting(r);
        send_reply(s, r);
        return;
    }
    uint64_t delay_ms = p->is_writer ? UINT64_MAX : pursue_promise(s, p->wanted_ms, p->is_view);
    env_timer_start_ms(t, min_u64(delay_ms, p->wait_ms - waited_ms));
}

static void start_waiting(struct shard *s, struct request *r)
{
    struct promising *p = &r->u.promise;
    if (p->wait_ms == 0 || is_satisfied(s, p)) {
        send_reply(s, r);
    } else if (env_timer_init(s->lane->env, &p->timer, on_timer) != 0) {
        request_error(r, SLUICE_E_MEMORY, NULL, 0, 0);
    } else {
        LIST_INSERT_HEAD(&s->promises, r, u.promise.waiters);
        env_timer_start_ms(&p->timer, 0);
    }
}

/* ---- completing a view's table ---- */

static void on_complete_applied(struct group_propose *p, int status)
{
    struct request *r = container_of(p, struct request, u.promise.propose);
    if (status != 0) {
        request_error(r, status, NULL, 0, 0);
    } else {
        send_reply(r->shard_at, r);
    }
}

/* The time is a fact, whoever reports it. Its offset is known only while the table has no row of a
 * later step, which a worker that repeats earlier steps cannot rule out. After an edit, the results
 * of the previous SQL no longer count as current. */
static void propose_complete(struct shard *s, struct request *r)
{
    struct promising *p = &r->u.promise;
    if (p->complete_ms <= s->state.complete.time_ms || p->complete_ms <= s->highest_in_flight ||
        p->version < get_view_version(s)) {
        send_reply(s, r);
        return;
    }
    const struct shard_entry e = {.kind = SHARD_ENTRY_COMPLETE,
                                  .complete = {p->complete_ms, s->next_in_flight}};
    uint8_t bytes[SHARD_ENTRY_MAX];
    size_t n = shard_entry_encode(&e, bytes);
    void *data = group_buffer_alloc(n);
    int code = SLUICE_E_MEMORY;
    if (data != NULL) {
        memcpy(data, bytes, n);
        code =
            group_propose(s->group, &p->propose, data, (uint32_t)n, 0, 0, 0, on_complete_applied);
    }
    if (code != 0) {
        group_buffer_free(data);
        request_error(r, code, NULL, 0, 0);
    }
}

void shard_promise(struct shard *s, struct request *r)
{
    struct promising *p = &r->u.promise;
    r->shard_at = s;
    if (!shard_request_ok(s, r)) {
        return;
    }
    if (!s->ready || s->phase != SHARD_RUNNING || !s->state.opened || s->lane->map == NULL) {
        shard_not_leader(s, r);
        return;
    }
    p->is_view = get_view_version(s) != 0;
    if (!p->is_writer) { /* rounding limits the entries that readers can cause */
        p->wanted_ms = source_step_end_ms(
            p->wanted_ms == PROMISE_NOW ? env_wall_ms(s->lane->env) : max_u64(p->wanted_ms, 1) - 1);
    } else if (p->complete_ms != 0 && p->is_view) {
        propose_complete(s, r);
        return;
    } else if (p->wait_ms == 0) {
        change_board(s, p->wanted_ms, p->sets_pace ? &p->pace_ms : NULL);
    }
    start_waiting(s, r);
}
