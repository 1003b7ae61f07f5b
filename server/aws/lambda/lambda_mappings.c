/* lambda_mappings.c: operations that create, update, delete, describe and list event source
 * mappings. */
#include <string.h>

#include "proto/base.h"
#include "server/aws/kinesis/kinesis_text.h"
#include "server/aws/lambda/lambda_impl.h"

enum { LIST_MAX = 100 };

/* ---- changes ---- */

/* A JobChange request for a mapping. It and everything it points to live in the call's arena. */
struct lambda_mapping_change {
    Sluice__JobChange m;
    Sluice__JobInfo job;
    /* the settings after the change; the controller's reply has them only if the caller may
     * describe the mapping */
    Sluice__Mapping *mapping;
    const char *state; /* the State to report while the change is in progress */
    bool toggles_pause, paused;
};

static void send_mapping_response(struct call *c, const struct sluice_result *r)
{
    const struct lambda_mapping_change *x = c->user;
    if (r->code != 0) {
        lambda_error(c, r);
        return;
    }
    Sluice__JobInfo job = *((const Sluice__JobReply *)r->reply)->job;
    job.mapping = job.mapping != NULL ? job.mapping : x->mapping;
    struct aws_writer *w = call_writer(c);
    lambda_write_mapping(c, w, &job, x->state);
    if (x->m.change == SLUICE__JOB_CHANGE__CHANGE__CREATE) {
        aws_member_write_text(w, "LastProcessingResult", "No records processed");
    }
    call_reply(c);
}

static struct lambda_mapping_change *change_new(struct call *c, Sluice__JobChange__Change kind,
                                                const char *name, const char *state)
{
    struct lambda_mapping_change *x = call_room(c, sizeof *x);
    if (x != NULL) {
        x->m = call_job_change(c, kind, &x->job, SLUICE__JOB_KIND__MAPPING, name);
        x->state = state;
        c->user = x;
    }
    return x;
}

/* ---- creating ---- */

/* Resolves EventSourceArn to a stream and an optional registered consumer. Returns false if the
 * call has been failed or will be rerun. */
static bool parse_source(struct call *c, struct lambda_mapping_change *x, Sluice__Mapping *m)
{
    struct aws_text text = aws_member_text(c->input, AWS_M_EventSourceArn);
    struct aws_arn arn;
    if (text.p == NULL || !aws_arn_parse(text, &arn)) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       text.p == NULL ? "Unrecognized event source."
                                      : "Unrecognized event source: mappings read Kinesis streams "
                                        "and their registered consumers.");
        return false;
    }
    x->job.stream = call_text(c, arn.stream);
    m->consumer = arn.consumer.p != NULL ? call_text(c, arn.consumer) : m->consumer;
    if (x->job.stream == NULL || m->consumer == NULL) {
        return false;
    }
    const struct map_stream *s =
        aws_text_is(arn.account, c->account) ? call_stream_known(c, c->account, arn.stream) : NULL;
    bool there =
        s != NULL && stream_has_data(s) &&
        (arn.consumer.p == NULL || cluster_map_consumer(s, arn.consumer.p, arn.consumer.n) != NULL);
    if (!there && !call_refresh(c)) {
        call_fail(c, AWS_E_InvalidParameterValueException, "Stream not found: %.*s", (int)text.n,
                  text.p);
    }
    return there;
}

/* Sets m->start from StartingPosition and its timestamp. Returns false if the call has been
 * failed. */
static bool parse_start(struct call *c, Sluice__Mapping *m)
{
    struct aws_text kind = aws_member_text(c->input, AWS_M_StartingPosition);
    const struct aws_value *time = aws_member(c->input, AWS_M_StartingPositionTimestamp);
    bool at_time = aws_text_is(kind, "AT_TIMESTAMP");
    if (kind.p == NULL || at_time != (time != NULL)) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       kind.p == NULL
                           ? "1 validation error detected: Value null at 'startingPosition' failed "
                             "to satisfy constraint: Member must not be null."
                           : "StartingPositionTimestamp is required for the StartingPosition "
                             "AT_TIMESTAMP, and not allowed otherwise.");
        return false;
    }
    Sluice__Position *p = call_room(c, sizeof *p);
    if (p == NULL) {
        return false;
    }
    sluice__position__init(p);
    p->kind = at_time                       ? SLUICE__POSITION__KIND__AT_TIME
              : aws_text_is(kind, "LATEST") ? SLUICE__POSITION__KIND__LATEST
                                            : SLUICE__POSITION__KIND__TRIM_HORIZON;
    p->time_ms = at_time && time->integer > 0 ? (uint64_t)time->integer : 0;
    m->start = p;
    return true;
}

