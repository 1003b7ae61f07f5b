/* controller_jobs_needs.c: what a job's settings rely on is there, and the caller may use it. */
#include <string.h>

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
               : err_code(SLUICE_E_NOT_FOUND, x->why, "there is no stream %.*s%s", NAME_MAX_LEN,
                          name, what);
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
                           "there is no delivery %.*s that takes direct puts%s", JOB_NAME_MAX, name,
                           what);
}

/* The places that a mapping names beside its stream and its function. */
static int check_mapping(const struct judge *x, const Sluice__JobInfo *job)
{
    const char *consumer = job->mapping->consumer;
    const struct map_stream *s = cluster_map_stream(x->call->c->map, x->account, job->stream);
    if (consumer[0] != '\0' && cluster_map_consumer(s, consumer, strlen(consumer)) == NULL) {
        return err_code(SLUICE_E_NOT_FOUND, x->why, "stream %s has no registered consumer %.*s",
                        s->name, NAME_MAX_LEN, consumer);
    }
    const Sluice__MappingFailures *f = job->mapping->failures;
    int code = f != NULL && f->stream[0] != '\0' ? check_stream(x, f->stream, " for failures")
                                                 : SLUICE_E_OK;
    if (code == SLUICE_E_OK && f != NULL && strcmp(f->stream, s->name) == 0) {
        return err_code(
            SLUICE_E_INVALID, x->why,
            "stream %s is read by the mapping: what it tells of failures would come back "
            "to it",
            s->name);
    }
    return code == SLUICE_E_OK && f != NULL && f->delivery[0] != '\0'
               ? check_delivery(x, f->delivery, ", for failures")
               : code;
}

/* The job's own requests come from a worker's address. So a Deny that depends on the address or the
 * private endpoint is applied here, to the request that stores the job. */
static int check_source(const struct judge *x, const Sluice__JobInfo *job)
{
    const struct rights r = call_rights(x->call);
    bool subscribes = job->mapping != NULL && job->mapping->consumer[0] != '\0';
    char reason[ERR_MAX];
    int code = rights_deny_stream(&r, &x->call->caller,
                                  subscribes ? "kinesis:DescribeStream" : "kinesis:GetRecords",
                                  x->account, job->stream, reason);
    return code != SLUICE_E_OK ? err_code(code, x->why, "%s", reason)
                               : check_stream(x, job->stream, "");
}

/* Streams and deliveries that its text names are known when it is planned. */
static int check_query(const struct judge *x, const Sluice__Query *q)
{
    int code = q->errors[0] != '\0' ? check_stream(x, q->errors, " for errors") : SLUICE_E_OK;
    for (size_t i = 0; i < q->n_inputs && code == SLUICE_E_OK; i++) {
        code = check_stream(x, q->inputs[i]->stream, "");
    }
    for (size_t i = 0; i < q->n_outputs && code == SLUICE_E_OK; i++) {
        const Sluice__QueryOutput *out = q->outputs[i];
        code = out->stream[0] != '\0' ? check_stream(x, out->stream, " to write to")
                                      : check_delivery(x, out->delivery, ", to write to");
    }
    return code;
}

int job_can_run(const struct call *call, const char *account, Sluice__JobInfo *job,
                const struct access_object *pending, char why[ERR_MAX])
{
    const struct judge x = {.call = call, .account = account, .why = why};
    const struct job_connections_options options = {.account = account, .pending = pending};
    struct job_connections connections;
    char not_allowed[ERR_MAX] = "";
    int code = job_connections_open(call, job, &options, &connections, why);
    job_connections_free(&connections);
    if (code == SLUICE_E_OK && job->stream[0] != '\0') {
        code = check_source(&x, job);
    }
    if (code != SLUICE_E_OK) {
        return code;
    }
    code = job_may_call(call, account, job, not_allowed);
    if (code != SLUICE_E_OK) {
        return err_code(code, x.why, "%s", not_allowed);
    }
    return job->mapping != NULL ? check_mapping(&x, job)
           : job->query != NULL ? check_query(&x, job->query)
                                : SLUICE_E_OK;
}
