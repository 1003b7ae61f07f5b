/* controller_machine_usage.c: updates the usage ledger (usage_ledger.h) from the controller's state
 * machine. The first USAGE entry creates the ledger, which then tracks streams and jobs. */
#include "proto/base.h"
#include "proto/error.h"
#include "proto/unpack.h"
#include "server/state/controller_machine_impl.h"
#include "sluice.pb-c.h"

/* Returns the stream, or NULL if it is missing, being deleted, or an application's hidden stream,
 * which holds no records. */
static const struct map_stream *billable_stream(const struct controller_machine *m,
                                                const uint8_t id[16])
{
    const struct map_stream *s = machine_stream_by_id(m, id);
    return s != NULL && s->status != STREAM_DELETING && !map_stream_has_items(s) ? s : NULL;
}

bool usage_identify_job(const struct access_object *job, struct usage_key *key,
                        uint64_t *created_ms)
{
    if (!usage_names_job(job->name)) {
        return false;
    }
    Sluice__JobInfo *info = sluice__job_info__unpack(unpack_memory(), job->n, job->body);
    bool has_id = info != NULL && info->id.len == sizeof key->stream;
    if (has_id) {
        memcpy(key->stream, info->id.data, sizeof key->stream);
        key->consumer = USAGE_JOB;
        *created_ms = info->created_ms;
    }
    sluice__job_info__free_unpacked(info, NULL);
    return has_id;
}

static void track_job(struct controller_machine *m, const char *account, const char *name)
{
    if (m->usage == NULL || m->level < FEATURE_LEVEL_JOB_USAGE) {
        return;
    }
    const struct access_object *job = access_state_find(m->jobs, ACCESS_JOB, account, name);
    struct usage_key key;
    uint64_t created_ms;
    if (job == NULL) {
        usage_ledger_end_job(m->usage, account, name);
    } else if (usage_identify_job(job, &key, &created_ms)) {
        usage_ledger_add_job(m->usage, &key, account, name, created_ms);
    }
}

static void track_all_jobs(struct controller_machine *m)
{
    const unsigned end = access_state_jobs_end(m->jobs);
    for (unsigned i = access_state_position(m->jobs, ACCESS_JOB, "", ""); i < end; i++) {
        track_job(m, m->jobs->objects[i].account, m->jobs->objects[i].name);
    }
}

void machine_usage(struct controller_machine *m, const struct controller_entry *e,
                   struct controller_result *r)
{
    if (m->usage == NULL) {
        m->usage = usage_ledger_new(e->usage.scale, m->time_ms);
        for (unsigned i = 0; i < m->n_streams; i++) {
            usage_ledger_stream(m->usage, m->streams[i]->id, billable_stream(m, m->streams[i]->id));
        }
        track_all_jobs(m);
    }
    if (e->usage.n_counts > 0 && machine_node(m, e->usage.node) == NULL) {
        r->code = SLUICE_E_NOT_FOUND;
        return;
    }
    usage_ledger_apply_report(m->usage, &e->usage);
}

void machine_usage_time(struct controller_machine *m)
{
    if (m->usage != NULL) {
        uint64_t hour = m->usage->time_ms / usage_hour_ms(m->usage);
        m->usage->by_account = m->level >= FEATURE_LEVEL_ACCOUNT_SHARES;
        usage_ledger_time(m->usage, m->time_ms);
        if (m->level >= FEATURE_LEVEL_USAGE_LIMIT &&
            m->usage->time_ms / usage_hour_ms(m->usage) != hour) {
            usage_ledger_limit_deleted(m->usage);
        }
    }
}

void machine_usage_track(struct controller_machine *m, const uint8_t stream_id[16])
{
    if (m->usage != NULL) {
        usage_ledger_stream(m->usage, stream_id, billable_stream(m, stream_id));
    }
}

void machine_usage_stream(struct controller_machine *m, const struct controller_entry *e)
{
    switch (e->kind) {
    case CONTROLLER_STREAM_CREATE:
    case CONTROLLER_STREAM_CREATE_WITH:
    case CONTROLLER_STREAM_CREATE_AUTO:
    case CONTROLLER_STREAM_UPDATE:
    case CONTROLLER_STREAM_CHANGE:
    case CONTROLLER_STREAM_CHANGE_WITH:
    case CONTROLLER_TOPIC_CREATE:
    case CONTROLLER_TOPIC_CHANGE:
    case CONTROLLER_STREAM_DELETE:
    case CONTROLLER_STREAM_DROP:
    case CONTROLLER_CONSUMER_REGISTER:
    case CONTROLLER_CONSUMER_REMOVE:
    case CONTROLLER_RESHARD_STEP:
    case CONTROLLER_SHARD_RECOVER:
        machine_usage_track(m, e->stream_id);
        break;
    case CONTROLLER_JOB:
        if (e->access.type == ACCESS_JOB) {
            track_job(m, e->access.account, e->access.name);
        }
        break;
    case CONTROLLER_LEVEL:
    case CONTROLLER_ADOPT:
        track_all_jobs(m);
        break;
    default:
        break;
    }
}

const struct usage_ledger *controller_machine_usage(const struct controller_machine *m)
{
    return m->usage;
}
