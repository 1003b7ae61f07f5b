/* sluice mapping create|update|list|describe|pause|resume|delete|logs|skip: manages event
 * source mappings, which invoke a function with a stream's records. */

#include "client/cli/jobs/job.h"
#include "client/cli/jobs/job_options.h"
#include "client/common/json_values.h"
#include "proto/util/err.h"

#define KIND SLUICE__JOB_KIND__MAPPING

/* ---- output ---- */

static json_t *mapping_to_json(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    static const Sluice__Mapping none = SLUICE__MAPPING__INIT;
    const Sluice__Mapping *m = job->mapping != NULL ? job->mapping : &none;
    json_t *out = cli_job_json(job, s), *filters = json_string_array(m->filters, m->n_filters);
    json_t *more = json_pack(
        "{s:o, s:o, s:o}", "retries", m->gives_up ? json_integer(m->retries) : json_null(),
        "filters", filters, "records_left_out", cli_job_count_json(s, s->sum.records_dropped));
    json_object_update(out, more);
    json_decref(more);
    return out;
}

static void add_list_cells(struct cli_table *t, const Sluice__JobInfo *job)
{
    cli_table_cell(t, "%s", job->stream);
    cli_table_cell(t, "%s", job->mapping != NULL ? job->mapping->function : "");
}

static int run_list(struct cli *c)
{
    static const struct cli_job_list mappings = {KIND, .titles = {"FROM", "FUNCTION"},
                                                 .cells = add_list_cells, .json = mapping_to_json};
    return cli_job_list(c, &mappings);
}

static void print_description(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    cli_job_print_settings(job);
    if (s->status.started) {
        cli_job_print_counts(s, "processed");
    }
    cli_job_print_lag(s);
    cli_job_print_origin(job);
}

static int run_describe(struct cli *c)
{
    return cli_job_describe(c, mapping_to_json, print_description);
}

/* ---- create, update and delete ---- */

/* Returns false after printing an error if --filter is not a JSON object. The nodes validate the
 * pattern itself. */
static bool check_filter(struct cli *c)
{
    const char *text = cli_value(c, "filter");
    if (text == NULL || text[0] == '\0') {
        return true;
    }
    json_t *parsed = json_loads(text, 0, NULL);
    bool valid = json_is_object(parsed);
    json_decref(parsed);
    if (!valid) {
        cli_usage(c,
                  "--filter: expected a JSON pattern such as {\"data\": {\"kind\": [\"order\"]}}, "
                  "not '%s'",
                  text);
    }
    return valid;
}

static int run_create(struct cli *c)
{
    int status = check_filter(c) ? cli_job_create(c) : CLI_USAGE;
    bool gives_up = cli_value(c, "retries") != NULL || cli_value(c, "max-age") != NULL;
    if (status == CLI_DONE && gives_up && cli_value(c, "dead-letter") == NULL) {
        fputs("warning: records that this mapping discards are counted and logged, but can be read "
              "only until they expire. To keep them, add --dead-letter STREAM\n",
              stderr);
    }
    return status;
}

static int run_update(struct cli *c)
{
    return check_filter(c) ? cli_job_update(c) : CLI_USAGE;
}

struct cli_command cli_mapping_create = {
    "mapping",
    "create",
    "NAME",
    1,
    1,
    "Invoke a function with batches of a stream's records. Per-key order is preserved.",
    .run = run_create};
struct cli_command cli_mapping_update = {
    "mapping",
    "update",
    "NAME",
    1,
    1,
    "Update a mapping. Omitted options keep their values. The mapping runs with the permissions of "
    "its function's role, or else of the user who last updated it.",
    {CLI_JOB_DRY_RUN_OPTION},
    run_update};
const struct cli_command cli_mapping_list = {
    "mapping", "list", "", 0, 0, "List the mappings and their states.", {{.name = NULL}}, run_list};
const struct cli_command cli_mapping_describe = {
    "mapping",        "describe",  "NAME", 1, 1, "Show a mapping's settings, status and lag.",
    {{.name = NULL}}, run_describe};
const struct cli_command cli_mapping_pause = {
    "mapping",
    "pause",
    "NAME",
    1,
    1,
    "Pause a mapping. Records remain in the stream until their retention period ends.",
    {{.name = NULL}},
    cli_job_pause};
const struct cli_command cli_mapping_resume = {
    "mapping",        "resume",      "NAME", 1, 1, "Resume a paused mapping from where it stopped.",
    {{.name = NULL}}, cli_job_resume};
const struct cli_command cli_mapping_delete = {
    "mapping",        "delete",      "NAME", 1, 1, "Delete a mapping. The function is not deleted.",
    {{.name = NULL}}, cli_job_delete};
const struct cli_command cli_mapping_logs = {
    "mapping",
    "logs",
    "NAME",
    1,
    1,
    "Show a mapping's log. The last 500 lines are retained.",
    {CLI_JOB_LOGS_OPTIONS},
    cli_job_logs};
const struct cli_command cli_mapping_skip = {
    "mapping",
    "skip",
    "NAME [RECORD]",
    1,
    2,
    "Skip one record without invoking the function. By default, the command skips the record that "
    "causes the function to fail. The record is counted and logged, and remains in the stream.",
    {{.name = NULL}},
    cli_job_skip};
