/* lambda_layers.c: operations on layers. */
#include <string.h>

#include "proto/jobs/layer.h"
#include "server/aws/lambda/lambda_upload.h"

#define KIND SLUICE__JOB_KIND__LAYER
#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

/* ---- responses ---- */

static void write_strings(struct aws_writer *w, const char *key, char *const *strings, size_t n)
{
    aws_member_write_list(w, key);
    for (size_t i = 0; i < n; i++) {
        aws_write_text(w, strings[i], strlen(strings[i]));
    }
    aws_write_list_end(w);
}

static void write_summary(struct call *c, const char *name, const Sluice__LayerVersion *v)
{
    struct aws_writer *w = &c->writer;
    char arn[LAMBDA_ARN_SIZE];
    lambda_layer_arn(c, name, v->number, arn);
    aws_member_write_text(w, "LayerVersionArn", arn);
    aws_member_write_integer(w, "Version", (int64_t)v->number);
    aws_member_write_text(w, "Description", v->description);
    aws_member_write_text(w, "LicenseInfo", v->license[0] != '\0' ? v->license : NULL);
    lambda_write_time(w, "CreatedDate", v->created_ms);
    write_strings(w, "CompatibleRuntimes", v->runtimes, v->n_runtimes);
    write_strings(w, "CompatibleArchitectures", v->architectures, v->n_architectures);
}

static void reply_with_version(struct call *c, const char *name, const Sluice__LayerVersion *v)
{
    struct aws_writer *w = call_writer(c);
    char arn[LAMBDA_ARN_SIZE];
    lambda_layer_arn(c, name, 0, arn);
    aws_member_write_text(w, "LayerArn", arn);
    write_summary(c, name, v);
    aws_member_write_object(w, "Content");
    lambda_write_code(w, v->code);
    aws_write_object_end(w);
    call_reply(c);
}

/* ---- input: the functions return false or NULL if the call has failed ---- */

static const char *read_layer_name(struct call *c)
{
    return lambda_layer_name(c, aws_member_text(c->input, AWS_M_LayerName), NULL);
}

static bool read_version_number(struct call *c, uint64_t *number)
{
    int64_t value = aws_member_integer(c->input, AWS_M_VersionNumber, 0);
    if (value < 1) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "Layer Version Cannot be less than 1");
    }
    *number = (uint64_t)value;
    return value >= 1;
}

static bool read_strings(struct call *c, enum aws_member_id id, char ***strings, size_t *n)
{
    const struct aws_value *list = aws_member(c->input, id);
    *n = list != NULL ? list->list.n : 0;
    *strings = call_room(c, (*n + 1) * sizeof **strings);
    bool copied = *strings != NULL;
    for (size_t i = 0; copied && i < *n; i++) {
        (*strings)[i] = call_text(c, list->list.v[i].text);
        copied = (*strings)[i] != NULL;
    }
    return copied;
}

/* ---- publishing: create the layer unless it exists, upload the archive, add the version ---- */

struct lambda_layer_upload {
    struct lambda_upload upload;
    Sluice__Layer layer;
    Sluice__LayerVersion version, *versions[1];
};

static void on_layer_published(struct call *c, const struct sluice_result *r)
{
    const Sluice__JobInfo *job = lambda_changed_job(c, r);
    const Sluice__LayerVersion *version =
        job != NULL ? layer_find_version(job, ((const Sluice__JobReply *)r->reply)->published)
                    : NULL;
    if (version != NULL) {
        reply_with_version(c, job->name, version);
    } else if (job != NULL) {
        lambda_fail_unreadable_result(c);
    }
}

static void on_layer_created(struct call *c, const struct sluice_result *r)
{
    struct lambda_layer_upload *x = c->user;
    if (r->code != 0 && r->code != SLUICE_E_EXISTS) {
        lambda_error(c, r);
        return;
    }
    x->version.code = &x->upload.code;
    x->versions[0] = &x->version;
    x->layer.versions = x->versions;
    x->layer.n_versions = 1;
    x->upload.m.change = CHANGE(PUBLISH);
    lambda_upload_start(&x->upload, on_layer_published);
}

static void create_layer(struct lambda_upload *u)
{
    u->m.change = CHANGE(CREATE);
    call_native(u->call, FRAME_JOB_CHANGE, &u->m.base, on_layer_created);
}

void lambda_PublishLayerVersion(struct call *c)
{
    const char *name = read_layer_name(c);
    struct lambda_layer_upload *x = name != NULL ? call_room(c, sizeof *x) : NULL;
    if (x == NULL ||
        !lambda_upload_init(&x->upload, c, KIND, name, aws_member(c->input, AWS_M_Content))) {
        return;
    }
    Sluice__LayerVersion *v = &x->version;
    sluice__layer__init(&x->layer);
    sluice__layer_version__init(v);
    x->upload.job.layer = &x->layer;
    if (lambda_copy_member(c, AWS_M_Description, &v->description) &&
        lambda_copy_member(c, AWS_M_LicenseInfo, &v->license) &&
        read_strings(c, AWS_M_CompatibleRuntimes, &v->runtimes, &v->n_runtimes) &&
        read_strings(c, AWS_M_CompatibleArchitectures, &v->architectures, &v->n_architectures)) {
        lambda_upload_hash(&x->upload, create_layer);
    }
}

