/* layer.c: the descriptor of layers, and layer.h. */
#include "proto/jobs/layer.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/error.h"
#include "proto/jobs/archives.h"
#include "proto/base.h"
#include "proto/jobs/descriptor.h"
#include "proto/jobs/releases.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name
enum { VERSION_SIZE_MAX = 4 << 10 };

/* ---- versions ---- */

Sluice__LayerVersion *layer_find_version(const Sluice__JobInfo *job, uint64_t number)
{
    for (size_t i = 0; job != NULL && job->layer != NULL && i < job->layer->n_versions; i++) {
        if (job->layer->versions[i]->number == number) {
            return job->layer->versions[i];
        }
    }
    return NULL;
}

static int delete_layer_version(Sluice__JobInfo *job, const char *number, char err[ERR_MAX])
{
    sluice_assert(job != NULL);
    Sluice__LayerVersion *version = layer_find_version(job, release_parse_number(number));
    if (version == NULL || version->deleted) {
        return err_code(SLUICE_E_NOT_FOUND, err, "layer %s has no version %s", job->name, number);
    }
    version->deleted = true;
    return SLUICE_E_OK;
}

int layer_apply_change(Sluice__JobInfo *job, const Sluice__JobChange *change, uint64_t now_ms,
                       char err[ERR_MAX])
{
    if (change->change == CHANGE(DELETE_VERSION)) {
        return delete_layer_version(job, change->qualifier, err);
    }
    if (job->layer->n_versions >= RELEASE_VERSIONS_MAX) {
        return err_code(SLUICE_E_LIMIT, err,
                        "layer %s has %d versions, which is the limit: delete unused ones",
                        job->name, RELEASE_VERSIONS_MAX);
    }
    Sluice__LayerVersion version = *change->job->layer->versions[0];
    version.number = ++job->layer->last_version;
    version.created_ms = now_ms;
    version.deleted = false;
    version.request_id = change->request_id;
    job_field_append_copy(job_field_find(&job->base, "layer.versions"), &version.base);
    return SLUICE_E_OK;
}

/* ---- the layers of a function ---- */

bool layer_is_in_settings(const Sluice__Function *f, const char *layer, uint64_t number)
{
    for (size_t i = 0; i < f->n_layers; i++) {
        if (strcmp(f->layers[i]->name, layer) == 0 &&
            (number == 0 || f->layers[i]->version == number)) {
            return true;
        }
    }
    return false;
}

bool layer_is_used_by(const Sluice__JobInfo *function, const char *layer, uint64_t number)
{
    const Sluice__Function *f;
    for (size_t i = 0; (f = release_get_settings(function, i)) != NULL; i++) {
        if (layer_is_in_settings(f, layer, number)) {
            return true;
        }
    }
    return false;
}

static bool parse_layers(const struct job_option_value *v)
{
    job_field_clear(v->field);
    for (const char *at = strcmp(v->text, "none") == 0 ? "" : v->text; *at != '\0';) {
        char item[QUALIFIED_NAME_SIZE], name[JOB_NAME_MAX + 1];
        size_t len = strcspn(at, ",");
        snprintf(item, sizeof item, "%.*s", (int)len, at);
        uint64_t number = release_parse_number(release_split_name(item, name));
        if (number == 0 || name[0] == '\0') {
            return job_option_refuse(v, "expected NAME:VERSION,... or none");
        }
        Sluice__FunctionLayer *layer = job_field_append_message(v->field);
        job_string_set(&layer->name, name, strlen(name));
        layer->version = number;
        at += len + (at[len] == ',');
    }
    return true;
}

