/* See shard_call.h. A call is referenced by its owner, by a local request that has not returned,
 * and by its queued task. It is freed when none of them is left. */
#include "server/kafka/shard_call.h"

#include "proto/unpack.h"
#include "server/kafka/shard_route.h"
#include "server/lane/front_client.h"
#include "server/lane/lane.h"
#include "server/native/local_request.h"

#define AGENT "sluice-kafka/" SLUICE_VERSION

enum { REDIRECTS_MAX = 3 };

struct kafka_shard_pool {
    struct lane *lane;
    struct front_pool *connections;
    bool for_node;
    unsigned refs; /* its clients, plus one until it is closed */
    struct env_task close_task;
    void (*done)(void *arg);
    void *done_arg;
    struct kafka_router router;
};

struct kafka_shard_client {
    struct kafka_shard_pool *pool;
    struct local_sender sender;
    struct front_client *remote; /* opened by the first request for another node */
    char account[16];
    unsigned refs; /* its calls, plus one until it is closed */
};

struct kafka_shard_call {
    struct kafka_shard_client *client;
    kafka_shard_cb cb; /* NULL once the owner has freed the call */
    void *user;
    struct frame frame; /* the request; its payload is NULL once it was sent */
    uint8_t stream_id[16];
    uint32_t shard;
    unsigned redirects_left;
    bool long_poll;
    bool finished; /* the result is set */
    bool at_shard; /* `local` has not returned */
    struct request *local;
    struct client_attempt *remote;
    struct env_timer timeout;
    struct env_task task;
    struct kafka_shard_result result;
    char *error; /* this and the next two own what the result points to */
    ProtobufCMessage *reply;
    struct iovec remote_body;
    uint8_t message[];
};

static void deliver_result(struct env_task *t);
static void local_replied(struct request *r);

/* ---- pools and clients ---- */

static struct kafka_shard_pool *pool_open(struct lane *l, bool for_node)
{
    struct kafka_shard_pool *p = xcalloc(1, sizeof *p);
    p->lane = p->router.lane = l;
    p->for_node = for_node;
    p->connections = for_node ? front_pool_open_for_node(l, AGENT) : front_pool_open(l, AGENT);
    p->refs = 1;
    return p;
}

struct kafka_shard_pool *kafka_shard_pool_open(struct lane *l)
{
    return pool_open(l, false);
}

struct kafka_shard_pool *kafka_shard_pool_open_for_node(struct lane *l)
{
    return pool_open(l, true);
}

static void pool_free(struct env_task *t)
{
    struct kafka_shard_pool *p = container_of(t, struct kafka_shard_pool, close_task);
    front_pool_close(p->connections, p->done, p->done_arg);
    free(p);
}

static void pool_unref(struct kafka_shard_pool *p)
{
    if (--p->refs == 0) {
        env_defer(p->lane->env, &p->close_task, pool_free);
    }
}

void kafka_shard_pool_close(struct kafka_shard_pool *p, void (*done)(void *arg), void *arg)
{
    p->done = done;
    p->done_arg = arg;
    pool_unref(p);
}

struct kafka_shard_client *kafka_shard_client_open(struct kafka_shard_pool *p,
                                                   const struct caller *caller, const char *account)
{
    struct kafka_shard_client *c = xcalloc(1, sizeof *c);
    c->pool = p;
    c->refs = 1;
    local_sender_init(&c->sender, p->lane, caller, local_replied);
    snprintf(c->account, sizeof c->account, "%s", account);
    p->refs++;
    return c;
}

void kafka_shard_client_close(struct kafka_shard_client *c)
{
    if (c != NULL && --c->refs == 0) {
        front_client_close(c->remote);
        local_sender_deinit(&c->sender);
        pool_unref(c->pool);
        free(c);
    }
}

const struct caller *kafka_shard_client_caller(const struct kafka_shard_client *c)
{
    return &c->sender.caller;
}

uint32_t kafka_shard_leader(const struct kafka_shard_client *c, const uint8_t stream_id[16],
                            uint32_t shard)
{
    return kafka_router_leader(&c->pool->router, stream_id, shard);
}

/* ---- results ---- */

static void schedule_delivery(struct kafka_shard_call *call)
{
    call->finished = true;
    env_defer(call->client->pool->lane->env, &call->task, deliver_result);
}

static void set_error(struct kafka_shard_call *call, int code, bool unknown, const char *error)
{
    free(call->error);
    call->error = xstrdup(error != NULL ? error : sluice_error_text(code));
    call->result = (struct kafka_shard_result){.call = call,
                                               .node = call->result.node,
                                               .code = code,
                                               .unknown = unknown,
                                               .error = call->error};
}

static void fail_call(struct kafka_shard_call *call, int code, bool unknown, const char *error)
{
    set_error(call, code, unknown, error);
    schedule_delivery(call);
}

