/* See series.h. */
#include "server/console/series.h"

#include <stdlib.h>

#include "proto/base.h"
#include "proto/message.h"
#include "proto/requests.h"
#include "proto/unpack.h"
#include "server/control/controller.h"
#include "server/control/lane_control.h"

enum { CALL_TIMEOUT_MS = 15000 };

static void schedule_request(struct series_run *r)
{
    if (!r->series->next(r->series, &r->request)) {
        r->request = (struct series_request){0};
    }
    env_timer_start_ms(&r->timer, r->skips_delays ? 0 : r->request.delay_ms);
}

static void on_controller_reply(void *arg, uint8_t kind, const void *message, size_t len)
{
    struct series_run *r = arg;
    r->control = NULL;
    const ProtobufCMessageDescriptor *type =
        kind == FRAME_ERROR ? &sluice__error__descriptor : request_info(r->request.kind)->reply;
    ProtobufCMessage *m = protobuf_c_message_unpack(type, unpack_memory(), len, message);
    const Sluice__Error *e = (const Sluice__Error *)m;
    if (m == NULL || (kind == FRAME_ERROR && e->code == 0)) {
        r->series->reply(r->series, SLUICE_E_PROTOCOL, "", NULL);
    } else if (kind == FRAME_ERROR) {
        r->series->reply(r->series, (int)e->code, e->message, NULL);
    } else {
        r->series->reply(r->series, 0, "", m);
    }
    protobuf_c_message_free_unpacked(m, NULL);
    schedule_request(r);
}

static void on_client_reply(const struct sluice_result *result, void *user)
{
    struct series_run *r = user;
    if (r->call->http != NULL) {
        r->series->reply(r->series, result->code, result->message, result->reply);
        schedule_request(r);
    }
    console_release(r->call);
}

static void send_by_client(struct series_run *r)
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

static void send_request(struct env_timer *timer)
{
    struct series_run *r = container_of(timer, struct series_run, timer);
    struct console_call *k = r->call;
    if (k->console->closing > 0 || k->http == NULL) {
        console_fail(k, SLUICE_E_SHUTTING_DOWN, NULL, NULL);
    } else if (r->request.message == NULL) {
        r->done(r);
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

int series_run_start(struct series_run *r)
{
    if (env_timer_init(r->call->console->lane->env, &r->timer, send_request) != 0) {
        return SLUICE_E_MEMORY;
    }
    schedule_request(r);
    return 0;
}

void series_run_close(struct series_run *r)
{
    if (r->control != NULL) {
        lane_control_forget(r->control);
    }
    env_timer_close(&r->timer);
}
