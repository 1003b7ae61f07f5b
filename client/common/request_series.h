/* A check that consists of ordinary requests, one at a time. It does no I/O itself, so the command
 * line, the SQL shell and the JSON API all run the same code, each on behalf of its caller.
 *
 *   struct series_request request;
 *   while (series->next(series, &request)) {
 *       ... send it, then call series->reply()
 *   } */
#ifndef SLUICE_COMMON_REQUEST_SERIES_H
#define SLUICE_COMMON_REQUEST_SERIES_H

#include <stdbool.h>

#include "client/sluice.h"

/* Valid until its reply is passed to the series. */
struct series_request {
    enum frame_kind kind;
    const ProtobufCMessage *message;
    struct sluice_call_options options;
    unsigned delay_ms;  /* to wait before sending it */
    const char *notice; /* for the user before that delay, or NULL */
};

struct request_series {
    /* Fills in the next request. Returns false if the check is complete. */
    bool (*next)(struct request_series *s, struct series_request *out);
    /* Accepts its outcome: 0 and the reply, or a SLUICE_E_ code and its message. */
    void (*reply)(struct request_series *s, int code, const char *message,
                  const ProtobufCMessage *reply);
};

/* Sends all requests, and blocks. `wait` is called before each, for its notice and its delay. */
void request_series_run(struct request_series *s, struct sluice *handle,
                        void (*wait)(const struct series_request *r));

#endif
