/* Calls: one request, tried at one node after another until there is an answer that counts.
 *
 *   START -> (needs a shard: MAP, until the stream's map is known) -> SENT -> answer: done, or WAIT for a while -> SENT ...
 *
 * Every error goes through call_answered(): the retry column of proto/error.h decides, within the call's time. */
#include <stdio.h>
#include <stdlib.h>

#include "client/lib/client_impl.h"
#include "client/lib/stopped.h"
#include "proto/error_reason.h"

enum { WAIT_MIN_MS = 5, WAIT_BASE_MS = 20, WAIT_CAP_MS = 250, LEADERLESS_MS = 4000 };

struct call {
    struct sluice_client *client;
    LIST_ENTRY(call) others;
    struct request request;
    uint8_t *packed;
    const ProtobufCMessageDescriptor *reply;
    ProtobufCMessage *message; /* kept while its stream_id is not known */
    struct stream *stream;     /* NULL: any node */
    struct stream_watch watch;
    bool watching;
    uint32_t shard;
    struct target target;
    struct node *node, *failed;
    unsigned turn, attempts;
    bool once, no_throttle_wait, no_busy_wait, patient, maybe;
    bool total;                /* the deadline also ends an attempt whose transfer advances */
    bool any;                  /* any replica will do */
    uint8_t stream_id[16];     /* as it was sent */
    bool doubted;              /* a node does not know the stream or the shard: its map may be old, a new one tells */
    uint64_t timeout_ms, deadline_ns; /* by client_now_ns() */
    uint64_t due_ns;           /* when the timer was to run */
    int last_code;
    enum sluice_reason reason; /* of the last error reply, with its number */
    uint64_t number;
    char last_text[600]; /* DuckDB quotes the line that has a mistake */
    struct env_timer timer;
    sluice_call_cb cb;
    void *user;
    char not_ready[256]; /* the last NOT_READY reply, which an unreachable node must not hide */
};

static void call_try(struct call *k);

size_t request_encode(const struct request *r, uint8_t *out)
{
    size_t prefix_len = r->prefix != NULL ? r->prefix->len : 0;
    if (out != NULL && prefix_len > 0) {
        memcpy(out, r->prefix->data, prefix_len);
    }
    if (out != NULL && r->packed_len > 0) {
        memcpy(out + prefix_len, r->packed, r->packed_len);
    }
    return prefix_len + r->packed_len;
}

ProtobufCMessage *answer_unpack(const ProtobufCMessageDescriptor *d, const struct frame *f)
{
    return protobuf_c_message_unpack(d, NULL, f->message_len, f->message);
}

/* ---- ending ---------------------------------------------------------------------------------------------------------------- */

static void call_free(struct call *k)
{
    request_cancel(&k->request);
    env_timer_close(&k->timer);
    if (k->watching) {
        stream_watch_remove(&k->watch);
    }
    if (k->stream != NULL) {
        stream_put(k->stream);
    }
    LIST_REMOVE(k, others);
    if (k->message != NULL) {
        protobuf_c_message_free_unpacked(k->message, NULL);
    }
    blob_release(k->request.payload);
    blob_release(k->request.prefix);
    free(k->packed);
    free(k);
}

static void call_finish(struct call *k, const struct sluice_result *r)
{
    sluice_call_cb cb = k->cb;
    void *user = k->user;
    call_free(k);
    cb(r, user);
}

static void call_fail(struct call *k, int code, const char *message, const char *hint)
{
    bool unknown = k->maybe || sluice_error_outcome(code) == SLUICE_UNKNOWN;
    char text[sizeof k->last_text];
    strncpy(text, message, sizeof text - 1);
    text[sizeof text - 1] = '\0';
    char hint_text[256] = "";
    strncpy(hint_text, hint, sizeof hint_text - 1);
    call_finish(k, &(struct sluice_result){.code = code, .outcome = unknown ? SLUICE_UNKNOWN : SLUICE_REJECTED, .message = text,
                                           .hint = hint_text, .attempts = k->attempts,
                                           .reason = error_reason_for(code, k->reason), .number = k->number});
}

void calls_drop(struct sluice_client *c)
{
    while (!LIST_EMPTY(&c->calls)) {
        call_fail(LIST_FIRST(&c->calls), SLUICE_E_SHUTTING_DOWN, "the client was closed", "");
    }
}

/* ---- trying ---------------------------------------------------------------------------------------------------------------- */

static void call_timer(struct env_timer *t)
{
    struct call *k = container_of(t, struct call, timer);
    client_slept(k->client, k->due_ns);
    call_try(k);
}

