/* faults.h: the fault injection of `sluice dev --faults`. client/cli/README.md has the design. */
#ifndef SLUICE_CLI_DEV_FAULTS_H
#define SLUICE_CLI_DEV_FAULTS_H

#include "client/cli/dev/cluster.h"

#define DEV_FAULT_NAMES \
    "leader, pause, restart, split, merge, throttle, lost-response, expired-iterator, " \
    "dropped-subscription, rebalance"

enum dev_fault {
    /* Outages of a node. */
    DEV_FAULT_LEADER,
    DEV_FAULT_PAUSE,
    DEV_FAULT_RESTART,
    /* Resharding. */
    DEV_FAULT_SPLIT,
    DEV_FAULT_MERGE,
    /* Faults inside the nodes. */
    DEV_FAULT_THROTTLE,
    DEV_FAULT_LOST_RESPONSE,
    DEV_FAULT_EXPIRED_ITERATOR,
    DEV_FAULT_DROPPED_SUBSCRIPTION,
    DEV_FAULT_REBALANCE,
    DEV_FAULTS,
    /* Only in a request. */
    DEV_FAULT_RECOVER, /* waits for the end of the outage */
    DEV_FAULT_END      /* also ends the schedule, and the faults inside the nodes */
};

struct dev_fault_request {
    enum dev_fault fault;
    char stream[256];   /* "": the stream that was written last */
    bool any_stream;    /* if that stream cannot be resharded, another one will do */
    bool spares_topics; /* a stream with distribution kafka gets no further partition */
};

struct dev_fault_result {
    bool done;
    uint32_t node;         /* the id of the leader to kill or pause */
    char message[ERR_MAX]; /* what has happened, or why nothing has */
};

/* The memory that the child processes share. */
struct dev_shared {
    struct fault_board board;
    _Atomic uint32_t down;          /* the id of the node with an outage; 0: none */
    struct dev_fault_result result; /* of dev_fault_on_stream() */
};

struct dev_faults {
    struct dev_shared *shared;
    int shared_fd, listener;
    uint64_t started_ms;
    bool ended; /* by DEV_FAULT_END */
    uint64_t injected[DEV_FAULTS];
    uint64_t puts[DEV_FAULTS]; /* during outages */
    unsigned unreported;       /* a bit for each fault whose first hit is not in the timeline yet */
    uint64_t hits_before[DEV_FAULTS];
    /* The outage of shared->down. */
    enum dev_fault outage;
    uint64_t outage_until_ms; /* 0: the node runs again, but is not ready yet */
    uint64_t ready_by_ms;
    uint64_t puts_seen, counts_until_ms;
};

/* fault_inject.c: returns the fault with this name, or DEV_FAULTS. */
enum dev_fault dev_fault_find(const char *name);
/* Sets d->faults, before the nodes start. Prints an error and returns false on failure. */
bool dev_faults_open(struct dev_cluster *d);
/* Prints the summary if the timeline has begun, and frees d->faults, which may be NULL. */
void dev_faults_close(struct dev_cluster *d);
/* Waits briefly, and advances the outage. Returns false if the caller should stop. */
bool dev_faults_step(struct dev_cluster *d);
/* Injects a fault, adds it to the timeline, and returns when it is in effect. */
struct dev_fault_result dev_fault_inject(struct dev_cluster *d, const struct dev_fault_request *r,
                                         bool scheduled);

/* fault_stream.c: splits or merges a stream's shards, or for an outage finds a shard's leader. */
struct dev_fault_result dev_fault_on_stream(struct dev_cluster *d,
                                            const struct dev_fault_request *r);
/* Returns true if the cluster has a stream. */
bool dev_stream_exists(struct dev_cluster *d);

/* fault_schedule.c: begins the timeline, and arms the faults that the first requests meet. */
void dev_schedule_begin(struct dev_cluster *d);
/* Injects scheduled and requested faults until the caller should stop. */
void dev_schedule_run(struct dev_cluster *d);

/* fault_request.c: returns the listening socket for `sluice dev fault`, or -1 with errno set. */
int dev_requests_listen(const char *directory);
/* Serves one request, if one is waiting. */
void dev_requests_serve(struct dev_cluster *d);
extern const struct cli_command cli_dev_fault_command;

/* balancer.c: forwards d->ports[port] to the nodes. Returns false after printing an error. */
bool dev_balancer_start(struct dev_cluster *d, enum dev_port port);

#endif
