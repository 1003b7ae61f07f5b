/* call_native.c: control requests of calls, to the node's own controller, in the name of whoever calls; and the wait until this lane's map shows what they have changed: who then asks this
 * node for it must find it.
 *
 *   ASKED -> answer: done -> MAP, until the map has it -> the operation goes on
 *         -> an error that may pass -> RESTS -> ASKED ...
 *
 * Each attempt carries the same request id, so what was carried out once is not carried out again. */
#include <stdlib.h>

#include "proto/base.h"
#include "proto/error_reason.h"
#include "proto/unpack.h"
#include "server/aws/endpoint/call.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"
#include "server/keys/seal.h"
#include "server/state/key_state.h"

enum { REST_MS = 100, LEADERLESS_MS = 4000 /* the controller takes 3 s to say that it has no leader */ };

struct native {
    struct call *call;      /* held */
    enum { ASKED, RESTS, MAP } state;
    uint8_t kind;
    const ProtobufCMessageDescriptor *answers;
    uint8_t *message;
    size_t len;
    struct caller caller;
    uint64_t began_ms;
    unsigned attempts;
    bool unknown;           /* an attempt may have been carried out */
    struct lane_control *control; /* ASKED */
    struct env_timer timer; /* RESTS, MAP */
    uint64_t map_version;   /* MAP */
    ProtobufCMessage *reply;
    void (*done)(struct call *c, const struct sluice_result *r);
};

/* ---- the map ------------------------------------------------------------------------------------------------------------------------ */

/* The version of the map that has what the reply tells; 0: it does not say. */
static uint64_t reply_version(const ProtobufCMessage *reply)
{
    const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field_by_name(reply->descriptor, "map_version");
    return f != NULL && f->type == PROTOBUF_C_TYPE_UINT64 ? *(const uint64_t *)((const char *)reply + f->offset) : 0;
}

bool call_map_has(const struct call *c, uint64_t version)
{
    const struct lane *l = c->k->lane;
    if (l->map == NULL || l->map->version < version) {
        return false;
    }
    const struct keyring *k = sealer_keys(l->sealer);
    return c->op->service != &aws_kms || l->map->keys == NULL || (k != NULL && keyring_keys(k)->version >= l->map->keys->version);
}

/* ---- the end ------------------------------------------------------------------------------------------------------------------------- */

static void native_free(struct native *n)
{
    if (n->control != NULL) {
        lane_control_forget(n->control);
    }
    if (n->reply != NULL) {
        protobuf_c_message_free_unpacked(n->reply, NULL);
    }
    env_timer_close(&n->timer);
    explicit_bzero(n->message, n->len); /* a key's material may be in it, though sealed */
    free(n->message);
    free(n);
}

/* The operation goes on. It may ask again. */
static void finish(struct native *n, const struct sluice_result *r)
{
    struct call *c = n->call;
    c->native = NULL;
    if (!c->answered) {
        n->done(c, r);
    }
    native_free(n);
    call_release(c);
}

static void finish_done(struct native *n)
{
    finish(n, &(struct sluice_result){.outcome = SLUICE_DONE, .message = "", .hint = "", .attempts = n->attempts, .reply = n->reply});
}

void call_native_gone(struct call *c)
{
    struct native *n = c->native;
    if (n != NULL) {
        c->native = NULL;
        native_free(n);
        call_release(c);
    }
}

bool call_native_map(struct call *c)
{
    struct native *n = c->native;
    bool there = n != NULL && n->state == MAP && call_map_has(c, n->map_version);
    if (there) {
        finish_done(n);
    }
    return there;
}

/* ---- answers ---------------------------------------------------------------------------------------------------------------------------- */

static void failed(struct native *n, const Sluice__Error *e)
{
    int code = e != NULL && e->code != 0 ? (int)e->code : SLUICE_E_INTERNAL;
    uint64_t passed_ms = env_now_ms(n->call->k->env) - n->began_ms, left_ms = CALL_NATIVE_MS - min_u64(passed_ms, CALL_NATIVE_MS);
    bool unknown = sluice_error_outcome(code) == SLUICE_UNKNOWN;
    n->unknown = n->unknown || unknown;
    bool again = sluice_error_retry(code) != SLUICE_RETRY_NEVER && code != SLUICE_E_SHUTTING_DOWN && code != SLUICE_E_STALE && left_ms > (code == SLUICE_E_NO_CONTROLLER ? LEADERLESS_MS : REST_MS);
    if (again) {
        n->state = RESTS;
        env_timer_start_ms(&n->timer, REST_MS);
        return;
    }
    if (n->unknown && !unknown) { /* this attempt was refused; an earlier one may not have been */
        code = SLUICE_E_TIMEOUT;
        e = NULL;
    }
    uint64_t number;
    enum sluice_reason reason = error_get_reason(e, &number);
    finish(n, &(struct sluice_result){.code = code, .outcome = n->unknown ? SLUICE_UNKNOWN : SLUICE_REJECTED, .message = e != NULL ? e->message : "", .hint = e != NULL ? e->hint : "",
                                      .attempts = n->attempts, .reason = reason, .number = number});
}

