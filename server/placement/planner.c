/* The planner's bookkeeping: what each node holds, and how much space it has left. */
#include <string.h>

#include "proto/base.h"
#include "server/placement/planner_impl.h"

unsigned planner_find_node(const struct planner_cluster *p, uint32_t id)
{
    if (id - 1 < p->n_nodes && p->nodes[id - 1].id == id) {
        return id - 1; /* most clusters number their nodes from 1 */
    }
    for (unsigned i = 0; i < p->n_nodes; i++) {
        if (p->nodes[i].id == id) {
            return i;
        }
    }
    return PLANNER_NONE;
}

struct planner_sets planner_classify_nodes(const struct planner_cluster *p)
{
    struct planner_sets sets = {0};
    for (unsigned i = 0; i < p->n_nodes; i++) {
        const struct planner_node *n = &p->nodes[i];
        sets.members |= n->member ? planner_bit(i) : 0;
        sets.up |= n->up ? planner_bit(i) : 0;
        sets.lost |= n->lost ? planner_bit(i) : 0;
        sets.draining |= n->draining ? planner_bit(i) : 0;
        sets.takers |= n->member && n->fit && !n->full ? planner_bit(i) : 0;
        sets.sound |= n->leads ? planner_bit(i) : 0;
    }
    return sets;
}

unsigned planner_count_members(const struct planner_cluster *p)
{
    return planner_set_size(planner_classify_nodes(p).members);
}

bool planner_is_movable(const struct planner_shard *s, const struct planner_layout *layout,
                        const struct planner_sets *sets)
{
    return s->led && !s->replicas_stay && s->n_replicas == s->wanted &&
           layout->staying == layout->holders && (layout->joining | layout->empty) == 0 &&
           (layout->holders & ~(sets->up & sets->members)) == 0;
}

struct planner_layout planner_get_layout(const struct planner_shard *s)
{
    struct planner_layout layout = {0};
    uint64_t going = 0;
    for (unsigned i = 0; i < s->n_replicas; i++) {
        const struct planner_replica *r = &s->replicas[i];
        uint64_t node = planner_bit(r->node);
        layout.holders |= node;
        layout.empty |= r->empty ? node : 0;
        if (r->role == PLANNER_JOINING) {
            layout.joining |= node;
            going |= planner_set_of(r->replaces);
        } else if (r->role == PLANNER_LEAVING) {
            going |= node;
        }
    }
    layout.staying = layout.holders & ~going;
    return layout;
}

uint64_t planner_crowded_nodes(const struct planner_cluster *p, uint64_t set, unsigned limit)
{
    uint64_t crowded = 0;
    FOR_EACH_NODE(node, set) {
        uint64_t zone = p->zones[p->nodes[node].zone];
        crowded |= limit == 0 || planner_set_size(set & zone) > limit ? zone : 0;
    }
    return crowded;
}

/* ---- totals ---- */

void planner_count_replica(struct planner_cluster *p, const struct planner_shard *s, unsigned node)
{
    if (s->anchor != NULL) {
        return;
    }
    struct planner_total *total = &p->totals[node];
    total->replicas++;
    total->bytes += planner_unit_bytes(s);
    total->load += planner_round_load(s->long_load);
}

/* A caller may describe the shard later than the totals, so the subtraction saturates. */
void planner_uncount_replica(struct planner_cluster *p, const struct planner_shard *s,
                             unsigned node)
{
    if (s->anchor != NULL) {
        return;
    }
    struct planner_total *total = &p->totals[node];
    total->replicas -= total->replicas > 0;
    total->bytes -= min_u64(total->bytes, planner_unit_bytes(s));
    total->load -= min_u64(total->load, planner_round_load(s->long_load));
}

uint64_t planner_bytes_to_copy(const struct planner_shard *s, unsigned node)
{
    return s->bytes - (s->copying == node ? min_u64(s->bytes, s->copied) : 0);
}

/* Gives shards of unknown size the mean size of the others. */
static void estimate_sizes(struct planner_cluster *p)
{
    uint64_t bytes = 0;
    unsigned known = 0;
    for (unsigned i = 0; i < p->n_shards; i++) {
        bytes += p->shards[i].size_known ? p->shards[i].bytes : 0;
        known += p->shards[i].size_known;
    }
    for (unsigned i = 0; i < p->n_shards && known < p->n_shards; i++) {
        if (!p->shards[i].size_known) {
            p->shards[i].bytes = known > 0 ? bytes / known : 0;
        }
    }
}

static void sum_attached_bytes(struct planner_cluster *p)
{
    for (unsigned i = 0; i < p->n_shards; i++) {
        p->shards[i].attached = 0;
    }
    for (unsigned i = 0; i < p->n_shards; i++) {
        if (p->shards[i].anchor != NULL) {
            p->shards[i].anchor->attached += p->shards[i].bytes;
        }
    }
}

void planner_prepare(struct planner_cluster *p)
{
    memset(p->totals, 0, sizeof p->totals);
    estimate_sizes(p);
    sum_attached_bytes(p);
    for (unsigned i = 0; i < p->n_shards; i++) {
        const struct planner_shard *s = &p->shards[i];
        struct planner_layout layout = planner_get_layout(s);
        FOR_EACH_NODE(node, layout.staying) {
            planner_count_replica(p, s, (unsigned)node);
        }
        FOR_EACH_NODE(node, layout.joining) {
            p->totals[node].incoming += planner_bytes_to_copy(s, (unsigned)node);
            p->totals[node].attached += s->attached;
        }
        for (unsigned k = 0; k < s->n_replicas; k++) {
            p->totals[s->replicas[k].node].behind += s->replicas[k].behind ? s->bytes : 0;
        }
        if (s->leader != PLANNER_NONE) {
            p->totals[s->leader].leaders++;
            p->totals[s->leader].leader_load += planner_round_load(s->load);
        }
    }
    planner_prepare_nodes(p);
}

