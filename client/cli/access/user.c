/* sluice user ...: users and their access keys. */
#include "client/cli/cli.h"

#include <stdlib.h>
#include <strings.h>

#include "client/cli/existing.h"
#include "client/cli/printable.h"
#include "proto/iam.h"
#include "proto/subject_name.h"

#include "proto/kafka_acl.h"

#define TEXT(s) ((char *)(uintptr_t)(s))
#define KIND(name) SLUICE__ACCESS_CHANGE__KIND__##name
#define OPTION_ACCOUNT {"account", "ID", "12-digit account ID (default: your own account)"}
#define OPTION_PROVIDER {"provider", "URL", "NAME is a subject (the claim sub) of this provider"}

static char *account(const struct cli *c) { return TEXT(cli_value(c, "account") != NULL ? cli_value(c, "account") : ""); }

/* ---- output ---- */

static const char *mechanism_name(uint32_t mechanism)
{
    return mechanism == 1 ? "SCRAM-SHA-256" : "SCRAM-SHA-512";
}

static json_t *passwords_json(const Sluice__UserInfo *u)
{
    json_t *all = json_array();
    for (size_t i = 0; i < u->n_passwords; i++) {
        const Sluice__Password *p = u->passwords[i];
        char changed[32];
        cli_time_text(p->changed_ms, changed);
        json_array_append_new(all, json_pack("{s:s, s:s, s:i, s:s}", "id", p->id, "mechanism",
                                             mechanism_name(p->mechanism), "iterations",
                                             (int)p->iterations, "changed", changed));
    }
    return all;
}

static json_t *user_json(const Sluice__UserInfo *u)
{
    char created[32];
    json_t *keys = json_array(), *policies = json_array();
    for (size_t i = 0; i < u->n_keys; i++) {
        cli_time_text(u->keys[i]->created_ms, created);
        json_array_append_new(keys, json_pack("{s:s, s:b, s:s}", "access_key", u->keys[i]->id, "enabled", !u->keys[i]->disabled, "created", created));
    }
    for (size_t i = 0; i < u->n_policies; i++) {
        json_array_append_new(policies, json_string(u->policies[i]));
    }
    cli_time_text(u->created_ms, created);
    return json_pack("{s:s, s:s, s:b, s:s, s:o, s:o, s:o}", "name", u->name, "account", u->account, "enabled", !u->disabled, "created", created, "keys", keys, "policies", policies,
                     "passwords", passwords_json(u));
}

static void print_user(const Sluice__UserInfo *u)
{
    char created[32];
    cli_time_text(u->created_ms, created);
    cli_print_line("name        %s", u->name);
    printf("account     %s\nstatus      %s\ncreated     %s\n", u->account, u->disabled ? "disabled" : "enabled", created);
    for (size_t i = 0; i < u->n_keys; i++) {
        cli_time_text(u->keys[i]->created_ms, created);
        printf("%-12s%s %s, created %s\n", i == 0 ? "keys" : "", u->keys[i]->id, u->keys[i]->disabled ? "disabled" : "enabled", created);
    }
    for (size_t i = 0; i < u->n_passwords; i++) {
        cli_time_text(u->passwords[i]->changed_ms, created);
        printf("%-12s%s, %u iterations, changed %s\n", i == 0 ? "passwords" : "",
               mechanism_name(u->passwords[i]->mechanism), u->passwords[i]->iterations, created);
    }
    for (size_t i = 0; i < u->n_policies; i++) {
        printf("%-12s%s\n", i == 0 ? "policies" : "", u->policies[i]);
    }
}

static void append_acls(json_t *list, const Sluice__KafkaAcls *all)
{
    for (size_t i = 0; all != NULL && i < all->n_acls; i++) {
        const Sluice__KafkaAcl *acl = all->acls[i];
        const struct kafka_acl_words w = kafka_acl_get_words(acl);
        json_array_append_new(list, json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:s}", "permission",
                                              w.permission, "principal", acl->principal,
                                              "operation", w.operation, "host", acl->host,
                                              "resource_type", w.resource_type, "pattern_type",
                                              w.pattern_type, "name", acl->name));
    }
}

static void print_acls(const char *label, const Sluice__KafkaAcls *all)
{
    for (size_t i = 0; all != NULL && i < all->n_acls; i++) {
        struct strbuf line = {0};
        kafka_acl_format(all->acls[i], &line);
        cli_print_line("%-12s%s", i == 0 ? label : "", line.data);
        strbuf_free(&line);
    }
}

/* ---- looking ---- */

