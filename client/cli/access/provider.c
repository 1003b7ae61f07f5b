/* provider.c: `sluice provider`: OpenID Connect providers. */
#include "client/cli/access/provider.h"

#include <stdlib.h>

#include "client/cli/access/role.h"
#include "client/cli/existing.h"
#include "client/cli/printable.h"
#include "client/common/json_values.h"
#include "proto/util/str.h"
#include "proto/util/strbuf.h"

enum { FILE_KIB = 32, TIME_SIZE = 32 };

#define STRING(s) ((char *)(uintptr_t)(s))

static const struct {
    const char *option, *name;
    bool from_file;
} settings[] = {{"ca", "ca", true},
                {"keys", "jwks", true},
                {"sign-in-client", "sign_in_client", false},
                {"client-secret-file", "client_secret", true},
                {"scopes", "scopes", false}};

/* Returns the file's text without surrounding white space, or NULL. The caller frees it. */
static char *read_trimmed(const char *file)
{
    static const char space[] = " \t\r\n";
    char *text = cli_read_text(file, FILE_KIB);
    if (text == NULL) {
        return NULL;
    }
    for (size_t n = strlen(text); n > 0 && strchr(space, text[n - 1]) != NULL; n--) {
        text[n - 1] = '\0';
    }
    char *trimmed = xstrdup(text + strspn(text, space));
    str_free_secret(text);
    return trimmed;
}

static int change_provider(struct cli *c, const char *operation, const char *verb)
{
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    Sluice__Tag pairs[ARRAY_LEN(settings)], *list[ARRAY_LEN(settings)];
    char *ids[CLI_GIVEN_MAX + 1];
    m.provider = STRING(c->words[0]);
    m.client_ids = ids;
    m.settings = list;
    unsigned at = 0;
    while ((ids[m.n_client_ids] = STRING(cli_each_value(c, "client-id", &at))) != NULL) {
        m.n_client_ids++;
    }
    int status = CLI_DONE;
    for (size_t i = 0; i < ARRAY_LEN(settings) && status == CLI_DONE; i++) {
        const char *value = cli_value(c, settings[i].option);
        if (value != NULL) {
            bool removes = strcmp(value, "none") == 0;
            sluice__tag__init(&pairs[i]);
            pairs[i].key = STRING(settings[i].name);
            pairs[i].value = settings[i].from_file && !removes ? read_trimmed(value)
                                                               : xstrdup(removes ? "" : value);
            list[m.n_settings++] = &pairs[i];
            status = pairs[i].value == NULL ? CLI_FAILED
                     : pairs[i].value[0] == '\0' && !removes
                         ? cli_error("--%s is empty: use none to remove it", settings[i].option)
                         : CLI_DONE;
        }
    }
    if (m.n_client_ids + m.n_settings == 0) {
        status = cli_usage(c, "specify what to change");
    }
    status = status == CLI_DONE ? cli_iam_send(c, operation, m, NULL) : status;
    for (size_t i = 0; i < m.n_settings; i++) {
        str_free_secret(list[i]->value);
    }
    return cli_iam_report(c, status, verb, m.provider);
}

static int create_provider(struct cli *c)
{
    return cli_value(c, "client-id") != NULL
               ? change_provider(c, "CreateOpenIDConnectProvider", "created")
               : cli_usage(c, "--client-id is required");
}

static int update_provider(struct cli *c)
{
    return change_provider(c, "UpdateOpenIDConnectProvider", "updated");
}

static int delete_provider(struct cli *c)
{
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    m.provider = STRING(c->words[0]);
    int status = cli_iam_send(c, "DeleteOpenIDConnectProvider", m, NULL);
    return cli_iam_report(c, status, "deleted", m.provider);
}

