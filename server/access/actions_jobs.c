/* actions_jobs.c: see actions_jobs.h. Jobs have the actions of the AWS service that they stand for.
 * Where AWS cannot pause them, pausing is a change like others. */
#include "server/access/actions_jobs.h"

#include <stdio.h>

#include "proto/base.h"
#include "proto/job.h"
#include "server/state/cluster_map.h"
#include "sluice.pb-c.h"

/* clang-format off */
#define JOB(name) {{{name, ACTION_ON_JOB}}}
#define ALL(name) {{{name, ACTION_ON_ALL}}}
/* clang-format on */

/* The first ones are the changes of JobChange. */
enum {
    CREATE,
    UPDATE,
    PAUSE,
    RESUME,
    DELETE,
    TAG,
    CODE,
    CONCURRENCY,
    ENCRYPTION,
    NO_CONCURRENCY,
    NO_ENCRYPTION,
    UNTAG,
    LIST,
    DESCRIBE,
    ACTIONS
};

static const struct action_choice of_kinds[][ACTIONS] = {
    [SLUICE__JOB_KIND__DELIVERY] =
        {
            [CREATE] = JOB("firehose:CreateDeliveryStream"),
            [UPDATE] = JOB("firehose:UpdateDestination"),
            [PAUSE] = JOB("firehose:UpdateDestination"),
            [RESUME] = JOB("firehose:UpdateDestination"),
            [DELETE] = JOB("firehose:DeleteDeliveryStream"),
            [TAG] = JOB("firehose:TagDeliveryStream"),
            [ENCRYPTION] = JOB("firehose:StartDeliveryStreamEncryption"),
            [NO_ENCRYPTION] = JOB("firehose:StopDeliveryStreamEncryption"),
            [UNTAG] = JOB("firehose:UntagDeliveryStream"),
            [LIST] = ALL("firehose:ListDeliveryStreams"),
            [DESCRIBE] = JOB("firehose:DescribeDeliveryStream"),
        },
    [SLUICE__JOB_KIND__MAPPING] =
        {
            [CREATE] = ALL("lambda:CreateEventSourceMapping"),
            [UPDATE] = JOB("lambda:UpdateEventSourceMapping"),
            [PAUSE] = JOB("lambda:UpdateEventSourceMapping"),
            [RESUME] = JOB("lambda:UpdateEventSourceMapping"),
            [DELETE] = JOB("lambda:DeleteEventSourceMapping"),
            [TAG] = JOB("lambda:TagResource"),
            [UNTAG] = JOB("lambda:UntagResource"),
            [LIST] = ALL("lambda:ListEventSourceMappings"),
            [DESCRIBE] = JOB("lambda:GetEventSourceMapping"),
        },
    [SLUICE__JOB_KIND__QUERY] =
        {
            [CREATE] = JOB("kinesisanalytics:CreateApplication"),
            [UPDATE] = JOB("kinesisanalytics:UpdateApplication"),
            [PAUSE] = JOB("kinesisanalytics:StopApplication"),
            [RESUME] = JOB("kinesisanalytics:StartApplication"),
            [DELETE] = JOB("kinesisanalytics:DeleteApplication"),
            [TAG] = JOB("kinesisanalytics:TagResource"),
            [UNTAG] = JOB("kinesisanalytics:UntagResource"),
            [LIST] = ALL("kinesisanalytics:ListApplications"),
            [DESCRIBE] = JOB("kinesisanalytics:DescribeApplication"),
        },
    [SLUICE__JOB_KIND__FUNCTION] =
        {
            [CREATE] = JOB("lambda:CreateFunction"),
            [UPDATE] = JOB("lambda:UpdateFunctionConfiguration"),
            [PAUSE] = JOB("lambda:PutFunctionConcurrency"),
            [RESUME] = JOB("lambda:DeleteFunctionConcurrency"),
            [CONCURRENCY] = JOB("lambda:PutFunctionConcurrency"),
            [NO_CONCURRENCY] = JOB("lambda:DeleteFunctionConcurrency"),
            [DELETE] = JOB("lambda:DeleteFunction"),
            [TAG] = JOB("lambda:TagResource"),
            [UNTAG] = JOB("lambda:UntagResource"),
            /* Who creates a function gives it its code; controller_jobs.c has the rest. */
            [CODE] = {{{"lambda:UpdateFunctionCode", ACTION_ON_JOB},
                       {"lambda:CreateFunction", ACTION_ON_JOB}}},
            [LIST] = ALL("lambda:ListFunctions"),
            [DESCRIBE] = {{{"lambda:GetFunction", ACTION_ON_JOB},
                           {"lambda:GetFunctionConfiguration", ACTION_ON_JOB}}},
        },
};
static const struct action_choice run_jobs = {{{"sluice:RunJobs", ACTION_ON_CLUSTER}}};

