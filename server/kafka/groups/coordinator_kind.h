/* The interface between the batch loop (coordinator.c) and the kinds of table that it serves. */
#ifndef SLUICE_KAFKA_GROUPS_COORDINATOR_KIND_H
#define SLUICE_KAFKA_GROUPS_COORDINATOR_KIND_H

#include "server/kafka/groups/coordinator_request.h"

/* The first member of a kind's own structure. It lives as long as the shard. */
struct kafka_coordinator {
    const struct kafka_coordinator_kind *kind;
    struct shard *shard;
    /* `load` points these into the table. They are NULL while no table is loaded. */
    struct kafka_group_ops *finished;
    const uint64_t *deadline_ms; /* when a batch is due even without requests; UINT64_MAX: never */

    /* The loop's fields. */
    struct shard_above above;
    uint64_t term;
    struct kafka_group_ops held;
    struct fair_queue waiting; /* for the next batch */
    struct fair_pool queued, request_bytes;
    bool busy;   /* a batch is in flight */
    bool wanted; /* a batch is due even without requests */
    bool expiry_due;
    struct kafka_group_list writes; /* of the batch */
    size_t n_proposed;
    struct items_proposal proposal;
    struct group_fresh fresh;
    struct env_timer timer;
    struct log_limit log_limit;
};

struct kafka_coordinator_kind {
    size_t size;                                  /* of its structure, which starts as zeros */
    const char *load_failure, *store_failure;     /* log messages */
    const char *request_pool, *request_byte_pool; /* names */
    void (*init)(struct kafka_coordinator *c);
    void (*deinit)(struct kafka_coordinator *c);

    /* Creates the table, and loads it as kafka_groups_load() does. `unload` follows a failure. */
    bool (*load)(struct kafka_coordinator *c, const char *account,
                 bool (*next)(void *arg, struct item *item), void *arg);
    /* Frees the table, and appends its finished and waiting operations to `abandoned`. */
    void (*unload)(struct kafka_coordinator *c, struct kafka_group_ops *abandoned);
    /* Gives the table the map and the time. */
    void (*prepare)(struct kafka_coordinator *c);

    /* Validates and authorizes a decoded request. Returns 0 or an error code. */
    int (*validate)(struct kafka_coordinator_request *q);
    /* Optional. Returns true if the request waits for a later kafka_coordinator_resume(). */
    bool (*hold)(struct kafka_coordinator_request *q);
    /* Applies the request to the table, which has it until it appears in `finished`. */
    void (*apply)(struct kafka_coordinator_request *q);
    /* Precedes the reply to a valid request, which may still be held. */
    void (*release)(struct kafka_coordinator_request *q, int code);

    /* Ends a batch: handles timeouts, and returns the writes (struct kafka_group_write). */
    struct kafka_group_list (*collect)(struct kafka_coordinator *c, bool expiry_due);
    /* Optional. The batch's writes are committed, and its replies are about to be sent. */
    void (*committed)(struct kafka_coordinator *c);
    /* Optional. Runs every 10 seconds while the table is loaded. A batch may be in flight. */
    void (*tick)(struct kafka_coordinator *c);
};

extern const struct kafka_coordinator_kind kafka_group_coordinator_kind;
extern const struct kafka_coordinator_kind kafka_transaction_coordinator_kind;

/* Returns the shard's coordinator, or NULL. */
struct kafka_coordinator *kafka_coordinator_find(const struct shard *s);
/* Loads the table if necessary, and prepares it. Returns 0 or an error code. The table's stored
 * state may change, and operations may finish, only in `apply` and `collect`. */
int kafka_coordinator_prepare(struct kafka_coordinator *c);
/* Queues a held request for the next batch. */
void kafka_coordinator_resume(struct kafka_coordinator_request *q);
/* Follows a changed deadline, and replies to operations that depend on no uncommitted change.
 * Between batches, it can unload the table. */
void kafka_coordinator_release(struct kafka_coordinator *c, struct kafka_group_ops *ops);
/* Runs a batch now, or after the one in flight. It can unload the table. */
void kafka_coordinator_wake(struct kafka_coordinator *c);

#endif
