/* http.h: calls a function that is an HTTP endpoint, with a POST whose body is the event, as in
 * Lambda's Invoke. */
#ifndef SLUICE_FUNCTION_HTTP_H
#define SLUICE_FUNCTION_HTTP_H

#include "client/worker/functions/functions.h"
#include "proto/util/err.h"
#include "sluice.pb-c.h"

struct http_function;

/* Creates a client for `c`, which must be an HTTP connection. Returns 0, or -1 with a message in
 * `err`. */
int http_function_open(const Sluice__Connection *c, struct http_function **out, char err[ERR_MAX]);
void http_function_close(struct http_function *h); /* `h` may be NULL; no call may be in flight */
/* Closes the connections that no call is using. `h` may be NULL. Any thread. */
void http_function_close_idle(struct http_function *h);
/* Posts the call's event to the endpoint and fills `out`. Ignores the call's account, name and
 * wait_ms. Thread-safe. */
void http_function_call(struct http_function *h, const struct function_call *c, uint32_t timeout_ms,
                        struct function_result *out);

#endif
