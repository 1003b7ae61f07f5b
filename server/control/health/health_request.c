/* health_request.c: serves CLUSTER_CHECK. */
#include <stdlib.h>
#include <string.h>

#include "proto/unpack.h"
#include "server/control/health/health_impl.h"
#include "server/control/health/health_text.h"
#include "server/control/health/level_notices.h"
#include "server/state/map/map_compaction.h"

/* The rest of a frame is left for the other findings, and for forwarding the reply. */
enum { SHARD_LIST_BYTES_MAX = FRAME_MESSAGE_MAX - (256 << 10), SHARD_FIELD_BYTES = 3 };

struct shard_message {
    Sluice__CheckShard shard;
    uint32_t missing[REPLICAS_MAX];
};

/* A finding's message, and the memory that it points to. */
struct finding_message {
    Sluice__CheckFinding finding;
    uint32_t nodes[NODES_MAX];
    char *zones[NODES_MAX];
    struct shard_message *shards;
};

/* Sets in->stop. Returns false, with the reason in `err`, if a node or zone does not exist. */
static bool select_nodes(struct health_input *in, const Sluice__ClusterCheck *m, char err[ERR_MAX])
{
    for (size_t i = 0; i < m->n_stop_nodes + m->n_stop_zones; i++) {
        const char *zone = i < m->n_stop_nodes ? NULL : m->stop_zones[i - m->n_stop_nodes];
        uint64_t selected = 0;
        for (unsigned k = 0; k < in->n_nodes; k++) {
            const struct health_node *n = &in->nodes[k];
            if (zone != NULL ? in->n_zones > 0 && strcmp(in->zones[n->zone].name, zone) == 0
                             : n->id == m->stop_nodes[i]) {
                selected |= health_bit(k);
            }
        }
        if (selected == 0) {
            return zone != NULL ? err_fail(err, "no node of the cluster is in zone '%.40s'", zone)
                                : err_fail(err, "the cluster has no node %u", m->stop_nodes[i]);
        }
        in->stop |= selected;
    }
    return true;
}

static void fill_finding(struct finding_message *to, const struct health_input *in,
                         enum health_kind kind, const struct health_finding *f)
{
    Sluice__CheckFinding *m = &to->finding;
    sluice__check_finding__init(m);
    m->kind = (char *)health_kind_label(kind);
    m->severity = health_kind_severity(kind);
    m->message = health_text_message(in, kind, f);
    m->remedy = health_text_remedy(in, kind, f);
    m->controller = f->controller;
    m->shard_count = f->n_shards;
    m->nodes = to->nodes;
    m->zones = to->zones;
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if ((f->nodes & health_bit(i)) != 0) {
            to->nodes[m->n_nodes++] = in->nodes[i].id;
        }
        if ((f->zones & health_bit(i)) != 0) {
            to->zones[m->n_zones++] = (char *)in->zones[i].name;
        }
    }
}

/* Appends a shard to the finding. Without a map, its stream is that of the previous shard. */
static Sluice__CheckShard *add_shard(struct finding_message *to, const struct cluster_map *map,
                                     const struct health_input *in, const struct health_group *g)
{
    struct shard_message *x = &to->shards[to->finding.n_shards];
    Sluice__CheckShard *m = &x->shard;
    sluice__check_shard__init(m);
    if (map != NULL) {
        m->account = (char *)g->shard->stream->account;
        m->stream = (char *)g->shard->stream->name;
        m->copy_of = (char *)map_copy_source_name(map, g->shard->stream);
    }
    m->shard = g->shard->shard;
    m->needed = g->needed;
    m->missing_nodes = x->missing;
    for (uint64_t rest = g->needed > 0 ? g->missing : 0; rest != 0; rest &= rest - 1) {
        x->missing[m->n_missing_nodes++] = in->nodes[__builtin_ctzll(rest)].id;
    }
    to->finding.shards[to->finding.n_shards++] = m;
    return m;
}

/* Lists as many unavailable shards as fit into the reply. Each stream is named only once, so that
 * all shards of the largest cluster fit, unless very many streams have long names. */