static void call_wait(struct call *k, uint64_t ms)
{
    uint64_t now = client_now_ns(k->client);
    uint64_t left = k->deadline_ns > now ? k->deadline_ns - now : 0, after_ns = min_u64(ms * 1000000u, left + 1);
    k->due_ns = env_now_ns(k->client->env) + after_ns;
    env_timer_start_ns(&k->timer, after_ns);
}

static void call_answered(struct request *r, const struct answer *a)
{
    struct call *k = container_of(r, struct call, request);
    k->attempts++;
    if (a->code == 0) {
        ProtobufCMessage *reply = answer_unpack(k->reply, a->frame);
        if (reply == NULL) {
            k->maybe = true;
            call_fail(k, SLUICE_E_PROTOCOL, "malformed reply", "");
            return;
        }
        call_finish(k, &(struct sluice_result){.code = 0, .outcome = SLUICE_DONE, .message = "", .hint = "", .attempts = k->attempts,
                                               .kind = a->frame->kind, .reply = reply, .payload = a->frame->payload, .payload_len = a->frame->payload_len});
        protobuf_c_message_free_unpacked(reply, NULL);
        return;
    }
    k->maybe = k->maybe || a->maybe;
    k->reason = a->reason;
    k->number = a->number;
    enum sluice_retry retry = sluice_error_retry(a->code);
    k->doubted = a->code == SLUICE_E_NOT_FOUND && k->stream != NULL;
    /* A migration reports the lack of space, and continues with its other streams. */
    if (a->code == SLUICE_E_NO_SPACE && k->request.kind == FRAME_PUT) {
        retry = SLUICE_RETRY_NEVER;
    }
    if ((retry == SLUICE_RETRY_NEVER && !k->doubted) || (a->maybe && k->once) || (a->code == SLUICE_E_THROTTLED && k->no_throttle_wait) ||
        (a->code == SLUICE_E_BUSY && k->no_busy_wait)) {
        call_fail(k, a->code, a->message, a->hint);
        return;
    }
    /* A node takes 3 s to say so. One more attempt that runs out of time would make an outcome that is sure by now unknown. */
    if (a->code == SLUICE_E_NO_CONTROLLER && !k->maybe && k->deadline_ns < client_now_ns(k->client) + LEADERLESS_MS * 1000000ull) {
        call_fail(k, a->code, a->message, a->hint);
        return;
    }
    if (k->stream != NULL && stopped_shard_ends_retries(k->stream, k->shard, k->attempts)) {
        call_fail(k, k->maybe ? SLUICE_E_UNKNOWN_OUTCOME : SLUICE_E_NOT_READY, STOPPED_MESSAGE, "");
        return;
    }
    k->client->stats.retries++;
    k->last_code = a->code;
    strncpy(k->last_text, a->message, sizeof k->last_text - 1);
    if (a->code == SLUICE_E_NOT_READY) {
        strncpy(k->not_ready, a->message, sizeof k->not_ready - 1);
    }
    k->failed = k->node;
    if (k->stream != NULL) {
        target_learn(&k->target, k->stream, k->shard, k->node, a);
    }
    uint64_t ms = a->retry_after_ms;
    if (ms == 0) {
        bool try_others =
            retry == SLUICE_RETRY_ELSEWHERE && k->attempts < k->client->owner->n_nodes;
        ms = try_others ? 0 : backoff_ms(k->client->env, k->attempts, WAIT_MIN_MS, WAIT_BASE_MS, WAIT_CAP_MS);
    }
    call_wait(k, ms);
}

/* Fills an empty stream_id, now that it is known. */
static void call_pack(struct call *k)
{
    for (unsigned i = 0; k->stream != NULL && i < k->message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &k->message->descriptor->fields[i];
        if (strcmp(f->name, "stream_id") == 0) {
            ProtobufCBinaryData *id = (ProtobufCBinaryData *)((char *)k->message + f->offset);
            if (id->len == 0) {
                id->data = xmalloc(sizeof k->stream->id); /* freed with the message */
                id->len = sizeof k->stream->id;
                memcpy(id->data, k->stream->id, id->len);
            }
            memcpy(k->stream_id, id->data, min_u64(id->len, sizeof k->stream_id));
        }
    }
    k->packed = message_pack(k->message, &k->request.packed_len);
    k->request.packed = k->packed;
    protobuf_c_message_free_unpacked(k->message, NULL);
    k->message = NULL;
}

