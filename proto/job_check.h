/* job_check.h: checks that the settings of all kinds of jobs need (job.h). Each returns false with `why`,
 * which names the setting. Pure. */
#ifndef SLUICE_PROTO_JOB_CHECK_H
#define SLUICE_PROTO_JOB_CHECK_H

#include <stdint.h>

#include "proto/job.h"
#include "proto/util/err.h"

/* UTF-8 without control characters, of at most `max` bytes. */
bool job_text_ok(const char *what, const char *text, size_t max, char why[ERR_MAX]);
/* 0 is the default, and so in every range. */
bool job_range_ok(const char *what, uint64_t value, uint64_t least, uint64_t most, const char *unit,
                  char why[ERR_MAX]);

#endif
