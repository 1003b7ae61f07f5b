/* job_letters.c: see job_letters.h. */
#include "server/control/jobs/job_letters.h"

#include <string.h>

#include "proto/jobs/query_failures.h"
#include "proto/util/array.h"
#include "server/access/acting.h"
#include "server/control/jobs/jobs_impl.h"
#include "server/control/limit_messages.h"
#include "server/control/streams/streams.h"

enum { CREATION_POLL_MS = 20 };

bool job_letters_are_requested(const struct call *call, const void *message)
{
    const Sluice__StreamCreate *m = message;
    return call->kind == FRAME_STREAM_CREATE &&
           internal_stream_is(m->name, INTERNAL_DEAD_LETTERS) &&
           acting_owns_stream(&call->caller, m->account, m->name);
}

static void propose_stream(struct controller *c, const Sluice__StreamCreate *m)
{
    struct controller_entry e = {.kind = CONTROLLER_TOPIC_CREATE,
                                 .shards = 1,
                                 .retention_hours = QUERY_LETTERS_DAYS * 24,
                                 .topic = {.retention_bytes = (uint64_t)QUERY_LETTERS_GIB << 30},
                                 .limits_off = true,
                                 .record_max = (uint32_t)c->settings->record_max};
    reconciler_create_internal(c, m->account, m->name, &e);
}

void job_letters_create(struct call *call, const Sluice__StreamCreate *m)
{
    struct controller *c = call->c;
    const struct map_stream *s = cluster_map_stream(c->map, m->account, m->name);
    const struct access_object *o =
        job_find(c->map, m->account, SLUICE__JOB_KIND__QUERY, internal_stream_key(m->name));
    Sluice__JobInfo *job = o != NULL ? job_read(c->map, o) : NULL;
    bool is_wanted = job != NULL && !job->deleting;
    job_free(job);
    if (!is_wanted) {
        call_error(call, SLUICE_E_NOT_FOUND, "the query was deleted");
    } else if (s != NULL && s->status != STREAM_CREATING) {
        call_error(call, SLUICE_E_EXISTS, NULL);
    } else if (s == NULL && !limit_fits(c, 1, 1, "cannot create the stream", call->reason)) {
        call_error(call, SLUICE_E_LIMIT, call->reason);
    } else {
        if (s == NULL && !controller_proposing(c, CONTROLLER_TOPIC_CREATE)) {
            propose_stream(c, m);
        }
        call->state = CALL_RETRY;
        call->retry_ms = controller_now(c) + CREATION_POLL_MS;
    }
}

Sluice__JobInfo job_letters_acknowledge(struct controller *c, Sluice__JobInfo job,
                                        const Sluice__JobInfo *request)
{
    job.failures_acknowledged = request->failures_acknowledged;
    job.acknowledged_ms = controller_time(c);
    return job;
}

/* A full list ends with the name that stands for any stream. */
static void add_former_input(Sluice__JobInfo *next, char *stream)
{
    if (ARRAY_HAS(next->query->inputs, next->query->n_inputs, ->stream, stream) ||
        ARRAY_HAS(next->former_inputs, next->n_former_inputs, , stream)) {
        return;
    }
    if (next->n_former_inputs < JOB_FORMER_INPUTS_MAX) {
        next->former_inputs[next->n_former_inputs++] = stream;
    } else {
        next->former_inputs[JOB_FORMER_INPUTS_MAX - 1] = (char *)(uintptr_t) "*";
    }
}

void job_letters_carry_over(const struct cluster_map *map, const Sluice__JobInfo *before,
                            Sluice__JobInfo *next, char *storage[JOB_FORMER_INPUTS_MAX])
{
    next->failures_acknowledged = before != NULL ? before->failures_acknowledged : 0;
    next->acknowledged_ms = before != NULL ? before->acknowledged_ms : 0;
    next->former_inputs = storage;
    next->n_former_inputs = 0;
    if (before == NULL || before->query == NULL || next->query == NULL ||
        map->level < FEATURE_LEVEL_JOB_DEFAULTS) {
        return;
    }
    for (size_t i = 0; i < before->n_former_inputs; i++) {
        add_former_input(next, before->former_inputs[i]);
    }
    for (size_t i = 0; i < before->query->n_inputs; i++) {
        add_former_input(next, before->query->inputs[i]->stream);
    }
}
