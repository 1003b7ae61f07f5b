/* query_acknowledge.c: `sluice query acknowledge`, which ends the warnings about the records that
 * a query has left out so far, and its stop after a recovery. */
#include "client/cli/jobs/job.h"

static int run_acknowledge(struct cli *c)
{
    Sluice__JobListReply *jobs;
    int status = cli_job_fetch(c, SLUICE__JOB_KIND__QUERY, c->words[0], "", &jobs);
    if (status != CLI_DONE) {
        return status;
    }
    struct cli_job_state s;
    cli_job_state(c, jobs, &s);
    json_decref(s.omitted);
    cli_free(jobs);
    if (!s.known) {
        return cli_error("cannot count the failures of query %s: %s", c->words[0], s.reason);
    }
    Sluice__JobChange change = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    change.change = SLUICE__JOB_CHANGE__CHANGE__ACKNOWLEDGE;
    job.kind = SLUICE__JOB_KIND__QUERY;
    job.failures_acknowledged = s.status.failures;
    return cli_job_change(c, &change, &job, "acknowledged");
}

const struct cli_command cli_query_acknowledge = {
    "query",
    "acknowledge",
    "NAME",
    1,
    1,
    "Accept the late and failed records that a query has left out so far. A SELECT on its view "
    "then warns only of later ones. The dead letters are kept. A query that has stopped because "
    "of a recovery or a restore continues with the results that it has.",
    {{.name = NULL}},
    run_acknowledge};
