/* Requests that a node sends on behalf of one of its users. Not installed: only
 * server/front/ uses this interface.
 *
 * The *_for() functions work like their counterparts in sluice.h, and send `prefix`, an encoded
 * DelegationPrefix, before each request's message. They take a reference to it. NULL sends none.
 * The timeout of client_call_for() is always built in (timeouts.h). */
#ifndef SLUICE_CLIENT_DELEGATED_H
#define SLUICE_CLIENT_DELEGATED_H

#include "client/sluice.h"
#include "proto/util/address.h"

struct env_conn;

/* Reference-counted buffer. The count is needed because a resent batch may still be queued on a
 * connection that is closing. */
struct blob {
    unsigned refs;
    size_t len;
    uint8_t *data; /* malloc'ed */
};
struct blob *blob_new(void *data, size_t len); /* takes ownership of data */
struct blob *blob_ref(struct blob *b);         /* returns b, which may be NULL */
void blob_release(struct blob *b);

/* Takes the place of env_connect() and of the client's TLS. It gets the `user` of the client's
 * options. `node` is 0 if it is not known yet. */
typedef int (*client_connect_fn)(void *user, struct env_conn *conn, uint32_t node,
                                 const struct address *at);
/* Returns true if the shard is known to lack a majority (stopped.h). It gets the same `user`. */
typedef bool (*client_stopped_fn)(void *user, const uint8_t stream_id[16], uint32_t shard);
/* Opens a client inside a node. With `front`, its connections give up the node's permissions
 * (Hello.front). */
int client_open_in_node(struct env *env, const struct sluice_client_options *options, bool front,
                        client_connect_fn connect, client_stopped_fn is_stopped,
                        struct sluice_client **out);

int client_call_for(struct sluice_client *c, struct blob *prefix, enum frame_kind kind,
                    const ProtobufCMessage *message, const struct sluice_call_options *o,
                    sluice_call_cb cb, void *user);
int client_fetch_for(struct sluice_client *c, struct blob *prefix, const char *stream,
                     uint32_t shard, const struct sluice_fetch_options *o,
                     void (*cb)(struct sluice_fetched *f, void *user), void *user,
                     struct sluice_fetch **out);
int client_producer_open_for(struct sluice_client *c, struct blob *prefix, const char *stream,
                             const struct sluice_producer_options *o, struct sluice_producer **out);
int client_subscription_open_for(struct sluice_client *c, struct blob *prefix, const char *stream,
                                 uint32_t shard, const struct sluice_position *position,
                                 const struct sluice_subscription_options *o,
                                 struct sluice_subscription **out);

#endif
