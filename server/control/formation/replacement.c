/* See replacement.h. */
#include "server/control/formation/replacement.h"

#include <inttypes.h>

#include "proto/util/err.h"
#include "server/control/placement/stream_replicas.h"
#include "server/state/map/map_internal.h"

enum { NOTE_MS = 3000 }; /* a waiting node repeats its request several times a second */
enum { FIRST_REPORTS_MS = 5000 };

static bool is_running(const struct controller *c, const Sluice__Form *m)
{
    uint64_t running = links_live_incarnation(groups_links(c->o.groups), m->node);
    return m->node == c->self || (running != 0 && running != m->incarnation);
}

/* Returns true if the node is known to be running with the disk that the map describes. Its reports
 * remain valid for seconds after a crash, when an empty disk may already have connected. */
static bool has_own_disk(const struct controller *c, uint32_t node)
{
    const struct map_node *n = cluster_map_node(c->map, node);
    const struct actual_node *a = actual_node(c, node);
    if (n == NULL || n->lost || a == NULL || !a->complete || !node_reports(c, node)) {
        return false;
    }
    return node == c->self ||
           (a->incarnation >= n->incarnation &&
            links_live_incarnation(groups_links(c->o.groups), node) == a->incarnation);
}

static bool is_available(const struct controller *c, const struct map_shard *s,
                         const struct map_replica *r)
{
    uint32_t damaged[REPLICAS_MAX];
    unsigned n_damaged;
    controller_damage(c, s->group, damaged, &n_damaged);
    for (unsigned i = 0; i < n_damaged; i++) {
        if (damaged[i] == r->node) {
            return false;
        }
    }
    return has_own_disk(c, r->node) && !replicas_is_reported_lost(actual_group(c, s->group), r);
}

/* Returns true if the shard might never elect a leader without the node's replica. The group may or
 * may not have removed the leaving replicas yet. */
static bool shard_needs_node(const struct controller *c, const struct map_shard *s, uint32_t node)
{
    const struct map_replica *own = cluster_map_replica(s, node);
    if (own == NULL || own->joining) {
        return false;
    }
    unsigned staying = 0, leaving = 0, staying_others = 0, leaving_others = 0;
    for (unsigned i = 0; i < s->n_replicas; i++) {
        const struct map_replica *r = &s->replicas[i];
        staying += !r->leaving && r->replaces_node == 0;
        leaving += r->leaving;
        if (!r->joining && r != own && is_available(c, s, r)) {
            staying_others += !r->leaving;
            leaving_others += r->leaving && !r->doubtful;
        }
    }
    bool minority =
        staying_others <= staying / 2 || staying_others + leaving_others <= (staying + leaving) / 2;
    return minority && !(staying_others > 0 && survivor_can_continue(c, s, node));
}

/* Counts the shards that need the node, and points *example to the stream of one of them. */
static unsigned count_dependent_shards(const struct controller *c, uint32_t node,
                                       const struct map_stream **example)
{
    const struct cluster_map *map = c->map;
    unsigned count = 0;
    for (unsigned i = 0; i < map->n_streams; i++) {
        const struct map_stream *s = cluster_map_at(map, i);
        for (unsigned k = 0; k < s->n_shards && s->status != STREAM_DELETING; k++) {
            if (shard_needs_node(c, &s->shards[k], node)) {
                *example = s;
                count++;
            }
        }
    }
    return count;
}

/* Returns true and fills `err` if the operator has yet to confirm a loss. The confirmation names
 * the node's next incarnation, so a forgotten setting confirms no later loss. */
static bool needs_confirmation(const struct controller *c, const struct map_node *n,
                               uint64_t confirmed, char err[ERR_MAX])
{
    const struct map_stream *example = NULL;
    unsigned shards = count_dependent_shards(c, n->id, &example);
    if (shards == 0 || confirmed == n->incarnation + 1) {
        return false;
    }
    if (controller_now(c) < c->leading_since_ms + FIRST_REPORTS_MS) {
        err_set(err, "the controller's new leader is checking whether node %" PRIu32 " is needed",
                n->id);
        return true;
    }
    char title[STREAM_TITLE_MAX];
    err_set(err,
            "without the previous disk of node %" PRIu32 ", %u shards (%.44s) have no majority. "
            "Start that disk or other nodes that are down, or let repairs finish. If it is lost, ",
            n->id, shards, map_stream_title(c->map, example, title));
    if (c->map->level >= FEATURE_LEVEL_RECOVERY) {
        err_append(err, "run 'sluice cluster recover %" PRIu32 "', or ", n->id);
    }
    err_append(err, "start the new node with --accept-loss node%" PRIu32 ":%" PRIu64, n->id,
               n->incarnation + 1);
    return true;
}

int replacement_check(struct controller *c, const Sluice__Form *m, char err[ERR_MAX])
{
    const struct map_node *n = cluster_map_node(c->map, m->node);
    /* A joining node has no replicas, a request with the current incarnation changes nothing,
     * older programs cannot confirm a loss, and a declaration of a loss has confirmed it. */
    if (!m->blank || n == NULL || n->state == NODE_JOINING || n->state == NODE_REMOVED || n->lost ||
        n->incarnation == m->incarnation || c->map->level < FEATURE_LEVEL_FENCING) {
        return SLUICE_E_OK;
    }
    bool running = is_running(c, m), recent = controller_now(c) < c->replacement.until_ms;
    for (struct actual_node *a = c->actual_nodes; a < c->actual_nodes + c->n_actual_nodes; a++) {
        a->contested = a->id == m->node ? running : a->contested && recent;
    }
    if (running) {
        err_set(err,
                "another process is running as node %" PRIu32 ", and a second one with an empty "
                "disk waits to replace it as soon as it is down: stop one of the two",
                n->id);
    } else if (!needs_confirmation(c, n, m->accept_loss, err)) {
        c->replacement.until_ms = 0;
        return SLUICE_E_OK;
    }
    c->replacement.until_ms = controller_now(c) + NOTE_MS;
    snprintf(c->replacement.note, sizeof c->replacement.note, "%.*s", NOTE_LEN - 1, err);
    return SLUICE_E_IN_USE;
}

bool replacement_is_waiting(const struct controller *c, uint32_t node)
{
    const struct actual_node *a = actual_node(c, node);
    return a != NULL && a->contested && controller_now(c) < c->replacement.until_ms;
}

void replacement_note(struct controller *c)
{
    if (controller_now(c) < c->replacement.until_ms) {
        reconciler_note(c, "%s", c->replacement.note);
    }
}
