/* query.c: from a request to its operation and back. AWS's query protocol has forms and XML.
 * Newer SDKs call CloudWatch in JSON, or in Smithy's RPC protocol with CBOR. */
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
#include "server/aws/query/query_answer.h"

enum { BODY_MAX = 1 << 20 /* packed and unpacked, as at AWS */, XML_MAX = 8192 };

#define RPC_PATH "/service/GraniteServiceVersion20100801/operation/"
#define TARGET "GraniteServiceVersion20100801."

/* ---- answers ------------------------------------------------------------------------------------------------------------------------ */

/* These protocols have other words for some errors than the newer ones. */
static const struct {
    enum aws_error e;
    const char *code;
    unsigned status;
} words[] = {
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

static const char *word_of(enum aws_error e, unsigned *status)
{
    for (size_t i = 0; i < ARRAY_LEN(words); i++) {
        if (words[i].e == e) {
            *status = words[i].status;
            return words[i].code;
        }
    }
    *status = aws_error_status(e);
    return aws_error_name(e);
}

/* SDKs of the newer protocols have the older name in their exceptions. */
static void fail_named(struct call *c, enum aws_error e, const char *message)
{
    unsigned status;
    const char *code = word_of(e, &status);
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
    const char *code = word_of(e, &status);
    char why[XML_MAX / 2], *text = xmalloc(XML_MAX);
    query_escape(why, sizeof why, message != NULL ? message : code);
    snprintf(text, XML_MAX,
             "<ErrorResponse><Error><Type>%s</Type><Code>%s</Code><Message>%s</Message></"
             "Error><RequestId>%s</RequestId></ErrorResponse>\n",
             status < 500 ? "Sender" : "Receiver", code, why, c->request_id);
    call_reply_text(c, status, "text/xml", text);
}

/* ---- STS ---------------------------------------------------------------------------------------------------------------------------- */

static void get_caller_identity(struct call *c, char *body, size_t n)
{
    (void)body;
    (void)n;
    bool anyone = c->caller.kind == CALLER_ANYONE; /* auth = off: as the account's owner */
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

/* ---- from the request on --------------------------------------------------------------------------------------------------------------- */

static const struct aws_service sts = {.name = "sts"}, cloudwatch = {.name = "monitoring"};

static const struct operation {
    struct aws_operation op;
    void (*run)(struct call *c, char *body, size_t n);
} operations[] = {
    {{.name = "GetCallerIdentity", .service = &sts}, get_caller_identity},
    {{.name = "PutMetricData", .service = &cloudwatch}, cloudwatch_put},
    {{.name = "GetMetricData", .service = &cloudwatch}, cloudwatch_get},
    {{.name = "GetMetricStatistics", .service = &cloudwatch}, cloudwatch_get},
    {{.name = "ListMetrics", .service = &cloudwatch}, cloudwatch_get},
};

/* Up to one of the ends, which no operation's name has. */
static struct aws_text word(const char *p, const char *end, char stop)
{
    const char *stands = memchr(p, stop, (size_t)(end - p));
    return (struct aws_text){p, (size_t)((stands != NULL ? stands : end) - p)};
}

/* Of the form's member Action; {NULL, 0}: it has none. */
static struct aws_text action_in(const char *body, size_t n)
{
    static const char name[] = "Action=";
    const char *end = body + n;
    for (const char *at = body; at != NULL && (size_t)(end - at) >= strlen(name);) {
        if (memcmp(at, name, strlen(name)) == 0) {
            return word(at + strlen(name), end, '&');
        }
        at = memchr(at, '&', (size_t)(end - at));
        at += at != NULL;
    }
    return (struct aws_text){NULL, 0};
}

/* Of a request that names CloudWatch in its head, with the format of its body; {NULL, 0}: it does not. */
static struct aws_text action_of_head(const struct aws_request *head, enum aws_format *format)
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
    return at != NULL ? word(at + strlen(RPC_PATH), target.p + target.n, '?')
                      : (struct aws_text){NULL, 0};
}

static void run(struct call *c, const struct aws_request *head, struct aws_text action, char *body,
                size_t n, const uint8_t sha256[AWS_SHA256])
{
    const struct operation *o = NULL;
    for (size_t i = 0; i < ARRAY_LEN(operations); i++) {
        if (aws_text_is(action, operations[i].op.name) &&
            (c->xml || operations[i].op.service == &cloudwatch)) {
            o = &operations[i];
        }
    }
    if (o == NULL) {
        call_fail(c, AWS_E_UnknownOperationException,
                  "%.*s is not supported: of STS there is GetCallerIdentity, of CloudWatch "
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
    struct aws_text action = action_of_head(head, &format);
    bool form = action.p == NULL,
         packed = aws_text_is(aws_request_header(head, "content-encoding"), "gzip");
    if (form && !is_form(head)) {
        return false;
    }
    char *body = (void *)(uintptr_t)c->http->body, *unpacked = NULL;
    size_t n = c->http->body_len;
    if (form && !packed && action_in(body, n).p == NULL) {
        return false;
    }
    c->rpc = !form && format == AWS_CBOR;
    c->format = format;
    c->xml = form;
    c->fail = form ? fail_xml : fail_named;
    if (n > BODY_MAX) {
        call_reply_fixed(c, 413, NULL, NULL);
        return true;
    }
    uint8_t sha256[AWS_SHA256];
    aws_sha256(sha256, body, n); /* reading writes over the body */
    if (packed) {
        body = unpacked = aws_gunzip(body, n, BODY_MAX, &n);
    }
    if (packed && unpacked == NULL) {
        call_fail_text(c, AWS_E_ValidationException,
                       "The body is no gzip, or has more than 1 MiB.");
    } else {
        run(c, head, form ? action_in(body, n) : action, body, n, sha256);
    }
    free(unpacked);
    return true;
}
