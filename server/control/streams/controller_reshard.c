/* Requests to split, to merge, and for another number of shards: what is wrong with them is said here, before anything is proposed; the machine checks again. */
#include "server/control/jobs/job_views.h"
#include "server/control/limit_messages.h"
#include "server/control/streams/key_moves.h"
#include "server/control/streams/streams_impl.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/internal_stream.h"
#include "server/access/acting.h"
#include "server/control/jobs/job_lookup.h"
#include "server/control/placement/anchors.h"
#include "server/lane/faults.h"
#include "server/state/reshard_plan.h"
#include "proto/unpack.h"
#include "proto/util/err.h"

static const char *status_name(enum stream_status s)
{
    static const char *const names[] = {"CREATING", "ACTIVE", "UPDATING", "DELETING"};
    return names[s];
}

/* Explains why the state machine refused a reshard with TOO_LARGE. */
static const char *explain_limit(struct call *call, const struct map_stream *s)
{
    enum { MINUTE_MS = 60000 };
    Sluice__StreamReshard *m =
        sluice__stream_reshard__unpack(unpack_memory(), call->len, call->message);
    const Sluice__StreamReshard__Kind kind = m->kind;
    sluice__stream_reshard__free_unpacked(m, NULL);
    if (s != NULL && kind == SLUICE__STREAM_RESHARD__KIND__COUNT) {
        uint64_t end_ms = s->scaled_ms[0] + SCALINGS_WINDOW_MS;
        uint64_t wait_ms = end_ms - min_u64(end_ms, controller_time(call->c));
        err_set(call->reason,
                "the shard count of stream %.64s is limited to %d changes in 24 hours: retry in "
                "%llu minutes, or turn the stream's limits off",
                s->name, SCALINGS_MAX, (unsigned long long)(wait_ms / MINUTE_MS) + 1);
    } else if (s != NULL && kind == SLUICE__STREAM_RESHARD__KIND__SPLIT &&
               reshard_open_count(s) >= STREAM_SHARDS_MAX) {
        err_set(call->reason,
                "cannot split: stream %.64s is limited to %d open shards: merge others first",
                s->name, STREAM_SHARDS_MAX);
    } else {
        limit_explain_shards(call->c, "cannot create the child shards", call->reason);
    }
    return call->reason;
}

static void reshard_applied(struct call *call, const struct controller_result *r)
{
    if (r->code != SLUICE_E_OK) {
        const struct map_stream *s = cluster_map_stream_by_id(call->c->map, r->stream_id);
        call_error(call, r->code, r->code == SLUICE_E_TOO_LARGE ? explain_limit(call, s) : NULL);
        return;
    }
    call_describe(call, cluster_map_stream_by_id(call->c->map, r->stream_id), FRAME_STREAM_RESHARD_REPLY);
}

/* What is wrong with the shard of a request, in why: 0 if nothing. */
static int check_shard(const struct map_stream *s, uint32_t number, char *why, size_t size)
{
    const struct map_shard *m = cluster_map_shard(s, number);
    if (m == NULL || m->coming) {
        snprintf(why, size, "could not find shard %u in stream %.64s", number, s->name);
        return SLUICE_E_NOT_FOUND;
    }
    if (m->closed) {
        snprintf(why, size,
                 "shard %u of stream %.64s is closed: it has already been split or merged", number,
                 s->name);
        return SLUICE_E_INVALID;
    }
    return SLUICE_E_OK;
}

