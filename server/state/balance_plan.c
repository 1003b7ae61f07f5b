/* balance_plan.c: see balance_plan.h.
 *
 * Termination: a move by load reduces the sum of squared node loads. A move by count does not
 * increase that sum, and reduces the sum of squared counts. For replicas the same argument applies
 * to the number of same-zone pairs, then to the squared counts. */
#include "server/state/balance_plan.h"

#include <string.h>

#include "proto/base.h"

/* ---- leaderships ---- */

struct leader_totals {
    uint64_t load[NODES_MAX]; /* write load led by each node, in KiB/s */
    uint32_t number[NODES_MAX];
};

static uint64_t load_of(const struct balance_shard *s)
{
    return s->kib_per_s / BALANCE_IDLE_KIB * BALANCE_IDLE_KIB;
}

static void count_leaderships(const struct balance_input *in, struct leader_totals *out)
{
    memset(out, 0, sizeof *out);
    for (unsigned i = 0; i < in->n_shards; i++) {
        const struct balance_shard *s = &in->shards[i];
        out->load[s->leader] += load_of(s);
        out->number[s->leader]++;
    }
}

static uint64_t minimum_gain(const struct balance_input *in, const struct leader_totals *led)
{
    uint64_t all = 0;
    unsigned n = 0;
    for (unsigned i = 0; i < in->n_nodes; i++) {
        all += in->nodes[i].leads ? led->load[i] : 0;
        n += in->nodes[i].leads;
    }
    return max_u64(n > 0 ? all / n * BALANCE_GAIN_PERCENT / 100 : 0, BALANCE_GAIN_KIB);
}

/* Returns the benefit of moving the shard's leadership to node `to`, or 0 if the move is not
 * worthwhile. */
static uint64_t move_benefit(const struct leader_totals *led, const struct balance_shard *s,
                             unsigned to, enum balance_reason reason, uint64_t gain)
{
    unsigned from = s->leader;
    uint64_t load = load_of(s);
    uint64_t more = led->load[from] > led->load[to] ? led->load[from] - led->load[to] : 0;
    if (reason == BALANCE_LOAD) {
        return load > 0 && !s->closed && more >= load + gain ? load * (more - load) : 0;
    }
    bool fewer = led->number[from] >= led->number[to] + 2;
    return fewer && more >= load ? led->number[from] - led->number[to] : 0;
}

static bool best_leader(const struct balance_input *in, const struct leader_totals *led,
                        enum balance_reason reason, struct balance_move *out)
{
    uint64_t gain = minimum_gain(in, led);
    uint64_t best = 0;
    for (unsigned i = 0; i < in->n_shards; i++) {
        const struct balance_shard *s = &in->shards[i];
        if (s->leader_stays || !in->nodes[s->leader].leads) {
            continue;
        }
        for (unsigned k = 0; k < s->n_nodes; k++) {
            unsigned to = s->nodes[k];
            uint64_t is = in->nodes[to].leads ? move_benefit(led, s, to, reason, gain) : 0;
            if (is > best) {
                best = is;
                *out = (struct balance_move){
                    .reason = reason, .shard = i, .from = s->leader, .to = to};
            }
        }
    }
    return best > 0;
}

bool balance_leader(const struct balance_input *in, struct balance_move *out)
{
    struct leader_totals led;
    count_leaderships(in, &led);
    return best_leader(in, &led, BALANCE_LOAD, out) || best_leader(in, &led, BALANCE_LEADERS, out);
}

/* ---- replicas ---- */

struct replica_totals {
    uint32_t number[NODES_MAX]; /* replicas per node, plus the penalty for low disk space */
    uint64_t least;  /* lowest count among nodes that accept replicas; UINT32_MAX if none does */
    uint32_t spread; /* minimum difference in count between giver and receiver */
};

static void count_replicas(const struct balance_input *in, struct replica_totals *out)
{
    memset(out, 0, sizeof *out);
    uint32_t all = 0;
    uint32_t n = 0;
    for (unsigned i = 0; i < in->n_shards; i++) {
        for (unsigned k = 0; k < in->shards[i].n_nodes; k++) {
            out->number[in->shards[i].nodes[k]]++;
            all++;
        }
    }
    for (unsigned i = 0; i < in->n_nodes; i++) {
        n += in->nodes[i].gives || in->nodes[i].takes;
    }
    uint32_t mean = n > 0 ? all / n : 0;
    out->spread = 2 + mean * BALANCE_SPREAD_PERCENT / 100;
    out->least = UINT32_MAX; /* the field has 64 bits, so adding to this cannot overflow */
    for (unsigned i = 0; i < in->n_nodes; i++) {
        out->number[i] += in->nodes[i].low_on_space ? 1 + mean / 4 : 0;
        if (in->nodes[i].takes && out->number[i] < out->least) {
            out->least = out->number[i];
        }
    }
}

/* Returns the number of the shard's replicas in the zone, excluding the one on node `without`. */
static unsigned replicas_in_zone(const struct balance_input *in, const struct balance_shard *s,
                                 unsigned zone, unsigned without)
{
    unsigned n = 0;
    for (unsigned k = 0; k < s->n_nodes; k++) {
        n += s->nodes[k] != without && in->nodes[s->nodes[k]].zone == zone;
    }
    return n;
}

static bool has_replica_on(const struct balance_shard *s, unsigned node)
{
    for (unsigned k = 0; k < s->n_nodes; k++) {
        if (s->nodes[k] == node) {
            return true;
        }
    }
    return false;
}

