/* query_response.h: writes CloudWatch responses in the protocol of the request: XML, JSON or
 * CBOR. */
#ifndef SLUICE_QUERY_QUERY_RESPONSE_H
#define SLUICE_QUERY_QUERY_RESPONSE_H

#include "proto/util/cursor.h"
#include "server/aws/endpoint/call.h"

enum { QUERY_DEPTH_MAX = 8 };

struct query_response {
    struct call *c;
    struct aws_writer *w; /* writer for JSON or CBOR; NULL for XML */
    struct out_buffer xml;
    const char *names[QUERY_DEPTH_MAX]; /* names of the open elements */
    bool lists[QUERY_DEPTH_MAX];
    unsigned depth;
};

void query_response_begin(struct query_response *a, struct call *c);
/* Finishes the response and sends it. */
void query_response_send(struct query_response *a);
/* Sends the response of an operation that returns no data. */
void query_response_send_empty(struct call *c);

/* The following functions write one value. Pass NULL as `name` for an entry of a list. */
void query_object(struct query_response *a, const char *name);
void query_list(struct query_response *a, const char *name);
void query_end(struct query_response *a);
void query_put_text(struct query_response *a, const char *name, const char *text);
void query_put_number(struct query_response *a, const char *name, double v);
void query_put_time(struct query_response *a, const char *name, uint64_t ms);
/* Writes one entry of a map from strings to numbers. */
void query_put_pair(struct query_response *a, const char *key, double v);

/* Copies `text` to `out` with XML's special characters and line breaks escaped, and other control
 * characters removed. Truncates it to fit. */
void query_escape(char *out, size_t size, const char *text);

#endif
