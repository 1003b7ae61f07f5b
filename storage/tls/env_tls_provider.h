/* Lets OpenSSL encrypt TLS 1.3 records with proto/gcm_vector.h. */
#ifndef SLUICE_ENV_TLS_PROVIDER_H
#define SLUICE_ENV_TLS_PROVIDER_H

#include <openssl/types.h>

/* Creates a context like SSL_CTX_new(TLS_method()), with the vectorized AES-GCM if that is enabled.
 * Other users of OpenSSL in the process are not affected. Returns NULL on failure. Thread-safe. */
SSL_CTX *tls_provider_create_context(void);

#endif
