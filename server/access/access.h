/* access.h: who may do what: users with their access keys and policies, opened and compiled. Immutable, shared by all lanes, in locked memory where secrets are; a new one comes with each change
 * (lane.access), so that nothing is looked up elsewhere while a request is decided.
 *
 * The rule is AWS's. An explicit Deny anywhere wins. A caller of the resource's own account needs an Allow of one of his own policies or of the resource's; one of another account needs both, and
 * can be allowed only what AWS has for that: to use streams and keys, not to change them. A
 * private endpoint's policies must allow, too. The policy of a resource cannot keep those from changing it whose own policies let them, and can only deny sluice: actions. Users of the cluster's own account (setting account) are its operators: they may be given rights on iam: and sluice: actions in all accounts. */
#ifndef SLUICE_ACCESS_H
#define SLUICE_ACCESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/util/err.h"
#include "server/access/caller.h"
#include "server/state/access_state.h"
#include "server/state/cluster_map.h"

struct access;
struct keyring;
struct policy;
struct request_context;
struct session_policies;
struct tls_peer;

/* What decisions take from the node's settings. account: the cluster's own. strict_keys: rights to keys are decided as AWS documents it: a key's policy must allow, by naming the user, or his account if a
 * policy of his own allows, too. A key without a policy trusts its account. */
struct access_cluster { const char *account, *region; bool strict_keys; };
/* state: the map's, or NULL (no users yet). keyring: the node's newest; its references are not kept, nor are those of `cluster`. What has not changed since `old` (may be NULL) is taken over: only new
 * objects are read, and only new secrets opened. */
struct access *access_make(const struct access_state *state, const struct keyring *keyring, const struct access_cluster *cluster, const struct access *old);
/* Sets the table of session_policy.h, which must outlive `a`. Call it before `a` is shared. */
void access_use_session_policies(struct access *a, struct session_policies *all);
/* Sets the cluster's "NAME/UUID" in Amazon MSK's ARNs. Call it before `a` is shared. */
void access_set_msk_cluster(struct access *a, const char *cluster);
bool access_strict_keys(const struct access *a);
struct access *access_ref(struct access *a);
void access_unref(struct access *a); /* any lane; NULL is fine */
uint64_t access_version(const struct access *a); /* of the state that it was made from; 0: none */
/* There is somebody who could log in, if he proved who he is. Else the cluster is new, or this node does not know its users yet; a may be NULL. */
bool access_has_users(const struct access *a);
/* Another keyring may open more, or less, than the one that it was made by. */
bool access_follows(const struct access *a, const struct keyring *keyring);
bool access_has_key(const struct access *a, const char *id); /* also a disabled one */
/* What logs and answers call an access key that somebody named and that did not let him in. One that is not there and does not look like an id may be a secret in the wrong variable: then no more of it than its
 * length. id need not end with a zero. */
void access_key_named(const struct access *a, const char *id, size_t n, char out[CALLER_KEY_MAX + 1]);
/* Some user of the cluster's own account can log in, and give himself and others every right, whatever the circumstances. certificates: he can without an access key. */
bool access_administered(const struct access *a, bool certificates);

/* The secret of an access key that may be used now. 0 and *caller's kind, account, user and access_key are set; UNAUTHENTICATED: there is no such key, or it or its user is disabled;
 * KEY_UNAVAILABLE: this node cannot open secrets now. *secret lives as long as a. */
int access_by_key(const struct access *a, const char *id, size_t n, struct caller *caller, const char **secret);
/* Authenticates a user's certificate. Returns 0 and sets *caller, or UNAUTHENTICATED. */
int access_by_certificate(const struct access *a, const struct tls_peer *peer,
                          struct caller *caller, char err[ERR_MAX]);
/* Finds the current user of a name: 0 and *caller as above, or UNAUTHENTICATED. */
int access_by_name(const struct access *a, const char *account, const char *user, struct caller *caller);
/* Is the caller still who he was: user and access key exist and are enabled? Connections ask again with each new access. Always true for others than CALLER_USER. */
bool access_still(const struct access *a, const struct caller *caller);

/* How the policy of a KMS key counts. */
enum key_rule {
    KEY_RULE_BY_SETTING, /* strict_keys decides, and kms:PutKeyPolicy can always replace it */
    KEY_RULE_ENFORCED,   /* it must allow, but the account's administrators can replace it */
    KEY_RULE_EXACT       /* it must allow, without that exception */
};
struct access_question {
    const struct caller *caller;
    const char *action;                  /* "kinesis:PutRecords", "kms:Decrypt", "iam:CreateUser", "sluice:ChangeNode" */
    const char *resource;                /* its ARN, or "*" */
    const char *named;                   /* what a refusal calls it, if the ARN would tell more than was asked with; NULL: the ARN */
    const char *account;                 /* whose the resource is; NULL or "": the caller's */
    const struct map_resource *carries;  /* its tags and policy; NULL: none */
    const struct request_context *brings; /* tags and the like of the request itself, finished; NULL: none */
    uint64_t now_ms;
    const struct policy *trust;          /* for sts:AssumeRole: the role's trust policy */
    unsigned kafka_operation;            /* see kafka_target_translate(); usually 0 */
    enum key_rule key_rule;              /* job_tags_allows() sets it by the feature level */
};
/* 0, or DENIED with the reason in AWS's words. *lasting (may be NULL): the same question gets the same answer until access or the resource's policy changes. why may be NULL.
 * CALLER_ANYONE and CALLER_NODE may do everything, CALLER_NOBODY nothing. */
int access_allows(const struct access *a, const struct access_question *q, bool *lasting,
                  char why[ERR_MAX]);
/* For an action that needs no Allow. Returns DENIED if a policy denies it explicitly, or if
 * the caller is not an enabled user; otherwise 0. */
int access_denies(const struct access *a, const struct access_question *q, char why[ERR_MAX]);
/* Returns DENIED if the policy of `of`, which the request uses indirectly, denies it explicitly;
 * otherwise 0. q->account must be set. *lasting is only ever cleared. */
int access_resource_denies(const struct access *a, const struct access_question *q,
                           const struct map_resource *of, bool *lasting, char err[ERR_MAX]);
/* Returns an action that the policy denies by name, although only the policies of the cluster's
 * own account can deny it. Returns NULL if there is none. */
const char *access_find_denied_oversight(const struct policy *p);

#endif