static int list_providers(struct cli *c)
{
    const Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    Sluice__IamReply *reply = NULL;
    int status = cli_iam_send(c, "ListOpenIDConnectProviders", m, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    json_t *all = json_array();
    struct cli_table table = {.columns = 1};
    cli_table_cell(&table, "ARN");
    for (size_t i = 0; i < reply->n_providers; i++) {
        json_array_append_new(all, json_pack("{s:s}", "arn", reply->providers[i]->arn));
        cli_table_cell(&table, "%s", reply->providers[i]->arn);
    }
    cli_free(reply);
    return cli_print_list(c, all, &table);
}

/* The caller frees *reply in any case. On success it has one provider. */
static int get_provider(struct cli *c, const char *provider, Sluice__IamReply **reply)
{
    Sluice__IamRequest m = SLUICE__IAM_REQUEST__INIT;
    m.provider = STRING(provider);
    *reply = NULL;
    int status = cli_iam_send(c, "GetOpenIDConnectProvider", m, reply);
    return status == CLI_DONE && (*reply)->n_providers == 0
               ? cli_error("the node's reply contains no provider")
               : status;
}

static void print_provider(const struct cli *c, const Sluice__OidcProvider *p)
{
    char created[TIME_SIZE];
    cli_time_text(p->created_ms, created);
    if (c->json) {
        cli_print_json(json_pack("{s:s, s:s, s:s, s:o, s:s, s:o?, s:s, s:b, s:s, s:o}", "arn",
                                 p->arn, "url", p->url, "created", created, "client_ids",
                                 json_string_array(p->client_ids, p->n_client_ids), "ca", p->ca,
                                 "keys", json_loads(p->jwks, 0, NULL), "sign_in_client",
                                 p->sign_in_client, "has_secret", p->has_secret, "scopes",
                                 p->scopes, "tags", cli_tags_json(p->tags, p->n_tags)));
        return;
    }
    printf("provider    %s\nissuer      %s\ncreated     %s\nkeys        %s\n", p->arn, p->url,
           created,
           p->jwks[0] != '\0' ? "static"
           : p->ca[0] != '\0' ? "from the issuer, with a private CA"
                              : "from the issuer");
    for (size_t i = 0; i < p->n_client_ids; i++) {
        cli_print_line("client id   %s", p->client_ids[i]);
    }
    if (p->sign_in_client[0] != '\0') {
        cli_print_line("sign-in     %s%s", p->sign_in_client,
                       p->has_secret ? ", with a secret" : "");
    }
    if (p->scopes[0] != '\0') {
        cli_print_line("scopes      %s", p->scopes);
    }
}

static int describe_provider(struct cli *c)
{
    Sluice__IamReply *reply;
    int status = get_provider(c, c->words[0], &reply);
    if (status == CLI_DONE) {
        print_provider(c, reply->providers[0]);
    }
    cli_free(reply);
    return status;
}

/* ---- trust policies ---- */

/* Returns false unless the claim has the form NAME=VALUE. */
static bool add_claim(json_t *conditions, const char *arn, const char *claim)
{
    const char *equals = strchr(claim, '='), *slash = strchr(arn, '/');
    if (equals == NULL || equals == claim || equals[1] == '\0' || slash == NULL) {
        return false;
    }
    struct strbuf key = {0};
    strbuf_printf(&key, "%s:%.*s", slash + 1, (int)(equals - claim), claim);
    if (json_object_get(conditions, key.data) == NULL) {
        json_object_set_new(conditions, key.data, json_array());
    }
    int failed =
        json_array_append_new(json_object_get(conditions, key.data), json_string(equals + 1));
    strbuf_free(&key);
    return failed == 0;
}

int provider_format_trust_policy(struct cli *c, char **document)
{
    if (cli_value(c, "provider") == NULL || cli_value(c, "claim") == NULL) {
        return cli_usage(c, "specify both --provider and --claim");
    }
    Sluice__IamReply *reply;
    int status = get_provider(c, cli_value(c, "provider"), &reply);
    json_t *conditions = json_object();
    unsigned at = 0;
    for (const char *claim;
         status == CLI_DONE && (claim = cli_each_value(c, "claim", &at)) != NULL;) {
        if (!add_claim(conditions, reply->providers[0]->arn, claim)) {
            status = cli_usage(c, "--claim must have the form NAME=VALUE, such as groups=analysts");
        }
    }
    if (status == CLI_DONE) {
        json_t *policy = json_pack(
            "{s:s, s:[{s:s, s:{s:s}, s:s, s:{s:O}}]}", "Version", "2012-10-17", "Statement",
            "Effect", "Allow", "Principal", "Federated", reply->providers[0]->arn, "Action",
            "sts:AssumeRoleWithWebIdentity", "Condition", "ForAnyValue:StringLike", conditions);
        *document = json_dumps(policy, JSON_COMPACT);
        json_decref(policy);
    }
    json_decref(conditions);
    cli_free(reply);
    return status;
}

/* clang-format off */
#define OPTIONS_PROVIDER \
    {"client-id", "ID", "accepted audience of tokens; may be repeated", CLI_REPEATABLE}, \
    {"ca", "FILE", "CA certificates of the issuer (default: the system's)"}, \
    {"keys", "FILE", "static JSON Web Key Set, for an issuer that nodes cannot reach"}, \
    {"sign-in-client", "ID", "the client id with which people sign in"}, \
    {"client-secret-file", "FILE", "secret of that client; use - for standard input"}, \
    {"scopes", "LIST", "scopes of a sign-in (default: \"openid email profile\")"}, \
    OPTION_IAM_ACCOUNT

const struct cli_command cli_provider_create = {
    "provider", "create", "URL", 1, 1,
    "Register an OpenID Connect provider. URL must be exactly the issuer of its tokens.",
    {OPTIONS_PROVIDER, CLI_IF_NOT_EXISTS_OPTION}, create_provider};
const struct cli_command cli_provider_update = {
    "provider", "update", "URL", 1, 1,
    "Change a provider. --client-id replaces all client ids, and the value none removes another "
    "setting.",
    {OPTIONS_PROVIDER}, update_provider};
const struct cli_command cli_provider_list = {
    "provider", "list", "", 0, 0, "List the providers.", {OPTION_IAM_ACCOUNT}, list_providers};
const struct cli_command cli_provider_describe = {
    "provider", "describe", "URL", 1, 1, "Show a provider.", {OPTION_IAM_ACCOUNT},
    describe_provider};
const struct cli_command cli_provider_delete = {
    "provider", "delete", "URL", 1, 1,
    "Delete a provider. Sessions that have started last until they expire.",
    {OPTION_IAM_ACCOUNT}, delete_provider};
/* clang-format on */
