/* http.h: a function that is an address: Lambda's Invoke as a POST to it, whose body is the event. */
#ifndef SLUICE_FUNCTION_HTTP_H
#define SLUICE_FUNCTION_HTTP_H

#include "client/worker/functions/functions.h"
#include "proto/util/err.h"
#include "sluice.pb-c.h"

struct http_function;

/* c: of kind HTTP. 0, or -1 and why. */
int http_function_open(const Sluice__Connection *c, struct http_function **out, char why[ERR_MAX]);
void http_function_close(struct http_function *h); /* may be NULL; no call is under way */
/* Closes the connections that no call is using. `h` may be NULL. Any thread. */
void http_function_close_idle(struct http_function *h);
/* Of the call, account, name and wait_ms do not matter. Any thread. */
void http_function_call(struct http_function *h, const struct function_call *c, uint32_t timeout_ms,
                        struct function_answer *out);

#endif
