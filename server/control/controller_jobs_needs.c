/* controller_jobs_needs.c: what a job's settings rely on is there, and the caller may use it. */
#include <string.h>

#include "proto/jobs/descriptor.h"
#include "proto/util/err.h"
#include "server/control/job_connections.h"

struct judge {
    const struct call *call;
    const char *account;
    char *why; /* ERR_MAX */
};

/* Hidden streams are nobody's to name. */
static int check_stream(const struct judge *x, const char *name, const char *what)
{
    return stream_name_ok(name) && cluster_map_stream(x->call->c->map, x->account, name) != NULL
               ? SLUICE_E_OK
               : err_code(SLUICE_E_NOT_FOUND, x->why, "there is no stream %.*s%s%s", NAME_MAX_LEN,
                          name, what[0] != '\0' ? " " : "", what);
}

static int check_delivery(const struct judge *x, const char *name, const char *what)
{
    const struct cluster_map *map = x->call->c->map;
    const struct access_object *o = job_find(map, x->account, SLUICE__JOB_KIND__DELIVERY, name);
    Sluice__JobInfo *delivery = o != NULL ? job_read(map, o) : NULL;
    bool fits = delivery != NULL && job_has_records(delivery);
    job_free(delivery);
    return fits ? SLUICE_E_OK
                : err_code(SLUICE_E_NOT_FOUND, x->why,
                           "there is no delivery %.*s that takes direct puts, %s", JOB_NAME_MAX,
                           name, what);
}

static int check_consumer(const struct judge *x, const char *stream, const char *consumer)
{
    const struct map_stream *s = cluster_map_stream(x->call->c->map, x->account, stream);
    return s != NULL && cluster_map_consumer(s, consumer, strlen(consumer)) != NULL
               ? SLUICE_E_OK
               : err_code(SLUICE_E_NOT_FOUND, x->why, "stream %s has no registered consumer %.*s",
                          stream, NAME_MAX_LEN, consumer);
}

/* The job's own requests come from a worker's address. So a Deny that depends on the address or the
 * private endpoint is applied here, to the request that stores the job. */
static int check_source(const struct judge *x, const Sluice__JobInfo *job,
                        const struct job_references *references)
{
    const struct rights r = call_rights(x->call);
    bool subscribes = false;
    for (size_t i = 0; i < references->n; i++) {
        subscribes |= references->v[i].type == JOB_USES_CONSUMER;
    }
    char reason[ERR_MAX];
    int code = rights_deny_stream(&r, &x->call->caller,
                                  subscribes ? "kinesis:DescribeStream" : "kinesis:GetRecords",
                                  x->account, job->stream, reason);
    return code != SLUICE_E_OK ? err_code(code, x->why, "%s", reason)
                               : check_stream(x, job->stream, "");
}

static int check_reference(const struct judge *x, const Sluice__JobInfo *job,
                           const struct job_reference *r)
{
    switch (r->type) {
    case JOB_USES_CONSUMER:
        return check_consumer(x, job->stream, *r->name);
    case JOB_READS_STREAM:
        return check_stream(x, *r->name, r->purpose);
    case JOB_WRITES_STREAM:
        return strcmp(*r->name, job->stream) != 0
                   ? check_stream(x, *r->name, r->purpose)
                   : err_code(SLUICE_E_INVALID, x->why,
                              "stream %s is read by the %s: its own records would come back to it",
                              job->stream, job_noun(job->kind));
    case JOB_WRITES_DELIVERY:
        return check_delivery(x, *r->name, r->purpose);
    case JOB_USES_CONNECTION: /* see job_connections_open() */
    case JOB_CALLS_FUNCTION:  /* see job_may_call() */
        break;
    }
    return SLUICE_E_OK;
}

int job_can_run(const struct call *call, const char *account, Sluice__JobInfo *job,
                const struct access_object *pending, char why[ERR_MAX])
{
    const struct judge x = {.call = call, .account = account, .why = why};
    const struct job_connections_options options = {.account = account, .pending = pending};
    struct job_connections connections;
    struct job_references references;
    job_list_references(job, &references);
    char not_allowed[ERR_MAX] = "";
    int code = job_connections_open(call, job, &options, &connections, why);
    job_connections_free(&connections);
    if (code == SLUICE_E_OK && job->stream[0] != '\0') {
        code = check_source(&x, job, &references);
    }
    if (code != SLUICE_E_OK) {
        return code;
    }
    code = job_may_call(call, account, job, not_allowed);
    if (code != SLUICE_E_OK) {
        return err_code(code, x.why, "%s", not_allowed);
    }
    for (size_t i = 0; i < references.n && code == SLUICE_E_OK; i++) {
        code = check_reference(&x, job, &references.v[i]);
    }
    return code;
}
