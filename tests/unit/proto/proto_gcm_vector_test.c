/* The AES-GCM of ipsec-mb gives the same bytes as OpenSSL's, and yields to its configuration. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <openssl/evp.h>
#include <openssl/provider.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "proto/gcm_vector.h"

enum { MESSAGE_MAX = 2 << 20, GUARD = 64 << 10, EVERY_SIZE_UP_TO = 4400, AAD_MAX = 301 };

static void enable_fips(void)
{
    EVP_default_properties_enable_fips(NULL, 1);
}

static void load_another_provider(void)
{
    OSSL_PROVIDER_load(NULL, "default");
    OSSL_PROVIDER_load(NULL, "null");
}

static void disable_by_environment(void)
{
    setenv("SLUICE_IPSEC_MB", "Off", 1);
}

/* A process chooses its implementation once, so this test runs first, and in children. */
static void test_configurations_that_select_openssl(void **state)
{
    (void)state;
    void (*const configure[])(void) = {enable_fips, load_another_provider, gcm_vector_disable,
                                       disable_by_environment};
    for (size_t i = 0; i < sizeof configure / sizeof *configure; i++) {
        pid_t child = fork();
        if (child == 0) {
            char description[GCM_DESCRIPTION_MAX];
            configure[i]();
            gcm_vector_describe(description);
            _exit(gcm_vector_enabled() || strstr(description, "self-test") != NULL);
        }
        int status;
        assert_int_equal(waitpid(child, &status, 0), child);
        assert_int_equal(status, 0);
    }
}

/* Returns MESSAGE_MAX random bytes between guard pages. Sanitizers do not check assembly code. */
static uint8_t *map_guarded(void)
{
    uint8_t *p = mmap(NULL, MESSAGE_MAX + 2 * GUARD, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    assert_true(p != MAP_FAILED);
    p += GUARD;
    assert_int_equal(mprotect(p, MESSAGE_MAX, PROT_READ | PROT_WRITE), 0);
    for (size_t i = 0; i < MESSAGE_MAX; i++) {
        p[i] = (uint8_t)random();
    }
    return p;
}

/* Checks a message that is at the start or at the end of both guarded buffers. */
static void check_message(const EVP_CIPHER *cipher, const uint8_t *source, uint8_t *target,
                          size_t size, bool at_end)
{
    static uint8_t expected[MESSAGE_MAX];
    uint8_t expected_tag[CRYPT_TAG], tag[CRYPT_TAG];
    const uint8_t *key = source + size / 2;
    const uint8_t *nonce = source + (at_end ? MESSAGE_MAX - CRYPT_NONCE : 0);
    struct crypt_bytes aad = {source + (at_end ? MESSAGE_MAX - size % AAD_MAX : 0), size % AAD_MAX};
    const uint8_t *in = source + (at_end ? MESSAGE_MAX - size : 0);
    uint8_t *out = target + (in - source);

    int n;
    EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
    assert_true(EVP_EncryptInit_ex(c, cipher, NULL, key, nonce));
    assert_true(EVP_EncryptUpdate(c, NULL, &n, aad.p, (int)aad.n));
    assert_true(EVP_EncryptUpdate(c, expected, &n, in, (int)size));
    assert_true(EVP_EncryptFinal_ex(c, tag, &n));
    assert_true(EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_GET_TAG, CRYPT_TAG, expected_tag));
    EVP_CIPHER_CTX_free(c);

    struct gcm_vector *g = gcm_vector_create((size_t)EVP_CIPHER_get_key_length(cipher));
    gcm_vector_set_key(g, key);
    const size_t first_parts[] = {size, size / 3};
    for (size_t i = 0; i < sizeof first_parts / sizeof *first_parts; i++) {
        size_t first = first_parts[i];
        gcm_vector_begin(g, true, nonce, aad);
        gcm_vector_update(g, (struct crypt_bytes){in, first}, out);
        gcm_vector_update(g, (struct crypt_bytes){in + first, size - first}, out + first);
        gcm_vector_finish(g, tag);
        assert_int_equal(memcmp(out, expected, size), 0);
        assert_memory_equal(tag, expected_tag, sizeof tag);
    }
    gcm_vector_begin(g, false, nonce, aad);
    gcm_vector_update(g, (struct crypt_bytes){out, size}, out);
    assert_true(gcm_vector_verify(g, tag));
    assert_int_equal(memcmp(out, in, size), 0);

    tag[size % CRYPT_TAG] ^= 1;
    gcm_vector_begin(g, false, nonce, aad);
    gcm_vector_update(g, (struct crypt_bytes){expected, size}, out);
    assert_false(gcm_vector_verify(g, tag));
    gcm_vector_free(g);
}

static void test_messages_match_openssl(void **state)
{
    (void)state;
    char description[GCM_DESCRIPTION_MAX];
    gcm_vector_describe(description);
    print_message("AES-GCM uses %s\n", description);
    assert_null(strstr(description, "self-test"));
    if (!gcm_vector_enabled()) {
        skip();
    }
    uint8_t *source = map_guarded(), *target = map_guarded();
    for (size_t size = 0; size <= MESSAGE_MAX; size += size < EVERY_SIZE_UP_TO ? 1 : size / 7) {
        for (int at_end = 0; at_end <= 1; at_end++) {
            check_message(EVP_aes_128_gcm(), source, target, size, at_end);
            check_message(EVP_aes_256_gcm(), source, target, size, at_end);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_configurations_that_select_openssl),
        cmocka_unit_test(test_messages_match_openssl),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
