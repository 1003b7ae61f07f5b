/* origin.c: see origin.h. */
#include "proto/origin.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "proto/base.h"

#define DIGITS "0123456789"
#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

enum { HOST_MAX = 255, PORT_MAX = 65535, PORT_DIGITS_MAX = 5 };

struct parsed_origin {
    struct origin_span scheme, host; /* an IPv6 address keeps its brackets */
    unsigned port;                   /* the scheme's default if none was specified */
};

/* ---- spans ---- */

static struct origin_span span_of(const char *s)
{
    return (struct origin_span){s, strlen(s)};
}

static struct origin_span span_skip(struct origin_span s, size_t n)
{
    return (struct origin_span){s.p + n, s.n - n};
}

/* Compares two spans ignoring case, as is right for schemes, host names and header names. */
static bool spans_equal(struct origin_span a, struct origin_span b)
{
    return a.n == b.n && (a.n == 0 || strncasecmp(a.p, b.p, a.n) == 0);
}

static bool span_is(struct origin_span s, const char *text)
{
    return spans_equal(s, span_of(text));
}

static bool span_contains(struct origin_span s, const char *text)
{
    return s.p != NULL && memmem(s.p, s.n, text, strlen(text)) != NULL;
}

/* Returns the length of the longest prefix that consists of these characters. */
static size_t span_prefix(struct origin_span s, const char *characters)
{
    size_t n = 0;
    while (n < s.n && s.p[n] != '\0' && strchr(characters, s.p[n]) != NULL) {
        n++;
    }
    return n;
}

/* ---- origins ---- */

/* Returns the length of the host name or bracketed IPv6 address at the start, or 0. */
static size_t host_length(struct origin_span s)
{
    if (s.n == 0 || s.p[0] != '[') {
        return span_prefix(s, LETTERS DIGITS "-._");
    }
    size_t n = 1 + span_prefix(span_skip(s, 1), DIGITS "abcdefABCDEF:.");
    return n > 1 && n < s.n && s.p[n] == ']' ? n + 1 : 0;
}

/* Parses "host" or "host:port". Returns false if it is neither. */
static bool authority_parse(struct origin_span scheme, struct origin_span s,
                            struct parsed_origin *out)
{
    size_t n = host_length(s);
    *out = (struct parsed_origin){scheme, {s.p, n}, span_is(scheme, "https") ? 443 : 80};
    if (n == 0 || n > HOST_MAX) {
        return false;
    }
    if (n == s.n) {
        return true;
    }
    struct origin_span port = span_skip(s, n + 1);
    if (s.p[n] != ':' || port.n > PORT_DIGITS_MAX || span_prefix(port, DIGITS) != port.n) {
        return false;
    }
    out->port = 0;
    for (size_t i = 0; i < port.n; i++) {
        out->port = 10 * out->port + (unsigned)(port.p[i] - '0');
    }
    return out->port > 0 && out->port <= PORT_MAX;
}

/* Parses "scheme://host[:port]". Browser extensions have schemes other than http and https. */
static bool origin_parse(struct origin_span s, struct parsed_origin *out)
{
    size_t n = span_prefix(s, LETTERS DIGITS "+-.");
    return n > 0 && s.n < ORIGIN_SIZE && s.n - n > 3 && memcmp(s.p + n, "://", 3) == 0 &&
           authority_parse((struct origin_span){s.p, n}, span_skip(s, n + 3), out);
}

static bool origins_equal(const struct parsed_origin *a, const struct parsed_origin *b)
{
    return spans_equal(a->scheme, b->scheme) && spans_equal(a->host, b->host) && a->port == b->port;
}

/* Returns true if no outsider's DNS server decides where the name leads. Browsers read a name of
 * digits and dots as an IPv4 address, and never resolve it. */
static bool host_is_trusted(struct origin_span host, const char *own_host)
{
    struct origin_span own = span_of(own_host != NULL ? own_host : "");
    own.n = host_length(own);
    return host.p[0] == '[' || span_prefix(host, DIGITS ".") == host.n ||
           span_is(host, "localhost") || spans_equal(host, own);
}

/* ---- the list ---- */

/* Stores the next entry and advances *list past it. Returns false at the end. */
static bool list_next(const char **list, struct origin_span *entry)
{
    if (*list == NULL) {
        return false;
    }
    entry->p = *list + strspn(*list, ", ");
    entry->n = strcspn(entry->p, ", ");
    *list = entry->p + entry->n;
    return entry->n > 0;
}

bool origin_list_check(const char *list, struct origin_span *invalid)
{
    struct parsed_origin parsed;
    while (list_next(&list, invalid)) {
        if (!span_is(*invalid, "*") && !origin_parse(*invalid, &parsed)) {
            return false;
        }
    }
    return true;
}

