/* See survey.h. */
#include "server/control/recovery/survey.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "proto/unpack.h"
#include "proto/util/array.h"
#include "server/control/placement/stream_replicas.h"
#include "server/control/recovery/recovery.h"
#include "server/control/recovery/shard_reach.h"
#include "server/state/map/map_internal.h"

enum { QUERIES_PER_REQUEST = 64, INSPECT_TIMEOUT_MS = 10000 };

/* One running node, which gets its queries in several requests. */
struct survey_node {
    struct survey *survey;
    uint32_t id;
    size_t next_shard;
    Sluice__ReplicaInspectReply **replies; /* they own the copies */
    size_t n_replies, capacity;
};

bool survey_declares(const struct survey_request *request, const struct map_node *n)
{
    for (size_t i = 0; n != NULL && i < request->n_nodes; i++) {
        if (request->nodes[i] == n->id) {
            return true;
        }
    }
    return n == NULL || n->lost;
}

static bool is_declared(const struct survey *x, uint32_t node)
{
    return survey_declares(&x->request, cluster_map_node(x->map, node));
}

static void free_survey(struct survey *x)
{
    for (unsigned i = 0; i < x->map->n_nodes; i++) {
        for (size_t k = 0; k < x->nodes[i].n_replies; k++) {
            sluice__replica_inspect_reply__free_unpacked(x->nodes[i].replies[k], NULL);
        }
        free((void *)x->nodes[i].replies);
    }
    id_table_deinit(&x->by_group);
    cluster_map_unref(x->map);
    free(x->nodes);
    free(x->shards);
    free(x);
}

void survey_release(struct survey *x)
{
    if (x != NULL) {
        x->is_released = true;
        if (x->pending == 0) {
            free_survey(x);
        }
    }
}

/* ---- the shards ---- */

/* A node that has come back with an empty disk is not declared, but has another generation. */
static bool has_survived(const struct survey *x, const struct map_shard *m, uint64_t raft_id)
{
    const struct map_replica *r = cluster_map_replica(m, raft_id_node(raft_id));
    return r != NULL && raft_id_make(r->node, r->generation) == raft_id &&
           !is_declared(x, r->node) && !replicas_is_reported_lost(actual_group(x->c, m->group), r);
}

/* A leader notices only after a moment that its majority is lost. */
static bool is_led_by_survivors(const struct survey *x, const struct map_shard *m)
{
    const struct actual_group *a = actual_group(x->c, m->group);
    if (!group_led(x->c, a) || is_declared(x, a->leader)) {
        return false;
    }
    unsigned voters = 0, survivors = 0;
    for (unsigned i = 0; i < a->n_peers; i++) {
        voters += a->peers[i].voter;
        survivors += a->peers[i].voter && has_survived(x, m, a->peers[i].raft_id);
    }
    return 2 * survivors > voters;
}

static void check_holders(struct survey *x, const struct map_shard *m)
{
    for (unsigned i = 0; i < m->n_replicas && x->status == SURVEY_RUNNING; i++) {
        uint32_t node = m->replicas[i].node;
        char title[STREAM_TITLE_MAX];
        if (!is_declared(x, node) && !node_up(x->c, node)) {
            x->status = SURVEY_NODE_DOWN;
            err_set(x->err,
                    "node %" PRIu32 " is down, and may have the newest copy of shard %" PRIu32
                    " of %s: start that node, or declare it lost too",
                    node, m->shard, map_stream_title(x->map, m->stream, title));
        }
    }
}

static void find_shards(struct survey *x)
{
    size_t capacity = 0;
    for (unsigned i = 0; i < x->map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(x->map, i);
        for (unsigned k = s->n_shards; s->status != STREAM_DELETING && k-- > 0;) {
            const struct map_shard *m = &s->shards[k];
            if (m->coming || is_led_by_survivors(x, m)) {
                continue;
            }
            ARRAY_GROW(x->shards, x->n_shards, capacity, QUERIES_PER_REQUEST);
            x->shards[x->n_shards++] =
                (struct shard_evidence){.shard = m, .reported = shard_reach_get(x->c, m->group)};
            check_holders(x, m);
        }
    }
    for (size_t i = 0; i < x->n_shards; i++) {
        id_table_put(&x->by_group, x->shards[i].shard->group, &x->shards[i]);
    }
}

/* ---- the nodes' replies ---- */

static void query_node(struct survey_node *n);

