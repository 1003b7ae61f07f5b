/* `sluice migrate acls`: copies Kafka's ACLs. It sends them to Sluice's Kafka listener, which maps
 * their principals and validates them as for any other client. */
#include "client/cli/migrate/commands.h"
#include "client/cli/migrate/migrate.h"
#include "proto/kafka_acl.h"
#include "proto/utf8.h"

enum { ACLS_PER_REQUEST = 1000 };

enum acl_copy_result { COPY_PENDING, COPY_DONE, COPY_EXCLUDED, COPY_REFUSED, COPY_UNKNOWN };

struct copied_acl {
    void *binding; /* librdkafka's */
    char *text;
    bool denies;
    enum acl_copy_result result;
};

struct acl_copy {
    struct cli *cli;
    struct kafka_source source, target;
    struct copied_acl *acls;
    size_t n;
};

static void refuse_acl(struct copied_acl *a, enum acl_copy_result result, const char *reason)
{
    a->result = result;
    cli_error("%s: %s", a->text, reason);
}

static void read_acl(const struct acl_copy *c, void *binding, struct copied_acl *out)
{
    const struct rdkafka *rd = &c->source.rd;
    Sluice__KafkaAcl acl = SLUICE__KAFKA_ACL__INIT;
    acl.resource_type = (uint32_t)rd->AclBinding_restype(binding);
    acl.name = rd->AclBinding_name(binding);
    acl.pattern_type = (uint32_t)rd->AclBinding_resource_pattern_type(binding);
    acl.principal = rd->AclBinding_principal(binding);
    acl.host = rd->AclBinding_host(binding);
    acl.operation = (uint32_t)rd->AclBinding_operation(binding);
    acl.permission = (uint32_t)rd->AclBinding_permission_type(binding);
    struct strbuf text = {0};
    kafka_acl_format(&acl, &text);
    utf8_tame(text.data, text.len, "");
    *out = (struct copied_acl){
        .binding = binding, .text = strbuf_detach(&text), .denies = acl.permission != ACL_ALLOW};
    if (migrate_matches(c->cli, "exclude", out->text)) {
        out->result = COPY_EXCLUDED;
    } else if (acl.resource_type < ACL_TOPIC || acl.resource_type >= ACL_RESOURCES ||
               acl.pattern_type < ACL_LITERAL || acl.operation < ACL_ALL ||
               acl.permission < ACL_DENY) { /* librdkafka would abort */
        refuse_acl(out, COPY_REFUSED, "Sluice has no such resource or operation");
    } else if (out->denies && strcmp(acl.principal, "User:*") == 0) {
        cli_error("warning: %s: unlike Kafka's super users, administrators cannot bypass this ACL. "
                  "Omit it with --exclude, or delete it later with 'sluice user clear-acls \"*\"'",
                  out->text);
    }
}

static void create_acls(struct acl_copy *c, struct copied_acl **acls, size_t n)
{
    const struct rdkafka *rd = &c->target.rd;
    void *bindings[ACLS_PER_REQUEST];
    char err[ERR_MAX] = "the response is incomplete";
    for (size_t i = 0; i < n; i++) {
        bindings[i] = acls[i]->binding;
    }
    void *event = source_create_acls(&c->target, bindings, n, err);
    size_t n_results = 0;
    void **results = event != NULL ? rd->CreateAcls_result_acls(event, &n_results) : NULL;
    for (size_t i = 0; i < n; i++) {
        void *error = n_results == n ? rd->acl_result_error(results[i]) : NULL;
        if (n_results != n) {
            refuse_acl(acls[i], COPY_UNKNOWN, err);
        } else if (error != NULL) {
            bool timed_out = rd->error_code(error) == RD_E_REQUEST_TIMED_OUT;
            refuse_acl(acls[i], timed_out ? COPY_UNKNOWN : COPY_REFUSED, rd->error_string(error));
        } else {
            acls[i]->result = COPY_DONE;
        }
    }
    rd->event_destroy(event);
}

