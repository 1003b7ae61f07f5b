/* Shard requests that code in this process sends for a user, without a connection. They pass the
 * same handlers and authorization as a client's. All functions run on the sender's lane. */
#ifndef SLUICE_LOCAL_REQUEST_H
#define SLUICE_LOCAL_REQUEST_H

#include "server/shard/request.h"

/* Takes the place of a connection. It must outlive its requests. */
struct local_sender {
    struct lane *lane;
    uint64_t id; /* from the same series as connection ids */
    uint64_t requests_sent;
    const struct caller *caller; /* must outlive the sender */
    struct rights_memo *rights;
    /* Receives a request with its reply, possibly inside local_request_send() or a shard's code.
     * `head` is NULL if the request was dropped. The sender ends it with request_free(). */
    void (*replied)(struct request *r);
};

void local_sender_init(struct local_sender *s, struct lane *l, const struct caller *caller,
                       void (*replied)(struct request *r));
void local_sender_deinit(struct local_sender *s);

/* Creates a request whose `sender_user` is `user`. */
struct request *local_request_new(struct local_sender *s, void *user);
/* Passes the request to the handler of f->kind. The request takes ownership of f->payload. */
void local_request_send(struct request *r, const struct frame *f);
/* Makes a fetch that is waiting for records return early, possibly inside this call. */
void local_request_cancel(const struct request *r);

#endif
