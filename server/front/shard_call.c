/* One request to a shard (front.h), which only node_call() retries. A call is referenced by its
 * owner, by a local request or peer attempt that has not returned, and by its queued task. It is
 * freed when none of them is left. */
#include "client/lib/attempt.h"
#include "proto/error_reason.h"
#include "proto/unpack.h"
#include "proto/util/backoff.h"
#include "server/front/front_impl.h"
#include "server/lane/stopped_shards.h"

enum { REDIRECTS_MAX = 3, TRANSIT_CHECK_MS = 500, PAUSE_FIRST_MS = 20, PAUSE_MAX_MS = 200 };

struct front_shard_call {
    struct front_client *client;
    front_shard_cb cb; /* NULL once the owner has freed the call */
    void *user;
    struct frame frame; /* the request; its payload is NULL once it was sent */
    uint8_t stream_id[16];
    uint32_t shard;
    enum front_shard_route route;
    uint32_t node, timeout_ms;
    uint64_t retry_until_ms;
    unsigned retries, redirects_left;
    bool paused; /* `timeout` starts the next attempt */
    bool long_poll, may_wait;
    bool finished; /* the result is set */
    bool at_shard; /* `local` or a peer attempt has not returned */
    struct request *local;
    struct client_attempt *remote;
    struct env_timer timeout;
    uint64_t due_ns; /* when the timeout first expired, or 0 */
    struct env_task task;
    struct front_shard_result result;
    char *error; /* this and the next two own what the result points to */
    ProtobufCMessage *reply;
    struct iovec remote_body;
    uint8_t message[];
};

static void deliver_result(struct env_task *t);
static void start_attempt(struct front_shard_call *call);

static struct lane *lane_of_call(const struct front_shard_call *call)
{
    return call->client->scope->lane;
}

uint32_t front_shard_leader(const struct front_client *c, const uint8_t stream_id[16],
                            uint32_t shard)
{
    return front_router_leader(&c->scope->lane->front_pool->router, stream_id, shard);
}

/* ---- results ---- */

static void schedule_delivery(struct front_shard_call *call)
{
    call->finished = true;
    env_defer(lane_of_call(call)->env, &call->task, deliver_result);
}

static void set_error(struct front_shard_call *call, int code, bool unknown, const char *error)
{
    free(call->error);
    call->error = xstrdup(error != NULL ? error : sluice_error_text(code));
    call->result = (struct front_shard_result){.call = call,
                                               .node = call->result.node,
                                               .code = code,
                                               .unknown = unknown,
                                               .error = call->error};
}

static void fail_call(struct front_shard_call *call, int code, bool unknown, const char *error)
{
    set_error(call, code, unknown, error);
    schedule_delivery(call);
}

static void set_reply(struct front_shard_call *call, const uint8_t *message, size_t len)
{
    const ProtobufCMessageDescriptor *type = request_info(call->frame.kind)->reply;
    call->result.reply = call->reply =
        protobuf_c_message_unpack(type, unpack_memory(), len, message);
    if (call->reply == NULL) {
        set_error(call, SLUICE_E_PROTOCOL, true, "the shard's reply is malformed");
    }
}

/* ---- this node ---- */

static void read_local_reply(struct front_shard_call *call, const struct request *r)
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
        if (r->kind == FRAME_FETCH && r->body_len > 0) {
            call->result.authenticated = r->u.fetch.batches.read->all_sealed;
            call->result.body_owner = &r->u.fetch.batches.read->opened;
        }
        set_reply(call, message, len);
        return;
    }
    Sluice__Error *e = sluice__error__unpack(unpack_memory(), len, message);
    sluice_assert(e != NULL);
    set_error(call, r->code, sluice_error_outcome(r->code) == SLUICE_UNKNOWN, e->message);
    call->result.reason = error_get_reason(e, NULL);
    call->result.leader_node = e->leader_node;
    call->result.retry_after_ms = e->retry_after_ms;
    sluice__error__free_unpacked(e, NULL);
}

static void release_local(struct front_shard_call *call)
{
    struct request *r = call->local;
    if (r != NULL) {
        call->local = NULL;
        request_free(r);
    }
}

static void free_if_unreferenced(struct front_shard_call *call)
{
    if (call->cb != NULL || call->at_shard || call->task.queued) {
        return;
    }
    release_local(call);
    protobuf_c_message_free_unpacked(call->reply, NULL);
    free(call->remote_body.iov_base);
    free(call->frame.payload);
    free(call->error);
    front_client_close(call->client);
    free(call);
}

