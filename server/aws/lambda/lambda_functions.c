/* lambda_functions.c: operations that update, delete and describe functions. lambda_code.c
 * creates them. */

#include "proto/base.h"
#include "proto/jobs/archives.h"
#include "server/aws/endpoint/call_roles.h"
#include "server/aws/lambda/lambda_impl.h"

/* ---- changes ---- */

static void on_configured(struct call *c, const struct sluice_result *r)
{
    if (!lambda_keep_warning(c, r)) {
        return;
    }
    /* the map now has the new version, with its environment encrypted */
    const Sluice__JobInfo *job = r->code == 0 ? lambda_function(c) : NULL;
    if (r->code != 0) {
        lambda_error(c, r);
    } else if (job != NULL) {
        lambda_write_function(c, call_writer(c), job, LAMBDA_UPDATED);
        call_reply(c);
    }
}

void lambda_UpdateFunctionConfiguration(struct call *c)
{
    const Sluice__JobInfo *job = lambda_function(c);
    struct lambda_job_change *x = lambda_change_new(c, job, SLUICE__JOB_CHANGE__CHANGE__UPDATE);
    if (x != NULL && lambda_revision(c, job, &x->m.version) &&
        call_name_function_role(c, &x->job) &&
        (x->job.function = lambda_settings(c, job)) != NULL) {
        call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_configured);
    }
}

void lambda_DeleteFunction(struct call *c)
{
    struct lambda_target t;
    if (!lambda_target_find(c, &t)) {
        return;
    }
    bool whole = t.qualifier[0] == '\0' && aws_member(c->input, AWS_M_Qualifier) == NULL;
    if (t.job == NULL) {
        lambda_fail_not_found(c, "Function not found", t.name, "");
        return;
    }
    if (!whole && release_parse_number(t.qualifier) == 0) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       t.qualifier[0] == '\0'
                           ? "$LATEST version cannot be deleted without deleting the function."
                           : "Deletion of aliases is not currently supported.");
        return;
    }
    struct lambda_job_change *x = lambda_change_new(
        c, t.job,
        whole ? SLUICE__JOB_CHANGE__CHANGE__DELETE : SLUICE__JOB_CHANGE__CHANGE__DELETE_VERSION);
    if (x != NULL) {
        x->m.qualifier = (char *)(uintptr_t)t.qualifier;
        call_native(c, FRAME_JOB_CHANGE, &x->m.base, lambda_reply_deleted);
    }
}

/* ---- concurrency: the number of processes per worker; 0 pauses the function ---- */

static void write_concurrency(struct aws_writer *w, const Sluice__JobInfo *job)
{
    if (job->paused || job->function->processes > 0) {
        aws_member_write_integer(w, "ReservedConcurrentExecutions",
                                 job->paused ? 0 : job->function->processes);
    }
}

static void on_concurrency_set(struct call *c, const struct sluice_result *r)
{
    struct lambda_job_change *x = c->user;
    if (r->code != 0) {
        lambda_error(c, r);
    } else if (c->op_number == AWS_LAMBDA_DeleteFunctionConcurrency) {
        call_reply_empty(c);
    } else {
        write_concurrency(call_writer(c), &x->job);
        call_reply(c);
    }
}

static void set_concurrency(struct call *c, int64_t processes, bool pause)
{
    struct lambda_job_change *x =
        lambda_change_new(c, lambda_function(c), SLUICE__JOB_CHANGE__CHANGE__CONCURRENCY);
    if (x == NULL) {
        return;
    }
    sluice__function__init(&x->function);
    x->function.processes = (uint32_t)min_u64((uint64_t)processes, UINT32_MAX);
    x->job.function = &x->function;
    x->job.paused = pause;
    call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_concurrency_set);
}

void lambda_PutFunctionConcurrency(struct call *c)
{
    int64_t n = aws_member_integer(c->input, AWS_M_ReservedConcurrentExecutions, 0);
    set_concurrency(c, n, n == 0);
}

void lambda_DeleteFunctionConcurrency(struct call *c)
{
    set_concurrency(c, 0, false);
}

void lambda_GetFunctionConcurrency(struct call *c)
{
    const Sluice__JobInfo *job = lambda_function(c);
    if (job != NULL) {
        write_concurrency(call_writer(c), job);
        call_reply(c);
    }
}

/* ---- describing ---- */

void lambda_GetFunctionConfiguration(struct call *c)
{
    struct lambda_target t;
    if (lambda_target(c, &t)) {
        lambda_write_target(c, call_writer(c), &t, LAMBDA_UNCHANGED);
        call_reply(c);
    }
}

void lambda_GetFunction(struct call *c)
{
    struct lambda_target t;
    if (!lambda_target(c, &t)) {
        return;
    }
    const Sluice__JobInfo *job = t.job;
    struct aws_writer *w = call_writer(c);
    aws_member_write_object(w, "Configuration");
    lambda_write_target(c, w, &t, LAMBDA_UNCHANGED);
    aws_write_object_end(w);
    aws_write_key(w, "Code"); /* no Location: archives are downloaded with `sluice function` */
    aws_write_object(w);
    aws_member_write_text(w, "RepositoryType", "S3");
    aws_write_object_end(w);
    if (job->n_tags > 0 && t.qualifier[0] == '\0') {
        lambda_write_tags(w, job);
    }
    if (job->paused || job->function->processes > 0) {
        aws_member_write_object(w, "Concurrency");
        write_concurrency(w, job);
        aws_write_object_end(w);
    }
    call_reply(c);
}

void lambda_GetFunctionCodeSigningConfig(struct call *c)
{
    const Sluice__JobInfo *job = lambda_function(c);
    if (job != NULL) {
        struct aws_writer *w = call_writer(c);
        aws_member_write_text(w, "CodeSigningConfigArn", "");
        aws_member_write_text(w, "FunctionName", job->name);
        call_reply(c);
    }
}

void lambda_GetAccountSettings(struct call *c)
{
    unsigned at = call_jobs_from(c, SLUICE__JOB_KIND__FUNCTION, "");
    const struct access_object *o;
    int64_t functions = 0, bytes = 0;
    while ((o = call_jobs_next(c, SLUICE__JOB_KIND__FUNCTION, &at)) != NULL) {
        struct arena scratch;
        arena_init(&scratch, LAMBDA_MEMORY);
        const Sluice__JobInfo *job = call_job_read(&scratch, o);
        functions++;
        bytes += job != NULL ? (int64_t)archives_get_bytes(job) : 0;
        arena_deinit(&scratch);
    }
    struct aws_writer *w = call_writer(c);
    aws_member_write_object(w, "AccountLimit");
    aws_member_write_integer(w, "CodeSizeUnzipped", 250 << 20);
    aws_member_write_integer(w, "CodeSizeZipped", 50 << 20);
    aws_write_object_end(w);
    aws_member_write_object(w, "AccountUsage");
    aws_member_write_integer(w, "TotalCodeSize", bytes);
    aws_member_write_integer(w, "FunctionCount", functions);
    aws_write_object_end(w);
    call_reply(c);
}