static void take_copies(struct survey *x, const Sluice__ReplicaInspectReply *reply)
{
    for (size_t i = 0; i < reply->n_copies; i++) {
        const Sluice__ReplicaCopy *copy = reply->copies[i];
        struct shard_evidence *e = id_table_get(&x->by_group, copy->group);
        for (unsigned k = 0; e != NULL && k < e->shard->n_replicas; k++) {
            const struct map_replica *r = &e->shard->replicas[k];
            if (raft_id_make(r->node, r->generation) == copy->raft_id) {
                e->copies[k] = copy;
            }
        }
    }
}

/* Returns true if the replicas must be examined again, because more of their entries are void. */
static bool take_reach(struct survey *x, const Sluice__ReplicaInspectReply *reply)
{
    bool is_outdated = false;
    for (size_t i = 0; i < reply->n_reached; i++) {
        struct shard_evidence *e = id_table_get(&x->by_group, reply->reached[i]->group);
        if (e != NULL) {
            is_outdated |= shard_reach_merge(x->c, reply->reached[i]);
            e->reported = shard_reach_get(x->c, e->shard->group);
        }
    }
    return is_outdated;
}

/* A contact is the most important finding, so it replaces any other. */
static void take_reply(struct survey_node *n, Sluice__ReplicaInspectReply *reply)
{
    struct survey *x = n->survey;
    if (reply != NULL) {
        ARRAY_GROW(n->replies, n->n_replies, n->capacity, 4);
        n->replies[n->n_replies++] = reply;
        take_copies(x, reply);
        x->is_outdated |= take_reach(x, reply);
    }
    if (reply != NULL && reply->n_contacts > 0) {
        x->status = SURVEY_CONTACT;
        err_set(x->err,
                "node %" PRIu32 " is running, and in contact with node %" PRIu32 ": switch it "
                "off for good first, or leave it out if a new machine has taken its ID",
                reply->contacts[0], n->id);
    } else if (x->status == SURVEY_RUNNING &&
               (reply == NULL || reply->map_version < x->request.map_version)) {
        x->status = SURVEY_INCOMPLETE;
        err_set(x->err, "node %" PRIu32 " %s", n->id,
                reply == NULL ? "does not reply" : "does not have the current cluster map");
    }
}

static void on_reply(struct survey_node *n, const void *message, size_t len)
{
    struct survey *x = n->survey;
    struct controller *c = x->c;
    if (!x->is_released) {
        take_reply(n, message != NULL ? sluice__replica_inspect_reply__unpack(NULL, len, message)
                                      : NULL);
        if (x->status == SURVEY_RUNNING && n->next_shard < x->n_shards) {
            query_node(n);
        }
    }
    if (--x->pending == 0 && x->is_released) {
        free_survey(x);
    } else if (x->pending == 0 && x->status == SURVEY_RUNNING) {
        x->status = x->is_outdated ? SURVEY_INCOMPLETE : SURVEY_DONE;
        err_set(x->err, "the nodes' reports keep changing");
    }
    controller_async_done(c);
}

static void on_peer_reply(void *arg, int code, uint8_t kind, const void *message, size_t len)
{
    bool ok = code == SLUICE_E_OK && kind == FRAME_REPLICA_INSPECT_REPLY;
    on_reply(arg, !ok ? NULL : len > 0 ? message : "", len);
}

static void on_own_reply(void *arg, const Sluice__ReplicaInspectReply *reply)
{
    size_t len = reply != NULL ? sluice__replica_inspect_reply__get_packed_size(reply) : 0;
    uint8_t *bytes = reply != NULL ? xmalloc(len + 1) : NULL;
    if (bytes != NULL) {
        sluice__replica_inspect_reply__pack(reply, bytes);
    }
    on_reply(arg, bytes, len);
    free(bytes);
}

