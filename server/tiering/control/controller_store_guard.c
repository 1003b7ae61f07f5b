/* controller_store_guard.c: calls that wait for a restore point, and the rate limit of the rounds
 * that they request. All waiting calls share one round. */
#include "server/tiering/control/store_guard_impl.h"

#include <stdlib.h>

#include "proto/internal_stream.h"
#include "proto/unpack.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_internal.h"
#include "server/state/map/topic_settings.h"
#include "server/tiering/store/point_request.h"

enum {
    WAITERS_MAX = CALLS_MAX / 4,
    DEFERRAL_MS = 120000,
    RETRY_MIN_MS = 200,
    RETRY_MAX_MS = 10000,
    TOKENS_PER_S = 1000 /* so a round's cost is the interval that it needs, in ms */
};

#define STORE_IS_PAUSED "the store is paused"

static const struct {
    uint64_t interval_ms, burst;
} limits[GUARD_BUDGETS] = {[GUARD_BUDGET_CHANGES] = {2000, 30},
                           [GUARD_BUDGET_TRIMS] = {4000, 10},
                           [GUARD_BUDGET_DELETIONS] = {2000, 5},
                           [GUARD_BUDGET_QUIET_DELETIONS] = {10000, 5}};

struct guard_waiter {
    TAILQ_ENTRY(guard_waiter) next;
    struct call *call;
    struct guard_demand demand;
    bool whole;    /* otherwise only `stream_id` is needed */
    bool required; /* the change is refused if it gets no point */
    uint8_t stream_id[16];
    uint64_t since_ms;       /* by store_round_time() */
    bool resumable;          /* its next attempt can be recognized by `key` */
    uint8_t key[16];         /* as in struct deferred_change */
    struct saved_ends *ends; /* can serve the call instead of a round; may be NULL */
};

/* ---- what the backup has ---- */

bool store_guard_protects(struct controller *c, const struct map_stream *stream)
{
    const Sluice__StoreConfig *m = store_control_config(c);
    return m != NULL && store_config_backs_up(m) && m->fenced[0] == '\0' &&
           (stream == NULL || !store_config_excludes(m, map_stream_store_id(c->map, stream)));
}

bool store_guard_is_in_doubt(const struct controller *c)
{
    return c->store->config.m->paused || c->store->rounds.failures > 0 ||
           store_guard_outage(c, &(struct guard_demand){0}) != NULL;
}

bool store_guard_skips_shard(const struct controller *c, const struct map_shard *shard)
{
    const struct actual_group *a = actual_group(c, shard->group);
    return shard->coming || (shard->origin.restored && group_led(c, a) && !a->opened);
}

const struct backup_entry *store_guard_entry(const struct controller *c,
                                             const struct map_shard *shard)
{
    const struct backup_entry *e =
        backup_table_find(&c->store->rounds.catalog.table, shard->stream->id, shard->shard);
    return e != NULL && e->group == shard->group ? e : NULL;
}

static bool has_shards(const struct controller *c, const struct map_stream *s, uint64_t since_ms)
{
    for (unsigned i = 0; s != NULL && i < s->n_shards; i++) {
        const struct backup_entry *e = store_guard_entry(c, &s->shards[i]);
        if ((e == NULL || e->captured_ms < since_ms) &&
            !store_guard_skips_shard(c, &s->shards[i])) {
            return false;
        }
    }
    return true;
}

bool store_guard_has_stream(const struct controller *c, const struct map_stream *stream,
                            uint64_t since_ms)
{
    return has_shards(c, stream, since_ms) &&
           has_shards(c, map_stream_copy(c->map, stream), since_ms);
}

/* ---- rounds ---- */

bool store_guard_request_round(struct controller *c, struct guard_demand *d)
{
    struct store_guard *g = c->store->guard;
    uint64_t now = controller_now(c);
    enum guard_budget budget = d->budget;
    bool joins = g->requested_ms == now;
    bool due = now >= d->retry_ms && c->store->rounds.phase == ROUND_IDLE;
    if (!joins && due && quota_wait_ms(&g->budgets[budget], limits[budget].interval_ms, now) > 0) {
        return false;
    }
    if (g->unserved_ms == 0 && now >= d->retry_ms) {
        g->unserved_ms = now;
    }
    if (!joins && due) {
        quota_take(&g->budgets[budget], limits[budget].interval_ms, now);
        g->requested_ms = now;
        store_round_request(c, d->reason);
        c->store->rounds.next_ms = 0; /* even if another stream has long kept rounds incomplete */
    }
    if (joins || due) {
        d->retry_ms = now + min_u64(RETRY_MIN_MS + (now - d->began_ms) / 2, RETRY_MAX_MS);
    }
    return true;
}

