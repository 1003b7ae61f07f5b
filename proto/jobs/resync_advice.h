/* resync_advice.h: the commands that messages advise for a job, such as the one that replaces its
 * results with those of its sources' records. */
#ifndef SLUICE_JOBS_RESYNC_ADVICE_H
#define SLUICE_JOBS_RESYNC_ADVICE_H

#include <stdbool.h>

#include "sluice.pb-c.h"

struct job_command {
    char text[192];
};

/* Returns "sluice NOUN VERB NAME OPTIONS". `options` is empty or starts with a space. */
struct job_command job_format_command(const char *noun, const char *verb, const char *name,
                                      const char *options);
/* Returns the resync command of a query, or of a delivery that keeps a table. `expires` means that
 * the records of one of its sources can expire. */
struct job_command job_format_resync(Sluice__JobKind kind, const char *name, bool expires);

#endif
