/* job_check.h: helpers for validating the settings of all kinds of jobs (job.h). On failure each
 * returns false, with a message in `err` that names the setting. No I/O. */
#ifndef SLUICE_PROTO_JOB_CHECK_H
#define SLUICE_PROTO_JOB_CHECK_H

#include <stdint.h>

#include "proto/job.h"
#include "proto/util/err.h"

/* Checks that `text` is UTF-8 without control characters, of at most `max` bytes. `what` names the
 * setting. */
bool job_text_ok(const char *what, const char *text, size_t max, char err[ERR_MAX]);
/* Checks that `value` is within the inclusive range. 0 selects the default, so it is always
 * valid. */
bool job_range_ok(const char *what, uint64_t value, uint64_t min, uint64_t max, const char *unit,
                  char err[ERR_MAX]);

#endif