void front_shard_replied(struct request *r)
{
    struct front_shard_call *call = r->sender_user;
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

static void send_local(struct front_shard_call *call)
{
    call->local = local_request_new(&call->client->sender, call);
    call->at_shard = true;
    if (call->may_wait) {
        call->local->u.put.propose.may_wait = true;
    }
    local_request_send(call->local, &call->frame);
    call->frame.payload = NULL;
}

/* ---- other nodes ---- */

static void remote_replied(const struct client_attempt_result *r, void *user)
{
    struct front_shard_call *call = user;
    call->remote = NULL;
    if (r->code != 0) {
        set_error(call, r->code, r->unknown, r->error);
        call->result.reason = r->reason;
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

static void send_remote(struct front_shard_call *call, uint32_t node)
{
    struct front_client *c = call->client;
    /* The connection to a node that has lost power remains open until a request times out. */
    int code =
        lane_node_is_down(c->scope->lane, node) ? SLUICE_E_NO_CONNECTION : front_client_connect(c);
    if (code != 0) {
        fail_call(call, code, false, NULL);
        return;
    }
    char address[ADDRESS_TEXT_MAX];
    lane_node_address(c->scope->lane, node, address);
    const struct client_attempt_options options = {.node = node,
                                                   .address = address,
                                                   .request = call->frame,
                                                   .long_poll = call->long_poll,
                                                   .done = remote_replied,
                                                   .user = call};
    call->remote = client_attempt_start(c->transport, c->prefix, &options);
    call->frame.payload = NULL;
    if (call->remote == NULL) {
        fail_call(call, SLUICE_E_NO_CONNECTION, false, NULL);
    }
}

static void peer_replied(const struct client_attempt_result *r, void *user)
{
    struct front_shard_call *call = user;
    call->at_shard = false;
    if (call->finished) { /* it was cancelled */
        free_if_unreferenced(call);
    } else {
        remote_replied(r, call);
    }
}

static void send_to_peer(struct front_shard_call *call, uint32_t node)
{
    sluice_assert(front_client_caller(call->client)->kind == CALLER_NODE);
    const struct client_attempt_options options = {
        .node = node, .request = call->frame, .done = peer_replied, .user = call};
    call->at_shard = true;
    front_peer_attempt(lane_of_call(call), &options, call->timeout_ms);
}

/* ---- calls ---- */

/* With node 0, this node reports why it knows no replica. */
static void send_to(struct front_shard_call *call, uint32_t node)
{
    call->finished = false;
    call->result = (struct front_shard_result){.call = call, .error = "", .node = node};
    if (node == 0 || node == lane_of_call(call)->node->identity.node_id) {
        send_local(call);
    } else if (!request_of_clients(call->frame.kind)) {
        send_to_peer(call, node);
    } else {
        send_remote(call, node);
    }
}

static void update_router(const struct front_shard_call *call)
{
    struct front_router *router = &lane_of_call(call)->front_pool->router;
    const struct front_shard_result *r = &call->result;
    if (r->leader_node != 0) {
        front_router_set_leader(router, call->stream_id, call->shard, r->leader_node);
    } else if (r->code == SLUICE_E_NOT_READY || r->unknown ||
               sluice_error_retry(r->code) == SLUICE_RETRY_ELSEWHERE) {
        front_router_avoid(router, call->stream_id, call->shard, r->node);
    }
}

/* Returns false if the result is final. */
static bool schedule_retry(struct front_shard_call *call)
{
    const struct front_shard_result *r = &call->result;
    const struct lane *l = lane_of_call(call);
    bool temporary =
        r->code == SLUICE_E_NOT_FOUND || sluice_error_retry(r->code) != SLUICE_RETRY_NEVER;
    bool repeatable = !r->unknown || request_info(call->frame.kind)->effect == REQUEST_READS;
    uint64_t pause_ms =
        max_u64(backoff_delay(PAUSE_FIRST_MS, PAUSE_MAX_MS, call->retries), r->retry_after_ms);
    call->paused = temporary && repeatable && !l->closing &&
                   env_now_ms(l->env) + pause_ms < call->retry_until_ms;
    if (call->paused) {
        call->retries++;
        env_timer_start_ms(&call->timeout, pause_ms);
    }
    return call->paused;
}

static void retry_call(struct front_shard_call *call)
{
    if (call->at_shard || lane_of_call(call)->closing) {
        schedule_delivery(call); /* it pauses again, or ends with the previous result */
    } else {
        call->paused = false;
        release_local(call);
        start_attempt(call);
    }
}

static void deliver_result(struct env_task *t)
{
    struct front_shard_call *call = container_of(t, struct front_shard_call, task);
    const struct front_shard_result *r = &call->result;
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
    if (r->code != 0 && schedule_retry(call)) {
        return;
    }
    env_timer_close(&call->timeout);
    call->cb(r, call->user);
}

/* Stops waiting for the reply. Returns true if the request may take effect. */
static bool abandon_request(struct front_shard_call *call)
{
    call->finished = true;
    if (call->remote == NULL) {
        if (call->local != NULL) {
            local_request_cancel(call->local);
        }
        return true;
    }
    bool sent = client_attempt_cancel(call->remote);
    call->remote = NULL;
    return sent;
}

bool front_shard_call_is_in_transit(const struct front_shard_call *call, uint64_t due_ns)
{
    return call != NULL && call->remote != NULL &&
           client_attempt_is_in_transit(call->remote, due_ns);
}

static void call_timed_out(struct env_timer *t)
{
    struct front_shard_call *call = container_of(t, struct front_shard_call, timeout);
    call->redirects_left = 0;
    if (call->paused) {
        retry_call(call);
        return;
    }
    call->due_ns = call->due_ns != 0 ? call->due_ns : env_now_ns(t->env);
    if (call->at_shard && call->local == NULL) {
        return; /* a peer attempt has its own timeout, which allows for slow links */
    }
    /* A put's timeout is the total that its Kafka client has set. */
    if (call->frame.kind != FRAME_PUT && front_shard_call_is_in_transit(call, call->due_ns)) {
        env_timer_start_ms(t, TRANSIT_CHECK_MS);
    } else if (!call->finished) {
        bool sent = abandon_request(call);
        fail_call(call, sent ? SLUICE_E_TIMEOUT : SLUICE_E_NO_CONNECTION, sent, NULL);
    }
}

static void read_destination(struct front_shard_call *call, const ProtobufCMessage *m)
{
    const ProtobufCFieldDescriptor *fields = m->descriptor->fields;
    if (call->route == FRONT_ROUTE_NODE && fields[0].type != PROTOBUF_C_TYPE_BYTES) {
        return; /* the request is for the node itself */
    }
    sluice_assert(fields[0].type == PROTOBUF_C_TYPE_BYTES &&
                  fields[1].type == PROTOBUF_C_TYPE_UINT32);
    ProtobufCBinaryData id;
    memcpy(&id, (const char *)m + fields[0].offset, sizeof id);
    sluice_assert(id.len == sizeof call->stream_id);
    memcpy(call->stream_id, id.data, id.len);
    memcpy(&call->shard, (const char *)m + fields[1].offset, sizeof call->shard);
}

static uint32_t choose_node(const struct front_shard_call *call)
{
    const struct lane *l = lane_of_call(call);
    if (call->route == FRONT_ROUTE_NODE) {
        return call->node;
    }
    if (call->route == FRONT_ROUTE_NEAREST && call->retries > 0) {
        return front_find_replica(l, call->stream_id, call->shard, call->retries);
    }
    if (call->route == FRONT_ROUTE_NEAREST &&
        routes_name(&l->routes, call->stream_id, call->shard) != NULL) {
        return l->node->identity.node_id;
    }
    uint32_t in_zone = call->route == FRONT_ROUTE_NEAREST
                           ? front_find_replica_in_zone(l, call->stream_id, call->shard)
                           : 0;
    return in_zone != 0 ? in_zone : front_shard_leader(call->client, call->stream_id, call->shard);
}

static void start_attempt(struct front_shard_call *call)
{
    bool redirects = call->route != FRONT_ROUTE_NODE && call->frame.payload == NULL;
    call->redirects_left = redirects ? REDIRECTS_MAX : 0;
    call->due_ns = 0;
    env_timer_start_ms(&call->timeout, call->timeout_ms);
    send_to(call, choose_node(call));
}

static struct front_shard_call *start_call(struct front_client *c,
                                           const struct front_shard_request *request,
                                           uint64_t retry_until_ms, front_shard_cb cb, void *user)
{
    size_t len = protobuf_c_message_get_packed_size(request->message);
    struct front_shard_call *call = xmalloc(sizeof *call + len);
    uint32_t timeout_ms = request->timeout_ms != 0 ? request->timeout_ms : FRONT_SHARD_TIMEOUT_MS;
    *call = (struct front_shard_call){.client = c,
                                      .cb = cb,
                                      .user = user,
                                      .frame = {.kind = (uint8_t)request->kind,
                                                .message = call->message,
                                                .message_len = len,
                                                .payload = request->payload,
                                                .payload_len = request->payload_len},
                                      .route = request->route,
                                      .node = request->node,
                                      .timeout_ms = timeout_ms,
                                      .long_poll = request->long_poll,
                                      .may_wait = request->may_wait};
    c->refs++;
    protobuf_c_message_pack(request->message, call->message);
    read_destination(call, request->message);
    if (len > FRONT_SHARD_MESSAGE_MAX) {
        fail_call(call, SLUICE_E_TOO_LARGE, false, NULL);
    } else if (env_timer_init(c->scope->lane->env, &call->timeout, call_timed_out) != 0) {
        fail_call(call, SLUICE_E_MEMORY, false, NULL);
    } else {
        call->retry_until_ms = retry_until_ms;
        start_attempt(call);
    }
    return call;
}

struct front_shard_call *front_shard_call(struct front_client *c,
                                          const struct front_shard_request *request,
                                          front_shard_cb cb, void *user)
{
    return start_call(c, request, 0, cb, user);
}

struct front_shard_call *front_node_call(struct lane *l, const struct front_shard_request *request,
                                         uint32_t retry_ms, front_shard_cb cb, void *user)
{
    sluice_assert(request->payload == NULL);
    const struct caller node = {.kind = CALLER_NODE, .node = l->node->identity.node_id};
    struct front_client *c = front_client_open_for_lane(l, &node, l->settings.account);
    struct front_shard_call *call = start_call(c, request, env_now_ms(l->env) + retry_ms, cb, user);
    front_client_close(c);
    return call;
}

void front_shard_call_free(struct front_shard_call *call)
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
