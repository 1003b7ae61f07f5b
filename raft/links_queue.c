/* links_queue.c: see links_queue.h. */
#include "raft/links_queue.h"

#include "raft/links_copies.h"
#include "raft/links_impl.h"

enum {
    STANDING_MS = 100,
    EXPRESS_PAYLOAD_MAX = 16 << 10,
    SLOW_FRAME_BYTES = LINKS_QUICK_BYTES,    /* the least that shows when the link is quick again */
    EXPRESS_BYTES_MAX = SLOW_FRAME_BYTES / 2 /* the other queue gets the rest of each frame */
};

/* Copies of replicas keep the link full for as long as they last, however short its queue is. */
static bool is_congested(const struct links_peer *p)
{
    const struct link_send *oldest = STAILQ_FIRST(&p->bulk);
    return p->bulk_bytes[LINK_CLASS_BACKLOG] + p->bulk_bytes[LINK_CLASS_SEED] > 0 ||
           (oldest != NULL && env_now_ms(p->links->o.env) - oldest->queued_ms >= STANDING_MS);
}

size_t links_queue_frame_limit(const struct links_peer *p)
{
    size_t limit = !p->quick && is_congested(p) ? SLOW_FRAME_BYTES : LINKS_FRAME_BYTES;
    return env_conn_unsent(&p->conn->conn) < limit ? limit : 0;
}

static bool may_overtake(const struct links_peer *p, uint64_t group, uint64_t bytes)
{
    unsigned k = links_counter(group);
    return is_congested(p) && bytes <= EXPRESS_PAYLOAD_MAX &&
           p->express_bytes < EXPRESS_BYTES_MAX && p->counts[k] == p->express_counts[k];
}

bool links_may_overtake(const struct links *l, uint32_t node, uint64_t group, uint64_t bytes)
{
    const struct links_peer *p = links_peer_find(l, node);
    return p != NULL && may_overtake(p, group, bytes);
}

void links_queue_append(struct links_peer *p, struct link_send *s)
{
    s->queued_ms = env_now_ms(p->links->o.env);
    s->sequence = ++p->sequence;
    STAILQ_INSERT_TAIL(&p->bulk, s, next);
    p->bulk_bytes[s->traffic] += links_send_size(s);
}

void links_queue_push(struct links_peer *p, struct link_send *s)
{
    unsigned k = links_counter(s->message.group);
    size_t n = links_send_size(s);
    if (links_copies_push(p, s)) {
        s->sequence = ++p->sequence;
    } else if (s->traffic == LINK_CLASS_LIVE &&
               may_overtake(p, s->message.group, s->message.payload_len)) {
        STAILQ_INSERT_TAIL(&p->express, s, next);
        p->express_bytes += n;
        p->express_counts[k]++;
        p->bulk_bytes[s->traffic] += n;
    } else {
        links_queue_append(p, s);
    }
    p->counts[k]++;
    p->links->stats.queued += n;
    links_peer_wake_for(p, &s->message);
}

bool links_queue_copy_uses(const struct links_peer *p, enum link_channel channel)
{
    const struct link_send *copy = STAILQ_FIRST(&p->copies.queue);
    return copy != NULL && copy->sent > 0 && p->copies.channel == channel;
}

/* On the channel of large records, a copy can pause without holding up other records. */
static enum link_channel channel_for_new_copy(const struct links_peer *p)
{
    return p->accepts_large && STAILQ_EMPTY(&p->large) ? LINK_CHANNEL_LARGE : LINK_CHANNEL_ORDERED;
}

enum link_channel links_queue_channel(struct links_peer *p, const struct link_send *s)
{
    if (s != STAILQ_FIRST(&p->copies.queue)) {
        return LINK_CHANNEL_ORDERED;
    }
    p->copies.channel = s->sent > 0 ? p->copies.channel : channel_for_new_copy(p);
    return p->copies.channel;
}

struct link_send *links_queue_next(struct links_peer *p, size_t *max_bytes)
{
    struct link_send *copy = STAILQ_FIRST(&p->copies.queue), *other = STAILQ_FIRST(&p->bulk);
    *max_bytes = SIZE_MAX;
    if (!STAILQ_EMPTY(&p->express)) {
        return STAILQ_FIRST(&p->express);
    }
    if (links_queue_copy_uses(p, LINK_CHANNEL_ORDERED) ||
        (links_queue_copy_uses(p, LINK_CHANNEL_LARGE) && !STAILQ_EMPTY(&p->large))) {
        return copy; /* other records wait for its channel */
    }
    if (copy == NULL || (other != NULL && (other->sequence < copy->sequence || other->sent > 0))) {
        return other;
    }
    size_t allowance = links_copies_allowance(p);
    if (allowance == 0) {
        return other;
    }
    *max_bytes = allowance;
    return copy;
}

struct link_send *links_queue_first(const struct links_peer *p)
{
    return STAILQ_FIRST(!STAILQ_EMPTY(&p->express) ? &p->express
                        : !STAILQ_EMPTY(&p->bulk)  ? &p->bulk
                                                   : &p->copies.queue);
}

struct link_send *links_queue_remove(struct links_peer *p, struct link_send *s)
{
    unsigned k = links_counter(s->message.group);
    size_t n = links_send_size(s);
    if (s == STAILQ_FIRST(&p->copies.queue)) {
        links_copies_pop(p);
    } else if (s == STAILQ_FIRST(&p->bulk)) {
        STAILQ_REMOVE_HEAD(&p->bulk, next);
        p->bulk_bytes[s->traffic] -= n;
    } else {
        sluice_assert(s == STAILQ_FIRST(&p->express));
        STAILQ_REMOVE_HEAD(&p->express, next);
        p->express_bytes -= n;
        p->express_counts[k]--;
        p->bulk_bytes[s->traffic] -= n;
    }
    p->counts[k]--;
    p->links->stats.queued -= n;
    return s;
}
