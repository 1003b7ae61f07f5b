/* lambda_aliases.c: operations on the aliases of functions. */
#include <string.h>

#include "server/aws/lambda/lambda_impl.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

static void write_alias(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job,
                        const Sluice__FunctionAlias *a)
{
    char arn[LAMBDA_ARN_SIZE], number[RELEASE_NUMBER_SIZE], revision[LAMBDA_ID_SIZE];
    lambda_qualified_arn(c, job->name, a->name, arn);
    lambda_revision_format(job, 0, a->revision, revision);
    aws_member_write_text(w, "AliasArn", arn);
    aws_member_write_text(w, "Name", a->name);
    aws_member_write_text(w, "FunctionVersion", release_format_number(a->version, number));
    aws_member_write_text(w, "Description", a->description);
    aws_member_write_text(w, "RevisionId", revision);
    if (a->second_version != 0) {
        aws_member_write_object(w, "RoutingConfig");
        aws_member_write_object(w, "AdditionalVersionWeights");
        aws_write_key(w, release_format_number(a->second_version, number));
        aws_write_number(w, a->second_weight);
        aws_write_object_end(w);
        aws_write_object_end(w);
    }
}

/* ---- input: the functions return false or NULL if the call has failed or will be rerun ---- */

static char *read_name(struct call *c)
{
    char *name = call_text(c, aws_member_text(c->input, AWS_M_Name));
    if (name != NULL && !release_is_alias_name(name)) {
        call_fail(c, AWS_E_ValidationException,
                  "1 validation error detected: Value '%s' at 'name' failed to satisfy constraint: "
                  "Member must satisfy regular expression pattern: (?!^[0-9]+$)([a-zA-Z0-9-_]+)",
                  name);
        return NULL;
    }
    return name;
}

/* Parses the number of an existing version, or $LATEST. */
static bool read_version(struct call *c, const struct lambda_target *function, struct aws_text text,
                         uint64_t *number)
{
    const char *version = call_text(c, text);
    struct lambda_target t;
    if (version == NULL) {
        return false;
    }
    lambda_target_init(&t, function->job, version);
    if (t.settings == NULL) {
        lambda_fail_not_found(c, "Function not found", function->name, version);
    }
    *number = t.number;
    return t.settings != NULL;
}

static bool read_routing(struct call *c, const struct lambda_target *function,
                         const struct aws_value *routing, Sluice__FunctionAlias *a)
{
    const struct aws_value *weights = aws_member(routing, AWS_M_AdditionalVersionWeights);
    a->second_version = 0;
    a->second_weight = 0;
    if (weights == NULL || weights->list.n == 0) {
        return true;
    }
    if (weights->list.n > 1) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "Number of items in AdditionalVersionWeights cannot be greater than 1");
        return false;
    }
    struct aws_text version = weights->list.v[0].text;
    const struct aws_value *weight = &weights->list.v[1];
    a->second_weight = weight->shape != NULL ? weight->number : 0;
    if (weight->shape == NULL || a->second_weight < 0 || a->second_weight > 1) {
        call_fail(c, AWS_E_ValidationException,
                  "1 validation error detected: Value '{%.*s=%.1f}' at "
                  "'routingConfig.additionalVersionWeights' failed to satisfy constraint: Map "
                  "value must satisfy constraint: [Member must have value less than or equal to "
                  "1.0, Member must have value greater than or equal to 0.0, Member must not be "
                  "null]",
                  (int)version.n, version.p, a->second_weight);
        return false;
    }
    return read_version(c, function, version, &a->second_version);
}

/* Overwrites the members of the alias that the request has. */
static bool read_settings(struct call *c, const struct lambda_target *function,
                          Sluice__FunctionAlias *a)
{
    struct aws_text version = aws_member_text(c->input, AWS_M_FunctionVersion);
    const struct aws_value *routing = aws_member(c->input, AWS_M_RoutingConfig);
    return (version.p == NULL || read_version(c, function, version, &a->version)) &&
           (routing == NULL || read_routing(c, function, routing, a)) &&
           lambda_copy_member(c, AWS_M_Description, &a->description);
}

static const Sluice__FunctionAlias *find_alias(struct call *c, struct lambda_target *function,
                                               const char *message)
{
    const char *name = read_name(c);
    if (name == NULL || !lambda_target_find(c, function)) {
        return NULL;
    }
    const Sluice__FunctionAlias *alias =
        function->job != NULL ? release_find_alias(function->job, name) : NULL;
    if (alias == NULL && !call_refresh(c)) {
        lambda_fail_not_found(c, message, function->name, name);
    }
    return alias;
}

