/* verdict.c: see verdict.h. Each evaluation first finds the nodes' symptoms, and then lets time
 * turn symptoms into faults. */
#include "server/control/health/verdict.h"

#include "proto/base.h"
#include "raft/links_timing.h"

enum {
    DISK_SLOW_MS = 50,
    DISK_SLOW_TIMES = 4,
    DISK_WAITING_MS = 1000, /* from here on, a report may describe an unfinished flush */

    LINK_DELAYED_MS = 10,
    LINK_DELAYED_TIMES = 8,
    LOAD_MIN_BYTES_PER_S = 64 << 10,
    LOAD_ENDED_DIVISOR = 8, /* a follower carries a quarter of what a leader of five does */
    HANDOVER_MS = 20000,    /* for leaderships and clients to move, and for queues to drain */
    UNTESTED_HOLD_MS = 300000,

    STEP_MAX_MS = 1500, /* a pause of the caller is no evidence */
    MEMORY_MS = 600000, /* of a fault that has ended, and of the ports' rate */
    RELAPSES_MAX = 3    /* each doubles the hold */
};

/* ---- conditions that nodes observe ---- */

/* Returns those of the node's conditions that some other node is free of. */
static uint32_t find_unshared(const struct verdict *v, const struct verdict_node *n)
{
    uint32_t unshared = 0;
    for (const struct verdict_node *other = v->nodes; other < v->nodes + v->n_nodes; other++) {
        unshared |= other->up ? n->observed & ~other->observed : 0;
    }
    return unshared;
}

/* ---- disks ---- */

static bool is_full(const struct verdict_node *n)
{
    return (n->observed & CONDITION(DISK_FULL)) != 0;
}

static bool has_worse_disk(const struct verdict_node *a, const struct verdict_node *b)
{
    return is_full(a) != is_full(b) ? is_full(a) : a->flush_ms > b->flush_ms;
}

/* Returns the node with the median disk among the others that could lead, or NULL. */
static const struct verdict_node *find_usual_disk(const struct verdict *v,
                                                  const struct verdict_node *n)
{
    const struct verdict_node *sorted[NODES_MAX];
    unsigned count = 0;
    for (const struct verdict_node *other = v->nodes; other < v->nodes + v->n_nodes; other++) {
        if (other != n && other->up && (other->faults & CONDITION(KEYS_CLOSED)) == 0) {
            unsigned at = count++;
            for (; at > 0 && has_worse_disk(sorted[at - 1], other); at--) {
                sorted[at] = sorted[at - 1];
            }
            sorted[at] = other;
        }
    }
    return count > 0 ? sorted[(count - 1) / 2] : NULL;
}

static uint32_t find_disk_symptoms(const struct verdict *v, const struct verdict_node *n)
{
    const struct verdict_node *usual = find_usual_disk(v, n);
    if (usual == NULL || is_full(usual)) {
        return 0; /* a slow disk is better than full ones */
    }
    if (is_full(n)) {
        return CONDITION(DISK_FULL);
    }
    /* An idle disk may hang as well, and has no flush to show for it. */
    uint64_t usual_ms =
        max_u64(usual->flush_ms, n->flush_ms >= DISK_WAITING_MS ? usual->waiting_ms : 0);
    if (n->flush_ms < max_u64(DISK_SLOW_MS, DISK_SLOW_TIMES * usual_ms)) {
        return 0;
    }
    return CONDITION(SLOW_FLUSHES) | (n->up ? CONDITION(SLOW_DISK) : 0);
}

/* ---- the network ---- */

/* Returns the delay between two nodes in the slower direction, or `unknown`. */
static uint64_t get_delay_ms(const struct verdict *v, unsigned a, unsigned b, uint64_t unknown)
{
    const struct verdict_link *there = &v->nodes[a].links[b], *back = &v->nodes[b].links[a];
    bool known = v->nodes[a].up && v->nodes[b].up && (there->measured || back->measured);
    return known ? max_u64(there->delay_ms, back->delay_ms) : unknown;
}

static uint64_t find_least_delay_ms(const struct verdict *v, unsigned node)
{
    uint64_t least_ms = UINT64_MAX;
    for (unsigned i = 0; i < v->n_nodes; i++) {
        least_ms = min_u64(least_ms, get_delay_ms(v, node, i, UINT64_MAX));
    }
    return least_ms;
}

static unsigned count_delayed_links(const struct verdict *v, unsigned node, uint64_t from_ms)
{
    unsigned count = 0;
    for (unsigned i = 0; i < v->n_nodes; i++) {
        count += get_delay_ms(v, node, i, 0) >= from_ms;
    }
    return count;
}

static bool is_copying(const struct verdict_node *n)
{
    return (n->observed & (CONDITION(CATCHING_UP) | CONDITION(COPYING))) != 0;
}

/* Returns true if the link is congested, and the cause lies with `node`: the peer has a much better
 * link, and at most half as many delayed ones. A node that is known to be slow needs no such
 * majority, because a follower may have only one busy link. */
