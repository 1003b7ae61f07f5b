/* analytics_changes.c: operations that create, update and delete applications. */
#include <string.h>

#include "proto/base.h"
#include "server/aws/analytics/analytics_impl.h"
#include "server/aws/firehose/firehose_impl.h"

/* ---- creating ---- */

static void on_created(struct call *c, const struct sluice_result *r)
{
    const char *name = c->user;
    char arn[ANALYTICS_ARN_SIZE];
    if (r->code != 0) {
        analytics_error(c, r);
        return;
    }
    struct aws_writer *w = call_writer(c);
    analytics_arn(c, name, arn);
    aws_member_write_object(w, "ApplicationSummary");
    aws_member_write_text(w, "ApplicationName", name);
    aws_member_write_text(w, "ApplicationARN", arn);
    aws_member_write_text(w, "ApplicationStatus", "READY");
    aws_write_object_end(w);
    call_reply(c);
}

/* Copies the lists and the description of a CreateApplication request into the configuration.
 * Returns false if the call has been failed. */
static bool copy_create_input(struct call *c, struct analytics_application *a)
{
    static const struct {
        enum analytics_list list;
        enum aws_member_id member;
    } given[] = {
        {INPUTS, AWS_M_Inputs}, {OUTPUTS, AWS_M_Outputs}, {LOGS, AWS_M_CloudWatchLoggingOptions}};
    for (int i = INPUTS; i < ANALYTICS_LISTS; i++) {
        json_object_set_new(a->all, analytics_lists[i].list, json_array());
    }
    for (size_t i = 0; i < ARRAY_LEN(given); i++) {
        const struct aws_value *all = aws_member(c->input, given[i].member);
        for (uint32_t k = 0; all != NULL && k < all->list.n; k++) {
            if (!application_add(c, a, given[i].list, &all->list.v[k])) {
                return false;
            }
        }
    }
    const struct aws_value *about = aws_member(c->input, AWS_M_ApplicationDescription);
    return about == NULL ||
           json_object_set_new(a->all, "ApplicationDescription", analytics_tree(about)) == 0 ||
           analytics_refuse(c, "ApplicationDescription contains a NUL character.");
}

/* Sets the application's SQL code. Returns false if the call has been failed. */
static bool set_code(struct call *c, struct aws_text text, struct analytics_application *a)
{
    if (text.n > 0 && memchr(text.p, '\0', text.n) != NULL) {
        return analytics_refuse(c, "The application code contains a NUL character.");
    }
    a->code = call_text(c, text);
    a->code_changed = true;
    return a->code != NULL;
}

void analytics_CreateApplication(struct call *c)
{
    Sluice__JobInfo job;
    struct analytics_application a = {.all = json_object()};
    char *name = call_text(c, aws_member_text(c->input, AWS_M_ApplicationName));
    call_job_init(c, &job, SLUICE__JOB_KIND__QUERY, name);
    job.paused = true;
    if (name != NULL && strlen(name) > JOB_NAME_MAX) {
        analytics_refuse(c, "An application name is limited to %d characters.", JOB_NAME_MAX);
    } else if (name != NULL && set_code(c, aws_member_text(c->input, AWS_M_ApplicationCode), &a) &&
               copy_create_input(c, &a) && firehose_tags(c, &job.tags, &job.n_tags)) {
        application_send(c, &a, &job, on_created);
    }
    application_close(&a);
}

/* ---- adding and deleting one item ---- */

static void add_item(struct call *c, enum analytics_list list, enum aws_member_id member)
{
    struct analytics_application a;
    if (!application_open(c, &a)) {
        return;
    }
    if (application_add(c, &a, list, aws_member(c->input, member))) {
        application_submit(c, &a);
    }
    application_close(&a);
}

void analytics_AddApplicationInput(struct call *c)
{
    add_item(c, INPUTS, AWS_M_Input);
}
void analytics_AddApplicationOutput(struct call *c)
{
    add_item(c, OUTPUTS, AWS_M_Output);
}
void analytics_AddApplicationReferenceDataSource(struct call *c)
{
    add_item(c, REFERENCES, AWS_M_ReferenceDataSource);
}
void analytics_AddApplicationCloudWatchLoggingOption(struct call *c)
{
    add_item(c, LOGS, AWS_M_CloudWatchLoggingOption);
}

static void delete_item(struct call *c, enum analytics_list list, enum aws_member_id id)
{
    struct analytics_application a;
    size_t at;
    if (!application_open(c, &a)) {
        return;
    }
    if (application_item(c, &a, list, aws_member_text(c->input, id), &at) != NULL) {
        json_array_remove(json_object_get(a.all, analytics_lists[list].list), at);
        application_submit(c, &a);
    }
    application_close(&a);
}

void analytics_DeleteApplicationOutput(struct call *c)
{
    delete_item(c, OUTPUTS, AWS_M_OutputId);
}
void analytics_DeleteApplicationReferenceDataSource(struct call *c)
{
    delete_item(c, REFERENCES, AWS_M_ReferenceId);
}
void analytics_DeleteApplicationCloudWatchLoggingOption(struct call *c)
{
    delete_item(c, LOGS, AWS_M_CloudWatchLoggingOptionId);
}

