/* health_rules.c: see health_rules.h. */
#include "server/control/health/health_rules.h"

#include "proto/base.h"

_Static_assert(NODES_MAX <= 64 && HEALTH_KIND_COUNT <= 64, "the bit masks are wide enough");

static const struct {
    const char *label;
    Sluice__CheckFinding__Severity severity;
} kinds[] = {
#define X(name, label, severity) {label, HEALTH_SEVERITY(severity)},
    HEALTH_KINDS(X)
#undef X
};

const char *health_kind_label(enum health_kind kind)
{
    return kinds[kind].label;
}

Sluice__CheckFinding__Severity health_kind_severity(enum health_kind kind)
{
    return kinds[kind].severity;
}

struct health_evaluation {
    const struct health_input *in;
    struct health_report *out;
    uint64_t zone_nodes[NODES_MAX];
    uint64_t running;  /* nodes that are not down, lost or stalled */
    uint64_t settling; /* nodes that are stopping, catching up, unstable or unreachable */
};

static unsigned count_bits(uint64_t set)
{
    return (unsigned)__builtin_popcountll(set);
}

static unsigned first_bit(uint64_t set)
{
    return (unsigned)__builtin_ctzll(set);
}

static uint64_t nodes_with(const struct health_evaluation *e, enum health_kind kind)
{
    return e->out->findings[kind].nodes;
}

static void add_nodes(struct health_finding *f, uint64_t nodes)
{
    f->found = f->found || nodes != 0;
    f->nodes |= nodes;
}

static void add_group(struct health_finding *f, const struct health_group *g, uint64_t nodes)
{
    f->found = true;
    f->nodes |= nodes;
    if (g->shard == NULL) {
        f->controller = true;
        return;
    }
    if (f->n_shards < HEALTH_SAMPLES_MAX) {
        f->samples[f->n_shards] = g;
    }
    f->n_shards++;
}

/* ---- nodes ---- */

static uint64_t stopped_nodes(const struct health_report *r)
{
    return r->findings[HEALTH_DOWN].nodes | r->findings[HEALTH_LOST].nodes |
           r->findings[HEALTH_STALLED].nodes;
}

static void evaluate_nodes(struct health_evaluation *e)
{
    const struct health_input *in = e->in;
    for (unsigned i = 0; i < in->n_nodes; i++) {
        for (uint64_t rest = in->nodes[i].faults; rest != 0; rest &= rest - 1) {
            add_nodes(&e->out->findings[first_bit(rest)], health_bit(i));
        }
        e->zone_nodes[in->nodes[i].zone] |= health_bit(i);
        e->running |= health_bit(i);
    }
    e->running &= ~stopped_nodes(e->out);
    e->settling = nodes_with(e, HEALTH_STOPPING) | nodes_with(e, HEALTH_CATCHING_UP) |
                  nodes_with(e, HEALTH_UNSTABLE) | nodes_with(e, HEALTH_UNREACHABLE) |
                  nodes_with(e, HEALTH_CERTIFICATE_EXPIRED);
}

static void evaluate_links(struct health_evaluation *e)
{
    const struct health_input *in = e->in;
    for (uint64_t rest = e->running; rest != 0; rest &= rest - 1) {
        unsigned node = first_bit(rest);
        add_nodes(&e->out->findings[HEALTH_LINK_FAILED], e->running & ~in->nodes[node].links);
    }
}

/* ---- groups ---- */

/* Returns true if `among` has `size` nodes of which every two are linked. */
// NOLINTNEXTLINE(misc-no-recursion): the depth is the majority of one group
static bool has_linked_set(const struct health_evaluation *e, uint64_t among, unsigned size)
{
    if (size <= 1 || (among & nodes_with(e, HEALTH_LINK_FAILED)) == 0) {
        return count_bits(among) >= size;
    }
    while (count_bits(among) >= size) {
        unsigned node = first_bit(among);
        among &= among - 1;
        if (has_linked_set(e, among & e->in->nodes[node].links, size - 1)) {
            return true;
        }
    }
    return false;
}

/* Returns true if some placement of `voters` in `domains` nodes or zones survives losing one. */
static bool can_survive(unsigned voters, unsigned domains)
{
    return voters > 0 && (voters + domains - 1) / domains <= (voters - 1) / 2;
}

/* The controller has space reserved on a full disk, and works without the keys. */
static uint64_t nodes_that_store(const struct health_report *r, const struct health_group *g)
{
    return ~stopped_nodes(r) & ~(g->shard != NULL ? r->findings[HEALTH_DISK_FULL].nodes : 0);
}

static uint64_t nodes_that_may_lead(const struct health_report *r, const struct health_group *g)
{
    return nodes_that_store(r, g) & ~(g->shard != NULL ? r->findings[HEALTH_KEYS_CLOSED].nodes : 0);
}

