/* role.c: `sluice role`: roles, their policies, and temporary credentials. */
#include "client/cli/access/role.h"

#include <stdlib.h>

#include "client/cli/access/provider.h"
#include "client/cli/existing.h"
#include "client/cli/printable.h"
#include "client/common/json_values.h"
#include "proto/iam.h"
#include "proto/jobs/descriptor.h"
#include "proto/util/strbuf.h"

enum { DOCUMENT_KIB = 32, SESSION_MIN_S = 900, SESSION_MAX_S = 43200, TIME_SIZE = 32 };

#define STRING(s) ((char *)(uintptr_t)(s))
/* clang-format off */
#define OPTIONS_ROLE \
    {"for", "KIND", "trust the jobs of this kind: function, delivery or query"}, \
    {"provider", "URL", "trust the tokens of this OpenID Connect provider that match --claim"}, \
    {"claim", "NAME=VALUE", "required claim, with * and ? as wildcards; may be repeated", \
     CLI_REPEATABLE}, \
    {"trust", "FILE", "your own trust policy; use - for standard input"}, \
    {"description", "TEXT", "description of the role"}, \
    {"max-session", "DURATION", "longest session, from 1h to 12h (default: 1h)"}, \
    {"boundary", "POLICY", "managed policy that limits the role's permissions, or none"}
/* clang-format on */

static char *get_option(const struct cli *c, const char *option)
{
    return STRING(cli_value(c, option) != NULL ? cli_value(c, option) : "");
}

int cli_iam_send(struct cli *c, const char *operation, Sluice__IamRequest m,
                 Sluice__IamReply **reply)
{
    const struct iam_operation *op = iam_operation_find(operation);
    Sluice__IamReply *received = NULL;
    m.operation = STRING(operation);
    m.account = get_option(c, "account");
    m.role = STRING(op->resource == IAM_ON_ROLE ? c->words[0] : "");
    int status =
        cli_request(c, op->changes ? FRAME_IAM_CHANGE : FRAME_IAM_READ, &m.base, NULL, &received);
    if (status != CLI_DONE) {
        return status;
    }
    if (!op->changes && op->resource == IAM_ON_ROLE && received->n_roles == 0) {
        status = cli_error("the node's reply contains no role");
    }
    if (status == CLI_DONE && reply != NULL) {
        *reply = received;
    } else {
        cli_free(received);
    }
    return status;
}

int cli_iam_report(const struct cli *c, int status, const char *verb, const char *name)
{
    if (status == CLI_DONE && c->json) {
        cli_print_json(json_pack("{s:s}", verb, name));
    } else if (status == CLI_DONE) {
        fprintf(stderr, "%s %s\n", verb, name);
    }
    return status;
}

/* ---- creating, updating and deleting ---- */

/* Returns the trust policy for a kind of job, which the caller frees, or NULL. */
static char *format_trust_policy(const char *noun)
{
    struct strbuf policy = {0};
    for (int kind = 1; kind <= JOB_KIND_COUNT; kind++) {
        const struct job_descriptor *d = job_descriptor_find(kind);
        if (strcmp(d->noun, noun) == 0) {
            strbuf_printf(&policy,
                          "{\"Version\":\"2012-10-17\",\"Statement\":[{\"Effect\":\"Allow\","
                          "\"Principal\":{\"Service\":\"%s.amazonaws.com\"},"
                          "\"Action\":\"sts:AssumeRole\"}]}",
                          d->arn_service);
        }
    }
    return policy.data;
}

