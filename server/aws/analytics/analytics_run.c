/* analytics_run.c: applications started and stopped.
 *
 * A start that says where to begin is three steps: workers that still read finish; the query's application is reset to
 * that position, unless no worker has ever read for it; and the query is resumed. */
#include <stdio.h>
#include <string.h>

#include "server/aws/analytics/analytics_impl.h"

/* In the call's arena. */
struct start {
    Sluice__JobChange m;
    Sluice__JobInfo job;
    Sluice__Query query;
    Sluice__Position at;
    char group[NAME_MAX_LEN + 1]; /* the application's hidden stream */
};

static void resume(struct call *c)
{
    struct start *s = c->user;
    s->m.change = SLUICE__JOB_CHANGE__CHANGE__RESUME;
    call_native(c, FRAME_JOB_CHANGE, &s->m.base, analytics_changed);
}

static void reset_done(const struct sluice_result *r, void *user)
{
    struct call *c = user;
    /* No worker has come yet, or there is not even a place for one: the first one looks at the query. */
    bool never = r->code == SLUICE_E_INVALID || r->code == SLUICE_E_NOT_FOUND;
    if (c->gone) {
        call_release(c);
        return;
    }
    if (r->code == 0 || never) {
        resume(c);
    } else {
        analytics_error(c, r);
    }
    call_release(c);
}

static void reset(struct call *c, bool quiet)
{
    struct start *s = c->user;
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
    const struct sluice_call_options o = {.timeout_ms = CALL_NATIVE_MS, .stream = s->group};
    m.start = &s->at;
    call_hold(c);
    int code = front_call(client, FRAME_APPLICATION_RESET, &m.base, &o, reset_done, c);
    if (code != 0) {
        analytics_error(c, &(struct sluice_result){.code = code});
        call_release(c);
    }
}

/* Where the inputs shall begin; they do so together. NULL: where they stopped. False: answered. */
static bool position_of(struct call *c, const Sluice__JobInfo *job, const char **out)
{
    const struct aws_value *all = aws_member(c->input, AWS_M_InputConfigurations);
    struct aws_text first = {NULL, 0};
    struct application a;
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
                c, "All inputs of an application begin at the same InputStartingPosition.");
        }
        first = at;
    }
    application_close(&a);
    if (ok) { /* else the input is gone */
        *out = aws_text_is(first, "NOW")            ? "NOW"
               : aws_text_is(first, "TRIM_HORIZON") ? "TRIM_HORIZON"
                                                    : NULL;
    }
    return ok;
}

/* False: answered. */
static bool can_start(struct call *c, const Sluice__JobInfo *job)
{
    if (job->deleting || !job->paused) {
        if (!call_refresh(c)) {
            call_fail(c, AWS_E_ResourceInUseException, "Application %s is %s.", job->name,
                      job->deleting ? "being deleted" : "running already");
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
    if (job == NULL || !can_start(c, job) || !position_of(c, job, &at)) {
        return;
    }
    struct start *s = call_room(c, sizeof *s);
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
    /* NOW is the time of the call, not when a worker comes to it: records that are put in between count.
     * TRIM_HORIZON has the time as well: a query that starts elsewhere than before begins anew (plan.c). */
    bool oldest = at != NULL && strcmp(at, "TRIM_HORIZON") == 0;
    s->at.kind = oldest ? SLUICE__POSITION__KIND__TRIM_HORIZON : SLUICE__POSITION__KIND__AT_TIME;
    s->at.time_ms = env_wall_ms(c->k->env);
    if (at != NULL) {
        s->job.query = &s->query;
        snprintf(s->group, sizeof s->group, "%c%s:%s", APPLICATION_MARK, job_noun(job->kind),
                 job->name);
        analytics_quiet(c, job->name, reset);
        return;
    }
    bool fresh =
        job->query->start != NULL && job->query->start->kind == SLUICE__POSITION__KIND__LATEST;
    s->job.query = fresh ? &s->query : NULL;
    resume(c);
}

/* Those that go on for longer write what they would write after another start, too. */
static void stopped(struct call *c, bool quiet)
{
    (void)quiet;
    call_writer(c);
    call_reply(c);
}

static void paused(struct call *c, const struct sluice_result *r)
{
    if (r->code != 0) {
        analytics_error(c, r);
    } else {
        analytics_quiet(c, c->user, stopped);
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
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo which;
    call_job_init(c, &which, SLUICE__JOB_KIND__QUERY, job->name);
    m.change = SLUICE__JOB_CHANGE__CHANGE__PAUSE;
    m.job = &which;
    c->user = job->name;
    call_native(c, FRAME_JOB_CHANGE, &m.base, paused);
}
