/* job_releases.c: see job_releases.h. */
#include "server/control/jobs/job_releases.h"
#include "server/control/jobs/jobs_impl.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "proto/aws_partition.h"
#include "proto/function.h"
#include "proto/jobs/archives.h"
#include "proto/jobs/descriptor.h"
#include "proto/jobs/function_policy.h"
#include "proto/jobs/layer.h"
#include "server/policy/policy.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

/* An empty layer is kept this long, so that replacing its only version continues the numbers. */
enum { EMPTY_LAYER_MS = 24 * 3600 * 1000 };
/* Finding a layer's users unpacks all jobs of its account. It is therefore done only at the start
 * of each period since the layer's last change. */
enum { PRUNE_PERIOD_MS = 60000, PRUNE_WINDOW_MS = 2000 };

static Sluice__JobInfo *read_named_job(const struct cluster_map *map, const char *account,
                                       Sluice__JobKind kind, const char *name)
{
    const struct access_object *o = job_find(map, account, kind, name);
    return o != NULL ? job_read(map, o) : NULL;
}

/* ---- changes ---- */

static bool calls_qualified_name(const void *name, const struct access_object *o,
                                 Sluice__JobInfo *job)
{
    (void)o;
    return strcmp(job_function(job), name) == 0;
}

static int check_not_called(const struct call *call, const Sluice__JobInfo *job,
                            const char *qualifier, char err[ERR_MAX])
{
    char name[QUALIFIED_NAME_SIZE];
    release_join_name(job->name, qualifier, name);
    const struct access_object *user =
        job_first(call->c->map, job->account, calls_qualified_name, name);
    return user == NULL ? SLUICE_E_OK
                        : err_code(SLUICE_E_IN_USE, err,
                                   "%s is called by %s, which would get stuck: change that job "
                                   "first, or use --force",
                                   name, user->name);
}

/* One statement that the policy parser rejects would disable all others. */
static int check_policy(const struct call *call, const Sluice__JobInfo *job, const char *qualifier,
                        char err[ERR_MAX])
{
    const char *partition = aws_partition(call->c->settings->region);
    struct strbuf arn = {0}, text = {0};
    strbuf_printf(&arn, "arn:%s:lambda:*:*:*", partition);
    const struct function_policy_target target = {qualifier, arn.data, .grants_only = true};
    int code = SLUICE_E_OK;
    if (function_policy_write(job, &target, &text)) {
        struct policy *p =
            policy_parse_new(text.data, text.len, POLICY_OF_RESOURCE, partition, err);
        code = p != NULL ? SLUICE_E_OK : SLUICE_E_INVALID;
        policy_free(p);
    }
    strbuf_free(&text);
    strbuf_free(&arn);
    return code;
}

static int check_storage(const Sluice__JobInfo *job, char err[ERR_MAX])
{
    return archives_get_bytes(job) <= ARCHIVES_BYTES_MAX
               ? SLUICE_E_OK
               : err_code(SLUICE_E_LIMIT, err,
                          "the archives of %s %s would exceed %d MiB: delete unused versions",
                          job_noun(job->kind), job->name, ARCHIVES_BYTES_MAX >> 20);
}

int job_releases_change(const struct call *call, const Sluice__JobChange *m, Sluice__JobInfo *job,
                        char err[ERR_MAX])
{
    if (m->change == CHANGE(MOVE_CODE)) {
        for (size_t i = 0; i < m->n_archives; i++) {
            archives_move(job, m->archives[i]);
        }
        return SLUICE_E_OK;
    }
    int code = job->layer != NULL ? layer_apply_change(job, m, controller_time(call->c), err)
                                  : releases_apply_change(job, m, err);
    bool protects_callers = job->function != NULL && !m->force;
    if (code != SLUICE_E_OK) {
        return code;
    }
    switch (m->change) {
    case CHANGE(CODE):
    case CHANGE(PUBLISH):
        return check_storage(job, err);
    case CHANGE(DELETE_VERSION):
        return protects_callers ? check_not_called(call, job, m->qualifier, err) : SLUICE_E_OK;
    case CHANGE(DELETE_ALIAS):
        return protects_callers ? check_not_called(call, job, m->alias->name, err) : SLUICE_E_OK;
    case CHANGE(ADD_PERMISSION):
        return check_policy(call, job, m->qualifier, err);
    default:
        return SLUICE_E_OK;
    }
}

/* ---- the layers of functions ---- */

/* Replaces the reference's archive by the layer's. Returns false if there is no such version. */
static bool load_layer_archive(const struct cluster_map *map, const char *account,
                               Sluice__FunctionLayer *reference, bool accept_deleted)
{
    Sluice__JobInfo *layer = read_named_job(map, account, SLUICE__JOB_KIND__LAYER, reference->name);
    Sluice__LayerVersion *version = layer_find_version(layer, reference->version);
    bool found = version != NULL && (accept_deleted || !version->deleted);
    if (found) {
        sluice__function_code__free_unpacked(reference->code, NULL);
        reference->code = version->code;
        version->code = NULL;
    }
    job_free(layer);
    return found;
}

