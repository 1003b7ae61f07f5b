/* sluice function create|update|list|describe|pause|resume|delete|logs: manages functions, which
 * mappings, deliveries and users invoke. */
#include "client/cli/jobs/function.h"

#include <stdlib.h>
#include <string.h>

#include "client/cli/jobs/job_options.h"
#include "proto/function.h"
#include "proto/message.h"
#include "proto/util/err.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name
#define KIND SLUICE__JOB_KIND__FUNCTION
enum { READY_MS = 20000, POLL_MS = 100 };

/* ---- output ---- */

static json_t *function_to_json(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    static const Sluice__Function none = SLUICE__FUNCTION__INIT;
    const Sluice__Function *f = job->function != NULL ? job->function : &none;
    json_t *out = cli_job_json(job, s);
    char hash[65] = "";
    for (size_t i = 0; f->code != NULL && i < f->code->sha256.len && i < 32; i++) {
        snprintf(hash + 2 * i, 3, "%02x", f->code->sha256.data[i]);
    }
    json_t *more = json_pack("{s:s, s:I, s:o, s:o}", "code_sha256", hash, "code_bytes",
                             f->code != NULL ? (json_int_t)f->code->size : 0, "calls",
                             cli_job_count_json(s, s->sum.records_in), "failed",
                             cli_job_count_json(s, s->sum.records_failed));
    json_object_update(out, more);
    json_decref(more);
    return out;
}

static void add_list_cells(struct cli_table *t, const Sluice__JobInfo *job)
{
    char bytes[32];
    const Sluice__Function *f = job->function;
    bool http = f != NULL && f->connection[0] != '\0';
    cli_table_cell(t, "%s", f == NULL ? "" : http ? "http" : f->runtime);
    cli_table_cell(t, "%s", f == NULL ? "" : http ? f->connection : f->handler);
    cli_table_cell(t, "%s",
                   f != NULL && f->code != NULL ? cli_bytes((double)f->code->size, bytes) : "-");
}

static int run_list(struct cli *c)
{
    static const struct cli_job_list functions = {KIND, .titles = {"RUNTIME", "HANDLER", "CODE"},
                                                  .cells = add_list_cells,
                                                  .json = function_to_json};
    return cli_job_list(c, &functions);
}

static void print_settings(const Sluice__JobInfo *job)
{
    char bytes[32];
    cli_job_print_settings(job);
    if (job->function->code != NULL) {
        printf("code        %s\n", cli_bytes((double)job->function->code->size, bytes));
    }
}

static json_t *description_to_json(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    json_t *out = function_to_json(job, s);
    const Sluice__Function *f = job->function;
    json_object_set_new(out, "environment",
                        f != NULL ? cli_tags_json(f->environment, f->n_environment)
                                  : json_object());
    return out;
}

static void print_description(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    if (job->function != NULL) {
        print_settings(job);
    }
    if (s->sum.records_in > 0) {
        printf("calls       %llu (%llu failed)\n", (unsigned long long)s->sum.records_in,
               (unsigned long long)s->sum.records_failed);
    }
    cli_job_print_origin(job);
}

static int run_describe(struct cli *c)
{
    return cli_job_describe(c, description_to_json, print_description);
}

/* ---- create, update and delete ---- */

int cli_archive_wait_ready(struct cli *c, Sluice__JobKind kind)
{
    for (unsigned waited = 0;; waited += POLL_MS) {
        Sluice__JobListReply *reply;
        int status = cli_job_fetch(c, kind, c->words[0], "", &reply);
        if (status != CLI_DONE) {
            return status;
        }
        bool ready = reply->jobs[0]->ready;
        cli_free(reply);
        if (ready) {
            return CLI_DONE;
        }
        if (waited >= READY_MS) {
            return cli_error("%s %s is still being created: see 'sluice cluster status'",
                             job_noun(kind), c->words[0]);
        }
        cli_sleep(c, POLL_MS);
    }
}

/* Checks before creating a function that the user may describe it, which the upload needs in order
 * to wait for it. Prints the denial and returns false otherwise. With tags it returns true, because
 * tag conditions cannot be tested in advance. */
