/* Answers: streams, their shards with leader hints, nodes. Made from this node's own copy of the controller's state. */
#include "proto/internal_stream.h"
#include "raft/links.h"
#include "server/control/controller_impl.h"
#include "server/control/iam/iam.h"
#include "server/control/jobs/jobs.h"
#include "server/control/keys/keys.h"
#include "server/control/metrics/metrics.h"
#include "server/control/placement/placement.h"
#include "server/control/placement/stream_replicas.h"
#include "server/control/streams/migration_progress.h"
#include "server/control/streams/scaling_pause.h"
#include "server/control/streams/streams.h"
#include "server/tiering/control/store_control.h"
#include "proto/unpack.h"
#include "server/control/quotas/quotas.h"

#include <stdlib.h>
#include <string.h>

enum { LIST_MAX = 1000 };

/* Gathered from reports: node id or 0. */
uint32_t controller_shard_leader(const struct controller *c, uint64_t group)
{
    const struct replica_status *own = id_table_get(c->o.replicas, group);
    if (own != NULL && !own->lost && own->leader != 0) {
        return raft_id_node(own->leader);
    }
    const struct actual_group *a = actual_group(c, group);
    return a != NULL ? a->leader : 0;
}

/* A node that has died remains the last one to have reported that it leads. */
static uint32_t find_live_leader(const struct controller *c, uint64_t group)
{
    uint32_t node = controller_shard_leader(c, group);
    return node == c->self || links_peer_up(groups_links(c->o.groups), node) ? node : 0;
}

static uint64_t shard_term(const struct controller *c, uint64_t group)
{
    const struct replica_status *own = id_table_get(c->o.replicas, group);
    const struct actual_group *a = actual_group(c, group);
    return own != NULL && !own->lost ? own->term : a != NULL ? a->term : 0;
}

/* Memory behind one answer's shards, in one piece each. */
struct shard_infos { Sluice__ShardInfo *infos, **list; uint32_t *replicas, *parents, *children; };

/* Returns the shards that a description lists, malloc'ed. `m` may be NULL. A shard that is coming
 * is never listed, because it may be undone. */
static const struct map_shard **select_shards(const struct map_stream *s,
                                              const Sluice__StreamDescribe *m, size_t *n)
{
    bool omits = m != NULL && m->omit_closed;
    size_t most = omits ? min_u64(s->n_open + m->n_keep, s->n_shards) : s->n_shards;
    const struct map_shard **shards = xcalloc(most + 1, sizeof(void *));
    *n = 0;
    for (unsigned i = 0; i < (omits ? s->n_open : s->n_shards); i++) {
        shards[*n] = omits ? s->open[i] : &s->shards[i];
        *n += !shards[*n]->coming;
    }
    for (size_t i = 0; omits && i < m->n_keep && *n < most; i++) {
        shards[*n] = cluster_map_shard(s, m->keep[i]);
        *n += shards[*n] != NULL && shards[*n]->closed && !shards[*n]->coming;
    }
    return shards;
}

bool describe_lacks_leader(const struct controller *c, const struct map_stream *s,
                           const Sluice__StreamDescribe *m)
{
    size_t n, i = 0;
    const struct map_shard **shards = select_shards(s, m, &n);
    while (i < n && find_live_leader(c, shards[i]->group) != 0) {
        i++;
    }
    free(shards);
    return i < n;
}

static int compare_shard_infos(const void *a, const void *b)
{
    uint32_t x = (*(Sluice__ShardInfo *const *)a)->shard, y = (*(Sluice__ShardInfo *const *)b)->shard;
    return (x > y) - (x < y);
}

