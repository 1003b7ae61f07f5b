/* Serves /api/stream_readers, the check before a stream is deleted. It sends the requests of
 * client/common/stream_readers.h on behalf of the caller, one at a time. */
#include <stdlib.h>

#include "client/common/stream_readers.h"
#include "proto/base.h"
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
};

static void free_readers_call(void *work)
{
    struct readers_call *r = work;
    if (r->control != NULL) {
        lane_control_forget(r->control);
    }
    readers_check_close(r->check);
    free(r);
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

/* The call may have ended, and `r` may be freed, when this returns. */
static void send_next_request(struct readers_call *r)
{
    struct console_call *k = r->call;
    if (k->console->closing > 0) {
        console_fail(k, SLUICE_E_SHUTTING_DOWN, NULL, NULL);
    } else if (!readers_check_next(r->check, &r->request)) {
        const struct stream_readers *found = readers_check_result(r->check);
        console_reply(k, json_pack("{s:o, s:o, s:o, s:s, s:s}", "active",
                                   reader_list_json(&found->active), "idle",
                                   reader_list_json(&found->idle), "writers",
                                   reader_list_json(&found->writers), "unknown", found->unknown,
                                   "denied", found->denied));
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
        struct readers_call *r = xcalloc(1, sizeof *r);
        r->call = k;
        r->check = readers_check_open(deletion.account, deletion.name);
        k->work = r;
        k->end = free_readers_call;
        send_next_request(r);
    }
}