/* Reads OPTIONS_ROLE. On success the caller frees m->document. */
static int parse_role_options(struct cli *c, Sluice__IamRequest *m)
{
    const char *kind = cli_value(c, "for"), *file = cli_value(c, "trust");
    uint64_t seconds;
    bool web = cli_value(c, "provider") != NULL || cli_value(c, "claim") != NULL;
    if ((kind != NULL) + (file != NULL) + web > 1) {
        cli_usage(c, "specify only one of --for, --provider and --trust");
        return CLI_USAGE;
    }
    if (!cli_duration_in(c, "max-session", 1000, 0, IAM_SESSION_DEFAULT_S, SESSION_MAX_S,
                         &seconds)) {
        return CLI_USAGE;
    }
    m->duration_s = (uint32_t)seconds;
    m->description = get_option(c, "description");
    m->sets_description = cli_value(c, "description") != NULL;
    if (strcmp(get_option(c, "boundary"), "none") != 0) {
        m->boundary = get_option(c, "boundary");
    }
    if (web) {
        return provider_format_trust_policy(c, &m->document);
    }
    if (file != NULL) {
        m->document = cli_read_text(file, DOCUMENT_KIB);
        return m->document != NULL ? CLI_DONE : CLI_FAILED;
    }
    m->document = kind != NULL ? format_trust_policy(kind) : xstrdup("");
    return m->document != NULL ? CLI_DONE
                               : cli_usage(c, "--for must be function, delivery or query");
}

static bool has_trust_option(const struct cli *c)
{
    return cli_value(c, "for") != NULL || cli_value(c, "trust") != NULL ||
           cli_value(c, "provider") != NULL || cli_value(c, "claim") != NULL;
}

static int create_role(struct cli *c)
{
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    if (!has_trust_option(c)) {
        return cli_usage(c, "one of --for, --provider and --trust is required");
    }
    int status = parse_role_options(c, &m);
    if (status == CLI_DONE) {
        m.path = get_option(c, "path");
        status = cli_iam_send(c, "CreateRole", m, NULL);
        free(m.document);
    }
    return cli_iam_report(c, status, "created", c->words[0]);
}

static int update_role(struct cli *c)
{
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    bool trust = has_trust_option(c), boundary = cli_value(c, "boundary") != NULL;
    bool other = cli_value(c, "description") != NULL || cli_value(c, "max-session") != NULL;
    if (trust + boundary + other != 1) { /* one request, so that a refusal changes nothing */
        return cli_usage(c, "change one of these: the trust policy, the boundary, or the "
                            "description and the longest session");
    }
    const char *operation = trust ? "UpdateAssumeRolePolicy" : "UpdateRole";
    if (boundary) {
        operation = strcmp(get_option(c, "boundary"), "none") == 0 ? "DeleteRolePermissionsBoundary"
                                                                   : "PutRolePermissionsBoundary";
    }
    int status = parse_role_options(c, &m);
    if (status == CLI_DONE) {
        status = cli_iam_send(c, operation, m, NULL);
        free(m.document);
    }
    return cli_iam_report(c, status, "updated", c->words[0]);
}

static int delete_role(struct cli *c)
{
    const Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    return cli_iam_report(c, cli_iam_send(c, "DeleteRole", m, NULL), "deleted", c->words[0]);
}

/* ---- reading ---- */

static json_t *role_to_json(const Sluice__RoleInfo *role)
{
    char created[TIME_SIZE];
    cli_time_text(role->created_ms, created);
    return json_pack("{s:s, s:s, s:s, s:s, s:I, s:o?}", "name", role->name, "arn", role->arn,
                     "created", created, "description", role->description, "max_session_s",
                     (json_int_t)role->max_session_s, "trust_policy",
                     json_loads(role->trust_policy, 0, NULL));
}

static int list_roles(struct cli *c)
{
    json_t *all = json_array();
    struct cli_table table = {.columns = 2};
    char after[IAM_ROLE_NAME_MAX + 1] = "";
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    m.after = after;
    cli_table_cell(&table, "NAME");
    cli_table_cell(&table, "ARN");
    do {
        Sluice__IamReply *reply = NULL;
        int status = cli_iam_send(c, "ListRoles", m, &reply);
        if (status != CLI_DONE) {
            return cli_finish_list(c, status, all, &table);
        }
        for (size_t i = 0; i < reply->n_roles; i++) {
            json_array_append_new(all, role_to_json(reply->roles[i]));
            cli_table_cell(&table, "%s", reply->roles[i]->name);
            cli_table_cell(&table, "%s", reply->roles[i]->arn);
        }
        snprintf(after, sizeof after, "%s", reply->next);
        cli_free(reply);
    } while (after[0] != '\0');
    return cli_print_list(c, all, &table);
}