static void set_reply(struct kafka_shard_call *call, const uint8_t *message, size_t len)
{
    const ProtobufCMessageDescriptor *type = request_info(call->frame.kind)->reply;
    call->result.reply = call->reply =
        protobuf_c_message_unpack(type, unpack_memory(), len, message);
    if (call->reply == NULL) {
        set_error(call, SLUICE_E_PROTOCOL, true, "the shard's reply is malformed");
    }
}

/* ---- this node ---- */

static void read_local_reply(struct kafka_shard_call *call, const struct request *r)
{
    if (r->head == NULL) {
        set_error(call, SLUICE_E_INTERNAL, true, "the shard's reply was dropped or is too large");
        return;
    }
    const uint8_t *message = (const uint8_t *)r->head + FRAME_HEADER_SIZE;
    size_t len = r->head_len - FRAME_HEADER_SIZE;
    if (r->code == 0) {
        call->result.body = r->body;
        call->result.n_body = r->body_len > 0 ? r->n_body : 0;
        call->result.body_len = r->body_len;
        call->result.authenticated =
            r->kind == FRAME_FETCH && r->body_len > 0 && r->u.fetch.batches.read->all_sealed;
        set_reply(call, message, len);
        return;
    }
    Sluice__Error *e = sluice__error__unpack(unpack_memory(), len, message);
    sluice_assert(e != NULL);
    set_error(call, r->code, sluice_error_outcome(r->code) == SLUICE_UNKNOWN, e->message);
    call->result.leader_node = e->leader_node;
    call->result.retry_after_ms = e->retry_after_ms;
    sluice__error__free_unpacked(e, NULL);
}

static void release_local(struct kafka_shard_call *call)
{
    struct request *r = call->local;
    if (r != NULL) {
        call->local = NULL;
        request_free(r);
    }
}

static void free_if_unreferenced(struct kafka_shard_call *call)
{
    if (call->cb != NULL || call->at_shard || call->task.queued) {
        return;
    }
    release_local(call);
    protobuf_c_message_free_unpacked(call->reply, NULL);
    free(call->remote_body.iov_base);
    free(call->frame.payload);
    free(call->error);
    kafka_shard_client_close(call->client);
    free(call);
}

static void local_replied(struct request *r)
{
    struct kafka_shard_call *call = r->sender_user;
    call->at_shard = false;
    if (call->finished) { /* it timed out or was cancelled */
        release_local(call);
        free_if_unreferenced(call);
        return;
    }
    if (r->body_len > 0 && !request_still_allowed(r)) {
        set_error(call, SLUICE_E_DENIED, false, "the permission to read was revoked");
    } else {
        read_local_reply(call, r);
    }
    schedule_delivery(call);
}

static void send_local(struct kafka_shard_call *call)
{
    call->local = local_request_new(&call->client->sender, call);
    call->at_shard = true;
    local_request_send(call->local, &call->frame);
    call->frame.payload = NULL;
}

/* ---- other nodes ---- */

static void remote_replied(const struct client_attempt_result *r, void *user)
{
    struct kafka_shard_call *call = user;
    call->remote = NULL;
    if (r->code != 0) {
        set_error(call, r->code, r->unknown, r->error);
        call->result.leader_node = r->leader_node;
        call->result.retry_after_ms = r->retry_after_ms;
    } else {
        call->remote_body = (struct iovec){r->reply.payload, r->reply.payload_len};
        call->result.body = &call->remote_body;
        call->result.n_body = r->reply.payload_len > 0;
        call->result.body_len = r->reply.payload_len;
        set_reply(call, r->reply.message, r->reply.message_len);
    }
    schedule_delivery(call);
}

static int prepare_remote(struct kafka_shard_client *c)
{
    if (c->remote != NULL) {
        front_client_refresh(c->remote);
        return 0;
    }
    if (c->sender.caller.kind == CALLER_NODE && !c->pool->for_node) {
        return SLUICE_E_NOT_LEADER;
    }
    const struct front_user user = {.caller = &c->sender.caller, .account = c->account};
    return front_client_open(c->pool->connections, &user, &c->remote);
}

static void send_remote(struct kafka_shard_call *call, uint32_t node)
{
    struct kafka_shard_client *c = call->client;
    int code = prepare_remote(c);
    if (code != 0) {
        fail_call(call, code, false, NULL);
        return;
    }
    char address[96];
    lane_node_address(c->pool->lane, node, address);
    const struct client_attempt_options options = {.node = node,
                                                   .address = address,
                                                   .request = call->frame,
                                                   .long_poll = call->long_poll,
                                                   .done = remote_replied,
                                                   .user = call};
    call->remote = front_attempt_start(c->remote, &options);
    call->frame.payload = NULL;
    if (call->remote == NULL) {
        fail_call(call, SLUICE_E_NO_CONNECTION, false, NULL);
    }
}

/* ---- calls ---- */

/* With node 0, this node reports why it knows no replica. */
static void send_to(struct kafka_shard_call *call, uint32_t node)
{
    call->finished = false;
    call->result = (struct kafka_shard_result){.call = call, .error = "", .node = node};
    if (node == 0 || node == call->client->pool->lane->node->identity.node_id) {
        send_local(call);
    } else {
        send_remote(call, node);
    }
}

