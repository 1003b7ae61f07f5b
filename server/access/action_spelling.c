/* See action_spelling.h. */
#include "server/access/action_spelling.h"

#include <string.h>

#include "server/access/action_scope.h"
#include "server/policy/policy_actions.h"
#include "server/policy/policy_resources.h"

struct policy *action_spelling_parse(const char *document, enum policy_use use,
                                     const char *partition, bool auth, char err[256])
{
    struct policy *p = policy_parse_new(document, strlen(document), use, partition, err);
    if (p != NULL && auth &&
        !(policy_check_restrictions(p, action_scope_get_name, err) &&
          policy_check_resources(p, err))) {
        policy_free(p);
        return NULL;
    }
    return p;
}

void action_spelling_check(const char *document, char warning[ERR_MAX])
{
    char err[ERR_MAX];
    struct policy *p = policy_parse(document, strlen(document), POLICY_OF_IDENTITY, err);
    warning[0] = '\0';
    if (p != NULL) {
        policy_check_spelling(p, action_scope_get_name, warning);
    }
    policy_free(p);
}
