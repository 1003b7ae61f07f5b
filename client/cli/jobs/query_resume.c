/* query_resume.c: `sluice query resume --start`, which restarts a paused query from another
 * position.
 *
 * It takes the same three steps as AWS's StartApplication (server/aws/analytics/analytics_run.c).
 * It waits for workers that are still reading. It resets the query's application, unless no worker
 * has ever read for it. Then it resumes the query with the position, which makes the partitions
 * discard their earlier data. */
#include "client/cli/streams/app.h"
#include "client/cli/jobs/query.h"
#include "client/cli/undo.h"

#include <string.h>

#include "client/common/replay_check.h"
#include "proto/job.h"

enum { IDLE_TIMEOUT_MS = 30000, POLL_MS = 200 };

/* Sets *may_have_changelog if the query may read a stream from its oldest record. */
static int require_paused(struct cli *c, bool *may_have_changelog)
{
    Sluice__JobListReply *reply;
    int status = cli_job_fetch(c, SLUICE__JOB_KIND__QUERY, c->words[0], "", &reply);
    if (status == CLI_DONE) {
        *may_have_changelog = replay_may_read_changelog(reply->jobs[0]->query);
        status = reply->jobs[0]->paused
                     ? CLI_DONE
                     : cli_error("query %s is running: run 'sluice query pause %s' first",
                                 c->words[0], c->words[0]);
        cli_free(reply);
    }
    return status;
}

int query_resume_confirm(struct cli *c)
{
    Sluice__JobListReply *reply;
    int status = cli_job_fetch(c, SLUICE__JOB_KIND__QUERY, c->words[0], "", &reply);
    if (status != CLI_DONE) {
        return status;
    }
    json_t *sources = reply->jobs[0]->paused ? replay_list_restart_sources(reply->jobs[0]) : NULL;
    struct replay_check check = {.sources = sources};
    char reason[ERR_MAX];
    replay_check_init(&check);
    cli_run_series(c, &check.series);
    if (replay_check_finds_loss(&check, reason)) {
        cli_error("warning: this discards the state of query %s, and %s", c->words[0], reason);
        status = cli_accept_loss(c);
    }
    replay_check_deinit(&check);
    json_decref(sources);
    cli_free(reply);
    return status;
}

static bool has_no_workers(struct cli *c, char *group)
{
    Sluice__Application m = SLUICE__APPLICATION__INIT;
    const struct sluice_call_options o = {.stream = group};
    Sluice__ApplicationReply *reply;
    int code = cli_ask(c, FRAME_APPLICATION, &m.base, &o, &reply, NULL, 0);
    bool none = code == SLUICE_E_NOT_FOUND || (code == 0 && reply->application->n_workers == 0);
    if (code == 0) {
        cli_free(reply);
    }
    return none;
}

static int wait_for_no_workers(struct cli *c, char *group)
{
    for (unsigned waited = 0; !has_no_workers(c, group); waited += POLL_MS) {
        if (waited >= IDLE_TIMEOUT_MS) {
            return cli_error("workers are still stopping query %s: try again shortly", c->words[0]);
        }
        cli_sleep(c, POLL_MS);
    }
    return CLI_DONE;
}

static int reset_application(struct cli *c, char *group, Sluice__Position *start)
{
    char message[SLUICE_MESSAGE_MAX];
    Sluice__ApplicationReset m = SLUICE__APPLICATION_RESET__INIT;
    const struct sluice_call_options o = {.stream = group};
    Sluice__ApplicationReply *reply;
    m.start = start;
    int code = cli_ask(c, FRAME_APPLICATION_RESET, &m.base, &o, &reply, message, sizeof message);
    if (code == 0) {
        cli_free(reply);
        return CLI_DONE;
    }
    /* No worker has joined yet, or the application does not exist. The first worker then takes the
     * position from the query. */
    bool never_started = code == SLUICE_E_INVALID || code == SLUICE_E_NOT_FOUND;
    return never_started ? CLI_DONE
                         : cli_error("query %s: %s", c->words[0],
                                     message[0] != '\0' ? message : sluice_error_text(code));
}

int query_resume_from(struct cli *c, Sluice__Position *start)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Query query = SLUICE__QUERY__INIT;
    char application[JOB_FULL_NAME_MAX + 1], group[APP_GROUP_NAME];
    snprintf(application, sizeof application, "query:%.64s", c->words[0]);
    app_group(application, group);
    bool may_have_changelog = false;
    int status = require_paused(c, &may_have_changelog);
    if (start->kind != SLUICE__POSITION__KIND__AT_TIME) {
        /* Set a time for TRIM_HORIZON too, so that the start differs from the previous one and
         * yields a new plan. */
        start->time_ms = env_wall_ms(c->env);
    }
    status = status == CLI_DONE ? wait_for_no_workers(c, group) : status;
    struct cli_undo undo = {0};
    status = status == CLI_DONE ? cli_undo_prepare(c, &undo, NULL) : status;
    /* An application that starts at a time omits the shards that were closed before it. Workers of
     * engine 2 apply the query's own start to the streams that are no changelog. */
    Sluice__Position oldest = SLUICE__POSITION__INIT;
    oldest.kind = SLUICE__POSITION__KIND__TRIM_HORIZON;
    if (status == CLI_DONE) {
        status = reset_application(c, group, may_have_changelog ? &oldest : start);
    }
    if (status == CLI_DONE) {
        query.start = start;
        job.kind = SLUICE__JOB_KIND__QUERY;
        job.query = &query;
        m.change = SLUICE__JOB_CHANGE__CHANGE__RESUME;
        m.kafka_output = true;
        status = cli_job_change(c, &m, &job, "resumed");
    }
    if (status == CLI_DONE) {
        cli_undo_print(c, &undo);
    }
    return status;
}