static bool known(int kind)
{
    return kind > SLUICE__JOB_KIND__JOB_NONE && (unsigned)kind < ARRAY_LEN(of_kinds);
}

const struct action_choice *actions_describe_job(int kind)
{
    return &of_kinds[known(kind) ? kind : SLUICE__JOB_KIND__DELIVERY][DESCRIBE];
}

/* Returns the column of of_kinds for a change. AWS has other actions for removing a setting. */
static unsigned action_of_change(const Sluice__JobChange *m)
{
    const Sluice__JobInfo *job = m->job;
    if (m->change == SLUICE__JOB_CHANGE__CHANGE__CONCURRENCY) {
        bool limited = job->paused || (job->function != NULL && job->function->processes > 0);
        return limited ? CONCURRENCY : NO_CONCURRENCY;
    }
    if (m->change == SLUICE__JOB_CHANGE__CHANGE__ENCRYPTION) {
        return job->encryption == SLUICE__JOB_INFO__ENCRYPTION__ENABLED ? ENCRYPTION
                                                                        : NO_ENCRYPTION;
    }
    return m->change;
}

unsigned actions_job_change(struct actions *a, const struct action_choice **all)
{
    const Sluice__JobChange *m = (const Sluice__JobChange *)a->message;
    int kind = m->job != NULL ? (int)m->job->kind : SLUICE__JOB_KIND__JOB_NONE;
    unsigned n = 0;
    a->subject.account = m->account;
    a->subject.job_kind = kind;
    a->subject.job = m->job != NULL ? m->job->name : "";
    a->tags = (struct action_tags){.drop = m->untag, .n_drop = m->n_untag};
    if (!known(kind) || (unsigned)m->change > SLUICE__JOB_CHANGE__CHANGE__ENCRYPTION ||
        of_kinds[kind][m->change].any[0].name == NULL) {
        all[n++] = &run_jobs; /* malformed: it comes to nothing, but is no gap */
        return n;
    }
    bool tags = m->change == SLUICE__JOB_CHANGE__CHANGE__TAG;
    bool sets = m->job->n_tags > 0 && (tags || m->change == SLUICE__JOB_CHANGE__CHANGE__CREATE);
    a->tags.set = m->job->tags;
    a->tags.n_set = m->job->n_tags;
    if (!tags) {
        all[n++] = &of_kinds[kind][action_of_change(m)];
    }
    if (sets || (tags && m->n_untag == 0)) {
        all[n++] = &of_kinds[kind][TAG];
    }
    if (m->n_untag > 0) {
        all[n++] = &of_kinds[kind][UNTAG];
    }
    return n;
}

unsigned actions_job_list(struct actions *a, const struct action_choice **all)
{
    const Sluice__JobList *m = (const Sluice__JobList *)a->message;
    unsigned n = 0;
    a->subject.account = m->account;
    a->subject.job_kind = (int)m->kind;
    a->subject.job = m->name;
    if (m->all_accounts) {
        all[n++] = &run_jobs;
    } else if (known((int)m->kind)) {
        all[n++] = &of_kinds[m->kind][m->name[0] != '\0' ? DESCRIBE : LIST];
    } else {
        for (int kind = SLUICE__JOB_KIND__DELIVERY; known(kind); kind++) {
            all[n++] = &of_kinds[kind][LIST];
        }
    }
    return n;
}

