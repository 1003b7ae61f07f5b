/* secret_mask.h: removes a secret from a server's message, before users who may not read the secret
 * see that message. */
#ifndef SLUICE_UTIL_SECRET_MASK_H
#define SLUICE_UTIL_SECRET_MASK_H

#include <stddef.h>

/* Masking anything shorter would garble ordinary words. */
enum { SECRET_MASK_MIN = 6 };

/* Replaces each occurrence of `secret` with "***", in place, and returns the new length. A zero
 * byte follows if that is less than `len`. `secret` may be NULL.
 *
 * It finds the secret itself, and base64 data that contains it, also with the escapes of URLs, JSON
 * or XML. It also finds a long prefix, because the server may have truncated its message. */
size_t secret_mask(char *text, size_t len, const char *secret);

#endif
