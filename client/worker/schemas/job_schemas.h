/* job_schemas.h: gives jobs the schemas of their registries, from the worker's cache.
 *
 * Fetches run on other threads, one at a time for each schema, with a backoff after failures. A job
 * that waits for an unavailable registry is shown as stuck with the reason, without its kind's
 * help. All functions are thread-safe, and valid from the job's `start` until its `close`. */
#ifndef SLUICE_WORKER_JOB_SCHEMAS_H
#define SLUICE_WORKER_JOB_SCHEMAS_H

#include <stdatomic.h>

#include "client/formats/formats_message.h"

struct job;

enum { JOB_SCHEMA_POLL_MS = 50 };

struct job_schemas {
    struct job *job;
    const Sluice__RecordFormats *formats; /* of any version of the job */
    /* False: a schema that is not cached is unavailable while it is fetched; call again in
     * JOB_SCHEMA_POLL_MS. True, which is not for use on a loop: waits for the fetch, but returns
     * at once during a backoff. */
    bool waits;
    const atomic_bool *cancel; /* ends the waiting; may be NULL */
};

/* With SCHEMA_FOUND the caller frees *out. Otherwise `err` has the reason. */
enum schema_result job_get_schema(const struct job_schemas *s, uint32_t id, Sluice__Schema **out,
                                  char err[ERR_MAX]);
/* Calls format_decode_from() with the job's schemas. Open the decoder with
 * format_spec_from_message(s->formats). */
enum format_outcome job_decode(const struct job_schemas *s, struct format_decoder *d,
                               const struct format_record *record, struct format_result *result,
                               char err[ERR_MAX]);

#endif
