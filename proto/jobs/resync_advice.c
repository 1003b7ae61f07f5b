/* See resync_advice.h. */
#include "proto/jobs/resync_advice.h"

#include <stdio.h>

#include "proto/job.h"

struct job_command job_format_command(const char *noun, const char *verb, const char *name,
                                      const char *options)
{
    struct job_command c;
    if (name[0] == '-') { /* a name needs no quotes, but may resemble an option */
        snprintf(c.text, sizeof c.text, "sluice %s %s%s -- %s", noun, verb, options, name);
    } else {
        snprintf(c.text, sizeof c.text, "sluice %s %s %s%s", noun, verb, name, options);
    }
    return c;
}

struct job_command job_format_resync(Sluice__JobKind kind, const char *name, bool expires)
{
    return job_format_command(job_noun(kind), "resync", name, expires ? " --force" : "");
}