/* Sets m->function from the request's FunctionName. Returns false if the call has been failed or
 * will be rerun. */
static bool resolve_function(struct call *c, Sluice__Mapping *m)
{
    struct lambda_target t;
    if (!lambda_target_find(c, &t)) {
        return false;
    }
    if (t.settings == NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException, "Function does not exist");
        return false;
    }
    m->function = lambda_target_name(c, &t);
    return m->function != NULL;
}

/* As in AWS, each pair of event source and function can have only one mapping. Fails the call and
 * returns false if one exists. */
static bool check_not_duplicate(struct call *c, const struct lambda_mapping_change *x,
                                const Sluice__Mapping *m)
{
    unsigned at = call_jobs_from(c, SLUICE__JOB_KIND__MAPPING, "");
    const struct access_object *o;
    bool found = false;
    while (!found && (o = call_jobs_next(c, SLUICE__JOB_KIND__MAPPING, &at)) != NULL) {
        struct arena scratch;
        arena_init(&scratch, CALL_MEMORY);
        const Sluice__JobInfo *job = call_job_read(&scratch, o);
        found = job != NULL && !job->deleting && strcmp(job->stream, x->job.stream) == 0 &&
                strcmp(job->mapping->function, m->function) == 0 &&
                strcmp(job->mapping->consumer, m->consumer) == 0;
        if (found) {
            char id[LAMBDA_ID_SIZE];
            struct aws_text arn = aws_member_text(c->input, AWS_M_EventSourceArn);
            lambda_mapping_id(job, id);
            call_fail(c, AWS_E_ResourceConflictException,
                      "The event source arn (\" %.*s \") and function (\" %s \") provided mapping "
                      "already exists. Please update or delete the existing mapping with UUID %s",
                      (int)arn.n, arn.p, m->function, id);
        }
        arena_deinit(&scratch);
    }
    return !found;
}

void lambda_CreateEventSourceMapping(struct call *c)
{
    char *id = call_room(c, AWS_REQUEST_ID_SIZE);
    struct lambda_mapping_change *x =
        id != NULL ? change_new(c, SLUICE__JOB_CHANGE__CHANGE__CREATE, id, "Creating") : NULL;
    Sluice__Mapping *m = x != NULL ? lambda_mapping_settings(c, NULL) : NULL;
    if (m == NULL || !parse_source(c, x, m) || !parse_start(c, m) || !resolve_function(c, m) ||
        !check_not_duplicate(c, x, m) || !call_tags(c, &x->job.tags, &x->job.n_tags)) {
        return;
    }
    uint8_t random[16];
    env_random(c->k->env, random, sizeof random);
    aws_request_id(id, random); /* request ids have the format of a UUID */
    x->job.mapping = x->mapping = m;
    x->job.paused = !aws_member_boolean(c->input, AWS_M_Enabled, true);
    call_native(c, FRAME_JOB_CHANGE, &x->m.base, send_mapping_response);
}

/* ---- updating and deleting ---- */

/* Continues after the settings have been updated: pauses or resumes the mapping if the request
 * changed Enabled. */
static void on_updated(struct call *c, const struct sluice_result *r)
{
    struct lambda_mapping_change *x = c->user;
    if (r->code != 0 || !x->toggles_pause) {
        send_mapping_response(c, r);
        return;
    }
    x->toggles_pause = false;
    x->job.mapping = NULL;
    x->m.change =
        x->paused ? SLUICE__JOB_CHANGE__CHANGE__PAUSE : SLUICE__JOB_CHANGE__CHANGE__RESUME;
    call_native(c, FRAME_JOB_CHANGE, &x->m.base, send_mapping_response);
}

void lambda_UpdateEventSourceMapping(struct call *c)
{
    const Sluice__JobInfo *job = lambda_mapping(c);
    if (job != NULL && job->deleting) {
        call_fail_text(c, AWS_E_ResourceInUseException,
                       "Cannot update the event source mapping because it is in use.");
        return;
    }
    struct lambda_mapping_change *x =
        job != NULL ? change_new(c, SLUICE__JOB_CHANGE__CHANGE__UPDATE, job->name, "Updating")
                    : NULL;
    Sluice__Mapping *m = x != NULL ? lambda_mapping_settings(c, job) : NULL;
    if (m == NULL ||
        (aws_member(c->input, AWS_M_FunctionName) != NULL && !resolve_function(c, m))) {
        return;
    }
    x->job.mapping = x->mapping = m;
    x->paused = !aws_member_boolean(c->input, AWS_M_Enabled, !job->paused);
    x->toggles_pause = x->paused != job->paused;
    x->state = !x->toggles_pause ? x->state : x->paused ? "Disabling" : "Enabling";
    call_native(c, FRAME_JOB_CHANGE, &x->m.base, on_updated);
}