void planner_prepare_nodes(struct planner_cluster *p)
{
    memset(p->zones, 0, sizeof p->zones);
    for (unsigned i = 0; i < p->n_nodes; i++) {
        const struct planner_node *n = &p->nodes[i];
        struct planner_total *total = &p->totals[i];
        uint64_t held = total->bytes - min_u64(total->bytes, total->incoming);
        total->capacity = max_u64(n->available + (n->stored != 0 ? n->stored : held), 1);
        p->zones[n->zone] |= planner_bit(i);
    }
}

bool planner_fits(const struct planner_cluster *p, unsigned node, uint64_t bytes, unsigned percent)
{
    const struct planner_node *n = &p->nodes[node];
    const struct planner_total *total = &p->totals[node];
    uint64_t used = total->capacity - min_u64(total->capacity, n->available) + total->incoming;
    return !n->disk_known || (double)(used + bytes) * 100 <= (double)total->capacity * percent;
}

/* How much a replica that is behind lacks is not known, so all of it counts. */
bool planner_admits(const struct planner_cluster *p, unsigned node, uint64_t bytes,
                    unsigned percent)
{
    return planner_fits(p, node, p->totals[node].behind + bytes, percent);
}

/* ---- applying a move ---- */

static void apply_leader(struct planner_cluster *p, struct planner_shard *s, unsigned to)
{
    uint64_t load = planner_round_load(s->load);
    p->totals[s->leader].leaders--;
    p->totals[s->leader].leader_load -= load;
    p->totals[to].leaders++;
    p->totals[to].leader_load += load;
    s->leader = (uint8_t)to;
}

static void apply_removal(struct planner_cluster *p, struct planner_shard *s, unsigned node)
{
    for (unsigned i = 0; i < s->n_replicas; i++) {
        if (s->replicas[i].node == node) {
            s->replicas[i] = s->replicas[--s->n_replicas];
            break;
        }
    }
    planner_uncount_replica(p, s, node);
    p->nodes[node].available += s->bytes;
    p->nodes[node].stored -= min_u64(p->nodes[node].stored, s->bytes);
}

void planner_apply(struct planner_cluster *p, const struct planner_move *move)
{
    struct planner_shard *s = &p->shards[move->shard];
    if (move->from != PLANNER_NONE && s->leader == move->from) {
        apply_leader(p, s, move->to); /* the leadership also follows a replica that moves */
    }
    if (move->reason == PLANNER_LEADER_LOAD || move->reason == PLANNER_LEADER_COUNT) {
        return;
    }
    if (move->from != PLANNER_NONE) {
        apply_removal(p, s, move->from);
    }
    sluice_assert(s->n_replicas < REPLICAS_MAX);
    s->replicas[s->n_replicas++] =
        (struct planner_replica){.node = move->to, .replaces = PLANNER_NONE};
    planner_count_replica(p, s, move->to);
    struct planner_node *target = &p->nodes[move->to];
    target->available -= min_u64(target->available, s->bytes);
    target->stored += target->stored != 0 ? s->bytes : 0;
}

/* ---- explanations ---- */

const char *planner_reason_text(enum planner_reason reason)
{
    static const char *const texts[] = {
        [PLANNER_LEADER_LOAD] = "more is written to the shards that the source leads",
        [PLANNER_LEADER_COUNT] = "the source leads more shards",
        [PLANNER_ZONES] = "the shard has another replica in the source's zone",
        [PLANNER_COUNT] = "the source has more replicas",
        [PLANNER_FILL] = "the source's disk is fuller",
        [PLANNER_LOAD] = "more is written to the source's replicas",
        [PLANNER_REPAIR] = "the source is down",
        [PLANNER_DRAIN] = "the source is draining",
        [PLANNER_MISSING] = "the shard has too few replicas",
        [PLANNER_FOLLOW] = "its partition is on the target",
    };
    return texts[reason];
}

const char *planner_cause_text(enum planner_cause cause)
{
    static const char *const texts[PLANNER_CAUSES] = {
        [PLANNER_NO_CAUSE] = "",
        [PLANNER_NO_NODE] = "no node is available that lacks a replica of the shard",
        [PLANNER_NO_SPACE] = "no suitable node has enough free space",
        [PLANNER_ZONE_LOST] = "a zone is down, and the other zones have no space to spare",
        [PLANNER_TARGET_UNFIT] = "the suitable nodes are down, or a copy to them failed recently",
        [PLANNER_NO_LEADER] = "the shard has no leader",
        [PLANNER_NOT_NEEDED] = "the source is healthy, and the move would improve nothing",
        [PLANNER_TARGET_FULL] = "the target's disk is too full",
        [PLANNER_TARGET_FAILING] = "the target is down or stalled",
        [PLANNER_TARGET_DRAINS] = "the target is draining",
        [PLANNER_NO_PROGRESS] = "the copy makes no progress",
    };
    return texts[cause];
}
