/* tier_guard.c: see tier_guard.h. */
#include "server/tiering/shard/tier_guard.h"

#include <inttypes.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/message.h"
#include "proto/unpack.h"
#include "server/control/lane_control.h"
#include "server/state/controller_entry.h"
#include "server/state/map/map_internal.h"
#include "server/tiering/shard/tier_impl.h"
#include "server/tiering/store/point_request.h"
#include "server/tiering/store/store_config.h"

enum { POLL_MS = 100, LOG_LINES = 10, LOG_PERIOD_MS = 60000 };
enum { BEHIND_MS = 120000 }; /* two of the longest intervals between rounds */

enum wait_outcome { WAIT_OVER, WAIT_LATE, WAIT_OUTAGE };

struct trim_wait {
    struct shard *shard; /* pinned */
    struct request *request;
    void (*resume)(struct shard *s, struct request *r);
    struct lane_control *call;
    struct env_timer timer;
    uint64_t deadline_ms;
};

static bool is_backed_up(const struct shard *s)
{
    const struct lane *l = s->lane;
    return l->store != NULL && l->store->backs_up && l->store->config->m->fenced[0] == '\0' &&
           lane_store_includes(l, s->state.identity.stream_id);
}

bool tier_closes_for_deletion(const struct shard *s, const struct map_shard *m)
{
    return m->stream->status == STREAM_DELETING && s->lane->map->level >= FEATURE_LEVEL_POINTS &&
           map_stream_is_backed_up_to_end(m->stream) && is_backed_up(s);
}

/* Returns this replica's last capture for the store's current owner, or NULL. */
static const struct backup_entry *find_own_capture(struct shard *s)
{
    const struct shard_backup *b = &shard_tier(s)->backup;
    return b->owner == s->lane->store->owner ? &b->entry : NULL;
}

/* Returns true if that capture has the records below `to`, and their transactions' outcomes. */
static bool has_captured(struct shard *s, uint64_t to)
{
    return find_own_capture(s) != NULL && shard_tier(s)->backup.stable_end >= to;
}

struct backup_progress {
    uint64_t round, recovery_ms; /* as in StoreBackup */
};

static struct backup_progress read_progress(const struct lane *l)
{
    const struct access_object *o = store_find_object(l->map, STORE_BACKUP_NAME);
    Sluice__StoreBackup *status =
        o != NULL ? sluice__store_backup__unpack(unpack_memory(), o->n, o->body) : NULL;
    struct backup_progress p = {0};
    if (status != NULL) {
        p = (struct backup_progress){status->round, status->recovery_ms};
    }
    sluice__store_backup__free_unpacked(status, NULL);
    return p;
}

/* Returns an offset below which all records are in a committed round, or are already counted. */
static uint64_t find_saved_end(struct shard *s)
{
    const struct backup_progress p = read_progress(s->lane);
    const struct backup_entry *own = find_own_capture(s);
    uint64_t end = max_u64(s->state.manifest.released, shard_tier(s)->backup.settled_to);
    end = max_u64(end, tier_older_than(s, p.recovery_ms));
    bool committed = own != NULL && own->section.round <= p.round;
    return committed ? max_u64(end, shard_tier(s)->backup.stable_end) : end;
}

/* ---- trims ---- */

static bool is_leading(const struct shard *s)
{
    return s->ready && s->phase == SHARD_RUNNING && !s->lane->stopping;
}

static bool must_keep_unsaved(const struct shard *s, bool force)
{
    return !force && s->lane->map->level >= FEATURE_LEVEL_SAFE_DEFAULTS && is_backed_up(s);
}

static void refuse_trim(struct request *r)
{
    request_refuse(r, SLUICE_REASON_LOSS, 0,
                   "the records were not deleted, because the backup lacks some of them, and is "
                   "paused or failing. " POINT_ADVICE,
                   0, 0);
}

bool tier_refuses_copy_trim(struct shard *s, struct request *r)
{
    const struct lane *l = s->lane;
    bool refused =
        must_keep_unsaved(s, r->u.compaction.force) &&
        (l->store->config->m->paused || read_progress(l).recovery_ms + BEHIND_MS < shard_time(s)) &&
        find_saved_end(s) < s->state.next;
    if (refused) {
        refuse_trim(r);
    }
    return refused;
}

static void end_trim_wait(struct trim_wait *x, enum wait_outcome outcome)
{
    if (x->call != NULL) {
        lane_control_forget(x->call);
    }
    env_timer_close(&x->timer);
    if (!is_leading(x->shard)) {
        shard_not_leader(x->shard, x->request);
    } else if (outcome == WAIT_LATE && find_saved_end(x->shard) < x->request->u.cut.offset) {
        request_refuse(x->request, SLUICE_REASON_POINT_LATE, 0, POINT_IS_LATE, 0, 0);
    } else if (outcome == WAIT_OUTAGE && must_keep_unsaved(x->shard, x->request->u.cut.force) &&
               find_saved_end(x->shard) < x->request->u.cut.offset) {
        refuse_trim(x->request);
    } else {
        x->resume(x->shard, x->request);
    }
    shard_unpin(x->shard);
    free(x);
}

