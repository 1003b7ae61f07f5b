/* iam_operations.c: the IAM operations, with their parameters and responses. */
#include <inttypes.h>
#include <stdlib.h>

#include "proto/sigv4.h"
#include "server/access/role.h"
#include "server/aws/iam/iam_front.h"

enum { ID_SIZE = 24 };

/* ---- shapes ---- */

static void put_boolean(struct query_response *out, const char *name, bool value)
{
    query_put_text(out, name, value ? "true" : "false");
}

static void put_optional(struct query_response *out, const char *name, const char *value)
{
    if (value[0] != '\0') {
        query_put_text(out, name, value);
    }
}

/* IAM returns documents percent-encoded. */
static void put_document(struct query_response *out, const char *name, const char *document)
{
    char *encoded = xmalloc(3 * strlen(document) + 1);
    encoded[sigv4_encode(encoded, document, strlen(document), false)] = '\0';
    put_optional(out, name, encoded);
    free(encoded);
}

static void put_version_id(struct query_response *out, const char *name, uint32_t number)
{
    char id[ID_SIZE];
    snprintf(id, sizeof id, "v%" PRIu32, number);
    query_put_text(out, name, id);
}

static void put_marker(struct query_response *out, const Sluice__IamReply *reply)
{
    put_boolean(out, "IsTruncated", reply->next[0] != '\0');
    put_optional(out, "Marker", reply->next);
}

static void put_tags(struct query_response *out, Sluice__Tag *const *tags, size_t n)
{
    query_list(out, "Tags");
    for (size_t i = 0; i < n; i++) {
        query_object(out, NULL);
        query_put_text(out, "Key", tags[i]->key);
        query_put_text(out, "Value", tags[i]->value);
        query_end(out);
    }
    query_end(out);
}

static void begin_role(struct query_response *out, const char *name, const Sluice__RoleInfo *role)
{
    char id[ROLE_USER_ID_SIZE];
    role_format_id(id, role->id, "");
    query_object(out, name);
    query_put_text(out, "RoleName", role->name);
    query_put_text(out, "RoleId", id);
}

static void put_roles(struct query_response *out, const char *name, const Sluice__IamReply *reply)
{
    for (size_t i = 0; i < reply->n_roles; i++) {
        const Sluice__RoleInfo *role = reply->roles[i];
        begin_role(out, name, role);
        query_put_text(out, "Path", role->path);
        query_put_text(out, "Arn", role->arn);
        query_put_time(out, "CreateDate", role->created_ms);
        put_document(out, "AssumeRolePolicyDocument", role->trust_policy);
        put_optional(out, "Description", role->description);
        query_put_number(out, "MaxSessionDuration", role->max_session_s);
        if (role->boundary[0] != '\0') {
            query_object(out, "PermissionsBoundary");
            query_put_text(out, "PermissionsBoundaryType", "Policy");
            query_put_text(out, "PermissionsBoundaryArn", role->boundary);
            query_end(out);
        }
        if (role->n_tags > 0) {
            put_tags(out, role->tags, role->n_tags);
        }
        query_end(out);
    }
}

static void put_policies(struct query_response *out, const char *name,
                         const Sluice__IamReply *reply)
{
    for (size_t i = 0; i < reply->n_policies; i++) {
        const Sluice__ManagedPolicy *p = reply->policies[i];
        char id[ID_SIZE];
        snprintf(id, sizeof id, "ANPA%017" PRIX64, p->id);
        query_object(out, name);
        query_put_text(out, "PolicyName", p->name);
        query_put_text(out, "PolicyId", id);
        query_put_text(out, "Arn", p->arn);
        query_put_text(out, "Path", p->path);
        put_version_id(out, "DefaultVersionId", p->default_version);
        query_put_number(out, "AttachmentCount", p->attachments);
        query_put_number(out, "PermissionsBoundaryUsageCount", p->boundaries);
        put_boolean(out, "IsAttachable", true);
        put_optional(out, "Description", p->description);
        query_put_time(out, "CreateDate", p->created_ms);
        query_put_time(out, "UpdateDate", p->versions[p->n_versions - 1]->created_ms);
        if (p->n_tags > 0) {
            put_tags(out, p->tags, p->n_tags);
        }
        query_end(out);
    }
}

