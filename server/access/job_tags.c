/* See job_tags.h. */
#include "server/access/job_tags.h"

#include <stdlib.h>

#include "proto/internal_stream.h"
#include "proto/jobs/function_policy.h"
#include "proto/jobs/layer.h"
#include "proto/jobs/releases.h"
#include "proto/unpack.h"
#include "proto/util/err.h"
#include "server/access/copy_rights.h"
#include "server/access/request_context.h"
#include "server/state/map_resource.h"

Sluice__JobInfo *job_tags_read_job(const struct cluster_map *map, const char *account,
                                   const struct job_descriptor *d, const char *name)
{
    char full[JOB_FULL_NAME_MAX + 1];
    int n = snprintf(full, sizeof full, "%s:%s", d->noun, name);
    const struct access_object *o =
        (size_t)n < sizeof full ? access_state_find(map->jobs, ACCESS_JOB, account, full) : NULL;
    return o != NULL ? sluice__job_info__unpack(unpack_memory(), o->n, o->body) : NULL;
}

/* Returns the text after the first ":PART" in an ARN, or NULL. */
static const char *skip_arn_part(const char *arn, const char *part)
{
    size_t len = strlen(part);
    for (const char *colon = strchr(arn, ':'); colon != NULL; colon = strchr(colon + 1, ':')) {
        if (strncmp(colon + 1, part, len) == 0) {
            return colon + 1 + len;
        }
    }
    return NULL;
}

/* Returns the kind of the job that an ARN names, and stores its name. Returns NULL otherwise. */
static const struct job_descriptor *parse_job_arn(const char *arn, const char **name)
{
    const char *service = strncmp(arn, "arn:", 4) == 0 ? strchr(arn + 4, ':') : NULL;
    for (int kind = 1; service != NULL && kind <= JOB_STORED_KIND_COUNT; kind++) {
        const struct job_descriptor *d = job_descriptor_find(kind);
        size_t len = strlen(d->arn_service);
        if (strncmp(service + 1, d->arn_service, len) == 0 && service[len + 1] == ':' &&
            (*name = skip_arn_part(service, d->arn_type)) != NULL) {
            return d;
        }
    }
    return NULL;
}

/* Returns true if `action` on a stored job is the upload that completes its creation. */
static bool completes_creation(const struct job_descriptor *d, const char *action)
{
    return d->has_code != NULL && strcmp(action, d->permissions[JOB_OP_CREATE].action) == 0;
}

const char *job_tags_stream_action(const struct cluster_map *map, const char *account,
                                   const struct job_descriptor *d, const char *name,
                                   const char *action)
{
    const struct job_stream_action *a = d->stream_actions;
    while (a != NULL && a->action != NULL && strcmp(a->stream_action, action) != 0) {
        a++;
    }
    if (a == NULL || a->action == NULL) {
        return NULL;
    }
    Sluice__JobInfo *job =
        completes_creation(d, a->action) ? job_tags_read_job(map, account, d, name) : NULL;
    bool replaces_code = job != NULL && d->has_code(job);
    sluice__job_info__free_unpacked(job, NULL);
    return replaces_code ? d->permissions[JOB_OP_SET_CODE].action : a->action;
}

/* Authorizes the upload of a function's first code, which happens after the function is stored. The
 * decision is the same as for the creation: the job's tags count as request tags, and there are no
 * resource tags. */
static int allows_creation(const struct access *a, const Sluice__JobInfo *job,
                           const struct access_question *q, bool *lasting, char err[ERR_MAX])
{
    struct request_context context;
    request_context_init(&context);
    for (size_t i = 0; i < job->n_tags; i++) {
        const Sluice__Tag *t = job->tags[i];
        request_context_tag(&context, (struct span){t->key, strlen(t->key)},
                            (struct span){t->value, strlen(t->value)});
    }
    request_context_finish(&context);
    struct access_question creation = *q;
    creation.brings = q->brings != NULL && q->brings->n > 0 ? q->brings : &context;
    int code = access_allows(a, &creation, lasting, err);
    request_context_deinit(&context);
    return code;
}