static bool causes_congestion(const struct verdict *v, unsigned node, unsigned peer)
{
    uint64_t delay_ms = get_delay_ms(v, node, peer, 0);
    if (delay_ms < LINK_CONGESTED_MS || is_copying(&v->nodes[peer])) {
        return false;
    }
    uint64_t least_ms = find_least_delay_ms(v, peer);
    uint64_t from_ms = max_u64(LINK_DELAYED_MS, LINK_DELAYED_TIMES * least_ms);
    unsigned times = (v->nodes[node].faults & CONDITION(SLOW_NETWORK)) != 0 ? 1 : 2;
    return least_ms < LINK_CONGESTED_MS && delay_ms >= from_ms &&
           count_delayed_links(v, node, from_ms) >= times * count_delayed_links(v, peer, from_ms);
}

static uint32_t find_network_symptoms(const struct verdict *v, unsigned node)
{
    const struct verdict_node *n = &v->nodes[node];
    for (unsigned peer = 0; peer < v->n_nodes; peer++) {
        if (causes_congestion(v, node, peer)) {
            bool excused = is_copying(n) && (n->faults & CONDITION(SLOW_NETWORK)) == 0;
            return excused ? CONDITION(COPY_FILLS_PORT) : CONDITION(SLOW_NETWORK);
        }
    }
    return 0;
}

/* Returns true if a slow node has just lost its symptom together with its leaderships. */
static bool has_load_moved(const struct verdict *v, const uint32_t *symptoms)
{
    for (unsigned i = 0; i < v->n_nodes; i++) {
        if ((v->nodes[i].faults & ~symptoms[i] & CONDITION(SLOW_NETWORK)) != 0 &&
            v->now_ms - v->nodes[i].history[CONDITION_SLOW_NETWORK].began_ms < HANDOVER_MS) {
            return true;
        }
    }
    return false;
}

/* A shard that fills any port looks like a slow node until its next leader is congested, too. That
 * shows what a port can carry, and a node that carries about as much is not slow. */
static void excuse_full_ports(struct verdict *v, uint32_t *symptoms)
{
    bool moved = has_load_moved(v, symptoms);
    for (unsigned i = 0; i < v->n_nodes; i++) {
        struct verdict_node *n = &v->nodes[i];
        bool is_slow = (n->faults & CONDITION(SLOW_NETWORK)) != 0;
        if (!is_slow && (symptoms[i] & CONDITION(SLOW_NETWORK)) == 0) {
            continue;
        }
        n->slow_bytes_per_s = is_slow ? n->slow_bytes_per_s : n->bytes_per_s;
        bool lasts = 2 * n->history[CONDITION_SLOW_NETWORK].evidence_ms >=
                     condition_rule(CONDITION_SLOW_NETWORK)->confirm_ms;
        if (!is_slow && moved && lasts && n->bytes_per_s >= LOAD_MIN_BYTES_PER_S) {
            v->port_bytes_per_s = n->bytes_per_s;
            v->port_known_until_ms = v->now_ms + MEMORY_MS;
        }
        if (v->now_ms < v->port_known_until_ms &&
            n->slow_bytes_per_s >= v->port_bytes_per_s / 3 * 2) {
            v->port_known_until_ms = v->now_ms + MEMORY_MS;
            symptoms[i] &= ~CONDITION(SLOW_NETWORK);
            n->faults &= ~CONDITION(SLOW_NETWORK);
        }
    }
}

/* ---- addresses ---- */

enum { FIRST_PROBES_MS = 2000 };

/* Returns a bit for each result that the probes of the node's address have. */
static unsigned collect_probes(const struct verdict *v, unsigned node)
{
    unsigned results = 0;
    for (unsigned i = 0; i < v->n_nodes; i++) {
        results |= (unsigned)v->nodes[i].up << v->nodes[i].links[node].address;
    }
    return results & ~(1u << ADDRESS_STATE(UNKNOWN));
}

/* Returns true if all probes reach some node, apart from those with the `ignored` results. */
static bool has_working_address(const struct verdict *v, unsigned ignored)
{
    for (unsigned i = 0; i < v->n_nodes; i++) {
        if (v->nodes[i].up && (collect_probes(v, i) & ~ignored) == 1u << ADDRESS_STATE(WORKS)) {
            return true;
        }
    }
    return false;
}

static bool is_unreached(unsigned results)
{
    return results != 0 && (results >> ADDRESS_STATE(WORKS) & 1) == 0;
}

/* The node that has just started has only pending probes of the others. */
bool verdict_awaits_address(const struct verdict *v, unsigned node)
{
    const struct verdict_node *n = &v->nodes[node];
    return !conditions_weigh(n->observed, 0).ready &&
           (v->now_ms < n->waits_until_ms ||
            (is_unreached(collect_probes(v, node)) &&
             has_working_address(v, 1u << ADDRESS_STATE(PENDING))));
}