/* Returns how many. */
static size_t fill_shards(const struct controller *c, const struct map_stream *s,
                          const Sluice__StreamDescribe *m, struct shard_infos *x)
{
    size_t n;
    const struct map_shard **shards = select_shards(s, m, &n);
    x->infos = xcalloc(n + 1, sizeof *x->infos);
    x->list = xcalloc(n + 1, sizeof *x->list);
    x->replicas = xcalloc((n + 1) * REPLICAS_MAX, sizeof *x->replicas);
    x->parents = xcalloc((n + 1) * PARENTS_MAX, sizeof *x->parents);
    x->children = xcalloc((n + 1) * CHILDREN_MAX, sizeof *x->children);
    for (size_t i = 0; i < n; i++) {
        const struct map_shard *shard = shards[i];
        Sluice__ShardInfo *info = &x->infos[i];
        sluice__shard_info__init(info);
        info->shard = shard->shard;
        info->group = shard->group;
        info->hash_first = (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)shard->first.b};
        info->hash_last = (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)shard->last.b};
        info->open = !shard->closed;
        info->leader = find_live_leader(c, shard->group);
        info->term = shard_term(c, shard->group);
        info->created_s = shard->created_s;
        info->replicas = &x->replicas[i * REPLICAS_MAX];
        info->n_replicas = shard->n_replicas;
        for (unsigned k = 0; k < shard->n_replicas; k++) {
            info->replicas[k] = shard->replicas[k].node;
        }
        info->parents = &x->parents[i * PARENTS_MAX];
        info->n_parents = shard->n_parents;
        memcpy(info->parents, shard->parents, shard->n_parents * sizeof info->parents[0]);
        info->children = &x->children[i * CHILDREN_MAX];
        info->n_children = shard->n_children;
        memcpy(info->children, shard->children, shard->n_children * sizeof info->children[0]);
        info->ended_offset = shard->ended_offset;
        info->ended_ms = shard->ended_ms;
        info->partition = shard->partition;
        info->has_base = shard->has_base;
        info->base_offset = shard->base;
        uint32_t damaged[REPLICAS_MAX];
        unsigned n_damaged;
        info->damage = controller_damage(c, shard->group, damaged, &n_damaged);
        x->list[i] = info;
    }
    free(shards);
    if (m != NULL && m->omit_closed) {
        qsort(x->list, n, sizeof *x->list, compare_shard_infos);
    }
    return n;
}

static void free_shards(struct shard_infos *x)
{
    free(x->infos);
    free(x->list);
    free(x->replicas);
    free(x->parents);
    free(x->children);
}

/* Without tags, which would make a list of streams too long for a frame. */
void controller_fill_stream(Sluice__StreamInfo *info, const struct cluster_map *map, const struct map_stream *s)
{
    sluice__stream_info__init(info);
    info->name = (char *)s->name;
    info->account = (char *)s->account;
    info->id = (ProtobufCBinaryData){.len = 16, .data = (uint8_t *)s->id};
    info->status = (Sluice__StreamInfo__Status)s->status;
    info->retention_hours = s->settings.retention_hours;
    info->replicas = s->replicas;
    info->spare_replica = s->spare_replica;
    info->created_ms = s->created_ms;
    info->limits_off = s->settings.limits_off;
    info->on_demand = s->on_demand;
    info->spread = s->spread;
    info->partitions = s->n_partitions;
    info->by_partition = s->by_partition;
    uint64_t retention_ms = map_stream_retention_ms(s);
    info->retention_ms = retention_ms % RETENTION_HOUR_MS != 0 ? retention_ms : 0;
    info->settings_version = s->settings.version;
    info->shard_count = s->n_open;
    info->target_shards = s->target;
    info->record_max = s->settings.record_max;
    info->metrics = s->metrics;
    info->warm_mibps = s->warm_mibps;
    info->max_shards = map_scaling_limits(s->scaling).max_shards;
    if (map_scaling_limits(s->scaling).ignores_readers) {
        info->kafka_splits = SLUICE__KAFKA_SPLITS__KAFKA_SPLITS_AUTOMATIC;
    }
    info->consumers = s->n_consumers;
    if (s->key_name != NULL) {
        info->key = s->key_name;
        info->key_id = (ProtobufCBinaryData){.len = sizeof s->key, .data = (uint8_t *)(uintptr_t)s->key};
    }
    info->map_version = map->version;
}

