/* query_update.c: `sluice query update`. sluice-query completes the new settings, and describes
 * what they do to the query's state (client/query/shell/edit_preview.h). */
#include "client/cli/jobs/query.h"

#include <stdlib.h>
#include <string.h>

#include "client/cli/jobs/job_options.h"
#include "client/cli/jobs/query_edits.h"
#include "client/cli/undo.h"
#include "client/common/program_path.h"
#include "proto/jobs/defaults.h"
#include "proto/message.h"
#include "proto/utf8.h"

/* Decides the engine of an update, after the options were applied to `q`. New statements get the
 * newest one. Sets *plan if the engine may change. Returns false after printing an error. */
static bool choose_engine(struct cli *c, Sluice__Query *q, const Sluice__Query *stored, bool *plan)
{
    bool new_text = strcmp(stored->text, q->text) != 0;
    bool names_engine = cli_value(c, "engine") != NULL;
    if (stored->engine != 0 && q->engine == 0) {
        cli_usage(c, "a query cannot be downgraded to engine 1: create a new query");
        return false;
    }
    if (stored->engine == 0 && new_text && !names_engine) {
        q->engine = QUERY_ENGINE_NEWEST;
    }
    if (q->engine == QUERY_ENGINE_2 && (new_text || stored->engine == 0 || names_engine)) {
        q->revision = QUERY_REVISION;
    }
    *plan = *plan || q->engine != stored->engine || q->revision != stored->revision;
    return true;
}

/* ---- the preview ---- */

/* Moves the streams' current formats to `q`, which has the same inputs. */
static void take_formats(Sluice__Query *q, Sluice__Query *planned)
{
    for (size_t i = 0; i < q->n_inputs && i < planned->n_inputs; i++) {
        cli_free(q->inputs[i]->formats);
        q->inputs[i]->formats = planned->inputs[i]->formats;
        planned->inputs[i]->formats = NULL;
    }
}

/* Completes next->query, and replaces it if `replaces`. Sets *preview, unless sluice-query is of an
 * earlier release. Returns the exit status. */
static int plan_update(struct cli *c, const Sluice__JobInfo *stored, Sluice__JobInfo *next,
                       bool replaces, json_t **preview)
{
    Sluice__QueryEdit edit = SLUICE__QUERY_EDIT__INIT;
    Sluice__Query request = *next->query, *planned;
    edit.stored.data = message_pack(&stored->base, &edit.stored.len);
    request.edit = &edit;
    int status = query_complete(c, &request, &planned);
    free(edit.stored.data);
    if (status != CLI_DONE) {
        return status;
    }
    *preview = planned->edit != NULL ? json_loads(planned->edit->preview, 0, NULL) : NULL;
    cli_free(planned->edit);
    planned->edit = NULL;
    if (!replaces) {
        take_formats(next->query, planned);
    }
    cli_free(replaces ? next->query : planned);
    next->query = replaces ? planned : next->query;
    return CLI_DONE;
}

/* An update of other settings needs no planner, and must work without one. It can still cause a
 * rebuild, because it takes over the current formats of the streams. */
static int request_preview(struct cli *c, const Sluice__JobInfo *stored, Sluice__JobInfo *next,
                           bool plan, json_t **preview)
{
    char path[PATH_MAX];
    if (plan || cli_flag(c, "dry-run")) {
        return plan_update(c, stored, next, plan, preview);
    }
    if (stored->query->partitions > 0 && program_path_find("sluice-query", path)) {
        (void)plan_update(c, stored, next, false, preview);
    }
    return CLI_DONE;
}

static bool queries_are_equal(const Sluice__Query *a, const Sluice__Query *b)
{
    size_t a_len, b_len;
    Sluice__Query stored_b = *b;
    stored_b.table = NULL;
    uint8_t *a_bytes = message_pack(&a->base, &a_len);
    uint8_t *b_bytes = message_pack(&stored_b.base, &b_len);
    bool equal = a_len == b_len && memcmp(a_bytes, b_bytes, a_len) == 0;
    free(a_bytes);
    free(b_bytes);
    return equal;
}

static void print_preview(const json_t *preview, FILE *to)
{
    const json_t *summary = json_object_get(preview, "summary");
    if (json_is_true(json_object_get(preview, "unchanged"))) {
        fprintf(to, "%-11s the query already has this SQL and these settings\n", "unchanged");
        return;
    }
    for (size_t i = 0; i < json_array_size(summary); i++) {
        const char *label, *text;
        if (json_unpack(json_array_get(summary, i), "{s:s, s:s}", "label", &label, "text", &text) ==
            0) {
            char *printable = xstrdup(text);
            utf8_tame(printable, strlen(printable), "\t\n");
            fprintf(to, "%-11s %s\n", label, printable);
            free(printable);
        }
    }
    fflush(to);
}