/* Returns true if the list has the page's origin, or the request's Host if `page` is NULL. Host is
 * compared without the scheme, which a proxy that terminates TLS hides. */
static bool list_contains(const char *list, const struct origin_span *page, struct origin_span host)
{
    struct origin_span entry;
    struct parsed_origin listed, wanted;
    while (list_next(&list, &entry)) {
        if (span_is(entry, "*")) {
            return true;
        }
        if (origin_parse(entry, &listed) &&
            (page != NULL ? origin_parse(*page, &wanted)
                          : authority_parse(listed.scheme, host, &wanted)) &&
            origins_equal(&listed, &wanted)) {
            return true;
        }
    }
    return false;
}

/* ---- requests ---- */

void origin_request_add_header(struct origin_request *r, struct origin_span name,
                               struct origin_span value)
{
#define FIELD(name, field) \
    { \
        {name, sizeof name - 1}, offsetof(struct origin_request, field) \
    }
    static const struct {
        struct origin_span name;
        size_t offset;
    } fields[] = {
        FIELD("host", host),
        FIELD("origin", origin),
        FIELD("sec-fetch-site", fetch_site),
        FIELD("sec-fetch-mode", fetch_mode),
        FIELD("sec-fetch-dest", fetch_dest),
        FIELD("user-agent", user_agent),
        FIELD("accept-language", accept_language),
        FIELD("accept-encoding", accept_encoding),
    };
#undef FIELD
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        if (spans_equal(name, fields[i].name)) {
            struct origin_span *field = (void *)((char *)r + fields[i].offset);
            *field = value.p != NULL ? value : span_of("");
            return;
        }
    }
}

bool origin_request_is_from_browser(const struct origin_request *r)
{
    if (r->origin.p != NULL || r->fetch_site.p != NULL) {
        return true;
    }
    /* Browsers send Origin with all other methods. They never send Sec-Fetch-Mode without
     * Sec-Fetch-Site, as fetch() of Node.js does, and pages cannot set either. */
    if ((!span_is(r->method, "GET") && !span_is(r->method, "HEAD")) || r->fetch_mode.p != NULL) {
        return false;
    }
    /* A GET over plain HTTP, as after rebinding, has none of those headers. All browsers have
     * "Gecko" in User-Agent, and PowerShell's "Mozilla/5.0 ..." does not. Some browsers let a page
     * replace User-Agent, but none lets it remove Accept-Language or choose Accept-Encoding (which
     * is "identity" in a range request). */
    return span_contains(r->user_agent, "Gecko") ||
           (r->accept_language.p != NULL && (span_contains(r->accept_encoding, "deflate") ||
                                             span_contains(r->accept_encoding, "identity")));
}

/* Returns true if a page of another origin loads the response as an image, script or frame. A link
 * that the user follows is harmless: the response replaces that page. */
static bool request_is_embedded(const struct origin_request *r)
{
    return r->fetch_site.p != NULL && !span_is(r->fetch_site, "same-origin") &&
           !span_is(r->fetch_site, "none") &&
           !(span_is(r->fetch_mode, "navigate") && span_is(r->fetch_dest, "document"));
}

bool origin_request_is_allowed(const struct origin_request *r, const struct origin_policy *policy,
                               char missing[ORIGIN_SIZE])
{
    missing[0] = '\0';
    if (!origin_request_is_from_browser(r)) {
        return true;
    }
    const char *scheme = r->tls ? "https" : "http";
    struct parsed_origin target, page;
    bool has_target = authority_parse(span_of(scheme), r->host, &target);
    bool trusted = has_target && host_is_trusted(target.host, policy->own_host);

    /* Under "Referrer-Policy: no-referrer" some browsers send "null" for the page's own origin. */
    bool withheld = span_is(r->origin, "null") && span_is(r->fetch_site, "same-origin");
    if (r->origin.p != NULL && !withheld) {
        bool named = origin_parse(r->origin, &page);
        if ((named && trusted && origins_equal(&page, &target)) ||
            list_contains(policy->allowed, &r->origin, r->host)) {
            return true;
        }
        snprintf(missing, ORIGIN_SIZE, "%.*s", named ? (int)r->origin.n : 0, r->origin.p);
        return false;
    }
    if (request_is_embedded(r)) {
        return list_contains(policy->allowed, &r->origin, r->host); /* only "*" matches */
    }
    if (trusted || list_contains(policy->allowed, NULL, r->host)) {
        return true;
    }
    if (has_target) {
        snprintf(missing, ORIGIN_SIZE, "%s://%.*s", scheme, (int)r->host.n, r->host.p);
    }
    return false;
}
