/* delivery_modes.c: see delivery_modes.h. */
#include "client/worker/queries/delivery_modes.h"

#include "client/worker/worker.h"
#include "proto/feature_levels.h"
#include "proto/jobs/resync_advice.h"

/* The query's own text has the delivery's name, so the reason reveals nothing but the conflict. */
static void explain_stop(const struct query_run *q, const struct appending_delivery *d,
                         char reason[ERR_MAX])
{
    const char *name = d->name;
    const struct job_command append =
        job_format_command("delivery", "update", name, " --mode append");
    err_set(reason, "the result has updates and deletes, but delivery %s only appends. ", name);
    if (!d->can_mirror) {
        err_append(reason, "To continue, run '%s'", append.text);
        return;
    }
    const Sluice__JobInfo *job = q->sources->info;
    err_append(reason,
               "If that is intended, run '%s'. Otherwise, empty its destination, run '%s', and "
               "run '%s'",
               append.text, job_format_command("delivery", "update", name, " --mode mirror").text,
               job_format_resync(job->kind, job->name, !job_source_never_expires(q->job)).text);
}

/* The advice needs feature level 19. */
bool query_check_delivery_modes(const struct query_run *q, char err[ERR_MAX])
{
    if (q->updated_deliveries[0] == '\0' ||
        job_get_cluster_level(q->job) < FEATURE_LEVEL_JOB_DEFAULTS) {
        return true;
    }
    struct worker *w = q->job->worker;
    bool stops = false;
    pthread_mutex_lock(&w->lock);
    for (size_t i = 0; i < w->catalog.n_appending && !stops; i++) {
        const struct appending_delivery *d = &w->catalog.appending[i];
        unsigned number;
        stops = strcmp(d->account, q->job->account) == 0 &&
                query_names_find(q->updated_deliveries, d->name, &number);
        if (stops) {
            explain_stop(q, d, err);
        }
    }
    pthread_mutex_unlock(&w->lock);
    return !stops;
}
