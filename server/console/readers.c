/* Checks for readers before the JSON API deletes a stream, and serves /api/stream_readers. It sends
 * the requests of client/common/stream_readers.h on behalf of the caller, one at a time. */
#include <stdio.h>
#include <stdlib.h>

#include "client/common/stream_readers.h"
#include "proto/base.h"
#include "proto/internal_stream.h"
#include "proto/message.h"
#include "proto/requests.h"
#include "proto/unpack.h"
#include "server/console/console_impl.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"
#include "server/state/cluster_map.h"

enum { CALL_TIMEOUT_MS = 15000 };

struct readers_call {
    struct console_call *call;
    struct readers_check *check;
    struct readers_request request;
    struct lane_control *control; /* the controller request in flight, or NULL */
    char stream[NAME_MAX_LEN + 1];
    struct loss_check_result result; /* zero if the readers are only listed */
};

void readers_call_free(struct readers_call *r)
{
    if (r == NULL) {
        return;
    }
    if (r->control != NULL) {
        lane_control_forget(r->control);
    }
    if (r->check != NULL) {
        readers_check_close(r->check);
    }
    free(r);
}

static void free_readers_call(void *work)
{
    readers_call_free(work);
}

static json_t *reader_list_json(const struct reader_list *list)
{
    json_t *readers = json_array();
    for (unsigned i = 0; i < list->n && i < READERS_NAMED_MAX; i++) {
        json_array_append_new(readers, json_string(list->text[i]));
    }
    return json_pack("{s:I, s:o}", "count", (json_int_t)list->n, "readers", readers);
}

static void send_next_request(struct readers_call *r);

static void on_controller_reply(void *arg, uint8_t kind, const void *message, size_t len)
{
    struct readers_call *r = arg;
    r->control = NULL;
    const ProtobufCMessageDescriptor *type =
        kind == FRAME_ERROR ? &sluice__error__descriptor : request_info(r->request.kind)->reply;
    ProtobufCMessage *m = protobuf_c_message_unpack(type, unpack_memory(), len, message);
    const Sluice__Error *e = (const Sluice__Error *)m;
    if (m == NULL || (kind == FRAME_ERROR && e->code == 0)) {
        readers_check_reply(r->check, SLUICE_E_PROTOCOL, "", NULL);
    } else if (kind == FRAME_ERROR) {
        readers_check_reply(r->check, (int)e->code, e->message, NULL);
    } else {
        readers_check_reply(r->check, 0, "", m);
    }
    protobuf_c_message_free_unpacked(m, NULL);
    send_next_request(r);
}

static void on_client_reply(const struct sluice_result *result, void *user)
{
    struct readers_call *r = user;
    struct console_call *k = r->call;
    if (k->http != NULL) {
        readers_check_reply(r->check, result->code, result->message, result->reply);
        send_next_request(r);
    }
    console_release(k);
}

static void send_by_client(struct readers_call *r)
{
    struct console_call *k = r->call;
    struct sluice_call_options *o = &r->request.options;
    o->timeout_ms = o->timeout_ms != 0 ? o->timeout_ms : CALL_TIMEOUT_MS;
    console_hold(k);
    int code = front_call(k->client, r->request.kind, r->request.message, o, on_client_reply, r);
    if (code != 0) {
        console_fail(k, code, NULL, NULL);
        console_release(k);
    }
}

static void finish_check(struct readers_call *r)
{
    const struct stream_readers *found = readers_check_result(r->check);
    char err[ERR_MAX];
    if (r->result.proceed == NULL) {
        console_reply(r->call, json_pack("{s:o, s:o, s:o, s:s, s:s}", "active",
                                         reader_list_json(&found->active), "idle",
                                         reader_list_json(&found->idle), "writers",
                                         reader_list_json(&found->writers), "unknown",
                                         found->unknown, "denied", found->denied));
    } else if (found->active.n > 0) {
        err_set(err, "stream '%.128s' was not deleted, because it is read by %.300s%s", r->stream,
                found->active.text[0], found->active.n > 1 ? " and others" : "");
        console_refuse_loss(r->call, err);
    } else if (found->unknown[0] != '\0') {
        err_set(err, "stream '%.128s' was not deleted: %.340s", r->stream, found->unknown);
        console_refuse_loss(r->call, err);
    } else {
        r->result.proceed(r->result.arg);
    }
}

