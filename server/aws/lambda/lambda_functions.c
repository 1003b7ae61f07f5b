/* lambda_functions.c: operations that update, delete, describe and list functions. lambda_code.c
 * creates them. */
#include <string.h>

#include "proto/base.h"
#include "server/aws/endpoint/call_roles.h"
#include "server/aws/lambda/lambda_impl.h"

enum { LIST_MAX = 50 };

/* ---- changes ---- */

/* A JobChange request for a function. It and everything it points to live in the call's arena. */
struct lambda_function_change {
    Sluice__JobChange m;
    Sluice__JobInfo job;
    Sluice__Function function;
};

static struct lambda_function_change *change_new(struct call *c, const Sluice__JobInfo *job,
                                                 Sluice__JobChange__Change kind)
{
    struct lambda_function_change *x = job != NULL ? call_room(c, sizeof *x) : NULL;
    if (x != NULL) {
        sluice__job_change__init(&x->m);
        call_job_init(c, &x->job, SLUICE__JOB_KIND__FUNCTION, job->name);
        x->m.change = kind;
        x->m.require_runtime = true;
        x->m.job = &x->job;
        c->user = x;
    }
    return x;
}

static void on_configured(struct call *c, const struct sluice_result *r)
{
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
    struct lambda_function_change *x = change_new(c, job, SLUICE__JOB_CHANGE__CHANGE__UPDATE);
    if (x != NULL && lambda_revision(c, job, &x->m.version) &&
        call_name_function_role(c, &x->job) &&
        (x->job.function = lambda_settings(c, job)) != NULL) {
        call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_configured);
    }
}

static void on_deleted(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        lambda_error(c, r);
        return;
    }
    c->status = 204;
    call_reply_empty(c);
}

void lambda_DeleteFunction(struct call *c)
{
    struct lambda_function_change *x =
        change_new(c, lambda_function(c), SLUICE__JOB_CHANGE__CHANGE__DELETE);
    if (x == NULL) {
        return;
    }
    if (aws_member(c->input, AWS_M_Qualifier) != NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "$LATEST version cannot be deleted without deleting the function.");
        return;
    }
    x->m.force = true; /* as in AWS, its mappings remain; they are stuck from now on */
    call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_deleted);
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
    struct lambda_function_change *x = c->user;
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
    struct lambda_function_change *x =
        change_new(c, lambda_function(c), SLUICE__JOB_CHANGE__CHANGE__CONCURRENCY);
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
    const Sluice__JobInfo *job = lambda_function(c);
    if (job != NULL) {
        lambda_write_function(c, call_writer(c), job, LAMBDA_UNCHANGED);
        call_reply(c);
    }
}

void lambda_GetFunction(struct call *c)
{
    const Sluice__JobInfo *job = lambda_function(c);
    if (job == NULL) {
        return;
    }
    struct aws_writer *w = call_writer(c);
    aws_write_key(w, "Configuration");
    aws_write_object(w);
    lambda_write_function(c, w, job, LAMBDA_UNCHANGED);
    aws_write_object_end(w);
    aws_write_key(w, "Code"); /* no Location: archives are downloaded with `sluice function` */
    aws_write_object(w);
    aws_member_write_text(w, "RepositoryType", "S3");
    aws_write_object_end(w);
    if (job->n_tags > 0) {
        lambda_write_tags(w, job);
    }
    if (job->paused || job->function->processes > 0) {
        aws_write_key(w, "Concurrency");
        aws_write_object(w);
        write_concurrency(w, job);
        aws_write_object_end(w);
    }
    call_reply(c);
}

void lambda_ListFunctions(struct call *c)
{
    struct lambda_page p;
    if (!lambda_page_begin(c, &p, SLUICE__JOB_KIND__FUNCTION, LIST_MAX)) {
        return;
    }
    struct aws_writer *w = call_writer(c);
    const Sluice__JobInfo *job;
    aws_write_key(w, "Functions");
    aws_write_list(w);
    while ((job = lambda_page_next(c, &p)) != NULL) {
        aws_write_object(w);
        lambda_write_function(c, w, job, LAMBDA_UNCHANGED);
        aws_write_object_end(w);
        lambda_page_count_entry(&p);
    }
    aws_write_list_end(w);
    lambda_page_end(c, &p);
}

/* ---- versions, policies and code signing (not supported) ---- */

void lambda_ListVersionsByFunction(struct call *c)
{
    const Sluice__JobInfo *job = lambda_function(c);
    if (job == NULL) {
        return;
    }
    struct aws_writer *w = call_writer(c);
    aws_write_key(w, "Versions");
    aws_write_list(w);
    aws_write_object(w);
    lambda_write_function(c, w, job, LAMBDA_UNCHANGED);
    aws_write_object_end(w);
    aws_write_list_end(w);
    call_reply(c);
}

void lambda_PublishVersion(struct call *c)
{
    if (lambda_function(c) != NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException, lambda_no_versions);
    }
}

void lambda_GetPolicy(struct call *c)
{
    if (lambda_function(c) != NULL) {
        call_fail_text(c, AWS_E_ResourceNotFoundException,
                       "The resource you requested does not exist.");
    }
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
        arena_init(&scratch, CALL_MEMORY);
        const Sluice__JobInfo *job = call_job_read(&scratch, o);
        functions++;
        bytes +=
            job != NULL && job->function->code != NULL ? (int64_t)job->function->code->size : 0;
        arena_deinit(&scratch);
    }
    struct aws_writer *w = call_writer(c);
    aws_write_key(w, "AccountLimit");
    aws_write_object(w);
    aws_member_write_integer(w, "CodeSizeUnzipped", 250 << 20);
    aws_member_write_integer(w, "CodeSizeZipped", 50 << 20);
    aws_write_object_end(w);
    aws_write_key(w, "AccountUsage");
    aws_write_object(w);
    aws_member_write_integer(w, "TotalCodeSize", bytes);
    aws_member_write_integer(w, "FunctionCount", functions);
    aws_write_object_end(w);
    call_reply(c);
}