static bool check_describe_allowed(struct cli *c, size_t n_tags)
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    Sluice__JobListReply *reply = NULL;
    char reason[512] = "";
    m.kind = KIND;
    m.name = (char *)(uintptr_t)c->words[0];
    if (n_tags > 0) {
        return true;
    }
    if (!cli_open(c)) {
        return false;
    }
    int code = cli_ask(c, FRAME_JOB_LIST, &m.base, NULL, &reply, reason, sizeof reason);
    if (code == SLUICE_E_OK) {
        cli_free(reply);
    } else if (code == SLUICE_E_DENIED) {
        cli_error("nothing was created: %s", reason);
    }
    return code != SLUICE_E_DENIED;
}

static int create_function(struct cli *c, const struct cli_archive *archive)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo *job = cli_job_new(KIND);
    int status = CLI_USAGE;
    if (cli_job_read_options(c, job, true)) {
        Sluice__JobInfo request = *job; /* gets a name that it does not own */
        m.change = CHANGE(CREATE);
        status = archive->data == NULL ? cli_job_change(c, &m, &request, "created")
                 : check_describe_allowed(c, job->n_tags) ? cli_job_change(c, &m, &request, NULL)
                                                          : CLI_FAILED;
    }
    cli_free(job);
    if (status != CLI_DONE || archive->data == NULL) {
        return status;
    }
    uint8_t hash[FUNCTION_HASH];
    Sluice__FunctionCode code;
    status = cli_archive_wait_ready(c, KIND);
    status = status == CLI_DONE ? cli_archive_store(c, c->words[0], archive, hash, &code) : status;
    status = status == CLI_DONE ? cli_archive_activate(c, &code) : status;
    if (status != CLI_DONE) {
        fprintf(stderr,
                "  The function was created without code. To upload the code, run 'sluice function "
                "update %s' with --zip or --folder.\n",
                c->words[0]);
    } else if (!c->json) {
        fprintf(stderr, "created function %s\n", c->words[0]);
    } else {
        cli_print_json(json_pack("{s:s}", "created", c->words[0]));
    }
    return status;
}

static int run_create(struct cli *c)
{
    struct cli_archive archive;
    if (!cli_archive_read(c, &archive)) {
        return CLI_FAILED;
    }
    int status = archive.data == NULL && cli_value(c, "http") == NULL
                     ? cli_usage(c, "one of --zip, --folder or --http is required")
                     : create_function(c, &archive);
    free(archive.data);
    return status;
}

/* Returns true if any option other than --zip, --folder and --dry-run is given. */
static bool has_settings(const struct cli *c)
{
    for (size_t i = 0; c->command->options[i].name != NULL; i++) {
        const char *name = c->command->options[i].name;
        if (c->values[i] != NULL && strcmp(name, "zip") != 0 && strcmp(name, "folder") != 0 &&
            strcmp(name, "dry-run") != 0) {
            return true;
        }
    }
    return false;
}

/* Returns true if a variable keeps its position and gets another value. Values are not shown. */
static bool changes_variable(const Sluice__Function *stored, const Sluice__Function *next)
{
    bool differs = false;
    for (size_t i = 0; i < stored->n_environment && i < next->n_environment; i++) {
        differs |= strcmp(stored->environment[i]->key, next->environment[i]->key) == 0 &&
                   strcmp(stored->environment[i]->value, next->environment[i]->value) != 0;
    }
    return differs;
}

static int preview_update(struct cli *c, const Sluice__JobInfo *stored, bool uploads)
{
    Sluice__JobInfo *next = message_clone(&stored->base);
    int status = CLI_USAGE;
    if (!has_settings(c) || cli_job_read_options(c, next, false)) {
        json_t *changes = cli_job_list_changes(stored, next);
        if (changes_variable(stored->function, next->function)) {
            cli_job_add_change(changes, "env-values", "stored", "new");
        }
        if (uploads) {
            cli_job_add_change(changes, "code", stored->function->code != NULL ? "stored" : NULL,
                               "new");
        }
        status = cli_job_print_dry_run(c, stored, changes, NULL);
    }
    cli_free(next);
    return status;
}