static void on_point(void *arg, uint8_t kind, const void *message, size_t len)
{
    struct trim_wait *x = arg;
    Sluice__Error *e =
        kind == FRAME_ERROR ? sluice__error__unpack(unpack_memory(), len, message) : NULL;
    bool repeat = e != NULL && sluice_error_retry((int)e->code) != SLUICE_RETRY_NEVER;
    sluice__error__free_unpacked(e, NULL);
    x->call = NULL;
    if (kind != FRAME_ERROR && is_leading(x->shard)) { /* the lane's map may lack the round yet */
        uint64_t *settled = &shard_tier(x->shard)->backup.settled_to;
        *settled = max_u64(*settled, x->request->u.cut.offset);
    }
    if (!repeat) {
        end_trim_wait(x, kind == FRAME_ERROR ? WAIT_OUTAGE : WAIT_OVER);
    }
}

static void request_point(struct trim_wait *x, const struct map_stream *stream)
{
    struct shard *s = x->shard;
    const struct backup_entry *own = find_own_capture(s);
    Sluice__StoreChange m = SLUICE__STORE_CHANGE__INIT;
    m.change = SLUICE__STORE_CHANGE__CHANGE__POINT;
    m.reason = (char *)POINT_FOR_TRIM;
    m.account = (char *)(uintptr_t)stream->account;
    m.stream = (char *)(uintptr_t)stream->name;
    m.at_ms = has_captured(s, x->request->u.cut.offset) ? own->captured_ms : 0;
    size_t len;
    uint8_t *bytes = message_pack(&m.base, &len);
    const struct caller node = {.kind = CALLER_NODE, .node = s->lane->node->identity.node_id};
    x->call = lane_control(s->lane, FRAME_STORE_CHANGE, bytes, len,
                           &(struct control_as){.caller = &node}, on_point, x);
    free(bytes);
}

static void poll_trim_wait(struct env_timer *t)
{
    struct trim_wait *x = container_of(t, struct trim_wait, timer);
    struct shard *s = x->shard;
    const struct map_stream *stream =
        is_leading(s) ? cluster_map_stream_by_id(s->lane->map, s->state.identity.stream_id) : NULL;
    bool is_guarded = stream != NULL && is_backed_up(s);
    if (!is_guarded || env_now_ms(s->lane->env) >= x->deadline_ms) {
        end_trim_wait(x, is_guarded ? WAIT_LATE : WAIT_OVER);
        return;
    }
    if (x->call == NULL) {
        request_point(x, stream);
    }
    env_timer_start_ms(&x->timer, POLL_MS);
}

static bool is_in_complete_round(struct shard *s, uint64_t to)
{
    const struct backup_entry *own = find_own_capture(s);
    return has_captured(s, to) && own->captured_ms <= read_progress(s->lane).recovery_ms;
}

bool tier_holds_trim(struct shard *s, struct request *r,
                     void (*resume)(struct shard *s, struct request *r))
{
    uint64_t to = r->u.cut.offset;
    if (s->lane->map->level < FEATURE_LEVEL_POINTS || to <= s->state.first || to > s->state.next ||
        !is_backed_up(s) || is_in_complete_round(s, to)) {
        return false;
    }
    struct trim_wait *x = xmalloc(sizeof *x);
    *x = (struct trim_wait){.shard = s,
                            .request = r,
                            .resume = resume,
                            .deadline_ms = env_now_ms(s->lane->env) + POINT_WAIT_MS};
    if (env_timer_init(s->lane->env, &x->timer, poll_trim_wait) != 0) {
        free(x);
        request_error(r, SLUICE_E_MEMORY, NULL, 0, 0);
        return true;
    }
    shard_pin(s);
    env_timer_start_ns(&x->timer, 0);
    return true;
}

/* ---- counting ---- */

void tier_count_missed(struct shard *s, uint64_t to)
{
    struct lane *l = s->lane;
    if (to <= s->state.manifest.released || !is_backed_up(s) || shard_is_direct(s)) {
        return;
    }
    uint64_t saved = find_saved_end(s);
    if (saved >= to) {
        return;
    }
    shard_tier(s)->backup.settled_to = to;
    l->metrics.backup_missed_records_total += to - saved;
    const struct map_stream *stream = cluster_map_stream_by_id(l->map, s->state.identity.stream_id);
    if (log_limit_ok(&lane_tier(l)->limit_log, env_now_ms(l->env), LOG_LINES, LOG_PERIOD_MS)) {
        log_warn(&l->log, "removing records that are not in the backup",
                 "stream=%s account=%s shard=%" PRIu32 " records=%" PRIu64, stream->name,
                 stream->account, s->state.identity.shard, to - saved);
    }
}
