/* Determines whether the update of a query through the JSON API discards state that cannot be
 * rebuilt. A worker's planner names the streams that are read again, and their shards are queried
 * one at a time, on behalf of the caller. The command line has its own planner for this
 * (client/query/shell/edit_sources.c). */
#include <stdlib.h>
#include <string.h>

#include "client/common/replay_check.h"
#include "proto/base.h"
#include "proto/message.h"
#include "proto/unpack.h"
#include "server/console/console_impl.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"
#include "server/state/cluster_map.h"
#include "server/state/map/map_view.h"
#include "server/work/work.h"

enum { POSITION_TIMEOUT_MS = 5000 };

struct update_check {
    struct console_call *call;
    const Sluice__JobChange *change;
    struct loss_check_result result;
    struct lane_control *control; /* the controller request in flight, or NULL */
    struct work_call *work;       /* the worker request in flight, or NULL */
    json_t *plan;
    size_t source;  /* the index in the preview's sources */
    uint32_t shard; /* the lowest one of that source that is still to be checked */
};

void update_check_free(struct update_check *x)
{
    if (x == NULL) {
        return;
    }
    if (x->control != NULL) {
        lane_control_forget(x->control);
    }
    if (x->work != NULL) {
        work_cancel(x->work);
    }
    json_decref(x->plan);
    free(x);
}

static void refuse_loss(const struct update_check *x)
{
    char err[ERR_MAX];
    err_set(err, "query %s was not updated, because it would lose state that cannot be rebuilt",
            x->change->job->name);
    console_refuse_loss(x->call, err);
}

static void refuse_unchecked(const struct update_check *x, int code, const char *message)
{
    char err[ERR_MAX];
    err_set(err,
            "query %s was not updated, because it is unknown whether it keeps its state: %.300s",
            x->change->job->name,
            message != NULL && message[0] != '\0' ? message : sluice_error_text(code));
    console_refuse_loss(x->call, err);
}

/* ---- the sources ---- */

