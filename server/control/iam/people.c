/* people.c: disables the subjects of providers, and finds the jobs and access keys of a person. */
#include "proto/aws_partition.h"
#include "proto/unpack.h"
#include "proto/util/array.h"
#include "proto/util/strbuf.h"
#include "server/access/job_role.h"
#include "server/access/tenant.h"
#include "server/control/iam/iam_impl.h"
#include "server/policy/policy.h"

#define KIND(name) SLUICE__ACCESS_CHANGE__KIND__##name

enum { SUBJECT_KEPT_MS = 24 * 3600000 };
_Static_assert(SUBJECT_KEPT_MS > IAM_SESSION_MAX_S * 1000, "a deletion must revive no session");

int people_check_request(struct call *call, const Sluice__AccessChange *m, const char **err)
{
    call->level = FEATURE_LEVEL_PEOPLE;
    if (m->kind < KIND(USER_DELETE) || m->kind > KIND(USER_DISABLE) || m->endpoint[0] != '\0') {
        *err = "a user name with '#' is a provider's subject, which can only be disabled, enabled "
               "or deleted";
    } else if (!subject_name_is_valid(m->user)) {
        *err = "a subject's name must be PROVIDER#SUBJECT, in at most 255 bytes of printable text";
    } else {
        return SLUICE_E_OK;
    }
    return SLUICE_E_INVALID;
}

void people_require_level(struct call *call, const char *document)
{
    const struct cluster_map *map = call->c->map;
    if ((map == NULL || map->level < FEATURE_LEVEL_PEOPLE) && policy_needs_subjects(document)) {
        call->level = FEATURE_LEVEL_PEOPLE;
    }
}

/* The cluster's own account disables a subject in all accounts. */
static bool covers_account(const struct controller *c, const Sluice__AccessChange *m,
                           const char *account)
{
    return strcmp(m->account, account) == 0 ||
           (user_is_subject(m->user) && strcmp(m->account, c->settings->account) == 0);
}

static bool has_provider(const struct controller *c, const Sluice__AccessChange *m)
{
    const struct access_state *s = c->map->access;
    const size_t n = strcspn(m->user, "#");
    const unsigned end = access_state_position(s, ACCESS_PROVIDER, "~", "");
    for (unsigned i = access_state_position(s, ACCESS_PROVIDER, "", ""); i < end; i++) {
        const struct access_object *o = &s->objects[i];
        if (strlen(o->name) == n && memcmp(o->name, m->user, n) == 0 &&
            covers_account(c, m, o->account)) {
            return true;
        }
    }
    return n == 0; /* an abbreviated name cannot be checked */
}

int people_check_change(struct controller *c, const Sluice__AccessChange *m,
                        const Sluice__UserInfo *stored, char err[ERR_MAX])
{
    if (stored == NULL && !has_provider(c, m)) {
        return err_code(SLUICE_E_NOT_FOUND, err,
                        "there is no provider %.*s: see 'sluice provider list'",
                        (int)strcspn(m->user, "#"), m->user);
    }
    if (stored != NULL && m->kind == KIND(USER_DELETE) &&
        (stored->disabled || controller_time(c) < stored->disabled_ms + SUBJECT_KEPT_MS)) {
        return err_code(SLUICE_E_IN_USE, err,
                        "deleting %s would restore their access: a subject must be enabled, and "
                        "a day must have passed since they were disabled",
                        m->user);
    }
    return SLUICE_E_OK;
}

static bool is_job_of(const struct controller *c, const Sluice__AccessChange *m,
                      const struct access_object *o)
{
    Sluice__JobInfo *job = memmem(o->body, o->n, m->user, strlen(m->user)) != NULL
                               ? sluice__job_info__unpack(unpack_memory(), o->n, o->body)
                               : NULL;
    bool found = false;
    if (job != NULL && job->owner != NULL && !job_has_ended(job)) {
        const Sluice__Person people[] = {job_get_creator(job), job_get_updater(job)};
        for (size_t i = 0; i < ARRAY_LEN(people); i++) {
            found |=
                strcmp(people[i].name, m->user) == 0 && covers_account(c, m, people[i].account);
        }
    }
    sluice__job_info__free_unpacked(job, NULL);
    return found;
}

void people_list_jobs(const struct call *call, const Sluice__AccessChange *m,
                      Sluice__AccessReply *reply)
{
    const struct rights r = call_rights(call);
    const struct access_state *s = call->c->map->jobs;
    const bool administrator = caller_is_administrator(&r, &call->caller);
    const unsigned end = access_state_jobs_end(s);
    reply->jobs = xcalloc(end + 1, sizeof *reply->jobs);
    for (unsigned i = access_state_position(s, ACCESS_JOB, "", ""); i < end; i++) {
        const struct access_object *o = &s->objects[i];
        if (!is_job_of(call->c, m, o)) {
            continue;
        }
        const char *name;
        const int kind = job_split(o->name, &name);
        if (administrator || rights_may_describe_job(&r, &call->caller, o->account, kind, name)) {
            struct strbuf path = {0};
            strbuf_printf(&path, "%s/%s/%s", o->account, job_noun(kind), name);
            reply->jobs[reply->n_jobs++] = path.data;
        } else {
            reply->unlisted_jobs++;
        }
    }
}

static bool may_describe_user(const struct call *call, const struct access_object *user)
{
    const struct rights r = call_rights(call);
    char arn[RIGHTS_ARN_MAX], unused[ERR_MAX];
    snprintf(arn, sizeof arn, "arn:%s:iam::%s:user/%.64s", aws_partition(r.region), user->account,
             user->name);
    const struct access_question q = {.caller = &call->caller,
                                      .action = "iam:GetUser",
                                      .resource = arn,
                                      .account = user->account,
                                      .now_ms = r.now_ms};
    return access_allows(r.access, &q, NULL, unused) == SLUICE_E_OK;
}

void people_list_keys(const struct call *call, const Sluice__AccessChange *m,
                      Sluice__AccessReply *reply)
{
    const struct access_state *s = call->c->map->access;
    const unsigned end = access_state_position(s, ACCESS_USER, "~", "");
    size_t capacity = 0;
    for (unsigned i = access_state_position(s, ACCESS_USER, "", ""); i < end; i++) {
        const struct access_object *o = &s->objects[i];
        Sluice__UserInfo *user = memmem(o->body, o->n, m->user, strlen(m->user)) != NULL
                                     ? sluice__user_info__unpack(unpack_memory(), o->n, o->body)
                                     : NULL;
        for (size_t k = 0; user != NULL && k < user->n_keys; k++) {
            const Sluice__Person *by = user->keys[k]->creator;
            if (by == NULL || strcmp(by->name, m->user) != 0 ||
                by->name_freed_ms != reply->user->name_freed_ms ||
                !covers_account(call->c, m, by->account)) {
                continue;
            }
            if (may_describe_user(call, o)) {
                struct strbuf path = {0};
                strbuf_printf(&path, "%s/%s/%s", o->account, o->name, user->keys[k]->id);
                ARRAY_GROW(reply->created_keys, reply->n_created_keys, capacity, 8);
                reply->created_keys[reply->n_created_keys++] = path.data;
            } else {
                reply->unlisted_keys++;
            }
        }
        sluice__user_info__free_unpacked(user, NULL);
    }
}
