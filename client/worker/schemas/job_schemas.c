/* job_schemas.c: see job_schemas.h. */
#include "client/worker/schemas/job_schemas.h"

#include "client/worker/schemas/schema_cache.h"
#include "client/worker/worker.h"
#include "proto/connection.h"

/* A job that stops looking up the schema, as after the loss of a shard, is no longer stuck. */
enum { OUTAGE_EXPIRY_MS = 75000 };

/* An earlier version of a delivery may name a connection that an update has replaced. */
static const Sluice__Connection *find_registry(const struct job_schemas *s)
{
    const Sluice__JobTaskReply *task = job_get_task(s->job);
    const Sluice__Connection *c = connection_of_task(task, s->formats->connection);
    const Sluice__Delivery *delivery = task->job->delivery;
    if (c == NULL && delivery != NULL && delivery->formats != NULL) {
        c = connection_of_task(task, delivery->formats->connection);
    }
    return c != NULL && c->kind == SLUICE__CONNECTION__KIND__REGISTRY ? c : NULL;
}

/* Reports one unavailable schema at a time. `reason` is NULL if the schema is available. */
static void report_outage(struct job *j, const Sluice__Connection *registry, uint32_t id,
                          const char *reason)
{
    struct job_outage *outage = &j->outage;
    pthread_mutex_lock(&j->lock);
    bool begins = outage->seen_ms == 0 && reason != NULL;
    bool continues = outage->seen_ms != 0 && outage->registry == registry && outage->id == id;
    if (begins || continues) {
        *outage = (struct job_outage){registry, id, reason != NULL ? worker_now_ms() : 0};
        job_items_set_blocked(j, reason);
    }
    pthread_mutex_unlock(&j->lock);
    if (begins) {
        job_log(j, "waiting: %s", reason);
    } else if (continues && reason == NULL) {
        job_log(j, "the registry is available again");
    }
}

void job_outage_expire(struct job *j, bool at_once)
{
    pthread_mutex_lock(&j->lock);
    uint64_t seen_ms = j->outage.seen_ms;
    if (seen_ms != 0 && (at_once || worker_now_ms() - seen_ms > OUTAGE_EXPIRY_MS)) {
        j->outage = (struct job_outage){0};
        job_items_set_blocked(j, NULL);
    }
    pthread_mutex_unlock(&j->lock);
}

enum schema_result job_get_schema(const struct job_schemas *s, uint32_t id, Sluice__Schema **out,
                                  char err[ERR_MAX])
{
    struct schema_lookup lookup = {.connection = find_registry(s),
                                   .id = id,
                                   .waits = s->waits,
                                   .cancel = s->cancel,
                                   .tenant = job_get_tenant(s->job)};
    if (lookup.connection == NULL) {
        err_set(err,
                "a batch that began before the last update needs registry '%s': name it in the "
                "job's formats again",
                s->formats->connection);
        report_outage(s->job, NULL, id, err);
        return SCHEMA_UNAVAILABLE;
    }
    enum schema_result result = schema_cache_get(s->job->worker->schemas, &lookup, out, err);
    if (result != SCHEMA_UNAVAILABLE || lookup.failed) {
        report_outage(s->job, lookup.connection, id, lookup.failed ? err : NULL);
    }
    return result;
}
