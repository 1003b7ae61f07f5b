/* stream_schemas.c: see stream_schemas.h. */
#include "client/common/stream_schemas.h"

enum { TIMEOUT_MS = 40000 }; /* longer than a node waits for a worker */

static enum schema_result request_schema(const struct stream_schemas *s, Sluice__SchemaGet *m,
                                         Sluice__Schema **out, char err[ERR_MAX])
{
    const struct sluice_call_options o = {.timeout_ms = TIMEOUT_MS, .patient = true};
    ProtobufCMessage *message;
    m->stream = (char *)(uintptr_t)s->stream;
    m->connection = s->formats != NULL ? s->formats->connection : m->connection;
    int code = sluice_request(s->client, FRAME_SCHEMA_GET, &m->base, &o, &message);
    if (s->last_code != NULL) {
        *s->last_code = code;
    }
    if (code != 0) {
        const char *reason = sluice_message(s->client);
        return err_code(SCHEMA_UNAVAILABLE, err, "%s",
                        reason[0] != '\0' ? reason : sluice_error_text(code));
    }
    Sluice__SchemaReply *reply = (Sluice__SchemaReply *)message;
    enum schema_result result = reply->schema != NULL ? SCHEMA_FOUND : SCHEMA_UNKNOWN;
    err_set(err, "%s", reply->reason);
    *out = reply->schema;
    reply->schema = NULL;
    sluice__schema_reply__free_unpacked(reply, NULL);
    return result;
}

enum schema_result stream_schemas_get(const struct stream_schemas *s, uint32_t id,
                                      Sluice__Schema **out, char err[ERR_MAX])
{
    Sluice__SchemaGet m = SLUICE__SCHEMA_GET__INIT;
    m.id = id;
    return request_schema(s, &m, out, err);
}

enum schema_result stream_schemas_get_latest(const struct stream_schemas *s, bool of_keys,
                                             Sluice__Schema **out, char err[ERR_MAX])
{
    Sluice__SchemaGet m = SLUICE__SCHEMA_GET__INIT;
    m.select =
        of_keys ? SLUICE__SCHEMA_GET__SELECT__LATEST_KEY : SLUICE__SCHEMA_GET__SELECT__LATEST_VALUE;
    return request_schema(s, &m, out, err);
}
