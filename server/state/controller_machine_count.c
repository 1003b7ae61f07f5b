/* Applies the entries that change how many replicas a stream and its shards have. */
#include "proto/base.h"
#include "proto/error.h"
#include "server/state/controller_machine_impl.h"
#include "server/state/map/replica_count.h"

/* The reconciler's entry may follow a request that it has not seen, and must not undo that. */
static bool is_outdated(const struct map_stream *s, uint32_t replicas)
{
    if (map_stream_hidden(s)) {
        return s->wanted_replicas != 0 && replicas > s->wanted_replicas;
    }
    return replicas < replica_count_least(s) || replicas > s->wanted_replicas;
}

/* Applies the reconciler's count. */
static void adjust_count(struct map_stream *s, uint32_t replicas)
{
    if (replicas < replica_count_least(s)) {
        /* An internal stream follows the setting or its owner. */
        s->wanted_replicas = s->wanted_replicas != 0 ? replicas : 0;
        s->least_replicas = 0;
    } else if (s->least_replicas == 0) {
        s->least_replicas = (uint8_t)s->replicas;
    }
    s->replicas = replicas;
}

void machine_stream_replicas(struct controller_machine *m, const struct controller_entry *e,
                             struct controller_result *r)
{
    struct map_stream *s = machine_stream_by_id(m, e->stream_id);
    memcpy(r->stream_id, e->stream_id, sizeof r->stream_id);
    if (s == NULL || s->status == STREAM_DELETING) {
        r->code = SLUICE_E_NOT_FOUND;
        return;
    }
    if (e->wanted_replicas != 0) {
        s->replicas = e->replicas;
        s->wanted_replicas = e->wanted_replicas;
        s->spare_replica = e->spare_replica;
        s->least_replicas = (uint8_t)e->wanted_replicas;
    } else if (is_outdated(s, e->replicas)) {
        r->code = SLUICE_E_CONFLICT;
    } else {
        adjust_count(s, e->replicas);
    }
}

/* Returns true if `r` is the source of a move that is in progress. */
static bool is_being_replaced(const struct map_shard *s, const struct map_replica *r)
{
    for (unsigned i = 0; i < s->n_replicas; i++) {
        if (s->replicas[i].replaces_node == r->node &&
            s->replicas[i].replaces_generation == r->generation) {
            return true;
        }
    }
    return false;
}

/* The replica stays in the map until the group has removed it, because even a joining one may
 * already vote (F44). */
static int drop_replica(const struct map_stream *stream, struct map_shard *s, struct map_replica *r)
{
    bool needed = !r->joining && replica_count_settled(s) <= stream->replicas;
    if (r->leaving || is_being_replaced(s, r) || needed) {
        return SLUICE_E_CONFLICT;
    }
    /* A founding member that starts late must not take the others for the first configuration. */
    s->generation++;
    r->doubtful |= r->joining;
    r->joining = false;
    r->leaving = true;
    r->replaces_node = r->replaces_generation = 0;
    for (unsigned i = 0; s->preferred_leader == r->node && i < s->n_replicas; i++) {
        if (!s->replicas[i].joining && !s->replicas[i].leaving) {
            s->preferred_leader = s->replicas[i].node;
            s->leader_pinned = false;
        }
    }
    return SLUICE_E_OK;
}

static int keep_replica(struct map_replica *r)
{
    if (!r->leaving) {
        return SLUICE_E_CONFLICT;
    }
    r->leaving = false;
    r->doubtful = true; /* an order to remove it may still be in flight */
    return SLUICE_E_OK;
}

int machine_replica_count_op(const struct controller_machine *m, struct map_shard *s,
                             const struct controller_entry *e)
{
    if (m->level < FEATURE_LEVEL_REPLICA_COUNT) {
        return SLUICE_E_NOT_SUPPORTED;
    }
    for (unsigned i = 0; i < s->n_replicas; i++) {
        struct map_replica *r = &s->replicas[i];
        if (r->node == e->replica_node && r->generation == e->replica_generation) {
            return e->op == REPLICA_OP_DROP ? drop_replica(s->stream, s, r) : keep_replica(r);
        }
    }
    return SLUICE_E_CONFLICT;
}
