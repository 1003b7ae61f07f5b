/* sluice query create|list|describe|update|pause|resume|delete|logs: manages continuous SQL
 * queries. */
#include "client/cli/streams/app.h"
#include "client/cli/existing.h"
#include "client/cli/jobs/query.h"
#include "client/cli/streams/stream_removal.h"

#include <stdlib.h>
#include <string.h>

#include "client/cli/jobs/job_options.h"
#include "client/cli/printable.h"
#include "client/common/column_text.h"
#include "client/common/target_statements.h"
#include "proto/jobs/defaults.h"
#include "proto/jobs/query_failures.h"
#include "proto/utf8.h"
#include "proto/util/strbuf.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name
#define KIND SLUICE__JOB_KIND__QUERY

/* ---- output ---- */

static const Sluice__Query *query_settings(const Sluice__JobInfo *job)
{
    /* a user without permission to describe the query receives no settings */
    static const Sluice__Query none = SLUICE__QUERY__INIT;
    return job->query != NULL ? job->query : &none;
}

/* Returns the query's input streams as a malloc'ed string such as "orders, customers". */
static char *join_input_names(const Sluice__Query *q)
{
    struct strbuf out = {0};
    for (size_t i = 0; i < q->n_inputs; i++) {
        strbuf_printf(&out, "%s%s", i > 0 ? ", " : "", q->inputs[i]->stream);
    }
    return strbuf_detach(&out);
}

static json_t *inputs_json(const Sluice__Query *q)
{
    json_t *all = json_array();
    for (size_t i = 0; i < q->n_inputs; i++) {
        const Sluice__QueryInput *in = q->inputs[i];
        char *columns = column_text_write(in->columns, in->n_columns);
        json_array_append_new(all, json_pack("{s:s, s:s, s:s}", "stream", in->stream, "name",
                                             in->name[0] != '\0' ? in->name : in->stream, "columns",
                                             columns));
        free(columns);
    }
    return all;
}

static json_t *query_to_json(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    const Sluice__Query *q = query_settings(job);
    json_t *out = cli_job_json(job, s), *tables = json_array();
    for (size_t i = 0; i < q->n_tables; i++) {
        json_array_append_new(tables, json_string(q->tables[i]->name));
    }
    json_t *more =
        json_pack("{s:s, s:o, s:o, s:o}", "text", q->text, "inputs", inputs_json(q), "tables",
                  tables, "rows_out", cli_job_count_json(s, s->sum.records_out));
    json_object_update(out, more);
    json_decref(more);
    json_object_set_new(out, "state_bytes", cli_job_count_json(s, s->status.state_bytes));
    json_object_set_new(out, "waits_for", json_string(s->waits_for));
    json_object_set_new(out, "notice", json_string(s->notice));
    json_object_set_new(out, "failures_open", cli_job_count_json(s, s->status.failures_open));
    if (job->query != NULL && q->engine == 0) { /* version 1 has no choice */
        json_object_set_new(out, "close_when_idle", json_true());
    }
    return out;
}

static void add_list_cells(struct cli_table *t, const Sluice__JobInfo *job)
{
    char *from = join_input_names(query_settings(job));
    cli_table_cell(t, "%s", from);
    free(from);
}

static int run_list(struct cli *c)
{
    static const struct cli_job_list queries = {KIND, .titles = {"FROM"}, .cells = add_list_cells,
                                                .json = query_to_json};
    return cli_job_list(c, &queries);
}

static void print_settings(const Sluice__JobInfo *job)
{
    char *from = join_input_names(query_settings(job));
    cli_print_line("from        %s", from);
    free(from);
    cli_job_print_settings(job);
}

static void print_text(const Sluice__Query *q)
{
    char *text = xstrdup(q->text);
    utf8_tame(text, strlen(text), "\t\n");
    printf("\n%s\n", text);
    free(text);
}

static json_t *description_to_json(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    json_t *out = query_to_json(job, s);
    json_object_set_new(out, "ms_since_saved", cli_job_count_json(s, s->status.millis_unsaved));
    uint64_t complete_ms = s->status.complete_ms;
    json_object_set_new(out, "complete_ms",
                        complete_ms != 0 ? json_integer((json_int_t)complete_ms) : json_null());
    return out;
}

