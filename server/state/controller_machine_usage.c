/* controller_machine_usage.c: updates the usage ledger (usage_ledger.h) from the controller's state
 * machine. The first USAGE entry creates the ledger, which then tracks every stream change. */
#include "proto/base.h"
#include "proto/error.h"
#include "server/state/controller_machine_impl.h"

/* Returns the stream, or NULL if it is missing, being deleted, or an application's hidden stream,
 * which holds no records. */
static const struct map_stream *billable_stream(const struct controller_machine *m,
                                                const uint8_t id[16])
{
    const struct map_stream *s = machine_stream_by_id(m, id);
    return s != NULL && s->status != STREAM_DELETING && !map_stream_has_items(s) ? s : NULL;
}

void machine_usage(struct controller_machine *m, const struct controller_entry *e,
                   struct controller_result *r)
{
    if (m->usage == NULL) {
        m->usage = usage_ledger_new(e->usage.scale, m->time_ms);
        for (unsigned i = 0; i < m->n_streams; i++) {
            usage_ledger_stream(m->usage, m->streams[i]->id, billable_stream(m, m->streams[i]->id));
        }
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
        machine_usage_track(m, e->stream_id);
        break;
    default:
        break;
    }
}

const struct usage_ledger *controller_machine_usage(const struct controller_machine *m)
{
    return m->usage;
}
