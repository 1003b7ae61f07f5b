/* Reads the input as a stored role, a stored policy, an ARN, and a form of the IAM API. */
#include "fuzz.h"

#include "server/access/managed_policy.h"
#include "server/access/role.h"
#include "server/aws/iam/iam_front.h"

#define ACCOUNT "000000000000"

static void evaluate_role(const uint8_t *data, size_t size)
{
    const struct access_entry e = {
        .type = ACCESS_ROLE, .account = ACCOUNT, .name = "app", .body = data, .n = (uint32_t)size};
    const struct access_cluster cluster = {.account = ACCOUNT, .region = "us-east-1"};
    int code;
    struct access_state *state = access_state_apply(NULL, &e, 1, &code);
    struct access *a = access_make(state, NULL, &cluster, NULL);
    const Sluice__RoleInfo *role = role_find(a, ACCOUNT, "app");
    if (role != NULL) {
        struct caller caller = {0};
        char err[ERR_MAX];
        role_become(&caller, ACCOUNT, role, "fuzz");
        caller.session.policy_id = role->n_session_policies > 0 ? role->session_policies[0]->id : 0;
        const struct access_question q = {
            .caller = &caller, .action = "kinesis:GetRecords", .resource = "*"};
        sluice_assert(access_denies(a, &q, err) == 0 || access_allows(a, &q, NULL, err) != 0);
        role_trusts_service(a, ACCOUNT, "app", "lambda.amazonaws.com", "arn:a:b:c:d:e", 0);
    }
    access_unref(a);
    access_state_unref(state);
}

static void parse_form(const uint8_t *data, size_t size)
{
    char *form = (char *)fuzz_copy(data, size), err[ERR_MAX];
    struct arena arena;
    Sluice__IamRequest m;
    arena_init(&arena, CALL_MEMORY);
    if (iam_form_parse(form, size,
                       "Tags TagKeys PolicyArns Policy MaxItems VersionId OnlyAttached "
                       "ClientID ClientIDList ThumbprintList",
                       &arena, &m, err)) {
        sluice_assert(m.n_tags <= TAGS_MAX && protobuf_c_message_check(&m.base));
    }
    arena_deinit(&arena);
    free(form);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) {
        return 0;
    }
    evaluate_role(data, size);
    parse_form(data, size);
    char *string = managed_policy_copy_document(data, size), arn[IAM_ARN_SIZE];
    struct iam_name name;
    if (iam_name_parse(IAM_ON_POLICY, string, &name) && name.account[0] != '\0') {
        iam_arn_format(arn, IAM_ON_POLICY, "aws", name.account, name.path, name.name);
        sluice_assert(strcmp(strstr(arn, "::"), strstr(string, "::")) == 0);
    }
    free(string);
    return 0;
}