void store_guard_round_committed(struct controller *c)
{
    struct store_guard *g = c->store->guard;
    g->unserved_ms = 0;
    backup_point_describe(&c->store->rounds.point, &g->last);
    const struct access_object *o =
        store_find_object(c->store->rounds.round_map, STORE_BACKUP_NAME);
    Sluice__StoreBackup *status =
        o != NULL ? sluice__store_backup__unpack(unpack_memory(), o->n, o->body) : NULL;
    g->last_restores = status != NULL ? status->restores : 0;
    sluice__store_backup__free_unpacked(status, NULL);
}

/* ---- deferred changes ---- */

/* Returns the key's entry, or else the one that expires first. */
static struct deferred_change *find_deferred(struct store_guard *g, const uint8_t key[16])
{
    struct deferred_change *oldest = g->deferred;
    for (struct deferred_change *d = g->deferred; d < g->deferred + DEFERRED_CHANGES_MAX; d++) {
        if (memcmp(d->key, key, sizeof d->key) == 0) {
            return d;
        }
        oldest = d->until_ms < oldest->until_ms ? d : oldest;
    }
    return oldest;
}

static void defer_change(struct controller *c, const struct guard_waiter *w)
{
    struct deferred_change *d = find_deferred(c->store->guard, w->key);
    *d = (struct deferred_change){.since_ms = w->since_ms,
                                  .until_ms = controller_now(c) + DEFERRAL_MS};
    memcpy(d->key, w->key, sizeof d->key);
}

/* Returns the time from which a round serves the call. */
static uint64_t resume_change(struct controller *c, const uint8_t key[16])
{
    struct deferred_change *d = find_deferred(c->store->guard, key);
    if (memcmp(d->key, key, sizeof d->key) != 0 || controller_now(c) >= d->until_ms) {
        return store_round_time(c);
    }
    d->until_ms = 0;
    return d->since_ms;
}

/* ---- waiting calls ---- */

/* `key` is as in struct deferred_change. With NULL, the call needs a round from since_ms on.
 * Returns NULL if the call has failed. */
static struct guard_waiter *add_waiter(struct call *call, const struct map_stream *stream,
                                       const uint8_t *key, uint64_t since_ms,
                                       enum backup_reason reason, bool required)
{
    struct controller *c = call->c;
    struct store_guard *g = c->store->guard;
    if (g->n_waiters == WAITERS_MAX) {
        call_error(call, SLUICE_E_BUSY, "too many requests are waiting for a restore point");
        return NULL;
    }
    struct guard_waiter *w = xmalloc(sizeof *w);
    *w = (struct guard_waiter){.call = call,
                               .demand = {.reason = reason, .began_ms = controller_now(c)},
                               .whole = stream == NULL,
                               .required = required,
                               .since_ms = key != NULL ? resume_change(c, key) : since_ms,
                               .resumable = key != NULL};
    if (key != NULL) {
        memcpy(w->key, key, sizeof w->key);
    }
    w->demand.budget = reason == BACKUP_BEFORE_TRIM ? GUARD_BUDGET_TRIMS : GUARD_BUDGET_CHANGES;
    if (stream != NULL) {
        memcpy(w->stream_id, stream->id, sizeof w->stream_id);
    }
    call->pending++;
    call->state = CALL_CONFIRMING; /* nothing has been proposed yet */
    TAILQ_INSERT_TAIL(&g->waiters, w, next);
    g->n_waiters++;
    return w;
}

/* Returns the call if it still needs its reply. */
static struct call *remove_waiter(struct store_guard *g, struct guard_waiter *w)
{
    struct call *call = w->call;
    TAILQ_REMOVE(&g->waiters, w, next);
    g->n_waiters--;
    saved_ends_free(w->ends);
    free(w);
    call->pending--;
    if (call->answered) {
        call_retry(call, SLUICE_E_SHUTTING_DOWN); /* only frees it */
        return NULL;
    }
    return call;
}

/* `complete` refers to what the call needs, which may be one stream. */
static void reply_with_point(struct call *call, bool complete)
{
    Sluice__StoreReply reply;
    Sluice__StoreBackupInfo backup;
    store_reply_fill(call->c, &reply, &backup);
    Sluice__RestorePoint point = call->c->store->guard->last;
    point.complete = complete;
    reply.point = &point;
    call_answer(call, FRAME_STORE_CHANGE_REPLY, &reply);
}

/* The code is not one that clients retry, because each attempt would wait again. */
static void refuse_point(struct call *call, const char *reason)
{
    char err[ERR_MAX];
    err_set(err, "cannot take a restore point: %s", reason);
    call_error(call, SLUICE_E_REFUSED, err);
}

