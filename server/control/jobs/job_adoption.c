/* See job_adoption.h. */
#include "server/control/jobs/job_adoption.h"

#include "server/access/job_role.h"
#include "server/access/tenant.h"
#include "server/state/accounts/freed_names.h"

static bool user_administers(const struct rights *r, const char *name)
{
    struct caller user = {.secure = true};
    return access_by_name(r->access, r->account, name, &user) == 0 &&
           caller_is_administrator(r, &user);
}

/* Returns a user's name, or NULL. A cluster creates FIRST_USER only if it has no administrator. */
static const char *find_administrator(const struct controller *c)
{
    const struct access_state *s = c->map->access;
    const struct rights r = {.access = c->o.access(c->o.arg),
                             .account = c->settings->account,
                             .now_ms = env_wall_ms(c->o.env)};
    if (s == NULL || r.access == NULL || access_version(r.access) != s->version) {
        return NULL;
    }
    if (user_administers(&r, FIRST_USER)) {
        return FIRST_USER;
    }
    for (unsigned i = 0; i < s->n; i++) {
        if (s->objects[i].type == ACCESS_USER && user_administers(&r, s->objects[i].name)) {
            return s->objects[i].name;
        }
    }
    return NULL;
}

bool job_adopt(struct controller *c, const struct access_object *o, Sluice__JobInfo *job)
{
    if (!settings_auth(c->settings) || job->owner == NULL || job->owner->kind != CALLER_ANYONE ||
        job->layer != NULL || job_has_ended(job) || strcmp(o->account, c->settings->account) != 0) {
        return false;
    }
    const char *user = find_administrator(c);
    if (user == NULL) {
        return false;
    }
    Sluice__Caller *owner = xmalloc(sizeof *owner);
    sluice__caller__init(owner);
    owner->kind = CALLER_USER;
    owner->account = xstrdup(o->account);
    owner->user = xstrdup(user);
    owner->bound_role = job->owner->bound_role;
    owner->bound_output_role = job->owner->bound_output_role;
    sluice__caller__free_unpacked(job->owner, NULL);
    job->owner = owner;
    job->updated_ms = controller_time(c);
    job->version++;
    return true;
}