static void put_versions(struct query_response *out, const char *name,
                         const Sluice__IamReply *reply)
{
    for (size_t i = 0; reply->n_policies > 0 && i < reply->policies[0]->n_versions; i++) {
        const Sluice__PolicyVersion *v = reply->policies[0]->versions[i];
        query_object(out, name);
        put_document(out, "Document", v->document);
        put_version_id(out, "VersionId", v->number);
        put_boolean(out, "IsDefaultVersion", v->number == reply->policies[0]->default_version);
        query_put_time(out, "CreateDate", v->created_ms);
        query_end(out);
    }
}

static void end_page(struct query_response *out, const Sluice__IamReply *reply)
{
    query_end(out);
    put_marker(out, reply);
}

/* ---- responses ---- */

static void write_role(struct query_response *out, const Sluice__IamReply *reply)
{
    put_roles(out, "Role", reply);
}

static void write_roles(struct query_response *out, const Sluice__IamReply *reply)
{
    query_list(out, "Roles");
    put_roles(out, NULL, reply);
    end_page(out, reply);
}

static void write_policy(struct query_response *out, const Sluice__IamReply *reply)
{
    put_policies(out, "Policy", reply);
}

static void write_policies(struct query_response *out, const Sluice__IamReply *reply)
{
    query_list(out, "Policies");
    put_policies(out, NULL, reply);
    end_page(out, reply);
}

static void write_version(struct query_response *out, const Sluice__IamReply *reply)
{
    put_versions(out, "PolicyVersion", reply);
}

static void write_versions(struct query_response *out, const Sluice__IamReply *reply)
{
    query_list(out, "Versions");
    put_versions(out, NULL, reply);
    end_page(out, reply);
}

static void write_tags(struct query_response *out, const Sluice__IamReply *reply)
{
    if (reply->n_roles > 0) {
        put_tags(out, reply->roles[0]->tags, reply->roles[0]->n_tags);
    } else {
        put_tags(out, reply->policies[0]->tags, reply->policies[0]->n_tags);
    }
    put_marker(out, reply);
}

static void write_inline_policy(struct query_response *out, const Sluice__IamReply *reply)
{
    const Sluice__RoleInfo *role = reply->roles[0];
    query_put_text(out, "RoleName", role->name);
    query_put_text(out, "PolicyName", role->inline_policies[0]->key);
    put_document(out, "PolicyDocument", role->inline_policies[0]->value);
}

static void write_inline_names(struct query_response *out, const Sluice__IamReply *reply)
{
    const Sluice__RoleInfo *role = reply->roles[0];
    query_list(out, "PolicyNames");
    for (size_t i = 0; i < role->n_inline_policies; i++) {
        query_put_text(out, NULL, role->inline_policies[i]->key);
    }
    end_page(out, reply);
}

static void write_attached(struct query_response *out, const Sluice__IamReply *reply)
{
    const Sluice__RoleInfo *role = reply->roles[0];
    query_list(out, "AttachedPolicies");
    for (size_t i = 0; i < role->n_attached; i++) {
        query_object(out, NULL);
        query_put_text(out, "PolicyName", strrchr(role->attached[i], '/') + 1);
        query_put_text(out, "PolicyArn", role->attached[i]);
        query_end(out);
    }
    end_page(out, reply);
}

static void write_entities(struct query_response *out, const Sluice__IamReply *reply)
{
    query_list(out, "PolicyGroups");
    query_end(out);
    query_list(out, "PolicyUsers");
    for (size_t i = 0; i < reply->n_users; i++) {
        query_object(out, NULL);
        query_put_text(out, "UserName", reply->users[i]);
        query_end(out);
    }
    query_end(out);
    query_list(out, "PolicyRoles");
    for (size_t i = 0; i < reply->n_roles; i++) {
        begin_role(out, NULL, reply->roles[i]);
        query_end(out);
    }
    end_page(out, reply);
}

/* Sluice has no instance profiles. Terraform lists them before it deletes a role. */
static void write_profiles(struct query_response *out, const Sluice__IamReply *reply)
{
    query_list(out, "InstanceProfiles");
    end_page(out, reply);
}

static void put_strings(struct query_response *out, const char *name, char *const *list, size_t n)
{
    query_list(out, name);
    for (size_t i = 0; i < n; i++) {
        query_put_text(out, NULL, list[i]);
    }
    query_end(out);
}