static int check_split(const struct map_stream *s, const Sluice__StreamReshard *m, struct controller_entry *e, char *why, size_t size)
{
    int code = check_shard(s, m->shard, why, size);
    if (code != SLUICE_E_OK) {
        return code;
    }
    const struct map_shard *shard = cluster_map_shard(s, m->shard);
    if (m->hash.len == 16) {
        memcpy(e->at.b, m->hash.data, 16);
    } else {
        hash_middle(&shard->first, &shard->last, &e->at);
    }
    /* As Kinesis has it: first + 1 < key < last, so each child has two keys at least. */
    bool above = hash_compare(&e->at, &shard->first) > 0 && !hash_follows(&shard->first, &e->at);
    if (!above || hash_compare(&e->at, &shard->last) >= 0) {
        char at[40];
        char first[40];
        char last[40];
        hash_to_decimal(&e->at, at);
        hash_to_decimal(&shard->first, first);
        hash_to_decimal(&shard->last, last);
        snprintf(why, size, "the hash key %s is not both greater than one plus the shard's first hash key %s and less than its last %s", at, first, last);
        return SLUICE_E_INVALID;
    }
    e->n_parents = 1;
    e->parents[0] = m->shard;
    return SLUICE_E_OK;
}

static int check_merge(const struct map_stream *s, const Sluice__StreamReshard *m, struct controller_entry *e, char *why, size_t size)
{
    int code = check_shard(s, m->shard, why, size);
    code = code != SLUICE_E_OK ? code : check_shard(s, m->adjacent, why, size);
    if (code != SLUICE_E_OK) {
        return code;
    }
    if (s->by_partition) {
        snprintf(why, size,
                 "stream %.64s has distribution kafka, which needs a shard for each partition: "
                 "change its distribution before merging",
                 s->name);
        return SLUICE_E_INVALID;
    }
    if (!hash_follows(&cluster_map_shard(s, m->shard)->last, &cluster_map_shard(s, m->adjacent)->first)) {
        snprintf(why, size, "shards %u and %u of stream %.64s are not an adjacent pair: the second must begin where the first ends", m->shard, m->adjacent, s->name);
        return SLUICE_E_INVALID;
    }
    e->n_parents = 2;
    e->parents[0] = m->shard;
    e->parents[1] = m->adjacent;
    return SLUICE_E_OK;
}

static int check_count(const struct map_stream *s, const Sluice__StreamReshard *m, struct controller_entry *e, char *why, size_t size)
{
    uint64_t open = reshard_open_count(s);
    if (m->target < 1 || m->target > STREAM_SHARDS_MAX || m->target > 2 * open || 2ull * m->target < open) {
        snprintf(
            why, size,
            "the target shard count must be between half and twice the current %llu, and 1 to %d",
            (unsigned long long)open, STREAM_SHARDS_MAX);
        return SLUICE_E_INVALID;
    }
    e->kind = CONTROLLER_RESHARD_TARGET;
    e->target = m->target;
    return SLUICE_E_OK;
}

static int check(const struct map_stream *s, const Sluice__StreamReshard *m, struct controller_entry *e, char *why, size_t size)
{
    if (s->on_demand && !(faults_enabled() && fault_board->resharding)) {
        snprintf(why, size,
                 "stream %.64s is on demand: the cluster manages its shards automatically",
                 s->name);
        return SLUICE_E_INVALID;
    }
    if (s->status != STREAM_ACTIVE) {
        snprintf(why, size, "stream %.64s is not ACTIVE but %s", s->name, status_name(s->status));
        return SLUICE_E_NOT_ACTIVE;
    }
    switch (m->kind) {
    case SLUICE__STREAM_RESHARD__KIND__SPLIT:
        return check_split(s, m, e, why, size);
    case SLUICE__STREAM_RESHARD__KIND__MERGE:
        return check_merge(s, m, e, why, size);
    default:
        return check_count(s, m, e, why, size);
    }
}

/* Only the query itself knows when its shards may close. It cannot exceed its setting, and a late
 * request of one of its workers must not merge them again. */
