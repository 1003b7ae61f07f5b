/* level_jobs.c: the jobs and connections that will stop working at FEATURE_LEVEL_SAFE_DEFAULTS
 * (level_notices.h). */
#include "proto/connection.h"
#include "proto/jobs/delivery_mode.h"
#include "proto/unpack.h"
#include "server/access/job_role.h"
#include "server/control/controller_impl.h"
#include "server/control/health/level_notices.h"
#include "server/state/map/map_compaction.h"

void level_check_job_roles(struct controller *c, struct level_notices *notices)
{
    const struct access_state *s = settings_auth(c->settings) ? c->map->jobs : NULL;
    for (unsigned i = 0; s != NULL && i < s->n; i++) {
        const struct access_object *o = &s->objects[i];
        Sluice__JobInfo *job =
            o->type == ACCESS_JOB ? sluice__job_info__unpack(unpack_memory(), o->n, o->body) : NULL;
        const char *role = job != NULL && !job_has_ended(job)
                               ? job_role_find_unbound(c->map, o->account, job)
                               : NULL;
        if (role != NULL) {
            level_notices_add(notices,
                              "Job %s of account %s will stop at feature level %d, because it runs "
                              "as its owner and not as its role, %.200s.",
                              o->name, o->account, FEATURE_LEVEL_SAFE_DEFAULTS, role);
        }
        sluice__job_info__free_unpacked(job, NULL);
    }
}

void level_check_delivery_modes(struct controller *c, struct level_notices *notices)
{
    const struct access_state *s = c->map->jobs;
    for (unsigned i = 0; s != NULL && i < s->n; i++) {
        const struct access_object *o = &s->objects[i];
        Sluice__JobInfo *job =
            o->type == ACCESS_JOB ? sluice__job_info__unpack(unpack_memory(), o->n, o->body) : NULL;
        const struct map_stream *source =
            job != NULL && job->delivery != NULL && !job_has_ended(job)
                ? cluster_map_stream(c->map, o->account, job->stream)
                : NULL;
        if (source != NULL && map_stream_compacts(c->map, source) &&
            delivery_appends_unasked(job->delivery)) {
            level_notices_add(notices,
                              "Job %s of account %s will stop at feature level %d, because it only "
                              "appends, but the rows of %s are updated and deleted.",
                              o->name, o->account, FEATURE_LEVEL_SAFE_DEFAULTS, source->name);
        }
        sluice__job_info__free_unpacked(job, NULL);
    }
}

void level_check_connections(struct controller *c, struct level_notices *notices)
{
    const struct access_state *s = c->map->jobs;
    for (unsigned i = 0; s != NULL && i < s->n && s->objects[i].type == ACCESS_CONNECTION; i++) {
        const struct access_object *o = &s->objects[i];
        Sluice__Connection *x = sluice__connection__unpack(unpack_memory(), o->n, o->body);
        if (x != NULL && connection_follows_tls_default(x)) {
            level_notices_add(notices,
                              "Connection %s of account %s will require TLS and a trusted "
                              "certificate at feature level %d.",
                              o->name, o->account, FEATURE_LEVEL_SAFE_DEFAULTS);
        }
        sluice__connection__free_unpacked(x, NULL);
    }
}
