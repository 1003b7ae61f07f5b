/* lambda_tags.c: tag operations on functions and mappings, which are identified by ARN. */
#include <string.h>

#include "proto/base.h"
#include "server/aws/kinesis/kinesis_text.h"
#include "server/aws/lambda/lambda_impl.h"

void lambda_write_tags(struct aws_writer *w, const Sluice__JobInfo *job)
{
    aws_member_write_object(w, "Tags");
    for (size_t i = 0; i < job->n_tags; i++) {
        aws_member_write_text(w, job->tags[i]->key, job->tags[i]->value);
    }
    aws_write_object_end(w);
}

/* Returns the function or mapping that the request's Resource names, or NULL if the call has been
 * failed or will be rerun. */
static const Sluice__JobInfo *resolve_resource(struct call *c)
{
    static const char mapping[] = "event-source-mapping:";
    struct aws_text arn = aws_member_text(c->input, AWS_M_Resource);
    const char *at = memmem(arn.p, arn.n, mapping, strlen(mapping));
    struct aws_function f;
    const Sluice__JobInfo *job = NULL;
    if (at != NULL) {
        at += strlen(mapping);
        job = lambda_mapping_by_id(c, (struct aws_text){at, (size_t)(arn.p + arn.n - at)});
    } else if (!aws_function_parse(arn, &f)) {
        call_fail_text(
            c, AWS_E_InvalidParameterValueException,
            "Only functions and event source mappings can be tagged: specify the ARN of one.");
        return NULL;
    } else if (f.qualifier.n > 0) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "Tags on function aliases and versions are not supported. Please specify a "
                       "function ARN.");
        return NULL;
    } else if (aws_text_is(f.account, c->account)) {
        c->arena.limit = max_u64(c->arena.limit, LAMBDA_MEMORY);
        job = call_job(c, SLUICE__JOB_KIND__FUNCTION, f.name);
    }
    if (job != NULL && !job->deleting) {
        return lambda_resolved_allowed(c, job) ? job : NULL;
    }
    if (!call_refresh(c)) {
        call_fail(c, AWS_E_ResourceNotFoundException, "%s not found: %.*s",
                  at != NULL ? "Event source mapping" : "Function", (int)arn.n, arn.p);
    }
    return NULL;
}

static void on_tagged(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        lambda_error(c, r);
    } else {
        call_reply_empty(c);
    }
}

void lambda_TagResource(struct call *c)
{
    struct job_tag_change t = {0};
    if (call_tags(c, &t.add, &t.n_add)) {
        call_job_change_tags(c, resolve_resource(c), &t, on_tagged);
    }
}

void lambda_UntagResource(struct call *c)
{
    struct job_tag_change t = {0};
    if (call_tag_keys(c, &t.remove, &t.n_remove)) {
        call_job_change_tags(c, resolve_resource(c), &t, on_tagged);
    }
}

void lambda_ListTags(struct call *c)
{
    const Sluice__JobInfo *job = resolve_resource(c);
    if (job != NULL) {
        lambda_write_tags(call_writer(c), job);
        call_reply(c);
    }
}
