/* policy_actions.h: finds the actions and exclusions in a policy that would have no effect. */
#ifndef SLUICE_POLICY_ACTIONS_H
#define SLUICE_POLICY_ACTIONS_H

#include "proto/util/err.h"
#include "server/policy/policy.h"

/* Returns the sluice: actions by index, and NULL after the last. */
typedef const char *(*policy_action_list)(size_t i);

/* Returns false, with a reason of less than 256 bytes, if the policy would grant what it was
 * written to withhold: by a misspelled action in a Deny or in the NotAction of an Allow, or by an
 * Allow that excludes only Amazon MSK's names. The actions of other AWS services are exempt. */
bool policy_check_restrictions(const struct policy *p, policy_action_list own, char err[256]);
/* Returns false, with a warning, if any statement has a misspelled action. */
bool policy_check_spelling(const struct policy *p, policy_action_list own, char warning[ERR_MAX]);

#endif