static void query_node(struct survey_node *n)
{
    struct survey *x = n->survey;
    struct controller *c = x->c;
    Sluice__ReplicaQuery queries[QUERIES_PER_REQUEST], *list[QUERIES_PER_REQUEST];
    uint64_t groups[QUERIES_PER_REQUEST];
    Sluice__ReplicaInspect m = SLUICE__REPLICA_INSPECT__INIT;
    m.lost_nodes = x->request.nodes;
    m.n_lost_nodes = x->request.n_nodes;
    m.replicas = list;
    m.groups = groups;
    for (; n->next_shard < x->n_shards && m.n_groups < QUERIES_PER_REQUEST; n->next_shard++) {
        const struct map_shard *shard = x->shards[n->next_shard].shard;
        const struct map_replica *r = cluster_map_replica(shard, n->id);
        const Sluice__ShardReach *reported = &x->shards[n->next_shard].reported;
        groups[m.n_groups++] = shard->group;
        if (r != NULL) {
            Sluice__ReplicaQuery *q = list[m.n_replicas] = &queries[m.n_replicas];
            sluice__replica_query__init(q);
            q->group = shard->group;
            q->raft_id = raft_id_make(r->node, r->generation);
            q->void_term = reported->void_term;
            q->void_index = reported->void_index;
            q->with_names = x->request.with_names;
            m.n_replicas++;
        }
    }
    if (n->id == c->self) {
        c->o.inspect(c->o.arg, &m, on_own_reply, n);
    } else if (controller_ask(c, n->id, FRAME_REPLICA_INSPECT, &m, INSPECT_TIMEOUT_MS,
                              on_peer_reply, n) != SLUICE_E_OK) {
        take_reply(n, NULL);
        return;
    }
    x->pending++;
    c->async++;
}

struct survey *survey_start(struct controller *c, const struct survey_request *request)
{
    struct survey *x = xcalloc(1, sizeof *x);
    x->c = c;
    x->request = *request;
    x->map = cluster_map_ref(controller_fresh_map(c));
    x->nodes = xcalloc(x->map->n_nodes, sizeof *x->nodes);
    find_shards(x);
    for (unsigned i = 0; i < x->map->n_nodes; i++) {
        const struct map_node *n = &x->map->nodes[i];
        x->nodes[i] = (struct survey_node){.survey = x, .id = n->id};
        if (n->state != NODE_REMOVED && !survey_declares(request, n) && node_up(c, n->id)) {
            query_node(&x->nodes[i]);
        }
    }
    return x;
}

/* ---- serving another node's survey ---- */

struct inspect_call {
    struct controller *c;
    uint64_t correlation;
    control_reply reply;
    void *arg;
    Sluice__ShardReach reached[QUERIES_PER_REQUEST];
    size_t n_reached;
};

static void send_inspection(const struct inspect_call *call, const Sluice__ReplicaInspectReply *m)
{
    size_t len;
    void *frame =
        m != NULL ? frame_encode(FRAME_REPLICA_INSPECT_REPLY, call->correlation, m, 0, &len) : NULL;
    if (frame == NULL) {
        Sluice__Error e = SLUICE__ERROR__INIT;
        e.code = SLUICE_E_NOT_READY;
        frame = frame_encode(FRAME_ERROR, call->correlation, &e, 0, &len);
    }
    call->reply(call->arg, frame, len);
}

static void on_inspected(void *arg, const Sluice__ReplicaInspectReply *m)
{
    struct inspect_call *call = arg;
    struct controller *c = call->c;
    Sluice__ShardReach *list[QUERIES_PER_REQUEST];
    Sluice__ReplicaInspectReply whole = SLUICE__REPLICA_INSPECT_REPLY__INIT;
    whole = m != NULL ? *m : whole;
    whole.reached = list;
    for (; whole.n_reached < call->n_reached; whole.n_reached++) {
        list[whole.n_reached] = &call->reached[whole.n_reached];
    }
    send_inspection(call, m != NULL ? &whole : NULL);
    free(call);
    controller_async_done(c);
}

void recovery_handle_inspect(struct controller *c, uint64_t correlation, const void *message,
                             size_t len, control_reply reply, void *arg)
{
    struct inspect_call *call = xmalloc(sizeof *call);
    *call = (struct inspect_call){.c = c, .correlation = correlation, .reply = reply, .arg = arg};
    Sluice__ReplicaInspect *m = sluice__replica_inspect__unpack(unpack_memory(), len, message);
    if (m == NULL || max_u64(m->n_replicas, m->n_groups) > QUERIES_PER_REQUEST || c->closing) {
        send_inspection(call, NULL);
        free(call);
    } else {
        for (size_t i = 0; i < m->n_groups; i++) {
            call->reached[call->n_reached] = shard_reach_get(c, m->groups[i]);
            call->n_reached += call->reached[call->n_reached].term != 0;
        }
        c->async++;
        c->o.inspect(c->o.arg, m, on_inspected, call);
    }
    sluice__replica_inspect__free_unpacked(m, NULL);
}
