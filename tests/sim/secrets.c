/* secrets.c: the memory of secrets and ciphers in the simulator.
 *
 * Nodes that crash never give back what they had, and locked pages are few: secrets get memory as every other thing, instead of server/keys/secret.c. OpenSSL keeps for the life of the process
 * what it once looked up, which is longer than a seed's. */
#include <openssl/crypto.h>
#include <stdlib.h>

#include "proto/base.h"
#include "proto/crypt.h"
#include "proto/gcm_vector.h"
#include "server/keys/secret.h"
#include "tests/sim/memory.h"

void *secret_alloc(size_t n) { return xcalloc(1, n); }
void secret_free(void *p) { free(p); }
size_t secret_unlocked(void) { return 0; }

#ifdef SIM_MEMORY

static void *ssl_malloc(size_t n, const char *file, int line) { (void)file, (void)line; return memory_lasting(n); }
static void *ssl_realloc(void *p, size_t n, const char *file, int line) { (void)file, (void)line; return memory_lasting_again(p, n); }
static void ssl_free(void *p, const char *file, int line) { (void)file, (void)line; memory_lasting_free(p); }

static void set_ssl_allocator(void)
{
    sluice_assert(CRYPTO_set_mem_functions(ssl_malloc, ssl_realloc, ssl_free) == 1);
}

/* The allocator cannot change after its first use, which is in a constructor of libjose. */
__attribute__((used, section(".preinit_array"))) static void (*preinit)(void) = set_ssl_allocator;

void memory_begin_process(void)
{
    gcm_vector_disable(); /* a seed must make the same allocations on every processor */
    /* What is made at the first use may not fail: it would not be tried again. */
    static const uint8_t once[CRYPT_KEY] = {1}, secret[CRYPT_KEY] = {2};
    uint8_t to[CRYPT_PUBLIC], box[1 + CRYPT_BOX], out[1];
    crypt_box_public(secret, to);
    sluice_assert(crypt_box_close(once, to, "", (struct crypt_bytes){"x", 1}, box) && crypt_box_open(&(struct crypt_pair){secret, NULL}, "", (struct crypt_bytes){box, sizeof box}, out));
    uint8_t signature[CRYPT_SIGNATURE];
    crypt_sign_public(secret, to);
    crypt_sign(&(struct crypt_pair){secret, to}, (struct crypt_bytes){"x", 1}, signature);
    sluice_assert(crypt_signed(to, (struct crypt_bytes){"x", 1}, signature));
}

#else
void memory_begin_process(void) { }
#endif
