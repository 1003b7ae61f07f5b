/* job.c: see job.h. */
#include "client/cli/jobs/job.h"

#include <stdlib.h>
#include <string.h>

#include "client/cli/jobs/job_options.h"
#include "client/cli/jobs/query_edits.h"
#include "client/cli/streams/stream_formats.h"
#include "client/cli/undo.h"
#include "proto/job.h"

#define TEXT(s) ((char *)(uintptr_t)(s))

Sluice__JobKind cli_job_kind(const struct cli *c)
{
    int kind = 1;
    while (strcmp(job_noun(kind), c->command->noun) != 0) {
        kind++;
        sluice_assert(kind <= JOB_KIND_COUNT);
    }
    return (Sluice__JobKind)kind;
}

/* ---- listing ---- */

int cli_job_fetch(struct cli *c, Sluice__JobKind kind, const char *name, const char *after,
                  Sluice__JobListReply **reply)
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    m.kind = kind;
    m.name = TEXT(name);
    m.after = TEXT(after);
    int status = cli_request(c, FRAME_JOB_LIST, &m.base, NULL, reply);
    if (status == CLI_DONE && name[0] != '\0' && (*reply)->n_jobs == 0) {
        cli_free(*reply);
        status = cli_error("the node's reply contains no %s", job_noun(kind));
    }
    return status;
}

bool cli_job_next_page(struct cli *c, Sluice__JobKind kind, Sluice__JobListReply **page,
                       int *status)
{
    Sluice__JobListReply *last = *page;
    bool more = last == NULL || last->next[0] != '\0';
    *status = more ? cli_job_fetch(c, kind, "", last != NULL ? last->next : "", page) : CLI_DONE;
    cli_free(last);
    return more && *status == CLI_DONE;
}

json_t *cli_job_json(const Sluice__JobInfo *job, const struct cli_job_state *s)
{
    char created[32];
    cli_time_text(job->created_ms, created);
    json_t *out = json_pack("{s:s}", "name", job->name);
    cli_job_state_json(out, s);
    json_object_update_new(out, json_pack("{s:I, s:s, s:s, s:o}", "version",
                                          (json_int_t)job->version, "created", created, "owner",
                                          job->owner != NULL ? job->owner->user : "", "tags",
                                          cli_tags_json(job->tags, job->n_tags)));
    if (job->owner != NULL && job->owner->bound_role != 0) {
        json_object_set_new(out, "role_bound", json_true());
    }
    cli_job_add_settings_json(out, job);
    return out;
}

static void add_row(const struct cli_job_list *l, const Sluice__JobInfo *job,
                    const struct cli_job_state *s, json_t *all, struct cli_table *t)
{
    enum { REASON_MAX = 60 };
    json_array_append_new(all, l->json(job, s));
    cli_table_cell(t, "%s", job->name);
    l->cells(t, job);
    bool truncated = strlen(s->reason) > REASON_MAX; /* `describe` prints all of it */
    cli_table_cell(t, "%s%s%.*s%s", s->word, s->reason[0] != '\0' ? ": " : "",
                   truncated ? REASON_MAX - 3 : REASON_MAX, s->reason, truncated ? "..." : "");
}

static void add_page(struct cli *c, const struct cli_job_list *l, const Sluice__JobListReply *page,
                     json_t *all, struct cli_table *t)
{
    char **names = xcalloc(page->n_jobs + 1, sizeof *names);
    for (size_t i = 0; i < page->n_jobs; i++) {
        names[i] = page->jobs[i]->name;
    }
    struct cli_job_state *states =
        cli_job_states(c, l->kind, names, page->n_jobs, page->map_version);
    for (size_t i = 0; i < page->n_jobs; i++) {
        add_row(l, page->jobs[i], &states[i], all, t);
    }
    free(states);
    free(names);
}

int cli_job_list(struct cli *c, const struct cli_job_list *l)
{
    struct cli_table t = {.columns = 2};
    json_t *all = json_array();
    int status;
    for (size_t i = 0; l->titles[i] != NULL; i++) {
        t.columns++;
    }
    cli_table_cell(&t, "NAME");
    for (size_t i = 0; l->titles[i] != NULL; i++) {
        cli_table_cell(&t, "%s", l->titles[i]);
    }
    cli_table_cell(&t, "STATE");
    for (Sluice__JobListReply *page = NULL; cli_job_next_page(c, l->kind, &page, &status);) {
        add_page(c, l, page, all, &t);
    }
    return cli_finish_list(c, status, all, &t);
}

