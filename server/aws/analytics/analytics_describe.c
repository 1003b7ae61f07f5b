/* analytics_describe.c: operations that describe, list and tag applications. */
#include <stdio.h>
#include <string.h>

#include "proto/base.h"
#include "server/aws/analytics/analytics_impl.h"
#include "server/aws/firehose/firehose_impl.h"
#include "server/aws/kinesis/kinesis_text.h"
#include "server/state/access_state.h"

enum { LIST_LIMIT = 50 };

/* ---- DescribeApplication ---- */

/* This API has no status for a failure, and no member for its reason. */
static const char *status_of(const struct call *c, const Sluice__JobInfo *job)
{
    Sluice__JobStatus__State state = job_lifecycle(c->k->lane->map, job);
    return state == JOB_STATUS(DELETING)   ? "DELETING"
           : job->paused                   ? "READY" /* also while it is being created */
           : state == JOB_STATUS(CREATING) ? "STARTING"
                                           : "RUNNING";
}

static void write_summary(struct call *c, struct aws_writer *w, const Sluice__JobInfo *job)
{
    char arn[ANALYTICS_ARN_SIZE];
    analytics_arn(c, job->name, arn);
    aws_member_write_text(w, "ApplicationName", job->name);
    aws_member_write_text(w, "ApplicationARN", arn);
    aws_member_write_text(w, "ApplicationStatus", status_of(c, job));
}

static const char *start_of(const Sluice__Query *q)
{
    return q->start == NULL || q->start->kind == SLUICE__POSITION__KIND__TRIM_HORIZON
               ? "TRIM_HORIZON"
               : "NOW";
}

/* Adds to each input the members that a description has in addition to the configured ones. */
static void add_derived_input_members(const Sluice__JobInfo *job, json_t *inputs)
{
    char name[APPLICATION_STREAM_SIZE];
    json_t *input;
    size_t i;
    json_array_foreach(inputs, i, input)
    {
        application_stream_name(input, name);
        const json_t *parallelism = json_object_get(input, "InputParallelism");
        json_int_t count = json_integer_value(json_object_get(parallelism, "Count"));
        json_t *names = json_pack("[s]", name);
        for (int n = 2; n <= count; n++) {
            json_array_append_new(names,
                                  json_sprintf("%s_%03d", analytics_text(input, "NamePrefix"), n));
        }
        json_object_set_new(input, "InAppStreamNames", names);
        if (parallelism == NULL) {
            json_object_set_new(input, "InputParallelism", json_pack("{s:i}", "Count", 1));
        }
        json_object_set_new(input, "InputStartingPositionConfiguration",
                            json_pack("{s:s}", "InputStartingPosition", start_of(job->query)));
    }
}

void analytics_DescribeApplication(struct call *c)
{
    const Sluice__JobInfo *job = analytics_job(c);
    struct analytics_application a;
    if (job == NULL || !application_read(c, job, &a)) {
        return;
    }
    struct aws_writer *w = call_writer(c);
    const char *about = analytics_text(a.all, "ApplicationDescription");
    add_derived_input_members(job, json_object_get(a.all, "Inputs"));
    aws_member_write_object(w, "ApplicationDetail");
    write_summary(c, w, job);
    aws_member_write_text(w, "ApplicationDescription", about[0] != '\0' ? about : NULL);
    aws_member_write_time(w, "CreateTimestamp", (int64_t)job->created_ms);
    aws_member_write_time(w, "LastUpdateTimestamp", (int64_t)job->updated_ms);
    for (int i = INPUTS; i < ANALYTICS_LISTS; i++) {
        aws_write_key(w, analytics_lists[i].description);
        analytics_write_tree(w, json_object_get(a.all, analytics_lists[i].list));
    }
    aws_member_write_text(w, "ApplicationCode", a.code[0] != '\0' ? a.code : NULL);
    aws_member_write_integer(w, "ApplicationVersionId",
                             json_integer_value(json_object_get(a.all, "ApplicationVersionId")));
    aws_write_object_end(w);
    application_close(&a);
    call_reply(c);
}

/* ---- ListApplications ---- */

void analytics_ListApplications(struct call *c)
{
    struct aws_text after = aws_member_text(c->input, AWS_M_ExclusiveStartApplicationName);
    int64_t left = aws_member_integer(c->input, AWS_M_Limit, LIST_LIMIT);
    bool more = false;
    char from[JOB_NAME_MAX + 1]; /* last name of the previous page */
    snprintf(from, sizeof from, "%.*s", (int)after.n, after.p != NULL ? after.p : "");
    struct aws_writer *w = call_writer(c);
    aws_member_write_list(w, "ApplicationSummaries");
    unsigned at = call_jobs_from(c, SLUICE__JOB_KIND__QUERY, from);
    const struct access_object *o;
    while ((o = call_jobs_next(c, SLUICE__JOB_KIND__QUERY, &at)) != NULL) {
        struct arena scratch;
        const char *name;
        job_split(o->name, &name);
        if (strcmp(name, from) == 0) {
            continue;
        }
        if (left-- == 0) {
            more = true;
            break;
        }
        arena_init(&scratch, CALL_MEMORY);
        const Sluice__JobInfo *job = call_job_read(&scratch, o);
        if (job != NULL) {
            aws_write_object(w);
            write_summary(c, w, job);
            aws_write_object_end(w);
        }
        arena_deinit(&scratch);
    }
    aws_write_list_end(w);
    aws_member_write_boolean(w, "HasMoreApplications", more);
    call_reply(c);
}

/* ---- tags ---- */

void analytics_TagResource(struct call *c)
{
    struct job_tag_change t = {0};
    if (firehose_tags(c, &t.add, &t.n_add)) {
        call_job_change_tags(c, analytics_job(c), &t, analytics_on_changed);
    }
}

void analytics_UntagResource(struct call *c)
{
    struct job_tag_change t = {0};
    if (call_tag_keys(c, &t.remove, &t.n_remove)) {
        call_job_change_tags(c, analytics_job(c), &t, analytics_on_changed);
    }
}

void analytics_ListTagsForResource(struct call *c)
{
    const Sluice__JobInfo *job = analytics_job(c);
    if (job == NULL) {
        return;
    }
    struct aws_writer *w = call_writer(c);
    aws_member_write_list(w, "Tags");
    for (size_t i = 0; i < job->n_tags; i++) {
        aws_write_object(w);
        aws_member_write_text(w, "Key", job->tags[i]->key);
        aws_member_write_text(w, "Value", job->tags[i]->value);
        aws_write_object_end(w);
    }
    aws_write_list_end(w);
    call_reply(c);
}
