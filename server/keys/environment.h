/* environment.h: encryption of the environment variables of users' functions. They often contain
 * passwords, so the controller's log stores them only sealed with the cluster's own key and bound
 * to the function's name. May be called on any lane. */
#ifndef SLUICE_KEYS_ENVIRONMENT_H
#define SLUICE_KEYS_ENVIRONMENT_H

#include "server/keys/keyring.h"
#include "sluice.pb-c.h"

/* Encrypts f's environment into *sealed, which the caller frees and which is empty for an empty
 * environment. `job` is "function:NAME". Returns the codes of keyring_encrypt(). */
int environment_seal(const struct keyring *k, struct env *env, const char *account, const char *job,
                     const Sluice__Function *f, ProtobufCBinaryData *sealed);
/* Decrypts f->environment_sealed into a new message that has only the variables; free it with
 * environment_free(). Returns NULL on failure, with a code of keyring_decrypt() in *code. */
Sluice__Function *environment_open(const struct keyring *k, const char *account, const char *job,
                                   const Sluice__Function *f, int *code);
/* Wipes the variables and frees the message. NULL is allowed. */
void environment_free(Sluice__Function *f);
void environment_wipe(Sluice__Function *f); /* wipes the variables without freeing anything */

/* Buffer size for environment_context(), which builds the encryption context of a sealed
 * environment. */
enum { ENVIRONMENT_CONTEXT_MAX = 12 + 1 + 80 + 1 };
struct crypt_bytes environment_context(const char *account, const char *job,
                                       char out[ENVIRONMENT_CONTEXT_MAX]);

#endif
