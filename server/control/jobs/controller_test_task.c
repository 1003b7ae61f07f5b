/* controller_test_task.c: collects what a worker needs to test a connection or a delivery. */
#include "server/control/jobs/job_connections.h"
#include "server/control/jobs/jobs.h"

#include <string.h>

#include "proto/util/err.h"
#include "server/keys/keys.h"
#include "server/state/access_state.h"

static int open_connection(const struct call *call, const Sluice__ConnectionTest *m,
                           struct keyring *ring, struct job_connections *out, char err[ERR_MAX])
{
    const struct access_object *o =
        access_state_find(call->c->map->jobs, ACCESS_CONNECTION, m->account, m->name);
    if (o == NULL) {
        return err_code(SLUICE_E_NOT_FOUND, err, "there is no connection %s", m->name);
    }
    int code;
    out->v[0] = connection_shown(o, ring, &code);
    out->n = out->v[0] != NULL;
    return code;
}

static int open_delivery(const struct call *call, const Sluice__ConnectionTest *m,
                         struct keyring *ring, Sluice__JobTaskReply *task,
                         struct job_connections *out, char err[ERR_MAX])
{
    const struct cluster_map *map = call->c->map;
    const struct access_object *o =
        job_find(map, m->account, SLUICE__JOB_KIND__DELIVERY, m->delivery);
    Sluice__JobInfo *job = task->job = o != NULL ? job_read(map, o) : NULL;
    if (job == NULL || job->deleting) {
        return err_code(SLUICE_E_NOT_FOUND, err, "there is no delivery %s", m->delivery);
    }
    /* The owner of a job from an older version needs no Allow, but the caller does. */
    job->strict_connections = true;
    const struct job_connections_options options = {.account = m->account, .keyring = ring};
    int code = job_connections_open(call, job, &options, out, err);
    struct job_need needs[JOB_NEEDS_MAX];
    size_t n = job_needs(job, needs);
    for (size_t i = 0; i < n && code == SLUICE_E_OK; i++) {
        if ((*needs[i].name)[0] == '\0') { /* the empty string is not allocated */
            *needs[i].name = xstrdup(out->v[i]->name);
        }
    }
    return code;
}

int controller_open_test(struct controller *c, const struct caller *caller,
                         const Sluice__ConnectionTest *m, Sluice__JobTaskReply **out,
                         char err[ERR_MAX])
{
    struct keyring *ring = out != NULL ? keys_keyring(c->o.keys) : NULL;
    if (c->map == NULL) {
        return err_code(SLUICE_E_NOT_READY, err, "this node has not joined the cluster yet");
    }
    if (out != NULL && ring == NULL) {
        return err_code(SLUICE_E_KEY_UNAVAILABLE, err, "this node's vault is not open");
    }
    const struct call call = {.c = c, .kind = FRAME_CONNECTION_TEST, .caller = *caller};
    struct job_connections connections = {.n = 0};
    Sluice__JobTaskReply *task = xmalloc(sizeof *task);
    sluice__job_task_reply__init(task);
    err_set(err, "this node cannot decrypt the connection's secret");
    int code = m->delivery[0] != '\0' ? open_delivery(&call, m, ring, task, &connections, err)
                                      : open_connection(&call, m, ring, &connections, err);
    if (code != SLUICE_E_OK || out == NULL) {
        job_connections_free(&connections);
        sluice__job_task_reply__free_unpacked(task, NULL);
        return code;
    }
    task->connections = xmalloc(sizeof connections.v);
    memcpy(task->connections, connections.v, sizeof connections.v);
    task->n_connections = connections.n;
    task->region = xstrdup(c->settings->region);
    *out = task;
    return SLUICE_E_OK;
}
