/* policy_resources.h: finds the resources in a policy's restrictions that nothing can match. */
#ifndef SLUICE_POLICY_RESOURCES_H
#define SLUICE_POLICY_RESOURCES_H

#include "server/policy/policy.h"

/* Both return false with a reason of less than 256 bytes. */

/* Refuses a misspelled ARN in a Deny, or in the NotResource of an Allow. The ARNs of other AWS
 * services and resource types are exempt. */
bool policy_check_resources(const struct policy *p, char err[256]);
/* Refuses a Deny in a stream's or its consumer's policy that names only other streams. */
bool policy_check_stream_name(const struct policy *p, const char *stream, char err[256]);

#endif
