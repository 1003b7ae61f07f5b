/* links_timing.c: see links_timing.h. */
#include "raft/links_timing.h"

#include "raft/links_copies.h"
#include "raft/links_impl.h"

enum {
    DISTANCE_MAX_US = 300000, /* a round trip between the most distant regions */
    FRESH_MAX_US = 2000000,
    SMOOTHING = 4
};

static uint64_t read_clock_us(const struct links_peer *p)
{
    return env_clock_ns(p->links->o.env) / 1000;
}

static uint32_t *states_slot(struct links_clocks *shared, uint32_t node)
{
    return &shared->states[node % ARRAY_LEN(shared->states)];
}

void links_set_states(struct links_clocks *shared, unsigned states)
{
    __atomic_store_n(&shared->own_states, (uint8_t)states, __ATOMIC_RELAXED);
}

static unsigned get_own_states(const struct links *l)
{
    return l->o.clocks != NULL ? __atomic_load_n(&l->o.clocks->own_states, __ATOMIC_RELAXED) : 0;
}

unsigned links_peer_lanes(const struct links *l, uint32_t node)
{
    const struct links_peer *p = links_peer_find(l, node);
    return p != NULL ? p->lanes : 0;
}

bool links_node_is(const struct links *l, uint32_t node, enum link_state state)
{
    if (node == l->o.node_id || l->o.clocks == NULL) {
        unsigned copy_states = node == l->o.node_id ? links_copies_states(l) : 0;
        return ((get_own_states(l) | copy_states) & state) != 0;
    }
    uint32_t slot = __atomic_load_n(states_slot(l->o.clocks, node), __ATOMIC_RELAXED);
    return slot >> 8 == node && (slot & state) != 0;
}

void links_note_states(const struct links_peer *p, unsigned states)
{
    if (p->links->o.lane == 0 && p->links->o.clocks != NULL) {
        __atomic_store_n(states_slot(p->links->o.clocks, p->node), p->node << 8 | states,
                         __ATOMIC_RELAXED);
    }
}

void links_timing_fill(struct links_peer *p, struct link_message *alive)
{
    struct links_samples *s = &p->samples;
    alive->a = read_clock_us(p);
    if (s->echo_us != 0 && s->incarnation == p->reached_incarnation) {
        alive->b = s->echo_us + (alive->a - s->received_us);
    }
    s->echo_us = 0;
    alive->flags |= get_own_states(p->links);
    alive->c = links_copies_states(p->links);
}

static void add_sample(struct links_peer *p, uint64_t rtt_us)
{
    struct links_samples *s = &p->samples;
    const struct link_send *oldest = STAILQ_FIRST(&p->bulk);
    uint64_t queued_ms = oldest != NULL ? env_now_ms(p->links->o.env) - oldest->queued_ms : 0;
    s->distance_us = min_u64(rtt_us, s->count > 0 ? s->distance_us : DISTANCE_MAX_US);
    s->rtt_us = s->count > 0 ? (s->rtt_us * (SMOOTHING - 1) + rtt_us) / SMOOTHING : rtt_us;
    s->delays_ms[s->count++ % ARRAY_LEN(s->delays_ms)] =
        queued_ms + (rtt_us - s->distance_us) / 1000;
}

void links_timing_receive(struct links_peer *p, const struct link_message *alive)
{
    struct links_samples *s = &p->samples;
    if (s->incarnation != p->incarnation) {
        *s = (struct links_samples){.incarnation = p->incarnation};
    }
    s->echo_us = alive->a;
    s->received_us = read_clock_us(p);
    if (alive->b != 0 && alive->b <= s->received_us) {
        uint64_t rtt_us = s->received_us - alive->b;
        add_sample(p, rtt_us);
        if (rtt_us <= FRESH_MAX_US) {
            s->clock_ms = (int64_t)(alive->d - s->received_us / 1000);
            s->has_clock = true;
        }
    }
    links_note_states(p, (alive->flags & LINK_STATES) | (alive->c & LINK_COPY_STATES));
}

bool links_get_timing(const struct links *l, uint32_t node, struct link_timing *out)
{
    const struct links_peer *p = links_peer_find(l, node);
    if (p == NULL || !p->up || p->samples.count == 0) {
        return false;
    }
    const struct links_samples *s = &p->samples;
    *out = (struct link_timing){.rtt_us = s->rtt_us,
                                .delay_ms = UINT32_MAX,
                                .clock_ms = s->clock_ms,
                                .has_clock = s->has_clock};
    for (size_t i = 0; i < ARRAY_LEN(s->delays_ms); i++) {
        out->delay_ms = min_u64(out->delay_ms, s->delays_ms[i]);
    }
    return true;
}

bool links_is_congested(const struct links *l, uint32_t node)
{
    struct link_timing timing;
    return links_get_timing(l, node, &timing) && timing.delay_ms >= LINK_CONGESTED_MS;
}
