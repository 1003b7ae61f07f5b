/* analytics_lookup.c: finds applications in the lane's cluster map, and maps native errors to AWS
 * exceptions. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/analytics/analytics_impl.h"
#include "proto/aws_partition.h"
#include "server/aws/kinesis/kinesis_impl.h"

/* ---- names ---- */

/* Returns the application name of the request. An ARN has already been validated against its
 * pattern, so the name follows the last slash. */
static struct aws_text name_of(const struct call *c)
{
    struct aws_text arn = aws_member_text(c->input, AWS_M_ResourceARN);
    const char *slash = arn.n > 0 ? memrchr(arn.p, '/', arn.n) : NULL;
    return slash != NULL ? (struct aws_text){slash + 1, arn.n - (size_t)(slash + 1 - arn.p)}
                         : aws_member_text(c->input, AWS_M_ApplicationName);
}

void analytics_arn(const struct call *c, const char *name, char out[ANALYTICS_ARN_SIZE])
{
    const char *region = call_region(c);
    snprintf(out, ANALYTICS_ARN_SIZE, "arn:%s:kinesisanalytics:%.64s:%s:application/%s",
             aws_partition(region), region, c->account, name);
}

const Sluice__JobInfo *analytics_job(struct call *c)
{
    struct aws_text name = name_of(c);
    struct aws_text arn = aws_member_text(c->input, AWS_M_ResourceARN);
    const Sluice__JobInfo *job = call_job(c, SLUICE__JOB_KIND__QUERY, name);
    if (job != NULL && arn.n > 0) {
        /* an ARN of another region or account names a different application */
        char own[ANALYTICS_ARN_SIZE];
        analytics_arn(c, job->name, own);
        job = aws_text_is(arn, own) ? job : NULL;
    }
    if ((job == NULL || job->query == NULL) && !call_refresh(c)) {
        call_fail(c, AWS_E_ResourceNotFoundException,
                  "Application not found: %.*s under account %s", (int)name.n, name.p, c->account);
    }
    return job != NULL && job->query != NULL ? job : NULL;
}

/* ---- errors ---- */

static enum aws_error error_of(int code)
{
    switch (code) {
    case SLUICE_E_REFUSED: /* the job's version changed in the meantime */
        return AWS_E_ConcurrentModificationException;
    case SLUICE_E_NOT_SUPPORTED:
        return AWS_E_UnsupportedOperationException;
    /* the application exists, so a stream or connection that it names is missing */
    case SLUICE_E_NOT_FOUND:
        return AWS_E_InvalidArgumentException;
    default:
        return call_job_error(code);
    }
}

bool analytics_refuse(struct call *c, const char *format, ...)
{
    char message[1024];
    va_list args;
    va_start(args, format);
    vsnprintf(message, sizeof message, format, args);
    va_end(args);
    call_fail_text(c, AWS_E_InvalidArgumentException, message);
    return false;
}

void analytics_error(struct call *c, const struct sluice_result *r)
{
    bool has_message = r->message != NULL && r->message[0] != '\0';
    call_fail_text(c, error_of(r->code), has_message ? r->message : sluice_error_text(r->code));
}

void analytics_on_changed(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        analytics_error(c, r);
    } else {
        call_writer(c);
        call_reply(c);
    }
}
