/* Certificates, authorities and revocation lists, as RFC 5280 wants them: ECDSA on P-256 with SHA-256, random serial numbers of 128 bits. */
#include "client/cli/cert/cert.h"

#include "storage/env_tls.h"

bool cert_refuse(const char *what)
{
    unsigned long code = ERR_peek_error();
    const char *reason = code != 0 ? ERR_reason_error_string(code) : NULL;
    cli_error("%s: %s", what, reason != NULL ? reason : "OpenSSL failed");
    ERR_clear_error();
    return false;
}

time_t cert_time(const ASN1_TIME *t)
{
    struct tm tm = {0};
    return ASN1_TIME_to_tm(t, &tm) == 1 ? timegm(&tm) : 0;
}

EVP_PKEY *cert_make_key(void)
{
    EVP_PKEY *key = EVP_EC_gen("P-256");
    if (key == NULL) {
        cert_refuse("cannot generate a private key");
    }
    return key;
}

static bool set_title(X509 *x, const char *title)
{
    return X509_NAME_add_entry_by_NID(X509_get_subject_name(x), NID_commonName, MBSTRING_UTF8, (const unsigned char *)title, -1, -1, 0) == 1;
}

/* What all of them have: version, number, times, key. NULL: no memory. */
static X509 *begin(EVP_PKEY *key, const struct cert_span *span)
{
    X509 *x = X509_new();
    BIGNUM *serial = BN_new();
    bool ok = x != NULL && serial != NULL && X509_set_version(x, X509_VERSION_3) == 1 && BN_rand(serial, 128, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) == 1 &&
              BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(x)) != NULL && ASN1_TIME_set(X509_getm_notBefore(x), span->from) != NULL &&
              ASN1_TIME_set(X509_getm_notAfter(x), span->until) != NULL && X509_set_pubkey(x, key) == 1;
    BN_free(serial);
    if (!ok) {
        X509_free(x);
        x = NULL;
    }
    return x;
}

static X509_EXTENSION *extension(X509 *issuer, X509 *subject, int nid, const char *value)
{
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer, subject, NULL, NULL, 0);
    X509V3_set_ctx_nodb(&context);
    return X509V3_EXT_nconf_nid(NULL, &context, nid, value);
}

static bool extend(X509 *issuer, X509 *x, int nid, const char *value)
{
    X509_EXTENSION *e = extension(issuer, x, nid, value);
    bool ok = e != NULL && X509_add_ext(x, e, -1) == 1;
    X509_EXTENSION_free(e);
    return ok;
}

/* Each authority has a name of its own, so that nobody confuses an older one's signatures with a newer one's. */
static bool name_authority(X509 *x, const char *of)
{
    BIGNUM *serial = ASN1_INTEGER_to_BN(X509_get_serialNumber(x), NULL);
    char *digits = serial != NULL ? BN_bn2hex(serial) : NULL;
    char title[64];
    snprintf(title, sizeof title, "Sluice %s %.8s", of, digits != NULL ? digits : "");
    bool ok = digits != NULL && set_title(x, title) && X509_set_issuer_name(x, X509_get_subject_name(x)) == 1;
    OPENSSL_free(digits);
    BN_free(serial);
    return ok;
}

