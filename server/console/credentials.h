/* Parsers for the credentials that browsers and programs send in HTTP headers. */
#ifndef SLUICE_CONSOLE_CREDENTIALS_H
#define SLUICE_CONSOLE_CREDENTIALS_H

#include <stdbool.h>
#include <stddef.h>

#include "server/http/http.h"

enum { CREDENTIALS_MAX = 512 };

/* Decoded Basic credentials. access_key and secret point into `text`, which the caller must
 * wipe. */
struct credentials {
    char text[CREDENTIALS_MAX + 1];
    const char *access_key, *secret;
    size_t access_key_n;
};

/* Parses an Authorization header "Basic BASE64" that encodes ACCESS-KEY:SECRET. Returns false if it
 * is malformed. */
bool credentials_basic(struct http_view header, struct credentials *out);
/* Copies the value of the cookie `name` to `out`, NUL-terminated. Returns false unless the cookie
 * exists and has exactly n characters. */
bool credentials_cookie(struct http_view header, const char *name, char *out, size_t n);

#endif
