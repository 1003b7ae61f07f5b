/* run_series.c: see run_series.h. */
#include "client/query/shell/run_series.h"

#include <stdio.h>
#include <unistd.h>

int streams_run_series(struct streams *streams, struct request_series *s)
{
    struct sluice *handle;
    int code = streams_acquire_connection(streams, &handle);
    if (code != 0) {
        return code;
    }
    for (struct series_request r; s->next(s, &r);) {
        ProtobufCMessage *reply = NULL;
        if (r.notice != NULL) {
            fprintf(stderr, "sluice sql: %s\n", r.notice);
        }
        usleep(r.delay_ms * 1000);
        code = sluice_request(handle, r.kind, r.message, &r.options, &reply);
        s->reply(s, code, sluice_message(handle), reply);
        protobuf_c_message_free_unpacked(reply, NULL);
    }
    streams_release_connection(streams, handle);
    return 0;
}
