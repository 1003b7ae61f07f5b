/* links_timing.h: measures the round-trip time, the queueing and the peer's clock on each link.
 *
 * A liveness record carries the time at which it was sent, and echoes the last one received. Peers
 * below feature level 16 ignore both fields, so nothing is measured for them. */
#ifndef SLUICE_LINKS_TIMING_H
#define SLUICE_LINKS_TIMING_H

#include "raft/links.h"

enum { LINK_CONGESTED_MS = 300 };

struct link_timing {
    uint64_t rtt_us; /* smoothed; includes the time in socket buffers and in both event loops */
    /* What the link adds to a commit beyond the distance: the time that entries wait to be sent,
     * and the excess over the shortest round trip. It is the least of the latest samples. */
    uint64_t delay_ms;
    /* The peer's system clock minus this node's monotonic clock. Unlike links_clock_offset(), it
     * comes only from records that are known to be fresh. */
    int64_t clock_ms;
    bool has_clock;
};

/* Returns false if the peer is down, or has not been measured. */
bool links_get_timing(const struct links *l, uint32_t node, struct link_timing *out);
/* Returns true if the link's delay is at least LINK_CONGESTED_MS. */
bool links_is_congested(const struct links *l, uint32_t node);

/* Returns the number of lanes among which the peer spreads new replicas, or 0 if it is unknown. */
unsigned links_peer_lanes(const struct links *l, uint32_t node);

/* Makes all lanes advertise this set of LINK_STATES. May be called on any lane. */
void links_set_states(struct links_clocks *shared, unsigned states);
/* Returns true if the node, which may be this one, advertises the state. */
bool links_node_is(const struct links *l, uint32_t node, enum link_state state);

#endif
