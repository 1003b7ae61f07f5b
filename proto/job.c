/* job.c: the names in job.h. Its other functions are implemented by the descriptors in jobs/. */
#include "proto/job.h"

#include <stdio.h>
#include <string.h>

#include "proto/jobs/descriptor.h"
#include "proto/log_group.h"
#include "proto/util/err.h"

const char *job_noun(Sluice__JobKind kind)
{
    const struct job_descriptor *d = job_descriptor_find((int)kind);
    return d != NULL ? d->noun : "";
}

Sluice__JobKind job_split(const char *full, const char **name)
{
    for (int i = 1; i <= JOB_STORED_KIND_COUNT; i++) {
        const char *noun = job_descriptor_find(i)->noun;
        size_t n = strlen(noun);
        if (strncmp(full, noun, n) == 0 && (full[n] == ':' || full[n] == '/')) {
            *name = full + n + 1;
            return (Sluice__JobKind)i;
        }
    }
    *name = full + strlen(full);
    return SLUICE__JOB_KIND__JOB_NONE;
}

void job_records_name(const char *full, char *out, size_t size)
{
    const char *name;
    bool delivery = job_split(full, &name) == SLUICE__JOB_KIND__DELIVERY;
    snprintf(out, size, ">%s", delivery ? name : full);
}

Sluice__JobKind job_of_records(const char *stream, const char **name)
{
    Sluice__JobKind kind = job_split(stream + 1, name);
    if (kind == SLUICE__JOB_KIND__JOB_NONE) {
        /* deliveries predate the other kinds, so their stream names have no prefix */
        *name = stream + 1;
        kind = SLUICE__JOB_KIND__DELIVERY;
    }
    return kind;
}

const char *stream_title(const char *stream, char out[STREAM_TITLE_MAX])
{
    if (stream_name_of_log_group(stream)) {
        snprintf(out, STREAM_TITLE_MAX, "log group %.40s", strchr(stream, ':') + 1);
        return out;
    }
    const char *name = stream;
    const char *noun = stream[0] == '>'   ? job_noun(job_of_records(stream, &name))
                       : stream[0] == '@' ? job_noun(job_split(stream + 1, &name))
                                          : "stream";
    bool application = noun[0] == '\0';
    snprintf(out, STREAM_TITLE_MAX, "%s %.40s", application ? "application" : noun,
             application ? stream + 1 : name);
    return out;
}
