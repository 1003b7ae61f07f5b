/* lambda_permissions.c: operations on the resource policies of functions, versions and aliases.
 * server/access/job_tags.c enforces them. */
#include <string.h>

#include "proto/base.h"
#include "proto/jobs/function_policy.h"
#include "server/aws/lambda/lambda_impl.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

static void format_policy_revision(const struct lambda_target *t, char out[LAMBDA_ID_SIZE])
{
    const Sluice__FunctionAlias *alias = release_find_alias(t->job, t->qualifier);
    if (alias != NULL) {
        lambda_revision_format(t->job, 0, alias->revision, out);
    } else if (t->number != 0) {
        lambda_version_revision(t->job, t->number, out);
    } else {
        lambda_revision_format(t->job, 0, releases_get(t->job)->policy_revision, out);
    }
}

/* Accepts the RevisionId of the policy, or that of the unqualified function. */
static bool check_policy_revision(struct call *c, const struct lambda_target *t)
{
    char of_policy[LAMBDA_ID_SIZE], of_function[LAMBDA_ID_SIZE];
    format_policy_revision(t, of_policy);
    lambda_version_revision(t->job, 0, of_function);
    if (lambda_revision_matches(c, of_policy) ||
        (t->qualifier[0] == '\0' && lambda_revision_matches(c, of_function))) {
        return true;
    }
    call_fail_text(c, AWS_E_PreconditionFailedException,
                   "The Revision Id provided does not match the latest Revision Id. Call the "
                   "GetPolicy API to retrieve the latest Revision Id");
    return false;
}

/* Prepares a change of the request's statement. Returns NULL if the call has failed or will be
 * rerun. */
static struct lambda_job_change *prepare_change(struct call *c, Sluice__JobChange__Change kind,
                                                struct lambda_target *t)
{
    if (call_refresh(c) || !lambda_target_find(c, t)) {
        return NULL;
    }
    if (t->settings == NULL) {
        const char *message = release_is_alias_name(t->shown)  ? "Cannot find alias arn"
                              : kind == CHANGE(ADD_PERMISSION) ? "Function not found"
                                                               : "No policy found for";
        lambda_fail_not_found(c, message, t->name, t->shown);
        return NULL;
    }
    struct lambda_job_change *x =
        check_policy_revision(c, t) ? lambda_change_new(c, t->job, kind) : NULL;
    if (x == NULL) {
        return NULL;
    }
    sluice__function_permission__init(&x->permission);
    x->m.permission = &x->permission;
    x->m.qualifier = (char *)(uintptr_t)t->qualifier;
    x->m.version = aws_member_text(c->input, AWS_M_RevisionId).n > 0 ? t->job->version : 0;
    return lambda_copy_member(c, AWS_M_StatementId, &x->permission.id) ? x : NULL;
}

static void on_permission_added(struct call *c, const struct sluice_result *r)
{
    const struct lambda_job_change *x = c->user;
    if (r->code != 0) {
        lambda_error(c, r);
        return;
    }
    char arn[LAMBDA_ARN_SIZE];
    struct strbuf statement = {0};
    lambda_qualified_arn(c, x->job.name, x->m.qualifier, arn);
    function_permission_write(&x->permission, arn, &statement);
    if (!function_permission_can_grant(&x->permission)) {
        call_header(c, LAMBDA_WARNING_HEADER,
                    "The statement grants nothing: no request comes from an AWS service.");
    }
    aws_member_write_text(call_writer(c), "Statement", statement.data);
    strbuf_free(&statement);
    call_reply(c);
}

static bool read_permission(struct call *c, Sluice__FunctionPermission *p)
{
    const struct aws_value *via_url = aws_member(c->input, AWS_M_InvokedViaFunctionUrl);
    if (via_url != NULL) {
        p->via_url = (char *)(uintptr_t)(via_url->boolean ? "true" : "false");
    }
    return lambda_copy_member(c, AWS_M_Action, &p->action) &&
           lambda_copy_member(c, AWS_M_Principal, &p->principal) &&
           lambda_copy_member(c, AWS_M_SourceArn, &p->source_arn) &&
           lambda_copy_member(c, AWS_M_SourceAccount, &p->source_account) &&
           lambda_copy_member(c, AWS_M_PrincipalOrgID, &p->organization) &&
           lambda_copy_member(c, AWS_M_EventSourceToken, &p->event_source_token) &&
           lambda_copy_member(c, AWS_M_FunctionUrlAuthType, &p->url_auth_type);
}

void lambda_AddPermission(struct call *c)
{
    struct lambda_target t;
    struct lambda_job_change *x = prepare_change(c, CHANGE(ADD_PERMISSION), &t);
    if (x != NULL && strcmp(t.shown, RELEASE_LATEST) == 0) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "We currently do not support adding policies for $LATEST.");
    } else if (x != NULL && read_permission(c, &x->permission)) {
        call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_permission_added);
    }
}

static void on_permission_removed(struct call *c, const struct sluice_result *r)
{
    if (r->code == SLUICE_E_NOT_FOUND) {
        call_fail_text(c, AWS_E_ResourceNotFoundException, r->message);
    } else {
        lambda_reply_deleted(c, r);
    }
}

static bool has_policy(const struct lambda_target *t)
{
    return t->settings != NULL && release_find_permission(t->job, t->qualifier, NULL) != NULL;
}

void lambda_RemovePermission(struct call *c)
{
    struct lambda_target t;
    struct lambda_job_change *x = prepare_change(c, CHANGE(REMOVE_PERMISSION), &t);
    if (x != NULL && !has_policy(&t)) {
        call_fail_text(c, AWS_E_ResourceNotFoundException,
                       "No policy is associated with the given resource.");
    } else if (x != NULL) {
        call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_permission_removed);
    }
}

void lambda_GetPolicy(struct call *c)
{
    struct lambda_target t;
    if (!lambda_target_find(c, &t)) {
        return;
    }
    if (!has_policy(&t)) {
        lambda_fail_no_resource(c);
        return;
    }
    char arn[LAMBDA_ARN_SIZE], revision[LAMBDA_ID_SIZE];
    const struct function_policy_target target = {.qualifier = t.qualifier, .arn = arn};
    struct strbuf policy = {0};
    lambda_qualified_arn(c, t.name, t.qualifier, arn);
    function_policy_write(t.job, &target, &policy);
    format_policy_revision(&t, revision);
    struct aws_writer *w = call_writer(c);
    aws_member_write_text(w, "Policy", policy.data);
    aws_member_write_text(w, "RevisionId", revision);
    strbuf_free(&policy);
    call_reply(c);
}
