/* lambda_lookup.c: finds functions and mappings in the lane's cluster map, and paginates lists of
 * them. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "proto/aws_partition.h"
#include "server/aws/kinesis/kinesis_impl.h"
#include "server/aws/lambda/lambda_impl.h"
#include "server/state/access_state.h"
#include "server/state/key_state.h"

#define TEXT(t) (int)min_u64((t).n, 300), (t).n > 0 ? (t).p : ""

enum { LIST_MAX = 50 };

/* ---- permissions ---- */

bool lambda_may_describe(const struct call *c, const Sluice__JobInfo *job)
{
    const struct rights r = lane_rights(c->k->lane);
    return rights_may_describe_job(&r, &c->caller, c->account, (int)job->kind, job->name);
}

bool lambda_resolved_allowed(struct call *c, const Sluice__JobInfo *job)
{
    const char *region = call_region(c);
    char arn[LAMBDA_ARN_SIZE];
    snprintf(
        arn, sizeof arn, "arn:%s:lambda:%.64s:%s:%s:%s", aws_partition(region), region, c->account,
        job->kind == SLUICE__JOB_KIND__MAPPING ? "event-source-mapping" : "function", job->name);
    return c->right == NULL || strcmp(arn, c->right->resource) == 0 ||
           call_may(c, c->right->action, arn);
}

/* ---- functions ---- */

void lambda_function_arn(const struct call *c, struct aws_text name, char out[LAMBDA_ARN_SIZE])
{
    const char *region = call_region(c);
    snprintf(out, LAMBDA_ARN_SIZE, "arn:%s:lambda:%.64s:%s:function:%.*s", aws_partition(region),
             region, c->account, TEXT(name));
}

const Sluice__JobInfo *lambda_job(struct call *c, Sluice__JobKind kind, const char *name)
{
    c->arena.limit = max_u64(c->arena.limit, LAMBDA_MEMORY);
    const Sluice__JobInfo *job = call_job(c, kind, (struct aws_text){name, strlen(name)});
    return job != NULL && !job->deleting ? job : NULL;
}

void lambda_fail_no_resource(struct call *c)
{
    if (!call_refresh(c)) {
        call_fail_text(c, AWS_E_ResourceNotFoundException,
                       "The resource you requested does not exist.");
    }
}

bool lambda_function_name(struct call *c, struct aws_function *out)
{
    struct aws_text text = aws_member_text(c->input, AWS_M_FunctionName);
    struct aws_text qualifier = aws_member_text(c->input, AWS_M_Qualifier);
    if (!aws_function_parse(text, out) || out->name.n > JOB_NAME_MAX) {
        call_fail(c, AWS_E_InvalidParameterValueException,
                  "%.*s is not a valid function name: use NAME, ACCOUNT:function:NAME or an ARN.",
                  TEXT(text));
        return false;
    }
    if (qualifier.p != NULL && out->qualifier.p != NULL &&
        (qualifier.n != out->qualifier.n ||
         memcmp(qualifier.p, out->qualifier.p, qualifier.n) != 0)) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "The derived qualifier from the function name does not match the specified "
                       "qualifier.");
        return false;
    }
    out->qualifier = qualifier.p != NULL ? qualifier : out->qualifier;
    if (out->region.n > 0 && !aws_text_is(out->region, call_region(c))) {
        call_fail(c, AWS_E_ResourceNotFoundException,
                  "Functions from '%.*s' are not reachable in this region ('%s')",
                  TEXT(out->region), call_region(c));
        return false;
    }
    return true;
}

const Sluice__JobInfo *lambda_function(struct call *c)
{
    struct lambda_target t;
    if (!lambda_target(c, &t)) {
        return NULL;
    }
    if (t.qualifier[0] != '\0') {
        call_fail(c, AWS_E_InvalidParameterValueException,
                  "%s does not apply to versions and aliases: use the unqualified function name.",
                  c->op->name);
        return NULL;
    }
    return t.job;
}

/* ---- mappings ---- */

