/* Ends a connection, so that its client connects again. */
#ifndef SLUICE_HTTP_CLOSE_H
#define SLUICE_HTTP_CLOSE_H

#include "server/http/http.h"

/* Closes the connection after the responses to `r` and to all other requests that have begun.
 * Announces that with "Connection: close" if the head is still unsent, or with GOAWAY. */
void http_close_after(struct http_request *r);
/* Like http_stream_reset(), but also breaks an HTTP/2 connection, at the end of this turn. */
void http_connection_abort(struct http_request *r);

#endif
