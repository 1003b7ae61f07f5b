/* sluice function version|alias|permission: manages what a function has published. */
#include <string.h>

#include "client/cli/jobs/function.h"
#include "client/cli/existing.h"
#include "proto/jobs/function_policy.h"
#include "proto/jobs/releases.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name
#define KIND SLUICE__JOB_KIND__FUNCTION
#define TEXT(s) ((char *)(uintptr_t)(s))
enum { PERCENT = 100 };

static char *get_option(const struct cli *c, const char *name, const char *otherwise)
{
    const char *value = cli_value(c, name);
    return TEXT(value != NULL ? value : otherwise);
}

static int send_change(struct cli *c, Sluice__JobChange *m, Sluice__JobChange__Change change)
{
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = KIND;
    m->change = change;
    m->force = cli_has(c, "force") && cli_flag(c, "force");
    return change == CHANGE(PUBLISH) ? cli_publish(c, m, &job)
                                     : cli_job_change(c, m, &job, "updated");
}

/* Prints the rows that `add_rows` derives from the function's releases. */
static int print_list(struct cli *c, struct cli_table *t,
                      void (*add_rows)(const Sluice__JobInfo *, struct cli_table *, json_t *))
{
    Sluice__JobListReply *reply;
    int status = cli_job_fetch(c, KIND, c->words[0], "", &reply);
    if (status != CLI_DONE) {
        cli_table_free(t);
        return status;
    }
    json_t *all = json_array();
    add_rows(reply->jobs[0], t, all);
    cli_free(reply);
    return cli_print_list(c, all, t);
}

/* ---- versions ---- */

int cli_publish(struct cli *c, Sluice__JobChange *m, Sluice__JobInfo *job)
{
    Sluice__JobReply *reply;
    job->name = TEXT(c->words[0]);
    m->job = job;
    m->change = CHANGE(PUBLISH);
    int status = cli_request(c, FRAME_JOB_CHANGE, &m->base, NULL, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    if (c->json) {
        cli_print_json(json_pack("{s:s, s:I}", "published", job->name, "version",
                                 (json_int_t)reply->published));
    } else {
        printf("%s:%llu\n", job->name, (unsigned long long)reply->published);
    }
    cli_free(reply);
    return CLI_DONE;
}

struct cli_table cli_make_version_table(void)
{
    static const char *const titles[] = {"VERSION", "CODE", "MODIFIED", "DESCRIPTION"};
    return cli_table_begin(titles, ARRAY_LEN(titles));
}

void cli_add_version_row(struct cli_table *t, json_t *all, const struct cli_version_row *row)
{
    char bytes[32], time[32];
    uint64_t size = row->code != NULL ? row->code->size : 0;
    cli_time_text(row->time_ms, time);
    cli_table_cell(t, "%s:%llu", row->name, (unsigned long long)row->number);
    cli_table_cell(t, "%s", cli_bytes((double)size, bytes));
    cli_table_cell(t, "%s", time);
    cli_table_cell(t, "%s", row->description);
    json_array_append_new(all, json_pack("{s:s, s:I, s:I, s:s, s:o?}", "name", row->name, "version",
                                         (json_int_t)row->number, "code_bytes", (json_int_t)size,
                                         "modified", time, "description",
                                         json_string(row->description)));
}

static int run_version_publish(struct cli *c)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    m.description = get_option(c, "about", "");
    return send_change(c, &m, CHANGE(PUBLISH));
}

static void add_version_rows(const Sluice__JobInfo *job, struct cli_table *t, json_t *all)
{
    for (size_t i = 0; i < releases_get(job)->n_versions; i++) {
        const Sluice__FunctionVersion *v = job->releases->versions[i];
        const struct cli_version_row row = {job->name, v->number, v->function->code, v->modified_ms,
                                            v->function->description};
        cli_add_version_row(t, all, &row);
    }
}

static int run_version_list(struct cli *c)
{
    struct cli_table t = cli_make_version_table();
    return print_list(c, &t, add_version_rows);
}