bool cert_make_authority(struct cert_authority *out, const char *of, const struct cert_span *span, time_t now)
{
    *out = (struct cert_authority){.key = cert_make_key()};
    if (out->key == NULL) {
        return false;
    }
    X509 *x = out->certificate = begin(out->key, span);
    if (x == NULL || !name_authority(x, of) || !extend(x, x, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") || !extend(x, x, NID_key_usage, "critical,keyCertSign,cRLSign") ||
        !extend(x, x, NID_subject_key_identifier, "hash") || X509_sign(x, out->key, EVP_sha256()) == 0) {
        cert_authority_free(out);
        return cert_refuse("cannot create the CA");
    }
    if (!cert_make_list(out, NULL, now)) {
        cert_authority_free(out);
        return false;
    }
    return true;
}

void cert_authority_free(struct cert_authority *a)
{
    X509_free(a->certificate);
    EVP_PKEY_free(a->key);
    X509_CRL_free(a->revoked);
    *a = (struct cert_authority){0};
}

/* notBefore is backdated or chosen, so it does not show which user of a name is meant. */
static bool add_issue_time(X509 *issuer, X509 *x, uint64_t issued_ms)
{
    char comment[sizeof TLS_ISSUED_COMMENT + 20];
    snprintf(comment, sizeof comment, TLS_ISSUED_COMMENT "%llu", (unsigned long long)issued_ms);
    return extend(issuer, x, NID_netscape_comment, comment);
}

X509 *cert_make(const struct cert_authority *by, const struct cert_subject *s, EVP_PKEY *key, const struct cert_span *span)
{
    const ASN1_TIME *end = X509_get0_notAfter(by->certificate);
    struct cert_span within = *span;
    if (cert_time(end) < within.until) {
        within.until = cert_time(end);
    }
    if (within.until <= within.from) {
        cli_error("the CA expires before the certificate becomes valid; create a new CA with "
                  "'sluice cert authority --renew'");
        return NULL;
    }
    X509 *x = begin(key, &within);
    if (x == NULL || !set_title(x, s->title) || X509_set_issuer_name(x, X509_get_subject_name(by->certificate)) != 1 ||
        !extend(by->certificate, x, NID_basic_constraints, "critical,CA:FALSE") || !extend(by->certificate, x, NID_key_usage, "critical,digitalSignature") ||
        !extend(by->certificate, x, NID_ext_key_usage, s->server ? "serverAuth,clientAuth" : "clientAuth") || X509_add1_ext_i2d(x, NID_subject_alt_name, s->names, 0, X509V3_ADD_DEFAULT) != 1 ||
        !extend(by->certificate, x, NID_subject_key_identifier, "hash") || !extend(by->certificate, x, NID_authority_key_identifier, "keyid:always") ||
        (!s->server && !add_issue_time(by->certificate, x, span->issued_ms)) ||
        X509_sign(x, by->key, EVP_sha256()) == 0) {
        cert_refuse("cannot create the certificate");
        X509_free(x);
        return NULL;
    }
    return x;
}

/* ---- revocation lists ---- */

static bool add_revoked(X509_CRL *list, const X509 *x, time_t now)
{
    X509_REVOKED *r = X509_REVOKED_new();
    ASN1_TIME *date = ASN1_TIME_set(NULL, now);
    bool ok = r != NULL && date != NULL && X509_REVOKED_set_serialNumber(r, (ASN1_INTEGER *)X509_get0_serialNumber(x)) == 1 && X509_REVOKED_set_revocationDate(r, date) == 1 &&
              X509_CRL_add0_revoked(list, r) == 1;
    ASN1_TIME_free(date);
    if (!ok) {
        X509_REVOKED_free(r);
    }
    return ok;
}

/* Lists are numbered from 1. */
static bool number_list(X509_CRL *list)
{
    ASN1_INTEGER *number = X509_CRL_get_ext_d2i(list, NID_crl_number, NULL, NULL);
    long last = number != NULL ? ASN1_INTEGER_get(number) : 0;
    if (number == NULL) {
        number = ASN1_INTEGER_new();
    }
    bool ok = number != NULL && ASN1_INTEGER_set(number, last + 1) == 1 && X509_CRL_add1_ext_i2d(list, NID_crl_number, number, 0, X509V3_ADD_REPLACE) == 1;
    ASN1_INTEGER_free(number);
    return ok;
}

static X509_CRL *new_list(X509 *authority)
{
    X509_CRL *list = X509_CRL_new();
    X509_EXTENSION *key_id = extension(authority, NULL, NID_authority_key_identifier, "keyid:always");
    if (list == NULL || key_id == NULL || X509_CRL_set_version(list, X509_CRL_VERSION_2) != 1 || X509_CRL_set_issuer_name(list, X509_get_subject_name(authority)) != 1 ||
        X509_CRL_add_ext(list, key_id, -1) != 1) {
        X509_CRL_free(list);
        list = NULL;
    }
    X509_EXTENSION_free(key_id);
    return list;
}

bool cert_make_list(struct cert_authority *a, const X509 *revoke, time_t now)
{
    X509_CRL *list = a->revoked != NULL ? X509_CRL_dup(a->revoked) : new_list(a->certificate);
    ASN1_TIME *from = ASN1_TIME_set(NULL, now - CERT_CLOCKS_APART_S);
    bool ok = list != NULL && from != NULL && X509_CRL_set1_lastUpdate(list, from) == 1 && X509_CRL_set1_nextUpdate(list, X509_get0_notAfter(a->certificate)) == 1 && number_list(list) &&
              (revoke == NULL || add_revoked(list, revoke, now)) && X509_CRL_sort(list) == 1 && X509_CRL_sign(list, a->key, EVP_sha256()) != 0;
    ASN1_TIME_free(from);
    if (!ok) {
        X509_CRL_free(list);
        return cert_refuse("cannot create the revocation list");
    }
    X509_CRL_free(a->revoked);
    a->revoked = list;
    return true;
}