static void print_failures(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    const Sluice__Query *q = query_settings(job);
    if (s->status.failures_open == 0 ||
        (!query_has_automatic_letters(q, FEATURE_LEVEL_JOB_DEFAULTS) && q->dead_letter[0] == '\0' &&
         q->errors[0] == '\0')) {
        return;
    }
    struct strbuf command = {0};
    query_format_failures_command(q, job->name, &command);
    cli_print_line("left out    %llu late or failed records: %s",
                   (unsigned long long)s->status.failures_open, command.data);
    printf("            to accept that: sluice query acknowledge %s\n", job->name);
    strbuf_free(&command);
}

static void print_description(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    char time[32], size[32];
    if (s->waits_for[0] != '\0') {
        printf("waiting     %s\n", s->waits_for);
    }
    if (s->notice[0] != '\0') {
        printf("notice      %s\n", s->notice);
    }
    print_settings(job);
    if (s->status.started) {
        cli_job_print_counts(s, "processed");
        printf("rows        %llu written\n", (unsigned long long)s->sum.records_out);
    }
    print_failures(job, s);
    cli_job_print_lag(s);
    if (s->status.complete_ms != 0) {
        cli_time_text(s->status.complete_ms, time);
        printf("complete    through %s\n", time);
    }
    if (query_settings(job)->partitions > 0 && s->known) {
        printf("state size  %s\n", cli_bytes((double)s->status.state_bytes, size));
        printf("saved       %s ago\n", cli_duration(s->status.millis_unsaved, time));
    }
    cli_job_print_origin(job);
    print_text(query_settings(job));
}

static int run_describe(struct cli *c)
{
    return cli_job_describe(c, description_to_json, print_description);
}

/* ---- create, update and delete ---- */

/* Warns if the query exists with another statement. */
static bool query_exists(struct cli *c, const char *text)
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    Sluice__JobListReply *reply = NULL;
    m.kind = KIND;
    m.name = (char *)(uintptr_t)c->words[0];
    bool exists = m.name[0] != '\0' && cli_open(c) &&
                  cli_ask(c, FRAME_JOB_LIST, &m.base, NULL, &reply, NULL, 0) == 0 &&
                  reply->n_jobs > 0 && !reply->jobs[0]->deleting;
    if (exists && strcmp(query_settings(reply->jobs[0])->text, text) != 0) {
        cli_error("warning: query %s has different SQL. To replace it, run 'sluice query update %s "
                  "--file' with the file's path",
                  m.name, m.name);
    }
    cli_free(reply);
    return exists;
}

static int create_query(struct cli *c, Sluice__JobInfo *job)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__Position oldest = SLUICE__POSITION__INIT;
    bool planned;
    if (!query_options_read(c, job, true, &planned)) {
        return CLI_USAGE;
    }
    /* Planning the query again would fail if its sources have become empty. */
    if (cli_flag(c, "if-not-exists") && query_exists(c, job->query->text)) {
        return CLI_EXISTS;
    }
    if (cli_value(c, "engine") == NULL) {
        job->query->engine = QUERY_ENGINE_NEWEST;
    } else if (job->query->engine != 0) {
        job->query->revision = QUERY_REVISION;
    }
    Sluice__JobInfo request = *job;
    request.query = NULL;
    int status = query_complete(c, job->query, &request.query);
    if (status == CLI_DONE) {
        Sluice__Position *owned = request.query->start;
        request.query->start = job->query->start != NULL ? job->query->start : &oldest;
        m.change = CHANGE(CREATE);
        /* A user who chooses engine 1 may need the workers of earlier releases. */
        m.kafka_output = request.query->engine != 0;
        status = query_save(c, &m, &request, NULL);
        request.query->start = owned;
    }
    cli_free(request.query);
    return status;
}

static int run_create(struct cli *c)
{
    Sluice__JobInfo *job = cli_job_new(KIND);
    job->query = job_message_create(&sluice__query__descriptor);
    int status = create_query(c, job);
    cli_free(job);
    return status;
}

