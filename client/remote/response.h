/* response.h: assembles an HTTP response from the pieces that libcurl delivers. Used by http.c. */
#ifndef SLUICE_REMOTE_RESPONSE_H
#define SLUICE_REMOTE_RESPONSE_H

#include "client/remote/http.h"

struct response_builder {
    struct remote_response *a;
    const struct remote_sink *sink;         /* may be NULL */
    size_t max;                             /* maximum size of the body, in bytes */
    size_t body_capacity, headers_capacity; /* allocated sizes of the body and header buffers */
    size_t headers_len;
    bool begun;     /* a status line has arrived */
    bool succeeded; /* the last status line has a status of 2xx */
    bool too_large; /* the body exceeded `max`, or the headers exceeded 64 KiB */
};

/* Appends data to the response's body. Returns false if the body would exceed its limit. */
bool response_add_body(struct response_builder *g, const void *data, size_t n);
/* Adds a header line, given with its line terminator. Returns false if the headers would exceed 64
 * KiB. */
bool response_add_header(struct response_builder *g, const char *line, size_t n);

#endif
