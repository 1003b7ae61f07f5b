/* health_space.c: has the planner estimate whether each node's and each zone's replicas could be
 * rebuilt. An estimate takes time in proportion to the shards. A small cluster is estimated for
 * each check. A large one is estimated in the background, one loss per tick, and checks use the
 * latest complete round. */
#include <stdlib.h>
#include <string.h>

#include "server/control/health/health_impl.h"
#include "server/control/placement/placement_view.h"

enum {
    SMALL_CLUSTER_WORK = 4000, /* shards times nodes */
    ROUND_PAUSE_MS = 30000,
    PAUSE_MS_PER_SHARD = 2,
    SIZE_CHECK_MS = 1000,
    LOSSES_MAX = 2 * NODES_MAX
};

/* The loss of a node, or of a named zone if `node` is 0. */
struct health_loss {
    uint32_t node;
    char zone[HEALTH_ZONE_SIZE];
    uint64_t lost; /* the planner's nodes */
    struct health_rebuild rebuild;
};

struct health_round {
    struct health_loss losses[LOSSES_MAX];
    unsigned n_losses, n_estimated;
    struct planner_cluster *planner; /* NULL unless the round is in progress */
};

struct health_space {
    struct health_round running, latest;
    uint64_t leading_since_ms; /* identifies the leadership that the rounds belong to */
    uint64_t next_ms;
};

static bool is_small(const struct cluster_map *map)
{
    return map->n_shards * map->n_nodes <= SMALL_CLUSTER_WORK;
}

/* Returns the position of a loss, or n_losses if the round does not have it. */
static unsigned find_loss(const struct health_round *r, uint32_t node, const char *zone)
{
    unsigned i = 0;
    while (i < r->n_losses && (r->losses[i].node != node || strcmp(r->losses[i].zone, zone) != 0)) {
        i++;
    }
    return i;
}

static void add_to_loss(struct health_round *r, uint32_t node, const char *zone, unsigned index)
{
    unsigned i = find_loss(r, node, zone);
    if (i == r->n_losses) {
        r->losses[r->n_losses++] = (struct health_loss){.node = node};
        memcpy(r->losses[i].zone, zone, strlen(zone) + 1);
    }
    r->losses[i].lost |= planner_bit(index);
}

static void begin_round(const struct controller *c, const struct cluster_map *map,
                        struct health_round *r)
{
    r->n_losses = r->n_estimated = 0;
    r->planner = placement_view_build(c, map);
    for (unsigned i = 0; i < map->n_nodes; i++) {
        const struct map_node *n = &map->nodes[i];
        add_to_loss(r, n->id, "", i);
        if (n->zone[0] != '\0') {
            add_to_loss(r, 0, n->zone, i);
        }
    }
}

/* Estimates the next loss. Returns true if that completes the round. */
static bool advance_round(struct health_round *r)
{
    struct health_loss *loss = &r->losses[r->n_estimated++];
    struct planner_rebuild estimate;
    planner_estimate_rebuild(r->planner, loss->lost, &estimate);
    loss->rebuild = (struct health_rebuild){
        .has_targets = estimate.replicas > estimate.without_node,
        .short_bytes = estimate.without_space > 0 ? max_u64(estimate.missing_bytes, 1) : 0};
    if (r->n_estimated < r->n_losses) {
        return false;
    }
    placement_view_free(r->planner);
    r->planner = NULL;
    return true;
}

/* A node or zone that is newer than the round had no replicas then. */
static void copy_round(const struct health_round *r, struct health_input *in)
{
    for (unsigned i = 0; i < in->n_nodes; i++) {
        struct health_node *n = &in->nodes[i];
        unsigned of_node = find_loss(r, n->id, "");
        if (of_node < r->n_losses) {
            n->rebuild = r->losses[of_node].rebuild;
        }
        if (in->n_zones > 0) {
            struct health_zone *zone = &in->zones[n->zone];
            unsigned of_zone = find_loss(r, 0, zone->name);
            zone->rebuild = of_zone < r->n_losses ? r->losses[of_zone].rebuild : n->rebuild;
        }
    }
}

void health_space_fill(struct controller *c, const struct cluster_map *map, struct health_input *in)
{
    const struct health_space *s = c->space;
    bool has_round =
        s != NULL && s->leading_since_ms == c->leading_since_ms && s->latest.n_losses > 0;
    if (is_small(map)) {
        struct health_round *r = xmalloc(sizeof *r);
        begin_round(c, map, r);
        while (!advance_round(r)) {
        }
        copy_round(r, in);
        free(r);
    } else if (has_round) {
        copy_round(&s->latest, in);
    } else {
        in->space_pending = true;
    }
}

void health_tick(struct controller *c)
{
    uint64_t now = controller_now(c);
    struct health_space *s = c->space;
    if (s == NULL || s->leading_since_ms != c->leading_since_ms) {
        health_close(c);
        s = c->space = xcalloc(1, sizeof *s);
        s->leading_since_ms = c->leading_since_ms;
        s->next_ms = now + REPORT_LATE_MS; /* the nodes first report their replicas' sizes */
    }
    if (s->running.planner != NULL) {
        if (advance_round(&s->running)) {
            s->latest = s->running;
            s->next_ms = now + max_u64(ROUND_PAUSE_MS, c->map->n_shards * PAUSE_MS_PER_SHARD);
        }
    } else if (now >= s->next_ms && c->map != NULL) {
        s->next_ms = now + SIZE_CHECK_MS;
        if (is_small(c->map)) {
            s->latest.n_losses = 0;
        } else {
            begin_round(c, c->map, &s->running);
        }
    }
}

void health_close(struct controller *c)
{
    if (c->space != NULL && c->space->running.planner != NULL) {
        placement_view_free(c->space->running.planner);
    }
    free(c->space);
    c->space = NULL;
}