static int check_query_shards(const struct call *call, const struct map_stream *s, uint32_t target,
                              char err[ERR_MAX])
{
    const char *name;
    if (!acting_owns_stream(&call->caller, s->account, s->name)) {
        return err_code(SLUICE_E_DENIED, err, "only a query's worker may add to its partitions");
    }
    Sluice__JobKind kind = internal_stream_find(s->name, &name)->job;
    const struct cluster_map *map = controller_fresh_map(call->c);
    const struct access_object *o = job_find(map, s->account, kind, name);
    Sluice__JobInfo *job = o != NULL ? job_read(map, o) : NULL;
    bool is_wanted = job != NULL && job->query != NULL && target <= job->query->partitions;
    job_free(job);
    return is_wanted && target > reshard_open_count(s)
               ? SLUICE_E_OK
               : err_code(SLUICE_E_INVALID, err, "the query does not need %u partitions", target);
}

bool reshard_place(struct controller *c, const struct map_stream *s, struct controller_entry *e)
{
    e->shards = reshard_children(e);
    return anchors_place_children(c, s, e) ||
           (controller_place_shards(c, s->replicas, e) && e->replicas == s->replicas);
}

void lead_reshard(struct call *call)
{
    struct controller *c = call->c;
    Sluice__StreamReshard *m = sluice__stream_reshard__unpack(unpack_memory(), call->len, call->message);
    sluice_assert(m != NULL);
    const struct map_stream *s = controller_find_stream(c, m->account, m->name, m->stream_id);
    const char *refusal = s != NULL ? migration_check_reshard(m, s) : NULL;
    refusal = refusal != NULL ? refusal : job_view_check_reshard(c->map, s, m);
    if (refusal != NULL) {
        call_error(call, SLUICE_E_REFUSED, refusal);
        sluice__stream_reshard__free_unpacked(m, NULL);
        return;
    }
    if (s != NULL && reshard_is_of_partitions(m, s)) {
        lead_partitions(call, m, s);
        sluice__stream_reshard__free_unpacked(m, NULL);
        return;
    }
    struct controller_result known;
    struct controller_entry e = {.kind = CONTROLLER_RESHARD_BEGIN};
    char why[ERR_MAX] = "";
    int code = SLUICE_E_OK;
    bool before = controller_machine_known_request(c->machine, m->request_id.data, &known);
    if (!before) {
        code = s == NULL ? SLUICE_E_NOT_FOUND : check(s, m, &e, why, sizeof why);
    }
    if (code == SLUICE_E_OK && !before && internal_stream_is(s->name, INTERNAL_QUERY_ROWS)) {
        code = check_query_shards(call, s, m->target, why);
    }
    if (code == SLUICE_E_OK && e.kind == CONTROLLER_RESHARD_TARGET) {
        code = scaling_check_shrinking(c, s, e.target, why);
    }
    /* A stream that cannot reach its target would stay UPDATING. */
    if (code == SLUICE_E_OK && e.kind == CONTROLLER_RESHARD_TARGET) {
        uint64_t children = reshard_count_children(s, e.target, c->map->level);
        code = limit_fits(c, 0, children, "cannot change the shard count", why) ? SLUICE_E_OK : SLUICE_E_TOO_LARGE;
    }
    if (!before && code == SLUICE_E_OK) {
        code = key_moves_check_reshard(call, m, s);
        err_set(why, "%s", code != SLUICE_E_OK ? call->reason : "");
    }
    if (!before && code == SLUICE_E_OK) {
        memcpy(e.request_id, m->request_id.data, 16);
        memcpy(e.stream_id, s->id, 16);
        scaling_note_target(c, m, s);
        if (e.kind == CONTROLLER_RESHARD_BEGIN) {
            if (!reshard_place(c, s, &e)) {
                code = SLUICE_E_NOT_READY;
                err_set(why, "there are fewer nodes than the stream has replicas: new shards "
                             "cannot be placed");
            }
        }
    }
    sluice__stream_reshard__free_unpacked(m, NULL);
    if (before) {
        reshard_applied(call, &known);
    } else if (code != SLUICE_E_OK) {
        call_error(call, code, why[0] != '\0' ? why : NULL);
    } else {
        call_propose(call, &e, reshard_applied);
    }
    free(e.placement);
}
