/* lambda_versions.c: publishes versions, and lists functions and their versions. */

#include "server/aws/lambda/lambda_impl.h"

void lambda_reply_published(struct call *c, const struct sluice_result *r,
                            enum lambda_change change)
{
    const Sluice__JobInfo *job = lambda_changed_job(c, r);
    if (job == NULL) {
        return;
    }
    char number[RELEASE_NUMBER_SIZE];
    struct lambda_target t;
    release_format_number(((const Sluice__JobReply *)r->reply)->published, number);
    lambda_target_init(&t, job, number);
    if (t.settings == NULL) {
        lambda_fail_unreadable_result(c);
        return;
    }
    t.shown = c->op_number == AWS_LAMBDA_CreateFunction ? "" : number;
    lambda_write_target(c, call_writer(c), &t, change);
    call_reply(c);
}

static void on_published(struct call *c, const struct sluice_result *r)
{
    lambda_reply_published(c, r, LAMBDA_UNCHANGED);
}

/* Checks the request's CodeSha256, and makes the change depend on the job that was checked. */
static bool check_code_hash(struct call *c, const Sluice__JobInfo *job, Sluice__JobChange *m)
{
    struct aws_text wanted = aws_member_text(c->input, AWS_M_CodeSha256);
    char current[LAMBDA_HASH_SIZE];
    lambda_hash_format(job->function->code, current);
    m->version = wanted.n > 0 ? job->version : m->version;
    if (wanted.n > 0 && !aws_text_is(wanted, current)) {
        call_fail(c, AWS_E_InvalidParameterValueException,
                  "CodeSHA256 (%.*s) is different from current CodeSHA256 in $LATEST (%s). Please "
                  "try again with the CodeSHA256 in $LATEST.",
                  (int)wanted.n, wanted.p, current);
        return false;
    }
    return true;
}

bool lambda_check_publish_target(struct call *c)
{
    if (aws_member(c->input, AWS_M_PublishTo) != NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "PublishTo is not supported: publish a numbered version and use an alias.");
        return false;
    }
    return true;
}

void lambda_PublishVersion(struct call *c)
{
    if (!lambda_check_publish_target(c) || call_refresh(c)) {
        return;
    }
    const Sluice__JobInfo *job = lambda_function(c);
    struct lambda_job_change *x = lambda_change_new(c, job, SLUICE__JOB_CHANGE__CHANGE__PUBLISH);
    if (x != NULL && lambda_revision(c, job, &x->m.version) && check_code_hash(c, job, &x->m) &&
        lambda_copy_member(c, AWS_M_Description, &x->m.description)) {
        call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_published);
    }
}

/* ---- lists ---- */

static void write_entry(struct call *c, const Sluice__JobInfo *job, const char *qualifier)
{
    struct lambda_target t;
    lambda_target_init(&t, job, qualifier);
    aws_write_object(&c->writer);
    lambda_write_target(c, &c->writer, &t, LAMBDA_UNCHANGED);
    aws_write_object_end(&c->writer);
}

/* Writes $LATEST and the versions, from the page's start. Returns false if the page is full. */
static bool write_versions(struct call *c, struct lambda_page *p, const Sluice__JobInfo *job)
{
    const Sluice__FunctionReleases *r = releases_get(job);
    uint64_t first = release_parse_number(lambda_page_get_start(p, job));
    for (size_t i = 0; i <= r->n_versions; i++) {
        uint64_t number = i == 0 ? 0 : r->versions[i - 1]->number;
        char text[RELEASE_NUMBER_SIZE];
        if (number < first) {
            continue;
        }
        if (!lambda_page_admit(p, job, release_format_number(number, text))) {
            return false;
        }
        write_entry(c, job, text);
    }
    return true;
}

void lambda_ListVersionsByFunction(struct call *c)
{
    const Sluice__JobInfo *job = lambda_function(c);
    struct lambda_page p;
    if (job != NULL && lambda_list_begin(c, &p, job->kind, "Versions")) {
        write_versions(c, &p, job);
        lambda_list_end(c, &p);
    }
}

void lambda_ListFunctions(struct call *c)
{
    bool all_versions = aws_member(c->input, AWS_M_FunctionVersion) != NULL;
    struct lambda_page p;
    const Sluice__JobInfo *job;
    if (!lambda_list_begin(c, &p, SLUICE__JOB_KIND__FUNCTION, "Functions")) {
        return;
    }
    while ((job = lambda_page_next(c, &p)) != NULL) {
        if (!all_versions) {
            write_entry(c, job, "");
            lambda_page_count_entry(&p);
        } else if (!write_versions(c, &p, job)) {
            break;
        }
    }
    lambda_list_end(c, &p);
}
