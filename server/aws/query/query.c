/* query.c: dispatches STS and CloudWatch requests. AWS's query protocol uses forms and XML; newer
 * SDKs call CloudWatch with JSON, or with Smithy's RPC protocol and CBOR. */
#include "server/aws/query/query.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/aws_gunzip.h"
#include "proto/aws_partition.h"
#include "server/aws/aws_signature.h"
#include "server/aws/endpoint/call.h"
#include "server/aws/query/cloudwatch.h"
#include "server/aws/query/query_response.h"

enum { BODY_MAX = 1 << 20 /* applies before and after decompression, as in AWS */, XML_MAX = 8192 };

#define RPC_PATH "/service/GraniteServiceVersion20100801/operation/"
#define TARGET "GraniteServiceVersion20100801."

/* ---- error responses ---- */

/* Errors whose code or status in the query protocol differs from that in the JSON protocols. */
static const struct {
    enum aws_error e;
    const char *code;
    unsigned status;
} legacy_errors[] = {
    {AWS_E_AccessDeniedException, "AccessDenied", 403},
    {AWS_E_UnrecognizedClientException, "InvalidClientTokenId", 403},
    {AWS_E_InvalidSignatureException, "SignatureDoesNotMatch", 403},
    {AWS_E_IncompleteSignatureException, "IncompleteSignature", 400},
    {AWS_E_MissingAuthenticationTokenException, "MissingAuthenticationToken", 403},
    {AWS_E_UnknownOperationException, "InvalidAction", 400},
    {AWS_E_ValidationException, "InvalidParameterValue", 400},
    {AWS_E_InvalidParameterValueException, "InvalidParameterValue", 400},
    {AWS_E_ThrottlingException, "Throttling", 400},
};

static const char *legacy_error_code(enum aws_error e, unsigned *status)
{
    for (size_t i = 0; i < ARRAY_LEN(legacy_errors); i++) {
        if (legacy_errors[i].e == e) {
            *status = legacy_errors[i].status;
            return legacy_errors[i].code;
        }
    }
    *status = aws_error_status(e);
    return aws_error_name(e);
}

/* Fails a JSON or CBOR call, adding the query protocol's error code, which SDKs use in their
 * exceptions. */
static void fail_with_query_error(struct call *c, enum aws_error e, const char *message)
{
    unsigned status;
    const char *code = legacy_error_code(e, &status);
    size_t size = strlen(code) + sizeof ";Receiver";
    char *name = arena_alloc(&c->arena, size);
    if (name != NULL) {
        snprintf(name, size, "%s;%s", code, status < 500 ? "Sender" : "Receiver");
        c->query_error = name;
    }
    call_fail_plain(c, e, message);
}

static void fail_xml(struct call *c, enum aws_error e, const char *message)
{
    unsigned status;
    const char *code = legacy_error_code(e, &status);
    char err[XML_MAX / 2], *text = xmalloc(XML_MAX);
    query_escape(err, sizeof err, message != NULL ? message : code);
    snprintf(text, XML_MAX,
             "<ErrorResponse><Error><Type>%s</Type><Code>%s</Code><Message>%s</Message></"
             "Error><RequestId>%s</RequestId></ErrorResponse>\n",
             status < 500 ? "Sender" : "Receiver", code, err, c->request_id);
    call_reply_text(c, status, "text/xml", text);
}

/* ---- STS ---- */

static void get_caller_identity(struct call *c, char *body, size_t n)
{
    (void)body;
    (void)n;
    /* with authentication off, report the account's root user */
    bool anyone = c->caller.kind == CALLER_ANYONE;
    char user[6 * CALLER_USER_MAX + 8], *text = xmalloc(XML_MAX);
    query_escape(user, sizeof user, anyone ? c->account : c->caller.user);
    snprintf(text, XML_MAX,
             "<GetCallerIdentityResponse "
             "xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/"
             "\"><GetCallerIdentityResult><Arn>arn:%s:iam::%s:%s%s</Arn><UserId>%s</UserId>"
             "<Account>%s</Account></GetCallerIdentityResult><ResponseMetadata><RequestId>%s</"
             "RequestId></ResponseMetadata></GetCallerIdentityResponse>\n",
             aws_partition(call_region(c)), c->account, anyone ? "root" : "user/",
             anyone ? "" : user, user, c->account, c->request_id);
    call_reply_text(c, 200, "text/xml", text);
}

void query_metric_sums(const struct kinesis *k, struct metric_sum **to, size_t *n)
{
    metric_sums_copy(k->series, to, n);
}

void query_close(struct kinesis *k)
{
    metric_series_free(k->series);
}

/* ---- dispatch ---- */

static const struct aws_service sts = {.name = "sts"}, cloudwatch = {.name = "monitoring"};

