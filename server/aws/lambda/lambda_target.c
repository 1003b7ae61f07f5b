/* lambda_target.c: resolves the version or alias that a request names, and its RevisionId. */
#include <string.h>

#include "proto/base.h"
#include "server/aws/lambda/lambda_impl.h"
#include "server/state/key_state.h"

void lambda_target_init(struct lambda_target *t, const Sluice__JobInfo *job, const char *qualifier)
{
    bool latest = strcmp(qualifier, RELEASE_LATEST) == 0;
    *t = (struct lambda_target){
        .job = job, .shown = qualifier, .qualifier = latest ? "" : qualifier};
    if (job != NULL) {
        t->name = job->name;
        t->settings = release_resolve(job, t->qualifier, RELEASE_DRAW_FIRST, &t->number);
    }
}

bool lambda_target_find(struct call *c, struct lambda_target *t)
{
    struct aws_function f;
    const char *name = lambda_function_name(c, &f) ? call_text(c, f.name) : NULL;
    const char *qualifier = name != NULL ? call_text(c, f.qualifier) : NULL;
    if (qualifier == NULL) {
        return false;
    }
    bool here = f.account.n == 0 || aws_text_is(f.account, c->account);
    lambda_target_init(t, here ? lambda_job(c, SLUICE__JOB_KIND__FUNCTION, name) : NULL, qualifier);
    t->name = name;
    return t->settings != NULL || !call_refresh(c);
}

bool lambda_target(struct call *c, struct lambda_target *t)
{
    if (!lambda_target_find(c, t)) {
        return false;
    }
    if (t->settings == NULL) {
        lambda_fail_not_found(c, "Function not found", t->name, t->shown);
    }
    return t->settings != NULL;
}

char *lambda_target_name(struct call *c, const struct lambda_target *t)
{
    char *name = call_room(c, QUALIFIED_NAME_SIZE);
    return name != NULL ? release_join_name(t->name, t->qualifier, name) : NULL;
}

void lambda_qualified_arn(const struct call *c, const char *name, const char *qualifier,
                          char out[LAMBDA_ARN_SIZE])
{
    char joined[QUALIFIED_NAME_SIZE];
    release_join_name(name, qualifier, joined);
    lambda_function_arn(c, (struct aws_text){joined, strlen(joined)}, out);
}

void lambda_fail_not_found(struct call *c, const char *message, const char *name,
                           const char *qualifier)
{
    char arn[LAMBDA_ARN_SIZE];
    lambda_qualified_arn(c, name, qualifier, arn);
    call_fail(c, AWS_E_ResourceNotFoundException, "%s: %s", message, arn);
}

/* ---- revisions ---- */

void lambda_revision_format(const Sluice__JobInfo *job, uint64_t number, uint64_t revision,
                            char out[LAMBDA_ID_SIZE])
{
    uint8_t id[16] = {0};
    memcpy(id, job->id.data, min_u64(job->id.len, sizeof(uint64_t)));
    put_u64(id, get_u64(id) ^ number);
    put_u64(id + sizeof(uint64_t), __builtin_bswap64(revision));
    key_id_text(id, out);
}

void lambda_version_revision(const Sluice__JobInfo *job, uint64_t number, char out[LAMBDA_ID_SIZE])
{
    const Sluice__FunctionVersion *version = release_find_version(job, number);
    uint64_t latest = job->releases != NULL ? job->releases->revision : job->version;
    lambda_revision_format(job, number, version != NULL ? version->revision : latest, out);
}

bool lambda_revision_matches(const struct call *c, const char *current)
{
    struct aws_text wanted = aws_member_text(c->input, AWS_M_RevisionId);
    return wanted.n == 0 || aws_text_is(wanted, current);
}

bool lambda_revision(struct call *c, const Sluice__JobInfo *job, uint64_t *version)
{
    char current[LAMBDA_ID_SIZE];
    lambda_version_revision(job, 0, current);
    *version = aws_member_text(c->input, AWS_M_RevisionId).n > 0 ? job->version : 0;
    bool matches = lambda_revision_matches(c, current);
    if (!matches && !call_refresh(c)) {
        call_fail_text(c, AWS_E_PreconditionFailedException, lambda_old_revision);
    }
    return matches;
}