bool health_is_unavailable(const struct health_report *report, const struct health_group *g)
{
    if (count_bits(g->responsive & nodes_that_store(report, g)) <= g->n_voters / 2u) {
        return true;
    }
    return g->leader == HEALTH_NO_LEADER_NODE
               ? !g->forming
               : (nodes_that_may_lead(report, g) & health_bit(g->leader)) == 0;
}

/* Finds the nodes and zones that the group cannot lose. `counted` are the voters that count. */
static void evaluate_losses(struct health_evaluation *e, const struct health_group *g,
                            uint64_t counted)
{
    const struct health_input *in = e->in;
    struct health_finding *findings = e->out->findings;
    unsigned majority = g->n_voters / 2u + 1;
    uint64_t nodes = 0, zones = 0;
    for (uint64_t rest = g->voters; rest != 0; rest &= rest - 1) {
        unsigned node = first_bit(rest), zone = in->nodes[node].zone;
        if (!has_linked_set(e, counted & ~health_bit(node), majority)) {
            nodes |= health_bit(node);
        }
        if (in->n_zones > 1 && !has_linked_set(e, counted & ~e->zone_nodes[zone], majority)) {
            zones |= health_bit(zone);
        }
    }
    unsigned possible = (unsigned)min_u64(g->wanted, in->n_nodes);
    bool redundant = can_survive(possible, in->n_nodes);
    if (nodes != 0) {
        add_group(&findings[redundant ? HEALTH_NODE_QUORUM : HEALTH_NODE_EXEMPT], g, nodes);
    }
    if (zones != 0) {
        bool exempt = !can_survive(possible, in->n_zones);
        struct health_finding *f = &findings[exempt ? HEALTH_ZONE_EXEMPT : HEALTH_ZONE_QUORUM];
        add_group(f, g, 0);
        f->zones |= zones;
    }
    /* A rolling restart must not outrun DNS, or clients would be left with no valid address. */
    uint64_t remaining = counted & ~in->stop & ~nodes_with(e, HEALTH_ADDRESS_UNCONFIRMED);
    if ((g->voters & in->stop) != 0 && count_bits(counted & ~in->stop) < g->min_in_sync) {
        add_group(&findings[HEALTH_STOP_MIN_IN_SYNC], g, g->voters & in->stop);
    }
    /* Puts do not wait for a node with a slow network, so it may be unable to follow them. */
    remaining &= ~nodes_with(e, HEALTH_SLOW_NETWORK);
    if ((g->voters & in->stop) != 0 && !has_linked_set(e, remaining, majority)) {
        add_group(&findings[redundant ? HEALTH_STOP_BLOCKED : HEALTH_STOP_EXEMPT], g,
                  g->voters & in->stop);
    }
}

static void evaluate_group(struct health_evaluation *e, const struct health_group *g)
{
    struct health_finding *findings = e->out->findings;
    bool is_shard = g->shard != NULL;
    uint64_t sound = nodes_that_may_lead(e->out, g) & ~e->settling;
    if (health_is_unavailable(e->out, g)) {
        add_group(&findings[HEALTH_UNAVAILABLE], g, g->down);
        findings[HEALTH_UNAVAILABLE].n_lost += g->needed > count_bits(g->missing);
    } else if (g->starting) {
        add_group(&findings[HEALTH_STARTING], g, 0);
    } else if (g->leader != HEALTH_NO_LEADER_NODE) {
        /* A fault of the node or of its link to the leader has a finding of its own. */
        uint64_t behind = g->voters & ~g->current & sound & e->in->nodes[g->leader].links;
        if (behind != 0) {
            add_group(&findings[HEALTH_BEHIND], g, behind);
        }
    }
    if (g->under_replicated) {
        add_group(&findings[HEALTH_UNDER_REPLICATED], g, 0);
    }
    if (g->migration_stalled) {
        add_group(&findings[HEALTH_MIGRATION_STALLED], g, 0);
    }
    if (is_shard && g->wanted == 2 && e->in->n_nodes > 2) {
        add_group(&findings[HEALTH_TWO_REPLICAS], g, 0);
    }
    if (g->min_in_sync > 0) {
        add_group(&findings[HEALTH_MIN_IN_SYNC], g, 0);
    }
    evaluate_losses(e, g, g->current & sound);
}

/* ---- verdicts ---- */

/* Adds one node's or zone's rebuild to the finding and to the verdict. Returns true if it fails. */
static bool add_rebuild(struct health_finding *f, Sluice__ClusterCheckReply__Verdict *verdict,
                        const struct health_rebuild *r)
{
    if (!r->has_targets) {
        return false;
    }
    f->found = f->found || r->short_bytes > 0;
    f->bytes = max_u64(f->bytes, r->short_bytes);
    *verdict = f->found ? HEALTH_VERDICT(NO) : HEALTH_VERDICT(YES);
    return r->short_bytes > 0;
}

