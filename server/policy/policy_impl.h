/* policy_impl.h: what policy_parse.c makes of a policy's text, and policy.c judges by. All of it lies in the policy's arena. */
#ifndef SLUICE_ACCESS_POLICY_IMPL_H
#define SLUICE_ACCESS_POLICY_IMPL_H

#include "proto/util/arena.h"
#include "proto/util/err.h"
#include "server/policy/policy.h"
#include "server/policy/policy_match.h"

/* ${name} or ${name, 'otherwise'}. */
struct policy_variable { const char *name, *otherwise; };

/* A pattern (policy_match.h); each PATTERN_VARIABLE in it stands for the next one of the variables. */
struct policy_text { struct span pattern; const struct policy_variable *variables; unsigned n_variables; };

struct policy_texts { const struct policy_text *v; unsigned n; bool negated; }; /* negated: NotAction, NotResource */

struct policy_principal {
    enum { PRINCIPAL_ANYBODY, PRINCIPAL_ACCOUNT, PRINCIPAL_USER, PRINCIPAL_ROLE, PRINCIPAL_SESSION,
           PRINCIPAL_SERVICE, PRINCIPAL_RETIRED, PRINCIPAL_FEDERATED } kind;
    char account[13];
    const char *name; /* "USER", "role/PATH/NAME", "ROLE/SESSION" or "lambda.amazonaws.com" */
};
struct policy_principals { const struct policy_principal *v; unsigned n; bool negated; };

enum policy_compare { COMPARE_TEXT, COMPARE_TEXT_ANY_CASE, COMPARE_LIKE, COMPARE_ARN, COMPARE_NUMBER, COMPARE_TIME, COMPARE_BOOL, COMPARE_BINARY, COMPARE_ADDRESS, COMPARE_NULL };
enum policy_relation { RELATION_EQUAL, RELATION_LESS, RELATION_LESS_EQUAL, RELATION_GREATER, RELATION_GREATER_EQUAL }; /* of the request's number or time to the policy's */
struct policy_operator { const char *name; enum policy_compare compare; enum policy_relation relation; bool negated; };

struct policy_operand { struct policy_text text; double number; int64_t ms; struct address_range range; bool null; }; /* what the operator compares with; the others are 0 */
struct policy_condition {
    const struct policy_operator *op;
    enum { SET_NONE, SET_ALL, SET_ANY } set; /* ForAllValues:, ForAnyValue: */
    bool if_exists;
    const char *key;
    const struct policy_operand *v;
    unsigned n;
};

struct policy_statement {
    bool allow;
    struct policy_principals principals; /* none in the policy of an identity */
    struct policy_texts actions, resources;
    const struct policy_condition *conditions;
    unsigned n_conditions;
    bool resources_vary, conditions_vary; /* with more than the caller and his way: see policy_judge() */
    bool for_msk;                         /* see policy_statement_is_for_msk() */
    const char *sid;
};

struct policy { struct arena arena; const struct policy_statement *statements; unsigned n; };

/* Returns the key's number, or POLICY_KEYS if it is not in policy_keys. */
enum policy_key policy_key_find(const char *key);
/* Returns true if the key refers to the tags of the resource or of the request. */
bool policy_key_is_tag(const char *key);
/* Returns true if Action or Resource spells out Amazon MSK's service. Only such a statement is
 * compared with MSK's names, so "*", NotAction and NotResource alone keep their meaning. */
bool policy_statement_is_for_msk(const struct policy_statement *s);
/* Returns true for an Allow that excludes MSK's names by NotAction or NotResource, but can grant
 * the same requests under Sluice's own names. */
bool policy_statement_ignores_msk_exclusion(const struct policy_statement *s);
/* Returns false if the statement has only the actions of MSK or of other AWS services. */
bool policy_may_cover_own_actions(const struct policy_statement *s);
/* Returns false and fills `err` if the statement relies on a key that no request has. */
bool policy_check_keys(const struct policy_statement *s, enum policy_use use, char err[ERR_MAX]);
/* Returns true if the condition needs particular values. */
bool policy_selects_values(const struct policy_condition *c);
/* Returns the claim that an Allow must restrict, if it would admit other tenants of a shared
 * issuer. Otherwise returns NULL. Without `whole`, the start of a tenant's name suffices, because
 * stored policies rely on that. */
const char *policy_find_missing_claim(const struct policy_statement *s, const char *provider,
                                      bool whole);

#endif