static void update_router(const struct kafka_shard_call *call)
{
    struct kafka_router *router = &call->client->pool->router;
    const struct kafka_shard_result *r = &call->result;
    if (r->leader_node != 0) {
        kafka_router_set_leader(router, call->stream_id, call->shard, r->leader_node);
    } else if (r->code == SLUICE_E_NOT_READY || r->unknown ||
               sluice_error_retry(r->code) == SLUICE_RETRY_ELSEWHERE) {
        kafka_router_avoid(router, call->stream_id, call->shard, r->node);
    }
}

static void deliver_result(struct env_task *t)
{
    struct kafka_shard_call *call = container_of(t, struct kafka_shard_call, task);
    const struct kafka_shard_result *r = &call->result;
    if (call->cb == NULL) {
        free_if_unreferenced(call);
        return;
    }
    update_router(call);
    if (r->code == SLUICE_E_NOT_LEADER && r->leader_node != 0 && call->redirects_left > 0) {
        call->redirects_left--;
        release_local(call);
        send_to(call, r->leader_node);
        return;
    }
    env_timer_close(&call->timeout);
    call->cb(r, call->user);
}

/* Stops waiting for the reply. Returns true if the request may take effect. */
static bool abandon_request(struct kafka_shard_call *call)
{
    call->finished = true;
    if (call->remote == NULL) {
        local_request_cancel(call->local);
        return true;
    }
    bool sent = client_attempt_cancel(call->remote);
    call->remote = NULL;
    return sent;
}

static void call_timed_out(struct env_timer *t)
{
    struct kafka_shard_call *call = container_of(t, struct kafka_shard_call, timeout);
    call->redirects_left = 0;
    if (!call->finished) {
        bool sent = abandon_request(call);
        fail_call(call, sent ? SLUICE_E_TIMEOUT : SLUICE_E_NO_CONNECTION, sent, NULL);
    }
}

static void read_destination(struct kafka_shard_call *call, const ProtobufCMessage *m)
{
    const ProtobufCFieldDescriptor *fields = m->descriptor->fields;
    sluice_assert(fields[0].type == PROTOBUF_C_TYPE_BYTES &&
                  fields[1].type == PROTOBUF_C_TYPE_UINT32);
    ProtobufCBinaryData id;
    memcpy(&id, (const char *)m + fields[0].offset, sizeof id);
    sluice_assert(id.len == sizeof call->stream_id);
    memcpy(call->stream_id, id.data, id.len);
    memcpy(&call->shard, (const char *)m + fields[1].offset, sizeof call->shard);
}

static uint32_t choose_node(const struct kafka_shard_call *call,
                            const struct kafka_shard_request *request)
{
    const struct lane *l = call->client->pool->lane;
    if (request->route == KAFKA_ROUTE_NODE) {
        return request->node;
    }
    if (request->route == KAFKA_ROUTE_NEAREST &&
        routes_name(&l->routes, call->stream_id, call->shard) != NULL) {
        return l->node->identity.node_id;
    }
    return kafka_shard_leader(call->client, call->stream_id, call->shard);
}

struct kafka_shard_call *kafka_shard_call(struct kafka_shard_client *c,
                                          const struct kafka_shard_request *request,
                                          kafka_shard_cb cb, void *user)
{
    size_t len = protobuf_c_message_get_packed_size(request->message);
    struct kafka_shard_call *call = xmalloc(sizeof *call + len);
    bool redirects = request->route != KAFKA_ROUTE_NODE && request->payload == NULL;
    *call = (struct kafka_shard_call){.client = c,
                                      .cb = cb,
                                      .user = user,
                                      .frame = {.kind = (uint8_t)request->kind,
                                                .message = call->message,
                                                .message_len = len,
                                                .payload = request->payload,
                                                .payload_len = request->payload_len},
                                      .redirects_left = redirects ? REDIRECTS_MAX : 0,
                                      .long_poll = request->long_poll};
    c->refs++;
    protobuf_c_message_pack(request->message, call->message);
    read_destination(call, request->message);
    if (len > KAFKA_SHARD_MESSAGE_MAX) {
        fail_call(call, SLUICE_E_TOO_LARGE, false, NULL);
    } else if (env_timer_init(c->pool->lane->env, &call->timeout, call_timed_out) != 0) {
        fail_call(call, SLUICE_E_MEMORY, false, NULL);
    } else {
        env_timer_start_ms(&call->timeout,
                           request->timeout_ms != 0 ? request->timeout_ms : KAFKA_SHARD_TIMEOUT_MS);
        send_to(call, choose_node(call, request));
    }
    return call;
}

void kafka_shard_call_free(struct kafka_shard_call *call)
{
    if (call == NULL) {
        return;
    }
    env_timer_close(&call->timeout);
    if (!call->finished) {
        abandon_request(call);
    }
    call->cb = NULL;
    free_if_unreferenced(call);
}
