/* lambda_invoke.c: Invoke, which runs a function once on one of the workers (server/work). */
#include <string.h>

#include "proto/base.h"
#include "proto/base64.h"
#include "proto/util/json_scan.h"
#include "server/aws/lambda/lambda_impl.h"
#include "server/work/work.h"

/* An invocation in flight. Lives in the call's arena. */
struct lambda_invocation {
    struct call *call;
    struct work_call *work;
    char version[RELEASE_NUMBER_SIZE];
};

static void on_call_abandoned(struct call *c)
{
    const struct lambda_invocation *i = c->user;
    work_cancel(i->work); /* a function that has already started keeps running */
}

/* Adds the end of the function's log output as the header X-Amz-Log-Result. */
static void add_log_tail_header(struct call *c, ProtobufCBinaryData tail)
{
    char *text = call_room(c, base64_encoded_size(tail.len) + 1);
    if (text != NULL) {
        base64_encode(text, tail.data, tail.len);
        call_header(c, "X-Amz-Log-Result", text);
    }
}

static void on_invoke_result(void *arg, struct work_result *r)
{
    struct lambda_invocation *i = arg;
    struct call *c = i->call;
    c->abandoned = NULL;
    c->user = NULL;
    if (r->code != 0) {
        lambda_error(c, &(struct sluice_result){.code = r->code, .message = r->err});
        return;
    }
    call_header(c, "X-Amz-Executed-Version",
                release_format_number(r->invoke->published, i->version));
    if (r->invoke->error[0] != '\0') {
        /* AWS also reports raised errors as Unhandled */
        call_header(c, "X-Amz-Function-Error", "Unhandled");
    }
    if (aws_text_is(aws_member_text(c->input, AWS_M_LogType), "Tail")) {
        add_log_tail_header(c, r->invoke->tail);
    }
    void *payload = r->payload;
    r->payload = NULL;
    call_reply_bytes(c, 200, "application/json", payload, r->len);
}

/* Fails the call and returns false if the event is not well-formed JSON. An event with 1,000 or
 * more levels of nesting is accepted and left to the function. */
static bool event_ok(struct call *c, struct aws_text event)
{
    struct json_check check = {.depth_max = 999};
    const char *end = event.p + event.n;
    const char *after = json_check_value(&check, json_skip_space(event.p, end), end);
    bool ok = check.too_deep || (after != NULL && json_skip_space(after, end) == end);
    if (!ok) {
        call_fail_text(c, AWS_E_InvalidRequestContentException,
                       "Could not parse request body into json: the payload is not well-formed.");
    }
    return ok;
}

/* Fails the call and returns false if it uses an unsupported feature or its payload is too
 * large. */
static bool check_supported(struct call *c, struct aws_text type)
{
    if (aws_text_is(type, "Event")) {
        call_fail_text(
            c, AWS_E_InvalidParameterValueException,
            "InvocationType Event is not supported, because there is no queue for asynchronous "
            "events. Put the event into a stream that an event source mapping reads.");
    } else if (aws_member(c->input, AWS_M_DurableExecutionName) != NULL ||
               aws_member(c->input, AWS_M_TenantId) != NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "Durable executions and tenants are not supported.");
    } else if (aws_member_text(c->input, AWS_M_Payload).n > WORK_PAYLOAD_MAX) {
        call_fail(c, AWS_E_RequestTooLargeException,
                  "Request must be smaller than %d bytes for the InvokeFunction operation",
                  WORK_PAYLOAD_MAX);
    } else {
        return true;
    }
    return false;
}

void lambda_Invoke(struct call *c)
{
    struct aws_text type = aws_member_text(c->input, AWS_M_InvocationType);
    struct lambda_target t;
    char *function = lambda_target(c, &t) ? lambda_target_name(c, &t) : NULL;
    struct lambda_invocation *i =
        function != NULL && check_supported(c, type) ? call_room(c, sizeof *i) : NULL;
    char *context = i != NULL ? call_text(c, aws_member_text(c->input, AWS_M_ClientContext)) : NULL;
    if (context == NULL) {
        return;
    }
    if (aws_text_is(type, "DryRun")) { /* the function exists and the caller is authorized */
        c->status = 204;
        call_reply_empty(c);
        return;
    }
    struct aws_text event = aws_member_text(c->input, AWS_M_Payload);
    event = event.n > 0 ? event : (struct aws_text){"{}", 2};
    if (!event_ok(c, event)) {
        return;
    }
    Sluice__Invoke m = SLUICE__INVOKE__INIT;
    m.account = c->account;
    m.function = function;
    m.tail = aws_text_is(aws_member_text(c->input, AWS_M_LogType), "Tail");
    m.client_context = context;
    void *payload = xmalloc(event.n);
    memcpy(payload, event.p, event.n);
    i->call = c;
    c->user = i;
    c->abandoned = on_call_abandoned;
    const struct work_request wanted = {
        .invoke = &m, .caller = &c->caller, .payload = payload, .len = event.n};
    i->work = work_submit(c->k->lane, &wanted, on_invoke_result, i);
}