static void write_created_provider(struct query_response *out, const Sluice__IamReply *reply)
{
    query_put_text(out, "OpenIDConnectProviderArn", reply->providers[0]->arn);
    put_tags(out, reply->providers[0]->tags, reply->providers[0]->n_tags);
}

static void write_provider(struct query_response *out, const Sluice__IamReply *reply)
{
    const Sluice__OidcProvider *p = reply->providers[0];
    query_put_text(out, "Url", strchr(p->arn, '/') + 1); /* IAM omits the scheme */
    query_put_time(out, "CreateDate", p->created_ms);
    put_strings(out, "ClientIDList", p->client_ids, p->n_client_ids);
    put_strings(out, "ThumbprintList", p->thumbprints, p->n_thumbprints);
    put_tags(out, p->tags, p->n_tags);
}

static void write_provider_tags(struct query_response *out, const Sluice__IamReply *reply)
{
    put_tags(out, reply->providers[0]->tags, reply->providers[0]->n_tags);
    put_marker(out, reply);
}

static void write_providers(struct query_response *out, const Sluice__IamReply *reply)
{
    query_list(out, "OpenIDConnectProviderList");
    for (size_t i = 0; i < reply->n_providers; i++) {
        query_object(out, NULL);
        query_put_text(out, "Arn", reply->providers[i]->arn);
        query_end(out);
    }
    query_end(out);
}

#define PAGED " Marker MaxItems"