static bool is_uuid(const char *name)
{
    static const char form[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
    for (size_t i = 0; i < sizeof form; i++) {
        bool digit = name[i] != '\0' && strchr("0123456789abcdef", name[i]) != NULL;
        if (form[i] == 'x' ? !digit : name[i] != form[i]) {
            return false;
        }
    }
    return true;
}

void lambda_mapping_id(const Sluice__JobInfo *job, char out[LAMBDA_ID_SIZE])
{
    if (is_uuid(job->name)) {
        memcpy(out, job->name, LAMBDA_ID_SIZE);
    } else {
        uint8_t id[16] = {0};
        memcpy(id, job->id.data, min_u64(job->id.len, sizeof id));
        key_id_text(id, out);
    }
}

/* Natively created mappings are not named by their UUID, so a failed lookup by name falls back to a
 * scan. */
const Sluice__JobInfo *lambda_mapping_by_id(struct call *c, struct aws_text uuid)
{
    const Sluice__JobInfo *job = call_job(c, SLUICE__JOB_KIND__MAPPING, uuid);
    unsigned at = call_jobs_from(c, SLUICE__JOB_KIND__MAPPING, "");
    const struct access_object *o;
    while (job == NULL && (o = call_jobs_next(c, SLUICE__JOB_KIND__MAPPING, &at)) != NULL) {
        struct arena scratch;
        arena_init(&scratch, CALL_MEMORY);
        const Sluice__JobInfo *other = call_job_read(&scratch, o);
        char id[LAMBDA_ID_SIZE] = "";
        if (other != NULL) {
            lambda_mapping_id(other, id);
        }
        job = aws_text_is(uuid, id) ? call_job_read(&c->arena, o) : NULL;
        arena_deinit(&scratch);
    }
    return job;
}

const Sluice__JobInfo *lambda_mapping(struct call *c)
{
    const Sluice__JobInfo *job = lambda_mapping_by_id(c, aws_member_text(c->input, AWS_M_UUID));
    if (job == NULL) {
        lambda_fail_no_resource(c);
    }
    return job != NULL && lambda_resolved_allowed(c, job) ? job : NULL;
}

/* ---- pagination ---- */

bool lambda_page_begin(struct call *c, struct lambda_page *p, Sluice__JobKind kind, int64_t most)
{
    struct aws_text marker = aws_member_text(c->input, AWS_M_Marker);
    uint8_t cursor[AWS_CURSOR_MAX] = {0};
    size_t n = 0;
    if (marker.n > 0 && !call_token_open(c, marker, cursor, &n)) {
        return false;
    }
    char name[JOB_NAME_MAX + 1];
    *p = (struct lambda_page){.kind = kind, .left = call_page(c, AWS_M_MaxItems, most)};
    memcpy(p->start, cursor, min_u64(n, sizeof p->start - 1));
    release_split_name(p->start, name);
    p->at = call_jobs_from(c, kind, name);
    c->arena.limit = max_u64(c->arena.limit, LAMBDA_MEMORY);
    return true;
}

const Sluice__JobInfo *lambda_page_next(struct call *c, struct lambda_page *p)
{
    const struct access_object *o;
    bool full = p->left == 0 || c->arena.total > CALL_MEMORY / 2;
    while ((o = call_jobs_next(c, p->kind, &p->at)) != NULL) {
        const char *name;
        job_split(o->name, &name);
        const Sluice__JobInfo *job = full ? NULL : call_job_read(&c->arena, o);
        if (full) {
            snprintf(p->next, sizeof p->next, "%s", name);
            return NULL;
        }
        if (job != NULL && !job->deleting) {
            return job;
        }
    }
    return NULL;
}

void lambda_page_count_entry(struct lambda_page *p)
{
    p->left--;
}

void lambda_page_end(struct call *c, struct lambda_page *p)
{
    char token[AWS_NEXT_TOKEN_SIZE];
    if (p->next[0] != '\0') {
        if (!call_token_seal(c, p->next, strlen(p->next), token)) {
            return;
        }
        aws_member_write_text(&c->writer, "NextMarker", token);
    }
    call_reply(c);
}

const char *lambda_page_get_start(const struct lambda_page *p, const Sluice__JobInfo *job)
{
    char name[JOB_NAME_MAX + 1];
    const char *qualifier = release_split_name(p->start, name);
    return strcmp(name, job->name) == 0 ? qualifier : "";
}

bool lambda_page_admit(struct lambda_page *p, const Sluice__JobInfo *job, const char *qualifier)
{
    if (p->left == 0) {
        release_join_name(job->name, qualifier, p->next);
        return false;
    }
    lambda_page_count_entry(p);
    return true;
}

bool lambda_list_begin(struct call *c, struct lambda_page *p, Sluice__JobKind kind, const char *key)
{
    if (!lambda_page_begin(c, p, kind, LIST_MAX)) {
        return false;
    }
    aws_write_key(call_writer(c), key);
    aws_write_list(&c->writer);
    return true;
}

void lambda_list_end(struct call *c, struct lambda_page *p)
{
    aws_write_list_end(&c->writer);
    lambda_page_end(c, p);
}
