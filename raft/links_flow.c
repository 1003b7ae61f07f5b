/* links_flow.c: the limits of a link's queue, and what a receiver can know about that queue.
 *
 * A peer sends a liveness record at least every LINKS_ALIVE_TURNS periods, ahead of everything that
 * it has queued. If other bytes arrive for longer than that, its small records are stuck behind
 * them in the socket. */
#include "raft/links_copies.h"
#include "raft/links_impl.h"

enum { BACKLOG_BYTES_MAX = 2 * LINKS_FRAME_BYTES };

static const uint8_t alive_flags[LINK_CLASSES] = {
    [LINK_CLASS_SEED] = LINK_SENDING_SEED, [LINK_CLASS_REPAIR] = LINK_SENDING_REPAIR};

bool links_has_capacity(const struct links *l, uint32_t node, enum link_class traffic)
{
    const struct links_peer *p = links_peer_find(l, node);
    uint64_t limit = traffic == LINK_CLASS_BACKLOG ? BACKLOG_BYTES_MAX
                     : traffic == LINK_CLASS_SEED  ? 2 * LINK_RECORD_MAX
                                                   : l->o.window_peer;
    return p == NULL || p->bulk_bytes[traffic] < limit;
}

uint8_t links_queue_flags(const struct links_peer *p)
{
    uint8_t flags = 0;
    for (unsigned i = 0; i < LINK_CLASSES; i++) {
        flags |= p->bulk_bytes[i] > 0 ? alive_flags[i] : 0;
    }
    return flags;
}

static uint64_t *seeding_slot(const struct links *l, uint32_t node)
{
    return &l->o.clocks->seeding_ms[node % ARRAY_LEN(l->o.clocks->seeding_ms)];
}

void links_note_queue_flags(struct links_peer *p, uint8_t flags)
{
    p->alive_ns = env_now_ns(p->links->o.env);
    if ((flags & LINK_SENDING_SEED) != 0 && p->links->o.clocks != NULL) {
        __atomic_store_n(seeding_slot(p->links, p->node), p->alive_ns / 1000000, __ATOMIC_RELAXED);
    }
    for (unsigned i = 0; i < LINK_CLASSES; i++) {
        p->announced_ns[i] = (flags & alive_flags[i]) != 0 ? p->alive_ns : p->announced_ns[i];
    }
}

static uint64_t alive_gap_ns(const struct links *l)
{
    return (uint64_t)(LINKS_ALIVE_TURNS + 1) * l->o.liveness_ms * 1000000;
}

bool links_is_blocked(const struct links *l, uint32_t node)
{
    const struct links_peer *p = links_peer_find(l, node);
    return p != NULL && p->up && p->incoming > 0 && p->heard_ns > p->alive_ns + alive_gap_ns(l);
}

bool links_is_delivering(const struct links *l, uint32_t node, enum link_class traffic)
{
    const struct links_peer *p = links_peer_find(l, node);
    return links_is_blocked(l, node) ||
           (p != NULL && p->announced_ns[traffic] != 0 &&
            env_now_ns(l->o.env) - p->announced_ns[traffic] <= alive_gap_ns(l));
}

bool links_node_is_seeding(const struct links *l, uint32_t node)
{
    uint64_t ms =
        l->o.clocks != NULL ? __atomic_load_n(seeding_slot(l, node), __ATOMIC_RELAXED) : 0;
    return ms != 0 && env_now_ms(l->o.env) <= ms + alive_gap_ns(l) / 1000000;
}
