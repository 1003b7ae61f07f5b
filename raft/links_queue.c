/* links_queue.c: see links_queue.h. */
#include "raft/links_queue.h"

#include "raft/links_impl.h"

enum {
    STANDING_MS = 100,
    EXPRESS_PAYLOAD_MAX = 16 << 10,
    SLOW_FRAME_BYTES = LINKS_QUICK_BYTES,    /* the least that shows when the link is quick again */
    EXPRESS_BYTES_MAX = SLOW_FRAME_BYTES / 2 /* the other queue gets the rest of each frame */
};

static size_t size_of(const struct link_send *s)
{
    return link_record_size(&s->message) + s->message.payload_len;
}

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

void links_queue_push(struct links_peer *p, struct link_send *s)
{
    unsigned k = links_counter(s->message.group);
    size_t n = size_of(s);
    s->queued_ms = env_now_ms(p->links->o.env);
    if (s->traffic == LINK_CLASS_LIVE &&
        may_overtake(p, s->message.group, s->message.payload_len)) {
        STAILQ_INSERT_TAIL(&p->express, s, next);
        p->express_bytes += n;
        p->express_counts[k]++;
    } else {
        STAILQ_INSERT_TAIL(&p->bulk, s, next);
    }
    p->bulk_bytes[s->traffic] += n;
    p->counts[k]++;
    p->links->stats.queued += n;
    links_peer_wake_for(p, &s->message);
}

struct link_send *links_queue_first(const struct links_peer *p)
{
    return STAILQ_FIRST(STAILQ_EMPTY(&p->express) ? &p->bulk : &p->express);
}

struct link_send *links_queue_pop(struct links_peer *p)
{
    struct link_send *s = links_queue_first(p);
    unsigned k = links_counter(s->message.group);
    size_t n = size_of(s);
    if (STAILQ_EMPTY(&p->express)) {
        STAILQ_REMOVE_HEAD(&p->bulk, next);
    } else {
        STAILQ_REMOVE_HEAD(&p->express, next);
        p->express_bytes -= n;
        p->express_counts[k]--;
    }
    p->bulk_bytes[s->traffic] -= n;
    p->counts[k]--;
    p->links->stats.queued -= n;
    return s;
}
