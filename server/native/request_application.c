/* request_application.c: routes an application's requests to the lane of its shard, where they are
 * decoded and served. */
#include <string.h>

#include "proto/unpack.h"
#include "server/application/application.h"
#include "server/shard/shard.h"
#include "sluice.pb-c.h"

bool request_read_shard(struct request *r, const struct frame *f)
{
    const ProtobufCMessageDescriptor *d = request_info(r->kind)->message;
    ProtobufCMessage *m = protobuf_c_message_unpack(d, unpack_memory(), f->message_len, f->message);
    if (m == NULL) {
        return false;
    }
    const char *fields = (const char *)m;
    const ProtobufCBinaryData *id = (const ProtobufCBinaryData *)(fields + d->fields[0].offset);
    bool ok = id->len == sizeof r->stream_id;
    if (ok) {
        memcpy(r->stream_id, id->data, id->len);
        memcpy(&r->shard, fields + d->fields[1].offset, sizeof r->shard);
    }
    protobuf_c_message_free_unpacked(m, NULL);
    return ok;
}

void request_application(struct request *r, const struct frame *f)
{
    if (!request_read_shard(r, f)) {
        request_error(r, SLUICE_E_PROTOCOL, "malformed message", 0, 0);
        return;
    }
    r->front_use = r->kind == FRAME_APPLICATION         ? FRONT_USE_POLL
                   : r->kind == FRAME_APPLICATION_RESET ? FRONT_USE_RESET
                                                        : FRONT_USE_NONE;
    if (request_keep_message(r, f)) {
        request_to_shard(r, application_request);
    }
}
