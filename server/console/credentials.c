#include "server/console/credentials.h"

#include <string.h>
#include <strings.h>

#include "proto/base64.h"

bool credentials_basic(struct http_view header, struct credentials *out)
{
    static const char scheme[] = "Basic ";
    const size_t skip = sizeof scheme - 1;
    size_t n = 0, bad_at;
    if (header.n <= skip || header.n - skip > CREDENTIALS_MAX ||
        strncasecmp(header.p, scheme, skip) != 0 ||
        base64_decode((uint8_t *)out->text, header.p + skip, header.n - skip, &n, &bad_at) !=
            BASE64_OK) {
        return false;
    }
    out->text[n] = '\0';
    char *colon = strchr(out->text, ':');
    if (colon == NULL) {
        return false;
    }
    out->access_key = out->text;
    out->access_key_n = (size_t)(colon - out->text);
    out->secret = colon + 1;
    return true;
}

/* The header has the form "a=1; b=2". */
bool credentials_cookie(struct http_view header, const char *name, char *out, size_t n)
{
    const size_t named = strlen(name);
    const char *at = header.p, *end = header.p + header.n;
    while (at < end) {
        const char *stop = memchr(at, ';', (size_t)(end - at));
        size_t len = (size_t)((stop != NULL ? stop : end) - at);
        if (len == named + 1 + n && memcmp(at, name, named) == 0 && at[named] == '=') {
            memcpy(out, at + named + 1, n);
            out[n] = '\0';
            return true;
        }
        at += len + 1;
        while (at < end && *at == ' ') {
            at++;
        }
    }
    return false;
}