/* ---- one version ---- */

static void describe_version(struct call *c, const char *name, uint64_t number)
{
    const Sluice__LayerVersion *version = layer_find_version(lambda_job(c, KIND, name), number);
    if (version != NULL && !version->deleted) {
        reply_with_version(c, name, version);
    } else {
        lambda_fail_no_resource(c);
    }
}

void lambda_GetLayerVersion(struct call *c)
{
    const char *name = read_layer_name(c);
    uint64_t number;
    if (name != NULL && read_version_number(c, &number)) {
        describe_version(c, name, number);
    }
}

void lambda_GetLayerVersionByArn(struct call *c)
{
    uint64_t number;
    const char *name = lambda_layer_name(c, aws_member_text(c->input, AWS_M_Arn), &number);
    if (name != NULL) {
        describe_version(c, name, number);
    }
}

void lambda_DeleteLayerVersion(struct call *c)
{
    const char *name = read_layer_name(c);
    uint64_t number;
    if (name == NULL || !read_version_number(c, &number)) {
        return;
    }
    char text[RELEASE_NUMBER_SIZE];
    Sluice__JobInfo job;
    Sluice__JobChange m = call_job_change(c, CHANGE(DELETE_VERSION), &job, KIND, name);
    m.qualifier = release_format_number(number, text);
    call_native(c, FRAME_JOB_CHANGE, &m.base, lambda_reply_deleted);
}

/* ---- lists, newest version first ---- */

static bool passes_filter(const struct call *c, enum aws_member_id id, char *const *values,
                          size_t n)
{
    struct aws_text wanted = aws_member_text(c->input, id);
    for (size_t i = 0; i < n && wanted.n > 0; i++) {
        if (aws_text_is(wanted, values[i])) {
            return true;
        }
    }
    return wanted.n == 0;
}

/* Returns the newest version up to `highest` that the request's filters select, or NULL. */
static const Sluice__LayerVersion *find_listed(const struct call *c, const Sluice__JobInfo *job,
                                               uint64_t highest)
{
    for (size_t i = job != NULL ? job->layer->n_versions : 0; i-- > 0;) {
        const Sluice__LayerVersion *v = job->layer->versions[i];
        if (v->number <= highest && !v->deleted &&
            passes_filter(c, AWS_M_CompatibleRuntime, v->runtimes, v->n_runtimes) &&
            passes_filter(c, AWS_M_CompatibleArchitecture, v->architectures, v->n_architectures)) {
            return v;
        }
    }
    return NULL;
}

void lambda_ListLayerVersions(struct call *c)
{
    const char *name = read_layer_name(c);
    struct lambda_page p;
    if (name == NULL || !lambda_list_begin(c, &p, KIND, "LayerVersions")) {
        return;
    }
    const Sluice__JobInfo *job = lambda_job(c, KIND, name);
    uint64_t start = job != NULL ? release_parse_number(lambda_page_get_start(&p, job)) : 0;
    const Sluice__LayerVersion *v = find_listed(c, job, start != 0 ? start : UINT64_MAX);
    char number[RELEASE_NUMBER_SIZE];
    while (v != NULL && lambda_page_admit(&p, job, release_format_number(v->number, number))) {
        aws_write_object(&c->writer);
        write_summary(c, name, v);
        aws_write_object_end(&c->writer);
        v = find_listed(c, job, v->number - 1);
    }
    lambda_list_end(c, &p);
}

static void write_layer(struct call *c, const char *name, const Sluice__LayerVersion *latest)
{
    struct aws_writer *w = &c->writer;
    char arn[LAMBDA_ARN_SIZE];
    lambda_layer_arn(c, name, 0, arn);
    aws_write_object(w);
    aws_member_write_text(w, "LayerName", name);
    aws_member_write_text(w, "LayerArn", arn);
    aws_member_write_object(w, "LatestMatchingVersion");
    write_summary(c, name, latest);
    aws_write_object_end(w);
    aws_write_object_end(w);
}

void lambda_ListLayers(struct call *c)
{
    struct lambda_page p;
    const Sluice__JobInfo *job;
    if (aws_member(c->input, AWS_M_States) != NULL) {
        call_fail_text(c, AWS_E_InvalidParameterValueException,
                       "States is not supported: all listed layers are usable.");
        return;
    }
    if (!lambda_list_begin(c, &p, KIND, "Layers")) {
        return;
    }
    while ((job = lambda_page_next(c, &p)) != NULL) {
        const Sluice__LayerVersion *latest = find_listed(c, job, UINT64_MAX);
        if (latest != NULL) {
            write_layer(c, job->name, latest);
            lambda_page_count_entry(&p);
        }
    }
    lambda_list_end(c, &p);
}
