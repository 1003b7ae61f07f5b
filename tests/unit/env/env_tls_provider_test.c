/* A TLS context with the built-in provider exchanges records with an unmodified OpenSSL. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <openssl/err.h>
#include <openssl/provider.h>
#include <openssl/ssl.h>

#include "storage/tls/env_tls_provider.h"

enum { RECORD_MAX = 16 << 10, HANDSHAKE_ROUNDS = 3 };

static SSL *create_endpoint(SSL_CTX *context, BIO *in, BIO *out)
{
    SSL *ssl = SSL_new(context);
    assert_non_null(ssl);
    SSL_CTX_free(context);
    SSL_set_bio(ssl, in, out);
    return ssl;
}

static void add_certificate(SSL *server)
{
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
    X509 *certificate = X509_new();
    X509_gmtime_adj(X509_getm_notBefore(certificate), 0);
    X509_gmtime_adj(X509_getm_notAfter(certificate), 1);
    assert_true(X509_set_pubkey(certificate, key) && X509_sign(certificate, key, EVP_sha256()));
    assert_true(SSL_use_cert_and_key(server, certificate, key, NULL, 1));
    X509_free(certificate);
    EVP_PKEY_free(key);
}

static void transfer_records(SSL *from, SSL *to)
{
    uint8_t sent[RECORD_MAX], received[RECORD_MAX];
    for (int size = RECORD_MAX; size > 0; size -= 1 + size / 8) {
        for (int i = 0; i < size; i++) {
            sent[i] = (uint8_t)(size + i);
        }
        assert_int_equal(SSL_write(from, sent, size), size);
        assert_int_equal(SSL_read(to, received, sizeof received), size);
        assert_memory_equal(received, sent, size);
    }
}

static void reject_changed_record(SSL *from, SSL *to)
{
    char text[100] = "", *record;
    assert_int_equal(SSL_write(from, text, sizeof text), sizeof text);
    long size = BIO_get_mem_data(SSL_get_wbio(from), &record);
    record[size / 2] ^= 1;
    assert_true(SSL_read(to, text, sizeof text) < 0);
    assert_int_equal(SSL_get_error(to, -1), SSL_ERROR_SSL);
    ERR_clear_error();
}

static void check_suite(int version, const char *suite)
{
    BIO *up = BIO_new(BIO_s_mem()), *down = BIO_new(BIO_s_mem());
    assert_true(BIO_up_ref(up) && BIO_up_ref(down));
    SSL *server = create_endpoint(tls_provider_create_context(), up, down);
    SSL *client = create_endpoint(SSL_CTX_new(TLS_method()), down, up);
    add_certificate(server);
    assert_true(SSL_set_max_proto_version(client, version));
    assert_true(version == TLS1_3_VERSION ? SSL_set_ciphersuites(client, suite)
                                          : SSL_set_cipher_list(client, suite));
    for (int i = 0; i < HANDSHAKE_ROUNDS; i++) {
        SSL_connect(client);
        SSL_accept(server);
    }
    assert_string_equal(SSL_get_cipher(server), suite);
    for (int keys = 0; keys < 2; keys++) {
        transfer_records(server, client);
        transfer_records(client, server);
        assert_true(version < TLS1_3_VERSION || SSL_key_update(client, SSL_KEY_UPDATE_REQUESTED));
        transfer_records(client, server);
    }
    reject_changed_record(client, server);
    SSL_free(client);
    SSL_free(server);
}

static void test_all_suites(void **state)
{
    (void)state;
    check_suite(TLS1_3_VERSION, "TLS_AES_128_GCM_SHA256");
    check_suite(TLS1_3_VERSION, "TLS_AES_256_GCM_SHA384");
    check_suite(TLS1_3_VERSION, "TLS_CHACHA20_POLY1305_SHA256");
    check_suite(TLS1_2_VERSION, "ECDHE-ECDSA-AES128-GCM-SHA256");
    check_suite(TLS1_2_VERSION, "ECDHE-ECDSA-AES256-GCM-SHA384");
}

static void test_host_program_is_not_affected(void **state)
{
    (void)state;
    SSL_CTX *context = tls_provider_create_context();
    assert_int_equal(ERR_peek_error(), 0);
    assert_false(OSSL_PROVIDER_available(NULL, "sluice"));
    EVP_CIPHER *cipher = EVP_CIPHER_fetch(NULL, "AES-128-GCM", NULL);
    assert_string_equal(OSSL_PROVIDER_get0_name(EVP_CIPHER_get0_provider(cipher)), "default");
    EVP_CIPHER_free(cipher);
    SSL_CTX_free(context);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_host_program_is_not_affected),
        cmocka_unit_test(test_all_suites),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
