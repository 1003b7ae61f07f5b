/* job.c: the names in job.h. Its other functions are implemented by the descriptors in jobs/. */
#include "proto/job.h"

#include <string.h>

#include "proto/jobs/descriptor.h"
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

struct internal_name job_records_name(const char *full)
{
    const char *name;
    Sluice__JobKind kind = job_split(full, &name);
    return internal_job_records(kind, name);
}
