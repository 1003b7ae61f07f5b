/* A policy and a request that it judges. First byte: whose policy; then three lines, an action, a resource and the value of all keys of the context; the rest is the policy. */
#include "fuzz.h"

#include "server/policy/policy.h"
#include "server/policy/policy_retire.h"

static bool all_are_deleted(const void *arg, bool role, const char *account, const char *name)
{
    (void)arg;
    (void)role;
    (void)account;
    (void)name;
    return true;
}

/* Retiring principals keeps a text's length, and a valid policy valid. */
static void check_stored_text(char *json, enum policy_use use, bool valid)
{
    char err[256];
    size_t n = strlen(json);
    policy_free(policy_recover_denials(json));
    policy_retire_principals(json, all_are_deleted, NULL);
    struct policy *retired = policy_parse(json, n, use, err);
    sluice_assert(strlen(json) == n && (retired != NULL || !valid));
    policy_free(retired);
}

static char *line_cut(char **p, char *end)
{
    char *line = *p, *stop = memchr(line, '\n', (size_t)(end - line));
    stop = stop != NULL ? stop : end;
    *p = stop < end ? stop + 1 : end;
    *stop = '\0';
    return line;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    char *copy = malloc(size), *p = copy, *end = copy + size - 1; /* one byte more than there is, for the last line's end */
    memcpy(copy, data + 1, size - 1);
    const char *action = line_cut(&p, end), *resource = line_cut(&p, end), *values[] = {line_cut(&p, end), "x"};
    char *json = (char *)fuzz_copy((const uint8_t *)p, (size_t)(end - p));
    enum policy_use use = data[0] & 1 ? POLICY_OF_RESOURCE : POLICY_OF_IDENTITY;

    char err[256] = "";
    struct policy *policy = policy_parse(json, (size_t)(end - p), use, err);
    sluice_assert((policy == NULL) == (err[0] != '\0')); /* every refusal says why */
    if (policy != NULL) {
        const struct policy_value context[] = {{"aws:username", values, 1}, {"aws:SourceIp", values, 1}, {"aws:CurrentTime", values, 1}, {"aws:SecureTransport", values, 1}, {"a:b", values, 2}, {"a:c", values, 0}};
        const struct policy_request r = {.action = action, .resource = resource, .principal = "arn:aws:iam::123456789012:user/ann", .account = "123456789012", .context = context, .n_context = ARRAY_LEN(context)};
        bool lasting = true;
        enum policy_effect effect = policy_judge(policy, &r, &lasting);
        sluice_assert(effect == policy_judge(policy, &r, NULL));
        sluice_assert(use == POLICY_OF_RESOURCE || effect != POLICY_TRUSTS_ACCOUNT);
        const struct policy_request without = {.action = action, .resource = resource, .principal = r.principal, .account = r.account, .context = context, .n_context = 2};
        sluice_assert(!lasting || effect == policy_judge(policy, &without, NULL)); /* it looked only at who asks and from where */
    }
    *end = '\0';
    check_stored_text(p, use, policy != NULL && p + strlen(p) == end);
    policy_free(policy);
    free(json);
    free(copy);
    return 0;
}
