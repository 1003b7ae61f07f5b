/* action_spelling.h: refuses or warns of misspelled actions in a policy, which AWS accepts. */
#ifndef SLUICE_ACCESS_ACTION_SPELLING_H
#define SLUICE_ACCESS_ACTION_SPELLING_H

#include "proto/util/err.h"
#include "server/policy/policy.h"

/* Like policy_parse_new(). With `auth`, it also refuses restrictions without effect. */
struct policy *action_spelling_parse(const char *document, enum policy_use use,
                                     const char *partition, bool auth, char err[256]);
/* Sets a warning if an identity policy has a misspelled action, and otherwise an empty string. */
void action_spelling_check(const char *document, char warning[ERR_MAX]);

#endif
