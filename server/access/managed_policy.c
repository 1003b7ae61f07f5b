/* See managed_policy.h. */
#include "server/access/managed_policy.h"

#include <stdio.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/unpack.h"
#include "server/access/aws_policies.h"

ProtobufCBinaryData managed_policy_encode(const Sluice__ManagedPolicy *p)
{
    uint8_t *body = xmalloc(1 + sluice__managed_policy__get_packed_size(p));
    body[0] = MANAGED_POLICY_FORMAT;
    return (ProtobufCBinaryData){1 + sluice__managed_policy__pack(p, body + 1), body};
}

Sluice__PolicyVersion *managed_policy_find_version(const Sluice__ManagedPolicy *p, uint32_t number)
{
    for (size_t i = 0; i < p->n_versions; i++) {
        if (p->versions[i]->number == number) {
            return p->versions[i];
        }
    }
    return NULL;
}

/* Returns a policy with one version, and frees `document`. */
static Sluice__ManagedPolicy *wrap_document(ProtobufCAllocator *memory, const char *path,
                                            char *document)
{
    Sluice__PolicyVersion version = SLUICE__POLICY_VERSION__INIT, *versions = &version;
    Sluice__ManagedPolicy p = SLUICE__MANAGED_POLICY__INIT;
    p.default_version = p.last_version = version.number = 1;
    version.document = document;
    p.path = (char *)(uintptr_t)path;
    p.versions = &versions;
    p.n_versions = 1;
    ProtobufCBinaryData body = managed_policy_encode(&p);
    Sluice__ManagedPolicy *copy =
        sluice__managed_policy__unpack(memory, body.len - 1, body.data + 1);
    free(body.data);
    free(document);
    return copy;
}

Sluice__ManagedPolicy *managed_policy_decode(ProtobufCAllocator *memory, const uint8_t *body,
                                             size_t n)
{
    if (!managed_policy_has_versions(body, n)) {
        return wrap_document(memory, "/", memcpy(xcalloc(n + 1, 1), body, n));
    }
    Sluice__ManagedPolicy *p = sluice__managed_policy__unpack(memory, n - 1, body + 1);
    if (p != NULL && managed_policy_find_version(p, p->default_version) == NULL) {
        sluice__managed_policy__free_unpacked(p, memory);
        return NULL;
    }
    return p;
}

char *managed_policy_copy_document(const uint8_t *body, size_t n)
{
    Sluice__ManagedPolicy *p = managed_policy_decode(unpack_memory(), body, n);
    const Sluice__PolicyVersion *v =
        p != NULL ? managed_policy_find_version(p, p->default_version) : NULL;
    char *document = xstrdup(v != NULL ? v->document : "");
    sluice__managed_policy__free_unpacked(p, NULL);
    return document;
}

Sluice__ManagedPolicy *managed_policy_load(ProtobufCAllocator *memory, const struct access_state *s,
                                           const struct iam_name *name)
{
    Sluice__ManagedPolicy *p;
    if (strcmp(name->account, IAM_AWS_ACCOUNT) == 0) {
        const struct aws_policy *aws = aws_policy_find(name->name);
        p = aws != NULL ? wrap_document(memory, aws->path, aws_policy_format(aws)) : NULL;
    } else {
        const struct access_object *o =
            access_state_find(s, ACCESS_POLICY, name->account, name->name);
        p = o != NULL ? managed_policy_decode(memory, o->body, o->n) : NULL;
    }
    if (p != NULL && name->path[0] != '\0' && strcmp(name->path, p->path) != 0) {
        sluice__managed_policy__free_unpacked(p, memory);
        return NULL;
    }
    return p;
}

bool managed_policy_resolve(const struct access_state *s, const char *partition,
                            const char *account, const char *policy, char arn[IAM_ARN_SIZE])
{
    struct iam_name name;
    if (!iam_name_parse(IAM_ON_POLICY, policy, &name)) {
        return false;
    }
    if (name.account[0] == '\0') {
        bool stored = access_state_find(s, ACCESS_POLICY, account, name.name) != NULL;
        snprintf(name.account, sizeof name.account, "%s", stored ? account : IAM_AWS_ACCOUNT);
    }
    bool usable = strcmp(name.account, account) == 0 || strcmp(name.account, IAM_AWS_ACCOUNT) == 0;
    Sluice__ManagedPolicy *p = usable ? managed_policy_load(unpack_memory(), s, &name) : NULL;
    if (p == NULL) {
        return false;
    }
    iam_arn_format(arn, IAM_ON_POLICY, partition, name.account, p->path, name.name);
    sluice__managed_policy__free_unpacked(p, NULL);
    return true;
}