static void evaluate_space(const struct health_input *in, struct health_report *out)
{
    out->node_space = out->zone_space = HEALTH_VERDICT(NOT_APPLICABLE);
    struct health_finding *f = &out->findings[HEALTH_NODE_SPACE];
    for (unsigned i = 0; i < in->n_nodes; i++) {
        f->nodes |= add_rebuild(f, &out->node_space, &in->nodes[i].rebuild) ? health_bit(i) : 0;
    }
    f = &out->findings[HEALTH_RECLAIMABLE];
    for (unsigned i = 0; i < in->n_nodes; i++) {
        add_nodes(f, in->nodes[i].reclaimable > 0 ? health_bit(i) : 0);
        f->bytes = max_u64(f->bytes, in->nodes[i].reclaimable);
    }
    f = &out->findings[HEALTH_ZONE_SPACE];
    for (unsigned i = 0; in->n_zones > 1 && i < in->n_zones; i++) {
        f->zones |= add_rebuild(f, &out->zone_space, &in->zones[i].rebuild) ? health_bit(i) : 0;
    }
}

static Sluice__ClusterCheckReply__Verdict quorum_verdict(const struct health_report *r,
                                                         bool applies, enum health_kind failed,
                                                         enum health_kind exempt)
{
    return !applies                    ? HEALTH_VERDICT(NOT_APPLICABLE)
           : r->findings[failed].found ? HEALTH_VERDICT(NO)
           : r->findings[exempt].found ? HEALTH_VERDICT(PARTLY)
                                       : HEALTH_VERDICT(YES);
}

static bool has_severity(const struct health_report *r, Sluice__CheckFinding__Severity severity)
{
    for (unsigned kind = 0; kind < HEALTH_KIND_COUNT; kind++) {
        if (r->findings[kind].found && kinds[kind].severity == severity) {
            return true;
        }
    }
    return false;
}

void health_evaluate(const struct health_input *in, struct health_report *out)
{
    *out = (struct health_report){.status = HEALTH_STATUS(UNKNOWN)};
    struct health_evaluation e = {.in = in, .out = out};
    out->findings[HEALTH_NO_LEADER].found = !in->has_leader;
    out->findings[HEALTH_SPACE_PENDING].found = in->space_pending;
    out->findings[HEALTH_LEADERS_PENDING].found = in->leaders_pending;
    out->findings[HEALTH_LEVEL_HELD].found = in->level_held;
    out->findings[HEALTH_UNSAFE_GRANTS].found = in->unsafe_grants;
    out->findings[HEALTH_REPLACED].found = in->replaced;
    out->findings[HEALTH_DRILL].found = in->drill;
    evaluate_nodes(&e);
    if (has_severity(out, HEALTH_SEVERITY(UNKNOWN))) {
        return;
    }
    sluice_assert(in->n_nodes > 0);
    evaluate_links(&e);
    for (size_t i = 0; i < in->n_groups; i++) {
        evaluate_group(&e, &in->groups[i]);
    }
    evaluate_space(in, out);
    out->node_quorum = quorum_verdict(out, true, HEALTH_NODE_QUORUM, HEALTH_NODE_EXEMPT);
    out->zone_quorum = quorum_verdict(out, in->n_zones > 1, HEALTH_ZONE_QUORUM, HEALTH_ZONE_EXEMPT);
    if (out->zone_quorum != HEALTH_VERDICT(NO) && out->findings[HEALTH_NO_ZONE].found) {
        out->zone_quorum = HEALTH_VERDICT(PARTLY); /* such a node may share any zone */
    }
    out->stop = quorum_verdict(out, in->stop != 0, HEALTH_STOP_BLOCKED, HEALTH_STOP_EXEMPT);
    add_nodes(&out->findings[HEALTH_STOP_REPLACES], nodes_with(&e, HEALTH_DUPLICATE) & in->stop);
    out->stop = has_severity(out, HEALTH_SEVERITY(BLOCKS_STOP)) ? HEALTH_VERDICT(NO) : out->stop;
    out->status = has_severity(out, HEALTH_SEVERITY(UNAVAILABLE)) ? HEALTH_STATUS(UNAVAILABLE)
                  : has_severity(out, HEALTH_SEVERITY(DEGRADED))  ? HEALTH_STATUS(DEGRADED)
                  : has_severity(out, HEALTH_SEVERITY(RISK))      ? HEALTH_STATUS(AT_RISK)
                                                                  : HEALTH_STATUS(HEALTHY);
}