/* Counts each node's replicas of the stream whose first shard is i, so that every stream is spread
 * over the nodes. */
static void count_stream(const struct balance_input *in, unsigned i, uint32_t out[NODES_MAX])
{
    memset(out, 0, NODES_MAX * sizeof out[0]);
    for (uint32_t stream = in->shards[i].stream; i < in->n_shards && in->shards[i].stream == stream;
         i++) {
        for (unsigned k = 0; k < in->shards[i].n_nodes; k++) {
            out[in->shards[i].nodes[k]]++;
        }
    }
}

/* Score of a replica move, compared field by field; higher is better. `follower` prefers moves that
 * leave the leader in place. */
struct move_rank {
    int64_t zones, number, stream, follower;
};

static bool rank_is_better(const struct move_rank *a, const struct move_rank *b)
{
    return a->zones != b->zones     ? a->zones > b->zones
           : a->number != b->number ? a->number > b->number
           : a->stream != b->stream ? a->stream > b->stream
                                    : a->follower > b->follower;
}

struct replica_search {
    const struct balance_input *in;
    struct replica_totals held;
    uint32_t of_stream[NODES_MAX];
    struct move_rank best;
    bool found;
};

/* Considers every destination for the shard's replica on node `from`, and keeps the best move so
 * far in *out. */
static void consider_moves_from(struct replica_search *x, unsigned shard, unsigned from,
                                struct balance_move *out)
{
    const struct balance_input *in = x->in;
    const struct balance_shard *s = &in->shards[shard];
    const uint32_t *number = x->held.number;
    unsigned crowd = replicas_in_zone(in, s, in->nodes[from].zone, from);
    if (!in->nodes[from].gives || (crowd == 0 && number[from] < x->held.least + x->held.spread)) {
        return;
    }
    for (unsigned to = 0; to < in->n_nodes; to++) {
        if (!in->nodes[to].takes || has_replica_on(s, to)) {
            continue;
        }
        struct move_rank is = {.zones = (int64_t)crowd -
                                        replicas_in_zone(in, s, in->nodes[to].zone, from),
                               .number = (int64_t)number[from] - number[to],
                               .stream = (int64_t)x->of_stream[from] - x->of_stream[to],
                               .follower = s->leader != from};
        bool helps = is.zones > 0 || (is.zones == 0 && is.number >= x->held.spread);
        if (helps && (!x->found || rank_is_better(&is, &x->best))) {
            x->best = is;
            x->found = true;
            *out = (struct balance_move){.reason = is.zones > 0 ? BALANCE_ZONES : BALANCE_REPLICAS,
                                         .shard = shard,
                                         .from = from,
                                         .to = to};
        }
    }
}

bool balance_replica(const struct balance_input *in, struct balance_move *out)
{
    struct replica_search x = {.in = in};
    count_replicas(in, &x.held);
    for (unsigned i = 0; i < in->n_shards; i++) {
        const struct balance_shard *s = &in->shards[i];
        if (i == 0 || in->shards[i - 1].stream != s->stream) {
            count_stream(in, i, x.of_stream);
        }
        for (unsigned k = 0; k < s->n_nodes && !s->replicas_stay; k++) {
            consider_moves_from(&x, i, s->nodes[k], out);
        }
    }
    return x.found;
}

void balance_apply(struct balance_shard *shards, const struct balance_move *move)
{
    struct balance_shard *s = &shards[move->shard];
    if (s->leader == move->from) {
        s->leader = (uint8_t)move->to; /* the leadership also follows a replica that moves */
    }
    for (unsigned k = 0; k < s->n_nodes; k++) {
        if (s->nodes[k] == move->from && move->reason >= BALANCE_ZONES) {
            s->nodes[k] = (uint8_t)move->to;
        }
    }
}

/* ---- whether to move now ---- */

enum balance_hold balance_next_leader(const struct balance_input *in, const struct balance_state *s,
                                      struct balance_move *out)
{
    if (s->dead != 0) {
        return BALANCE_DEAD;
    }
    if (!balance_leader(in, out)) {
        return BALANCE_EVEN;
    }
    return s->leaders_wait_ms > 0 ? BALANCE_SETTLES : BALANCE_FREE;
}

enum balance_hold balance_next_replica(const struct balance_input *in,
                                       const struct balance_state *s, struct balance_move *out)
{
    if (s->dead != 0) {
        return BALANCE_DEAD;
    }
    if (s->drains != 0 || s->unwell) {
        return s->drains != 0 ? BALANCE_DRAINS : BALANCE_DEGRADED;
    }
    if (!balance_replica(in, out)) {
        return BALANCE_EVEN;
    }
    if (s->off || s->moving >= BALANCE_MOVES_MAX) {
        return s->off ? BALANCE_OFF : BALANCE_BUSY;
    }
    return s->replicas_wait_ms > 0 ? BALANCE_SETTLES : BALANCE_FREE;
}

unsigned balance_preview(const struct balance_input *in, const struct balance_state *s,
                         struct balance_shard *shards, struct balance_move *out, unsigned max)
{
    const struct balance_state free = {.dead = s->dead, .drains = s->drains, .unwell = s->unwell};
    unsigned n = 0;
    while (n < max && (balance_next_leader(in, &free, &out[n]) == BALANCE_FREE ||
                       balance_next_replica(in, &free, &out[n]) == BALANCE_FREE)) {
        balance_apply(shards, &out[n++]);
    }
    return n;
}
