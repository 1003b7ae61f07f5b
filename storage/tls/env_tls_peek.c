/* One handshake, and nothing after it (see env_tls_peek.h). */
#include "storage/tls/env_tls_peek.h"

#include <errno.h>
#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>

#include "proto/base.h"

/* A name is told to the server, which may have several certificates; a literal address is not. */
static bool tell_name(SSL *ssl, const char *host)
{
    ASN1_OCTET_STRING *literal = host != NULL ? a2i_IPADDRESS(host) : NULL;
    bool ok = host == NULL || literal != NULL || SSL_set_tlsext_host_name(ssl, host) == 1;
    ASN1_OCTET_STRING_free(literal);
    ERR_clear_error();
    return ok;
}

static char *certificate_of(SSL *ssl)
{
    X509 *x = SSL_get0_peer_certificate(ssl);
    BIO *text = x != NULL ? BIO_new(BIO_s_mem()) : NULL;
    char *pem = NULL, *p;
    if (text != NULL && PEM_write_bio_X509(text, x) == 1) {
        size_t n = (size_t)BIO_get_mem_data(text, &p);
        pem = xmalloc(n + 1);
        memcpy(pem, p, n);
        pem[n] = '\0';
    }
    BIO_free(text);
    return pem;
}

int tls_peek(struct env *env, const char *address, unsigned timeout_s, char **pem, char err[256])
{
    ERR_clear_error();
    *pem = NULL;
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    BIO *conn = context != NULL ? BIO_new_ssl_connect(context) : NULL;
    SSL *ssl = NULL;
    bool waits = true;
    if (conn != NULL && BIO_get_ssl(conn, &ssl) == 1 && BIO_set_conn_hostname(conn, address) == 1 && tell_name(ssl, BIO_get_conn_hostname(conn))) {
        time_t end = (time_t)(env_wall_ms(env) / 1000 + timeout_s);
        BIO_set_nbio(conn, 1);
        while (BIO_do_connect(conn) <= 0 && BIO_should_retry(conn) && (waits = BIO_wait(conn, end, 10) == 1)) {
        }
        *pem = certificate_of(ssl);
    }
    if (*pem == NULL) {
        const char *more = "", *reason;
        int flags = 0;
        unsigned long code = ERR_peek_error_all(NULL, NULL, NULL, &more, &flags); /* the first one is the cause */
        if (code == 0) {
            reason = "the server presented no certificate";
        } else if (ERR_SYSTEM_ERROR(code)) {
            reason = strerror(ERR_GET_REASON(code));
        } else { /* of names that are not found only the text beside the code tells more */
            reason = ERR_GET_REASON(code) == ERR_R_SYS_LIB && (flags & ERR_TXT_STRING) != 0 ? more : ERR_reason_error_string(code);
        }
        snprintf(err, 256, "%.150s: %s", address,
                 !waits           ? "no response to the TLS handshake"
                 : reason != NULL ? reason
                                  : "TLS failed");
    }
    ERR_clear_error();
    BIO_free_all(conn);
    SSL_CTX_free(context);
    return *pem != NULL ? 0 : -EIO;
}
