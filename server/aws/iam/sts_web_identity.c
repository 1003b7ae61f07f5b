/* sts_web_identity.c: AssumeRoleWithWebIdentity, whose token replaces the signature. */
#include "proto/aws_partition.h"
#include "server/access/iam_rights.h"
#include "server/aws/iam/iam_front.h"
#include "server/aws/query/query_error.h"
#include "server/oidc/sign_on.h"

static void fail_with_result(struct call *c, const struct sign_on_result *r)
{
    if (r->code == SLUICE_E_DENIED) {
        c->k->metrics.denied_total++;
        query_fail_code(c, 403, "AccessDenied", r->message);
    } else if (r->code == SLUICE_E_NOT_READY && !r->unreachable) {
        call_fail_text(c, AWS_E_ServiceUnavailable, r->message);
    } else {
        const char *name = r->unreachable                ? "IDPCommunicationError"
                           : r->expired                  ? "ExpiredTokenException"
                           : r->code == SLUICE_E_BUSY    ? "Throttling"
                           : r->code == SLUICE_E_INVALID ? "ValidationError"
                                                         : "InvalidIdentityToken";
        query_fail_code(c, 400, name, r->message);
    }
}

static void on_result(void *arg, const struct sign_on_result *r)
{
    struct call *c = arg;
    c->abandoned = NULL;
    if (r->code != SLUICE_E_OK) {
        fail_with_result(c, r);
    } else {
        struct query_response out;
        query_response_begin(&out, c);
        sts_write_session(&out, &(Sluice__IamReply){.credentials = r->reply->credentials});
        query_put_text(&out, "SubjectFromWebIdentityToken", r->reply->subject);
        query_put_text(&out, "Provider", r->reply->issuer);
        query_put_text(&out, "Audience", r->reply->audience);
        query_response_send(&out);
    }
    call_release(c);
}

static void abandon_call(struct call *c)
{
    c->abandoned = NULL;
    sign_on_forget(c->user);
    call_release(c);
}

void sts_assume_role_with_web_identity(struct call *c, char *body, size_t n)
{
    static const char parameters[] =
        "RoleArn RoleSessionName WebIdentityToken DurationSeconds Policy PolicyArns";
    Sluice__IamRequest form;
    char err[ERR_MAX];
    c->k->metrics.iam_calls_total++;
    if (!iam_form_parse(body, n, parameters, &c->arena, &form, err)) {
        query_fail_code(c, 400, "ValidationError", err);
    } else if (form.role[0] == '\0' || form.session[0] == '\0' || form.external_id[0] == '\0') {
        query_fail_code(c, 400, "ValidationError",
                        "RoleArn, RoleSessionName and WebIdentityToken are required.");
    } else if (strlen(form.document) > IAM_SESSION_POLICY_MAX) { /* not parsed for just anyone */
        query_fail_code(c, 400, "PackedPolicyTooLarge", "The session policy is larger than 2 KiB.");
    } else if (!iam_request_check_document(&form, iam_operation_find("AssumeRole"),
                                           aws_partition(call_region(c)),
                                           settings_auth(&c->k->lane->node->settings), err)) {
        query_fail_code(c, 400, "MalformedPolicyDocument", err);
    } else {
        Sluice__SignOn m = SLUICE__SIGN_ON__INIT;
        m.kind = SLUICE__SIGN_ON__KIND__ASSUME;
        m.token = form.external_id;
        m.role = form.role;
        m.session = form.session;
        m.duration_s = form.duration_s != 0 ? form.duration_s : IAM_SESSION_DEFAULT_S;
        m.policy = form.document;
        m.policy_arns = form.policy_arns;
        m.n_policy_arns = form.n_policy_arns;
        const struct sign_on_options options = {
            .from = &c->caller, .front = "AssumeRoleWithWebIdentity", .done = on_result, .arg = c};
        call_hold(c);
        c->user = sign_on_start(c->k->lane, &m, &options);
        c->abandoned = abandon_call;
    }
}