void controller_fill_nodes(const struct cluster_map *map, struct node_infos *x)
{
    x->n = 0;
    for (unsigned i = 0; i < map->n_nodes; i++) {
        const struct map_node *n = &map->nodes[i];
        if (n->state == NODE_REMOVED) {
            continue;
        }
        Sluice__NodeInfo *info = &x->infos[x->n];
        sluice__node_info__init(info);
        address_format(&n->address, x->addresses[x->n]);
        info->id = n->id;
        info->address = x->addresses[x->n];
        info->zone = (char *)n->zone;
        info->state = (Sluice__NodeInfo__State)n->state;
        info->lost = n->lost;
        info->incarnation = n->incarnation;
        info->kinesis = (char *)n->kinesis;
        info->admin = (char *)n->admin;
        info->kafka_host = (char *)n->kafka_host;
        info->kafka_port = n->kafka_port;
        x->list[x->n++] = info;
    }
}

/* `m` is NULL in the reply to a change. */
static void describe_stream(struct call *call, const struct map_stream *s, uint8_t kind,
                            const Sluice__StreamDescribe *m)
{
    if (s == NULL && kind == FRAME_STREAM_CREATE_REPLY) { /* "not found" would say that nothing was done */
        call_error(call, SLUICE_E_UNKNOWN_OUTCOME,
                   "the stream was created, but has since been deleted");
        return;
    }
    if (s == NULL && kind != FRAME_STREAM_DELETE_REPLY) {
        call_error(call, SLUICE_E_NOT_FOUND, NULL);
        return;
    }
    Sluice__StreamReply reply = SLUICE__STREAM_REPLY__INIT;
    Sluice__StreamInfo info;
    struct shard_infos shards = {0};
    struct tag_infos tags = {0}, configs = {0};
    Sluice__TopicSettings topic;
    Sluice__MigrationProgress progress;
    struct scaling_pause pause;
    struct stream_declaration declaration = {0};
    struct node_infos *nodes = xcalloc(1, sizeof *nodes);
    if (s != NULL) {
        controller_fill_stream(&info, call->c->map, s);
        replicas_describe(call->c, call->c->map, s, &info);
        info.n_shards = fill_shards(call->c, s, m, &shards);
        reply.omits_closed = m != NULL && m->omit_closed;
        info.shards = shards.list;
        const struct map_resource told = call_may_read(call, s, NULL);
        tags_fill(&tags, &told, &info.n_tags, &info.tags);
        stream_declaration_describe(&declaration, s, m != NULL && m->columns, &info);
        topic_settings_describe(&topic, &configs, s);
        info.topic = s->n_partitions > 0 ? &topic : NULL;
        if (m != NULL && m->progress != NULL) {
            migration_progress_record(call->c, s, m->progress);
        }
        info.migration_progress = migration_progress_get(call->c, s, &progress) ? &progress : NULL;
        if (scaling_pause_describe(&pause, s, call->c->settings, env_wall_ms(call->c->o.env), NULL)) {
            info.scaling_pause = &pause.message;
            info.scaling_paused_until_ms = pause.message.until_ms;
        }
        reply.feature_level = call->c->map->level;
        reply.stream = &info;
    }
    reply.map_version = call->c->map->version;
    reply.fresh = kind == FRAME_STREAM_DESCRIBE_REPLY && call->confirmed;
    controller_fill_nodes(call->c->map, nodes);
    reply.n_nodes = nodes->n;
    reply.nodes = nodes->list;
    call_answer(call, kind, &reply);
    free_shards(&shards);
    tags_free(&tags);
    tags_free(&configs);
    stream_declaration_free(&declaration);
    free(nodes);
}

/* s NULL: the stream is gone; for a delete that is the wanted end. */
void call_describe(struct call *call, const struct map_stream *s, uint8_t kind)
{
    describe_stream(call, s, kind, NULL);
}

static bool keeps_shards_in_order(const Sluice__StreamDescribe *m)
{
    size_t i = 1;
    while (i < m->n_keep && m->keep[i - 1] < m->keep[i]) {
        i++;
    }
    return i >= m->n_keep;
}

/* A job's application is listed only for a caller who may describe the job. */
static bool is_listed(const struct call *call, const struct map_stream *s, bool applications)
{
    const char *key;
    const struct internal_kind *kind = internal_stream_find(s->name, &key);
    if (kind == NULL || !applications) {
        return kind == NULL && !applications;
    }
    return kind->owner == INTERNAL_OF_APPLICATION ||
           (kind->owner == INTERNAL_OF_JOB && kind->has_items &&
            call_may_describe_job(call, s->account, (int)kind->job, key));
}