static void call_try(struct call *k)
{
    struct sluice_client *c = k->client;
    uint64_t now = client_now_ns(c);
    env_timer_stop(&k->timer);
    if (k->deadline_ns == 0) {
        k->deadline_ns = now + k->timeout_ms * 1000000u; /* counts from the loop's turn, not from a call made outside of it */
    }
    if (now >= k->deadline_ns && k->doubted) {
        call_fail(k, SLUICE_E_NOT_READY,
                  "cannot determine whether the stream exists: no reachable node has it, and no "
                  "newer shard map is available",
                  "");
        return;
    }
    if (now >= k->deadline_ns) {
        int code = k->maybe ? SLUICE_E_TIMEOUT : k->last_code != 0 ? k->last_code : SLUICE_E_NO_CONNECTION;
        char unreachable[sizeof k->last_text];
        nodes_out_of_reach(c, unreachable, sizeof unreachable);
        bool nobody = code == SLUICE_E_NO_CONNECTION || code == SLUICE_E_TIMEOUT;
        bool is_cause = (nobody || code == SLUICE_E_NOT_LEADER) && unreachable[0] != '\0';
        const char *reason = is_cause ? unreachable
                             : k->last_text[0] != '\0'
                                 ? k->last_text
                                 : "timed out waiting for a reply from a node";
        char both[sizeof k->last_text];
        snprintf(both, sizeof both, "%s; another attempt: %.320s", k->not_ready, reason);
        call_fail(k, code, nobody && strstr(reason, k->not_ready) == NULL ? both : reason, "");
        return;
    }
    if (k->stream != NULL && !k->stream->known && k->watch.needs == NULL) {
        call_wait(k, (k->deadline_ns - now) / 1000000u + 1); /* the watch comes first */
        stream_refresh(k->stream);
        return;
    }
    if (k->message != NULL) {
        call_pack(k);
    }
    k->node = k->stream != NULL ? target_choose(&k->target, k->stream, k->shard, k->any) : node_in_turn(c, &k->turn, k->failed);
    k->request.timeout_ms = (uint32_t)min_u64(k->patient ? UINT32_MAX : c->options.request_timeout_ms, (k->deadline_ns - now) / 1000000u + 1);
    k->request.total_ms = k->total ? (k->deadline_ns - now) / 1000000u + 1 : 0;
    if (k->request.kind == FRAME_SIGN_ON && k->patient) {
        /* An abandoned attempt would lose a refresh token, so the deadline limits only retries. */
        k->request.timeout_ms = c->options.request_timeout_ms;
        k->request.total_ms = 0;
    }
    if (k->node == NULL || request_send(k->node, &k->request) != 0) {
        call_wait(k, backoff_ms(c->env, 1, WAIT_MIN_MS, WAIT_BASE_MS, WAIT_CAP_MS));
    }
}

/* By a map that is newer than the answer. */
static bool call_not_found(const struct call *k, int code)
{
    return code == SLUICE_E_NOT_FOUND || (code == 0 && (memcmp(k->stream_id, k->stream->id, sizeof k->stream_id) != 0 || stream_shard(k->stream, k->shard) == NULL));
}

static void call_map_changed(struct stream_watch *w, int code, const char *message)
{
    struct call *k = container_of(w, struct call, watch);
    if (k->doubted && call_not_found(k, code)) {
        call_fail(k, SLUICE_E_NOT_FOUND, k->last_text, "");
    } else if (code == 0 && !request_active(&k->request) && k->message != NULL) {
        call_try(k);
    } else if (code != 0 && !k->stream->known && k->message != NULL) {
        if (sluice_error_retry(code) == SLUICE_RETRY_NEVER) {
            call_fail(k, code, message, "");
        } else {
            k->last_code = code;
            stream_refresh(k->stream);
        }
    }
}

static bool call_needs_shard(const struct stream_watch *w, const struct shard *shard)
{
    return shard->id == container_of(w, struct call, watch)->shard;
}

/* ---- starting -------------------------------------------------------------------------------------------------------------- */

/* A copy of the message with its request_id and account filled in. */
static ProtobufCMessage *message_copy(struct sluice_client *c, const ProtobufCMessage *m)
{
    size_t n;
    uint8_t *packed = message_pack(m, &n);
    ProtobufCMessage *copy = protobuf_c_message_unpack(m->descriptor, NULL, n, packed);
    free(packed);
    for (unsigned i = 0; copy != NULL && i < copy->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &copy->descriptor->fields[i];
        ProtobufCBinaryData *id = (ProtobufCBinaryData *)((char *)copy + f->offset);
        if (strcmp(f->name, "request_id") == 0 && id->len == 0) {
            id->data = xmalloc(16);
            id->len = 16;
            env_random(c->env, id->data, 16);
        }
        char **account = (char **)((char *)copy + f->offset);
        if (strcmp(f->name, "account") == 0 && c->options.account != NULL && (*account)[0] == '\0') {
            *account = xstrdup(c->options.account); /* an empty one is protobuf-c's own, not to be freed */
        }
    }
    return copy;
}