/* Copies the ACLs that deny, or those that allow. Returns false if any of them has failed. */
static bool copy_acls(struct acl_copy *c, bool denies)
{
    struct copied_acl *batch[ACLS_PER_REQUEST];
    size_t n = 0;
    bool ok = true;
    for (size_t i = 0; i < c->n; i++) {
        if (c->acls[i].denies == denies && c->acls[i].result == COPY_PENDING) {
            batch[n++] = &c->acls[i];
        }
        if (n == ACLS_PER_REQUEST || (n > 0 && i + 1 == c->n)) {
            create_acls(c, batch, n);
            n = 0;
        }
    }
    for (size_t i = 0; i < c->n; i++) {
        ok &= c->acls[i].denies != denies || c->acls[i].result < COPY_REFUSED;
    }
    return ok;
}

static int print_acls(const struct acl_copy *c)
{
    static const char *const titles[] = {"RESULT", "ACL"};
    static const char *const results[] = {[COPY_PENDING] = "not copied",
                                          [COPY_DONE] = "copied",
                                          [COPY_EXCLUDED] = "excluded",
                                          [COPY_REFUSED] = "refused",
                                          [COPY_UNKNOWN] = "unknown"};
    struct cli_table table = cli_table_begin(titles, ARRAY_LEN(titles));
    json_t *all = json_array();
    bool refused = false, unknown = false;
    for (const struct copied_acl *a = c->acls; a < c->acls + c->n; a++) {
        cli_table_cell(&table, "%s", results[a->result]);
        cli_table_cell(&table, "%s", a->text);
        json_array_append_new(
            all, json_pack("{s:s, s:s}", "acl", a->text, "result", results[a->result]));
        refused |= a->result == COPY_REFUSED;
        unknown |= a->result == COPY_UNKNOWN;
    }
    cli_print_list(c->cli, all, &table);
    if (unknown) {
        cli_error("it is unknown whether some ACLs were copied. Repeat the command");
        return CLI_UNKNOWN;
    }
    return refused ? cli_error("to omit the refused ACLs, use --exclude") : CLI_DONE;
}

static int read_and_copy(struct acl_copy *c)
{
    char err[ERR_MAX];
    if (strcmp(c->target.cluster_id, c->source.cluster_id) == 0) {
        return cli_usage(c->cli, "the source and the target are the same cluster");
    }
    void *event = source_query_acls(&c->source, err);
    if (event == NULL) {
        return cli_error("%s", err);
    }
    void **bindings = c->source.rd.DescribeAcls_result_acls(event, &c->n);
    if (c->n == 0) { /* librdkafka returns a refusal as an empty list */
        c->source.rd.event_destroy(event);
        return cli_error("the source lists no ACLs. Check that it has an authorizer, and that its "
                         "user has Describe on the cluster");
    }
    c->acls = xcalloc(c->n + 1, sizeof *c->acls);
    for (size_t i = 0; i < c->n; i++) {
        read_acl(c, bindings[i], &c->acls[i]);
    }
    if (!cli_flag(c->cli, "dry-run")) {
        if (copy_acls(c, true)) {
            copy_acls(c, false);
        } else {
            cli_error("no ALLOW was copied, because without each DENY they could permit too much");
        }
    }
    int status = print_acls(c);
    for (size_t i = 0; i < c->n; i++) {
        free(c->acls[i].text);
    }
    free(c->acls);
    c->source.rd.event_destroy(event);
    return status;
}

static int run_acls(struct cli *cli)
{
    struct acl_copy c = {.cli = cli};
    int status = source_open(&c.source, cli, "source");
    if (status == CLI_DONE && !cli_flag(cli, "dry-run")) {
        status = source_open(&c.target, cli, "target");
    }
    status = status == CLI_DONE ? read_and_copy(&c) : status;
    source_close(&c.target);
    source_close(&c.source);
    return status;
}

const struct cli_command cli_migrate_acls = {
    "migrate",
    "acls",
    "",
    0,
    0,
    "Copy Kafka's ACLs. Those that Sluice already has are kept.",
    {MIGRATE_SOURCE_OPTIONS,
     MIGRATE_TARGET_OPTIONS,
     {"exclude", "PATTERN", "omit the ACLs whose line in the output matches; can be repeated",
      CLI_REPEATABLE},
     {"dry-run", NULL, "list the source's ACLs; change nothing"}},
    run_acls};
