/* health_request.c: serves CLUSTER_CHECK. */
#include <stdlib.h>
#include <string.h>

#include "proto/unpack.h"
#include "server/control/health/health_impl.h"
#include "server/control/health/health_text.h"
#include "server/state/map/map_compaction.h"

/* A finding's message, and the memory that it points to. */
struct finding_message {
    Sluice__CheckFinding finding;
    uint32_t nodes[NODES_MAX];
    char *zones[NODES_MAX];
    Sluice__CheckShard shards[HEALTH_SAMPLES_MAX];
    Sluice__CheckShard *shard_list[HEALTH_SAMPLES_MAX];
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

static void fill_finding(struct finding_message *to, const struct cluster_map *map,
                         const struct health_input *in, enum health_kind kind,
                         const struct health_finding *f)
{
    Sluice__CheckFinding *m = &to->finding;
    sluice__check_finding__init(m);
    m->kind = (char *)health_kind_label(kind);
    m->severity = health_kind_severity(kind);
    m->message = health_text_message(in, kind, f);
    m->remedy = (char *)health_text_remedy(kind);
    m->controller = f->controller;
    m->shard_count = f->n_shards;
    m->nodes = to->nodes;
    m->zones = to->zones;
    m->shards = to->shard_list;
    for (unsigned i = 0; i < NODES_MAX; i++) {
        if ((f->nodes & health_bit(i)) != 0) {
            to->nodes[m->n_nodes++] = in->nodes[i].id;
        }
        if ((f->zones & health_bit(i)) != 0) {
            to->zones[m->n_zones++] = (char *)in->zones[i].name;
        }
    }
    for (unsigned i = 0; i < min_u64(f->n_shards, HEALTH_SAMPLES_MAX); i++) {
        sluice__check_shard__init(&to->shards[i]);
        to->shards[i].account = (char *)f->samples[i]->stream->account;
        to->shards[i].stream = (char *)f->samples[i]->stream->name;
        to->shards[i].shard = f->samples[i]->shard;
        to->shards[i].copy_of = (char *)map_copy_source_name(map, f->samples[i]->stream);
        to->shard_list[m->n_shards++] = &to->shards[i];
    }
}

static void reply_with_report(struct call *call, const struct health_input *in)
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
    Sluice__CheckFinding *list[HEALTH_KIND_COUNT];
    reply.findings = list;
    for (enum health_kind kind = 0; kind < HEALTH_KIND_COUNT; kind++) {
        if (report.findings[kind].found) {
            fill_finding(&messages[kind], call->c->map, in, kind, &report.findings[kind]);
            list[reply.n_findings++] = &messages[kind].finding;
        }
    }
    call_answer(call, FRAME_CLUSTER_CHECK_REPLY, &reply);
    for (size_t i = 0; i < reply.n_findings; i++) {
        free(list[i]->message);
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
        reply_with_report(call, in);
    }
    health_input_free(in);
    sluice__cluster_check__free_unpacked(m, NULL);
}
