/* admission.h: which connections of the native and Kafka ports a lane keeps.
 *
 * A connection counts for its address until it has authenticated, and then for its user. Users
 * cannot take all of lane.n_accept_max, so a new connection always gets to identify itself. */
#ifndef SLUICE_LANE_ADMISSION_H
#define SLUICE_LANE_ADMISSION_H

#include "server/lane/lane.h"

/* A lane's connections beyond those of clients, for nodes and handshakes. */
enum { CONNECTION_RESERVE = 256 };

/* A connection that has not authenticated. Zero it. */
struct handshake {
    TAILQ_ENTRY(handshake) link;
    struct fair_share *address;         /* NULL unless the handshake is pending */
    void (*evict)(struct handshake *h); /* closes the connection, and calls handshake_end() */
};

/* An admitted client's part of the pool. Zero it. */
struct client_slot {
    struct fair_share *share;
    bool taken;
    struct traffic_user *user; /* counts it for the connection quota, or is NULL */
    bool of_worker;            /* set before admission: no quota may stop everyone's jobs */
};

struct admission {
    struct fair_pool clients, handshakes;
    TAILQ_HEAD(, handshake) pending; /* the oldest first */
    uint64_t nodes_max;              /* the limit on `clients` for the fronts of other nodes */
};

/* Creates l->admission, and sets l->n_accept_max. */
void admission_open(struct lane *l);
void admission_close(struct lane *l);
/* Returns the most connections that the lane's AWS ports may have together. */
uint64_t admission_http_max(const struct lane *l);

/* Registers a new connection that l->n_connections already counts. If the lane has too many, evicts
 * the oldest handshake of the address with the most. That is `h` only if there is no other. */
void handshake_begin(struct lane *l, struct handshake *h, const struct env_conn *conn,
                     void (*evict)(struct handshake *h));
/* Has no effect unless the handshake is pending. */
void handshake_end(struct lane *l, struct handshake *h);

/* Counts an authenticated client's connection. Returns false and fills `err` if it is refused. */
bool admission_take(struct lane *l, const struct caller *caller, struct client_slot *slot,
                    char err[ERR_MAX]);
/* Has no effect unless the slot is taken. */
void admission_release(struct lane *l, struct client_slot *slot);

#endif
