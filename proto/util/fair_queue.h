/* fair_queue.h: a queue in which accounts take turns, and the users of an account share its turns.
 * The entries of one user keep their order, and all tenants without a user count as one.
 *
 * A zeroed queue is empty, and an empty one owns no memory. A queue belongs to one thread. */
#ifndef SLUICE_UTIL_FAIR_QUEUE_H
#define SLUICE_UTIL_FAIR_QUEUE_H

#include "proto/util/fair_pool.h"

/* Embedded in what is queued, and zeroed at first. */
struct fair_entry {
    struct fair_group *group; /* NULL: not queued */
    TAILQ_ENTRY(fair_entry) others;
};

struct fair_queue {
    struct fair_group *root;
    struct id_table groups; /* accounts and users, by a hash of their names */
    size_t n;
};

/* Returns a hash of the tenant's names, or 0 if it has no user. */
uint64_t tenant_hash(const struct tenant *tenant);

void fair_queue_push(struct fair_queue *q, struct fair_entry *e, const struct tenant *tenant);
bool fair_queue_has_user(const struct fair_queue *q, const struct tenant *tenant);
/* Visits each user's oldest entry, starting with the one whose turn it is. Returns the first that
 * is ready, or NULL. If `is_ready` is NULL, all are. */
struct fair_entry *fair_queue_find(const struct fair_queue *q,
                                   bool (*is_ready)(struct fair_entry *e, void *arg), void *arg);
/* Removes an entry and ends its user's turn. Has no effect if the entry is not queued. */
void fair_queue_remove(struct fair_queue *q, struct fair_entry *e);
/* Removes and returns the entry whose turn it is, or returns NULL. */
struct fair_entry *fair_queue_pop(struct fair_queue *q);

#endif
