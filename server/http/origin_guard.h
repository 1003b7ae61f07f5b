/* origin_guard.h: applies proto/origin.h to the requests of a node's HTTP server, and responds to
 * those that it refuses. A guard belongs to one event loop. */
#ifndef SLUICE_HTTP_ORIGIN_GUARD_H
#define SLUICE_HTTP_ORIGIN_GUARD_H

#include <stdbool.h>
#include <stdint.h>

#include "proto/origin.h"
#include "server/http/http.h"
#include "server/log.h"

struct origin_guard {
    bool enabled; /* false if callers authenticate; the guard then refuses nothing */
    struct origin_policy policy;
    const struct log *log;
    uint64_t *refused_total;
    struct log_limit log_limit;
};

/* Returns true if the policy allows the request, whether the guard is enabled or not. */
bool origin_guard_trusts(const struct origin_guard *g, const struct http_request *r);

/* Returns true if the request must not be served. Counts and logs the refusal; the caller responds.
 * The request's headers are enough, so this works before its body has arrived. */
bool origin_guard_rejects(struct origin_guard *g, const struct http_request *r);

/* Returns true if the request may be served. Otherwise the request has ended with status 403. */
bool origin_guard_admit(struct origin_guard *g, struct http_request *r);

#endif
