/* See losses.h. */
#include "server/console/losses.h"

#include <stdlib.h>
#include <string.h>

#include "client/common/replay_check.h"
#include "client/common/stream_readers.h"
#include "proto/base.h"
#include "proto/internal_stream.h"
#include "proto/log_group.h"
#include "proto/message.h"
#include "proto/unpack.h"
#include "proto/util/str.h"
#include "server/console/query_edit.h"
#include "server/console/series.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"
#include "server/state/cluster_map.h"
#include "server/state/map/map_view.h"
#include "server/work/work.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

/* What a request destroys: a stream, its records, or the state of a query. */
struct loss_subject {
    const char *account, *noun, *name;
    const struct map_stream *stream; /* valid only until the check has started */
    const Sluice__JobChange *update; /* NULL for a restart */
    bool is_forced;                  /* only deletion protection still applies */
    const char *dormant_limit;       /* the field of TopicSettings that deletes the records */
};

struct loss_check {
    struct series_run run;
    struct checked_request request;
    struct loss_subject subject;
    struct readers_check *readers;
    Sluice__Query *query; /* after the update */
    struct replay_check replay;
    json_t *sources;              /* of `replay` */
    struct lane_control *control; /* the request for the stored query, or NULL */
    struct work_call *work;       /* the request for its plan, or NULL */
};

void loss_check_free(struct loss_check *x)
{
    if (x == NULL) {
        return;
    }
    series_run_close(&x->run);
    if (x->control != NULL) {
        lane_control_forget(x->control);
    }
    if (x->work != NULL) {
        work_cancel(x->work);
    }
    if (x->readers != NULL) {
        readers_check_close(x->readers);
    }
    replay_check_deinit(&x->replay);
    json_decref(x->sources);
    sluice__query__free_unpacked(x->query, NULL);
    free(x);
}

static void run_series(struct loss_check *x, struct request_series *series,
                       void (*done)(struct series_run *r))
{
    struct console_call *k = x->run.call;
    x->run.series = series;
    x->run.done = done;
    if (console_client_for_account(k, x->subject.account) != NULL &&
        series_run_start(&x->run) != 0) {
        console_fail(k, SLUICE_E_MEMORY, NULL, NULL);
    }
}

/* ---- deletions ---- */

static void on_readers_checked(struct series_run *r)
{
    struct loss_check *x = container_of(r, struct loss_check, run);
    const struct stream_readers *found = readers_check_result(x->readers);
    struct strbuf refusal = {0};
    if (!readers_prevent_deletion(found, x->subject.noun, x->subject.name, &refusal)) {
        x->request.proceed(x->request.arg);
    } else if (found->protected_table != NULL) {
        console_fail(r->call, SLUICE_E_REFUSED, refusal.data, NULL);
    } else {
        console_refuse_loss(r->call, refusal.data);
    }
    strbuf_free(&refusal);
}

static void check_deletion(struct loss_check *x)
{
    const struct map_stream *s = x->subject.stream;
    x->readers = readers_check_open(s->account, s->name,
                                    x->request.kind == FRAME_LOG_GROUP_CHANGE ? READERS_NONE
                                    : x->subject.is_forced                    ? READERS_PROTECTION
                                    : map_stream_hidden(s)                    ? READERS_INSTANCES
                                                                              : READERS_ALL);
    run_series(x, readers_check_series(x->readers), on_readers_checked);
}

static void refuse_dormant_limit(const struct loss_check *x)
{
    char err[ERR_MAX];
    err_set(err,
            "stream %.249s was not updated: this cleanup policy also applies its %s, which has had "
            "no effect so far, and can delete records now. Set that in the same request",
            x->subject.name, x->subject.dormant_limit);
    console_refuse_loss(x->run.call, err);
}

/* ---- a query's state ---- */

static void refuse_state_loss(const struct loss_check *x, const char *reason)
{
    char err[ERR_MAX];
    err_set(err, "query %.128s was not %s, because that can discard its state, and %.600s",
            x->subject.name, x->subject.update != NULL ? "updated" : "restarted", reason);
    console_refuse_loss(x->run.call, err);
}

static void on_sources_checked(struct series_run *r)
{
    struct loss_check *x = container_of(r, struct loss_check, run);
    char reason[ERR_MAX];
    if (replay_check_finds_loss(&x->replay, reason)) {
        refuse_state_loss(x, reason);
    } else {
        x->request.proceed(x->request.arg);
    }
}

