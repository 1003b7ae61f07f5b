/* The request that changes a stream's replica count, and what the controller reports about it. */
#include "proto/internal_stream.h"
#include "server/control/placement/stream_replicas.h"
#include "server/state/map/map_compaction.h"
#include "server/state/map/map_internal.h"
#include "server/state/map/replica_count.h"

int check_replicas(struct call *call, const Sluice__StreamUpdate *m, const char **err)
{
    Sluice__StreamUpdate alone = SLUICE__STREAM_UPDATE__INIT;
    alone.name = m->name;
    alone.account = m->account;
    alone.request_id = m->request_id;
    alone.stream_id = m->stream_id;
    alone.replicas = m->replicas;
    alone.spare_replica = m->spare_replica;
    call->level = m->spare_replica ? FEATURE_LEVEL_SPARE_REPLICA : FEATURE_LEVEL_REPLICA_COUNT;
    if (sluice__stream_update__get_packed_size(m) !=
        sluice__stream_update__get_packed_size(&alone)) {
        *err = "a stream's replica count cannot be changed together with other settings";
        return SLUICE_E_INVALID;
    }
    if (m->replicas > STREAM_REPLICAS_MAX) {
        *err = "at most 5 replicas are allowed";
        return SLUICE_E_INVALID;
    }
    if (m->spare_replica && m->replicas != REPLICAS_WITHOUT_SPARE) {
        *err = "only a stream with 2 replicas can have a spare replica";
        return SLUICE_E_INVALID;
    }
    return SLUICE_E_OK;
}

static void on_replicas_applied(struct call *call, const struct controller_result *r)
{
    if (r->code != SLUICE_E_OK) {
        call_error(call, r->code, NULL);
    } else {
        call_describe(call, cluster_map_stream_by_id(call->c->map, r->stream_id),
                      FRAME_STREAM_UPDATE_REPLY);
    }
}

/* Returns true and fills `err` if the stream cannot have this count. */
static bool refuse_count(const struct cluster_map *map, const struct map_stream *s,
                         uint32_t replicas, char err[ERR_MAX])
{
    unsigned nodes = replica_count_nodes(map);
    if (replicas > nodes && replicas > s->replicas) {
        err_set(err,
                "cannot give stream %s %u replicas, because only %u node%s can hold them: add "
                "nodes first",
                s->name, replicas, nodes, nodes == 1 ? "" : "s");
        return true;
    }
    return false;
}

void lead_replicas(struct call *call, const Sluice__StreamUpdate *m, const struct map_stream *s)
{
    const struct cluster_map *map = call->c->map;
    if (refuse_count(map, s, m->replicas, call->reason)) {
        call_error(call, SLUICE_E_INVALID, call->reason);
        return;
    }
    /* New shards get `replicas` at once, so it counts no additional node that is down. */
    uint64_t possible = max_u64(s->replicas, replicas_count_nodes_up(call->c, map));
    struct controller_entry e = {.kind = CONTROLLER_STREAM_REPLICAS};
    replicas_record_wanted(call->c, &e, m->replicas, m->spare_replica && !map_stream_hidden(s));
    e.replicas = (uint32_t)min_u64(e.wanted_replicas, possible);
    memcpy(e.request_id, m->request_id.data, sizeof e.request_id);
    memcpy(e.stream_id, s->id, sizeof e.stream_id);
    call_propose(call, &e, on_replicas_applied);
}

void replicas_record_wanted(const struct controller *c, struct controller_entry *e,
                            uint32_t requested, bool spare)
{
    if (c->map->level < FEATURE_LEVEL_REPLICA_COUNT) {
        return;
    }
    if (internal_stream_find(e->name, NULL) != NULL) {
        e->wanted_replicas = requested; /* without a count, it follows its kind */
    } else if (spare && c->map->level >= FEATURE_LEVEL_SPARE_REPLICA) {
        e->wanted_replicas = REPLICAS_WITH_SPARE;
        e->spare_replica = true;
    } else {
        uint64_t wanted = requested != 0 ? requested : c->settings->replicas;
        e->wanted_replicas = (uint32_t)min_u64(wanted, STREAM_REPLICAS_MAX);
    }
}

