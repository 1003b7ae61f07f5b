/* sigv4.h: the parts of AWS Signature Version 4 that signing and verifying requests share. */
#ifndef SLUICE_SIGV4_H
#define SLUICE_SIGV4_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/crypt.h"

enum { SIGV4_HEX = 2 * CRYPT_KEY + 1 };
#define SIGV4_ALGORITHM "AWS4-HMAC-SHA256"

/* The credential scope of a signature. `date` is YYYYMMDD. */
struct sigv4_scope {
    struct crypt_bytes date, region, service;
};

/* Percent-encodes all but the unreserved characters of RFC 3986 and, with `keep_slash`, slashes.
 * Returns the length of the output, which is at most 3 * n and is not NUL-terminated. */
size_t sigv4_encode(char *out, const void *in, size_t n, bool keep_slash);

/* Signs the string whose four lines are `kind`, `timestamp`, `scope` and `rest`, and writes the
 * signature in hex. For a request, `kind` is SIGV4_ALGORITHM, `timestamp` is YYYYMMDDTHHMMSSZ, and
 * `rest` is the hex hash of the canonical request. `key` comes from crypt_signing_key(). The
 * timestamp and each part of the scope are truncated to 256 characters. */
void sigv4_sign(const char *kind, struct crypt_bytes timestamp, const struct sigv4_scope *scope,
                const char *rest, const uint8_t key[CRYPT_KEY], char out[SIGV4_HEX]);

#endif
