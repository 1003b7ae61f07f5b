/* kms_context.h: an encryption context as bytes: what a ciphertext is bound to. Pure. */
#ifndef SLUICE_KMS_CONTEXT_H
#define SLUICE_KMS_CONTEXT_H

#include "proto/crypt.h"
#include "proto/util/arena.h"
#include "server/aws/aws_value.h"

enum { KMS_CONTEXT_BYTES = 8192 }; /* keys and values together */

/* The same bytes for the same pairs, in whatever order they were given:
 *   "kms" | 0 | for each pair, by key: u32 n | key | u32 n | value
 * map: of strings, or NULL, which is the same as an empty one. The beginning keeps it apart from what else a key of the cluster binds its ciphertexts to.
 * NULL, or why it cannot be: a static text. The bytes lie in the arena. */
const char *kms_context(const struct aws_value *map, struct arena *arena, struct crypt_bytes *out);

#endif
