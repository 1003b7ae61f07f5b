/* lane.c: what lives on a lane uses of it (see lane.h): messages, where groups lie, clocks. */
#include "server/lane/lane.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/base.h"

enum {
    STATUS_GATHER_MS = 5,
    STATUS_GATHER_SHARDS = 64 /* one millisecond more for so many that have changed */
};

uint64_t lane_part(const struct lane *l, uint64_t total)
{
    const struct node_shared *n = l->node;
    unsigned beyond = n->n_lanes - n->n_serving;
    if (beyond == 0) {
        return total / n->n_lanes;
    }
    return l->number < n->n_serving ? total / 4 * 3 / n->n_serving : total / 4 / beyond;
}

/* ---- messages between lanes ---- */

struct lane_message {
    struct env_msg msg;
    struct lane *to;
    void (*fn)(struct lane *l, void *arg);
    void *arg;
};

static void run_message(struct env_msg *m)
{
    struct lane_message *lm = container_of(m, struct lane_message, msg);
    lm->fn(lm->to, lm->arg);
    free(lm);
}

void lane_run(struct lane *l, void (*fn)(struct lane *l, void *arg), void *arg)
{
    struct lane_message *lm = xcalloc(1, sizeof *lm);
    *lm = (struct lane_message){ .to = l, .fn = fn, .arg = arg };
    env_post(l->env, &lm->msg, run_message);
}

struct lane *lane_for_group(struct lane *from, uint64_t group)
{
    const struct route *r = routes_group(&from->routes, group);
    unsigned lane = r != NULL ? r->lane : group == CONTROLLER_GROUP ? 0 : (unsigned)(group % from->node->n_serving);
    return from->node->lanes[lane];
}

struct announcement { struct env_msg msg; struct lane *to; uint64_t group; unsigned lane; bool here, named; uint8_t stream_id[16]; uint32_t shard; };

static void announced(struct env_msg *m)
{
    struct announcement *a = container_of(m, struct announcement, msg);
    if (a->here) {
        routes_set(&a->to->routes, a->group, a->lane, a->named ? a->stream_id : NULL, a->shard);
    } else {
        routes_remove(&a->to->routes, a->group);
    }
    free(a);
}

void lane_announce(struct lane *l, uint64_t group, bool here, const uint8_t stream_id[16], uint32_t shard)
{
    for (unsigned i = 0; i < l->node->n_lanes; i++) {
        struct announcement *a = xcalloc(1, sizeof *a);
        *a = (struct announcement){ .to = l->node->lanes[i], .group = group, .lane = l->number, .here = here, .named = stream_id != NULL, .shard = shard };
        if (stream_id != NULL) {
            memcpy(a->stream_id, stream_id, 16);
        }
        if (a->to == l) {
            announced(&a->msg);
        } else {
            env_post(a->to->env, &a->msg, announced);
        }
    }
}

/* ---- what was here ---- */

/* ---- clocks ---- */

bool lane_clock_look(struct lane *l)
{
    int64_t seen = (int64_t)env_system_wall_ms(l->env) - (int64_t)(env_clock_ns(l->env) / 1000000u);
    int64_t step = seen - l->wall_less_clock_ms;
    bool back = false;
    if (l->ticks == 0) {
        l->began_ms = l->clock_stepped_ms = env_now_ms(l->env);
    } else if (step > 1000 || step < -1000) {
        log_warn(&l->log, "the system clock jumped", "lane=%u ms=%lld", l->number, (long long)step);
        l->clock_stepped_ms = env_now_ms(l->env);
        l->clock_ahead_ms = step > LANE_CLOCK_AHEAD_MS ? l->clock_stepped_ms : l->clock_ahead_ms;
        back = step < -LANE_CLOCK_AHEAD_MS;
        l->clock_back_ms = back ? l->clock_stepped_ms : l->clock_back_ms;
    }
    l->wall_less_clock_ms = seen;
    return back;
}

bool lane_clock_steady(const struct lane *l) { return env_now_ms(l->env) - l->clock_stepped_ms >= LANE_CLOCK_STEADY_MS; }

bool lane_clock_ahead(struct lane *l)
{
    int64_t seen = (int64_t)env_system_wall_ms(l->env) - (int64_t)env_now_ms(l->env);
    if (seen - l->wall_less_clock_ms > LANE_CLOCK_AHEAD_MS) {
        lane_clock_look(l);
    }
    return l->clock_ahead_ms != 0 && env_now_ms(l->env) - l->clock_ahead_ms < LANE_CLOCKS_HEARD_MS;
}

/* ---- what is known of nodes ---- */

bool lane_node_removed(const struct lane *l, uint32_t node)
{
    const struct map_node *n = l->map != NULL ? cluster_map_node(l->map, node) : NULL;
    return n != NULL && n->state == NODE_REMOVED;
}

bool lane_removed(const struct lane *l, char why[120])
{
    uint32_t own = l->node->identity.node_id;
    snprintf(why, 120, "node %u was removed from the cluster: connect to another node", own);
    return lane_node_removed(l, own) || (l->removed && l->groups != NULL && links_next_up(groups_links(l->groups), 0) == 0);
}

bool lane_node_replaced(const struct lane *l, uint32_t node, uint64_t incarnation)
{
    return l->map != NULL && incarnation < cluster_map_min_incarnation(l->map, node);
}

void lane_describe_replaced(uint32_t node, uint64_t incarnation, char reason[ERR_MAX])
{
    err_set(reason,
            "incarnation %llu of node %u was replaced by a later one: the data directory is an "
            "older disk copy, the node was declared lost, or another process has taken over this "
            "node ID",
            (unsigned long long)incarnation, node);
}

void lane_node_address(const struct lane *l, uint32_t node, char buf[ADDRESS_TEXT_MAX])
{
    buf[0] = 0;
    const struct map_node *n = node != 0 && l->map != NULL ? cluster_map_node(l->map, node) : NULL;
    if (n != NULL) {
        address_format(&n->address, buf);
    }
}

void lane_send_status_soon(struct lane *l)
{
    if (l->serving && !l->status_armed && !l->closing) {
        size_t n = l->walks.all_changed ? l->n_shards : l->walks.n_changed;
        l->status_armed = true;
        env_timer_start_ms(&l->status_timer, STATUS_GATHER_MS + n / STATUS_GATHER_SHARDS);
    }
}

void lane_status_changed(struct lane *l)
{
    l->walks.all_changed = true;
    lane_send_status_soon(l);
}

const char *lane_get_zone(const struct lane *l)
{
    const struct map_node *own =
        l->map != NULL ? cluster_map_node(l->map, l->node->identity.node_id) : NULL;
    /* After a restart with a new setting, the map still has the previous zone for a moment. */
    const char *configured = l->node->settings.zone;
    return configured[0] == '\0' && own != NULL ? own->zone : configured;
}
