/* How the Kafka front sends a native request to a shard, with its caller's permissions (K12).
 *
 * A request for this node goes straight to the shard's lane, and its payload and the reply's are
 * not copied. A request for another node carries the caller's delegation, and that node authorizes
 * it. Requests of one client for one shard and one node arrive in the order sent, unless they are
 * long polls. A request that may have taken effect is never sent again.
 *
 * All functions and callbacks run on the pool's lane. */
#ifndef SLUICE_KAFKA_SHARD_CALL_H
#define SLUICE_KAFKA_SHARD_CALL_H

#include <protobuf-c/protobuf-c.h>
#include <sys/uio.h>

#include "proto/frame.h"
#include "server/access/caller.h"

struct kafka_shard_call;
struct kafka_shard_client;
struct kafka_shard_pool;
struct lane;

/* Creates a lane's pool, which owns the connections to other nodes. */
struct kafka_shard_pool *kafka_shard_pool_open(struct lane *l);
/* Creates a pool for the node's own background work, whose clients all have CALLER_NODE. In any
 * other pool, that caller reaches only this node. */
struct kafka_shard_pool *kafka_shard_pool_open_for_node(struct lane *l);
/* Closes the pool. `done` runs, never inside this call, once all clients are closed, all calls are
 * freed and the shards have returned their requests. A shard without a quorum may keep a request
 * until it closes, so the lane must not wait for `done` before it closes its shards. */
void kafka_shard_pool_close(struct kafka_shard_pool *p, void (*done)(void *arg), void *arg);

/* Opens the client of one authenticated connection. It has one connection's share of
 * `fetch-memory`. The caller and the account are copied. */
struct kafka_shard_client *kafka_shard_client_open(struct kafka_shard_pool *p,
                                                   const struct caller *caller,
                                                   const char *account);
/* Closes the client. Its calls continue until they are freed. NULL is allowed. */
void kafka_shard_client_close(struct kafka_shard_client *c);
const struct caller *kafka_shard_client_caller(const struct kafka_shard_client *c);

enum kafka_shard_route {
    /* The shard's leader. A request without a payload follows up to three NOT_LEADER hints. */
    KAFKA_ROUTE_LEADER,
    /* This node's replica if it has one, and otherwise like KAFKA_ROUTE_LEADER. */
    KAFKA_ROUTE_NEAREST,
    /* Only the node in kafka_shard_request.node. */
    KAFKA_ROUTE_NODE
};

enum {
    KAFKA_SHARD_TIMEOUT_MS = 10000,
    /* A longer message fails with TOO_LARGE. The rest of a frame is for the delegation. */
    KAFKA_SHARD_MESSAGE_MAX = FRAME_MESSAGE_MAX - (16 << 10)
};

struct kafka_shard_request {
    enum frame_kind kind; /* a request whose handler ends in request_to_shard(); not SUBSCRIBE */
    /* Copied. Its first two fields are the stream's id and the shard's number. */
    const ProtobufCMessage *message;
    /* PUT only: the batch, malloc'ed with BATCH_SEAL_BYTES to spare. The call takes ownership. */
    void *payload;
    size_t payload_len;
    enum kafka_shard_route route;
    uint32_t node;
    uint32_t timeout_ms; /* includes the shard's waiting time; 0: KAFKA_SHARD_TIMEOUT_MS */
    bool long_poll;      /* the shard may hold the request, so it must not delay others */
};

/* The outcome of a call. It and all that it points to stay valid until the call is freed. */
struct kafka_shard_result {
    struct kafka_shard_call *call;
    int code;     /* 0 or a SLUICE_E_ code; NO_CONNECTION if the request was never sent */
    bool unknown; /* the call failed, but the request may have taken effect or may still do so */
    const char *error;             /* the error message; "" on success */
    uint32_t node;                 /* the node that was tried last; 0 if there was none */
    uint32_t leader_node;          /* that node's hint; 0 if it gave none */
    uint32_t retry_after_ms;       /* with THROTTLED, BUSY and NOT_READY */
    const ProtobufCMessage *reply; /* on success, of the type in proto/requests.h */
    /* FETCH: decrypted batches with their extras. Each piece holds one or more whole batches.
     * Checksums of batches from another node are not verified. Local ones count against
     * `fetch-memory`, and keep their shard from closing, until the call is freed. */
    const struct iovec *body;
    unsigned n_body;
    size_t body_len;
    bool authenticated; /* this node has just decrypted all of the body, which verifies it */
};

typedef void (*kafka_shard_cb)(const struct kafka_shard_result *result, void *user);

/* Sends a request and returns its call, never NULL. `cb` runs once, and never inside this function
 * or inside a shard's code. A fetch is authorized again before its records are delivered. */
struct kafka_shard_call *kafka_shard_call(struct kafka_shard_client *c,
                                          const struct kafka_shard_request *request,
                                          kafka_shard_cb cb, void *user);
/* Frees a call, which is required for every call: during or after its callback, or earlier to
 * cancel the callback. A cancelled request may still take effect. A cancelled fetch stops waiting
 * if its shard is on this node. NULL is allowed. */
void kafka_shard_call_free(struct kafka_shard_call *call);

/* Returns the node that KAFKA_ROUTE_LEADER would try first, or 0 if no replica is known. */
uint32_t kafka_shard_leader(const struct kafka_shard_client *c, const uint8_t stream_id[16],
                            uint32_t shard);

/* Returns the KAFKA_E_ code for a partition whose request ended with a SLUICE_E_ code. An unknown
 * outcome is REQUEST_TIMED_OUT (K3), and a temporary failure is NOT_LEADER_OR_FOLLOWER. So are
 * NOT_FOUND, EXPIRED and AHEAD, because only the caller can know that they are confirmed (K6). */
int16_t kafka_shard_error(int code, bool unknown);

#endif
