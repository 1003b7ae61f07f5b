/* origin.h: decides which requests from web pages an HTTP listener without authentication serves.
 *
 * Such a listener trusts everyone who can reach it, and a browser lets every page that it shows
 * reach it. Requests from browsers are therefore served only if they come from
 *
 *   - a listed origin, or
 *   - a page of the listener itself, under a name that nobody else can point at it (DNS rebinding):
 *     an IP address, localhost, or the host name that the listener was configured with.
 *
 * Requests from other programs are always served. The rules assume that GET and HEAD change
 * nothing: over plain HTTP a browser may send them for a foreign page without naming the page, but
 * it does not let that page read the response.
 *
 * All functions are pure. */
#ifndef SLUICE_ORIGIN_H
#define SLUICE_ORIGIN_H

#include <stdbool.h>
#include <stddef.h>

enum { ORIGIN_SIZE = 280 }; /* holds "https://", a host name, a port and the NUL */

/* Borrowed bytes, not NUL-terminated. p is NULL if the header is absent. */
struct origin_span {
    const char *p;
    size_t n;
};

/* The parts of an HTTP request on which the decision depends. Set `method` and `tls`, zero the
 * rest, and pass each header to origin_request_add_header(). */
struct origin_request {
    struct origin_span method;
    bool tls;
    struct origin_span host, origin, fetch_site, fetch_mode, fetch_dest;
    struct origin_span user_agent, accept_language, accept_encoding;
};

struct origin_policy {
    /* allowed origins, as a list that origin_list_check() accepts; NULL is the empty list */
    const char *allowed;
    const char *own_host; /* the listener's configured "host" or "host:port"; may be NULL */
};

/* Stores the header if the decision depends on it. The request then points into value. */
void origin_request_add_header(struct origin_request *r, struct origin_span name,
                               struct origin_span value);

/* Returns true if the request has headers that identify a browser. No page can hide them all. */
bool origin_request_is_from_browser(const struct origin_request *r);

/* Returns true if the request may be served. Otherwise `missing` is the list entry that would allow
 * it, or "" if the request names no origin that can be listed. It needs no quoting in JSON. */
bool origin_request_is_allowed(const struct origin_request *r, const struct origin_policy *policy,
                               char missing[ORIGIN_SIZE]);

/* Validates a list such as "https://app.example,http://localhost:3000". The entry "*" stands for
 * every origin. Returns false and points `invalid` at the first entry that is not an origin. */
bool origin_list_check(const char *list, struct origin_span *invalid);

#endif