static void add_all_unavailable(struct finding_message *to, const struct cluster_map *map,
                                const struct health_input *in, const struct health_report *report)
{
    const struct map_stream *previous = NULL;
    size_t bytes = 0;
    for (size_t i = 0; i < in->n_groups && bytes < SHARD_LIST_BYTES_MAX; i++) {
        const struct health_group *g = &in->groups[i];
        if (g->shard != NULL && health_is_unavailable(report, g)) {
            const Sluice__CheckShard *m =
                add_shard(to, g->shard->stream != previous ? map : NULL, in, g);
            bytes += sluice__check_shard__get_packed_size(m) + SHARD_FIELD_BYTES;
            previous = g->shard->stream;
        }
    }
}

static void fill_shards(struct finding_message *to, const struct cluster_map *map,
                        const struct health_input *in, const struct health_report *report,
                        enum health_kind kind, bool all_shards)
{
    const struct health_finding *f = &report->findings[kind];
    bool lists_all = all_shards && kind == HEALTH_UNAVAILABLE;
    size_t n = lists_all ? f->n_shards : min_u64(f->n_shards, HEALTH_SAMPLES_MAX);
    to->shards = xcalloc(n + 1, sizeof *to->shards);
    to->finding.shards = xcalloc(n + 1, sizeof(Sluice__CheckShard *));
    if (lists_all) {
        add_all_unavailable(to, map, in, report);
    }
    for (size_t i = 0; !lists_all && i < n; i++) {
        add_shard(to, map, in, f->samples[i]);
    }
}

static void reply_with_report(struct call *call, const struct health_input *in, bool all_shards)
{
    struct health_report report;
    health_evaluate(in, &report);
    Sluice__ClusterCheckReply reply = SLUICE__CLUSTER_CHECK_REPLY__INIT;
    reply.status = report.status;
    reply.node_quorum = report.node_quorum;
    reply.node_space = report.node_space;
    reply.zone_quorum = report.zone_quorum;
    reply.zone_space = report.zone_space;
    reply.stop = report.stop;
    reply.answering_node = call->c->self;
    reply.nodes = in->n_nodes;
    reply.zones = in->n_zones;
    reply.shards = in->n_groups > 0 ? (uint32_t)in->n_groups - 1 : 0;
    struct finding_message *messages = xcalloc(HEALTH_KIND_COUNT, sizeof *messages);
    Sluice__CheckFinding *list[HEALTH_KIND_COUNT + LEVEL_NOTICES_MAX];
    reply.findings = list;
    for (enum health_kind kind = 0; kind < HEALTH_KIND_COUNT; kind++) {
        if (report.findings[kind].found) {
            fill_finding(&messages[kind], in, kind, &report.findings[kind]);
            fill_shards(&messages[kind], call->c->map, in, &report, kind, all_shards);
            list[reply.n_findings++] = &messages[kind].finding;
        }
    }
    struct level_notices *notices = level_notices_gather(call->c);
    for (size_t i = 0; i < notices->n; i++) {
        list[reply.n_findings++] = &notices->findings[i];
    }
    call_answer(call, FRAME_CLUSTER_CHECK_REPLY, &reply);
    level_notices_free(notices);
    for (struct finding_message *x = messages; x < messages + HEALTH_KIND_COUNT; x++) {
        free(x->finding.message);
        free(x->finding.remedy);
        free(x->finding.shards);
        free(x->shards);
    }
    free(messages);
}

void health_serve_check(struct call *call)
{
    Sluice__ClusterCheck *m =
        sluice__cluster_check__unpack(unpack_memory(), call->len, call->message);
    if (m == NULL) {
        call_error(call, SLUICE_E_PROTOCOL, NULL);
        return;
    }
    struct health_input *in =
        health_input_gather(call->c, call->confirmed && controller_ready(call->c));
    char err[ERR_MAX];
    if (m->n_stop_nodes > NODES_MAX || m->n_stop_zones > NODES_MAX) {
        call_error(call, SLUICE_E_INVALID, "more nodes or zones than a cluster can have");
    } else if (in->has_leader && !select_nodes(in, m, err)) {
        call_error(call, SLUICE_E_NOT_FOUND, err);
    } else {
        reply_with_report(call, in, m->all_shards);
    }
    health_input_free(in);
    sluice__cluster_check__free_unpacked(m, NULL);
}
