/* See attempt.h. */
#include "client/lib/attempt.h"

#include <stdlib.h>

#include "client/lib/client_impl.h"

struct client_attempt {
    struct request request;
    void (*done)(const struct client_attempt_result *result, void *user);
    void *user;
};

static void attempt_free(struct client_attempt *a)
{
    blob_release(a->request.prefix);
    blob_release(a->request.payload);
    free(a);
}

static void attempt_done(struct request *r, const struct answer *reply)
{
    struct client_attempt *a = container_of(r, struct client_attempt, request);
    /* A refused handshake concerns this node's credentials, not those of the request's user. */
    struct client_attempt_result result = {.code =
                                               r->written ? reply->code : SLUICE_E_NO_CONNECTION,
                                           .unknown = reply->maybe,
                                           .error = reply->message,
                                           .reason = reply->reason,
                                           .leader_node = reply->leader_node,
                                           .retry_after_ms = reply->retry_after_ms};
    if (result.code == 0) {
        result.reply = *reply->frame;
        result.reply.payload = frame_take_payload(reply->reader, reply->frame);
    }
    void (*done)(const struct client_attempt_result *, void *) = a->done;
    void *user = a->user;
    attempt_free(a);
    done(&result, user);
}

struct client_attempt *client_attempt_start(struct sluice_client *c, struct blob *prefix,
                                            const struct client_attempt_options *o)
{
    const struct frame *f = &o->request;
    struct client_attempt *a = xmalloc(sizeof *a);
    *a = (struct client_attempt){
        .request = {.kind = f->kind,
                    .packed = f->message,
                    .packed_len = f->message_len,
                    .prefix = blob_ref(prefix),
                    .payload = f->payload != NULL ? blob_new(f->payload, f->payload_len) : NULL,
                    .timeout_ms = UINT32_MAX,
                    .long_poll = o->long_poll,
                    .done = attempt_done},
        .done = o->done,
        .user = o->user};
    struct node *n = node_told(c, o->node, o->address);
    if (n != NULL) {
        n = o->long_poll ? node_for_polls(n) : n;
        node_vouched(n);
    }
    if (n == NULL || request_send(n, &a->request) != 0) {
        attempt_free(a);
        return NULL;
    }
    return a;
}

bool client_attempt_is_in_transit(const struct client_attempt *a, uint64_t due_ns)
{
    return request_is_in_transit(&a->request, due_ns);
}

bool client_attempt_cancel(struct client_attempt *a)
{
    bool written = a->request.written;
    request_cancel(&a->request);
    attempt_free(a);
    return written;
}