/* Returns false, after printing an error, if the user does not accept the loss. */
static bool confirm_loss(struct cli *c, const Sluice__JobInfo *stored, const json_t *preview)
{
    if (json_object_get(preview, "state") == NULL && stored->query->partitions > 0) {
        cli_error("warning: cannot check whether this update keeps the query's state");
    }
    if (json_is_true(json_object_get(preview, "exceeds_memory"))) {
        cli_error("warning: query %s may need more memory for this update", stored->name);
    }
    if (!json_is_true(json_object_get(preview, "loses_state"))) {
        return true;
    }
    cli_error("warning: this update discards state of query %s that cannot be rebuilt completely",
              stored->name);
    return cli_flag(c, "dry-run") || cli_accept_loss(c) == CLI_DONE;
}

/* Warns if the rows in flight of a stuck query can fail without a copy. Returns false if the user
 * does not accept that. */
static bool confirm_repair(struct cli *c, const Sluice__JobInfo *stored, const Sluice__Query *next,
                           const json_t *preview)
{
    if (json_is_true(json_object_get(preview, "keeps_failures")) ||
        (strcmp(stored->query->text, next->text) == 0 && !cli_flag(c, "table"))) {
        return true;
    }
    Sluice__JobInfo job = *stored, *jobs = &job;
    Sluice__JobListReply list = SLUICE__JOB_LIST_REPLY__INIT;
    struct cli_job_state s;
    list.n_jobs = 1;
    list.jobs = &jobs;
    cli_job_state(c, &list, &s);
    json_decref(s.omitted);
    if (!s.known || !s.status.started || s.status.state != SLUICE__JOB_STATUS__STATE__STUCK) {
        return true;
    }
    cli_error("warning: query %s is stuck, and the rows in flight that this update cannot finish "
              "will fail. --dead-letter STREAM keeps them",
              stored->name);
    return cli_flag(c, "dry-run") || cli_accept_loss(c) == CLI_DONE;
}

/* ---- the command ---- */

static int send_update(struct cli *c, const Sluice__JobInfo *next, json_t *preview)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = next->kind;
    job.query = next->query;
    job.table = next->table;
    job.role = cli_value(c, "role") != NULL ? next->role : job.role;
    m.change = SLUICE__JOB_CHANGE__CHANGE__UPDATE;
    m.version = next->version;
    return query_save(c, &m, &job, preview);
}

static int finish_update(struct cli *c, const Sluice__JobInfo *stored, const Sluice__JobInfo *next,
                         json_t *preview)
{
    bool dry_run = cli_flag(c, "dry-run");
    bool unchanged =
        queries_are_equal(stored->query, next->query) && strcmp(stored->role, next->role) == 0;
    json_object_set_new(preview, "unchanged", json_boolean(unchanged));
    if (!c->json || (!dry_run && json_is_true(json_object_get(preview, "loses_state")))) {
        print_preview(preview, dry_run ? stdout : stderr);
    }
    if (!confirm_loss(c, stored, preview) || !confirm_repair(c, stored, next->query, preview)) {
        return CLI_FAILED;
    }
    if (!dry_run) {
        return send_update(c, next, preview);
    }
    json_t *changes = cli_job_list_changes(stored, next);
    if (strcmp(stored->query->text, next->query->text) != 0) {
        cli_job_add_change(changes, "statements", "stored", "new");
    }
    return cli_job_print_dry_run(c, stored, changes, json_incref(preview));
}

/* The cluster checks this too, but a dry run does not reach it. */
static int check_merge(const Sluice__JobInfo *stored, const Sluice__JobInfo *next)
{
    Sluice__Query query = *next->query;
    Sluice__JobInfo merged = *next;
    char err[ERR_MAX];
    merged.query = &query;
    return job_get_descriptor(stored)->merge_update(stored, &merged, err) ? CLI_DONE
                                                                          : cli_error("%s", err);
}

int query_update(struct cli *c, const Sluice__JobInfo *stored)
{
    Sluice__JobInfo *next = message_clone(&stored->base);
    json_t *preview = NULL;
    bool plan, reverts = cli_value(c, "revert") != NULL;
    int status = query_edits_revert(c, next);
    if (status == CLI_DONE) {
        status = query_options_read(c, next, false, &plan) &&
                         choose_engine(c, next->query, stored->query, &plan)
                     ? request_preview(c, stored, next, plan || reverts, &preview)
                     : CLI_USAGE;
    }
    if (status == CLI_DONE && next->query->engine == 0 && cli_flag(c, "no-close-when-idle")) {
        status = cli_error("--no-close-when-idle requires --engine 2, which ends open windows");
    }
    status = status == CLI_DONE ? check_merge(stored, next) : status;
    if (status == CLI_DONE) {
        preview = preview != NULL ? preview : json_object();
        status = finish_update(c, stored, next, preview);
    }
    json_decref(preview);
    cli_free(next);
    return status;
}