bool job_tags_uses_layer(const struct cluster_map *map, const struct caller *caller,
                         const struct map_stream *s)
{
    const char *function, *layer;
    const struct internal_kind *kind = internal_stream_find(s->name, &layer);
    if (kind == NULL || kind->type != INTERNAL_LAYER_CODE ||
        strcmp(s->account, caller->account) != 0 ||
        job_split(caller->job, &function) != SLUICE__JOB_KIND__FUNCTION) {
        return false;
    }
    Sluice__JobInfo *job = job_tags_read_job(map, s->account, &function_descriptor, function);
    bool uses = job != NULL && layer_is_used_by(job, layer, 0);
    sluice__job_info__free_unpacked(job, NULL);
    return uses;
}

/* Decides with the job's tags, and with the policy of the function, version or alias. */
static int allows_on_job(const struct access *a, const Sluice__JobInfo *job, const char *qualifier,
                         struct access_question q, bool *lasting, char err[ERR_MAX])
{
    const struct function_policy_target target = {qualifier, q.resource, .grants_only = true};
    struct strbuf policy = {0};
    struct map_tag tags[TAGS_MAX];
    struct map_resource resource;
    /* A request can supply any text as the ARN, which must not become part of the policy. */
    if (!job->deleting && strpbrk(q.resource, "\"\\") == NULL &&
        strncmp(q.action, "lambda:", strlen("lambda:")) == 0) {
        function_policy_write(job, &target, &policy);
    }
    map_resource_make(&resource, NULL, 0, policy.data);
    resource.tags = tags;
    for (size_t i = 0; i < job->n_tags && i < TAGS_MAX; i++) {
        tags[resource.n_tags++] = (struct map_tag){job->tags[i]->key, job->tags[i]->value};
    }
    q.carries = &resource;
    int code = access_allows(a, &q, lasting, err);
    map_resource_unref(&resource);
    strbuf_free(&policy);
    return code;
}

/* Applies the Deny statements of a stream to its consumers, whichever of the two ARNs they name. */
static int check_consumer_stream(const struct access *a, const struct cluster_map *map,
                                 struct access_question q, bool *lasting, char err[ERR_MAX])
{
    const char *end = strstr(q.resource, "/consumer/");
    const char *name = end != NULL ? skip_arn_part(q.resource, "stream/") : NULL;
    end = name != NULL ? strchr(name, '/') : NULL;
    if (end == NULL || map == NULL || q.account == NULL) {
        return 0;
    }
    char *arn = xstrdup(q.resource);
    arn[end - q.resource] = '\0';
    const struct map_stream *s = cluster_map_stream(map, q.account, arn + (name - q.resource));
    int code = 0;
    if (s != NULL && s->resource.policy != NULL) {
        code = access_resource_denies(a, &q, &s->resource, lasting, err);
        q.resource = arn;
        q.carries = &s->resource;
        code = code == 0 ? access_resource_denies(a, &q, &s->resource, lasting, err) : code;
    }
    free(arn);
    return code;
}

int job_tags_allows(const struct access *a, const struct cluster_map *map,
                    const struct access_question *q, bool *lasting, char err[ERR_MAX])
{
    bool wanted =
        q->carries == NULL && map != NULL && q->account != NULL && !caller_may_all(q->caller);
    const char *name = NULL;
    const struct job_descriptor *d = wanted ? parse_job_arn(q->resource, &name) : NULL;
    char unqualified[JOB_NAME_MAX + 1];
    const char *qualifier = d != NULL ? release_split_name(name, unqualified) : "";
    Sluice__JobInfo *job = d != NULL ? job_tags_read_job(map, q->account, d, unqualified) : NULL;
    if (job == NULL) {
        struct access_question ruled = *q;
        if (map != NULL && map->level >= FEATURE_LEVEL_SAFE_DEFAULTS) {
            ruled.key_rule = KEY_RULE_ENFORCED;
        }
        int code = access_allows(a, &ruled, lasting, err);
        code = code == 0 ? copy_rights_check(a, map, q, lasting, err) : code;
        return code == 0 ? check_consumer_stream(a, map, *q, lasting, err) : code;
    }
    int code = completes_creation(d, q->action)
                   ? allows_creation(a, job, q, lasting, err)
                   : allows_on_job(a, job, qualifier, *q, lasting, err);
    sluice__job_info__free_unpacked(job, NULL);
    return code;
}
