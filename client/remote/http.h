/* http.h: requests to servers outside the cluster: stores, functions, endpoints.
 *
 * A remote is one server with its connections. remote_call() blocks the calling thread; any number of
 * threads may call at the same time, each on a connection of its own. Stands on libcurl, which knows
 * proxies, TLS and how to use connections again. The process must ignore SIGPIPE.
 *
 * Requests go to this server alone: a redirect is an answer like any other, and nobody follows it. */
#ifndef SLUICE_REMOTE_HTTP_H
#define SLUICE_REMOTE_HTTP_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct remote;

/* Texts may be NULL or "" for their default. */
struct remote_options {
    /* URL: http or https, host, port, and a path that stands before all others. A query is for requests
     * without a path of their own. */
    const char *address;
    const char *user, *secret; /* of Basic authentication, or the keys of AWS's signature */
    const char *region;        /* of the signature; us-east-1 */
    const char *service;       /* of the signature, "s3"; without it requests are not signed */
    const char *ca;            /* PEM, not a file; the authorities of the system */
    bool no_verify;            /* accept any certificate of an https server */
    uint32_t connect_ms;       /* 0: 5,000 */
    uint32_t timeout_ms;       /* a whole request; 0: 60,000 */
    uint32_t connections_max;  /* further calls wait; 0: 64 */
};
/* Copies the options; no I/O. 0, or SLUICE_E_INVALID with why (static text). */
int remote_open(const struct remote_options *o, struct remote **out, const char **why);
/* No call may be under way. */
void remote_close(struct remote *r);
/* Closes the connections that no call is using. Any thread. */
void remote_close_idle(struct remote *r);

/* Returns the file with this machine's CA certificates, which remotes without `ca` trust. */
const char *remote_get_system_ca_file(void);

struct remote_header {
    const char *name, *value;
};

struct remote_request {
    const char *method; /* "GET" */
    const char *path;   /* encoded, with a leading '/'; NULL: all that the address has */
    const char *
        query; /* encoded, without '?'; NULL: none. Of signed ones: names in order, each with '=' */
    const struct remote_header *headers;
    size_t n_headers;
    const void *body;
    size_t body_len;
    size_t answer_max;             /* bytes of the answer's body; more is an error; 0: 1 MiB */
    uint32_t timeout_ms;           /* 0: the remote's */
    const atomic_bool *cancel;     /* true: the call ends soon; NULL: it cannot be ended */
    bool (*cancelled)(void *user); /* the same, asked some times a second; may be NULL */
    void *user;
};

struct remote_answer {
    int status;      /* HTTP's; 0: there was no whole answer */
    bool received;   /* without an answer: the server may have received the request */
    char error[256]; /* without an answer: why, in words */
    uint8_t *body;   /* ended by a NUL that body_len does not count */
    size_t body_len;
    uint64_t retry_after_ms; /* what the server asked for, up to an hour; 0: nothing */
    char *headers;           /* "name: value\n" each, names in lower case */
};
/* 0: there is an answer, of whatever status. Else SLUICE_E_TIMEOUT, _NO_CONNECTION, _TOO_LARGE, _UNAUTHENTICATED
 * (TLS), _SHUTTING_DOWN (cancelled) or _INVALID (path, query or a header would make another request of it).
 * remote_answer_free() is needed in any case. Never tries again by itself, but for a connection that was idle
 * and that the server closes before it answers anything. */
int remote_call(struct remote *r, const struct remote_request *q, struct remote_answer *a);
void remote_answer_free(struct remote_answer *a);
/* The value of a header, in the answer; NULL: it has none. *len: without the line's end. */
const char *remote_answer_header(const struct remote_answer *a, const char *name, size_t *len);

#endif