static int list(struct cli *c)
{
    json_t *all = json_array();
    struct cli_table t = {.columns = 4};
    char after[SUBJECT_NAME_MAX + 3] = "";
    cli_table_cell(&t, "NAME");
    cli_table_cell(&t, "STATUS");
    cli_table_cell(&t, "KEYS");
    cli_table_cell(&t, "POLICIES");
    do {
        Sluice__AccessList m = SLUICE__ACCESS_LIST__INIT;
        Sluice__AccessListReply *reply;
        m.account = account(c);
        m.after = after;
        int status = cli_request(c, FRAME_ACCESS_LIST, &m.base, NULL, &reply);
        if (status != CLI_DONE) {
            json_decref(all);
            cli_table_free(&t);
            return status;
        }
        for (size_t i = 0; i < reply->n_users; i++) {
            const Sluice__UserInfo *u = reply->users[i];
            json_array_append_new(all, user_json(u));
            cli_table_cell(&t, "%s", u->name);
            cli_table_cell(&t, "%s", u->disabled ? "disabled" : "enabled");
            cli_table_cell(&t, "%zu", u->n_keys);
            cli_table_cell(&t, "%s%s", u->n_policies > 0 ? u->policies[0] : "", u->n_policies > 1 ? ", ..." : "");
        }
        snprintf(after, sizeof after, "%s", reply->next);
        cli_free(reply);
    } while (after[0] != '\0');
    return cli_print_list(c, all, &t);
}

const struct cli_command cli_user_list = {"user", "list", "", 0, 0, "List the users.", {OPTION_ACCOUNT}, list};

/* 0 and the answer (cli_free), which has the user; or the exit status. */
static int fetch(struct cli *c, Sluice__AccessListReply **reply)
{
    Sluice__AccessList m = SLUICE__ACCESS_LIST__INIT;
    m.account = account(c);
    m.user = TEXT(c->words[0]);
    int status = cli_request(c, FRAME_ACCESS_LIST, &m.base, NULL, reply);
    if (status == CLI_DONE && (*reply)->n_users == 0) {
        cli_free(*reply);
        status = cli_error("the node's reply contains no user");
    }
    return status;
}

