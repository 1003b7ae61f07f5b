/* job_decode.c: connects a decoder to the schemas of a job; see job_schemas.h. */
#include "client/worker/schemas/job_schemas.h"

static enum schema_result get_schema(void *arg, uint32_t id, Sluice__Schema **out,
                                     char err[ERR_MAX])
{
    return job_get_schema(arg, id, out, err);
}

enum format_outcome job_decode(const struct job_schemas *s, struct format_decoder *d,
                               const struct format_record *record, struct format_result *result,
                               char err[ERR_MAX])
{
    const struct format_schema_source source = {get_schema, (void *)(uintptr_t)s};
    return format_decode_from(d, &source, record, result, err);
}