static int run_update(struct cli *c)
{
    struct cli_archive archive;
    Sluice__JobListReply *reply;
    bool settings = has_settings(c);
    if (!cli_archive_read(c, &archive)) {
        return CLI_FAILED;
    }
    if (!settings && archive.data == NULL) {
        return cli_usage(c, "nothing to change");
    }
    int status = cli_job_fetch(c, KIND, c->words[0], "", &reply);
    if (status != CLI_DONE) {
        free(archive.data);
        return status;
    }
    Sluice__JobInfo *now = reply->jobs[0];
    bool same = archive.data != NULL && now->function != NULL &&
                cli_archive_same(&archive, now->function->code) &&
                !cli_archive_is_lost(c, c->words[0], now->function->code);
    if (now->function == NULL) {
        status =
            cli_error("cannot update function %s: you do not have permission to read its settings",
                      c->words[0]);
    }
    /* The archive is stored first: if that is refused, the settings have not changed either. */
    bool uploads = archive.data != NULL && !same;
    if (now->function != NULL && cli_flag(c, "dry-run")) {
        status = preview_update(c, now, uploads);
        cli_free(reply);
        free(archive.data);
        return status;
    }
    uint8_t hash[FUNCTION_HASH];
    Sluice__FunctionCode code;
    if (status == CLI_DONE && uploads) {
        status = cli_archive_wait_ready(c, KIND);
    }
    if (status == CLI_DONE && uploads) {
        status = cli_archive_store(c, c->words[0], &archive, hash, &code);
    }
    if (status == CLI_DONE && settings) {
        status =
            cli_job_read_options(c, now, false) ? cli_job_send_update(c, now, NULL) : CLI_USAGE;
    }
    if (status == CLI_DONE && uploads) {
        status = cli_archive_activate(c, &code);
    }
    cli_free(reply);
    free(archive.data);
    if (status == CLI_DONE && c->json) {
        cli_print_json(json_pack("{s:s}", "updated", c->words[0]));
    } else if (status == CLI_DONE) {
        fprintf(stderr, "updated function %s%s\n", c->words[0],
                same ? " (the code is unchanged)" : "");
    }
    return status;
}

struct cli_command cli_function_create = {
    "function",
    "create",
    "NAME",
    1,
    1,
    "Create a function from AWS Lambda code or an HTTP endpoint.",
    .run = run_create};
struct cli_command cli_function_update = {
    "function",
    "update",
    "NAME",
    1,
    1,
    "Update a function's code or settings. Omitted options keep their values.",
    {CLI_JOB_DRY_RUN_OPTION},
    run_update};
const struct cli_command cli_function_list = {
    "function",       "list",  "", 0, 0, "List the functions and their states.",
    {{.name = NULL}}, run_list};
const struct cli_command cli_function_describe = {
    "function",       "describe",  "NAME", 1, 1, "Show a function's settings and status.",
    {{.name = NULL}}, run_describe};
const struct cli_command cli_function_pause = {
    "function",
    "pause",
    "NAME",
    1,
    1,
    "Pause a function. While paused, the function accepts no invocations, and its mappings wait.",
    {{.name = NULL}},
    cli_job_pause};
const struct cli_command cli_function_resume = {
    "function",       "resume",      "NAME", 1, 1, "Resume a paused function.",
    {{.name = NULL}}, cli_job_resume};
const struct cli_command cli_function_delete = {
    "function",
    "delete",
    "NAME",
    1,
    1,
    "Delete a function with its code and logs.",
    {{"force", NULL, "delete the function even if mappings or deliveries use it"}},
    cli_job_delete};
const struct cli_command cli_function_logs = {
    "function",
    "logs",
    "NAME",
    1,
    1,
    "Show a function's output and log. The last 500 lines are retained.",
    {CLI_JOB_LOGS_OPTIONS},
    cli_job_logs};
