/* See job_role.h. */
#include "server/access/job_role.h"

#include "proto/aws_partition.h"
#include "proto/jobs/descriptor.h"
#include "proto/jobs/releases.h"
#include "proto/unpack.h"
#include "proto/util/str.h"

void job_principal_init(struct job_principal *p, const char *region, const char *account,
                        const Sluice__JobInfo *job, const char *name)
{
    const struct job_descriptor *d = job_descriptor_find((int)job->kind);
    char function[JOB_NAME_MAX + 1];
    if (d == NULL || d == &mapping_descriptor) {
        d = &function_descriptor;
        name = job_function_name(job, function);
    }
    snprintf(p->service, sizeof p->service, "%s.amazonaws.com", d->arn_service);
    snprintf(p->arn, sizeof p->arn, "arn:%s:%s:%s:%s:%s%s", aws_partition(region), d->arn_service,
             region, account, d->arn_type, name);
    p->channel_arn[0] = '\0';
    if (job->delivery != NULL && job->delivery->channel != NULL &&
        str_skip_prefix(&name, "channel.")) {
        snprintf(p->channel_arn, sizeof p->channel_arn, "arn:%s:kinesis:%s:%s:channel/%s",
                 aws_partition(region), region, account, name);
    }
}

bool job_role_check_trust(const struct rights *r, const char *account, const Sluice__RoleInfo *role,
                          const struct job_principal *p, char err[ERR_MAX])
{
    bool is_channel = p->channel_arn[0] != '\0' && r->map->level >= FEATURE_LEVEL_SAFE_DEFAULTS;
    return role_trusts_service(r->access, account, role->name, p->service, p->arn, r->now_ms) ||
           (is_channel &&
            role_trusts_service(r->access, account, role->name, "kinesis.amazonaws.com",
                                p->channel_arn, r->now_ms)) ||
           err_fail(err, "the trust policy of role %s must allow sts:AssumeRole to the service %s",
                    role->name, p->service);
}

Sluice__Person job_get_updater(const Sluice__JobInfo *job)
{
    Sluice__Person user = SLUICE__PERSON__INIT;
    user.account = job->owner->account;
    user.name = job->owner->user;
    return job->owner->person != NULL ? *job->owner->person : user;
}

Sluice__Person job_get_creator(const Sluice__JobInfo *job)
{
    return job->owner->creator != NULL ? *job->owner->creator : job_get_updater(job);
}

/* `path` is an ARN, or "role/NAME". */
static const Sluice__RoleInfo *find_role_by_id(const struct access *a, const char *account,
                                               const char *path, uint64_t id)
{
    const char *slash = strrchr(path, '/');
    const Sluice__RoleInfo *role = slash != NULL ? role_find(a, account, slash + 1) : NULL;
    return role != NULL && role->id == id ? role : NULL;
}

const Sluice__RoleInfo *job_role_find(const struct access *a, const char *account,
                                      const Sluice__JobInfo *job)
{
    return job_has_role(job) ? find_role_by_id(a, account, job->role, job->owner->bound_role)
                             : NULL;
}

static bool names_existing_role(const struct cluster_map *map, const char *account, const char *arn)
{
    struct iam_name name;
    return iam_name_parse(IAM_ON_ROLE, arn, &name) && strcmp(name.account, account) == 0 &&
           access_state_find(map->access, ACCESS_ROLE, account, name.name) != NULL;
}

/* AWS's requests require an ARN, so they specify "role/none" in place of `--role none`. */
static bool names_role(const char *role)
{
    const char *resource = strrchr(role, ':');
    return role[0] != '\0' && (resource == NULL || strcmp(resource, ":role/" IAM_NO_ROLE) != 0);
}

const char *job_role_find_unbound(const struct cluster_map *map, const char *account,
                                  const Sluice__JobInfo *job)
{
    const Sluice__DeliveryChannel *channel = job->delivery != NULL ? job->delivery->channel : NULL;
    const char *role = job->role[0] == '\0' && channel != NULL ? channel->role : job->role;
    if (job_has_role(job) || !names_role(role)) {
        bool is_bound = job->owner != NULL && job->owner->bound_output_role != 0;
        role = is_bound ? "" : job->output_role;
    } else if (job->mapping != NULL && names_existing_role(map, account, role)) {
        return NULL; /* its owner only lacked iam:PassRole */
    }
    return job->layer == NULL && names_role(role) ? role : NULL;
}

bool job_role_is_unbound(const struct cluster_map *map, const char *account,
                         const Sluice__JobInfo *job, char err[ERR_MAX])
{
    const char *role =
        map->level >= FEATURE_LEVEL_SAFE_DEFAULTS ? job_role_find_unbound(map, account, job) : NULL;
    if (role != NULL) {
        err_set(err, "the job would run as its owner, not as its role, %.110s. Update %s", role,
                job->mapping != NULL ? "its function with an existing role, and then the mapping"
                                     : "it with --role and an existing role");
    }
    return role != NULL;
}

