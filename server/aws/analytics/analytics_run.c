/* analytics_run.c: StartApplication and StopApplication.
 *
 * A start with an explicit position has three steps: wait for the remaining workers to finish;
 * reset the query's application to that position, unless no worker has ever read for it; and resume
 * the query. */
#include <string.h>

#include "server/aws/analytics/analytics_impl.h"
#include "proto/internal_stream.h"
#include "server/lane/clocks.h"

/* State of one StartApplication call. It lives in the call's arena. */
struct analytics_start {
    Sluice__JobChange m;
    Sluice__JobInfo job;
    Sluice__Query query;
    Sluice__Position at;
    struct internal_name group; /* name of the application's hidden stream */
};

static void send_resume(struct call *c)
{
    struct analytics_start *s = c->user;
    s->m.change = SLUICE__JOB_CHANGE__CHANGE__RESUME;
    call_native(c, FRAME_JOB_CHANGE, &s->m.base, analytics_on_changed);
}

static void reset_done(const struct sluice_result *r, void *user)
{
    struct call *c = user;
    /* If no worker has joined yet, or the hidden stream does not exist, there is nothing to reset:
     * the first worker takes the position from the query. */
    bool never = r->code == SLUICE_E_INVALID || r->code == SLUICE_E_NOT_FOUND;
    if (c->gone) {
        call_release(c);
        return;
    }
    if (r->code == 0 || never) {
        ((struct analytics_start *)c->user)->m.kafka_output = true;
        send_resume(c);
    } else {
        analytics_error(c, r);
    }
    call_release(c);
}

static void send_reset(struct call *c, bool quiet)
{
    struct analytics_start *s = c->user;
    if (!quiet) {
        call_fail(c, AWS_E_ResourceInUseException, "Application %s is still stopping.",
                  s->job.name);
        return;
    }
    struct front_client *client = call_client(c);
    if (client == NULL) {
        return;
    }
    Sluice__ApplicationReset m = SLUICE__APPLICATION_RESET__INIT;
    const struct sluice_call_options o = {.timeout_ms = CALL_NATIVE_MS, .stream = s->group.text};
    m.start = &s->at;
    call_hold(c);
    int code = front_call(client, FRAME_APPLICATION_RESET, &m.base, &o, reset_done, c);
    if (code != 0) {
        analytics_error(c, &(struct sluice_result){.code = code});
        call_release(c);
    }
}

/* Sets *out to the starting position, which must be the same for all inputs: "NOW", "TRIM_HORIZON",
 * or NULL for where they stopped. Returns false if the call has been failed. */
static bool parse_start_position(struct call *c, const Sluice__JobInfo *job, const char **out)
{
    const struct aws_value *all = aws_member(c->input, AWS_M_InputConfigurations);
    struct aws_text first = {NULL, 0};
    struct analytics_application a;
    if (!application_read(c, job, &a)) {
        return false;
    }
    bool ok = true;
    for (uint32_t i = 0; ok && i < all->list.n; i++) {
        const struct aws_value *v = &all->list.v[i];
        struct aws_text at = aws_member_text(
            aws_member(v, AWS_M_InputStartingPositionConfiguration), AWS_M_InputStartingPosition);
        ok = application_item(c, &a, INPUTS, aws_member_text(v, AWS_M_Id), NULL) != NULL;
        if (ok && i > 0 && (at.n != first.n || (at.n > 0 && memcmp(at.p, first.p, at.n) != 0))) {
            ok = analytics_refuse(
                c, "All inputs of an application must have the same InputStartingPosition.");
        }
        first = at;
    }
    application_close(&a);
    if (ok) { /* after a failure the request's memory is no longer valid */
        *out = aws_text_is(first, "NOW")            ? "NOW"
               : aws_text_is(first, "TRIM_HORIZON") ? "TRIM_HORIZON"
                                                    : NULL;
    }
    return ok;
}

/* Returns true if the application is stopped and has code and an input. Otherwise fails or reruns
 * the call. */
static bool can_start(struct call *c, const Sluice__JobInfo *job)
{
    if (job->deleting || !job->paused) {
        if (!call_refresh(c)) {
            call_fail(c, AWS_E_ResourceInUseException, "Application %s is %s.", job->name,
                      job->deleting ? "being deleted" : "already running");
        }
        return false;
    }
    if (job->query->n_inputs == 0 || job->query->text[0] == '\0') {
        if (!call_refresh(c)) {
            call_fail(c, AWS_E_InvalidApplicationConfigurationException,
                      "Application %s has no %s yet.", job->name,
                      job->query->text[0] == '\0' ? "code" : "input");
        }
        return false;
    }
    return true;
}

void analytics_StartApplication(struct call *c)
{
    const Sluice__JobInfo *job = analytics_job(c);
    const char *at = NULL;
    if (job == NULL || !can_start(c, job) || !parse_start_position(c, job, &at)) {
        return;
    }
    struct analytics_start *s = call_room(c, sizeof *s);
    if (s == NULL) {
        return;
    }
    sluice__job_change__init(&s->m);
    call_job_init(c, &s->job, SLUICE__JOB_KIND__QUERY, job->name);
    sluice__query__init(&s->query);
    sluice__position__init(&s->at);
    s->m.job = &s->job;
    s->query.start = &s->at;
    c->user = s;
    /* NOW is the time of the call, not of the worker's start, so records put in between are
     * included. TRIM_HORIZON also carries the time, because a query restarts only if its start
     * position differs from before (plan.c). */
    bool oldest = at != NULL && strcmp(at, "TRIM_HORIZON") == 0;
    s->at.kind = oldest ? SLUICE__POSITION__KIND__TRIM_HORIZON : SLUICE__POSITION__KIND__AT_TIME;
    s->at.time_ms = clocks_latest_start(c->k->env, groups_links(c->k->lane->groups),
                                        c->k->lane->map, env_wall_ms(c->k->env));
    if (at != NULL) {
        s->job.query = &s->query;
        s->group = internal_job_items(job->kind, job->name);
        analytics_wait_idle(c, job->name, send_reset);
        return;
    }
    bool fresh =
        job->query->start != NULL && job->query->start->kind == SLUICE__POSITION__KIND__LATEST;
    s->job.query = fresh ? &s->query : NULL;
    send_resume(c);
}

/* Responds to StopApplication even if workers remain: they only write what they would also write
 * after another start. */
static void on_stopped(struct call *c, bool quiet)
{
    (void)quiet;
    call_writer(c);
    call_reply(c);
}

static void on_paused(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        analytics_error(c, r);
    } else {
        analytics_wait_idle(c, c->user, on_stopped);
    }
}

void analytics_StopApplication(struct call *c)
{
    const Sluice__JobInfo *job = analytics_job(c);
    if (job == NULL) {
        return;
    }
    if (job->deleting || job->paused) {
        if (!call_refresh(c)) {
            call_fail(c, AWS_E_ResourceInUseException, "Application %s is %s.", job->name,
                      job->deleting ? "being deleted" : "not running");
        }
        return;
    }
    Sluice__JobInfo which;
    Sluice__JobChange m = call_job_change(c, SLUICE__JOB_CHANGE__CHANGE__PAUSE, &which,
                                          SLUICE__JOB_KIND__QUERY, job->name);
    c->user = job->name;
    call_native(c, FRAME_JOB_CHANGE, &m.base, on_paused);
}
