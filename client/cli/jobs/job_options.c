/* job_options.c: see job_options.h. */
#include "client/cli/jobs/job_options.h"

#include <stdlib.h>
#include <string.h>

#include "client/cli/jobs/job.h"
#include "proto/message.h"
#include "proto/utf8.h"

/* ---- parsing ---- */

static const char *next_value(void *cli, const char *name, unsigned *cursor)
{
    return cli_each_value(cli, name, cursor);
}

static char *read_file(void *cli, const char *path, unsigned kib)
{
    (void)cli;
    return cli_read_text(path, kib);
}

static bool parse_time(void *cli, const char *name, const char *text, uint64_t *ms)
{
    if (cli_parse_time(cli, text, ms)) {
        return cli_time_is_past(cli, name, *ms);
    }
    struct strbuf forms = {0};
    job_type_start.write_forms(&forms);
    cli_usage(cli, "--%s: expected %s, not '%s'", name, forms.data, text);
    strbuf_free(&forms);
    return false;
}

static void print_warning(void *cli, const char *message)
{
    (void)cli;
    fprintf(stderr, "warning: %s\n", message);
}

/* Prints `err` unless `ok` is true or the error was already printed. Returns `ok`. */
static bool report_result(struct cli *c, bool ok, const char *err)
{
    if (!ok && err[0] != '\0') {
        cli_usage(c, "%s", err);
    }
    return ok;
}

bool cli_job_apply_options(struct cli *c, Sluice__JobInfo *job, bool creating)
{
    const struct job_option_input input = {c, next_value, read_file, parse_time, print_warning};
    char err[ERR_MAX];
    return report_result(c, job_apply_options(job, creating, &input, err), err);
}

bool cli_connection_apply_options(struct cli *c, Sluice__Connection *connection, bool creating)
{
    const struct job_option_input input = {c, next_value, read_file, parse_time, print_warning};
    char err[ERR_MAX];
    bool ok = job_options_apply(connection_options, creating, &input, &connection->base, err);
    return report_result(c, ok, err);
}

Sluice__JobInfo *cli_job_new(Sluice__JobKind kind)
{
    Sluice__JobInfo *job = job_message_create(&sluice__job_info__descriptor);
    job->kind = kind;
    return job;
}

bool cli_job_read_options(struct cli *c, Sluice__JobInfo *job, bool creating)
{
    char err[ERR_MAX];
    return cli_job_apply_options(c, job, creating) && report_result(c, job_ok(job, err), err);
}

/* ---- commands ---- */

int cli_job_create(struct cli *c)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo *job = cli_job_new(cli_job_kind(c));
    int status = CLI_USAGE;
    if (cli_job_read_options(c, job, true)) {
        Sluice__JobInfo request = *job; /* gets a name that it does not own */
        m.change = SLUICE__JOB_CHANGE__CHANGE__CREATE;
        status = cli_job_change(c, &m, &request, "created");
    }
    cli_free(job);
    return status;
}

int cli_job_send_update(struct cli *c, Sluice__JobInfo *job, const char *done)
{
    const struct job_descriptor *d = job_get_descriptor(job);
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo request = SLUICE__JOB_INFO__INIT;
    request.kind = job->kind;
    request.role = cli_has(c, "role") && cli_value(c, "role") != NULL ? job->role : request.role;
    *job_settings_member(d, &request) = *job_settings_member(d, job);
    m.change = SLUICE__JOB_CHANGE__CHANGE__UPDATE;
    m.version = job->version;
    return cli_job_change(c, &m, &request, done);
}

int cli_job_update(struct cli *c)
{
    Sluice__JobListReply *reply;
    int status = cli_job_fetch(c, cli_job_kind(c), c->words[0], "", &reply);
    if (status != CLI_DONE) {
        return status;
    }
    Sluice__JobInfo *job = message_clone(&reply->jobs[0]->base);
    if (job_get_descriptor(job) == NULL) {
        status = cli_error("cannot update %s %s: you do not have permission to read its settings",
                           job_noun(cli_job_kind(c)), c->words[0]);
    } else if (!cli_job_read_options(c, job, false)) {
        status = CLI_USAGE;
    } else if (cli_flag(c, "dry-run")) {
        status = cli_job_print_dry_run(c, job, cli_job_list_changes(reply->jobs[0], job), NULL);
    } else {
        status = cli_job_send_update(c, job, "updated");
    }
    cli_free(job);
    cli_free(reply);
    return status;
}

/* ---- display ---- */

static void print_setting(void *unused, const struct job_option *o, const char *value,
                          bool is_default)
{
    (void)unused;
    char *printable = xstrdup(value);
    utf8_tame(printable, strlen(printable), "");
    bool marked = is_default && o->default_text == NULL;
    printf("%-11s %s%s\n", o->name, printable, marked ? " (default)" : "");
    free(printable);
}

void cli_job_print_settings(const Sluice__JobInfo *job)
{
    job_visit_options(job, print_setting, NULL);
}

/* An option that can have several values is always an array. */
static void add_option_json(void *options, const struct job_option *o, const char *value,
                            bool is_default)
{
    if (is_default) {
        return;
    }
    if (o->type->format_item == NULL || o->type->joined) {
        json_object_set_new(options, o->name, json_string(value));
        return;
    }
    if (json_object_get(options, o->name) == NULL) {
        json_object_set_new(options, o->name, json_array());
    }
    json_array_append_new(json_object_get(options, o->name), json_string(value));
}

/* Numbers are in the unit of their field. */
static json_t *make_typed_json(const struct job_option *o, const Sluice__JobInfo *job)
{
    struct job_field f = job_field_find(&job->base, o->field);
    if (o->type == &job_type_flag) {
        return json_boolean(job_field_get_number(f) != 0);
    }
    if (o->type->format_number != NULL) {
        uint64_t n = job_field_get_number(f);
        return json_integer((json_int_t)(n != 0 ? n : o->default_number));
    }
    struct strbuf text = {0};
    if (!job_option_format(o, &job->base, &text) && o->type == &job_type_choice) {
        job_option_format_default(o, &text);
    }
    json_t *value = json_string(text.len > 0 ? text.data : "");
    strbuf_free(&text);
    return value;
}

void cli_job_add_settings_json(json_t *out, const Sluice__JobInfo *job)
{
    const struct job_descriptor *d = job_descriptor_find((int)job->kind);
    for (const struct job_option *o = d != NULL ? d->options : NULL; o != NULL && o->name != NULL;
         o++) {
        if (o->json_key != NULL) {
            json_object_set_new(out, o->json_key, make_typed_json(o, job));
        }
    }
    json_t *options = json_object();
    job_visit_options(job, add_option_json, options);
    json_object_set_new(out, "options", options);
}