static void read_list(struct call *call)
{
    Sluice__StreamList *m = sluice__stream_list__unpack(unpack_memory(), call->len, call->message);
    if (m == NULL) {
        call_error(call, SLUICE_E_PROTOCOL, NULL);
        return;
    }
    const struct cluster_map *map = call->c->map;
    unsigned limit = m->limit == 0 || m->limit > LIST_MAX ? LIST_MAX : m->limit;
    Sluice__StreamInfo *infos = xcalloc(limit, sizeof *infos);
    Sluice__StreamInfo **list = xcalloc(limit, sizeof *list);
    Sluice__StreamListReply reply = SLUICE__STREAM_LIST_REPLY__INIT;
    reply.streams = list;
    for (unsigned i = cluster_map_lower_bound(map, m->account, m->after); i < map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(map, i);
        if (strcmp(s->account, m->account) != 0) {
            break;
        }
        if (strcmp(s->name, m->after) == 0 || !is_listed(call, s, m->applications)) {
            continue;
        }
        if (reply.n_streams == limit) {
            reply.more = true;
            break;
        }
        controller_fill_stream(&infos[reply.n_streams], map, s);
        replicas_describe(call->c, map, s, &infos[reply.n_streams]);
        list[reply.n_streams] = &infos[reply.n_streams];
        reply.n_streams++;
    }
    call_answer(call, FRAME_STREAM_LIST_REPLY, &reply);
    free(infos);
    free(list);
    sluice__stream_list__free_unpacked(m, NULL);
}

void call_read(struct call *call)
{
    struct controller *c = call->c;
    if (controller_ready(c)) {
        controller_fresh_map(c);
    }
    if (c->map == NULL || (!c->map_told && !controller_ready(c))) {
        call_retry(call, SLUICE_E_NO_CONTROLLER);
        return;
    }
    if (call->kind == FRAME_STREAM_LIST) {
        read_list(call);
        return;
    }
    if (call->kind == FRAME_KEY_LIST) {
        read_keys(call);
        return;
    }
    if (call->kind == FRAME_IAM_READ) {
        iam_serve_read(call);
        return;
    }
    if (call->kind == FRAME_ACCESS_LIST) {
        read_access(call);
        return;
    }
    if (call->kind == FRAME_JOB_LIST || call->kind == FRAME_JOB_TASK || call->kind == FRAME_CONNECTION_LIST) {
        read_jobs(call);
        return;
    }
    if (call->kind == FRAME_STORE_DESCRIBE) {
        read_store(call);
        return;
    }
    if (call->kind == FRAME_USAGE) {
        call_usage(call);
        return;
    }
    if (call->kind == FRAME_METRICS) {
        call_metrics(call);
        return;
    }
    if (call->kind == FRAME_JOB_METRICS) {
        record_job_metrics(call);
        return;
    }
    if (call->kind == FRAME_QUOTA_LIST) {
        quotas_serve_list(call);
        return;
    }
    if (call->kind == FRAME_LOG_GROUP_LIST) {
        read_log_groups(call);
        return;
    }
    if (call->kind == FRAME_STREAM_LOAD) {
        call_load(call);
        return;
    }
    if (call->kind == FRAME_REBALANCE) {
        call_rebalance(call);
        return;
    }
    if (call->kind != FRAME_STREAM_DESCRIBE) {
        read_meta(call);
        return;
    }
    Sluice__StreamDescribe *m = sluice__stream_describe__unpack(unpack_memory(), call->len, call->message);
    if (m == NULL || (m->stream_id.len != 0 && m->stream_id.len != 16)) {
        call_error(call, m == NULL ? SLUICE_E_PROTOCOL : SLUICE_E_INVALID, NULL);
    } else if (!keeps_shards_in_order(m)) {
        call_error(call, SLUICE_E_INVALID, "the shards in keep must be in ascending order");
    } else {
        const struct map_stream *s = m->stream_id.len == 16 ? cluster_map_stream_by_id(c->map, m->stream_id.data) : cluster_map_stream(c->map, m->account, m->name);
        describe_stream(call, s, FRAME_STREAM_DESCRIBE_REPLY, m);
    }
    if (m != NULL) {
        sluice__stream_describe__free_unpacked(m, NULL);
    }
}
