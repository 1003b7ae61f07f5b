/* Sends away the clients for which a stalled node's map is too old. */
#ifndef SLUICE_CALL_DISMISS_H
#define SLUICE_CALL_DISMISS_H

#include "server/aws/endpoint/call.h"
#include "server/http/http_close.h"

/* Call it if the lane's map lacks something that the call needs. A withdrawn node may not get a
 * newer map for hours, and SDKs retry on the same connection, so that ends after the response.
 * Returns true in that case. */
static inline bool call_dismiss_if_withdrawn(struct call *c)
{
    if (c->k->lane->withdrawn && c->http != NULL) {
        http_close_after(c->http);
    }
    return c->k->lane->withdrawn;
}

#endif
