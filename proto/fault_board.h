/* fault_board.h: the memory through which `sluice dev --faults` controls its nodes.
 *
 * It is an anonymous file that the nodes inherit. A change therefore reaches all of them at once,
 * and the counts survive a killed node. Times are milliseconds of the wall clock. */
#ifndef SLUICE_FAULT_BOARD_H
#define SLUICE_FAULT_BOARD_H

#include <stdatomic.h>
#include <stdint.h>

#define FAULT_BOARD_FLAG "--dev-faults" /* must be the node's last argument */
#define FAULT_ARMED UINT64_MAX

enum {
    FAULT_BOARD_FD = 3,
    FAULT_BOARD_VERSION = 1, /* both programs must have the same one */
    FAULT_NODES = 3,
    FAULT_LANES_MAX = 64
};

enum fault_trigger {
    FAULT_HOLD_PUTS, /* delays puts, so that even a program's first one meets the other faults */
    FAULT_THROTTLE_PUTS,
    FAULT_THROTTLE_READS,
    FAULT_LOSE_RESPONSE,
    FAULT_EXPIRE_ITERATORS,
    FAULT_DROP_SUBSCRIPTIONS,
    FAULT_REBALANCE,
    FAULT_TRIGGERS
};

struct fault_board {
    uint64_t version;
    /* 0: off. FAULT_ARMED: it begins as soon as a node has something that it can affect. */
    _Atomic uint64_t began_ms[FAULT_TRIGGERS];
    _Atomic uint64_t hits[FAULT_TRIGGERS];
    /* The last request was hit, so the next one does not begin an armed fault. A client that backs
     * off would otherwise meet a new fault with each retry. */
    atomic_bool resting[FAULT_TRIGGERS];
    /* The clients' puts, and the target of the last one: 8 bytes of a stream's id, and a shard. */
    _Atomic uint64_t puts, last_stream, last_shard;
    atomic_bool resharding; /* `sluice dev` acts for the autoscaler of an on-demand stream */
    struct fault_lane {
        _Atomic uint64_t checked_ms; /* its last check for faults; 0: it does not run */
        uint64_t seen_ms;            /* the last FAULT_DROP_SUBSCRIPTIONS that it has handled */
    } lanes[FAULT_NODES][FAULT_LANES_MAX];
};

#endif