void replicas_describe(const struct controller *c, const struct cluster_map *map,
                       const struct map_stream *s, Sluice__StreamInfo *info)
{
    info->wanted_replicas = replica_count_wanted(map, s, c->settings->replicas);
    info->shards_pending = replica_count_pending_shards(s);
    const struct map_stream *copy = map_stream_copy(map, s);
    if (copy != NULL) { /* it takes the stream's count in a later entry */
        info->shards_pending +=
            copy->replicas != s->replicas ? copy->n_shards : replica_count_pending_shards(copy);
    }
}

/* Returns the number of streams below their required count, and points *example to one of them. */
static unsigned count_streams_below(const struct controller *c, const struct cluster_map *map,
                                    const struct map_stream **example)
{
    unsigned n = 0;
    for (unsigned i = 0; i < map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(map, i);
        if (replica_count_required(map, s, c->settings->replicas) > s->replicas) {
            *example = n == 0 || map_stream_hidden(*example) ? s : *example;
            n++;
        }
    }
    return n;
}

const char *replicas_lowering_advice(const struct controller *c, const struct cluster_map *map,
                                     const struct map_stream *s, unsigned nodes,
                                     char advice[REPLICAS_ADVICE_MAX])
{
    const struct map_stream *owner = map_internal_owner(map, s->account, s->name);
    s = owner != NULL ? owner : s;
    nodes = (unsigned)max_u64(nodes, 1);
    if (map_stream_hidden(s)) {
        snprintf(advice, REPLICAS_ADVICE_MAX, "run 'sluice cluster config set replicas %u'", nodes);
    } else {
        bool own = strcmp(s->account, c->settings->account) == 0;
        snprintf(advice, REPLICAS_ADVICE_MAX, "run 'sluice stream update %s%s%s --replicas %u'",
                 s->name, own ? "" : " --account ", own ? "" : s->account, nodes);
    }
    return advice;
}

bool replicas_need_node(const struct controller *c, uint32_t node, char err[ERR_MAX])
{
    const struct cluster_map *map = c->map;
    const struct map_node *n = cluster_map_node(map, node);
    bool counted = n != NULL && (n->state == NODE_ALIVE || n->state == NODE_DEAD);
    unsigned others = replica_count_nodes(map) - counted;
    for (unsigned i = 0; i < map->n_streams && others > 0; i++) {
        const struct map_stream *s = cluster_map_at(map, i);
        if (replica_count_nodes_needed(s, STREAM_REPLICAS_MAX) > others) {
            char title[STREAM_TITLE_MAX], advice[REPLICAS_ADVICE_MAX];
            err_set(err,
                    "cannot remove node %u: %s has %u replicas, but only %u node%s would remain. "
                    "Add a node, or %s; then drain node %u",
                    node, stream_title(s->name, title), s->replicas, others, others == 1 ? "" : "s",
                    replicas_lowering_advice(c, map, s, others, advice), node);
            return true;
        }
    }
    return false;
}

bool replicas_status_note(const struct controller *c, const struct cluster_map *map,
                          char note[ERR_MAX])
{
    const struct map_stream *s = NULL;
    unsigned streams = count_streams_below(c, map, &s), nodes = replica_count_nodes(map);
    if (streams == 0) {
        return false;
    }
    uint32_t wanted = replica_count_wanted(map, s, c->settings->replicas);
    char title[STREAM_TITLE_MAX], others[48] = "", advice[REPLICAS_ADVICE_MAX];
    const char *cause = "they are added as soon as enough nodes are up", *remedy = "";
    if (map->level < FEATURE_LEVEL_REPLICA_COUNT) {
        cause = "they are added when the cluster reaches feature level 15";
    } else if (nodes < wanted) {
        cause = "add a node, or ";
        remedy = replicas_lowering_advice(c, map, s, nodes, advice);
    }
    if (streams > 1) {
        snprintf(others, sizeof others, " (%u streams lack replicas)", streams);
    }
    err_set(note, "%s has %u of %u wanted replicas%s: %s%s", map_stream_title(map, s, title),
            s->replicas, wanted, others, cause, remedy);
    return true;
}

void replicas_add_stats(const struct controller *c, const struct cluster_map *map,
                        struct controller_stats *out)
{
    const struct map_stream *example = NULL;
    out->streams_below_wanted = count_streams_below(c, map, &example);
    for (unsigned i = 0; i < map->n_streams; i++) {
        out->shards_pending += replica_count_pending_shards(cluster_map_at(map, i));
    }
}