Sluice__JobInfo *job_role_read_function(const struct cluster_map *map, const char *account,
                                        const Sluice__JobInfo *mapping)
{
    char name[JOB_FULL_NAME_MAX + 1], function[JOB_NAME_MAX + 1];
    snprintf(name, sizeof name, "%s:%s", function_descriptor.noun,
             job_function_name(mapping, function));
    const struct access_object *o = access_state_find(map->jobs, ACCESS_JOB, account, name);
    return o != NULL ? sluice__job_info__unpack(unpack_memory(), o->n, o->body) : NULL;
}

static bool assume_bound_role(const struct rights *r, const struct access_object *o,
                              const Sluice__JobInfo *job, const char *arn, uint64_t id,
                              struct caller *caller, char err[ERR_MAX])
{
    const Sluice__RoleInfo *role = find_role_by_id(r->access, o->account, arn, id);
    if (role == NULL) {
        return err_fail(err,
                        "the role of %s, %.200s, was deleted. Update the job with an existing role",
                        o->name, arn);
    }
    const char *name;
    job_split(o->name, &name);
    struct job_principal principal;
    job_principal_init(&principal, r->region, o->account, job, name);
    role_become(caller, o->account, role, name);
    return job_role_check_trust(r, o->account, role, &principal, err);
}

bool job_role_resolve_owner(const struct access *a, const Sluice__JobInfo *job,
                            struct caller *caller)
{
    const Sluice__Caller *by = job->owner;
    if (by->session == NULL) {
        return by->kind != CALLER_NOBODY && access_by_name(a, by->account, by->user, caller) == 0;
    }
    const Sluice__RoleInfo *role = find_role_by_id(a, by->account, by->user, by->session->role_id);
    if (role != NULL) {
        role_become(caller, by->account, role, by->session->name);
    }
    return role != NULL;
}

bool job_role_may_fall_back(const Sluice__JobInfo *mapping, const Sluice__JobInfo *function)
{
    const Sluice__Caller *a = mapping->owner, *b = function->owner;
    /* A session has passed only the function's role, not its own. */
    return a->session == NULL && b != NULL && a->kind == b->kind &&
           strcmp(a->account, b->account) == 0 && strcmp(a->user, b->user) == 0;
}

bool job_role_resolve(const struct rights *r, const struct access_object *o,
                      const Sluice__JobInfo *job, struct caller *caller, char err[ERR_MAX])
{
    if (job_role_is_unbound(r->map, o->account, job, err)) {
        return false;
    }
    bool follows = job->mapping != NULL && job_has_role(job);
    Sluice__JobInfo *function = follows ? job_role_read_function(r->map, o->account, job) : NULL;
    const Sluice__JobInfo *holder = function != NULL ? function : job;
    bool ok;
    if (job_has_role(holder)) {
        ok = assume_bound_role(r, o, job, holder->role, holder->owner->bound_role, caller, err);
    } else if (follows && !job_role_may_fall_back(job, holder)) {
        ok = err_fail(err, "the function of %s has no role any more: update the mapping", o->name);
    } else {
        ok = job_role_resolve_owner(r->access, job, caller) ||
             err_fail(err,
                      "%s runs with the permissions of its owner, user %.70s, who was deleted or "
                      "disabled. Update it as another user to transfer ownership",
                      o->name, job->owner->user);
    }
    sluice__job_info__free_unpacked(function, NULL);
    return ok;
}

static bool is_output_action(const char *action)
{
    static const char *const prefixes[] = {"kinesis:PutRecord", "firehose:PutRecord",
                                           "lambda:InvokeFunction", "kms:GenerateDataKey", "logs:"};
    for (size_t i = 0; i < ARRAY_LEN(prefixes); i++) {
        if (strncmp(action, prefixes[i], strlen(prefixes[i])) == 0) {
            return true;
        }
    }
    return false;
}

bool job_role_select(const struct rights *r, const char *action, struct caller *caller,
                     char err[ERR_MAX])
{
    const struct access_object *o =
        caller_is_role(caller) && is_output_action(action)
            ? access_state_find(r->map->jobs, ACCESS_JOB, caller->account, caller->job)
            : NULL;
    Sluice__JobInfo *job =
        o != NULL ? sluice__job_info__unpack(unpack_memory(), o->n, o->body) : NULL;
    uint64_t id = job != NULL && job->owner != NULL ? job->owner->bound_output_role : 0;
    bool ok = id == 0 || assume_bound_role(r, o, job, job->output_role, id, caller, err);
    sluice__job_info__free_unpacked(job, NULL);
    return ok;
}