static void print_role_json(const Sluice__RoleInfo *role)
{
    json_t *out = role_to_json(role), *names = json_array();
    json_t *attached = json_string_array(role->attached, role->n_attached);
    for (size_t i = 0; i < role->n_inline_policies; i++) {
        json_array_append_new(names, json_string(role->inline_policies[i]->key));
    }
    json_object_update_new(out, json_pack("{s:s, s:o, s:o, s:o}", "boundary", role->boundary,
                                          "attached", attached, "inline", names, "tags",
                                          cli_tags_json(role->tags, role->n_tags)));
    cli_print_json(out);
}

/* Prints users' text as JSON, which escapes control characters. Takes over `value`. */
static void print_escaped(const char *label, json_t *value)
{
    printf("%-12s", label);
    json_dumpf(value, stdout, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
    putchar('\n');
    json_decref(value);
}

static void print_role_text(const Sluice__RoleInfo *role)
{
    char created[TIME_SIZE];
    cli_time_text(role->created_ms, created);
    printf("role        %s\ncreated     %s\nsessions    at most %u s\n", role->arn, created,
           role->max_session_s);
    if (role->description[0] != '\0') {
        print_escaped("description", json_string(role->description));
    }
    print_escaped("trusts", json_loads(role->trust_policy, 0, NULL));
    if (role->boundary[0] != '\0') {
        printf("boundary    %s\n", role->boundary);
    }
    for (size_t i = 0; i < role->n_attached; i++) {
        printf("attached    %s\n", role->attached[i]);
    }
    for (size_t i = 0; i < role->n_inline_policies; i++) {
        printf("inline      %s\n", role->inline_policies[i]->key);
    }
}

static int describe_role(struct cli *c)
{
    const Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    Sluice__IamReply *found = NULL, *attached = NULL, *names = NULL;
    int status = cli_iam_send(c, "GetRole", m, &found);
    /* A role's policies always fit on one page. */
    status =
        status == CLI_DONE ? cli_iam_send(c, "ListAttachedRolePolicies", m, &attached) : status;
    status = status == CLI_DONE ? cli_iam_send(c, "ListRolePolicies", m, &names) : status;
    if (status == CLI_DONE) {
        Sluice__RoleInfo role = *found->roles[0];
        role.attached = attached->roles[0]->attached;
        role.n_attached = attached->roles[0]->n_attached;
        role.inline_policies = names->roles[0]->inline_policies;
        role.n_inline_policies = names->roles[0]->n_inline_policies;
        (c->json ? print_role_json : print_role_text)(&role);
    }
    cli_free(found);
    cli_free(attached);
    cli_free(names);
    return status;
}

/* ---- policies ---- */

static int change_policy(struct cli *c, const char *operation, const char *document,
                         const char *verb)
{
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    m.policy = STRING(c->words[1]);
    m.document = STRING(document);
    return cli_iam_report(c, cli_iam_send(c, operation, m, NULL), verb, m.policy);
}

static int attach_policy(struct cli *c)
{
    return change_policy(c, "AttachRolePolicy", "", "attached");
}

static int detach_policy(struct cli *c)
{
    return change_policy(c, "DetachRolePolicy", "", "detached");
}

static int print_inline_policy(struct cli *c)
{
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    Sluice__IamReply *reply = NULL;
    m.policy = STRING(c->words[1]);
    int status = cli_iam_send(c, "GetRolePolicy", m, &reply);
    if (status == CLI_DONE && reply->roles[0]->n_inline_policies > 0) {
        cli_print_document(reply->roles[0]->inline_policies[0]->value);
    }
    cli_free(reply);
    return status;
}

static int manage_inline_policy(struct cli *c)
{
    const char *file = cli_value(c, "set");
    if (cli_flag(c, "delete")) {
        return file == NULL ? change_policy(c, "DeleteRolePolicy", "", "deleted")
                            : cli_usage(c, "specify either --set or --delete");
    }
    if (file == NULL) {
        return print_inline_policy(c);
    }
    char *document = cli_read_text(file, DOCUMENT_KIB);
    int status = document != NULL ? change_policy(c, "PutRolePolicy", document, "set") : CLI_FAILED;
    free(document);
    return status;
}

/* ---- sessions ---- */

int cli_print_credentials(const struct cli *c, const Sluice__SessionCredentials *s)
{
    if (s == NULL) {
        return cli_error("the node's reply contains no credentials");
    }
    char expires[TIME_SIZE];
    cli_time_text(s->expires_ms, expires);
    if (c->json) {
        cli_print_json(json_pack("{s:i, s:s, s:s, s:s, s:s}", "Version", 1, "AccessKeyId",
                                 s->access_key, "SecretAccessKey", s->secret, "SessionToken",
                                 s->token, "Expiration", expires));
    } else {
        printf("export AWS_ACCESS_KEY_ID=%s\nexport AWS_SECRET_ACCESS_KEY=%s\nexport "
               "AWS_SESSION_TOKEN=%s\n",
               s->access_key, s->secret, s->token);
        fprintf(stderr, "%s expires at %s\n", s->arn, expires);
    }
    return CLI_DONE;
}

static int assume_role(struct cli *c)
{
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    Sluice__IamReply *reply = NULL;
    uint64_t seconds;
    if (!cli_duration_in(c, "duration", 1000, IAM_SESSION_DEFAULT_S, SESSION_MIN_S, SESSION_MAX_S,
                         &seconds)) {
        return CLI_USAGE;
    }
    m.duration_s = (uint32_t)seconds;
    m.session = cli_value(c, "session") != NULL ? get_option(c, "session") : STRING("sluice");
    m.external_id = get_option(c, "external-id");
    int status = cli_iam_send(c, "AssumeRole", m, &reply);
    status = status == CLI_DONE ? cli_print_credentials(c, reply->credentials) : status;
    cli_free(reply);
    return status;
}

/* clang-format off */
const struct cli_command cli_role_create = {
    "role", "create", "NAME", 1, 1, "Create a role. It has no permissions until it has a policy.",
    {OPTIONS_ROLE, {"path", "PATH", "path in the role's ARN (default: /)"}, OPTION_IAM_ACCOUNT,
     CLI_IF_NOT_EXISTS_OPTION},
    create_role};
const struct cli_command cli_role_update = {
    "role", "update", "NAME", 1, 1, "Change a role's trust policy, boundary or settings.",
    {OPTIONS_ROLE, OPTION_IAM_ACCOUNT}, update_role};
const struct cli_command cli_role_list = {
    "role", "list", "", 0, 0, "List the roles.", {OPTION_IAM_ACCOUNT}, list_roles};
const struct cli_command cli_role_describe = {
    "role", "describe", "NAME", 1, 1, "Show a role and the names of its policies.",
    {OPTION_IAM_ACCOUNT}, describe_role};
const struct cli_command cli_role_delete = {
    "role", "delete", "NAME", 1, 1,
    "Delete a role. You must remove its policies first. Its sessions end, and its jobs stop.",
    {OPTION_IAM_ACCOUNT}, delete_role};
const struct cli_command cli_role_attach = {
    "role", "attach", "NAME POLICY", 2, 2,
    "Attach a policy to a role. POLICY is the name or ARN of your own policy or of an AWS managed "
    "policy.",
    {OPTION_IAM_ACCOUNT}, attach_policy};
const struct cli_command cli_role_detach = {
    "role", "detach", "NAME POLICY", 2, 2, "Detach a policy from a role.",
    {OPTION_IAM_ACCOUNT}, detach_policy};
const struct cli_command cli_role_policy = {
    "role", "policy", "NAME POLICY", 2, 2, "Print, set or delete an inline policy of a role.",
    {{"set", "FILE", "JSON document of the policy; use - for standard input"},
     {"delete", NULL, "delete the policy"}, OPTION_IAM_ACCOUNT},
    manage_inline_policy};
const struct cli_command cli_role_assume = {
    "role", "assume", "NAME", 1, 1,
    "Print temporary credentials of a role. With -o json, the output has the format of AWS's "
    "credential_process.",
    {{"session", "NAME", "name of the session in the audit log (default: sluice)"},
     {"duration", "DURATION", "lifetime, from 15m to the role's limit (default: 1h)"},
     {"external-id", "ID", "value of the condition key sts:ExternalId"}, OPTION_IAM_ACCOUNT},
    assume_role};
/* clang-format on */