/* ---- changes ---- */

static void on_alias_stored(struct call *c, const struct sluice_result *r)
{
    struct lambda_job_change *x = c->user;
    if (r->code == SLUICE_E_EXISTS) {
        char arn[LAMBDA_ARN_SIZE];
        lambda_qualified_arn(c, x->job.name, x->alias.name, arn);
        call_fail(c, AWS_E_ResourceConflictException, "Alias already exists: %s", arn);
        return;
    }
    if (r->code == SLUICE_E_REFUSED && aws_member(c->input, AWS_M_RevisionId) == NULL) {
        call_fail_text(c, AWS_E_ResourceConflictException, r->message);
        return;
    }
    const Sluice__JobInfo *job = lambda_changed_job(c, r);
    if (job != NULL) {
        const Sluice__FunctionAlias *stored = release_find_alias(job, x->alias.name);
        write_alias(c, call_writer(c), job, stored != NULL ? stored : &x->alias);
        call_reply(c);
    }
}

static void send_alias(struct call *c, const Sluice__JobInfo *job, Sluice__JobChange__Change kind,
                       const Sluice__FunctionAlias *alias)
{
    struct lambda_job_change *x = lambda_change_new(c, job, kind);
    if (x != NULL) {
        x->alias = *alias;
        x->m.alias = &x->alias;
        call_native(c, FRAME_JOB_CHANGE, &x->m.base,
                    kind == CHANGE(DELETE_ALIAS) ? lambda_reply_deleted : on_alias_stored);
    }
}

void lambda_CreateAlias(struct call *c)
{
    Sluice__FunctionAlias alias = SLUICE__FUNCTION_ALIAS__INIT;
    struct lambda_target function;
    alias.name = read_name(c);
    /* FunctionVersion is required, so read_settings() reports a missing function. */
    if (alias.name != NULL && !call_refresh(c) && lambda_target_find(c, &function) &&
        read_settings(c, &function, &alias)) {
        send_alias(c, function.job, CHANGE(CREATE_ALIAS), &alias);
    }
}

void lambda_UpdateAlias(struct call *c)
{
    struct lambda_target function;
    const Sluice__FunctionAlias *current =
        call_refresh(c) ? NULL : find_alias(c, &function, "Alias not found");
    if (current == NULL) {
        return;
    }
    Sluice__FunctionAlias alias = *current;
    char revision[LAMBDA_ID_SIZE];
    lambda_revision_format(function.job, 0, alias.revision, revision);
    if (!lambda_revision_matches(c, revision)) {
        call_fail_text(c, AWS_E_PreconditionFailedException, lambda_old_revision);
    } else if (read_settings(c, &function, &alias)) {
        send_alias(c, function.job, CHANGE(UPDATE_ALIAS), &alias);
    }
}

void lambda_DeleteAlias(struct call *c)
{
    Sluice__FunctionAlias alias = SLUICE__FUNCTION_ALIAS__INIT;
    alias.name = read_name(c);
    if (alias.name != NULL) {
        send_alias(c, lambda_function(c), CHANGE(DELETE_ALIAS), &alias);
    }
}

/* ---- describing ---- */

void lambda_GetAlias(struct call *c)
{
    struct lambda_target function;
    const Sluice__FunctionAlias *alias = find_alias(c, &function, "Cannot find alias arn");
    if (alias != NULL) {
        write_alias(c, call_writer(c), function.job, alias);
        call_reply(c);
    }
}

void lambda_ListAliases(struct call *c)
{
    struct aws_text version = aws_member_text(c->input, AWS_M_FunctionVersion);
    const Sluice__JobInfo *job = lambda_function(c);
    struct lambda_page p;
    if (job == NULL || !lambda_list_begin(c, &p, job->kind, "Aliases")) {
        return;
    }
    const Sluice__FunctionReleases *r = releases_get(job);
    for (size_t i = 0; i < r->n_aliases; i++) {
        const Sluice__FunctionAlias *a = r->aliases[i];
        char number[RELEASE_NUMBER_SIZE];
        if (strcmp(a->name, lambda_page_get_start(&p, job)) < 0 ||
            (version.n > 0 && !aws_text_is(version, release_format_number(a->version, number)))) {
            continue;
        }
        if (!lambda_page_admit(&p, job, a->name)) {
            break;
        }
        aws_write_object(&c->writer);
        write_alias(c, &c->writer, job, a);
        aws_write_object_end(&c->writer);
    }
    lambda_list_end(c, &p);
}
