/* See request_series.h. */
#include "client/common/request_series.h"

void request_series_run(struct request_series *s, struct sluice *handle,
                        void (*wait)(const struct series_request *r))
{
    for (struct series_request r; s->next(s, &r);) {
        ProtobufCMessage *reply = NULL;
        wait(&r);
        int code = sluice_request(handle, r.kind, r.message, &r.options, &reply);
        s->reply(s, code, sluice_message(handle), reply);
        protobuf_c_message_free_unpacked(reply, NULL);
    }
}