static void refuse_loss(struct call *call, const struct map_stream *stream, const char *reason)
{
    char err[ERR_MAX], title[STREAM_TITLE_MAX];
    err_set(err,
            "nothing was changed, because the backup may lack the latest records of %.160s: "
            "%.150s. ",
            map_stream_title(call->c->map, stream, title), reason);
    if (call->kind == FRAME_JOB_CHANGE) { /* DROP MATERIALIZED VIEW has no option */
        err_append(err, POINT_REPAIR "run 'sluice query delete %s --force' to lose them",
                   stream->name);
    } else {
        err_append(err, POINT_ADVICE);
    }
    call_error(call, call_set_reason(call, SLUICE_REASON_LOSS), err);
}

/* `outage` says why no round can be expected. Without it, an unserved call's time is over. */
static void end_wait(struct controller *c, struct guard_waiter *w, bool served, const char *outage)
{
    struct store_guard *g = c->store->guard;
    const char *error = c->store->rounds.error;
    const char *reason = outage != NULL     ? outage
                         : error[0] != '\0' ? error
                                            : "the round did not finish in time";
    bool incomplete = w->whole && g->last.time_ms >= w->since_ms;
    bool is_change = w->call->kind != FRAME_STORE_CHANGE;
    bool is_trim = !is_change && !w->whole && w->demand.reason == BACKUP_BEFORE_TRIM;
    bool is_running = w->resumable && g->last.time_ms < w->since_ms;
    bool defers = !served && outage == NULL && (is_change ? !incomplete : is_trim || is_running);
    if (defers && w->resumable) {
        defer_change(c, w);
    }
    const struct map_stream *unsaved =
        w->required && !served ? cluster_map_stream_by_id(c->map, w->stream_id) : NULL;
    struct call *call = remove_waiter(g, w);
    if (call == NULL) {
        return;
    }
    if (defers) {
        call_error(call, call_set_reason(call, SLUICE_REASON_POINT_LATE),
                   is_change || is_trim ? POINT_IS_LATE : POINT_IS_RUNNING);
    } else if (unsaved != NULL) {
        refuse_loss(call, unsaved, reason);
    } else if (is_change) {
        if (!served) {
            char quoted[ERR_MAX];
            log_warn(c->o.log, "removing records without a new restore point",
                     "action=%s resource=%s reason=\"%s\"", call->asked.action,
                     call->asked.resource, log_quoted(quoted, sizeof quoted, reason));
        }
        g->passing = call;
        call_lead(call);
        g->passing = NULL;
    } else if (served || incomplete) {
        reply_with_point(call, served);
    } else {
        refuse_point(call, reason);
    }
}

static bool is_served(struct controller *c, const struct guard_waiter *w)
{
    if (w->whole) {
        const Sluice__RestorePoint *last = &c->store->guard->last;
        return last->complete && last->time_ms >= w->since_ms;
    }
    const struct map_stream *s = cluster_map_stream_by_id(c->map, w->stream_id);
    return s == NULL || store_guard_has_stream(c, s, w->since_ms);
}

void store_guard_tick(struct controller *c)
{
    struct store_guard *g = c->store->guard;
    store_outage_tick(c);
    for (struct guard_waiter *w = TAILQ_FIRST(&g->waiters), *next; w != NULL; w = next) {
        next = TAILQ_NEXT(w, next);
        enum saved_ends_result ends = saved_ends_get_result(w->ends);
        bool served = is_served(c, w) || ends == ENDS_SAVED;
        bool is_paused =
            w->ends != NULL && c->store->config.m != NULL && c->store->config.m->paused;
        const char *outage = ends == ENDS_PENDING ? NULL
                             : is_paused          ? STORE_IS_PAUSED
                                                  : store_guard_outage(c, &w->demand);
        if (served || outage != NULL || controller_now(c) >= w->call->began_ms + POINT_WAIT_MS) {
            end_wait(c, w, served, outage);
        } else if (!is_paused) {
            store_guard_request_round(c, &w->demand);
        }
    }
    store_deletions_forget(c, false);
}

bool store_guard_await_point(struct call *call, const struct map_stream *stream,
                             enum backup_reason reason, bool required)
{
    static const uint8_t whole[16];
    struct controller *c = call->c;
    if (c->store->guard->passing == call || c->map->level < FEATURE_LEVEL_POINTS ||
        !store_guard_protects(c, stream)) {
        return false;
    }
    required = required && c->map->level >= FEATURE_LEVEL_SAFE_DEFAULTS;
    bool compares_ends =
        required && store_guard_is_in_doubt(c) && store_deletion_needs_only_ends(c, stream);
    if (!c->store->config.m->paused || compares_ends) {
        struct guard_waiter *w =
            add_waiter(call, stream, stream != NULL ? stream->id : whole, 0, reason, required);
        if (w != NULL && compares_ends) {
            w->ends = saved_ends_start(c, stream);
        }
        return true;
    }
    if (required) {
        refuse_loss(call, stream, STORE_IS_PAUSED);
    }
    return required;
}

