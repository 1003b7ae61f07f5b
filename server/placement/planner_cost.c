/* The measure of imbalance: a sum over the nodes of the squares of their fill, write load and
 * replica count. Every choice uses this one measure, so no choice undoes another. */
#include "proto/base.h"
#include "server/placement/planner_impl.h"

/* A difference in fill of this much weighs as much as one of a whole mean load. Load therefore
 * decides while the disks are empty, and fill decides once they are not. */
static const double FILL_UNIT = 0.15;
/* Above this fill a node resists growth whatever its size, so that a small disk among large ones is
 * relieved although the cluster is almost empty. */
static const double PRESSURE_FROM = 0.70, PRESSURE_WEIGHT = 40;
static const double COUNT_WEIGHT = 0.25;
/* Differences below these parts of the mean are not worth a move. */
static const double FILL_BAND = 0.10, FILL_BAND_MAX = 0.05, LOAD_BAND = 0.10, COUNT_BAND = 0.05;
static const double LOAD_MEAN_MIN_KIB = 1024;
/* Each replica counts as larger by this part of the mean size, because empty ones will grow. */
static const double GROWTH = 0.05;

static double larger(double a, double b)
{
    return a > b ? a : b;
}

static double get_capacity(const struct planner_cluster *p, unsigned node)
{
    uint64_t steady = p->nodes[node].steady_capacity;
    return (double)(steady != 0 ? steady : p->totals[node].capacity);
}

struct planner_scale planner_get_scale(const struct planner_cluster *p)
{
    double nodes = 0, capacity = 0, bytes = 0, load = 0, count = 0;
    bool disks_known = true;
    for (unsigned i = 0; i < p->n_nodes; i++) {
        const struct planner_total *total = &p->totals[i];
        if (p->nodes[i].member && p->nodes[i].up) {
            nodes++;
            capacity += get_capacity(p, i);
            bytes += (double)total->bytes;
            load += (double)total->load;
            count += total->replicas;
            disks_known = disks_known && p->nodes[i].disk_known;
        }
    }
    nodes = larger(nodes, 1);
    struct planner_scale scale = {.load = larger(load / nodes, LOAD_MEAN_MIN_KIB),
                                  .count = larger(count / nodes, 1)};
    if (disks_known && capacity > 0) {
        double band = FILL_BAND * bytes / capacity;
        scale.fill_weight = nodes / capacity / (FILL_UNIT * FILL_UNIT);
        scale.fill_band = band < FILL_BAND_MAX ? band : FILL_BAND_MAX;
        scale.growth = GROWTH * bytes / larger(count, 1);
    }
    return scale;
}

struct planner_level planner_get_level(const struct planner_cluster *p,
                                       const struct planner_scale *scale, unsigned node)
{
    const struct planner_total *total = &p->totals[node];
    bool known = scale->fill_weight > 0 && p->nodes[node].disk_known;
    double per_byte = known ? 1 / get_capacity(p, node) : 0;
    return (struct planner_level){.fill = (double)total->bytes * per_byte,
                                  .fill_per_byte = per_byte,
                                  .load = (double)total->load,
                                  .count = total->replicas};
}

static double pressure_at(double fill)
{
    double excess = larger(fill - PRESSURE_FROM, 0);
    return PRESSURE_WEIGHT / 2 * excess * excess;
}

/* Returns the difference between a node's imbalance with and without a replica. `sign` is 1 if
 * `node` lacks the replica, and -1 if it has it. */
static struct planner_cost weigh_replica(const struct planner_scale *scale,
                                         const struct planner_level *node,
                                         const struct planner_shard *s, double sign)
{
    double bytes = (double)planner_unit_bytes(s);
    double weight = bytes + scale->growth;
    double load = (double)planner_round_load(s->long_load);
    double grown = node->count * scale->growth + sign * weight / 2;
    double other_fill = node->fill + sign * bytes * node->fill_per_byte;
    return (struct planner_cost){
        .fill = scale->fill_weight * weight * (node->fill + grown * node->fill_per_byte) +
                sign * (pressure_at(other_fill) - pressure_at(node->fill)),
        .load = load * (node->load + sign * load / 2) / (scale->load * scale->load),
        .count = COUNT_WEIGHT * (node->count + sign / 2) / (scale->count * scale->count)};
}

struct planner_cost planner_cost_to_add(const struct planner_scale *scale,
                                        const struct planner_level *node,
                                        const struct planner_shard *s)
{
    return weigh_replica(scale, node, s, 1);
}

struct planner_cost planner_gain_to_remove(const struct planner_scale *scale,
                                           const struct planner_level *node,
                                           const struct planner_shard *s)
{
    return weigh_replica(scale, node, s, -1);
}

double planner_price_of_move(const struct planner_scale *scale, const struct planner_shard *s)
{
    return scale->fill_weight * ((double)planner_unit_bytes(s) + scale->growth) * scale->fill_band +
           (double)planner_round_load(s->long_load) / scale->load * LOAD_BAND +
           COUNT_WEIGHT / scale->count * COUNT_BAND;
}

enum planner_reason planner_main_reason(struct planner_cost gain, struct planner_cost cost)
{
    double fill = gain.fill - cost.fill;
    double load = gain.load - cost.load;
    double count = gain.count - cost.count;
    if (count >= fill && count >= load) {
        return PLANNER_COUNT;
    }
    return fill >= load ? PLANNER_FILL : PLANNER_LOAD;
}