/* Takes the reference to `sources`. */
static void check_sources(struct loss_check *x, json_t *sources)
{
    x->sources = sources;
    x->replay = (struct replay_check){.account = x->subject.account, .sources = sources};
    replay_check_init(&x->replay);
    run_series(x, &x->replay.series, on_sources_checked);
}

static void check_restart(struct loss_check *x)
{
    const struct cluster_map *map = x->run.call->console->lane->map;
    Sluice__JobInfo *job = map_read_query(map, x->subject.account, x->subject.name);
    json_t *sources = job != NULL ? replay_list_restart_sources(job) : NULL;
    sluice__job_info__free_unpacked(job, NULL);
    check_sources(x, sources);
}

static void on_update_plan(void *arg, struct work_result *r)
{
    struct loss_check *x = arg;
    char reason[ERR_MAX];
    x->work = NULL;
    json_t *plan = r->code == 0 ? json_loadb(r->payload, r->len, 0, NULL) : NULL;
    const json_t *preview = json_object_get(json_object_get(plan, "edit"), "preview");
    if (r->code == SLUICE_E_INVALID) { /* such SQL never runs, so the state stays */
        x->request.proceed(x->request.arg);
    } else if (plan == NULL) {
        err_set(reason, "the edit cannot be checked: %.500s",
                r->err[0] != '\0' ? r->err
                                  : sluice_error_text(r->code != 0 ? r->code : SLUICE_E_INTERNAL));
        refuse_state_loss(x, reason);
    } else if (json_is_true(json_object_get(preview, "loses_state"))) {
        refuse_state_loss(x, "it cannot be rebuilt");
    } else if (!query_edit_matches_plan(x->query, json_object_get(plan, "edit"))) {
        check_restart(x); /* all state may be rebuilt */
    } else {
        check_sources(x, json_incref(json_object_get(preview, "sources")));
    }
    json_decref(plan);
}

/* A worker's planner names the streams that are read again. */
static void request_plan(struct loss_check *x, const Sluice__JobInfo *stored)
{
    struct console_call *k = x->run.call;
    Sluice__QueryEdit edit = SLUICE__QUERY_EDIT__INIT;
    Sluice__Query query = *x->query;
    edit.stored.data = message_pack(&stored->base, &edit.stored.len);
    edit.feature_level = k->console->lane->map->level;
    query.edit = &edit;
    size_t size;
    uint8_t *packed = message_pack(&query.base, &size);
    x->work = work_check_query(k->console->lane, &k->caller, packed, size, on_update_plan, x);
    free(packed);
    free(edit.stored.data);
}

static void on_stored_query(void *arg, uint8_t kind, const void *message, size_t len)
{
    struct loss_check *x = arg;
    x->control = NULL;
    Sluice__JobListReply *r =
        kind != FRAME_ERROR ? sluice__job_list_reply__unpack(unpack_memory(), len, message) : NULL;
    if (r == NULL || r->n_jobs != 1 || r->jobs[0]->query == NULL) {
        refuse_state_loss(x, "its settings cannot be read");
    } else {
        request_plan(x, r->jobs[0]);
    }
    sluice__job_list_reply__free_unpacked(r, NULL);
}

static void check_update(struct loss_check *x)
{
    struct console_call *k = x->run.call;
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    x->query = query_edit_complete(k->console->lane->map, x->subject.update);
    m.account = x->subject.update->account;
    m.kind = SLUICE__JOB_KIND__QUERY;
    m.name = x->subject.update->job->name;
    size_t size;
    uint8_t *packed = message_pack(&m.base, &size);
    x->control = lane_control(k->console->lane, FRAME_JOB_LIST, packed, size,
                              &(struct control_as){.caller = &k->caller}, on_stored_query, x);
    free(packed);
}

/* ---- what a request destroys ---- */

static bool may_discard_state(const struct cluster_map *map, const Sluice__JobChange *m)
{
    Sluice__Query *next = query_edit_complete(map, m);
    bool differs = next != NULL;
    sluice__query__free_unpacked(next, NULL);
    return differs;
}

/* Returns the limit that a compacted stream has ignored, and that may delete records at once after
 * the update. Returns NULL if there is none, or the update states it. */
