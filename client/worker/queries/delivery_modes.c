/* delivery_modes.c: see delivery_modes.h. */
#include "client/worker/queries/delivery_modes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/worker/clock.h"
#include "proto/feature_levels.h"
#include "proto/jobs/delivery_mode.h"
#include "proto/jobs/resync_advice.h"

enum { RECHECK_MS = 5000 };

static void explain_stop(const struct query_run *q, const Sluice__JobInfo *delivery,
                         char reason[ERR_MAX])
{
    const char *name = delivery->name;
    const struct job_command append =
        job_format_command("delivery", "update", name, " --mode append");
    err_set(reason, "the result has updates and deletes, but delivery %s only appends. ", name);
    if (!delivery_can_mirror(delivery->delivery)) {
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

/* Fills `reason` if the delivery only appends. Returns false if that cannot be determined now. */
static bool check_delivery(const struct query_run *q, char *name, char reason[ERR_MAX])
{
    Sluice__JobList m = SLUICE__JOB_LIST__INIT;
    struct job_reply reply;
    m.kind = SLUICE__JOB_KIND__DELIVERY;
    m.name = name;
    int code = job_request(q->job, FRAME_JOB_LIST, &m.base, NULL, &reply);
    const Sluice__JobListReply *list = (const Sluice__JobListReply *)reply.message;
    if (code == 0 && list->n_jobs > 0 && list->jobs[0]->delivery != NULL &&
        delivery_appends_unasked(list->jobs[0]->delivery)) {
        explain_stop(q, list->jobs[0], reason);
    }
    protobuf_c_message_free_unpacked(reply.message, NULL);
    return code == 0 || code == SLUICE_E_NOT_FOUND || code == SLUICE_E_DENIED;
}

static void refresh_reason(struct query_run *q)
{
    struct query_delivery_modes *modes = &q->delivery_modes;
    char reason[ERR_MAX] = "", *names = xstrdup(modes->names), *rest = names;
    bool is_known = true;
    for (char *name; reason[0] == '\0' && (name = strsep(&rest, ",")) != NULL;) {
        is_known &= check_delivery(q, name, reason);
    }
    free(names);
    if (is_known || reason[0] != '\0') {
        err_set(modes->reason, "%s", reason);
    }
    modes->due_ms = worker_now_ms() + RECHECK_MS;
}

/* The advice needs feature level 19. */
bool query_check_delivery_modes(struct query_run *q, char err[ERR_MAX])
{
    struct query_delivery_modes *modes = &q->delivery_modes;
    if (modes->names[0] == '\0' || job_get_cluster_level(q->job) < FEATURE_LEVEL_JOB_DEFAULTS) {
        return true;
    }
    pthread_mutex_lock(&modes->lock);
    if (worker_now_ms() >= modes->due_ms) {
        refresh_reason(q);
    }
    bool ok = modes->reason[0] == '\0' || err_fail(err, "%s", modes->reason);
    pthread_mutex_unlock(&modes->lock);
    return ok;
}
