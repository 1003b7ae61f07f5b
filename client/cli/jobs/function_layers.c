/* sluice function layer publish|list|delete: manages the archives that functions share. */
#include <stdlib.h>

#include "client/cli/jobs/function.h"
#include "proto/job.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name
#define KIND SLUICE__JOB_KIND__LAYER
#define TEXT(s) ((char *)(uintptr_t)(s))

/* Creates the layer unless it exists, and waits for its hidden stream. Returns the exit status. */
static int prepare_layer(struct cli *c, Sluice__JobInfo *job)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobListReply *list;
    Sluice__JobReply *reply;
    char err[ERR_MAX] = "";
    if (!cli_open(c)) {
        return CLI_FAILED;
    }
    /* The wait needs this permission, so it is checked before anything is created. */
    Sluice__JobList query = SLUICE__JOB_LIST__INIT;
    query.kind = KIND;
    query.name = job->name;
    int code = cli_ask(c, FRAME_JOB_LIST, &query.base, NULL, &list, err, sizeof err);
    cli_free(code == SLUICE_E_OK ? list : NULL);
    if (code == SLUICE_E_NOT_FOUND) {
        m.change = CHANGE(CREATE);
        m.job = job;
        code = cli_ask(c, FRAME_JOB_CHANGE, &m.base, NULL, &reply, err, sizeof err);
        cli_free(code == SLUICE_E_OK ? reply : NULL);
    }
    return code == SLUICE_E_OK || code == SLUICE_E_EXISTS
               ? cli_archive_wait_ready(c, KIND)
               : cli_failed(c, "cannot create the layer", code, sluice_error_outcome(code), err,
                            "");
}

static int publish_layer(struct cli *c, const struct cli_archive *archive)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    Sluice__Layer layer = SLUICE__LAYER__INIT;
    Sluice__LayerVersion version = SLUICE__LAYER_VERSION__INIT, *versions[] = {&version};
    Sluice__FunctionCode code;
    uint8_t hash[FUNCTION_HASH];
    char owner[JOB_FULL_NAME_MAX + 1];
    job.kind = KIND;
    job.name = TEXT(c->words[0]);
    job.layer = &layer;
    snprintf(owner, sizeof owner, "layer:%s", job.name);
    int status = prepare_layer(c, &job);
    status = status == CLI_DONE ? cli_archive_store(c, owner, archive, hash, &code) : status;
    if (status != CLI_DONE) {
        return status;
    }
    if (cli_value(c, "about") != NULL) {
        version.description = TEXT(cli_value(c, "about"));
    }
    version.code = &code;
    layer.versions = versions;
    layer.n_versions = 1;
    return cli_publish(c, &m, &job);
}

static int run_layer_publish(struct cli *c)
{
    struct cli_archive archive;
    if (!cli_named(c, 0, "layer")) {
        return CLI_USAGE;
    }
    if (!cli_archive_read(c, &archive)) {
        return CLI_FAILED;
    }
    int status = archive.data != NULL ? publish_layer(c, &archive)
                                      : cli_usage(c, "one of --zip or --folder is required");
    free(archive.data);
    return status;
}

static void add_layer_rows(const Sluice__JobInfo *job, struct cli_table *t, json_t *all)
{
    if (job->layer == NULL) {
        cli_error("layer %s is omitted: its versions need lambda:ListLayerVersions", job->name);
        return;
    }
    for (size_t i = 0; i < job->layer->n_versions; i++) {
        const Sluice__LayerVersion *v = job->layer->versions[i];
        const struct cli_version_row row = {job->name, v->number, v->code, v->created_ms,
                                            v->description};
        if (!v->deleted) {
            cli_add_version_row(t, all, &row);
        }
    }
}

static int run_layer_list(struct cli *c)
{
    struct cli_table t = cli_make_version_table();
    json_t *all = json_array();
    int status;
    for (Sluice__JobListReply *page = NULL; cli_job_next_page(c, KIND, &page, &status);) {
        for (size_t i = 0; i < page->n_jobs; i++) {
            add_layer_rows(page->jobs[i], &t, all);
        }
    }
    return cli_finish_list(c, status, all, &t);
}

static int run_layer_delete(struct cli *c)
{
    Sluice__JobChange m = SLUICE__JOB_CHANGE__INIT;
    Sluice__JobInfo job = SLUICE__JOB_INFO__INIT;
    job.kind = KIND;
    m.change = CHANGE(DELETE_VERSION);
    m.qualifier = TEXT(c->words[1]);
    return cli_job_change(c, &m, &job, "updated");
}

/* clang-format off */
const struct cli_command cli_function_layer_publish = {
    "function", "layer publish", "LAYER", 1, 1,
    "Publish a new version of a layer, which functions see under /opt.",
    {{"zip", "FILE", "zip archive with the layer's files (up to 50 MiB)"},
     {"folder", "DIR", "directory with the layer's files"},
     {"about", "TEXT", "description of the version"}},
    run_layer_publish};
const struct cli_command cli_function_layer_list = {
    "function", "layer list", "", 0, 0,
    "List the versions of all layers.", .run = run_layer_list};
const struct cli_command cli_function_layer_delete = {
    "function", "layer delete", "LAYER VERSION", 2, 2,
    "Delete a version of a layer. Functions that use it keep it.", .run = run_layer_delete};
/* clang-format on */
