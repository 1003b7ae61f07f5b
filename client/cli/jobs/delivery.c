/* sluice delivery create|list|describe|update|pause|resume|delete: streams that are written to S3,
 * OpenSearch, databases or HTTP endpoints. */
#include "client/cli/jobs/delivery.h"

#include <stdlib.h>
#include <string.h>

#include "client/common/moment.h"
#include "proto/job.h"

#define TEXT(s) ((char *)(uintptr_t)(s))
#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name
#define KIND SLUICE__JOB_KIND__DELIVERY

/* ---- output ---- */

static json_t *to_json(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    char target[256] = "";
    const Sluice__Delivery *d = job->delivery;
    json_t *out = cli_job_json(job, s);
    json_object_set_new(out, "from", json_string(job->stream));
    json_object_set_new(out, "to", json_string(d != NULL ? delivery_target(d, target) : ""));
    return out;
}

static void print_settings(const Sluice__Delivery *d)
{
    char text[256], bytes[32];
    uint64_t ms = d->buffer_ms != 0 ? d->buffer_ms : 300000;
    printf("to          %s\nconnection  %s\n", delivery_target(d, text),
           d->connection[0] != '\0' ? d->connection : "the default");
    printf("writes      every %llu s, or %s of a shard\n", (unsigned long long)(ms / 1000),
           cli_bytes((double)(d->buffer_bytes != 0 ? d->buffer_bytes : 5 << 20), bytes));
    if (d->backup != NULL) {
        printf("%-12ss3://%s/%s\n", d->backup_all ? "all also to" : "failures to",
               d->backup->bucket, d->backup->prefix);
    }
    if (d->transform != NULL) {
        bool function = d->transform->function[0] != '\0';
        printf("transforms  %s%s\n", function ? "function:" : "",
               function ? d->transform->function : d->transform->connection);
    }
}

static void print_state(const struct cli_job_state *s)
{
    char time[32];
    if (s->status.started) {
        printf("records     %llu read, %llu written, %llu failed, %llu left out\n",
               (unsigned long long)s->sum.records_in, (unsigned long long)s->sum.records_out,
               (unsigned long long)s->sum.records_failed,
               (unsigned long long)s->sum.records_dropped);
    }
    if (s->status.written_ms != 0) {
        cli_time_text(s->status.written_ms, time);
        printf("last write  %s\n", time);
    }
    cli_job_print_lag(s);
}

/* ---- looking ---- */

static void cells(struct cli_table *t, const Sluice__JobInfo *job)
{
    char target[256];
    cli_table_cell(t, "%s", job->stream[0] != '\0' ? job->stream : "direct puts");
    cli_table_cell(t, "%s", job->delivery != NULL ? delivery_target(job->delivery, target) : "");
}

static int list(struct cli *c)
{
    static const struct cli_job_list deliveries = {KIND, .titles = {"FROM", "TO"}, .cells = cells,
                                                   .json = to_json};
    return cli_job_list(c, &deliveries);
}

const struct cli_command cli_delivery_list = {
    "delivery",       "list", "", 0, 0, "List the deliveries, where they go, and how they are.",
    {{.name = NULL}}, list};

static int describe(struct cli *c)
{
    Sluice__JobListReply *reply;
    struct cli_job_state s;
    int status = cli_job_fetch(c, KIND, c->words[0], "", &reply);
    if (status != CLI_DONE) {
        return status;
    }
    const Sluice__JobInfo *job = reply->jobs[0];
    cli_job_state(c, reply, &s);
    if (c->json) {
        cli_print_json(to_json(job, &s));
    } else {
        printf("name        %s\n", job->name);
        cli_job_print_state(&s);
        printf("from        %s\n",
               job->stream[0] != '\0' ? job->stream : "records that are put to it directly");
        if (job->delivery != NULL) {
            print_settings(job->delivery);
        }
        print_state(&s);
        cli_job_print_origin(job);
    }
    cli_free(reply);
    return status;
}

const struct cli_command cli_delivery_describe = {
    "delivery",
    "describe",
    "NAME",
    1,
    1,
    "Show a delivery: its settings, its state with the reason, and how far it is behind.",
    {{.name = NULL}},
    describe};

/* ---- changing ---- */

static int change(struct cli *c, Sluice__JobChange__Change what, Sluice__JobInfo *job,
                  uint64_t version, const char *done)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    m.change = what;
    m.version = version;
    job->kind = KIND;
    return cli_job_change(c, &m, job, done);
}

static int create(struct cli *c)
{
    struct delivery_options o;
    struct cli_tags tags;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    int status = CLI_USAGE;
    if (!cli_tags(c, "tags", true, &tags)) {
        return status;
    }
    if (delivery_options_read(c, NULL, &o)) {
        job.stream = TEXT(cli_value(c, "from") != NULL ? cli_value(c, "from") : "");
        job.delivery = &o.delivery;
        job.tags = tags.list;
        job.n_tags = tags.n;
        status = change(c, CHANGE(CREATE), &job, 0, "created");
    }
    delivery_options_free(&o);
    cli_tags_free(&tags);
    return status;
}

