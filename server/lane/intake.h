/* intake.h: the memory and the time that a lane shares among the requests of its native and Kafka
 * connections. */
#ifndef SLUICE_LANE_INTAKE_H
#define SLUICE_LANE_INTAKE_H

#include "server/lane/gate.h"

/* The work of a request is its size in bytes plus INTAKE_REQUEST_WORK. */
enum { INTAKE_REQUEST_WORK = 4 << 10, INTAKE_ROUND_WORK = 2 << 20 };

struct intake {
    struct gate native_requests;  /* payloads and messages, until the reply is written */
    struct gate native_receiving; /* large payloads that are incomplete */
    struct gate kafka_requests;   /* requests, complete or not, and their responses */
    struct gate kafka_batches;    /* converted batches in flight */
    struct gate kafka_large;      /* batches that the helper thread converts */
    struct fair_pool subscriptions;
    /* The work that users have started in this round. When one has used up their share, the lane
     * flushes its journal and polls its sockets before it starts the next round. */
    struct gate round;
    struct env_msg next_round;
    bool round_ends;       /* next_round is posted, so the lane must not close */
    struct gate proposals; /* users' uncommitted batches in the Raft logs of the lane's shards */
    struct fair_pool kafka_fetch_sessions; /* bytes */
};

/* Creates l->intake. */
void intake_open(struct lane *l);
void intake_close(struct lane *l);
/* Starts the next round in a later turn. */
void intake_end_round(struct intake *in);

/* Returns true if the caller may start a request in this turn. Otherwise queues the waiter. */
static inline bool intake_has_time(struct intake *in, struct gate_waiter *w,
                                   const struct caller *caller)
{
    if (caller->kind != CALLER_USER || gate_admit(&in->round, w, caller, 1, 0)) {
        return true;
    }
    intake_end_round(in);
    return false;
}

static inline void intake_count_request(struct intake *in, const struct caller *caller, size_t len)
{
    if (caller->kind == CALLER_USER) {
        gate_take(&in->round, caller, INTAKE_REQUEST_WORK + len);
    }
}

#endif
