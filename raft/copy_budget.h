/* copy_budget.h: the rate at which a node sends copies, from all its lanes together. See README.md,
 * "The budget for copies".
 *
 * The lanes share one token bucket, and report their commit latency here. Lane 0 turns the reports
 * into the bucket's rate. A zeroed budget is valid and unlimited. Unless stated otherwise, any lane
 * may call these functions. Times come from the monotonic clock. */
#ifndef SLUICE_COPY_BUDGET_H
#define SLUICE_COPY_BUDGET_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { COPY_LIMIT_MIN = 1 << 20 }; /* lower values of copy-rate and seed-rate mean this one */

enum commit_role {
    COMMIT_AS_LEADER,   /* from the proposal to the commit */
    COMMIT_AS_FOLLOWER, /* from the arrival of an entry to the news of its commit */
    COMMIT_ROLES
};

/* What made copies wait during the last second. */
enum copy_limit { COPY_UNLIMITED, COPY_LIMITED_BY_LATENCY, COPY_LIMITED_BY_SETTING };

/* A latency, and its mean deviation from one interval to the next. */
struct commit_level {
    uint64_t mean_us, spread_us;
};

struct commit_sensor {
    _Atomic uint64_t samples;    /* of this interval: their number and their sum, packed */
    _Atomic uint64_t slowest_us; /* of those */
    _Atomic uint64_t limit_us;   /* a higher mean latency is a delay */
    /* The remaining fields belong to lane 0. */
    struct commit_level baseline, recent;
    uint64_t last_us;
    uint64_t expires_ms;     /* the end of the verdict, unless new samples arrive */
    unsigned intervals_over; /* consecutive ones above the limit */
    bool delayed;
};

struct copy_budget {
    _Atomic uint64_t setting; /* copy-rate; 0: none */
    _Atomic uint64_t steered; /* the bytes per second that the latency allows; 0: any */
    _Atomic uint64_t granted, charged, refilled_us; /* the bucket; the bytes only grow */
    _Atomic uint64_t urgent_until_us;               /* an urgent copy waits until then */
    _Atomic(enum copy_limit) limit;

    /* The lanes add to these fields, and each interval resets them. */
    _Atomic uint64_t sent_bytes, received_bytes;
    _Atomic uint64_t outrun_bytes; /* written to groups with a replica that catches up */
    _Atomic bool waited, receiver_delayed;
    struct commit_sensor sensors[COMMIT_ROLES];

    /* The remaining fields belong to lane 0. Rates are smoothed, in bytes per second. */
    uint64_t steered_ms, reduced_ms, active_ms, waited_ms, loud_ms, doubted_ms;
    uint64_t sent_rate, outrun_rate, traffic_rate, peak_rate;
    unsigned calm_intervals; /* since the last reduction */
    _Atomic bool delayed;    /* the node's commits are delayed; any lane may read it */
};

/* A lane's samples that it has not reported yet. */
struct commit_samples {
    uint64_t packed[COMMIT_ROLES], slowest_us[COMMIT_ROLES], outrun_bytes;
};

/* Applies the setting copy-rate. */
void copy_budget_set_limit(struct copy_budget *b, uint64_t bytes_per_s);
/* Returns the bytes per second that the node may send now, or 0 if there is no limit. */
uint64_t copy_budget_rate(const struct copy_budget *b);

/* Takes bytes from the bucket, which may go into debt. Returns the lane's new ticket. */
uint64_t copy_budget_charge(struct copy_budget *b, uint64_t bytes);
/* Returns 0 if the bucket has paid for everything up to the ticket, and otherwise the microseconds
 * until it will have. Lanes that wait for their tickets thus take turns. */
uint64_t copy_budget_wait_us(struct copy_budget *b, uint64_t ticket, uint64_t now_us);

void copy_budget_add_sample(const struct copy_budget *b, struct commit_samples *samples,
                            enum commit_role role, uint64_t latency_us);
/* Moves a lane's samples into the budget. */
void copy_budget_report(struct copy_budget *b, struct commit_samples *samples);
/* Ends an interval, and sets the rate for the next one. Lane 0 calls it every 100 ms. */
void copy_budget_steer(struct copy_budget *b, uint64_t now_ms);

#endif