int job_releases_bind_layers(const struct call *call, const char *account,
                             const Sluice__JobInfo *before, const Sluice__Function *f,
                             char err[ERR_MAX])
{
    for (size_t i = 0; i < f->n_layers; i++) {
        Sluice__FunctionLayer *layer = f->layers[i];
        char name[QUALIFIED_NAME_SIZE];
        snprintf(name, sizeof name, "%s:%" PRIu64, layer->name, layer->version);
        bool kept =
            before != NULL && layer_is_in_settings(before->function, layer->name, layer->version);
        int code = kept ? SLUICE_E_OK
                        : call_may_on_job(call, "lambda:GetLayerVersion", account,
                                          SLUICE__JOB_KIND__LAYER, name, err);
        if (code != SLUICE_E_OK) {
            return code;
        }
        if (!load_layer_archive(call->c->map, account, layer, kept)) {
            const char *region = call->c->settings->region;
            return err_code(SLUICE_E_INVALID, err,
                            "Layer version arn:%s:lambda:%s:%s:layer:%s does not exist.",
                            aws_partition(region), region, account, name);
        }
    }
    return job_releases_check_size(f, err);
}

int job_releases_check_size(const Sluice__Function *f, char err[ERR_MAX])
{
    uint64_t bytes = f->code != NULL ? f->code->unpacked_size : 0;
    for (size_t i = 0; i < f->n_layers; i++) {
        bytes += f->layers[i]->code != NULL ? f->layers[i]->code->unpacked_size : 0;
    }
    return bytes <= FUNCTION_UNPACKED_MAX ? SLUICE_E_OK
                                          : err_code(SLUICE_E_TOO_LARGE, err,
                                                     "the function's code and layers have %" PRIu64
                                                     " bytes when unpacked; the limit is %d",
                                                     bytes, FUNCTION_UNPACKED_MAX);
}

/* Sets the offset of one layer in all versions that use it. */
static void locate_layer(Sluice__JobInfo *job, const Sluice__JobInfo *layer)
{
    const Sluice__Function *f;
    for (size_t i = 0; (f = release_get_settings(job, i)) != NULL; i++) {
        for (size_t k = 0; k < f->n_layers; k++) {
            Sluice__FunctionLayer *reference = f->layers[k];
            const Sluice__LayerVersion *version =
                strcmp(reference->name, layer->name) == 0
                    ? layer_find_version(layer, reference->version)
                    : NULL;
            if (version != NULL && archive_equals(reference->code, version->code)) {
                reference->code->first_offset = version->code->first_offset;
            }
        }
    }
}

void job_releases_locate_layers(const struct cluster_map *map, Sluice__JobInfo *job)
{
    const Sluice__Function *f, *previous = NULL;
    for (size_t i = 0; (f = release_get_settings(job, i)) != NULL; i++, previous = f) {
        for (size_t k = 0; k < f->n_layers; k++) {
            const char *name = f->layers[k]->name;
            bool located = previous != NULL && layer_is_in_settings(previous, name, 0);
            Sluice__JobInfo *layer =
                located ? NULL : read_named_job(map, job->account, SLUICE__JOB_KIND__LAYER, name);
            if (layer != NULL) {
                locate_layer(job, layer);
            }
            job_free(layer);
        }
    }
}

bool job_releases_suit_worker(const struct cluster_map *map, const Sluice__JobInfo *job,
                              uint32_t worker_level)
{
    char name[JOB_NAME_MAX + 1];
    if (worker_level >= JOB_WORKER_LEVEL) {
        return true;
    }
    Sluice__JobInfo *function =
        read_named_job(map, job->account, SLUICE__JOB_KIND__FUNCTION, job_function_name(job, name));
    bool suits = job_can_run_on_worker(job, worker_level) &&
                 (function == NULL || job_can_run_on_worker(function, worker_level));
    job_free(function);
    return suits;
}

/* ---- unused layers ---- */

struct layer_usage {
    const char *name;
    const Sluice__Layer *layer;
    bool *needed; /* for each version */
};

/* Marks the versions that a job uses. Returns true once all are needed. */
static bool mark_needed_versions(const void *arg, const struct access_object *o,
                                 Sluice__JobInfo *job)
{
    const struct layer_usage *u = arg;
    bool all = true;
    (void)o;
    for (size_t i = 0; i < u->layer->n_versions; i++) {
        const Sluice__LayerVersion *v = u->layer->versions[i];
        u->needed[i] = u->needed[i] || !v->deleted || layer_is_used_by(job, u->name, v->number);
        all = all && u->needed[i];
    }
    return all;
}

bool job_releases_prune_layer(const struct cluster_map *map, const struct access_object *o,
                              Sluice__JobInfo *job, uint64_t now_ms)
{
    bool needed[RELEASE_VERSIONS_MAX] = {false};
    struct layer_usage usage = {.layer = job->layer, .needed = needed};
    size_t n = job->layer->n_versions;
    job_split(o->name, &usage.name);
    if (n == 0) {
        job->deleting = now_ms > job->updated_ms + EMPTY_LAYER_MS;
        return job->deleting;
    }
    if ((now_ms - job->updated_ms) % PRUNE_PERIOD_MS >= PRUNE_WINDOW_MS) {
        return false;
    }
    /* A restore brings a layer's archives after the functions that use it. */
    for (size_t i = 0; i < n && i < ARRAY_LEN(needed); i++) {
        const Sluice__FunctionCode *code = job->layer->versions[i]->code;
        needed[i] = code != NULL && code->missing;
    }
    if (n > ARRAY_LEN(needed) || mark_needed_versions(&usage, o, job) ||
        job_first(map, o->account, mark_needed_versions, &usage) != NULL) {
        return false;
    }
    while (n-- > 0) {
        if (!needed[n]) {
            job_field_remove(job_field_find(&job->base, "layer.versions"),
                             &job->layer->versions[n]->base);
        }
    }
    job->version++;
    job->updated_ms = now_ms;
    return true;
}
