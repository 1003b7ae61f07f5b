/* lambda_changes.c: builds the JobChange requests for functions and layers, and handles replies. */
#include "server/aws/lambda/lambda_impl.h"

struct lambda_job_change *lambda_change_new(struct call *c, const Sluice__JobInfo *job,
                                            Sluice__JobChange__Change kind)
{
    struct lambda_job_change *x = job != NULL ? call_room(c, sizeof *x) : NULL;
    if (x != NULL) {
        x->m = call_job_change(c, kind, &x->job, job->kind, job->name);
        x->m.require_runtime = true;
        x->m.force = true; /* as in AWS, the mappings of what is deleted remain, and get stuck */
        c->user = x;
    }
    return x;
}

const Sluice__JobInfo *lambda_changed_job(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        lambda_error(c, r);
        return NULL;
    }
    const Sluice__JobInfo *changed = ((const Sluice__JobReply *)r->reply)->job;
    const Sluice__JobInfo *job = lambda_job(c, changed->kind, changed->name);
    if (job == NULL || job->version < changed->version) {
        lambda_fail_unreadable_result(c);
        return NULL;
    }
    return job;
}

void lambda_fail_unreadable_result(struct call *c)
{
    call_fail_text(c, AWS_E_ServiceException,
                   "The change was applied, but its result was deleted meanwhile or has not "
                   "reached this node yet.");
}

void lambda_reply_deleted(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0 && r->code != SLUICE_E_NOT_FOUND) {
        lambda_error(c, r);
        return;
    }
    c->status = 204;
    call_reply_empty(c);
}

bool lambda_copy_member(struct call *c, enum aws_member_id id, char **out)
{
    struct aws_text text = aws_member_text(c->input, id);
    *out = text.p != NULL ? call_text(c, text) : *out;
    return *out != NULL;
}
