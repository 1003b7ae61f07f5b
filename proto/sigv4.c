/* sigv4.c: see sigv4.h. */
#include "proto/sigv4.h"

#include <stdio.h>

#include "proto/base.h"

static bool is_unreserved(uint8_t c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' ||
           c == '_' || c == '.' || c == '~';
}

size_t sigv4_encode(char *out, const void *in, size_t n, bool keep_slash)
{
    static const char digits[] = "0123456789ABCDEF";
    const uint8_t *p = in;
    size_t len = 0;
    for (size_t i = 0; i < n; i++) {
        if (is_unreserved(p[i]) || (keep_slash && p[i] == '/')) {
            out[len++] = (char)p[i];
        } else {
            out[len++] = '%';
            out[len++] = digits[p[i] >> 4];
            out[len++] = digits[p[i] & 15];
        }
    }
    return len;
}

/* Expands to the two arguments of %.*s for a crypt_bytes, truncated to 256 characters. */
#define CUT(t) (int)min_u64((t).n, 256), (t).n > 0 ? (const char *)(t).p : ""

void sigv4_sign(const char *kind, struct crypt_bytes timestamp, const struct sigv4_scope *scope,
                const char *rest, const uint8_t key[CRYPT_KEY], char out[SIGV4_HEX])
{
    uint8_t mac[CRYPT_KEY];
    char text[1024];
    int n =
        snprintf(text, sizeof text, "%s\n%.*s\n%.*s/%.*s/%.*s/aws4_request\n%s", kind,
                 CUT(timestamp), CUT(scope->date), CUT(scope->region), CUT(scope->service), rest);
    crypt_mac((struct crypt_bytes){key, CRYPT_KEY},
              (struct crypt_bytes){text, min_u64((size_t)n, sizeof text - 1)}, mac);
    *hex_write(out, mac, sizeof mac) = '\0';
}
