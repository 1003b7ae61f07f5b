/* policy.h: policies in the language of AWS IAM (version 2012-10-17): read, and judged. Pure, knows nothing of users or streams. README.md says what the language has here.
 *
 * A policy is parsed once and then only read, by any thread. Statement: Sid, Effect, Action | NotAction, Resource | NotResource, Condition, and in a policy of a resource Principal | NotPrincipal.
 * `*` and `?` are wildcards in actions, resources and the *Like operators; actions and condition keys are compared without case. Policy variables (${aws:username}, ${*}, ...) are replaced in
 * resources and in values of conditions. What the language has and we do not know is an error on parsing, never passed over. */
#ifndef SLUICE_ACCESS_POLICY_H
#define SLUICE_ACCESS_POLICY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum policy_use { POLICY_OF_IDENTITY, POLICY_OF_RESOURCE, /* of a user or an endpoint: has no Principal; of a stream, consumer or key: has one in each statement */
                  POLICY_OF_TRUST }; /* who may assume a role: has Principal, but no Resource */
/* The greater one wins, within a policy and between policies. POLICY_TRUSTS_ACCOUNT: only a resource's policy says so, by an Allow that names the caller's account and not the caller. It leaves the
 * decision to that account: there must be an Allow in a policy of the caller's own, too, also where the resource is of the same account. */
enum policy_effect { POLICY_SILENT, POLICY_TRUSTS_ACCOUNT, POLICY_ALLOWS, POLICY_DENIES };
enum { POLICY_BYTES_MAX = 32768, POLICY_STATEMENTS_MAX = 256, POLICY_VALUES_MAX = 4096 }; /* of a policy: more are refused */

/* The keys that requests have in this cluster, beside those of request_context.h, and POLICY_KEY_OF_TAGS and a tag's key. The lasting ones are what the same caller has on the same way, whenever he asks; the account is the resource's as
 * long as that exists. */
enum policy_key {
    POLICY_KEY_USERNAME, POLICY_KEY_USERID, POLICY_KEY_PRINCIPAL_ARN, POLICY_KEY_PRINCIPAL_ACCOUNT, POLICY_KEY_PRINCIPAL_TYPE, POLICY_KEY_RESOURCE_ACCOUNT, POLICY_KEY_SOURCE_IP,
    POLICY_KEY_SECURE_TRANSPORT, POLICY_KEY_SOURCE_VPCE, POLICY_KEY_KMS_CALLER, POLICY_KEYS_LASTING,
    POLICY_KEY_CURRENT_TIME = POLICY_KEYS_LASTING, POLICY_KEY_EPOCH_TIME, POLICY_KEY_TOKEN_ISSUE_TIME, POLICY_KEYS
};
extern const char *const policy_keys[POLICY_KEYS];
/* If a request has this key, no Allow with NotResource applies to it. */
#define POLICY_KEY_NO_EXCLUSIONS "sluice:(no exclusions)"
#define POLICY_KEY_OF_TAGS "aws:ResourceTag/"
#define POLICY_KEY_OF_REQUEST_TAGS "aws:RequestTag/"
#define POLICY_KEY_OF_ENCRYPTION "kms:EncryptionContext:"

struct policy;

/* NULL: cannot be used, with the reason in err (what, and in which statement). */
struct policy *policy_parse(const char *json, size_t n, enum policy_use use, char err[256]);
/* The same for a policy that somebody wants to set. What would not do here what it says is refused, too: a Deny that looks at a key that no request has, an Allow that such a key lets pass, and ARNs of
 * another partition than the cluster's ("aws", "aws-cn": aws_partition()). */
struct policy *policy_parse_new(const char *json, size_t n, enum policy_use use, const char *partition, char err[256]);
/* Returns true if a principal is a role or a service, which needs feature level 14. */
bool policy_names_roles(const struct policy *p);
/* Returns true if a principal is retired (policy_retire.h), which needs feature level 15. */
bool policy_names_retired(const struct policy *p);
/* Returns true if a principal is an OpenID Connect provider, which needs feature level 15. */
bool policy_names_providers(const struct policy *p);
/* Returns true if an identity policy would allow too much on a node without PROVIDER:sub. */
bool policy_needs_subjects(const char *document);
/* Returns the number of values in all conditions. */
uint64_t policy_count_operands(const struct policy *p);
/* For a resource policy that policy_parse() rejects. Returns its Deny statements, in which each
 * unreadable element matches every request. Returns NULL if it has none. */
struct policy *policy_recover_denials(const char *json);
bool policy_has_deny(const struct policy *p);
/* Returns true if a Deny names this action, other than by a wildcard for the service. */
bool policy_denies_by_name(const struct policy *p, const char *action);
/* Returns the bytes that a policy occupies; 0 for NULL. */
size_t policy_memory(const struct policy *p);
void policy_free(struct policy *p); /* NULL is fine */

/* A key of the request's context, such as aws:SourceIp, with its values. Texts: numbers decimal, booleans true/false, times as ISO 8601 UTC or seconds since 1970. */
struct policy_value { const char *key; const char *const *values; unsigned n; };
struct policy_request {
    const char *action;              /* "kinesis:PutRecord" */
    const char *resource;            /* ARN, or "*" for what concerns no single resource */
    const char *principal;           /* ARN of the caller: arn:PARTITION:iam::ACCOUNT:user/NAME */
    const char *account;             /* the caller's */
    const struct policy_value *context;
    unsigned n_context;
    const struct policy_value *more; /* the same of what the request itself brings: request_context.h */
    unsigned n_more;
    const char *role, *session;      /* names, if the caller is a role; otherwise NULL */
    const char *service;             /* "lambda.amazonaws.com", if a service calls; otherwise NULL */
    /* Skips each Deny with a condition on tags. The request must be evaluated again with them. */
    bool tags_pending;
    bool tags_unknown; /* a Deny's conditions on the resource's tags hold */
    const char *provider; /* its name, if the caller has only a web identity; otherwise NULL */
    /* Patterns (policy_match.h) of the keys whose values are unknown. A condition on such a key
     * holds in every Deny, and in no Allow. */
    const char *const *unknown;
    unsigned n_unknown;
    bool claims_partial; /* the provider's keys that the context lacks are unknown too */
    const struct kafka_target *kafka; /* policy_kafka.h; NULL if Kafka has no such resource */
};

/* What one policy says. *lasting (may be NULL) is set to false if the same caller, coming by the same way (address, TLS, endpoint), may get another answer for this action and resource later: a
 * condition or variable looked at something else than them, such as the time or a tag. Otherwise it is left. Allocates nothing, unless the text of a variable is very long. */
enum policy_effect policy_judge(const struct policy *p, const struct policy_request *r, bool *lasting);

#endif
