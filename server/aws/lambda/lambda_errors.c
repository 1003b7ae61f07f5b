/* lambda_errors.c: error responses in Lambda's format: an HTTP status, the header x-amzn-ErrorType,
 * and a body with Type and a message. */
#include "proto/base.h"
#include "server/aws/lambda/lambda_impl.h"

/* Returns the HTTP status of an error, which for some errors differs between Lambda and the
 * JSON-RPC services. */
static unsigned status_of(enum aws_error e)
{
    switch (e) {
    case AWS_E_AccessDeniedException:
    case AWS_E_MissingAuthenticationTokenException:
    case AWS_E_IncompleteSignatureException:
    case AWS_E_InvalidSignatureException:
    case AWS_E_UnrecognizedClientException:
        return 403;
    case AWS_E_ResourceNotFoundException:
        return 404;
    default:
        return aws_error_status(e);
    }
}

/* Returns true for the exceptions of Lambda's own model, whose body has a Type. Generic AWS errors
 * have only a message. */
static bool has_type(enum aws_error e)
{
    switch (e) {
    case AWS_E_ResourceNotFoundException:
    case AWS_E_ResourceConflictException:
    case AWS_E_ResourceInUseException:
    case AWS_E_InvalidParameterValueException:
    case AWS_E_InvalidRequestContentException:
    case AWS_E_PreconditionFailedException:
    case AWS_E_RequestTooLargeException:
    case AWS_E_ServiceException:
    case AWS_E_TooManyRequestsException:
        return true;
    default:
        return false;
    }
}

/* Returns the name of the message member. Lambda's model capitalizes it for some exceptions. */
static const char *message_name(enum aws_error e)
{
    bool big = e == AWS_E_ResourceNotFoundException || e == AWS_E_ResourceInUseException ||
               e == AWS_E_ServiceException || e == AWS_E_AccessDeniedException;
    return big ? "Message" : "message";
}

/* Maps an exception raised by code shared with other services to Lambda's equivalent. */
static enum aws_error lambda_exception_for(enum aws_error e)
{
    switch (e) {
    case AWS_E_LimitExceededException: /* raised by the rate limits */
        return AWS_E_TooManyRequestsException;
    case AWS_E_InvalidArgumentException:
    case AWS_E_ExpiredNextTokenException:
        return AWS_E_InvalidParameterValueException;
    default:
        return e;
    }
}

void lambda_fail(struct call *c, enum aws_error e, const char *message)
{
    e = lambda_exception_for(e);
    struct aws_writer *w = call_writer(c);
    c->status = status_of(e);
    if (has_type(e)) {
        aws_member_write_text(w, "Type", c->status < 500 ? "User" : "Service");
    }
    aws_member_write_text(w, message_name(e), message);
    call_header(c, "x-amzn-ErrorType", aws_error_name(e));
    call_reply(c);
}

static enum aws_error error_of(int code)
{
    switch (code) {
    case SLUICE_E_NOT_FOUND:
    case SLUICE_E_INVALID:
    case SLUICE_E_TOO_LARGE:
    case SLUICE_E_LIMIT:
        return AWS_E_InvalidParameterValueException;
    case SLUICE_E_CONFLICT:
    case SLUICE_E_EXISTS:
    case SLUICE_E_IN_USE:
    case SLUICE_E_NOT_ACTIVE:
        return AWS_E_ResourceConflictException;
    case SLUICE_E_DENIED:
        return AWS_E_AccessDeniedException;
    case SLUICE_E_THROTTLED:
        return AWS_E_TooManyRequestsException;
    default: /* SDKs retry both; ServiceException means that the change may have been applied */
        return sluice_error_outcome(code) == SLUICE_REJECTED ? AWS_E_ServiceUnavailable
                                                             : AWS_E_ServiceException;
    }
}

const char lambda_old_revision[] =
    "The Revision Id provided does not match the latest Revision Id. Call the GetFunction/GetAlias "
    "API to retrieve the latest Revision Id";

void lambda_error(struct call *c, const struct sluice_result *r)
{
    if (r->code == SLUICE_E_REFUSED && c->op_number != AWS_LAMBDA_Invoke) {
        /* The change required a version, and the job has a newer one that this node had not seen
         * yet. */
        call_fail_text(c, AWS_E_PreconditionFailedException, lambda_old_revision);
        return;
    }
    bool has_message = r->message != NULL && r->message[0] != '\0';
    call_fail_text(c, error_of(r->code), has_message ? r->message : sluice_error_text(r->code));
}

bool lambda_keep_warning(struct call *c, const struct sluice_result *r)
{
    const char *warning = r->code == 0 ? ((const Sluice__JobReply *)r->reply)->warning : "";
    if (warning[0] == '\0') {
        return true;
    }
    c->warning = call_text(c, (struct aws_text){warning, strlen(warning)});
    return c->warning != NULL;
}