bool store_guard_holds_call(struct call *call, const struct map_stream *stream)
{
    return store_guard_await_point(call, stream, BACKUP_BEFORE_RESET, false);
}

bool store_guard_holds_retention(struct call *call, const struct map_stream *stream,
                                 const struct controller_entry *e, bool force)
{
    const struct stream_settings *old = &stream->settings;
    struct stream_settings next = *old;
    topic_change_apply(&e->topic, e->retention_hours, &next);
    bool smaller = next.retention_bytes != 0 &&
                   (old->retention_bytes == 0 || next.retention_bytes < old->retention_bytes);
    bool new_policy = next.cleanup != old->cleanup ||
                      (e->topic.cleanup != 0 && map_compaction_is_deferred(stream));
    /* Records that a lower limit spares now can still exceed it before the backup has them. */
    bool lower =
        next.cleanup != CLEANUP_COMPACT && (smaller || next.retention_ms < old->retention_ms);
    return (lower || new_policy) &&
           store_guard_await_point(call, stream, BACKUP_BEFORE_RETENTION, !force);
}

/* ---- STORE_CHANGE ---- */

/* The CLI sends the verb of its command. */
static enum backup_reason parse_reason(const char *text)
{
    static const struct {
        const char *text;
        enum backup_reason reason;
    } reasons[] = {{"", BACKUP_MANUAL},
                   {POINT_FOR_TRIM, BACKUP_BEFORE_TRIM},
                   {"delete", BACKUP_BEFORE_DELETE},
                   {"update", BACKUP_BEFORE_RETENTION},
                   {"restore", BACKUP_BEFORE_RESTORE}};
    for (size_t i = 0; i < ARRAY_LEN(reasons); i++) {
        if (strcmp(text, reasons[i].text) == 0) {
            return reasons[i].reason;
        }
    }
    return BACKUP_BEFORE_RESET;
}

static void lead_point(struct call *call, const Sluice__StoreChange *m)
{
    struct controller *c = call->c;
    const Sluice__StoreConfig *config = store_control_config(c);
    const struct map_stream *s = cluster_map_stream(c->map, m->account, m->stream);
    bool is_dated = s != NULL && m->at_ms != 0;
    if (config == NULL || !store_config_backs_up(config)) {
        call_error(
            call, SLUICE_E_REFUSED,
            "the cluster has no continuous backup: run 'sluice store set' with a passphrase");
    } else if (is_dated && store_guard_has_stream(c, s, m->at_ms)) {
        reply_with_point(call, true);
    } else if (!store_config_is_writable(config)) {
        refuse_point(call,
                     config->paused ? STORE_IS_PAUSED : "this cluster does not own the store");
    } else {
        const enum backup_reason reason = parse_reason(m->reason);
        bool resumes = !is_dated && reason != BACKUP_BEFORE_TRIM && m->request_id.len == 16;
        add_waiter(call, s, resumes ? m->request_id.data : NULL,
                   is_dated ? m->at_ms : store_round_time(c), reason, false);
    }
}

bool store_guard_lead_point(struct call *call)
{
    Sluice__StoreChange *m =
        sluice__store_change__unpack(unpack_memory(), call->len, call->message);
    bool is_point = m->change == SLUICE__STORE_CHANGE__CHANGE__POINT;
    if (is_point) {
        lead_point(call, m);
    }
    sluice__store_change__free_unpacked(m, NULL);
    return is_point;
}

/* ---- lifetime ---- */

void store_guard_open(struct controller *c)
{
    struct store_guard *g = c->store->guard = xcalloc(1, sizeof *g);
    TAILQ_INIT(&g->waiters);
    sluice__restore_point__init(&g->last);
    for (size_t i = 0; i < GUARD_BUDGETS; i++) {
        quota_init(&g->budgets[i], TOKENS_PER_S, limits[i].interval_ms * limits[i].burst,
                   controller_now(c));
    }
}

void store_guard_cancel(struct controller *c)
{
    struct store_guard *g = c->store->guard;
    for (struct guard_waiter *w = TAILQ_FIRST(&g->waiters), *next; w != NULL; w = next) {
        next = TAILQ_NEXT(w, next);
        struct call *call = remove_waiter(g, w);
        if (call != NULL) {
            call_retry(call, SLUICE_E_NOT_LEADER);
        }
    }
    store_deletions_forget(c, true);
    store_outage_cancel(c);
}

void store_guard_free(struct controller *c)
{
    store_deletions_forget(c, true);
    id_table_deinit(&c->store->guard->deletions);
    free(c->store->guard);
}