void lambda_DeleteEventSourceMapping(struct call *c)
{
    const Sluice__JobInfo *job = lambda_mapping(c);
    struct lambda_mapping_change *x =
        job != NULL ? change_new(c, SLUICE__JOB_CHANGE__CHANGE__DELETE, job->name, "Deleting")
                    : NULL;
    if (x != NULL) {
        x->mapping = job->mapping;
        call_native(c, FRAME_JOB_CHANGE, &x->m.base, send_mapping_response);
    }
}

/* ---- describing ---- */

static void reply_mapping(struct call *c, Sluice__JobStatus *const *statuses)
{
    lambda_write_mapping_status(c, call_writer(c), c->user, statuses[0]);
    call_reply(c);
}

void lambda_GetEventSourceMapping(struct call *c)
{
    const Sluice__JobInfo *job = lambda_mapping(c);
    if (job != NULL) {
        c->user = (void *)(uintptr_t)job;
        call_job_statuses(c, &job, 1, reply_mapping);
    }
}

/* An unqualified name also selects the mappings of the function's versions and aliases. */
static bool calls_function(const Sluice__JobInfo *job, const struct aws_function *f)
{
    char name[JOB_NAME_MAX + 1];
    const char *qualifier = release_split_name(job->mapping->function, name);
    return aws_text_is(f->name, name) &&
           (f->qualifier.n == 0 ||
            aws_text_is(f->qualifier, qualifier[0] != '\0' ? qualifier : RELEASE_LATEST));
}

/* Returns true if the mapping reads `source` and calls `f`. An absent filter matches every
 * mapping. */
static bool mapping_matches(const Sluice__JobInfo *job, const struct aws_arn *source,
                            const struct aws_function *f)
{
    return (source->stream.p == NULL ||
            (aws_text_is(source->stream, job->stream) &&
             (source->consumer.p == NULL ||
              aws_text_is(source->consumer, job->mapping->consumer)))) &&
           (f->name.p == NULL || calls_function(job, f));
}

struct mapping_list {
    struct lambda_page page;
    const Sluice__JobInfo *jobs[LIST_MAX];
    size_t n;
};

static void reply_list(struct call *c, Sluice__JobStatus *const *statuses)
{
    struct mapping_list *list = c->user;
    struct aws_writer *w = call_writer(c);
    aws_member_write_list(w, "EventSourceMappings");
    for (size_t i = 0; i < list->n; i++) {
        aws_write_object(w);
        lambda_write_mapping_status(c, w, list->jobs[i], statuses[i]);
        aws_write_object_end(w);
    }
    aws_write_list_end(w);
    lambda_page_end(c, &list->page);
}

void lambda_ListEventSourceMappings(struct call *c)
{
    struct aws_text text = aws_member_text(c->input, AWS_M_EventSourceArn);
    struct aws_arn source = {.stream = {NULL, 0}};
    struct aws_function f = {.name = {NULL, 0}};
    struct mapping_list *list = call_room(c, sizeof *list);
    if (list == NULL) {
        return;
    }
    if (text.p != NULL && !aws_arn_parse(text, &source)) {
        source.stream = (struct aws_text){"", 0}; /* an ARN of another service matches no mapping */
    }
    if ((aws_member(c->input, AWS_M_FunctionName) != NULL && !lambda_function_name(c, &f)) ||
        !lambda_page_begin(c, &list->page, SLUICE__JOB_KIND__MAPPING, LIST_MAX)) {
        return;
    }
    const Sluice__JobInfo *job;
    list->n = 0;
    while ((job = lambda_page_next(c, &list->page)) != NULL) {
        if (mapping_matches(job, &source, &f)) {
            sluice_assert(list->n < LIST_MAX);
            list->jobs[list->n++] = job;
            lambda_page_count_entry(&list->page);
        }
    }
    c->user = list;
    call_job_statuses(c, list->jobs, list->n, reply_list);
}