static int run_version_delete(struct cli *c)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    m.qualifier = TEXT(c->words[1]);
    return send_change(c, &m, CHANGE(DELETE_VERSION));
}

/* ---- aliases ---- */

static int store_alias(struct cli *c, Sluice__JobChange__Change change)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__FunctionAlias alias = SLUICE__FUNCTION_ALIAS__INIT;
    const char *version = c->words[2];
    uint64_t percent;
    alias.name = TEXT(c->words[1]);
    alias.version = release_parse_number(version);
    alias.description = get_option(c, "about", "");
    if (alias.version == 0 && strcmp(version, "latest") != 0 &&
        strcmp(version, RELEASE_LATEST) != 0) {
        return cli_usage(c, "VERSION must be a number or 'latest', not '%s'", version);
    }
    if ((cli_value(c, "canary") == NULL) != (cli_value(c, "percent") == NULL)) {
        return cli_usage(c, "--canary and --percent must be used together");
    }
    if (!cli_number(c, "canary", 0, 1, INT64_MAX, &alias.second_version) ||
        !cli_number(c, "percent", 0, 0, PERCENT, &percent)) {
        return CLI_USAGE;
    }
    alias.second_weight = (double)percent / PERCENT;
    m.alias = &alias;
    return send_change(c, &m, change);
}

static int run_alias_create(struct cli *c)
{
    return store_alias(c, CHANGE(CREATE_ALIAS));
}

static int run_alias_update(struct cli *c)
{
    return store_alias(c, CHANGE(UPDATE_ALIAS));
}

static void add_alias_rows(const Sluice__JobInfo *job, struct cli_table *t, json_t *all)
{
    for (size_t i = 0; i < releases_get(job)->n_aliases; i++) {
        const Sluice__FunctionAlias *a = job->releases->aliases[i];
        char version[RELEASE_NUMBER_SIZE], second[RELEASE_NUMBER_SIZE];
        const char *canary =
            a->second_version != 0 ? release_format_number(a->second_version, second) : NULL;
        cli_table_cell(t, "%s", a->name);
        cli_table_cell(t, "%s", release_format_number(a->version, version));
        cli_table_cell(t, "%s", canary != NULL ? canary : "-");
        cli_table_cell(t, "%g", a->second_weight * PERCENT);
        cli_table_cell(t, "%s", a->description);
        json_array_append_new(all, json_pack("{s:s, s:s, s:s?, s:f, s:o?}", "name", a->name,
                                             "version", version, "canary", canary, "percent",
                                             a->second_weight * PERCENT, "description",
                                             json_string(a->description)));
    }
}

static int run_alias_list(struct cli *c)
{
    static const char *const titles[] = {"NAME", "VERSION", "CANARY", "PERCENT", "DESCRIPTION"};
    struct cli_table t = cli_table_begin(titles, ARRAY_LEN(titles));
    return print_list(c, &t, add_alias_rows);
}

static int run_alias_delete(struct cli *c)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__FunctionAlias alias = SLUICE__FUNCTION_ALIAS__INIT;
    alias.name = TEXT(c->words[1]);
    m.alias = &alias;
    return send_change(c, &m, CHANGE(DELETE_ALIAS));
}

/* ---- permissions ---- */

static int send_permission(struct cli *c, Sluice__FunctionPermission *p,
                           Sluice__JobChange__Change change)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    p->id = TEXT(c->words[1]);
    m.permission = p;
    m.qualifier = get_option(c, "qualifier", "");
    return send_change(c, &m, change);
}

static int run_permission_add(struct cli *c)
{
    Sluice__FunctionPermission p = SLUICE__FUNCTION_PERMISSION__INIT;
    p.principal = TEXT(c->words[2]);
    p.action = get_option(c, "action", "lambda:InvokeFunction");
    return send_permission(c, &p, CHANGE(ADD_PERMISSION));
}