int cli_job_describe(struct cli *c,
                     json_t *(*json)(const Sluice__JobInfo *job, const struct cli_job_state *s),
                     void (*print)(const Sluice__JobInfo *job, const struct cli_job_state *s))
{
    Sluice__JobListReply *reply;
    struct cli_job_state s;
    int status = cli_job_fetch(c, cli_job_kind(c), c->words[0], "", &reply);
    if (status != CLI_DONE) {
        return status;
    }
    cli_job_state(c, reply, &s);
    json_t *formats = job_formats_to_json(c, reply->jobs[0]);
    if (c->json) {
        json_t *object = json(reply->jobs[0], &s);
        if (json_array_size(formats) > 0) {
            json_object_set(object, "formats", formats);
        }
        if (s.omitted != NULL) {
            json_object_set(object, "omitted_fields", s.omitted);
            json_object_set_new(object, "waits_for", json_string(s.waits_for));
        }
        query_edits_describe(c, reply->jobs[0], object);
        cli_print_json(object);
    } else {
        printf("name        %s\n", reply->jobs[0]->name);
        cli_job_print_state(&s);
        job_formats_print(formats);
        query_edits_describe(c, reply->jobs[0], NULL);
        print(reply->jobs[0], &s);
    }
    json_decref(formats);
    json_decref(s.omitted);
    cli_free(reply);
    return CLI_DONE;
}

/* ---- changing ---- */

/* Waits up to 30 s for a deleted job to disappear. Its workers must release it first, and until
 * then its name cannot be reused. */
static void await_deletion(struct cli *c, const Sluice__JobInfo *job)
{
    enum { WAIT_MS = 100, WAITS = 300 };
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    m.kind = job->kind;
    m.name = job->name;
    for (unsigned i = 0; i < WAITS; i++) {
        Sluice__JobListReply *reply;
        if (cli_ask(c, FRAME_JOB_LIST, &m.base, NULL, &reply, NULL, 0) != 0) {
            /* deleted, or the cluster is unavailable; either way the deletion will complete */
            return;
        }
        cli_free(reply);
        cli_sleep(c, WAIT_MS);
    }
    fprintf(stderr,
            "sluice: %s is still being deleted, and its name is reserved until then; 'sluice %s "
            "describe' shows what it is waiting for\n",
            job->name, job_noun(job->kind));
}

/* Without authentication, the cluster accepts an ARN that names no role. */
static void warn_if_role_unbound(struct cli *c, const Sluice__JobInfo *stored)
{
    const char *role = cli_has(c, "role") ? cli_value(c, "role") : NULL;
    if (role != NULL && stored != NULL && stored->role[0] != '\0' && stored->owner != NULL &&
        stored->owner->bound_role == 0) {
        cli_error("warning: this account has no role %s, so the %s runs without a role; see "
                  "'sluice role list'",
                  role, job_noun(stored->kind));
    }
}

int cli_job_change(struct cli *c, Sluice__JobChange *m, Sluice__JobInfo *job, const char *done)
{
    return cli_job_change_with_json(c, m, job, done, NULL);
}

int cli_job_change_with_json(struct cli *c, Sluice__JobChange *m, Sluice__JobInfo *job,
                             const char *done, json_t *more)
{
    if (cli_has(c, "role") && cli_value(c, "role") != NULL && cli_value(c, "role")[0] == '\0') {
        return cli_usage(c, "--role must not be empty; use --role none for a job without a role");
    }
    Sluice__JobReply *reply;
    m->job = job;
    job->name = TEXT(c->words[0]);
    int status = cli_request(c, FRAME_JOB_CHANGE, &m->base, NULL, &reply);
    if (status != CLI_DONE) {
        return status;
    }
    if (reply->warning[0] != '\0') {
        cli_error("warning: %s", reply->warning);
    }
    if (m->change == SLUICE__JOB_CHANGE__CHANGE__DELETE) {
        await_deletion(c, job);
    } else if (m->change == SLUICE__JOB_CHANGE__CHANGE__CREATE ||
               m->change == SLUICE__JOB_CHANGE__CHANGE__UPDATE) {
        warn_if_role_unbound(c, reply->job);
    }
    if (done != NULL && c->json) {
        json_t *out = json_pack("{s:s, s:I}", done, job->name, "version",
                                reply->job != NULL ? (json_int_t)reply->job->version : 0);
        json_object_update(out, more);
        cli_print_json(out);
    } else if (done != NULL) {
        fprintf(stderr, "%s %s %s\n", done, job_noun(job->kind), job->name);
    }
    cli_free(reply);
    return CLI_DONE;
}

static int change_state(struct cli *c, Sluice__JobChange__Change what, const char *done)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    m.change = what;
    m.force = cli_has(c, "force") && cli_flag(c, "force");
    job.kind = cli_job_kind(c);
    return cli_job_change(c, &m, &job, done);
}

int cli_job_pause(struct cli *c)
{
    return change_state(c, SLUICE__JOB_CHANGE__CHANGE__PAUSE, "paused");
}

int cli_job_resume(struct cli *c)
{
    return change_state(c, SLUICE__JOB_CHANGE__CHANGE__RESUME, "resumed");
}

int cli_job_delete(struct cli *c)
{
    struct cli_undo undo = {0};
    int status = cli_undo_prepare(c, &undo, NULL);
    if (status == CLI_DONE) {
        status = change_state(c, SLUICE__JOB_CHANGE__CHANGE__DELETE, "deleted");
    }
    if (status == CLI_DONE) {
        cli_undo_print(c, &undo);
    }
    return status;
}