/* The call may have ended, and `r` may be freed, when this returns. */
static void send_next_request(struct readers_call *r)
{
    struct console_call *k = r->call;
    bool is_first = r->request.message == NULL; /* it must not end the call */
    if (k->console->closing > 0 && !is_first) {
        console_fail(k, SLUICE_E_SHUTTING_DOWN, NULL, NULL);
    } else if (!readers_check_next(r->check, &r->request)) {
        finish_check(r);
    } else if (request_info(r->request.kind)->control) {
        size_t len;
        uint8_t *bytes = message_pack(r->request.message, &len);
        const struct control_as as = {.caller = &k->caller};
        r->control = lane_control(k->console->lane, r->request.kind, bytes, len, &as,
                                  on_controller_reply, r);
        free(bytes);
    } else {
        send_by_client(r);
    }
}

struct readers_call *readers_check_start(struct console_call *k, const char *account,
                                         const char *stream, struct loss_check_result result)
{
    struct readers_call *r = xmalloc(sizeof *r);
    *r = (struct readers_call){
        .call = k, .check = readers_check_open(account, stream), .result = result};
    snprintf(r->stream, sizeof r->stream, "%s", stream);
    send_next_request(r); /* the first one goes to the controller */
    return r;
}

/* ---- applications ---- */

static void on_application(const struct sluice_result *result, void *user)
{
    struct readers_call *r = user;
    struct console_call *k = r->call;
    const Sluice__ApplicationReply *reply = (const Sluice__ApplicationReply *)result->reply;
    char err[ERR_MAX];
    if (result->code == 0 && reply->application != NULL && reply->application->n_workers > 0) {
        err_set(err, "application '%.128s' was not deleted, because it has live consumer instances",
                internal_stream_key(r->stream));
        console_refuse_loss(k, err);
    } else if (result->code != 0 && result->code != SLUICE_E_DENIED) {
        err_set(err, "application '%.128s' was not deleted: cannot check for live instances (%s)",
                internal_stream_key(r->stream), sluice_error_text(result->code));
        console_refuse_loss(k, err);
    } else if (k->http != NULL) {
        r->result.proceed(r->result.arg);
    }
    console_release(k);
}

struct readers_call *instances_check_start(struct console_call *k, const char *stream,
                                           struct loss_check_result result)
{
    const Sluice__Application m = SLUICE__APPLICATION__INIT;
    const struct sluice_call_options o = {.stream = stream, .timeout_ms = CALL_TIMEOUT_MS};
    struct readers_call *r = xmalloc(sizeof *r);
    *r = (struct readers_call){.call = k, .result = result};
    snprintf(r->stream, sizeof r->stream, "%s", stream);
    int code = front_call(k->client, FRAME_APPLICATION, &m.base, &o, on_application, r);
    if (code != 0) {
        free(r);
        return NULL;
    }
    console_hold(k);
    return r;
}

/* ---- /api/stream_readers ---- */

void stream_readers_request(struct console_call *k)
{
    static const struct console_member members[] = {{"stream", CONSOLE_TEXT, 0, 0}};
    if (!console_check_input(k, members, ARRAY_LEN(members))) {
        return;
    }
    Sluice__StreamDelete deletion = SLUICE__STREAM_DELETE__INIT;
    deletion.account = (char *)console_account(k);
    deletion.name = (char *)console_text(k, "stream");
    if (deletion.name[0] == '\0') {
        console_fail(k, SLUICE_E_INVALID, "'stream' is missing", NULL);
        return;
    }
    const struct cluster_map *map = k->console->lane->map;
    char err[ERR_MAX] = "";
    int code = lane_authorize_message(k->console->lane, &k->caller, FRAME_STREAM_DELETE,
                                      &deletion.base, err);
    if (code != 0) {
        console_fail(k, code, err, NULL);
    } else if (map != NULL && cluster_map_stream(map, deletion.account, deletion.name) == NULL) {
        console_fail(k, SLUICE_E_NOT_FOUND, "there is no stream of that name", NULL);
    } else if (console_client(k) != NULL) {
        k->end = free_readers_call;
        k->work =
            readers_check_start(k, deletion.account, deletion.name, (struct loss_check_result){0});
    }
}
