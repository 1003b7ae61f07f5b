/* iam_impl.h: requests about roles and managed policies (IamRequest).
 *
 *   controller_iam.c   the course of a request, and shared helpers
 *   iam_check.c        validation that needs no state
 *   iam_roles.c        changes of roles
 *   iam_policies.c     changes of managed policies
 *   iam_providers.c    OpenID Connect providers
 *   iam_sessions.c     AssumeRole
 *   iam_read.c         replies
 *
 * Every change replaces one object of the access state. Only a confirmed leader replies to reads,
 * because Terraform forgets a resource that is reported as missing. */
#ifndef SLUICE_CONTROL_IAM_IMPL_H
#define SLUICE_CONTROL_IAM_IMPL_H

#include "proto/util/arena.h"
#include "server/access/managed_policy.h"
#include "server/control/iam/iam.h"

/* Returns 0, or IN_USE if a user, private endpoint or role has the policy. */
int iam_check_policy_unused(const struct access_state *s, const char *account, const char *policy,
                            char err[ERR_MAX]);
/* Returns the body of a policy with `document` as a new default version, which the caller frees.
 * If necessary, the oldest version is dropped. The data is NULL if `o` is malformed. */
ProtobufCBinaryData iam_replace_document(const struct access_object *o, const char *document,
                                         uint64_t now_ms);

/* ---- acl_requests.c ---- */

/* Completes the entry for a change of ACLs. The caller frees e->body, also after an error. */
int acls_make_entry(const struct call *call, const Sluice__AccessChange *m, struct access_entry *e,
                    bool *unchanged, char err[ERR_MAX]);
/* Returns the bindings of a user's name, which the caller frees, or NULL. */
Sluice__KafkaAcls *acls_read(const struct access_state *s, const char *account, const char *user);
/* For a valid binding of `user`: returns the name of another user who is called like its principal,
 * or NULL. Such a binding seems to be for that other user. */
const char *acls_find_namesake(const struct access_state *s, const char *account, const char *user,
                               const Sluice__KafkaAcl *acl);
/* Returns INVALID, and fills `err`, if a new user of this name would be such a namesake. */
int acls_check_new_user(const struct access_state *s, const char *account, const char *name,
                        char err[ERR_MAX]);

/* ---- access_limits.c ---- */

/* Returns 0, or refuses an entry that exceeds the limits or would leave the
 * cluster without an administrator. */
int access_check_entry(struct controller *c, const struct access_entry *e, char err[ERR_MAX]);
/* Returns true if the entry would leave a cluster with authentication without an administrator. */
bool access_entry_locks_out(struct controller *c, const struct access_entry *e);
/* Returns true if the entry would take space that is kept for the cluster's own account. */
bool access_entry_exceeds_share(const struct controller *c, const struct access_entry *e);
/* The messages for these two refusals. */
extern const char access_no_administrator[], access_no_room[];

/* ---- shared by the files above ---- */

/* One request. All of its messages are in the arena, and may point into each other. */
struct iam_context {
    struct call *call;
    struct arena arena;
    ProtobufCAllocator memory;
    const Sluice__IamRequest *m;
    const struct iam_operation *op;
    const struct access_state *state;
    const char *partition;
    struct iam_name target;
    const struct access_object *stored; /* has the target's name; NULL if there is none */
    /* The target, which a change edits in place. NULL if it does not exist or is to be deleted. */
    Sluice__RoleInfo *role;
    Sluice__ManagedPolicy *policy;
    Sluice__OidcProvider *provider;
    uint64_t created; /* the id or number of the new role, policy, version or session policy */
    char err[ERR_MAX];
};

/* Returns zeroed memory for n items. */
void *iam_alloc(struct iam_context *x, size_t n, size_t size);
char *iam_copy_string(struct iam_context *x, const char *string);
/* Returns a copy of an array of *n pointers, with `item` inserted at position `at`. */
void *iam_insert(struct iam_context *x, const void *array, size_t *n, size_t at, void *item);
void iam_remove(void *array, size_t *n, size_t at);
/* Adds a key to a sorted list, or replaces its value. */
void iam_set_pair(struct iam_context *x, Sluice__Tag ***pairs, size_t *n, char *key, char *value);
/* Returns a random id that is not 0. */
uint64_t iam_make_id(struct iam_context *x);

/* The following return 0, or an error code with a message in x->err. */
int iam_change_tags(struct iam_context *x, Sluice__Tag ***tags, size_t *n);
/* Sets *arn to that of the managed policy that the target's account means by `policy`. */
int iam_resolve_policy(struct iam_context *x, const char *policy, char **arn);
int iam_change_role(struct iam_context *x);
int iam_change_policy(struct iam_context *x);
int iam_change_provider(struct iam_context *x);
/* Checks an AssumeRole request, and adds its session policy to the role. */
int iam_prepare_session(struct iam_context *x);
int iam_reply_with_session(struct iam_context *x);
/* Fills in the reply of any operation but AssumeRole. */
int iam_fill_reply(struct iam_context *x, Sluice__IamReply *reply);
void iam_describe_providers(struct iam_context *x, Sluice__IamReply *reply);

struct iam_policy_use {
    const struct access_object *entity; /* a user, private endpoint or role */
    const char *policy;                 /* its name */
    bool of_aws, as_boundary;
};
/* Calls `visit` for each use of a managed policy in the account, in the order of the entities. */
void iam_visit_policy_uses(const struct access_state *s, const char *account,
                           void (*visit)(void *arg, const struct iam_policy_use *use), void *arg);

/* ---- people.c ---- */

/* Returns 0 if a subject may be changed, on the leader. `stored` may be NULL. */
int people_check_change(struct controller *c, const Sluice__AccessChange *m,
                        const Sluice__UserInfo *stored, char err[ERR_MAX]);
/* Lists the jobs that the request's user has created or last updated. The caller frees reply->jobs
 * with str_free_list(). */
void people_list_jobs(const struct call *call, const Sluice__AccessChange *m,
                      Sluice__AccessReply *reply);
/* Likewise adds the access keys that the person created. */
void people_list_keys(const struct call *call, const Sluice__AccessChange *m,
                      Sluice__AccessReply *reply);

#endif
