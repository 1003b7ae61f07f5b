/* refusal.c: refuses the services and operations that Sluice does not serve.
 *
 * The signature's scope names the service, and the form of the request shows its protocol. The
 * status is always 400, with a code that neither means "not found" nor is retried, so Terraform
 * stops at once and keeps its state. A refusal reveals nothing, and needs no authentication. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/util/strbuf.h"
#include "server/aws/aws_signature.h"
#include "server/aws/query/query_error.h"
#include "server/aws/query/query_response.h"
#include "server/aws/services/services.h"

enum { SHOWN_SIZE = 100, REFUSAL_STATUS = 400 };

/* Copies untrusted input for a message, in printable ASCII. */
static void copy_printable(struct aws_text text, char out[SHOWN_SIZE])
{
    size_t n = min_u64(text.n, SHOWN_SIZE - 1);
    for (size_t i = 0; i < n; i++) {
        out[i] = (char)(text.p[i] >= ' ' && text.p[i] <= '~' ? text.p[i] : '?');
    }
    out[n] = '\0';
}

/* Writes the service in the signature's scope, or "" if there is none. */
static void signed_service(const struct aws_request *head, char out[SHOWN_SIZE])
{
    struct arena arena;
    struct aws_signature s;
    const char *message;
    arena_init(&arena, AWS_SIGNATURE_MEMORY);
    bool scoped = aws_signature_parse(head, &arena, &s, &message) == AWS_E_NONE && s.scoped;
    copy_printable(scoped ? s.service : (struct aws_text){NULL, 0}, out);
    arena_deinit(&arena);
}

/* ---- error protocols ---- */

static void send_xml_error(struct call *c, const char *before, const char *message,
                           const char *after)
{
    char escaped[2 * ERR_MAX];
    struct strbuf body = {0};
    query_escape(escaped, sizeof escaped, message);
    strbuf_printf(&body, "%s<Message>%s</Message>%s\n", before, escaped, after);
    call_reply_text(c, REFUSAL_STATUS, "text/xml", strbuf_detach(&body));
}

static void fail_ec2(struct call *c, enum aws_error e, const char *message)
{
    (void)e;
    send_xml_error(c, "<Response><Errors><Error><Code>InvalidAction</Code>", message,
                   "</Error></Errors></Response>");
}

static void fail_s3(struct call *c, enum aws_error e, const char *message)
{
    (void)e;
    send_xml_error(c, "<Error><Code>InvalidAction</Code>", message, "</Error>");
}

static void select_rest_protocol(struct call *c, const struct aws_request *head,
                                 const char *service)
{
    bool s3_control = aws_request_header(head, "x-amz-account-id").p != NULL;
    if (s3_control || strcmp(service, "route53") == 0 || strcmp(service, "cloudfront") == 0) {
        c->fail = query_fail_xml;
    } else if (strcmp(service, "s3") == 0 || strcmp(service, "s3express") == 0) {
        c->fail = fail_s3;
    } else {
        c->rest = true;
        call_header(c, "x-amzn-ErrorType", aws_error_name(AWS_E_UnknownOperationException));
    }
}

/* ---- refusals ---- */

void service_refuse(struct call *c, const struct aws_request *head, struct aws_text operation)
{
    char service[SHOWN_SIZE], name[SHOWN_SIZE], reason[ERR_MAX];
    signed_service(head, service);
    copy_printable(operation, name);
    const char *title = service_title(service);
    if (title != NULL || service[0] == '\0') {
        err_set(reason, "does not serve this %s operation", title != NULL ? title : "AWS");
    } else {
        err_set(reason, "does not provide the service '%s'", service);
    }
    if (c->xml && (strcmp(service, "ec2") == 0 || strcmp(service, "sdb") == 0)) {
        c->fail = fail_ec2;
    }
    c->k->metrics.unsupported_calls_total++;
    call_fail(c, AWS_E_UnknownOperationException,
              "%s is not supported: Sluice %s. Remove the resource or use another endpoint for "
              "it. See 'AWS operations' in the manual.",
              name, reason);
}

bool service_refuse_unmatched(struct call *c, const struct aws_request *head)
{
    char service[SHOWN_SIZE], path[SHOWN_SIZE], route[2 * SHOWN_SIZE];
    signed_service(head, service);
    if (service[0] == '\0' || strcmp(service, aws_kinesis.name) == 0) {
        return false;
    }
    struct aws_text operation = aws_request_header(head, "x-amz-target");
    c->rpc = aws_text_is(aws_request_header(head, "smithy-protocol"), "rpc-v2-cbor");
    bool cbor = aws_text_is(aws_request_header(head, "content-type"), aws_content_type(AWS_CBOR));
    c->format = c->rpc || cbor ? AWS_CBOR : AWS_JSON;
    if (aws_request_header(head, "x-amzn-query-mode").p != NULL) {
        c->fail = query_fail_compatible;
    } else if (operation.p == NULL && !c->rpc) {
        select_rest_protocol(c, head, service);
    }
    if (operation.p == NULL) {
        copy_printable(head->target, path);
        snprintf(route, sizeof route, "%.*s %.*s", (int)head->method.n, head->method.p,
                 (int)strcspn(path, "?"), path);
        operation = (struct aws_text){route, strlen(route)};
    }
    service_refuse(c, head, operation);
    return true;
}
