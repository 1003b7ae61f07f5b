/* request_work.c: INVOKE, STATEMENT, CONNECTION_TEST and SCHEMA_GET from clients, and WORK_TAKE and
 * WORK_DONE from workers. server/work/ matches them up. */

#include "proto/base.h"
#include "proto/unpack.h"
#include "server/lane/stall.h"
#include "server/native/connection.h"
#include "server/work/work.h"
#include "sluice.pb-c.h"

/* ---- calls ---- */

static void on_work_result(void *arg, struct work_result *x)
{
    struct request *r = arg;
    if (x->code != 0) {
        request_error(r, x->code, x->err, 0, 0);
        return;
    }
    r->payload = x->payload; /* freed with the request */
    r->payload_len = x->len;
    x->payload = NULL;
    r->u.answer = (struct iovec){.iov_base = r->payload, .iov_len = r->payload_len};
    request_answer_body(r, (uint8_t)(r->kind + 1), x->reply, &r->u.answer, r->payload_len > 0,
                        NULL);
}

void request_default_account(const struct request *r, char **account)
{
    if ((*account)[0] == '\0') {
        /* protobuf's empty default is not allocated, so there is nothing to free */
        bool own = r->caller->kind == CALLER_USER || r->caller->job[0] != '\0';
        *account = xstrdup(own ? r->caller->account : r->home->settings.account);
    }
}

void request_invoke(struct request *r, const struct frame *f)
{
    Sluice__Invoke *m = sluice__invoke__unpack(unpack_memory(), f->message_len, f->message);
    if (m == NULL) {
        request_error(r, SLUICE_E_PROTOCOL, "malformed Invoke", 0, 0);
        return;
    }
    request_default_account(r, &m->account);
    const struct work_request w = {.invoke = m,
                                   .caller = r->caller,
                                   .payload = r->payload,
                                   .len = r->payload_len,
                                   .owner = r->conn_id};
    r->payload = NULL;
    r->payload_len = 0;
    r->conn->works = true;
    work_submit(r->home, &w, on_work_result, r);
    sluice__invoke__free_unpacked(m, NULL);
}

void request_statement(struct request *r, const struct frame *f)
{
    Sluice__Statement *m = sluice__statement__unpack(unpack_memory(), f->message_len, f->message);
    if (m == NULL) {
        request_error(r, SLUICE_E_PROTOCOL, "malformed Statement", 0, 0);
        return;
    }
    request_default_account(r, &m->account);
    r->conn->works = true;
    work_submit(r->home,
                &(struct work_request){.statement = m, .caller = r->caller, .owner = r->conn_id},
                on_work_result, r);
    sluice__statement__free_unpacked(m, NULL);
}

void request_connection_test(struct request *r, const struct frame *f)
{
    Sluice__ConnectionTest *m =
        sluice__connection_test__unpack(unpack_memory(), f->message_len, f->message);
    if (m == NULL) {
        request_error(r, SLUICE_E_PROTOCOL, "malformed ConnectionTest", 0, 0);
        return;
    }
    request_default_account(r, &m->account);
    r->conn->works = true;
    work_submit(r->home,
                &(struct work_request){.test = m, .caller = r->caller, .owner = r->conn_id},
                on_work_result, r);
    sluice__connection_test__free_unpacked(m, NULL);
}

void request_schema_get(struct request *r, const struct frame *f)
{
    Sluice__SchemaGet *m = sluice__schema_get__unpack(unpack_memory(), f->message_len, f->message);
    if (m == NULL) {
        request_error(r, SLUICE_E_PROTOCOL, "malformed SchemaGet", 0, 0);
        return;
    }
    request_default_account(r, &m->account);
    r->conn->works = true;
    work_submit(r->home,
                &(struct work_request){.schema = m, .caller = r->caller, .owner = r->conn_id},
                on_work_result, r);
    sluice__schema_get__free_unpacked(m, NULL);
}

/* ---- workers ---- */

static void on_work_assigned(struct work_taker *t, const Sluice__Work *m, void *payload, size_t len)
{
    struct request *r = container_of(t, struct request, u.taker.it);
    if (m == NULL) {
        request_drop(r);
        return;
    }
    r->payload = payload;
    r->payload_len = len;
    r->u.taker.answer = (struct iovec){.iov_base = payload, .iov_len = len};
    request_answer_body(r, FRAME_WORK_TAKE_REPLY, m, &r->u.taker.answer, len > 0, NULL);
}

static void take_on_lane_zero(struct env_msg *msg)
{
    struct request *r = container_of(msg, struct request, msg);
    struct work_taker *t = &r->u.taker.it;
    Sluice__WorkTake *m = sluice__work_take__unpack(unpack_memory(), r->message_len, r->message);
    t->presence = m != NULL ? m->presence : NULL;
    t->saturated = m != NULL ? m->saturated : NULL;
    t->n_saturated = m != NULL ? m->n_saturated : 0;
    work_take(r->at, t);
    sluice__work_take__free_unpacked(m, NULL);
}

static void finish_on_lane_zero(struct env_msg *msg)
{
    struct request *r = container_of(msg, struct request, msg);
    Sluice__WorkDone *m = sluice__work_done__unpack(unpack_memory(), r->message_len, r->message);
    Sluice__Empty empty = SLUICE__EMPTY__INIT;
    if (m != NULL) {
        work_finish(r->at, r->conn_id, m, r->payload, r->payload_len);
        r->payload = NULL;
        r->payload_len = 0;
    }
    sluice__work_done__free_unpacked(m, NULL);
    request_answer(r, FRAME_WORK_DONE_REPLY, &empty);
}

/* Authorizes a worker's request and forwards it to lane 0. Only workers may fetch work and report
 * results. */
static void forward_to_lane_zero(struct request *r, const struct frame *f,
                                 const ProtobufCMessage *m, void (*run)(struct env_msg *msg))
{
    if (m == NULL) {
        request_error(r, SLUICE_E_PROTOCOL, "malformed message from a worker", 0, 0);
    } else if (lane_avoids(r->home, 0)) {
        request_error(r, SLUICE_E_STALE, STALL_BLOCKED_TEXT, 0, 0);
    } else if (request_message_allowed(r, m) && request_keep_message(r, f)) {
        r->conn->works = true;
        r->at = r->home->node->lanes[0];
        env_post(r->at->env, &r->msg, run);
    }
}

void request_work_take(struct request *r, const struct frame *f)
{
    Sluice__WorkTake *m = sluice__work_take__unpack(unpack_memory(), f->message_len, f->message);
    r->u.taker.it = (struct work_taker){.owner = r->conn_id,
                                        .give = on_work_assigned,
                                        .look = m != NULL && m->look,
                                        .features = m != NULL ? m->features : 0,
                                        .calls = m != NULL && !m->no_calls,
                                        .statements = m != NULL && m->statements,
                                        .tests = m != NULL && m->tests};
    forward_to_lane_zero(r, f, m != NULL ? &m->base : NULL, take_on_lane_zero);
    sluice__work_take__free_unpacked(m, NULL);
}

void request_work_done(struct request *r, const struct frame *f)
{
    Sluice__WorkDone *m = sluice__work_done__unpack(unpack_memory(), f->message_len, f->message);
    if (m != NULL && m->id == 0) {
        request_error(r, SLUICE_E_INVALID, "0 is not a valid task ID", 0, 0);
    } else {
        forward_to_lane_zero(r, f, m != NULL ? &m->base : NULL, finish_on_lane_zero);
    }
    sluice__work_done__free_unpacked(m, NULL);
}
