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
    const char *slash = strrchr(at, '/');
    if (!str_skip_prefix(&at, type == IAM_ON_ROLE ? ":role" : ":policy") || slash == NULL ||
        slash - at >= IAM_PATH_MAX) {
        return NULL;
    }
    memcpy(out->path, at, (size_t)(slash - at) + 1);
    return iam_path_is_valid(out->path) ? slash + 1 : NULL;
}

bool iam_name_parse(enum iam_resource type, const char *string, struct iam_name *out)
{
    memset(out, 0, sizeof *out);
    const char *name =
        str_skip_prefix(&string, "arn:aws") ? parse_account_and_path(type, string, out) : string;
    if (name == NULL ||
        !iam_name_is_valid(name, type == IAM_ON_ROLE ? IAM_ROLE_NAME_MAX : IAM_POLICY_NAME_MAX)) {
        return false;
    }
    memcpy(out->name, name, strlen(name) + 1);
    return true;
}

void iam_arn_format(char out[IAM_ARN_SIZE], enum iam_resource type, const char *partition,
                    const char *account, const char *path, const char *name)
{
    snprintf(out, IAM_ARN_SIZE, "arn:%.16s:iam::%.12s:%s%.*s%.*s", partition, account,
             type == IAM_ON_ROLE ? "role" : "policy", IAM_PATH_MAX, path, IAM_POLICY_NAME_MAX,
             name);
}
