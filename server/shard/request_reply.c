/* Encodes the reply to a request, and returns it to the lane of its sender (request.h). */
#include "proto/base.h"
#include "proto/error_reason.h"
#include "server/lane/upcalls.h"
#include "server/shard/request.h"

static void on_reply_arrived(struct env_msg *m)
{
    struct request *r = container_of(m, struct request, msg);
    upcalls(r->home)->request_deliver_reply(r);
}

static void return_reply(struct request *r)
{
    if (r->at == r->home) {
        upcalls(r->home)->request_deliver_reply(r);
    } else {
        env_post(r->home->env, &r->msg, on_reply_arrived);
    }
}

void request_answer(struct request *r, uint8_t kind, const void *message)
{
    r->head = frame_encode(kind, r->correlation, message, (uint32_t)r->body_len, &r->head_len);
    return_reply(r);
}

void request_answer_body(struct request *r, uint8_t kind, const void *message,
                         const struct iovec *body, unsigned n_body,
                         void (*release)(struct request *r))
{
    r->body = body;
    r->n_body = n_body;
    r->body_len = 0;
    for (unsigned i = 0; i < n_body; i++) {
        r->body_len += body[i].iov_len;
    }
    r->release = release;
    request_answer(r, kind, message);
}

void request_answer_frame(struct request *r, int code, void *frame, size_t len)
{
    r->code = code;
    r->head = frame;
    r->head_len = len;
    return_reply(r);
}

void request_drop(struct request *r)
{
    r->silent = true;
    r->again = NULL;
    r->release = NULL;
    return_reply(r);
}

/* `e` has the fields that only some errors need. */
static void send_error(struct request *r, int code, const char *err, uint32_t leader_node,
                       uint32_t retry_after_ms, Sluice__Error e)
{
    sluice_assert(code > 0);
    char address[ADDRESS_TEXT_MAX];
    lane_node_address(r->at, leader_node, address);
    e.code = (uint32_t)code;
    e.message = (char *)(uintptr_t)(err != NULL ? err : sluice_error_text(code));
    e.leader_node = leader_node;
    e.leader_address = address;
    e.retry_after_ms = retry_after_ms;
    e.reason = e.reason != 0 ? e.reason : SLUICE_REASON_OTHER;
    e.hint = (char *)(uintptr_t)sluice_error_advice(code);
    r->code = code;
    r->body_len = 0;
    r->again = NULL;
    request_answer(r, FRAME_ERROR, &e);
}

void request_error(struct request *r, int code, const char *err, uint32_t leader_node,
                   uint32_t retry_after_ms)
{
    send_error(r, code, err, leader_node, retry_after_ms, (Sluice__Error)SLUICE__ERROR__INIT);
}

void request_refuse(struct request *r, enum sluice_reason reason, uint64_t number, const char *err,
                    uint32_t leader_node, uint32_t retry_after_ms)
{
    Sluice__Error e = SLUICE__ERROR__INIT;
    e.reason = reason;
    e.number = number;
    send_error(r, error_reason_code(reason), err, leader_node, retry_after_ms, e);
}

void request_throttle_user(struct request *r, const char *reason, uint32_t delay_ms)
{
    Sluice__Error e = SLUICE__ERROR__INIT;
    e.over_quota = true;
    send_error(r, SLUICE_E_THROTTLED, reason, 0, delay_ms, e);
}
