/* sign.h: computes the AWS Signature Version 4 headers of a request. Used by http.c. */
#ifndef SLUICE_REMOTE_SIGN_H
#define SLUICE_REMOTE_SIGN_H

#include <stdbool.h>
#include <stdint.h>

#include "client/remote/http.h"

enum { SIGN_HEADERS = 3, SIGN_HEADERS_MAX = 32, SIGN_TEXT = 2048 };

struct sign_request {
    const char *method, *path, *query;   /* exactly as sent; `query` is "" if there is none */
    const char *host;                    /* value of the Host header */
    const struct remote_header *headers; /* the request's other headers, all of which are signed */
    size_t n_headers;
    const void *body;
    size_t body_len;
    const char *user, *secret, *region, *service;
    const char *session_token; /* NULL, or the X-Amz-Security-Token that the caller sends */
    bool tls; /* with TLS, S3 payloads are not signed, because TLS already protects them */
    uint64_t now_s;
    bool unsigned_body; /* an S3 payload is not signed without TLS either */
};

/* Fills `headers` with the signature headers, whose values point into `text`. Returns false if the
 * request has more than SIGN_HEADERS_MAX headers or the values do not fit. */
bool sign_request(const struct sign_request *q, struct remote_header headers[SIGN_HEADERS],
                  char text[SIGN_TEXT]);

#endif
