/* aws_policies.h: the AWS managed policies that roles can use.
 *
 * Each grants what AWS documents for the services that Sluice has, and the main actions of other
 * services. Roles refer to them by name, so a policy is never removed, and adding one needs a new
 * feature level: a node denies everything to a role with a policy that it does not have. */
#ifndef SLUICE_ACCESS_AWS_POLICIES_H
#define SLUICE_ACCESS_AWS_POLICIES_H

#include <stddef.h>

struct aws_policy {
    const char *path, *name;
    const char *actions; /* allowed on every resource; separated by spaces */
    const char *more;    /* further statements, or NULL */
};

extern const struct aws_policy aws_policies[]; /* sorted by name */
extern const size_t aws_policy_count;

/* Returns NULL if there is no policy of this name. */
const struct aws_policy *aws_policy_find(const char *name);
/* Returns the policy's JSON document, which the caller frees. */
char *aws_policy_format(const struct aws_policy *p);

#endif