static bool is_set(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

static const json_t *get_preview(const struct update_check *x)
{
    return json_object_get(json_object_get(x->plan, "edit"), "preview");
}

static const json_t *get_source(const struct update_check *x)
{
    return json_array_get(json_object_get(get_preview(x), "sources"), x->source);
}

static uint64_t get_start_ms(const json_t *source)
{
    return console_number_of(json_object_get(source, "from_ms"), 0);
}

/* Returns the next shard whose records the rebuild needs, or NULL. */
static const struct map_shard *find_next_shard(const struct update_check *x,
                                               const struct map_stream *s)
{
    const json_t *source = get_source(x);
    bool never_expires = s->settings.cleanup == CLEANUP_COMPACT && is_set(source, "changelog");
    for (unsigned i = 0; i < s->n_shards && !never_expires; i++) {
        if (s->shards[i].shard >= x->shard) {
            return &s->shards[i];
        }
    }
    return NULL;
}

static bool lacks_parent(const struct map_shard *shard, uint64_t from_ms)
{
    for (unsigned i = 0; i < shard->n_parents; i++) {
        if (cluster_map_shard(shard->stream, shard->parents[i]) == NULL) {
            return replay_needs_parents(shard->created_s, from_ms);
        }
    }
    return false;
}

static void check_sources(struct update_check *x);

static void on_position(const struct sluice_result *r, void *user)
{
    struct update_check *x = user;
    struct console_call *k = x->call;
    const json_t *source = get_source(x);
    if (r->code != 0) {
        refuse_unchecked(x, r->code, r->message);
    } else if (!replay_is_complete((const Sluice__PositionReply *)r->reply, get_start_ms(source),
                                   is_set(source, "changelog"))) {
        refuse_loss(x);
    } else if (k->http != NULL) {
        check_sources(x);
    }
    console_release(k);
}

static void check_shard(struct update_check *x, const struct map_shard *shard)
{
    struct console_call *k = x->call;
    const uint64_t from_ms = get_start_ms(get_source(x));
    if (lacks_parent(shard, from_ms)) {
        refuse_loss(x);
        return;
    }
    struct front_client *client = console_client(k);
    if (client == NULL) {
        return;
    }
    const Sluice__Position m = replay_make_request(shard->shard, from_ms);
    const struct sluice_call_options o = {
        .stream = shard->stream->name, .shard = shard->shard, .timeout_ms = POSITION_TIMEOUT_MS};
    x->shard = shard->shard + 1;
    console_hold(k);
    int code = front_call(client, FRAME_POSITION, &m.base, &o, on_position, x);
    if (code != 0) {
        console_fail(k, code, NULL, NULL);
        console_release(k);
    }
}

/* The call may have ended, and `x` may be freed, when this returns. */
static void check_sources(struct update_check *x)
{
    const struct console *console = x->call->console;
    if (console->closing > 0) {
        console_fail(x->call, SLUICE_E_SHUTTING_DOWN, NULL, NULL);
        return;
    }
    for (const json_t *source; (source = get_source(x)) != NULL; x->source++, x->shard = 0) {
        const char *name = json_string_value(json_object_get(source, "stream"));
        if (name == NULL || is_set(source, "added") || !is_set(source, "replaces_state")) {
            continue;
        }
        const struct map_stream *s =
            cluster_map_stream(console->lane->map, x->change->account, name);
        if (s == NULL) {
            refuse_loss(x);
            return;
        }
        const struct map_shard *shard = find_next_shard(x, s);
        if (shard != NULL) {
            check_shard(x, shard);
            return;
        }
    }
    x->result.proceed(x->result.arg);
}

/* ---- the plan ---- */

static void on_update_plan(void *arg, struct work_result *r)
{
    struct update_check *x = arg;
    x->work = NULL;
    x->plan = r->code == 0 ? json_loadb(r->payload, r->len, 0, NULL) : NULL;
    if (r->code == SLUICE_E_INVALID) { /* such SQL never runs, so the state stays */
        x->result.proceed(x->result.arg);
    } else if (x->plan == NULL) {
        refuse_unchecked(x, r->code != 0 ? r->code : SLUICE_E_INTERNAL, r->err);
    } else if (is_set(get_preview(x), "loses_state")) {
        refuse_loss(x);
    } else {
        check_sources(x);
    }
}

static void request_plan(struct update_check *x, const Sluice__JobInfo *stored)
{
    struct console_call *k = x->call;
    Sluice__QueryEdit edit = SLUICE__QUERY_EDIT__INIT;
    Sluice__Query query = *x->change->job->query;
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
    struct update_check *x = arg;
    x->control = NULL;
    Sluice__JobListReply *r =
        kind != FRAME_ERROR ? sluice__job_list_reply__unpack(unpack_memory(), len, message) : NULL;
    if (r == NULL || r->n_jobs != 1 || r->jobs[0]->query == NULL) {
        refuse_unchecked(x, 0, "cannot read its settings");
    } else {
        request_plan(x, r->jobs[0]);
    }
    sluice__job_list_reply__free_unpacked(r, NULL);
}

/* ---- the check ---- */

static bool have_same_statements(const Sluice__Query *a, const Sluice__Query *b)
{
    bool same = strcmp(a->text, b->text) == 0 && a->engine == b->engine &&
                a->revision == b->revision && a->n_inputs == b->n_inputs;
    for (size_t i = 0; same && i < a->n_inputs; i++) {
        same = strcmp(a->inputs[i]->stream, b->inputs[i]->stream) == 0;
    }
    return same;
}

/* Other settings need no planner, and must be changeable while no worker runs. */
static bool may_discard_state(const struct cluster_map *map, const Sluice__JobChange *m)
{
    Sluice__JobInfo *stored = map_read_query(map, m->account, m->job->name);
    bool differs = stored != NULL && stored->query->partitions > 0 &&
                   (m->version == 0 || m->version == stored->version) &&
                   !have_same_statements(stored->query, m->job->query);
    sluice__job_info__free_unpacked(stored, NULL);
    return differs;
}

struct update_check *update_check_start(struct console_call *k, const Sluice__JobChange *change,
                                        struct loss_check_result result)
{
    if (change->job->query == NULL || !may_discard_state(k->console->lane->map, change)) {
        return NULL;
    }
    struct update_check *x = xmalloc(sizeof *x);
    *x = (struct update_check){.call = k, .change = change, .result = result};
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    m.account = change->account;
    m.kind = SLUICE__JOB_KIND__QUERY;
    m.name = change->job->name;
    size_t size;
    uint8_t *packed = message_pack(&m.base, &size);
    x->control = lane_control(k->console->lane, FRAME_JOB_LIST, packed, size,
                              &(struct control_as){.caller = &k->caller}, on_stored_query, x);
    free(packed);
    return x;
}