static bool check_layers(const struct job_option *o, struct job_field field, char err[ERR_MAX])
{
    (void)o;
    if (job_field_get_item(field, FUNCTION_LAYERS_MAX) != NULL) {
        return err_fail(err, "a function can have at most %d layers", FUNCTION_LAYERS_MAX);
    }
    const Sluice__FunctionLayer *layer;
    for (size_t i = 0; (layer = job_field_get_item(field, i)) != NULL; i++) {
        if (layer->version == 0 || strlen(layer->name) > JOB_NAME_MAX) {
            return err_fail(err, "a layer needs a name of at most %d characters, and a version",
                            JOB_NAME_MAX);
        }
        for (size_t k = 0; k < i; k++) {
            const Sluice__FunctionLayer *earlier = job_field_get_item(field, k);
            if (strcmp(earlier->name, layer->name) == 0) {
                return err_fail(err, "layer %s is specified twice", layer->name);
            }
        }
    }
    return true;
}

static bool format_layer(const void *item, struct strbuf *out)
{
    const Sluice__FunctionLayer *layer = item;
    strbuf_printf(out, "%s:%" PRIu64, layer->name, layer->version);
    return true;
}

const struct job_option_type job_type_layers = {
    .parse = parse_layers, .check = check_layers, .format_item = format_layer, .joined = true};

/* ---- the descriptor ---- */

static bool check_new_layer(const Sluice__JobInfo *job, char err[ERR_MAX])
{
    return (job->layer->n_versions == 0 && job->layer->last_version == 0 && job->n_tags == 0 &&
            job->stream[0] == '\0' && !job->paused) ||
           err_fail(err, "a layer is created with only its name; then publish its versions");
}

static bool check_layer_change(const Sluice__JobChange *change, char err[ERR_MAX])
{
    const Sluice__Layer *layer = change->job->layer;
    if (change->change != CHANGE(PUBLISH)) {
        return releases_check_change(change, err);
    }
    if (layer == NULL || layer->n_versions != 1) {
        return err_fail(err, "specify exactly one version of the layer to publish");
    }
    if (sluice__layer_version__get_packed_size(layer->versions[0]) > VERSION_SIZE_MAX) {
        return err_fail(err, "the description, license and runtimes are limited to %d bytes",
                        VERSION_SIZE_MAX);
    }
    return archive_check(layer->versions[0]->code, err);
}

static void list_no_references(const Sluice__JobInfo *job, struct job_references *out)
{
    (void)job, (void)out;
}

static bool layer_has_records(const Sluice__JobInfo *job)
{
    (void)job;
    return true;
}

static void write_layer_summary(const Sluice__JobInfo *job, struct strbuf *out)
{
    strbuf_printf(out, "%zu versions", job->layer->n_versions);
}

static const struct job_option no_options[] = {{0}};

static const struct job_stream_action stream_actions[] = {
    {"kinesis:PutRecords", "lambda:PublishLayerVersion"},
    {"kinesis:PutRecord", "lambda:PublishLayerVersion"},
    {"kinesis:GetRecords", "lambda:GetLayerVersion"},
    {0},
};

const struct job_descriptor layer_descriptor = {
    .kind = SLUICE__JOB_KIND__LAYER,
    .noun = "layer",
    .feature_level = RELEASES_FEATURE_LEVEL,
    .size_max = RELEASES_JOB_SIZE_MAX,
    .options = no_options,
    .internal_fields = "layer.versions layer.last_version",
    .check = check_new_layer,
    .check_change = check_layer_change,
    .list_references = list_no_references,
    .has_records = layer_has_records,
    .write_summary = write_layer_summary,
    .arn_service = "lambda",
    .arn_type = "layer:",
    .permissions =
        {
            [JOB_OP_CREATE] = {.action = "lambda:PublishLayerVersion"},
            [JOB_OP_PUBLISH] = {.action = "lambda:PublishLayerVersion"},
            [JOB_OP_DELETE_VERSION] = {.action = "lambda:DeleteLayerVersion"},
            [JOB_OP_MOVE_CODE] = {.action = "sluice:Restore", .on_all = true},
            [JOB_OP_LIST] = {.action = "lambda:ListLayers", .on_all = true},
            [JOB_OP_DESCRIBE] = {.action = "lambda:ListLayerVersions", .on_all = true},
        },
    .stream_actions = stream_actions,
};