int sluice_call(struct sluice_client *c, enum frame_kind kind, const ProtobufCMessage *message, const struct sluice_call_options *o,
                sluice_call_cb cb, void *user)
{
    int code = client_call_for(c, NULL, kind, message, o, cb, user);
    if (code == 0) { /* the new call is the first in the list, and has not started */
        LIST_FIRST(&c->calls)->total = client_timeout_is_total(c, o != NULL ? o->timeout_ms : 0);
    }
    return code;
}

int client_call_for(struct sluice_client *c, struct blob *prefix, enum frame_kind kind,
                    const ProtobufCMessage *message, const struct sluice_call_options *o,
                    sluice_call_cb cb, void *user)
{
    static const struct sluice_call_options defaults;
    o = o != NULL ? o : &defaults;
    const struct request_info *info = request_info((uint8_t)kind);
    if (info == NULL || message->descriptor != info->message || c->closing) {
        return SLUICE_E_INVALID;
    }
    /* A migration's put names its offset, so a retry cannot store it twice. */
    bool is_migration = kind == FRAME_PUT && ((const Sluice__Put *)message)->migration;
    if (info->sender != REQUEST_CALL && !is_migration) {
        return SLUICE_E_INVALID;
    }
    struct call *k = xcalloc(1, sizeof *k);
    *k = (struct call){.client = c, .reply = info->reply, .shard = o->shard, .turn = c->options.in_order ? 0 : c->turn++, .once = o->once, .no_throttle_wait = o->no_throttle_wait, .patient = o->patient, .no_busy_wait = o->no_busy_wait,
                       .cb = cb, .user = user};
    k->message = message_copy(c, message);
    if (k->message == NULL) {
        free(k);
        return SLUICE_E_MEMORY;
    }
    k->request.kind = (uint8_t)kind;
    k->request.done = call_answered;
    k->request.prefix = client_ref_prefix(c, prefix);
    if (o->payload_len > 0) {
        void *payload = xmalloc(o->payload_len);
        memcpy(payload, o->payload, o->payload_len);
        k->request.payload = blob_new(payload, o->payload_len);
    }
    k->timeout_ms = o->timeout_ms != 0 ? o->timeout_ms : c->options.call_timeout_ms;
    env_timer_init(c->env, &k->timer, call_timer);
    LIST_INSERT_HEAD(&c->calls, k, others);
    if (o->stream != NULL) {
        k->stream = stream_get(c, o->stream);
        k->watch.changed = call_map_changed;
        k->watch.needs = stream_keeps_shard(k->stream, k->shard) ? call_needs_shard : NULL;
        stream_watch_add(k->stream, &k->watch);
        k->watching = true;
    }
    env_timer_start_ns(&k->timer, 0); /* callbacks never run inside the call that started them */
    return 0;
}

int sluice_stream_create(struct sluice_client *c, const char *name, uint32_t shards, uint32_t retention_hours, uint32_t replicas,
                         sluice_call_cb cb, void *user)
{
    Sluice__StreamCreate m = SLUICE__STREAM_CREATE__INIT;
    m.name = (char *)(uintptr_t)name;
    m.shards = shards;
    m.retention_hours = retention_hours;
    m.replicas = replicas;
    return sluice_call(c, FRAME_STREAM_CREATE, &m.base, NULL, cb, user);
}

int sluice_stream_describe(struct sluice_client *c, const char *name, sluice_call_cb cb, void *user)
{
    Sluice__StreamDescribe m = SLUICE__STREAM_DESCRIBE__INIT;
    m.name = (char *)(uintptr_t)name;
    return sluice_call(c, FRAME_STREAM_DESCRIBE, &m.base, NULL, cb, user);
}

int sluice_stream_delete(struct sluice_client *c, const char *name, sluice_call_cb cb, void *user)
{
    Sluice__StreamDelete m = SLUICE__STREAM_DELETE__INIT;
    m.name = (char *)(uintptr_t)name;
    return sluice_call(c, FRAME_STREAM_DELETE, &m.base, NULL, cb, user);
}

int sluice_cluster_status(struct sluice_client *c, sluice_call_cb cb, void *user)
{
    Sluice__Empty m = SLUICE__EMPTY__INIT;
    return sluice_call(c, FRAME_CLUSTER_STATUS, &m.base, NULL, cb, user);
}