static const struct query_operation {
    struct aws_operation op;
    void (*run)(struct call *c, char *body, size_t n);
} operations[] = {
    {{.name = "GetCallerIdentity", .service = &sts}, get_caller_identity},
    {{.name = "PutMetricData", .service = &cloudwatch}, cloudwatch_put},
    {{.name = "GetMetricData", .service = &cloudwatch}, cloudwatch_get},
    {{.name = "GetMetricStatistics", .service = &cloudwatch}, cloudwatch_get},
    {{.name = "ListMetrics", .service = &cloudwatch}, cloudwatch_get},
};

/* Returns the characters from p up to the first `stop`, or up to `end`. */
static struct aws_text span_until(const char *p, const char *end, char stop)
{
    const char *found = memchr(p, stop, (size_t)(end - p));
    return (struct aws_text){p, (size_t)((found != NULL ? found : end) - p)};
}

/* Returns the value of the form field Action, or {NULL, 0} if there is none. */
static struct aws_text form_action(const char *body, size_t n)
{
    static const char name[] = "Action=";
    const char *end = body + n;
    for (const char *at = body; at != NULL && (size_t)(end - at) >= strlen(name);) {
        if (memcmp(at, name, strlen(name)) == 0) {
            return span_until(at + strlen(name), end, '&');
        }
        at = memchr(at, '&', (size_t)(end - at));
        at += at != NULL;
    }
    return (struct aws_text){NULL, 0};
}

/* Returns the CloudWatch operation named in the request's headers or path, and sets the body's
 * format. Returns {NULL, 0} if there is none. */
static struct aws_text header_action(const struct aws_request *head, enum aws_format *format)
{
    struct aws_text name = aws_request_header(head, "x-amz-target"), target = head->target;
    bool json = name.n > strlen(TARGET) && memcmp(name.p, TARGET, strlen(TARGET)) == 0;
    *format = json ? AWS_JSON : AWS_CBOR;
    if (json) {
        return (struct aws_text){name.p + strlen(TARGET), name.n - strlen(TARGET)};
    }
    if (!aws_text_is(aws_request_header(head, "smithy-protocol"), "rpc-v2-cbor")) {
        return (struct aws_text){NULL, 0};
    }
    const char *at = target.n > 0 ? memmem(target.p, target.n, RPC_PATH, strlen(RPC_PATH)) : NULL;
    return at != NULL ? span_until(at + strlen(RPC_PATH), target.p + target.n, '?')
                      : (struct aws_text){NULL, 0};
}

static void run_operation(struct call *c, const struct aws_request *head, struct aws_text action,
                          char *body, size_t n, const uint8_t sha256[AWS_SHA256])
{
    const struct query_operation *o = NULL;
    for (size_t i = 0; i < ARRAY_LEN(operations); i++) {
        if (aws_text_is(action, operations[i].op.name) &&
            (c->xml || operations[i].op.service == &cloudwatch)) {
            o = &operations[i];
        }
    }
    if (o == NULL) {
        call_fail(c, AWS_E_UnknownOperationException,
                  "%.*s is not supported. STS supports GetCallerIdentity; CloudWatch supports "
                  "PutMetricData, GetMetricData, GetMetricStatistics and ListMetrics.",
                  (int)min_u64(action.n, 64), action.p);
        return;
    }
    c->op = &o->op;
    if (call_authenticate(c, head, sha256)) {
        o->run(c, body, n);
    }
}

static bool is_form(const struct aws_request *head)
{
    static const char form[] = "application/x-www-form-urlencoded";
    struct aws_text type = aws_request_header(head, "content-type");
    return aws_text_is(head->method, "POST") &&
           aws_request_header(head, "x-amz-target").p == NULL && type.n >= strlen(form) &&
           memcmp(type.p, form, strlen(form)) == 0;
}

bool query_front(struct call *c, const struct aws_request *head)
{
    enum aws_format format;
    struct aws_text action = header_action(head, &format);
    bool form = action.p == NULL,
         packed = aws_text_is(aws_request_header(head, "content-encoding"), "gzip");
    if (form && !is_form(head)) {
        return false;
    }
    char *body = (void *)(uintptr_t)c->http->body, *unpacked = NULL;
    size_t n = c->http->body_len;
    if (form && !packed && form_action(body, n).p == NULL) {
        return false;
    }
    c->rpc = !form && format == AWS_CBOR;
    c->format = format;
    c->xml = form;
    c->fail = form ? fail_xml : fail_with_query_error;
    if (n > BODY_MAX) {
        call_reply_fixed(c, 413, NULL, NULL);
        return true;
    }
    uint8_t sha256[AWS_SHA256];
    aws_sha256(sha256, body, n); /* hash first, because parsing overwrites the body */
    if (packed) {
        body = unpacked = aws_gunzip(body, n, BODY_MAX, &n);
    }
    if (packed && unpacked == NULL) {
        call_fail_text(c, AWS_E_ValidationException,
                       "The body is not valid gzip, or is larger than 1 MiB.");
    } else {
        run_operation(c, head, form ? form_action(body, n) : action, body, n, sha256);
    }
    free(unpacked);
    return true;
}
