/* job_kinds.h: the descriptors of jobs (proto/jobs) as JSON. Pure. */
#ifndef SLUICE_CONSOLE_JOB_KINDS_H
#define SLUICE_CONSOLE_JOB_KINDS_H

#include <jansson.h>
#include <stdbool.h>

#include "sluice.pb-c.h"

/* Returns the options and permissions of all kinds of jobs, destinations and connections. */
json_t *job_kinds_to_json(void);
/* Returns an array with a summary of each job of a reply, and with its settings if requested. */
json_t *job_kinds_describe(const Sluice__JobListReply *reply, bool with_settings);

#endif
