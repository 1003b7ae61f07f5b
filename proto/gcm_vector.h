/* AES-GCM with the VAES instructions, from Intel's ipsec-mb library. README.md gives the reasons.
 *
 * Encryption at rest (crypt.c) and TLS (storage/tls) use it if gcm_vector_enabled(),
 * and OpenSSL otherwise. Nonces have CRYPT_NONCE bytes and tags have CRYPT_TAG bytes. */
#ifndef SLUICE_GCM_VECTOR_H
#define SLUICE_GCM_VECTOR_H

#include "proto/crypt.h"

enum { GCM_KEY_128 = 16, GCM_KEY_256 = 32, GCM_DESCRIPTION_MAX = 160 };

/* If this environment variable is "off", a program uses OpenSSL. */
#define GCM_VECTOR_VARIABLE "SLUICE_IPSEC_MB"

/* Returns true if the library is built in and not disabled, the processor supports it, OpenSSL is
 * not configured for FIPS or another provider, and the self-test passed. The first call decides.
 * Thread-safe. */
bool gcm_vector_enabled(void);
/* Selects OpenSSL on every processor. Call it before any other function of this header. */
void gcm_vector_disable(void);
/* Writes the name of the implementation in use and, if that is OpenSSL, the reason. */
void gcm_vector_describe(char out[GCM_DESCRIPTION_MAX]);

/* A key schedule and one message in progress, for one thread at a time. */
struct gcm_vector;

/* Requires gcm_vector_enabled(). key_size is GCM_KEY_128 or GCM_KEY_256. Returns NULL if memory is
 * exhausted. */
struct gcm_vector *gcm_vector_create(size_t key_size);
/* Wipes and frees g, which may be NULL. */
void gcm_vector_free(struct gcm_vector *g);
void gcm_vector_set_key(struct gcm_vector *g, const uint8_t *key);

/* Begins a message. The key must be set. */
void gcm_vector_begin(struct gcm_vector *g, bool encrypt, const uint8_t *nonce,
                      struct crypt_bytes aad);
/* Encrypts or decrypts the next part of the message. out may equal in.p. */
void gcm_vector_update(struct gcm_vector *g, struct crypt_bytes in, void *out);
/* Ends the message and writes its tag. */
void gcm_vector_finish(struct gcm_vector *g, uint8_t *tag);
/* Ends the message. Returns false if it does not have this tag: discard its plaintext then. */
bool gcm_vector_verify(struct gcm_vector *g, const uint8_t *tag);

#endif