static int describe(struct cli *c)
{
    Sluice__AccessListReply *reply;
    int status = fetch(c, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    if (c->json) {
        json_t *user = user_json(reply->users[0]);
        if (reply->acls != NULL || reply->common_acls != NULL) {
            json_t *acls = json_array();
            append_acls(acls, reply->acls);
            append_acls(acls, reply->common_acls);
            json_object_set_new(user, "acls", acls);
        }
        cli_print_json(user);
    } else {
        print_user(reply->users[0]);
        print_acls("ACLs", reply->acls);
        print_acls("common ACLs", reply->common_acls);
    }
    cli_free(reply);
    return CLI_DONE;
}

const struct cli_command cli_user_describe = {
    "user", "describe", "NAME", 1, 1, "Show a user's access keys, policies and Kafka ACLs.",
    {OPTION_ACCOUNT}, describe};

/* ---- changing ---- */

static int request(struct cli *c, Sluice__AccessChange *m, Sluice__AccessReply **reply)
{
    m->account = account(c);
    m->user = m->user[0] != '\0' ? m->user : TEXT(c->words[0]);
    return cli_request(c, FRAME_ACCESS_CHANGE, &m->base, NULL, reply);
}

static void print_disabled(const struct cli *c, const Sluice__AccessReply *reply)
{
    if (c->json) {
        json_t *user = user_json(reply->user), *jobs = json_array();
        for (size_t i = 0; i < reply->n_jobs; i++) {
            json_array_append_new(jobs, json_string(reply->jobs[i]));
        }
        json_object_set_new(user, "jobs", jobs);
        json_object_set_new(user, "unlisted_jobs", json_integer(reply->unlisted_jobs));
        json_t *keys = json_array();
        for (size_t i = 0; i < reply->n_created_keys; i++) {
            json_array_append_new(keys, json_string(reply->created_keys[i]));
        }
        json_object_set_new(user, "created_keys", keys);
        json_object_set_new(user, "unlisted_keys", json_integer(reply->unlisted_keys));
        cli_print_json(user);
        return;
    }
    cli_print_diagnostic("disabled %s", reply->user->name);
    if (reply->user->disabled_ms == 0) {
        fputs("Below feature level 16, their role sessions may continue.\n", stderr);
    }
    if (reply->n_jobs + reply->unlisted_jobs > 0) {
        fputs("They created or last updated these jobs. Those that run as a role or as another "
              "user continue:\n", stderr);
    }
    for (size_t i = 0; i < reply->n_jobs; i++) {
        puts(reply->jobs[i]);
    }
    if (reply->unlisted_jobs > 0) {
        fprintf(stderr, "(%u that you may not describe)\n", reply->unlisted_jobs);
    }
    fflush(stdout); /* scripts read the jobs from it, so the keys go to standard error */
    if (reply->n_created_keys + reply->unlisted_keys > 0) {
        fputs("They created these access keys (ACCOUNT/USER/KEY). Those of other users remain valid "
              "until\nyou run 'sluice user key disable USER KEY --account ACCOUNT':\n", stderr);
    }
    for (size_t i = 0; i < reply->n_created_keys; i++) {
        fprintf(stderr, "%s\n", reply->created_keys[i]);
    }
    if (reply->unlisted_keys > 0) {
        fprintf(stderr, "(%u of users whom you may not describe)\n", reply->unlisted_keys);
    }
}

/* done: what has happened to `what`. */
static int change(struct cli *c, Sluice__AccessChange *m, const char *done, const char *what)
{
    Sluice__AccessReply *reply;
    int status = request(c, m, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    if (m->kind == KIND(USER_DISABLE) && reply->user != NULL) {
        print_disabled(c, reply);
    } else if (c->json) {
        cli_print_json(m->kind == KIND(USER_DELETE) ? json_pack("{s:s}", "deleted", what) : reply->user != NULL ? user_json(reply->user) : json_object());
    } else {
        fprintf(stderr, "%s %s\n", done, what);
    }
    cli_free(reply);
    return CLI_DONE;
}

static int change_simply(struct cli *c, Sluice__AccessChange__Kind kind, const char *done)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = kind;
    m.access_key = TEXT(c->n_words > 1 ? c->words[1] : "");
    return change(c, &m, done, c->words[c->n_words - 1]);
}

static int change_status(struct cli *c, Sluice__AccessChange__Kind kind, const char *done)
{
    const char *url = cli_value(c, "provider");
    if (url == NULL) {
        return change_simply(c, kind, done);
    }
    struct iam_name provider;
    if (!iam_name_parse(IAM_ON_PROVIDER, url, &provider) || c->words[0][0] == '\0') {
        return cli_usage(c, "expected a subject, and its issuer's URL in --provider");
    }
    char name[SUBJECT_NAME_MAX + 1];
    subject_name_format(name, provider.name, c->words[0]);
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    m.kind = kind;
    m.user = name;
    int status = change(c, &m, done, name);
    if (status == CLI_DONE && strchr(c->words[0], '@') != NULL) {
        cli_error("warning: this applies to the claim sub, which is rarely an email address");
    }
    return status;
}

static int create(struct cli *c) { return change_simply(c, KIND(USER_CREATE), "created"); }
static int enable(struct cli *c) { return change_status(c, KIND(USER_ENABLE), "enabled"); }
static int disable(struct cli *c) { return change_status(c, KIND(USER_DISABLE), "disabled"); }

const struct cli_command cli_user_create = {
    "user",
    "create",
    "NAME",
    1,
    1,
    "Create a user. A new user has no permissions until you attach a policy.",
    {OPTION_ACCOUNT, CLI_IF_NOT_EXISTS_OPTION},
    create};
const struct cli_command cli_user_enable = {
    "user", "enable", "NAME", 1, 1, "Enable a disabled user.", {OPTION_PROVIDER, OPTION_ACCOUNT},
    enable};
const struct cli_command cli_user_disable = {
    "user",
    "disable",
    "NAME",
    1,
    1,
    "Disable a user. Their credentials and role sessions stop working. The command lists the "
    "jobs that they created or last updated, and the access keys that they created.",
    {OPTION_PROVIDER, OPTION_ACCOUNT},
    disable};

static int clear_acls(struct cli *c)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    Sluice__AccessReply *reply;
    m.kind = KIND(ACLS_CLEAR);
    int status = request(c, &m, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    if (c->json) {
        cli_print_json(json_pack("{s:s}", "cleared", m.user));
    } else {
        fprintf(stderr, "deleted the ACLs of %s\n", m.user);
    }
    cli_free(reply);
    return CLI_DONE;
}

const struct cli_command cli_user_clear_acls = {
    "user", "clear-acls", "NAME", 1, 1,
    "Delete all Kafka ACLs of a user. The name '*' selects the ACLs of User:*.",
    {OPTION_ACCOUNT}, clear_acls};

/* Without his policies the last one goes that could be misused; the user himself last. */
static int strip(struct cli *c)
{
    Sluice__AccessListReply *reply;
    int status = fetch(c, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    const Sluice__UserInfo *u = reply->users[0];
    for (size_t i = 0; status == CLI_DONE && i < u->n_policies + u->n_keys + u->n_passwords; i++) {
        Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
        Sluice__AccessReply *done;
        if (i < u->n_policies) {
            m.kind = KIND(DETACH);
            m.policy = u->policies[i];
        } else if (i < u->n_policies + u->n_keys) {
            m.kind = KIND(KEY_DELETE);
            m.access_key = u->keys[i - u->n_policies]->id;
        } else {
            m.kind = KIND(PASSWORD_DELETE);
            m.password = u->passwords[i - u->n_policies - u->n_keys];
        }
        status = request(c, &m, &done);
        if (status == CLI_DONE) {
            cli_free(done);
        }
    }
    cli_free(reply);
    return status;
}

static int delete(struct cli *c)
{
    int status = cli_flag(c, "force") ? strip(c) : CLI_DONE;
    return status == CLI_DONE ? change_simply(c, KIND(USER_DELETE), "deleted") : status;
}

const struct cli_command cli_user_delete = {
    "user",
    "delete",
    "NAME",
    1,
    1,
    "Delete a user. The user must have no access keys, passwords or attached policies.",
    {{"force", NULL, "delete the user's access keys and passwords, and detach its policies first"},
     OPTION_ACCOUNT},
    delete};

/* ---- access keys ---- */

static int key_create(struct cli *c)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    Sluice__AccessReply *reply;
    m.kind = KIND(KEY_CREATE);
    int status = request(c, &m, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    if (reply->key == NULL) {
        status = cli_error("the node's reply contains no access key");
    } else if (c->json) {
        cli_print_json(json_pack("{s:s, s:s, s:s}", "user", c->words[0], "access_key", reply->key->id, "secret", reply->key->secret));
    } else {
        printf("AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", reply->key->id, reply->key->secret);
    }
    if (reply->key != NULL) {
        explicit_bzero(reply->key->secret, strlen(reply->key->secret));
    }
    cli_free(reply);
    return status;
}

const struct cli_command cli_user_key_create = {
    "user",
    "key create",
    "NAME",
    1,
    1,
    "Create an access key for a user. The key is printed with its secret, which cannot be "
    "retrieved later. A user can have two access keys.",
    {OPTION_ACCOUNT},
    key_create};

static int key_list(struct cli *c)
{
    Sluice__AccessListReply *reply;
    int status = fetch(c, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    const Sluice__UserInfo *u = reply->users[0];
    json_t *user = user_json(u), *all = json_incref(json_object_get(user, "keys"));
    struct cli_table t = {.columns = 3};
    cli_table_cell(&t, "ACCESS KEY");
    cli_table_cell(&t, "STATUS");
    cli_table_cell(&t, "CREATED");
    for (size_t i = 0; i < u->n_keys; i++) {
        char created[32];
        cli_time_text(u->keys[i]->created_ms, created);
        cli_table_cell(&t, "%s", u->keys[i]->id);
        cli_table_cell(&t, "%s", u->keys[i]->disabled ? "disabled" : "enabled");
        cli_table_cell(&t, "%s", created);
    }
    json_decref(user);
    cli_free(reply);
    return cli_print_list(c, all, &t);
}

const struct cli_command cli_user_key_list = {"user", "key list", "NAME", 1, 1, "List a user's access keys.", {OPTION_ACCOUNT}, key_list};

static int key_delete(struct cli *c) { return change_simply(c, KIND(KEY_DELETE), "deleted"); }
static int key_enable(struct cli *c) { return change_simply(c, KIND(KEY_ENABLE), "enabled"); }
static int key_disable(struct cli *c) { return change_simply(c, KIND(KEY_DISABLE), "disabled"); }

const struct cli_command cli_user_key_delete = {"user", "key delete", "NAME KEY", 2, 2, "Delete an access key.", {OPTION_ACCOUNT}, key_delete};
const struct cli_command cli_user_key_enable = {"user", "key enable", "NAME KEY", 2, 2, "Enable a disabled access key.", {OPTION_ACCOUNT}, key_enable};
const struct cli_command cli_user_key_disable = {"user", "key disable", "NAME KEY", 2, 2, "Disable an access key.", {OPTION_ACCOUNT}, key_disable};

/* ---- passwords ---- */

static int password_delete(struct cli *c)
{
    Sluice__AccessChange m = SLUICE__ACCESS_CHANGE__INIT;
    Sluice__Password password = SLUICE__PASSWORD__INIT;
    password.mechanism = strcasecmp(c->words[1], mechanism_name(1)) == 0 ? 1 : 2;
    if (strcasecmp(c->words[1], mechanism_name(password.mechanism)) != 0) {
        return cli_usage(c, "expected SCRAM-SHA-256 or SCRAM-SHA-512, not '%s'", c->words[1]);
    }
    m.kind = KIND(PASSWORD_DELETE);
    m.password = &password;
    return change(c, &m, "deleted the password for", c->words[1]);
}

const struct cli_command cli_user_password_delete = {
    "user",
    "password delete",
    "NAME MECHANISM",
    2,
    2,
    "Delete a user's Kafka password. MECHANISM is SCRAM-SHA-256 or SCRAM-SHA-512.",
    {OPTION_ACCOUNT},
    password_delete};
