/* See job_backup.h. */
#include "server/control/jobs/job_backup.h"

#include "proto/internal_stream.h"
#include "server/control/controller_impl.h"
#include "server/state/map/map_view.h"
#include "server/tiering/control/store_guard.h"

#define CHANGE(name) SLUICE__JOB_CHANGE__CHANGE__##name

bool job_change_awaits_backup(struct call *call, const Sluice__JobChange *m)
{
    if (m->job->kind == SLUICE__JOB_KIND__QUERY && m->change == CHANGE(DELETE)) {
        const struct map_stream *table = cluster_map_stream(call->c->map, m->account, m->job->name);
        return map_stream_is_owned_view(table) &&
               store_guard_holds_deleting_call(call, table, store_guard_choose(m->force, false));
    }
    if (m->job->kind != SLUICE__JOB_KIND__DELIVERY ||
        (m->change != CHANGE(SKIP) && !(m->change == CHANGE(DELETE) && m->force))) {
        return false;
    }
    const struct map_stream *puts = cluster_map_stream(
        call->c->map, m->account, internal_job_records(m->job->kind, m->job->name).text);
    return puts != NULL && store_guard_holds_call(call, puts);
}
