/* Requests to the controller on behalf of a call's caller. All attempts carry the same request id,
 * so a change takes effect at most once. */
#include "proto/error_reason.h"
#include "proto/message.h"
#include "proto/unpack.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"
#include "server/kafka/connection.h"
#include "sluice.pb-c.h"

enum {
    RETRY_DELAY_MS = 100,
    RETRY_FOR_MS = 7000, /* the last attempt can take 3 s more to find that there is no leader */
    MAP_POLL_MS = 2,
    MAP_WAIT_MS = 2000,
    REQUEST_ID_SIZE = 16
};

struct kafka_control {
    LIST_ENTRY(kafka_control) link;
    struct kafka_call *call;
    uint8_t kind;
    uint8_t *message;
    size_t len;
    struct lane_control *attempt; /* NULL unless one is in flight */
    struct env_timer timer;
    uint64_t deadline_ms; /* for retries, and after the reply for the map */
    bool unknown;         /* an attempt may have taken effect */
    ProtobufCMessage *reply;
    kafka_control_done done;
    void *arg;
};

/* Returns the address of a message's field, or NULL if it has none of this name. */
static void *find_field(ProtobufCMessage *m, const char *name)
{
    const ProtobufCFieldDescriptor *f =
        protobuf_c_message_descriptor_get_field_by_name(m->descriptor, name);
    return f != NULL ? (char *)m + f->offset : NULL;
}

static void abandon_attempt(struct kafka_control *c)
{
    if (c->attempt != NULL) {
        lane_control_forget(c->attempt);
        c->attempt = NULL;
        c->unknown = true;
    }
}

static void free_control(struct kafka_control *c)
{
    abandon_attempt(c);
    env_timer_close(&c->timer);
    protobuf_c_message_free_unpacked(c->reply, NULL);
    free(c->message);
    free(c);
}

static void complete(struct kafka_control *c, int code, const Sluice__Error *error)
{
    if (code != 0 && c->unknown) {
        code = SLUICE_E_TIMEOUT;
        error = NULL;
    }
    const char *message = error != NULL ? error->message : "";
    const struct kafka_control_result result = {
        code, message[0] != '\0' ? message : sluice_error_text(code), c->reply,
        error_get_reason(error, NULL)};
    LIST_REMOVE(c, link);
    c->done(c->call, &result, c->arg);
    free_control(c);
}

static void wait_for_map(struct kafka_control *c)
{
    const struct lane *l = c->call->lane;
    const uint64_t *version = find_field(c->reply, "map_version");
    /* The lane receives the parsed users and ACLs separately from the map that has them. */
    bool has_access = l->access == NULL || l->map->access == NULL ||
                      access_version(l->access) >= l->map->access->version;
    if (version == NULL || (l->map->version >= *version && has_access) || c->call->canceled ||
        env_now_ms(l->env) >= c->deadline_ms) {
        complete(c, 0, NULL);
    } else {
        env_timer_start_ms(&c->timer, MAP_POLL_MS);
    }
}

static void handle_error(struct kafka_control *c, const Sluice__Error *error)
{
    int code = error != NULL && error->code != 0 ? (int)error->code : SLUICE_E_INTERNAL;
    c->unknown |= sluice_error_outcome(code) == SLUICE_UNKNOWN;
    bool outdated = code == SLUICE_E_CONFLICT && c->kind == FRAME_STREAM_UPDATE;
    if (sluice_error_retry(code) != SLUICE_RETRY_NEVER && !outdated && code != SLUICE_E_STALE &&
        code != SLUICE_E_SHUTTING_DOWN && env_now_ms(c->call->lane->env) < c->deadline_ms) {
        env_timer_start_ms(&c->timer, RETRY_DELAY_MS);
    } else {
        complete(c, code, error);
    }
}

static void on_reply(void *arg, uint8_t kind, const void *message, size_t len)
{
    struct kafka_control *c = arg;
    c->attempt = NULL;
    if (kind == FRAME_ERROR) {
        Sluice__Error *error = sluice__error__unpack(unpack_memory(), len, message);
        handle_error(c, error);
        sluice__error__free_unpacked(error, NULL);
        return;
    }
    c->reply =
        protobuf_c_message_unpack(request_info(c->kind)->reply, unpack_memory(), len, message);
    if (c->reply == NULL) {
        handle_error(c, NULL);
        return;
    }
    c->deadline_ms = env_now_ms(c->call->lane->env) + MAP_WAIT_MS;
    wait_for_map(c);
}

static void send_attempt(struct kafka_control *c)
{
    /* The controller recognizes a front by the named action. It still authorizes the caller. */
    const struct rights rights = lane_rights(c->call->lane);
    struct rights_asked asked = {0};
    char unused[ERR_MAX];
    if (c->kind == FRAME_STREAM_CREATE) {
        rights_message(&rights, c->call->caller, c->kind, c->message, c->len, &asked, unused);
    }
    const struct control_as as = {
        .caller = c->call->caller, .action = asked.action, .resource = asked.resource};
    c->attempt = lane_control(c->call->lane, c->kind, c->message, c->len, &as, on_reply, c);
}

static void on_timer(struct env_timer *timer)
{
    struct kafka_control *c = container_of(timer, struct kafka_control, timer);
    if (c->reply != NULL) {
        wait_for_map(c);
    } else if (c->call->canceled) {
        Sluice__Error closed = SLUICE__ERROR__INIT;
        closed.message = (char *)"the connection has closed";
        complete(c, SLUICE_E_SHUTTING_DOWN, &closed);
    } else {
        send_attempt(c);
    }
}

static void pack_request(struct kafka_control *c, ProtobufCMessage *message)
{
    uint8_t id[REQUEST_ID_SIZE];
    ProtobufCBinaryData *request_id = find_field(message, "request_id");
    const char **account = find_field(message, "account");
    if (request_id != NULL) {
        env_random(c->call->lane->env, id, sizeof id);
        *request_id = (ProtobufCBinaryData){sizeof id, id};
    }
    if (account != NULL) {
        *account = c->call->account;
    }
    c->message = message_pack(message, &c->len);
    if (request_id != NULL) {
        *request_id = (ProtobufCBinaryData){0};
    }
}

void kafka_call_control(struct kafka_call *call, enum frame_kind kind, ProtobufCMessage *message,
                        kafka_control_done done, void *arg)
{
    struct env *env = call->lane->env;
    struct kafka_control *c = xmalloc(sizeof *c);
    *c = (struct kafka_control){.call = call,
                                .kind = (uint8_t)kind,
                                .deadline_ms = env_now_ms(env) + RETRY_FOR_MS,
                                .done = done,
                                .arg = arg};
    if (env_timer_init(env, &c->timer, on_timer) != 0) {
        free(c);
        env_fatal(env, ENV_EXIT_MEMORY, "cannot create a timer");
        return;
    }
    pack_request(c, message);
    LIST_INSERT_HEAD(&kafka_exchange_of(call)->controls, c, link);
    if (call->canceled) {
        env_timer_start_ms(&c->timer, 0);
    } else {
        send_attempt(c);
    }
}

void kafka_controls_cancel(struct kafka_exchange *x)
{
    struct kafka_control *c;
    LIST_FOREACH(c, &x->controls, link)
    {
        abandon_attempt(c);
        env_timer_start_ms(&c->timer, 0);
    }
}

void kafka_controls_drop(struct kafka_exchange *x)
{
    struct kafka_control *c, *next;
    LIST_FOREACH_SAFE(c, &x->controls, link, next)
    {
        free_control(c);
    }
    LIST_INIT(&x->controls);
}