static uint32_t find_address_symptoms(const struct verdict *v, unsigned node)
{
    unsigned results = collect_probes(v, node);
    if (!v->nodes[node].up || !is_unreached(results) || !has_working_address(v, 0)) {
        return 0;
    }
    bool fails = (results >> ADDRESS_STATE(FAILS) & 1) != 0;
    /* A node that only waits for its address is otherwise ready, so the wait delays no report. */
    bool ready = conditions_weigh(v->nodes[node].observed & ~CONDITION(ANNOUNCING), 0).ready;
    return CONDITION(ADDRESS_UNCONFIRMED) | (fails ? CONDITION(ADDRESS_FAILS) : 0) |
           (fails && ready ? CONDITION(UNREACHABLE) : 0);
}

/* ---- from symptoms to faults ---- */

/* If congestion ended with the node's leaderships and the load continues, nothing shows whether the
 * network is repaired. Only leading again would, at the clients' expense. */
static uint64_t choose_hold_ms(const struct verdict_node *n, enum node_condition condition)
{
    const struct fault_history *h = &n->history[condition];
    bool untested =
        condition == CONDITION_SLOW_NETWORK && h->seen_ms - h->began_ms < HANDOVER_MS &&
        n->bytes_per_s >= max_u64(LOAD_MIN_BYTES_PER_S, n->slow_bytes_per_s / LOAD_ENDED_DIVISOR);
    return (uint64_t)(untested ? UNTESTED_HOLD_MS : condition_rule(condition)->hold_ms)
           << h->relapses;
}

static void update_faults(struct verdict_node *n, uint32_t symptoms, uint64_t now_ms,
                          uint64_t step_ms)
{
    for (enum node_condition i = 0; i < CONDITION_COUNT; i++) {
        const struct condition_rule *rule = condition_rule(i);
        struct fault_history *h = &n->history[i];
        bool seen = (symptoms >> i & 1) != 0, is_fault = (n->faults >> i & 1) != 0;
        h->seen_ms = seen ? now_ms : h->seen_ms;
        h->evidence_ms = seen ? min_u64(h->evidence_ms + step_ms, rule->confirm_ms)
                              : h->evidence_ms - min_u64(h->evidence_ms, step_ms);
        if (!is_fault && seen && h->evidence_ms == rule->confirm_ms &&
            rule->leadership != LEADERSHIP_NORMAL) {
            bool relapse =
                rule->confirm_ms > 0 && h->ended_ms != 0 && now_ms - h->ended_ms < MEMORY_MS;
            h->relapses = relapse ? (unsigned)min_u64(h->relapses + 1, RELAPSES_MAX) : 0;
            h->began_ms = now_ms;
            n->faults |= 1u << i;
        } else if (is_fault && !seen && now_ms - h->seen_ms >= choose_hold_ms(n, i)) {
            h->ended_ms = now_ms;
            n->faults &= ~(1u << i);
        }
    }
}

void verdict_evaluate(struct verdict *v, uint64_t now_ms)
{
    uint64_t step_ms = v->now_ms != 0 ? min_u64(now_ms - v->now_ms, STEP_MAX_MS) : 0;
    uint32_t symptoms[NODES_MAX] = {0};
    v->now_ms = now_ms;
    for (unsigned i = 0; i < v->n_nodes; i++) {
        symptoms[i] = (find_unshared(v, &v->nodes[i]) & ~CONDITION(DISK_FULL)) |
                      find_disk_symptoms(v, &v->nodes[i]) | find_network_symptoms(v, i) |
                      find_address_symptoms(v, i);
    }
    excuse_full_ports(v, symptoms);
    bool any_fit = false;
    for (unsigned i = 0; i < v->n_nodes; i++) {
        struct verdict_node *n = &v->nodes[i];
        update_faults(n, symptoms[i], now_ms, step_ms);
        any_fit |= n->up && conditions_weigh(0, n->faults).leadership != LEADERSHIP_GIVES_UP;
    }
    for (unsigned i = 0; !any_fit && v->n_nodes > 1 && i < v->n_nodes; i++) {
        v->nodes[i].faults &= ~CONDITION(SLOW_NETWORK); /* a slow leader is better than none */
    }
}

void verdict_save(const struct verdict_node *n, Sluice__NodeVerdict *out)
{
    sluice__node_verdict__init(out);
    out->faults = n->faults;
    out->slow_bytes_per_s = n->slow_bytes_per_s;
    out->slow_relapses = n->history[CONDITION_SLOW_NETWORK].relapses;
}

void verdict_restore(struct verdict_node *n, const Sluice__NodeVerdict *saved, uint64_t now_ms)
{
    for (enum node_condition i = 0; i < CONDITION_COUNT; i++) {
        if (condition_rule(i)->confirm_ms > 0) { /* the others are found again at once */
            n->faults = (n->faults & ~(1u << i)) | (saved->faults & 1u << i);
            n->history[i] = (struct fault_history){.began_ms = now_ms, .seen_ms = now_ms};
        }
    }
    /* A new leader does not have the other nodes' probes yet. */
    n->waits_until_ms = (saved->faults & CONDITION(ANNOUNCING)) != 0 ? now_ms + FIRST_PROBES_MS : 0;
    n->slow_bytes_per_s = saved->slow_bytes_per_s;
    n->history[CONDITION_SLOW_NETWORK].relapses =
        (unsigned)min_u64(saved->slow_relapses, RELAPSES_MAX);
}