static int run_permission_remove(struct cli *c)
{
    Sluice__FunctionPermission p = SLUICE__FUNCTION_PERMISSION__INIT;
    return send_permission(c, &p, CHANGE(REMOVE_PERMISSION));
}

static void add_permission_rows(const Sluice__JobInfo *job, struct cli_table *t, json_t *all)
{
    for (size_t i = 0; i < releases_get(job)->n_permissions; i++) {
        const Sluice__FunctionPermission *p = job->releases->permissions[i];
        bool effective = function_permission_can_grant(p);
        cli_table_cell(t, "%s", p->id);
        cli_table_cell(t, "%s", p->qualifier[0] != '\0' ? p->qualifier : "-");
        cli_table_cell(t, "%s", p->action);
        cli_table_cell(t, "%s%s", p->principal, effective ? "" : " (no effect)");
        json_array_append_new(all, json_pack("{s:s, s:s, s:s, s:s, s:b}", "id", p->id, "qualifier",
                                             p->qualifier, "action", p->action, "principal",
                                             p->principal, "effective", effective));
    }
}

static int run_permission_list(struct cli *c)
{
    static const char *const titles[] = {"ID", "QUALIFIER", "ACTION", "PRINCIPAL"};
    struct cli_table t = cli_table_begin(titles, ARRAY_LEN(titles));
    return print_list(c, &t, add_permission_rows);
}

/* ---- commands ---- */

/* clang-format off */
#define FORCE_OPTION {"force", NULL, "delete it even if mappings or deliveries call it"}
#define QUALIFIER_OPTION {"qualifier", "NAME", "version or alias that the permission applies to"}
#define ALIAS_OPTIONS \
    {"canary", "VERSION", "second version, which gets --percent of the invocations"}, \
    {"percent", "N", "share of --canary, from 0 to 100"}, \
    {"about", "TEXT", "description of the alias"}

const struct cli_command cli_function_version_publish = {
    "function", "version publish", "NAME", 1, 1,
    "Publish the current code and settings as an immutable version.",
    {{"about", "TEXT", "description of the version"}}, run_version_publish};
const struct cli_command cli_function_version_list = {
    "function", "version list", "NAME", 1, 1,
    "List a function's published versions.", .run = run_version_list};
const struct cli_command cli_function_version_delete = {
    "function", "version delete", "NAME VERSION", 2, 2,
    "Delete a published version.", {FORCE_OPTION}, run_version_delete};
const struct cli_command cli_function_alias_create = {
    "function", "alias create", "NAME ALIAS VERSION", 3, 3,
    "Create an alias. VERSION is a number or 'latest'.",
    {ALIAS_OPTIONS, CLI_IF_NOT_EXISTS_OPTION}, run_alias_create};
const struct cli_command cli_function_alias_update = {
    "function", "alias update", "NAME ALIAS VERSION", 3, 3,
    "Replace all settings of an alias.", {ALIAS_OPTIONS}, run_alias_update};
const struct cli_command cli_function_alias_list = {
    "function", "alias list", "NAME", 1, 1,
    "List a function's aliases.", .run = run_alias_list};
const struct cli_command cli_function_alias_delete = {
    "function", "alias delete", "NAME ALIAS", 2, 2,
    "Delete an alias.", {FORCE_OPTION}, run_alias_delete};
const struct cli_command cli_function_permission_add = {
    "function", "permission add", "NAME ID PRINCIPAL", 3, 3,
    "Allow an account, or the ARN of a user or role, to use a function.",
    {{"action", "ACTION", "action to allow (default: lambda:InvokeFunction)"}, QUALIFIER_OPTION,
     CLI_IF_NOT_EXISTS_OPTION},
    run_permission_add};
const struct cli_command cli_function_permission_list = {
    "function", "permission list", "NAME", 1, 1,
    "List the statements of a function's resource policies.", .run = run_permission_list};
const struct cli_command cli_function_permission_remove = {
    "function", "permission remove", "NAME ID", 2, 2,
    "Remove a statement from a resource policy.", {QUALIFIER_OPTION}, run_permission_remove};
/* clang-format on */
