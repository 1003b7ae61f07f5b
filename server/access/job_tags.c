/* See job_tags.h. */
#include "server/access/job_tags.h"

#include "proto/job.h"
#include "proto/unpack.h"
#include "proto/util/err.h"
#include "server/access/request_context.h"

/* Returns the job that an ARN of `account` names, or NULL. */
static const struct access_object *find_job(const struct cluster_map *map, const char *account,
                                            const char *arn)
{
    static const struct {
        const char *service, *type;
        Sluice__JobKind kind;
    } types[] = {
        {":firehose:", ":deliverystream/", SLUICE__JOB_KIND__DELIVERY},
        {":lambda:", ":function:", SLUICE__JOB_KIND__FUNCTION},
        {":lambda:", ":event-source-mapping:", SLUICE__JOB_KIND__MAPPING},
        {":kinesisanalytics:", ":application/", SLUICE__JOB_KIND__QUERY},
    };
    for (size_t i = 0; i < ARRAY_LEN(types); i++) {
        const char *type =
            strstr(arn, types[i].service) != NULL ? strstr(arn, types[i].type) : NULL;
        if (type != NULL) {
            char full[JOB_FULL_NAME_MAX + 1];
            int n = snprintf(full, sizeof full, "%s:%s", job_noun(types[i].kind),
                             type + strlen(types[i].type));
            return (size_t)n < sizeof full ? access_state_find(map->jobs, ACCESS_JOB, account, full)
                                           : NULL;
        }
    }
    return NULL;
}

/* A function gets its first code after it is stored. That is decided as its creation was: its tags
 * are those of the request, and there is no resource yet. */
static int allows_creation(const struct access *a, const Sluice__JobInfo *job,
                           const struct access_question *q, bool *lasting, char why[ERR_MAX])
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
    int code = access_allows(a, &creation, lasting, why);
    request_context_deinit(&context);
    return code;
}

int job_tags_allows(const struct access *a, const struct cluster_map *map,
                    const struct access_question *q, bool *lasting, char why[ERR_MAX])
{
    bool wanted =
        q->carries == NULL && map != NULL && q->account != NULL && !caller_may_all(q->caller);
    const struct access_object *o = wanted ? find_job(map, q->account, q->resource) : NULL;
    Sluice__JobInfo *job =
        o != NULL ? sluice__job_info__unpack(unpack_memory(), o->n, o->body) : NULL;
    if (job == NULL) {
        return access_allows(a, q, lasting, why);
    }
    struct map_tag tags[TAGS_MAX];
    struct map_resource resource = {.tags = tags};
    for (size_t i = 0; i < job->n_tags && i < TAGS_MAX; i++) {
        tags[resource.n_tags++] = (struct map_tag){job->tags[i]->key, job->tags[i]->value};
    }
    struct access_question tagged = *q;
    tagged.carries = &resource;
    int code = strcmp(q->action, "lambda:CreateFunction") == 0
                   ? allows_creation(a, job, q, lasting, why)
                   : access_allows(a, &tagged, lasting, why);
    sluice__job_info__free_unpacked(job, NULL);
    return code;
}
