/* stream_schemas.h: gets a stream's schemas through a node and a worker (SCHEMA_GET), for programs
 * that do not have the registry's secret. The caller needs the permissions to read the stream and
 * to use the connection. A statement's ticket suffices. The calls block and cache nothing. */
#ifndef SLUICE_COMMON_STREAM_SCHEMAS_H
#define SLUICE_COMMON_STREAM_SCHEMAS_H

#include "client/sluice.h"
#include "proto/record_formats.h"

struct stream_schemas {
    struct sluice *client;
    const char *stream;
    const Sluice__RecordFormats *formats; /* in effect; they name the connection */
    int *last_code;                       /* receives the request's error code, or 0; may be NULL */
};

/* With SCHEMA_FOUND the caller frees *out. Otherwise `err` has the reason. SCHEMA_UNAVAILABLE also
 * covers a missing permission and the lack of a worker. */
enum schema_result stream_schemas_get(const struct stream_schemas *s, uint32_t id,
                                      Sluice__Schema **out, char err[ERR_MAX]);
/* Like stream_schemas_get(), for the latest version of the subject STREAM-key or STREAM-value. */
enum schema_result stream_schemas_get_latest(const struct stream_schemas *s, bool of_keys,
                                             Sluice__Schema **out, char err[ERR_MAX]);

#endif
