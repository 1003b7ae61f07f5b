/* controller_work_task.c: collects the connections that a worker needs for a task of a node. */
#include "server/control/jobs/job_connections.h"
#include "server/control/jobs/jobs.h"
#include "server/control/jobs/registries.h"
#include "server/control/streams/streams.h"

#include <string.h>

#include "proto/record_formats.h"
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
    out->v[0] = connection_shown(call->c->map, o, ring, &code);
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

static int open_registry(const struct call *call, const char *account, const char *name,
                         struct keyring *ring, struct job_connections *out, char err[ERR_MAX])
{
    const struct access_object *o;
    char reason[ERR_MAX];
    int code = registry_authorize(call, account, name, &o, reason);
    if (code != SLUICE_E_OK) {
        return err_code(code, err, "%s", reason);
    }
    out->v[0] = connection_shown(call->c->map, o, ring, &code);
    out->n = out->v[0] != NULL;
    return code;
}

static int open_stream_registry(const struct call *call, const Sluice__SchemaGet *m,
                                struct keyring *ring, struct job_connections *out,
                                char err[ERR_MAX])
{
    const struct map_stream *s = cluster_map_stream(call->c->map, m->account, m->stream);
    if (s == NULL) {
        return err_code(SLUICE_E_NOT_FOUND, err, "there is no stream %s", m->stream);
    }
    Sluice__StreamDeclaration *d = m->connection[0] == '\0' ? stream_declaration_read(s) : NULL;
    const char *name = d != NULL && d->formats != NULL ? d->formats->connection : m->connection;
    int code = open_registry(call, m->account, name, ring, out, err);
    sluice__stream_declaration__free_unpacked(d, NULL);
    return code;
}

static int open_connections(const struct call *call, const Sluice__Work *m, struct keyring *ring,
                            Sluice__JobTaskReply *task, struct job_connections *out,
                            char err[ERR_MAX])
{
    if (m->schema != NULL) {
        return open_stream_registry(call, m->schema, ring, out, err);
    }
    if (m->decode != NULL) {
        const Sluice__RecordFormats *f = m->decode->formats;
        return record_formats_use_registry(f)
                   ? open_registry(call, m->account, f->connection, ring, out, err)
                   : SLUICE_E_OK;
    }
    if (m->test == NULL) {
        return err_code(SLUICE_E_INVALID, err, "this kind of work uses no connection");
    }
    return m->test->delivery[0] != '\0' ? open_delivery(call, m->test, ring, task, out, err)
                                        : open_connection(call, m->test, ring, out, err);
}

int controller_open_task(struct controller *c, const struct caller *caller, const Sluice__Work *m,
                         Sluice__JobTaskReply **out, char err[ERR_MAX])
{
    struct keyring *ring = out != NULL ? keys_keyring(c->o.keys) : NULL;
    if (c->map == NULL) {
        return err_code(SLUICE_E_NOT_READY, err, "this node has not joined the cluster yet");
    }
    if (out != NULL && ring == NULL) {
        return err_code(SLUICE_E_KEY_UNAVAILABLE, err, "this node's vault is not open");
    }
    const struct call call = {.c = c,
                              .kind = m->test != NULL ? FRAME_CONNECTION_TEST : FRAME_SCHEMA_GET,
                              .caller = *caller};
    struct job_connections connections = {.n = 0};
    Sluice__JobTaskReply *task = xmalloc(sizeof *task);
    sluice__job_task_reply__init(task);
    err_set(err, "this node cannot decrypt the connection's secret");
    int code = open_connections(&call, m, ring, task, &connections, err);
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
