/* Sends a request that nodes accept only on a peer's connection, which belongs to lane 0. */
#include "proto/error_reason.h"
#include "proto/unpack.h"
#include "proto/util/cursor.h"
#include "server/control/controller.h"
#include "server/front/front_impl.h"
#include "server/lane/upcalls.h"

struct peer_attempt {
    struct lane *home;
    struct client_attempt_options options;
    uint32_t timeout_ms;
    int code;
    struct out_buffer reply; /* after a failure, an Error or empty */
};

static void finish_attempt(struct lane *home, void *arg)
{
    (void)home;
    struct peer_attempt *a = arg;
    struct client_attempt_result result = {
        .code = a->code,
        .unknown = sluice_error_outcome(a->code) == SLUICE_UNKNOWN,
        .reply = {.message = a->reply.data, .message_len = a->reply.len}};
    Sluice__Error *e = a->code != 0 && a->reply.len > 0
                           ? sluice__error__unpack(unpack_memory(), a->reply.len, a->reply.data)
                           : NULL;
    if (e != NULL) {
        result.error = e->message;
        result.reason = error_get_reason(e, NULL);
        result.leader_node = e->leader_node;
        result.retry_after_ms = e->retry_after_ms;
    }
    a->options.done(&result, a->options.user);
    sluice__error__free_unpacked(e, NULL);
    out_free(&a->reply);
    free(a);
}

static void on_peer_reply(void *arg, int code, uint8_t kind, const void *message, size_t len)
{
    struct peer_attempt *a = arg;
    a->code = code;
    if (code == 0 && kind != a->options.request.kind + 1) {
        a->code = SLUICE_E_INTERNAL;
    } else if (len > 0) {
        out_append(&a->reply, message, len);
    }
    lane_run(a->home, finish_attempt, a);
}

static void send_attempt(struct lane *zero, void *arg)
{
    struct peer_attempt *a = arg;
    const struct frame *f = &a->options.request;
    struct controller *c = upcalls(zero)->node_get_controller(zero);
    ProtobufCMessage *m = protobuf_c_message_unpack(request_info(f->kind)->message, unpack_memory(),
                                                    f->message_len, f->message);
    int code = c != NULL && m != NULL
                   ? controller_ask(c, a->options.node, f->kind, m, a->timeout_ms, on_peer_reply, a)
                   : SLUICE_E_NOT_READY;
    protobuf_c_message_free_unpacked(m, NULL);
    if (code != 0) {
        on_peer_reply(a, code, FRAME_ERROR, NULL, 0);
    }
}

void front_peer_attempt(struct lane *l, const struct client_attempt_options *o, uint32_t timeout_ms)
{
    struct peer_attempt *a = xmalloc(sizeof *a);
    *a = (struct peer_attempt){.home = l, .options = *o, .timeout_ms = timeout_ms};
    lane_run(l->node->lanes[0], send_attempt, a);
}
