/* lambda_code.c: CreateFunction and UpdateFunctionCode.
 *
 * CreateFunction creates the job, waits for its hidden stream, writes the archive to that stream in
 * parts (proto/sluice.proto, "functions"), and then registers the archive with the controller. If a
 * step fails, the function is deleted again. UpdateFunctionCode does the same from the second step
 * on. */

#include "proto/jobs/archives.h"
#include "server/aws/endpoint/call_roles.h"
#include "server/aws/kinesis/kinesis_text.h"
#include "server/aws/lambda/lambda_upload.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

/* Lives in the call's arena. */
struct lambda_code_change {
    struct lambda_upload upload; /* first, so that the call's `user` points to both */
    Sluice__Function function;
    bool created; /* this call created the function, so a failure deletes it again */
    int failure_code;
    char err[ERR_MAX];
};

static struct lambda_code_change *code_change_new(struct call *c, const char *name,
                                                  const struct aws_value *source)
{
    struct lambda_code_change *x = lambda_check_publish_target(c) ? call_room(c, sizeof *x) : NULL;
    if (x == NULL || !lambda_upload_init(&x->upload, c, SLUICE__JOB_KIND__FUNCTION, name, source)) {
        return NULL;
    }
    sluice__function__init(&x->function);
    x->function.code = &x->upload.code;
    return x;
}

static void prepare_registration(struct lambda_code_change *x)
{
    struct lambda_upload *u = &x->upload;
    u->m.change = CHANGE(CODE);
    u->m.publish = aws_member_boolean(u->call->input, AWS_M_Publish, false);
    u->job.function = &x->function;
}

/* ---- completion ---- */

static void on_rolled_back(struct call *c, const struct sluice_result *r)
{
    (void)r; /* if the deletion failed, the function remains and reports that it has no code */
    const struct lambda_code_change *x = c->user;
    lambda_error(c, &(struct sluice_result){.code = x->failure_code, .message = x->err});
}

static void roll_back(struct lambda_code_change *x, const struct sluice_result *r)
{
    struct lambda_upload *u = &x->upload;
    x->failure_code = r->code;
    err_set(x->err, "%s", r->message != NULL ? r->message : "");
    u->m.change = CHANGE(DELETE);
    u->m.publish = false;
    u->job.function = NULL;
    call_native(u->call, FRAME_JOB_CHANGE, &u->m.base, on_rolled_back);
}

static void on_code_registered(struct call *c, const struct sluice_result *r)
{
    struct lambda_code_change *x = c->user;
    if (r->code != 0 && x->created) {
        roll_back(x, r);
        return;
    }
    if (x->upload.m.publish) {
        lambda_reply_published(c, r, LAMBDA_CREATED);
        return;
    }
    const Sluice__JobInfo *job = lambda_changed_job(c, r);
    if (job != NULL) {
        lambda_write_function(c, call_writer(c), job, x->created ? LAMBDA_CREATED : LAMBDA_UPDATED);
        call_reply(c);
    }
}

/* ---- creating ---- */

static void on_created(struct call *c, const struct sluice_result *r)
{
    if (!lambda_keep_warning(c, r)) {
        return;
    }
    struct lambda_code_change *x = c->user;
    struct lambda_upload *u = &x->upload;
    if (r->code == SLUICE_E_EXISTS || r->code == SLUICE_E_IN_USE) {
        call_fail(c, AWS_E_ResourceConflictException, "Function already exist: %s", u->job.name);
    } else if (r->code != 0) {
        lambda_error(c, r);
    } else {
        x->created = true;
        u->job.tags = NULL;
        u->job.n_tags = 0;
        prepare_registration(x);
        lambda_upload_start(u, on_code_registered);
    }
}

static void send_create(struct lambda_upload *u)
{
    u->m.change = CHANGE(CREATE);
    u->m.require_runtime = true;
    call_native(u->call, FRAME_JOB_CHANGE, &u->m.base, on_created);
}

void lambda_CreateFunction(struct call *c)
{
    struct aws_function name;
    char *function = lambda_function_name(c, &name) ? call_text(c, name.name) : NULL;
    struct lambda_code_change *x =
        function != NULL ? code_change_new(c, function, aws_member(c->input, AWS_M_Code)) : NULL;
    struct lambda_upload *u = x != NULL ? &x->upload : NULL;
    if (u != NULL && call_name_function_role(c, &u->job) &&
        (u->job.function = lambda_settings(c, NULL)) != NULL &&
        call_tags(c, &u->job.tags, &u->job.n_tags)) {
        lambda_upload_hash(u, send_create);
    }
}

/* ---- updating ---- */

/* Starts the upload, or responds at once if nothing changes or the request is a dry run. */
static void upload_if_new(struct lambda_upload *u)
{
    struct call *c = u->call;
    struct lambda_code_change *x = c->user;
    const Sluice__JobInfo *job = lambda_function(c);
    if (job == NULL) {
        return;
    }
    prepare_registration(x);
    bool unchanged = archive_equals(job->function->code, &u->code) && !u->m.publish &&
                     x->function.architecture[0] == '\0';
    if (unchanged || aws_member_boolean(c->input, AWS_M_DryRun, false)) {
        lambda_write_function(c, call_writer(c), job, LAMBDA_UNCHANGED);
        call_reply(c);
    } else {
        lambda_upload_start(u, on_code_registered);
    }
}

/* Sets to->architecture if the request changes it. Returns false if the call has been failed. */
static bool read_architecture(struct call *c, const Sluice__JobInfo *job, Sluice__Function *to)
{
    const struct aws_value *list = aws_member(c->input, AWS_M_Architectures);
    if (list == NULL || list->list.n == 0) {
        return true;
    }
    char *wanted = call_text(c, list->list.v[0].text);
    if (wanted != NULL && !aws_text_is(lambda_get_architecture(c, job->function), wanted)) {
        to->architecture = wanted;
    }
    return wanted != NULL;
}

void lambda_UpdateFunctionCode(struct call *c)
{
    const Sluice__JobInfo *job = lambda_function(c);
    struct lambda_code_change *x = job != NULL ? code_change_new(c, job->name, c->input) : NULL;
    if (x != NULL && lambda_revision(c, job, &x->upload.m.version) &&
        read_architecture(c, job, &x->function)) {
        lambda_upload_hash(&x->upload, upload_if_new);
    }
}
