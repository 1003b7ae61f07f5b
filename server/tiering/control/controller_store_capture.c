/* controller_store_capture.c: both ends of STORE_CAPTURE, by which the leader has a node write its
 * tails.
 *
 * That takes as long as the link to the store requires. The node ends a capture that makes no
 * progress, so the leader only checks that the node's lanes and its connection still work. */
#include "server/tiering/control/store_control_impl.h"

#include <stdlib.h>

#include "proto/unpack.h"
#include "server/tiering/store/capture_entries.h"

enum {
    CAPTURE_TIMEOUT_MS = 24 * 3600 * 1000,
    CUT_TIMEOUT_MS = 2 * CUT_PAUSE_MAX_MS,
    CHECK_MS = OBJECT_TIMEOUT_MS /* between checks of a node, and for its reply */
};

struct capture_call {
    struct controller *c;
    /* On the leader. */
    uint64_t attempt;
    uint32_t node;
    LIST_ENTRY(capture_call) link; /* in store_control.captures, unless it is this node */
    uint64_t check_ms;
    bool has_failed_check;
    /* On another node. */
    uint64_t correlation;
    control_reply reply;
    void *arg;
};

/* ---- the leader ---- */

static void on_own_result(void *arg, struct backup_table *captured, bool uncut, const char *error)
{
    struct capture_call *call = arg;
    store_round_add_captured(call->c, call->attempt, call->node, captured, uncut, error);
    backup_table_deinit(captured);
    controller_async_done(call->c);
    free(call);
}

static void on_peer_result(void *arg, int code, uint8_t kind, const void *message, size_t len)
{
    struct capture_call *call = arg;
    struct backup_table captured = {0};
    LIST_REMOVE(call, link);
    Sluice__StoreCaptureReply *m =
        code == SLUICE_E_OK && kind == FRAME_STORE_CAPTURE_REPLY
            ? sluice__store_capture_reply__unpack(unpack_memory(), len, message)
            : NULL;
    bool ok = m != NULL && capture_entries_decode(&captured, m->entries.data, m->entries.len);
    store_round_add_captured(
        call->c, call->attempt, call->node, &captured, m != NULL && m->uncut,
        ok ? m->error : sluice_error_text(code != SLUICE_E_OK ? code : SLUICE_E_PROTOCOL));
    sluice__store_capture_reply__free_unpacked(m, NULL);
    backup_table_deinit(&captured);
    free(call);
}

bool store_capture_ask(struct controller *c, uint32_t node, const struct capture_request *r,
                       uint64_t attempt)
{
    struct capture_call *call = xmalloc(sizeof *call);
    *call = (struct capture_call){.c = c, .attempt = attempt, .node = node};
    if (node == c->self) {
        c->async++;
        c->o.capture(c->o.arg, r, on_own_result, call);
        return true;
    }
    Sluice__StoreCapture m = SLUICE__STORE_CAPTURE__INIT;
    m.step = r->step;
    m.cut = r->cut;
    m.owner = r->owner;
    m.handover = r->handover;
    m.round = r->round;
    m.complete_round = r->complete_round;
    m.began_ms = r->began_ms;
    m.items = r->items;
    m.rewrite = r->rewrite;
    m.floors = (ProtobufCBinaryData){r->floors_len, (uint8_t *)(uintptr_t)r->floors};
    uint64_t timeout_ms = r->step == CAPTURE_WRITE ? CAPTURE_TIMEOUT_MS : CUT_TIMEOUT_MS;
    if (controller_ask(c, node, FRAME_STORE_CAPTURE, &m, timeout_ms, on_peer_result, call) !=
        SLUICE_E_OK) {
        free(call);
        return false;
    }
    call->check_ms = controller_now(c) + CHECK_MS;
    LIST_INSERT_HEAD(&c->store->captures, call, link);
    return true;
}

struct capture_check {
    struct controller *c;
    uint32_t node;
};

static void on_checked(void *arg, int code, uint8_t kind, const void *message, size_t len)
{
    struct capture_check *check = arg;
    (void)kind;
    (void)message;
    (void)len;
    if (code != SLUICE_E_OK) {
        struct capture_call *call;
        LIST_FOREACH(call, &check->c->store->captures, link)
        {
            call->has_failed_check |= call->node == check->node;
        }
    }
    free(check);
}

void store_captures_tick(struct controller *c)
{
    const Sluice__StoreProbe status = SLUICE__STORE_PROBE__INIT; /* every lane has a part in it */
    struct capture_call *call;
    LIST_FOREACH(call, &c->store->captures, link)
    {
        if (call->has_failed_check) {
            controller_peer_lost(c, call->node); /* ends the request, and changes the list */
            return;
        }
        if (controller_now(c) >= call->check_ms) {
            struct capture_check *check = xmalloc(sizeof *check);
            *check = (struct capture_check){.c = c, .node = call->node};
            call->check_ms = controller_now(c) + CHECK_MS;
            if (controller_ask(c, call->node, FRAME_STORE_PROBE, &status, CHECK_MS, on_checked,
                               check) != SLUICE_E_OK) {
                free(check);
            }
        }
    }
}

/* ---- other nodes ---- */

static void send_reply(const struct capture_call *call, const struct backup_table *captured,
                       bool uncut, const char *error)
{
    struct out_buffer entries = {0};
    Sluice__StoreCaptureReply m = SLUICE__STORE_CAPTURE_REPLY__INIT;
    if (!capture_entries_encode(captured, controller_machine_level(call->c->machine),
                                FRAME_MESSAGE_MAX - 2 * ERR_MAX, &entries)) {
        error = "the node leads too many shards";
    }
    m.entries = (ProtobufCBinaryData){.len = entries.len, .data = entries.data};
    m.uncut = uncut;
    m.error = (char *)(uintptr_t)error;
    size_t len;
    void *frame = frame_encode(FRAME_STORE_CAPTURE_REPLY, call->correlation, &m, 0, &len);
    sluice_assert(frame != NULL);
    call->reply(call->arg, frame, len);
    out_free(&entries);
}

static void on_captured_for_peer(void *arg, struct backup_table *captured, bool uncut,
                                 const char *error)
{
    struct capture_call *call = arg;
    send_reply(call, captured, uncut, error);
    backup_table_deinit(captured);
    controller_async_done(call->c);
    free(call);
}

void controller_store_handle_capture(struct controller *c, uint64_t correlation,
                                     const void *message, size_t len, control_reply reply,
                                     void *arg)
{
    struct capture_call *call = xmalloc(sizeof *call);
    *call = (struct capture_call){.c = c, .correlation = correlation, .reply = reply, .arg = arg};
    Sluice__StoreCapture *m = sluice__store_capture__unpack(unpack_memory(), len, message);
    if (m == NULL || c->closing) {
        send_reply(call, &(struct backup_table){0}, false,
                   sluice_error_text(m == NULL ? SLUICE_E_PROTOCOL : SLUICE_E_SHUTTING_DOWN));
        free(call);
    } else {
        const struct capture_request r = {.step = (enum capture_step)m->step,
                                          .cut = m->cut,
                                          .owner = m->owner,
                                          .handover = m->handover,
                                          .round = m->round,
                                          .complete_round = m->complete_round,
                                          .began_ms = m->began_ms,
                                          .items = m->items,
                                          .rewrite = m->rewrite,
                                          .floors = m->floors.data,
                                          .floors_len = m->floors.len};
        c->async++;
        c->o.capture(c->o.arg, &r, on_captured_for_peer, call);
    }
    sluice__store_capture__free_unpacked(m, NULL);
}
