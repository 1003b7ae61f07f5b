/* iam.h: the operations of an IamRequest, and the names and ARNs of its resources. Pure. */
#ifndef SLUICE_IAM_H
#define SLUICE_IAM_H

#include <stdbool.h>
#include <stddef.h>

enum {
    IAM_ROLE_NAME_MAX = 64,
    IAM_POLICY_NAME_MAX = 128,
    IAM_PATH_MAX = 256,
    IAM_ARN_SIZE = 512,
    IAM_SESSION_POLICY_ARNS_MAX = 10,
    IAM_SESSION_POLICY_MAX = 2048,
    IAM_SESSION_DEFAULT_S = 3600,
    IAM_SESSION_MAX_S = 43200,
    IAM_CLIENT_IDS_MAX = 100,
    IAM_THUMBPRINTS_MAX = 5,
    IAM_WEB_TOKEN_MAX = 20000,
    IAM_PROVIDER_NAME_MAX = 255
};

#define IAM_NAME_CHARACTERS "characters from A-Z a-z 0-9 + = , . @ _ -"

/* The value of JobInfo.role that removes a job's role. */
#define IAM_NO_ROLE "none"
/* The account in the ARNs of AWS managed policies. */
#define IAM_AWS_ACCOUNT "aws"

/* X(name, service, resource, changes) */
#define IAM_OPERATIONS(X) \
    X(AssumeRole, sts, ROLE, true) \
    X(AttachRolePolicy, iam, ROLE, true) \
    X(CreatePolicy, iam, POLICY, true) \
    X(CreatePolicyVersion, iam, POLICY, true) \
    X(CreateRole, iam, ROLE, true) \
    X(DeletePolicy, iam, POLICY, true) \
    X(DeletePolicyVersion, iam, POLICY, true) \
    X(DeleteRole, iam, ROLE, true) \
    X(DeleteRolePermissionsBoundary, iam, ROLE, true) \
    X(DeleteRolePolicy, iam, ROLE, true) \
    X(DetachRolePolicy, iam, ROLE, true) \
    X(GetPolicy, iam, POLICY, false) \
    X(GetPolicyVersion, iam, POLICY, false) \
    X(GetRole, iam, ROLE, false) \
    X(GetRolePolicy, iam, ROLE, false) \
    X(ListAttachedRolePolicies, iam, ROLE, false) \
    X(ListEntitiesForPolicy, iam, POLICY, false) \
    X(ListInstanceProfilesForRole, iam, ROLE, false) \
    X(ListPolicies, iam, ALL, false) \
    X(ListPolicyTags, iam, POLICY, false) \
    X(ListPolicyVersions, iam, POLICY, false) \
    X(ListRolePolicies, iam, ROLE, false) \
    X(ListRoleTags, iam, ROLE, false) \
    X(ListRoles, iam, ALL, false) \
    X(PutRolePermissionsBoundary, iam, ROLE, true) \
    X(PutRolePolicy, iam, ROLE, true) \
    X(SetDefaultPolicyVersion, iam, POLICY, true) \
    X(TagPolicy, iam, POLICY, true) \
    X(TagRole, iam, ROLE, true) \
    X(UntagPolicy, iam, POLICY, true) \
    X(UntagRole, iam, ROLE, true) \
    X(UpdateAssumeRolePolicy, iam, ROLE, true) \
    X(UpdateRole, iam, ROLE, true) \
    X(UpdateRoleDescription, iam, ROLE, true) \
    X(AddClientIDToOpenIDConnectProvider, iam, PROVIDER, true) \
    X(CreateOpenIDConnectProvider, iam, PROVIDER, true) \
    X(DeleteOpenIDConnectProvider, iam, PROVIDER, true) \
    X(GetOpenIDConnectProvider, iam, PROVIDER, false) \
    X(ListOpenIDConnectProviderTags, iam, PROVIDER, false) \
    X(ListOpenIDConnectProviders, iam, ALL, false) \
    X(RemoveClientIDFromOpenIDConnectProvider, iam, PROVIDER, true) \
    X(TagOpenIDConnectProvider, iam, PROVIDER, true) \
    X(UntagOpenIDConnectProvider, iam, PROVIDER, true) \
    X(UpdateOpenIDConnectProviderThumbprint, iam, PROVIDER, true) \
    X(UpdateOpenIDConnectProvider, iam, PROVIDER, true) /* not in AWS */

enum iam_op {
#define X(name, service, resource, changes) IAM_##name,
    IAM_OPERATIONS(X)
#undef X
};

enum iam_resource { IAM_ON_ALL, IAM_ON_ROLE, IAM_ON_POLICY, IAM_ON_PROVIDER };

struct iam_operation {
    const char *name, *action; /* "GetRole", "iam:GetRole" */
    enum iam_op id;
    enum iam_resource resource;
    bool changes; /* it is sent as FRAME_IAM_CHANGE instead of FRAME_IAM_READ */
};

/* Returns NULL if there is no operation of this name. */
const struct iam_operation *iam_operation_find(const char *name);

/* Returns true if the name has 1 to `max` characters from A-Z a-z 0-9 + = , . @ _ - */
bool iam_name_is_valid(const char *name, size_t max);
/* Returns true if the path is printable ASCII, and begins and ends with a slash. */
bool iam_path_is_valid(const char *path);

struct iam_name {
    char account[13]; /* IAM_AWS_ACCOUNT for an AWS managed policy */
    char path[IAM_PATH_MAX + 1];
    char name[IAM_PROVIDER_NAME_MAX + 1];
};

/* Parses an ARN, or a plain name, for which account and path are empty. Returns false if the
 * string is neither. A provider's name is its URL without the scheme; the URL is accepted too. */
bool iam_name_parse(enum iam_resource type, const char *string, struct iam_name *out);
/* Returns the type as it is written in an ARN. */
const char *iam_resource_noun(enum iam_resource type);
void iam_arn_format(char out[IAM_ARN_SIZE], enum iam_resource type, const char *partition,
                    const char *account, const char *path, const char *name);

/* Returns true for an HTTP or HTTPS URL whose host is 127.0.0.1, [::1] or localhost. */
bool iam_url_is_loopback(const char *url);
/* Returns true if the URL can be that of an OpenID Connect provider. */
bool iam_issuer_is_valid(const char *url);

#endif