unsigned actions_job_status(struct actions *a, const struct action_choice **all)
{
    const Sluice__JobStatusQuery *m = (const Sluice__JobStatusQuery *)a->message;
    a->subject.account = m->account;
    a->subject.job_kind = (int)m->kind;
    a->subject.job = m->name;
    all[0] = known((int)m->kind) ? &of_kinds[m->kind][m->name[0] != '\0' ? DESCRIBE : LIST]
                                 : &run_jobs; /* the request is invalid */
    return 1;
}

/* The application is the job's own, so whoever acts for it has the right; controller_jobs.c sees to it
 * that nobody else gets the secrets. */
unsigned actions_job_task(struct actions *a, const struct action_choice **all)
{
    static const struct action_choice use = {{{"sluice:UseApplication", ACTION_ON_APPLICATION}}};
    const Sluice__JobTask *m = (const Sluice__JobTask *)a->message;
    snprintf(a->stream, sizeof a->stream, "%c%s:%.64s", APPLICATION_MARK, job_noun(m->kind),
             m->name);
    a->subject.account = m->account;
    a->subject.stream = a->stream;
    all[0] = &use;
    return 1;
}

unsigned actions_connection_change(struct actions *a, const struct action_choice **all)
{
    static const struct action_choice changes[] = {
        [SLUICE__CONNECTION_CHANGE__CHANGE__CREATE] = {{{"sluice:CreateConnection",
                                                         ACTION_ON_CONNECTION}}},
        [SLUICE__CONNECTION_CHANGE__CHANGE__UPDATE] = {{{"sluice:UpdateConnection",
                                                         ACTION_ON_CONNECTION}}},
        [SLUICE__CONNECTION_CHANGE__CHANGE__DELETE] = {{{"sluice:DeleteConnection",
                                                         ACTION_ON_CONNECTION}}},
    };
    const Sluice__ConnectionChange *m = (const Sluice__ConnectionChange *)a->message;
    a->subject.account = m->account;
    a->subject.connection = m->connection != NULL ? m->connection->name : "";
    all[0] = &changes[(unsigned)m->change < ARRAY_LEN(changes) ? m->change : 0];
    return 1;
}

unsigned actions_connection_list(struct actions *a, const struct action_choice **all)
{
    static const struct action_choice list = {{{"sluice:ListConnections", ACTION_ON_ALL}}};
    static const struct action_choice one = {{{"sluice:DescribeConnection", ACTION_ON_CONNECTION},
                                              {"sluice:ListConnections", ACTION_ON_ALL}}};
    const Sluice__ConnectionList *m = (const Sluice__ConnectionList *)a->message;
    a->subject.account = m->account;
    a->subject.connection = m->name;
    all[0] = m->name[0] != '\0' ? &one : &list;
    return 1;
}

unsigned actions_invoke(struct actions *a, const struct action_choice **all)
{
    static const struct action_choice call = {{{"lambda:InvokeFunction", ACTION_ON_JOB}}};
    const Sluice__Invoke *m = (const Sluice__Invoke *)a->message;
    a->subject.account = m->account;
    a->subject.job_kind = SLUICE__JOB_KIND__FUNCTION;
    a->subject.job = m->function;
    all[0] = &call;
    return 1;
}

unsigned actions_work(const struct action_choice **all)
{
    all[0] = &run_jobs;
    return 1;
}

/* To have one run at all. Each stream that it reads is asked about when it is read. */
unsigned actions_statement(struct actions *a, const struct action_choice **all)
{
    static const struct action_choice run = ALL("kinesisanalytics:RunStatement");
    a->subject.account = ((const Sluice__Statement *)a->message)->account;
    all[0] = &run;
    return 1;
}
