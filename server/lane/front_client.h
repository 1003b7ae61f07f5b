/* How a front (the AWS endpoint, the console) reaches shards on behalf of a user.
 *
 * A front_pool owns a lane's connections to the cluster, which all users share. A front_client
 * sends requests over them for one user, and the serving node authorizes that user
 * (server/access/delegation.h). The underlying client is not exposed, and its connections have
 * given up the node's permissions, so a front cannot send a request as the node. */
#ifndef SLUICE_FRONT_CLIENT_H
#define SLUICE_FRONT_CLIENT_H

#include "client/lib/attempt.h"
#include "client/sluice.h"
#include "server/access/caller.h"

struct front_client;
struct front_pool;
struct lane;

enum { FRONT_ACCOUNTS_MAX = 256 }; /* a pool has separate connections for each account */

/* Creates a lane's pool. `agent` is a static string such as "sluice-kinesis/1.0". */
struct front_pool *front_pool_open(struct lane *l, const char *agent);
/* Creates a pool for the node's own background work. It keeps the node's permissions, and accepts
 * only CALLER_NODE, which no other pool does. */
struct front_pool *front_pool_open_for_node(struct lane *l, const char *agent);
/* Closes the pool. Producers and subscriptions must be closed first. Pending calls and fetches end
 * before this returns. `done` runs when the pool has been freed, possibly inside this call. */
void front_pool_close(struct front_pool *p, void (*done)(void *arg), void *arg);

/* The user on whose behalf a client sends requests. front_client_open() copies all of it. */
struct front_user {
    const struct caller *caller;   /* a user, or anyone if authentication is off */
    const char *account;           /* the account in which stream names are resolved */
    const char *action, *resource; /* optional; see server/access/front_actions.h */
};

/* Opens a client for one user. Returns 0, SLUICE_E_BUSY if the pool has too many accounts, or an
 * error of sluice_client_open(). The client must not be used once its pool is closing. */
int front_client_open(struct front_pool *p, const struct front_user *user,
                      struct front_client **out);
/* Frees the client. Requests, producers and subscriptions that were started with it continue. NULL
 * is allowed. */
void front_client_close(struct front_client *c);
/* Returns true if the client sends requests for exactly this caller. */
bool front_client_is_for(const struct front_client *c, const struct caller *caller);
/* Updates the client to the lane's current policy and map versions, so that a node with older ones
 * defers its requests instead of refusing them. A client that serves more than one call needs this
 * at the start of each. */
void front_client_refresh(struct front_client *c);

/* These work like sluice_call(), sluice_fetch() and so on in client/sluice.h. */
int front_call(struct front_client *c, enum frame_kind kind, const ProtobufCMessage *message,
               const struct sluice_call_options *o, sluice_call_cb cb, void *user);
int front_fetch(struct front_client *c, const char *stream, uint32_t shard,
                const struct sluice_fetch_options *o,
                void (*cb)(struct sluice_fetched *f, void *user), void *user,
                struct sluice_fetch **out);
int front_producer_open(struct front_client *c, const char *stream,
                        const struct sluice_producer_options *o, struct sluice_producer **out);
int front_subscription_open(struct front_client *c, const char *stream, uint32_t shard,
                            const struct sluice_position *position,
                            const struct sluice_subscription_options *o,
                            struct sluice_subscription **out);
/* Works like client_attempt_start(). The attempt must end before the pool closes. */
struct client_attempt *front_attempt_start(struct front_client *c,
                                           const struct client_attempt_options *o);

#endif
