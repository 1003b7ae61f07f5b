/* query_error.c: see query_error.h. */
#include "server/aws/query/query_error.h"

#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/query/query_response.h"

enum { XML_MAX = 8192 };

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
    {AWS_E_ExpiredTokenException, "ExpiredToken", 403},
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

void query_fail_compatible(struct call *c, enum aws_error e, const char *message)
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

void query_fail_xml(struct call *c, enum aws_error e, const char *message)
{
    unsigned status;
    const char *code = legacy_error_code(e, &status);
    query_fail_code(c, status, code, message);
}

void query_fail_code(struct call *c, unsigned status, const char *code, const char *message)
{
    char err[XML_MAX / 2], *text = xmalloc(XML_MAX);
    query_escape(err, sizeof err, message != NULL ? message : code);
    snprintf(text, XML_MAX,
             "<ErrorResponse><Error><Type>%s</Type><Code>%s</Code><Message>%s</Message></"
             "Error><RequestId>%s</RequestId></ErrorResponse>\n",
             status < 500 ? "Sender" : "Receiver", code, err, c->request_id);
    call_reply_text(c, status, "text/xml", text);
}
