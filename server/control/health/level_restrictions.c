/* level_restrictions.c: the stored policies and jobs with a restriction that has no effect, and
 * that would be refused now (level_notices.h). */
#include <string.h>

#include "proto/unpack.h"
#include "server/control/controller_impl.h"
#include "server/control/health/level_notices.h"
#include "server/control/jobs/job_endpoint.h"
#include "server/control/jobs/job_lookup.h"

/* policy_review.c parses the policies, because that takes too long for one request. */
void level_check_policies(struct controller *c, struct level_notices *notices)
{
    for (const char *p = c->review.listed; p != NULL && *p != '\0'; p = strchr(p, '\n') + 1) {
        level_notices_add(notices, "A stored policy does not work as written: %.*s",
                          (int)strcspn(p, "\n"), p);
    }
}

/* Finds a member in the JSON that a node has written, at any depth. Returns its value without the
 * quotes or brackets, which is empty if the member is absent. */
static struct text_span find_member(ProtobufCBinaryData json, const char *name)
{
    char quoted[64];
    size_t len = (size_t)snprintf(quoted, sizeof quoted, "\"%s\":", name);
    const char *p = json.len > len ? memmem(json.data, json.len - 1, quoted, len) : NULL;
    if (p == NULL) {
        return (struct text_span){"", 0};
    }
    p += len;
    size_t n = (size_t)(json_skip_value(p, (const char *)json.data + json.len) - p);
    return (struct text_span){p + 1, n > 2 ? n - 2 : 0};
}

static const char *find_delivery_member(const struct cluster_map *map, const char *account,
                                        const Sluice__JobInfo *job)
{
    const ProtobufCBinaryData json = job->delivery->aws;
    const struct job_endpoint named = {.cluster = find_member(json, "ClusterEndpoint"),
                                       .collection = find_member(json, "CollectionEndpoint"),
                                       .domain = find_member(json, "DomainARN"),
                                       .catalog = find_member(json, "CatalogARN")};
    bool names_any = named.cluster.n + named.collection.n + named.domain.n + named.catalog.n > 0;
    Sluice__Connection *x =
        names_any ? job_read_destination(map, account, job, job->delivery) : NULL;
    const char *member = x != NULL ? job_endpoint_find_contradiction(&named, x) : NULL;
    sluice__connection__free_unpacked(x, NULL);
    return member == NULL && find_member(json, "KMSEncryptionConfig").n > 0 ? "KMSEncryptionConfig"
                                                                            : member;
}

/* Without authentication, VpcConfig is still accepted. */
static const char *find_lambda_member(const struct controller *c, ProtobufCBinaryData json)
{
    bool has_network =
        find_member(json, "SubnetIds").n > 0 || find_member(json, "SecurityGroupIds").n > 0;
    return find_member(json, "KMSKeyArn").n > 0        ? "KMSKeyArn"
           : has_network && settings_auth(c->settings) ? "VpcConfig"
                                                       : NULL;
}

void level_check_job_members(struct controller *c, struct level_notices *notices)
{
    const struct access_state *s = c->map->jobs;
    for (unsigned i = 0; s != NULL && i < s->n; i++) {
        const struct access_object *o = &s->objects[i];
        Sluice__JobInfo *job =
            o->type == ACCESS_JOB ? sluice__job_info__unpack(unpack_memory(), o->n, o->body) : NULL;
        const char *member = job == NULL || job_has_ended(job) ? NULL
                             : job->delivery != NULL ? find_delivery_member(c->map, o->account, job)
                             : job->function != NULL ? find_lambda_member(c, job->function->aws)
                             : job->mapping != NULL  ? find_lambda_member(c, job->mapping->aws)
                                                     : NULL;
        if (member != NULL) {
            level_notices_add(notices,
                              "Job %s of account %s has a %s that it does not follow, and that "
                              "would be refused now.",
                              o->name, o->account, member);
        }
        sluice__job_info__free_unpacked(job, NULL);
    }
}