static const char *find_dormant_limit(const struct lane *l, const struct map_stream *s,
                                      const Sluice__StreamUpdate *m)
{
    const Sluice__TopicSettings *t = m->topic;
    if (s == NULL || s->settings.cleanup != CLEANUP_COMPACT || t == NULL ||
        t->cleanup == SLUICE__TOPIC_SETTINGS__CLEANUP__SAME ||
        t->cleanup == SLUICE__TOPIC_SETTINGS__CLEANUP__COMPACT) {
        return NULL;
    }
    uint64_t period_ms = s->settings.retention_ms, now_ms = env_wall_ms(l->env);
    uint64_t age_ms = now_ms - min_u64(now_ms, s->created_ms);
    bool may_be_older = age_ms >= period_ms / max_u64(l->settings.time_scale, 1) ||
                        (s->n_shards > 0 && s->shards[0].origin.restored);
    if (t->retention_ms == 0 && m->retention_hours == 0 && period_ms < RETENTION_FOREVER_MS &&
        may_be_older) {
        return "retention_ms";
    }
    return t->retention_bytes == 0 && s->settings.retention_bytes != 0 ? "retention_bytes" : NULL;
}

static bool find_deleted(const struct cluster_map *map, const char *stream,
                         struct loss_subject *out)
{
    out->stream = cluster_map_stream(map, out->account, stream);
    return out->stream != NULL && out->stream->status != STREAM_DELETING;
}

static bool find_subject_of_job(const struct cluster_map *map, const Sluice__JobChange *m,
                                struct loss_subject *out)
{
    if (m->force || m->job == NULL || m->job->kind != SLUICE__JOB_KIND__QUERY) {
        return false;
    }
    *out = (struct loss_subject){.account = m->account, .noun = "view", .name = m->job->name};
    switch (m->change) {
    case CHANGE(DELETE):
        return find_deleted(map, out->name, out) && map_stream_is_owned_view(out->stream);
    case CHANGE(UPDATE):
        out->update = m;
        return m->job->query != NULL && may_discard_state(map, m);
    default:
        return m->change == CHANGE(RESUME) && m->job->query != NULL && m->job->query->start != NULL;
    }
}

static bool find_subject(const struct console_call *k, const struct checked_request *q,
                         struct loss_subject *out)
{
    const struct cluster_map *map = k->console->lane->map;
    const Sluice__StreamDelete *deletion = (const Sluice__StreamDelete *)q->message;
    const Sluice__LogGroupChange *log = (const Sluice__LogGroupChange *)q->message;
    switch (map != NULL ? q->kind : 0) {
    case FRAME_STREAM_DELETE: {
        bool is_application = internal_stream_is(deletion->name, INTERNAL_APPLICATION);
        *out = (struct loss_subject){.account = deletion->account,
                                     .noun = is_application ? "application" : "stream",
                                     .name = internal_stream_key(deletion->name),
                                     .is_forced = deletion->force};
        return find_deleted(map, deletion->name, out) &&
               (is_application || (!deletion->force && !map_stream_hidden(out->stream)));
    }
    case FRAME_STREAM_UPDATE: {
        const Sluice__StreamUpdate *m = (const Sluice__StreamUpdate *)q->message;
        const struct map_stream *s = cluster_map_stream(map, m->account, m->name);
        *out = (struct loss_subject){.name = m->name,
                                     .dormant_limit = find_dormant_limit(k->console->lane, s, m)};
        return !m->force && out->dormant_limit != NULL;
    }
    case FRAME_LOG_GROUP_CHANGE:
        *out = (struct loss_subject){.account = log->account,
                                     .noun = "log group",
                                     .name = log->group != NULL ? log->group->name : ""};
        return log->change == SLUICE__LOG_GROUP_CHANGE__CHANGE__DELETE && !log->force &&
               find_deleted(map, log_group_streams(out->name).events.text, out);
    case FRAME_JOB_CHANGE:
        return find_subject_of_job(map, (const Sluice__JobChange *)q->message, out);
    case FRAME_APPLICATION_RESET: /* the first step of a restart, which cannot be undone */
        *out = (struct loss_subject){.account = console_account(k),
                                     .name = internal_stream_application(q->stream)};
        return out->name != NULL && str_skip_prefix(&out->name, "query:");
    default:
        return false;
    }
}

bool loss_check_applies(const struct console_call *k, const struct checked_request *q)
{
    struct loss_subject subject;
    return find_subject(k, q, &subject);
}

void loss_check_start(struct console_call *k, const struct checked_request *q,
                      struct loss_check **out)
{
    struct loss_check *x = *out = xmalloc(sizeof *x);
    *x = (struct loss_check){.run.call = k, .request = *q};
    find_subject(k, q, &x->subject);
    if (x->subject.dormant_limit != NULL) {
        refuse_dormant_limit(x);
    } else if (x->subject.stream != NULL) {
        check_deletion(x);
    } else if (x->subject.update != NULL) {
        check_update(x);
    } else {
        check_restart(x);
    }
}
