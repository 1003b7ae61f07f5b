/* See iam.h. */
#include "proto/iam.h"

#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/array.h"
#include "proto/util/str.h"

static const struct iam_operation operations[] = {
#define X(name, service, resource, changes) \
    {#name, #service ":" #name, IAM_##name, IAM_ON_##resource, changes},
    IAM_OPERATIONS(X)
#undef X
};

const struct iam_operation *iam_operation_find(const char *name)
{
    size_t i = ARRAY_INDEX_OF(operations, ARRAY_LEN(operations), .name, name);
    return i < ARRAY_LEN(operations) ? &operations[i] : NULL;
}

bool iam_name_is_valid(const char *name, size_t max)
{
    size_t n =
        strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+=,.@_-");
    return n > 0 && n <= max && name[n] == '\0';
}

bool iam_path_is_valid(const char *path)
{
    size_t n = 0;
    while (path[n] > ' ' && path[n] <= '~') {
        n++;
    }
    return path[0] == '/' && path[n] == '\0' && path[n - 1] == '/' && n <= IAM_PATH_MAX;
}

/* Parses what follows "arn:aws" up to the name. Returns the name, or NULL. */
static const char *parse_account_and_path(enum iam_resource type, const char *at,
                                          struct iam_name *out)
{
    at += strspn(at, "abcdefghijklmnopqrstuvwxyz-");
    if (!str_skip_prefix(&at, ":iam::")) {
        return NULL;
    }
    const char *account = at;
    if (strspn(at, "0123456789") == sizeof out->account - 1) {
        at += sizeof out->account - 1;
    } else if (type != IAM_ON_POLICY || !str_skip_prefix(&at, IAM_AWS_ACCOUNT)) {
        return NULL;
    }
    memcpy(out->account, account, (size_t)(at - account));
    if (type == IAM_ON_PROVIDER) {
        return str_skip_prefix(&at, ":oidc-provider/") ? at : NULL;
    }
    const char *slash = strrchr(at, '/');
    if (!str_skip_prefix(&at, type == IAM_ON_ROLE ? ":role" : ":policy") || slash == NULL ||
        slash - at >= IAM_PATH_MAX) {
        return NULL;
    }
    memcpy(out->path, at, (size_t)(slash - at) + 1);
    return iam_path_is_valid(out->path) ? slash + 1 : NULL;
}

static bool is_valid_name_of(enum iam_resource type, const char *name)
{
    if (type != IAM_ON_PROVIDER) {
        return iam_name_is_valid(name,
                                 type == IAM_ON_ROLE ? IAM_ROLE_NAME_MAX : IAM_POLICY_NAME_MAX);
    }
    size_t n =
        strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._~%:/[]-");
    return n <= IAM_PROVIDER_NAME_MAX && name[n] == '\0' && strcspn(name, ":/") > 0 &&
           strstr(name, "//") == NULL;
}

bool iam_name_parse(enum iam_resource type, const char *string, struct iam_name *out)
{
    memset(out, 0, sizeof *out);
    const char *name =
        str_skip_prefix(&string, "arn:aws") ? parse_account_and_path(type, string, out) : string;
    if (name == string && type == IAM_ON_PROVIDER && !str_skip_prefix(&name, "https://")) {
        str_skip_prefix(&name, "http://");
    }
    if (name == NULL || !is_valid_name_of(type, name)) {
        return false;
    }
    memcpy(out->name, name, strlen(name) + 1);
    return true;
}

const char *iam_resource_noun(enum iam_resource type)
{
    return type == IAM_ON_ROLE ? "role" : type == IAM_ON_PROVIDER ? "oidc-provider" : "policy";
}

void iam_arn_format(char out[IAM_ARN_SIZE], enum iam_resource type, const char *partition,
                    const char *account, const char *path, const char *name)
{
    snprintf(out, IAM_ARN_SIZE, "arn:%.16s:iam::%.12s:%s%.*s%.*s", partition, account,
             iam_resource_noun(type), IAM_PATH_MAX, path,
             type == IAM_ON_PROVIDER ? IAM_PROVIDER_NAME_MAX : IAM_POLICY_NAME_MAX, name);
}

bool iam_url_is_loopback(const char *url)
{
    if (!(str_skip_prefix(&url, "http://") || str_skip_prefix(&url, "https://")) ||
        !(str_skip_prefix(&url, "127.0.0.1") || str_skip_prefix(&url, "localhost") ||
          str_skip_prefix(&url, "[::1]"))) {
        return false;
    }
    url += *url == ':' ? 1 + strspn(url + 1, "0123456789") : 0;
    return *url == '\0' || *url == '/';
}

bool iam_issuer_is_valid(const char *url)
{
    struct iam_name name;
    return (str_has_prefix(url, "https://") || iam_url_is_loopback(url)) &&
           iam_name_parse(IAM_ON_PROVIDER, url, &name);
}
