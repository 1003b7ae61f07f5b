/* controller_store_deletion.c: keeps a deleted stream's replicas until the backup has its end.
 *
 * From feature level 15, the shards close when the stream is DELETING. A round that captures a
 * closed shard therefore has every acknowledged record, whichever replica leads later. */
#include "server/tiering/control/store_guard_impl.h"

#include <inttypes.h>
#include <stdlib.h>

#include "proto/internal_stream.h"
#include "server/lane/lane.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_internal.h"
#include "server/tiering/store/point_request.h"

enum {
    LEADERLESS_WAIT_MS = 8000,
    PAUSED_WAIT_MS = 2000,
    BACKLOG_WAIT_MS = 3600000, /* while the store works, but a shard's uploads are behind */
    NOTE_MS = 3600000
};

struct guard_deletion {
    struct guard_demand demand;
    uint64_t since_ms; /* by the log's time */
    uint64_t led_ms;   /* when each shard that the backup lacks last had a leader */
    bool began;        /* the stream is DELETING, and the fields above are set */
    bool forced;       /* it may lose the records that the backup cannot get */
    bool stalled;      /* it is not forced, and the backup cannot get them now */
    bool released;
};

/* The shards whose ends the backup lacks. */
struct deletion_survey {
    unsigned lacking;
    unsigned leaderless, open;
    unsigned uncounted; /* their ends are unknown */
    uint64_t records;   /* of the others */
    bool has_all_records;
};

/* A child cannot open before its parents have ended, and a deletion stops that sequence. */
static bool stays_unopened(const struct map_shard *shard, const struct actual_group *a)
{
    for (unsigned i = 0; (a == NULL || !a->opened) && i < shard->n_parents; i++) {
        const struct map_shard *parent = cluster_map_shard(shard->stream, shard->parents[i]);
        if (parent != NULL && !parent->ended) {
            return true;
        }
    }
    return false;
}

/* A parent can have committed a transaction after the capture of its last record. */
static bool has_final_section(const struct controller *c, const struct map_shard *shard,
                              const struct backup_entry *e, uint64_t since_ms)
{
    return e->closed && (!shard->closed || e->captured_ms >= since_ms ||
                         !map_stream_may_have_transactions(c->map, shard->stream));
}

static void survey_shard(const struct controller *c, const struct map_shard *shard,
                         uint64_t since_ms, struct deletion_survey *v)
{
    const struct actual_group *a = actual_group(c, shard->group);
    const struct backup_entry *e = store_guard_entry(c, shard);
    bool closes = c->map->level >= FEATURE_LEVEL_POINTS;
    if (store_guard_skips_shard(c, shard) || stays_unopened(shard, a) ||
        (e != NULL &&
         (has_final_section(c, shard, e, since_ms) || (!closes && e->captured_ms >= since_ms)))) {
        return;
    }
    bool closed = a != NULL && a->closed;
    uint64_t saved = e != NULL ? e->end : shard->origin.end;
    uint64_t missing = closed ? a->ended_offset - min_u64(saved, a->ended_offset) : 0;
    v->lacking++;
    v->leaderless += !group_led(c, a);
    v->open += closes && !closed && group_led(c, a);
    v->uncounted += !closed;
    v->records += missing;
    /* A restore needs a parent's end for its children's records (T8). A commit takes no offset. */
    v->has_all_records = v->has_all_records && closed && missing == 0 && !shard->closed &&
                         !map_stream_may_have_transactions(c->map, shard->stream);
}

static struct deletion_survey survey_stream(const struct controller *c, const struct map_stream *s,
                                            uint64_t since_ms)
{
    struct deletion_survey v = {.has_all_records = true};
    for (unsigned i = 0; i < s->n_shards; i++) {
        survey_shard(c, &s->shards[i], since_ms, &v);
    }
    const struct map_stream *copy = map_stream_copy(c->map, s);
    if (copy != NULL && !store_guard_has_stream(c, copy, since_ms)) {
        v.lacking++;
        v.has_all_records = false;
    }
    return v;
}

bool store_deletion_needs_only_ends(const struct controller *c, const struct map_stream *s)
{
    bool only_ends = s->n_reshards == 0 && map_stream_copy(c->map, s) == NULL &&
                     !map_stream_may_have_transactions(c->map, s);
    for (unsigned i = 0; i < s->n_shards && only_ends; i++) {
        const struct backup_entry *e = store_guard_entry(c, &s->shards[i]);
        only_ends = !s->shards[i].closed || (e != NULL && e->closed);
    }
    return only_ends;
}

/* Returns why a forced deletion waits no longer, or NULL. */
static const char *find_timeout(struct controller *c, const struct guard_deletion *d)
{
    uint64_t now = controller_now(c), waited_ms = now - d->demand.began_ms;
    if (c->store->config.m->paused) {
        return waited_ms >= PAUSED_WAIT_MS ? "the store is paused" : NULL;
    }
    if (now - d->led_ms >= LEADERLESS_WAIT_MS) {
        return "a shard has no leader";
    }
    const char *outage = store_guard_outage(c, &d->demand);
    if (outage != NULL) {
        return outage;
    }
    return waited_ms >= BACKLOG_WAIT_MS ? "its uploads did not finish within an hour" : NULL;
}

