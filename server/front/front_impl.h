/* What the files of this directory share. */
#ifndef SLUICE_FRONT_IMPL_H
#define SLUICE_FRONT_IMPL_H

#include "client/lib/delegated.h"
#include "server/access/delegation.h"
#include "server/front/front.h"
#include "server/front/shard_route.h"
#include "server/lane/lane.h"
#include "server/native/local_request.h"

/* A list of the library's clients, one for each account and kind of caller. */
struct front_account {
    struct front_account *next;
    char name[16];
    bool for_node;                /* its connections keep the node's permissions */
    struct sluice_client *client; /* a scope's client uses the connections of the pool's */
};

/* A lane's connections. It exists while the lane has a scope. */
struct front_pool {
    struct front_account *accounts;
    unsigned n_scopes;
    struct front_router router;
};

struct front_scope {
    struct lane *lane;
    struct front_account *accounts;
    /* Its front_clients and the library's clients that are closing, plus one until it is closed. */
    unsigned refs;
    struct env_task close_task;
    void (*done)(void *arg); /* set once it is closing */
    void *done_arg;
};

struct front_client {
    struct front_scope *scope;
    unsigned refs; /* its shard calls, plus one until it is closed */
    struct delegation delegation;
    char account[16];
    struct local_sender sender;
    /* Both are set by front_client_connect(). */
    struct sluice_client *transport; /* the scope's */
    struct blob *prefix;             /* the encoded delegation; NULL for the node itself */
};

/* pool.c: finds or opens the scope's client for an account. Fails like front_client_open(). */
int front_scope_find_transport(struct front_scope *s, const char *account, bool for_node,
                               struct sluice_client **out);
struct front_scope *front_scope_of_lane(struct lane *l);
void front_scope_unref(struct front_scope *s);

/* client.c: prepares `transport` and `prefix` for a request. Fails like front_client_open(). */
int front_client_connect(struct front_client *c);

/* shard_call.c: receives the replies of a client's `sender`. */
void front_shard_replied(struct request *r);

#endif
