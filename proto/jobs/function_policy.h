/* function_policy.h: a function's permissions as IAM resource policies. The function, each version
 * and each alias have separate policies. Pure. */
#ifndef SLUICE_JOBS_FUNCTION_POLICY_H
#define SLUICE_JOBS_FUNCTION_POLICY_H

#include "proto/job.h"
#include "proto/util/strbuf.h"

struct function_policy_target {
    const char *qualifier;
    const char *arn;  /* with the qualifier */
    bool grants_only; /* omit the statements that function_permission_can_grant() rejects */
};

/* Validates a permission, which may be NULL. */
bool function_permission_check(const Sluice__FunctionPermission *p, char err[ERR_MAX]);
/* Returns false for a statement that no request can match: its principal is an AWS service, or it
 * has a condition, all of which test values that only AWS supplies. */
bool function_permission_can_grant(const Sluice__FunctionPermission *p);
/* Writes one statement as JSON. */
void function_permission_write(const Sluice__FunctionPermission *p, const char *arn,
                               struct strbuf *out);
/* Writes a policy as JSON. Returns false, and writes nothing, if it has no statement. */
bool function_policy_write(const Sluice__JobInfo *job, const struct function_policy_target *target,
                           struct strbuf *out);
/* Returns false and fills `err` if the qualifier's policy exceeds AWS's limit of 20 KiB. */
bool function_policy_fits(const Sluice__JobInfo *job, const char *qualifier, char err[ERR_MAX]);

#endif
