/* work_schemas.c: fetches a schema for a node. The node has authorized the caller, so a cached
 * schema reaches only those who may use its connection. */
#include <stdio.h>
#include <stdlib.h>

#include "client/worker/schemas/registry.h"
#include "client/worker/schemas/schema_cache.h"
#include "client/worker/work_impl.h"
#include "proto/message.h"

enum { SUBJECT_SIZE = 300 };

void work_set_large_result(struct work_task *t, const Sluice__WorkDone *result)
{
    t->output = (char *)message_pack(&result->base, &t->reply_payload_len);
    t->reply_payload = t->output;
}

static const Sluice__Connection *get_registry(const struct work_task *t)
{
    return t->m->task->n_connections > 0 ? t->m->task->connections[0] : NULL;
}

enum schema_result work_get_schema(struct work_task *t, uint32_t id, bool waits,
                                   Sluice__Schema **out, char err[ERR_MAX])
{
    struct schema_lookup lookup = {.connection = get_registry(t),
                                   .id = id,
                                   .waits = waits,
                                   .cancel = &t->cancelled,
                                   .tenant = t->tenant};
    return schema_cache_get(t->worker->schemas, &lookup, out, err);
}

static enum schema_result get_latest(struct work_task *t, Sluice__Schema **out, char err[ERR_MAX])
{
    const Sluice__SchemaGet *m = t->m->schema;
    char subject[SUBJECT_SIZE];
    snprintf(subject, sizeof subject, "%s-%s", m->stream,
             m->select == SLUICE__SCHEMA_GET__SELECT__LATEST_KEY ? "key" : "value");
    const struct registry_lookup lookup = {
        .connection = get_registry(t), .subject = subject, .cancel = &t->cancelled};
    return registry_fetch(&lookup, out, err);
}

void work_schema_run(struct work_task *t)
{
    const Sluice__SchemaGet *m = t->m->schema;
    Sluice__SchemaReply reply = SLUICE__SCHEMA_REPLY__INIT;
    char err[ERR_MAX] = "";
    enum schema_result found = m->select == SLUICE__SCHEMA_GET__SELECT__BY_ID
                                   ? work_get_schema(t, m->id, true, &reply.schema, err)
                                   : get_latest(t, &reply.schema, err);
    if (found == SCHEMA_UNAVAILABLE) {
        work_set_error(t, SLUICE_E_REFUSED, "%s", err);
        return;
    }
    Sluice__WorkDone result = SLUICE__WORK_DONE__INIT;
    reply.reason = err;
    result.schema = &reply;
    work_set_large_result(t, &result);
    sluice__schema__free_unpacked(reply.schema, NULL);
}