static void answered(void *arg, uint8_t kind, const void *message, size_t len)
{
    struct native *n = arg;
    struct call *c = n->call;
    n->control = NULL;
    if (kind == FRAME_ERROR) {
        Sluice__Error *e = sluice__error__unpack(unpack_memory(), len, message);
        failed(n, e);
        sluice__error__free_unpacked(e, NULL);
        return;
    }
    n->reply = protobuf_c_message_unpack(n->answers, unpack_memory(), len, message);
    sluice_assert(n->reply != NULL); /* the node's own */
    n->map_version = reply_version(n->reply);
    if (call_map_has(c, n->map_version)) {
        finish_done(n);
        return;
    }
    n->state = MAP;
    env_timer_start_ms(&n->timer, CALL_MAP_WAIT_MS);
}

/* ---- asking ------------------------------------------------------------------------------------------------------------------------------- */

static void ask(struct native *n)
{
    const struct call *c = n->call;
    struct control_as as = {.caller = &n->caller};
    if (n->caller.kind == CALLER_USER && c->right != NULL) {
        as.action = c->right->action;
        as.resource = c->right->resource;
    }
    n->state = ASKED;
    n->attempts++;
    n->control = lane_control(c->k->lane, n->kind, n->message, n->len, &as, answered, n);
}

static void time_over(struct env_timer *t)
{
    struct native *n = container_of(t, struct native, timer);
    if (n->state == RESTS) {
        ask(n);
    } else { /* it was carried out; this node only does not know yet */
        finish_done(n);
    }
}

/* Packs it with a request id, and for the account that the call is about. */
static void pack(struct native *n, ProtobufCMessage *m)
{
    struct call *c = n->call;
    uint8_t id[16];
    const ProtobufCFieldDescriptor *f = protobuf_c_message_descriptor_get_field_by_name(m->descriptor, "request_id");
    ProtobufCBinaryData *request_id = f != NULL ? (ProtobufCBinaryData *)((char *)m + f->offset) : NULL;
    if (request_id != NULL) {
        env_random(c->k->env, id, sizeof id);
        *request_id = (ProtobufCBinaryData){sizeof id, id};
    }
    f = protobuf_c_message_descriptor_get_field_by_name(m->descriptor, "account");
    if (f != NULL) {
        *(char **)((char *)m + f->offset) = c->account;
    }
    n->len = protobuf_c_message_get_packed_size(m);
    n->message = xmalloc(n->len + 1);
    protobuf_c_message_pack(m, n->message);
    if (request_id != NULL) {
        *request_id = (ProtobufCBinaryData){0, NULL};
    }
}

static void begin(struct call *c, enum frame_kind kind, ProtobufCMessage *m, const struct caller *caller, void (*done)(struct call *c, const struct sluice_result *r))
{
    sluice_assert(c->native == NULL);
    struct native *n = xcalloc(1, sizeof *n);
    if (env_timer_init(c->k->env, &n->timer, time_over) != 0) {
        free(n);
        call_fail_text(c, AWS_E_ServiceUnavailable,
                       "The node does not have enough memory for the request.");
        return;
    }
    n->call = c;
    n->kind = (uint8_t)kind;
    n->answers = request_info((uint8_t)kind)->reply;
    sluice_assert(n->answers != NULL);
    n->caller = *caller;
    n->began_ms = env_now_ms(c->k->env);
    n->done = done;
    pack(n, m);
    c->native = n;
    c->fresh = true;
    call_hold(c);
    ask(n);
}

void call_native(struct call *c, enum frame_kind kind, ProtobufCMessage *m, void (*done)(struct call *c, const struct sluice_result *r)) { begin(c, kind, m, &c->caller, done); }

static struct caller this_node(const struct call *c)
{
    return (struct caller){.kind = CALLER_NODE, .node = c->k->lane->node->identity.node_id};
}

void call_node_fetch_status(struct call *c,
                            void (*done)(struct call *c, const struct sluice_result *r))
{
    const struct caller node = this_node(c);
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    begin(c, FRAME_CLUSTER_STATUS, &m.base, &node, done);
}

void call_node_fetch_import_key(struct call *c, const uint8_t key[16],
                                void (*done)(struct call *c, const struct sluice_result *r))
{
    const struct caller node = this_node(c);
    char id[37];
    key_id_text(key, id);
    Sluice__KeyList m = SLUICE__KEY_LIST__INIT;
    m.key = id;
    begin(c, FRAME_KEY_LIST, &m.base, &node, done);
}

/* ---- requests to shards ---- */

struct front_client *call_client_open(struct call *c, const struct caller *caller,
                                      const char *action, const char *resource)
{
    const struct front_user user = {
        .caller = caller, .account = c->account, .action = action, .resource = resource};
    struct front_client *client = NULL;
    int code = c->k->clients != NULL ? front_client_open(c->k->clients, &user, &client)
                                     : SLUICE_E_SHUTTING_DOWN;
    if (code == SLUICE_E_SHUTTING_DOWN) {
        call_fail_text(c, AWS_E_ServiceUnavailable, "The node is stopping.");
    } else if (code == SLUICE_E_BUSY) {
        call_fail(c, AWS_E_ServiceUnavailable,
                  "This node already serves records for %d accounts. Use another node.",
                  FRONT_ACCOUNTS_MAX);
    } else if (code != 0) {
        call_fail(c, AWS_E_InternalFailure, "The node cannot connect to the cluster: %s.",
                  sluice_error_text(code));
    }
    return client;
}

struct front_client *call_client(struct call *c)
{
    if (c->client != NULL) {
        return c->client;
    }
    const struct call_right *r = c->right;
    struct front_client *client = call_client_open(c, &c->caller, r != NULL ? r->action : NULL,
                                                   r != NULL ? r->resource : NULL);
    if (client != NULL) { /* otherwise the call may have been freed */
        c->client = client;
    }
    return client;
}