static void report_missed(struct controller *c, const struct map_stream *s,
                          const struct deletion_survey *v, const char *reason)
{
    struct store_guard *g = c->store->guard;
    char title[STREAM_TITLE_MAX], quoted[ERR_MAX];
    c->o.node->lanes[0]->metrics.backup_missed_records_total += v->records;
    log_error(c->o.log, "deleting a stream whose last records are not in the backup",
              "stream=%s account=%s records=%" PRIu64 " uncounted_shards=%u reason=\"%s\"", s->name,
              s->account, v->records, v->uncounted, log_quoted(quoted, sizeof quoted, reason));
    if (v->records > 0) {
        err_set(g->missed, "the backup missed %s%" PRIu64 " records of the deleted %s",
                v->uncounted > 0 ? "at least " : "", v->records,
                map_stream_title(c->map, s, title));
    } else {
        err_set(g->missed, "the backup may have missed the last records of the deleted %s",
                map_stream_title(c->map, s, title));
    }
    g->missed_until_ms = controller_now(c) + NOTE_MS;
}

static struct guard_deletion *find_deletion(const struct controller *c, const struct map_stream *s)
{
    return id_table_get(&c->store->guard->deletions, s->shards[0].group);
}

static struct guard_deletion *open_deletion(struct controller *c, const struct map_stream *s)
{
    struct guard_deletion *d = find_deletion(c, s);
    if (d == NULL) {
        d = xcalloc(1, sizeof *d);
        id_table_put(&c->store->guard->deletions, s->shards[0].group, d);
    }
    if (!d->began && s->status == STREAM_DELETING) {
        d->began = true;
        d->led_ms = controller_now(c);
        d->demand = (struct guard_demand){.reason = BACKUP_BEFORE_DELETE, .began_ms = d->led_ms};
        d->since_ms = store_round_time(c);
    }
    return d;
}

static bool must_wait(struct controller *c, const struct map_stream *s, struct guard_deletion *d)
{
    const struct deletion_survey v = survey_stream(c, s, d->since_ms);
    if (v.lacking == 0) {
        return false;
    }
    /* A shard that has a leader and does not close is as stuck as one without. */
    d->led_ms = v.leaderless + v.open == 0 ? controller_now(c) : d->led_ms;
    const char *reason = find_timeout(c, d);
    d->stalled = reason != NULL && !v.has_all_records && !d->forced &&
                 c->map->level >= FEATURE_LEVEL_SAFE_DEFAULTS;
    if (reason != NULL && !d->stalled) {
        if (!v.has_all_records) {
            report_missed(c, s, &v, reason);
        }
        return false;
    }
    bool useful = v.open == 0 && v.leaderless < v.lacking && !c->store->config.m->paused;
    /* Beyond the rate limit, only records are worth a round, and not recent settings. */
    d->demand.budget = v.has_all_records ? GUARD_BUDGET_QUIET_DELETIONS : GUARD_BUDGET_DELETIONS;
    if (useful && !store_guard_request_round(c, &d->demand) && v.has_all_records) {
        return false;
    }
    char title[STREAM_TITLE_MAX];
    reconciler_note(c, "%s is being deleted: the backup still needs %u of its shards%s",
                    map_stream_title(c->map, s, title), v.lacking,
                    d->stalled ? ", and cannot get them now. Repair that, or repeat the deletion "
                                 "with --force"
                               : "");
    return true;
}

bool store_guard_holds_deletion(struct controller *c, const struct map_stream *stream)
{
    if (internal_stream_is(stream->name, INTERNAL_LOG_INDEX)) {
        /* The last restore point of a log group needs its index, too. */
        stream = map_internal_owner(c->map, stream->account, stream->name);
    }
    if (stream == NULL || stream->status != STREAM_DELETING ||
        !map_stream_is_backed_up_to_end(stream) || !store_guard_protects(c, stream)) {
        return false;
    }
    struct guard_deletion *d = open_deletion(c, stream);
    d->released = d->released || !must_wait(c, stream, d);
    return !d->released;
}

static void refuse_stalled(struct call *call, const struct map_stream *s)
{
    char err[ERR_MAX], title[STREAM_TITLE_MAX];
    err_set(err,
            "%.160s is closed, and will be removed once the backup has its last records, which it "
            "cannot get now. " POINT_ADVICE,
            map_stream_title(call->c->map, s, title));
    call_error(call, call_set_reason(call, SLUICE_REASON_LOSS), err);
}

bool store_guard_holds_deleting_call(struct call *call, const struct map_stream *stream,
                                     enum unsaved_records choice)
{
    struct controller *c = call->c;
    if (c->map->level < FEATURE_LEVEL_SAFE_DEFAULTS || !map_stream_is_backed_up_to_end(stream) ||
        !store_guard_protects(c, stream)) {
        return false;
    }
    if (choice == UNSAVED_DISCARD) {
        open_deletion(c, stream)->forced = true;
        return false;
    }
    struct guard_deletion *d = find_deletion(c, stream);
    if (stream->status == STREAM_DELETING) {
        bool refused = choice == UNSAVED_REFUSE && d != NULL && d->stalled && !d->forced;
        if (refused) {
            refuse_stalled(call, stream);
        }
        return refused;
    }
    if (d != NULL) {
        d->forced = false; /* that deletion has failed */
    }
    /* While the backup works, the round after the shards' end is enough. */
    return choice == UNSAVED_REFUSE && store_guard_is_in_doubt(c) &&
           store_guard_await_point(call, stream, BACKUP_BEFORE_DELETE, true);
}

void store_deletions_forget(struct controller *c, bool all)
{
    struct id_table *t = &c->store->guard->deletions;
    for (size_t i = 0; t->n > 0 && i < t->cap;) {
        uint64_t group = t->slots[i].id;
        if (group != 0 && (all || cluster_map_shard_by_group(c->map, group) == NULL)) {
            free(id_table_take(t, group));
        } else {
            i++;
        }
    }
}

bool store_deletions_note(const struct controller *c, char note[ERR_MAX])
{
    const struct store_guard *g = c->store->guard;
    err_set(note, "%s", g->missed);
    return controller_now(c) < g->missed_until_ms;
}