static const struct service_operation operations[] = {
    SERVICE_OPERATION(iam, AttachRolePolicy, IAM_TRANSLATED("RoleName PolicyArn", NULL)),
    SERVICE_OPERATION(
        iam, CreatePolicy,
        IAM_TRANSLATED("PolicyName Path PolicyDocument Description Tags", write_policy)),
    SERVICE_OPERATION(iam, CreatePolicyVersion,
                      IAM_TRANSLATED("PolicyArn PolicyDocument SetAsDefault", write_version)),
    SERVICE_OPERATION(iam, CreateRole,
                      IAM_TRANSLATED("RoleName Path AssumeRolePolicyDocument Description "
                                     "MaxSessionDuration PermissionsBoundary Tags",
                                     write_role)),
    SERVICE_OPERATION(iam, DeletePolicy, IAM_TRANSLATED("PolicyArn", NULL)),
    SERVICE_OPERATION(iam, DeletePolicyVersion, IAM_TRANSLATED("PolicyArn VersionId", NULL)),
    SERVICE_OPERATION(iam, DeleteRole, IAM_TRANSLATED("RoleName", NULL)),
    SERVICE_OPERATION(iam, DeleteRolePermissionsBoundary, IAM_TRANSLATED("RoleName", NULL)),
    SERVICE_OPERATION(iam, DeleteRolePolicy, IAM_TRANSLATED("RoleName PolicyName", NULL)),
    SERVICE_OPERATION(iam, DetachRolePolicy, IAM_TRANSLATED("RoleName PolicyArn", NULL)),
    SERVICE_OPERATION(iam, GetPolicy, IAM_TRANSLATED("PolicyArn", write_policy)),
    SERVICE_OPERATION(iam, GetPolicyVersion, IAM_TRANSLATED("PolicyArn VersionId", write_version)),
    SERVICE_OPERATION(iam, GetRole, IAM_TRANSLATED("RoleName", write_role)),
    SERVICE_OPERATION(iam, GetRolePolicy,
                      IAM_TRANSLATED("RoleName PolicyName", write_inline_policy)),
    SERVICE_OPERATION(iam, ListAttachedRolePolicies,
                      IAM_TRANSLATED("RoleName PathPrefix" PAGED, write_attached)),
    SERVICE_OPERATION(iam, ListEntitiesForPolicy,
                      IAM_TRANSLATED("PolicyArn EntityFilter PathPrefix PolicyUsageFilter" PAGED,
                                     write_entities)),
    SERVICE_OPERATION(iam, ListInstanceProfilesForRole,
                      IAM_TRANSLATED("RoleName" PAGED, write_profiles)),
    SERVICE_OPERATION(
        iam, ListPolicies,
        IAM_TRANSLATED("Scope OnlyAttached PathPrefix PolicyUsageFilter" PAGED, write_policies)),
    SERVICE_OPERATION(iam, ListPolicyTags, IAM_TRANSLATED("PolicyArn" PAGED, write_tags)),
    SERVICE_OPERATION(iam, ListPolicyVersions, IAM_TRANSLATED("PolicyArn" PAGED, write_versions)),
    SERVICE_OPERATION(iam, ListRolePolicies, IAM_TRANSLATED("RoleName" PAGED, write_inline_names)),
    SERVICE_OPERATION(iam, ListRoleTags, IAM_TRANSLATED("RoleName" PAGED, write_tags)),
    SERVICE_OPERATION(iam, ListRoles, IAM_TRANSLATED("PathPrefix" PAGED, write_roles)),
    SERVICE_OPERATION(iam, PutRolePermissionsBoundary,
                      IAM_TRANSLATED("RoleName PermissionsBoundary", NULL)),
    SERVICE_OPERATION(iam, PutRolePolicy,
                      IAM_TRANSLATED("RoleName PolicyName PolicyDocument", NULL)),
    SERVICE_OPERATION(iam, SetDefaultPolicyVersion, IAM_TRANSLATED("PolicyArn VersionId", NULL)),
    SERVICE_OPERATION(iam, TagPolicy, IAM_TRANSLATED("PolicyArn Tags", NULL)),
    SERVICE_OPERATION(iam, TagRole, IAM_TRANSLATED("RoleName Tags", NULL)),
    SERVICE_OPERATION(iam, UntagPolicy, IAM_TRANSLATED("PolicyArn TagKeys", NULL)),
    SERVICE_OPERATION(iam, UntagRole, IAM_TRANSLATED("RoleName TagKeys", NULL)),
    SERVICE_OPERATION(iam, UpdateAssumeRolePolicy, IAM_TRANSLATED("RoleName PolicyDocument", NULL)),
    SERVICE_OPERATION(iam, UpdateRole,
                      IAM_TRANSLATED("RoleName Description MaxSessionDuration", NULL)),
    SERVICE_OPERATION(iam, UpdateRoleDescription,
                      IAM_TRANSLATED("RoleName Description", write_role)),

    SERVICE_OPERATION(iam, AddClientIDToOpenIDConnectProvider,
                      IAM_TRANSLATED("OpenIDConnectProviderArn ClientID", NULL)),
    SERVICE_OPERATION(
        iam, CreateOpenIDConnectProvider,
        IAM_TRANSLATED("Url ClientIDList ThumbprintList Tags", write_created_provider)),
    SERVICE_OPERATION(iam, DeleteOpenIDConnectProvider,
                      IAM_TRANSLATED("OpenIDConnectProviderArn", NULL)),
    SERVICE_OPERATION(iam, GetOpenIDConnectProvider,
                      IAM_TRANSLATED("OpenIDConnectProviderArn", write_provider)),
    SERVICE_OPERATION(
        iam, ListOpenIDConnectProviderTags,
        IAM_TRANSLATED("OpenIDConnectProviderArn Marker MaxItems", write_provider_tags)),
    SERVICE_OPERATION(iam, ListOpenIDConnectProviders, IAM_TRANSLATED("", write_providers)),
    SERVICE_OPERATION(iam, RemoveClientIDFromOpenIDConnectProvider,
                      IAM_TRANSLATED("OpenIDConnectProviderArn ClientID", NULL)),
    SERVICE_OPERATION(iam, TagOpenIDConnectProvider,
                      IAM_TRANSLATED("OpenIDConnectProviderArn Tags", NULL)),
    SERVICE_OPERATION(iam, UntagOpenIDConnectProvider,
                      IAM_TRANSLATED("OpenIDConnectProviderArn TagKeys", NULL)),
    SERVICE_OPERATION(iam, UpdateOpenIDConnectProviderThumbprint,
                      IAM_TRANSLATED("OpenIDConnectProviderArn ThumbprintList", NULL)),
};

const struct endpoint_service iam_service = {
    .aws = {.name = "iam"},
    .title = "IAM",
    .version = "2010-05-08",
    .xmlns = "https://iam.amazonaws.com/doc/2010-05-08/",
    .operations = operations,
    .n_operations = ARRAY_LEN(operations),
};