static int update(struct cli *c)
{
    Sluice__JobListReply *reply;
    struct delivery_options o;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    int status = cli_job_fetch(c, KIND, c->words[0], "", &reply);
    if (status != CLI_DONE) {
        return status;
    }
    status = CLI_USAGE;
    if (reply->jobs[0]->delivery == NULL) {
        status = cli_error("the node's answer has no settings");
    } else if (delivery_options_read(c, reply->jobs[0]->delivery, &o)) {
        job.delivery = &o.delivery;
        status = change(c, CHANGE(UPDATE), &job, reply->jobs[0]->version, "updated");
        delivery_options_free(&o);
    }
    cli_free(reply);
    return status;
}

static int pause_it(struct cli *c)
{
    return cli_job_simply(c, KIND, CHANGE(PAUSE), "paused");
}
static int resume(struct cli *c)
{
    return cli_job_simply(c, KIND, CHANGE(RESUME), "resumed");
}
static int delete (struct cli *c)
{
    return cli_job_simply(c, KIND, CHANGE(DELETE), "deleted");
}

static int logs(struct cli *c)
{
    return cli_job_logs(c, KIND);
}

#define OPTIONS \
    {"connection", "NAME", "to go there by (default: the default of its kind)"}, \
        {"gzip", NULL, "compress with gzip"}, \
        {"compression", "KIND", "none, gzip, zstd, snappy, hadoop-snappy or zip"}, \
        {"format", "FORMAT", "as-is, lines (a line feed after each record) or parquet"}, \
        {"every", "TIME", "write after this time: 1s to 15m (default 5m)"}, \
        {"buffer", "BYTES", "or when a shard has so much: 1m to 128m (default 5m)"}, \
        {"retry", "TIME", "try a failed write again for so long, up to 2h (default 5m)"}, \
        {"backup", "s3://BUCKET/PREFIX", "where records go that cannot be written"}, \
        {"backup-connection", "NAME", "for --backup"}, \
        {"backup-all", NULL, "all records go to --backup as well"}, \
        {"error-prefix", "PREFIX", "of objects in S3 that hold failed records"}, \
        {"partition", "NAME=QUERY,...", \
         "keys for !{partitionKeyFromQuery:NAME} in the prefix, by jq"}, \
        {"rotate", "TIME", "a new index of OpenSearch every hour, day, week or month"}, \
        {"id", "FIELD", "field of a record that is its document's id in OpenSearch"}, \
        {"columns", "COLUMN=FIELD,...", \
         "columns of the table, and the record's fields for them. For Parquet COLUMN:TYPE=FIELD"}, \
        {"attributes", "NAME=VALUE,...", "common attributes for an HTTP endpoint"}, \
        {"staging", "s3://BUCKET/PREFIX", "where rows wait for Redshift"}, \
        {"copy-options", "TEXT", "of Redshift's COPY (default: JSON)"}, \
        {"staging-connection", "NAME", "for --staging"}, \
    { \
        "transform", "FUNCTION", \
            "send the records through this first: function:NAME, or a connection of kind http" \
    }

const struct cli_command cli_delivery_create = {
    "delivery",
    "create",
    "NAME",
    1,
    1,
    "Write the records of a stream to a store, for as long as the delivery exists.",
    {{"from", "STREAM", "stream to read (default: what is put to the delivery directly)"},
     {"to", "TARGET",
      "s3://BUCKET/PREFIX, opensearch:INDEX, postgres:TABLE, redshift:TABLE or http"},
     {"start", "POSITION", "trim-horizon (default), latest or a time: " MOMENT_FORMS},
     {"tags", "KEY=VALUE,...", "tags of the delivery"},
     OPTIONS},
    create};
const struct cli_command cli_delivery_update = {
    "delivery",
    "update",
    "NAME",
    1,
    1,
    "Change a delivery. What is not given stays. It has the rights of whoever updated it last.",
    {{"to", "TARGET", "another bucket, prefix, index or table"}, OPTIONS},
    update};
const struct cli_command cli_delivery_pause = {
    "delivery",
    "pause",
    "NAME",
    1,
    1,
    "Stop writing. Records wait in the stream, while it keeps them.",
    {{.name = NULL}},
    pause_it};
const struct cli_command cli_delivery_resume = {
    "delivery",       "resume", "NAME", 1, 1, "Go on where a paused delivery stopped.",
    {{.name = NULL}}, resume};
const struct cli_command cli_delivery_delete = {
    "delivery",
    "delete",
    "NAME",
    1,
    1,
    "Delete a delivery. What it has written stays, and its workers finish what they write now.",
    {{.name = NULL}},
    delete};
const struct cli_command cli_delivery_logs = {
    "delivery",
    "logs",
    "NAME",
    1,
    1,
    "Show what a delivery's workers say: the last 500 lines are kept.",
    {CLI_JOB_LOGS_OPTIONS},
    logs};
