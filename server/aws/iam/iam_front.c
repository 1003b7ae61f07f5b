/* See iam_front.h. */
#include "server/aws/iam/iam_front.h"

#include "proto/aws_partition.h"
#include "server/access/iam_rights.h"
#include "server/aws/query/query_error.h"

static void fail_with_result(struct call *c, const struct sluice_result *r)
{
    static const struct {
        int code;
        unsigned status;
        const char *name;
    } errors[] = {
        {SLUICE_E_DENIED, 403, "AccessDenied"},         {SLUICE_E_NOT_FOUND, 404, "NoSuchEntity"},
        {SLUICE_E_EXISTS, 409, "EntityAlreadyExists"},  {SLUICE_E_IN_USE, 409, "DeleteConflict"},
        {SLUICE_E_LIMIT, 409, "LimitExceeded"},         {SLUICE_E_INVALID, 400, "ValidationError"},
        {SLUICE_E_NOT_SUPPORTED, 400, "InvalidAction"},
    };
    const char *message = r->message[0] != '\0' ? r->message : sluice_error_text(r->code);
    c->k->metrics.denied_total += r->code == SLUICE_E_DENIED;
    for (size_t i = 0; i < ARRAY_LEN(errors); i++) {
        if (errors[i].code == r->code) {
            query_fail_code(c, errors[i].status, errors[i].name, message);
            return;
        }
    }
    if (r->outcome == SLUICE_UNKNOWN) {
        call_fail(c, AWS_E_InternalFailure, "The outcome of the request is unknown: %s", message);
    } else {
        call_fail_text(c, AWS_E_ServiceUnavailable, message);
    }
}

static void on_iam_reply(struct call *c, const struct sluice_result *r)
{
    if (r->code != SLUICE_E_OK) {
        fail_with_result(c, r);
        return;
    }
    const struct iam_translation *t = call_service_operation(c)->data;
    struct query_response out;
    query_response_begin(&out, c);
    if (t->write != NULL) {
        t->write(&out, (const Sluice__IamReply *)r->reply);
    }
    query_response_send(&out);
}

void iam_front_call(struct call *c, char *body, size_t n)
{
    const struct iam_translation *t = call_service_operation(c)->data;
    const struct iam_operation *op = iam_operation_find(c->op->name);
    Sluice__IamRequest m;
    char err[ERR_MAX];
    c->k->metrics.iam_calls_total++;
    if (!iam_form_parse(body, n, t->parameters, &c->arena, &m, err)) {
        query_fail_code(c, 400, "ValidationError", err);
    } else if (!iam_request_check_document(&m, op, aws_partition(call_region(c)),
                                           settings_auth(&c->k->lane->node->settings), err)) {
        query_fail_code(c, 400, "MalformedPolicyDocument", err);
    } else {
        m.operation = (char *)(uintptr_t)op->name;
        call_native(c, op->changes ? FRAME_IAM_CHANGE : FRAME_IAM_READ, &m.base, on_iam_reply);
    }
}