static int run_update(struct cli *c)
{
    Sluice__JobListReply *reply;
    int status = cli_job_fetch(c, KIND, c->words[0], "", &reply);
    if (status == CLI_DONE) {
        status =
            reply->jobs[0]->query != NULL
                ? query_update(c, reply->jobs[0])
                : cli_error(
                      "cannot update query %s: you do not have permission to read its settings",
                      c->words[0]);
        cli_free(reply);
    }
    return status;
}

static int run_resume(struct cli *c)
{
    Sluice__Position start = SLUICE__POSITION__INIT;
    if (!cli_start_position(c, &start)) {
        return CLI_USAGE;
    }
    if (cli_value(c, "start") == NULL) {
        return cli_job_resume(c);
    }
    int status = query_resume_confirm(c);
    return status == CLI_DONE ? query_resume_from(c, &start) : status;
}

static int run_delete(struct cli *c)
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    Sluice__JobListReply *r;
    bool is_view = false, owns_table = false;
    m.kind = KIND;
    m.name = (char *)(uintptr_t)c->words[0];
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    if (cli_ask(c, FRAME_JOB_LIST, &m.base, NULL, &r, NULL, 0) == 0) {
        is_view = r->n_jobs == 1 && r->jobs[0]->query != NULL &&
                  query_defines_view(r->jobs[0]->query, m.name);
        owns_table = is_view && r->jobs[0]->table != NULL;
        cli_free(r);
    }
    int status =
        owns_table && !cli_flag(c, "force") ? stream_removal_check_readers(c, m.name) : CLI_DONE;
    status = status == CLI_DONE ? cli_job_delete(c) : status;
    if (status == CLI_DONE && owns_table) {
        cli_error("note: the view's table is deleted with its query");
    } else if (status == CLI_DONE && is_view) {
        cli_error("warning: the view's table remains, but is no longer updated. To delete it, run "
                  "DROP MATERIALIZED VIEW \"%s\" in 'sluice sql'",
                  m.name);
    }
    return status;
}

struct cli_command cli_query_create = {
    "query",
    "create",
    "NAME [STATEMENTS]",
    1,
    2,
    "Create a continuous query. Its SQL statements process records as they arrive and write the "
    "results to streams and deliveries.",
    .run = run_create};
struct cli_command cli_query_update = {
    "query",
    "update",
    "NAME [STATEMENTS]",
    1,
    2,
    "Update a query, and show which state is kept or rebuilt. Omitted options keep their values. "
    "The query runs with the permissions of its role, or else of the user who last updated it.",
    {CLI_JOB_DRY_RUN_OPTION,
     {"revert", "VERSION",
      "return to the SQL, settings and state from before this version; 'sluice query describe' "
      "lists the snapshots"},
     {"yes", NULL, "accept the loss of state that cannot be rebuilt"}},
    run_update};
const struct cli_command cli_query_list = {
    "query",          "list",  "", 0, 0, "List the queries with their sources and states.",
    {{.name = NULL}}, run_list};
const struct cli_command cli_query_describe = {
    "query",          "describe",  "NAME", 1, 1, "Show a query's SQL, status and lag.",
    {{.name = NULL}}, run_describe};
const struct cli_command cli_query_pause = {
    "query",
    "pause",
    "NAME",
    1,
    1,
    "Pause a query. Records remain in the source streams until their retention period ends.",
    {{.name = NULL}},
    cli_job_pause};
const struct cli_command cli_query_resume = {
    "query",
    "resume",
    "NAME",
    1,
    1,
    "Resume a paused query from where it stopped.",
    {{"start", "POSITION",
      "restart from this position instead: oldest, latest or a time. Records that are read again "
      "produce their results again"},
     {"yes", NULL, "with --start: accept the loss of state that cannot be rebuilt"}},
    run_resume};
const struct cli_command cli_query_delete = {
    "query",
    "delete",
    "NAME",
    1,
    1,
    "Delete a query. Its results are kept, except for the table of a materialized view.",
    {{"force", NULL,
      "delete a materialized view even if its table has readers, or a paused or failing backup "
      "lacks its rows"}},
    run_delete};
const struct cli_command cli_query_logs = {"query",
                                           "logs",
                                           "NAME",
                                           1,
                                           1,
                                           "Show a query's log. The last 500 lines are retained.",
                                           {CLI_JOB_LOGS_OPTIONS},
                                           cli_job_logs};