/* ---- input preprocessing functions (not supported) ---- */

static void fail_for_input(struct call *c, enum aws_error e, const char *err)
{
    struct analytics_application a;
    if (application_open(c, &a)) {
        if (application_item(c, &a, INPUTS, aws_member_text(c->input, AWS_M_InputId), NULL) !=
            NULL) {
            call_fail_text(c, e, err);
        }
        application_close(&a);
    }
}

void analytics_AddApplicationInputProcessingConfiguration(struct call *c)
{
    fail_for_input(c, AWS_E_UnsupportedOperationException, analytics_no_processing);
}
void analytics_DeleteApplicationInputProcessingConfiguration(struct call *c)
{
    fail_for_input(c, AWS_E_InvalidArgumentException,
                   "The input has no InputProcessingConfiguration.");
}

/* ---- UpdateApplication ---- */

/* If an update switches between a Kinesis and a Firehose input or output, removes the old one from
 * the item, because they are mutually exclusive. */
static void drop_replaced_alternative(json_t *item, const json_t *change)
{
    static const char *const pairs[][2] = {{"KinesisStreamsInput", "KinesisFirehoseInput"},
                                           {"KinesisStreamsOutput", "KinesisFirehoseOutput"}};
    static const char *const updates[][2] = {
        {"KinesisStreamsInputUpdate", "KinesisFirehoseInputUpdate"},
        {"KinesisStreamsOutputUpdate", "KinesisFirehoseOutputUpdate"}};
    for (size_t i = 0; i < ARRAY_LEN(pairs); i++) {
        bool first = json_object_get(change, updates[i][0]) != NULL;
        bool second = json_object_get(change, updates[i][1]) != NULL;
        if (first != second) {
            json_object_del(item, pairs[i][first]);
        }
    }
}

/* Merges each update in `all` into the item of `list` that it identifies. Returns false if the call
 * has been failed. */
static bool update_items(struct call *c, struct analytics_application *a, enum analytics_list list,
                         enum aws_member_id id, const struct aws_value *all)
{
    for (uint32_t i = 0; all != NULL && i < all->list.n; i++) {
        json_t *item = application_item(c, a, list, aws_member_text(&all->list.v[i], id), NULL);
        json_t *change = item != NULL ? analytics_tree(&all->list.v[i]) : NULL;
        if (change == NULL) {
            return item != NULL &&
                   analytics_refuse(c, "A string in the update contains a NUL character.");
        }
        drop_replaced_alternative(item, change);
        analytics_merge(item, change);
        json_object_del(item, "Native"); /* from now on the AWS members alone define the item */
        if (json_object_get(change, "NamePrefixUpdate") != NULL) {
            json_object_del(item, "InAppStreamNames");
        }
        json_decref(change);
    }
    return true;
}

void analytics_UpdateApplication(struct call *c)
{
    const struct aws_value *x = aws_member(c->input, AWS_M_ApplicationUpdate);
    const struct aws_value *code = aws_member(x, AWS_M_ApplicationCodeUpdate);
    struct analytics_application a;
    if (!application_open(c, &a)) {
        return;
    }
    if (update_items(c, &a, INPUTS, AWS_M_InputId, aws_member(x, AWS_M_InputUpdates)) &&
        update_items(c, &a, OUTPUTS, AWS_M_OutputId, aws_member(x, AWS_M_OutputUpdates)) &&
        update_items(c, &a, REFERENCES, AWS_M_ReferenceId,
                     aws_member(x, AWS_M_ReferenceDataSourceUpdates)) &&
        update_items(c, &a, LOGS, AWS_M_CloudWatchLoggingOptionId,
                     aws_member(x, AWS_M_CloudWatchLoggingOptionUpdates)) &&
        (code == NULL || set_code(c, code->text, &a))) {
        application_submit(c, &a);
    }
    application_close(&a);
}

/* ---- deleting ---- */

void analytics_DeleteApplication(struct call *c)
{
    const Sluice__JobInfo *job = analytics_job(c);
    if (job == NULL) {
        return;
    }
    /* Compare whole seconds, because AWS clients send no fraction. */
    int64_t created_ms = aws_member_integer(c->input, AWS_M_CreateTimestamp, 0);
    if (created_ms / 1000 != (int64_t)(job->created_ms / 1000)) {
        if (!call_refresh(c)) {
            call_fail(c, AWS_E_ConcurrentModificationException,
                      "CreateTimestamp does not match the creation time of application %s.",
                      job->name);
        }
        return;
    }
    Sluice__JobInfo which;
    Sluice__JobChange m = call_job_change(c, SLUICE__JOB_CHANGE__CHANGE__DELETE, &which,
                                          SLUICE__JOB_KIND__QUERY, job->name);
    call_native(c, FRAME_JOB_CHANGE, &m.base, analytics_on_changed);
}
