/* The authorities of a folder: read from and written to DIR/ca.* and DIR/clients-ca.*. */
#include "client/cli/cert/cert.h"

#include "storage/tls/env_tls_ca_file.h"

STACK_OF(X509_INFO) *cert_read_ca_file(const struct cert_folder *f, const char *file)
{
    BIO *text = cert_file_read(f, file);
    if (text == NULL) {
        return NULL;
    }
    struct tls_ca_damage damage;
    STACK_OF(X509_INFO) *all = tls_parse_ca_file(text, &damage);
    BIO_free(text);
    if (all == NULL) {
        cert_refuse(file);
    } else if (tls_describe_ca_damage(damage) != NULL) {
        cli_error("%s: %s", file, tls_describe_ca_damage(damage));
        sk_X509_INFO_pop_free(all, X509_INFO_free);
        return NULL;
    }
    return all;
}

static bool take_certificate(struct cert_authorities *a, X509 *x)
{
    if (a->n == CERT_AUTHORITIES_MAX) {
        cli_error("%s.pem contains more than %d CA certificates", a->name, CERT_AUTHORITIES_MAX);
        return false;
    }
    X509_up_ref(x);
    a->list[a->n++] = (struct cert_authority){.certificate = x};
    return true;
}

static void take_list(struct cert_authorities *a, X509_CRL *list)
{
    for (unsigned i = 0; i < a->n; i++) {
        struct cert_authority *c = &a->list[i];
        if (c->revoked == NULL && X509_NAME_cmp(X509_CRL_get_issuer(list), X509_get_subject_name(c->certificate)) == 0) {
            X509_CRL_up_ref(list);
            c->revoked = list;
            return;
        }
    }
    a->other_lists = a->other_lists != NULL ? a->other_lists : sk_X509_CRL_new_null();
    X509_CRL_up_ref(list);
    sluice_assert(sk_X509_CRL_push(a->other_lists, list) > 0);
}

/* Each goes to the certificate that it belongs to. */
static void take_keys(struct cert_authorities *a, BIO *text)
{
    for (EVP_PKEY *key; (key = PEM_read_bio_PrivateKey(text, NULL, NULL, (void *)"")) != NULL;) {
        for (unsigned i = 0; i < a->n; i++) {
            if (a->list[i].key == NULL && X509_check_private_key(a->list[i].certificate, key) == 1) {
                EVP_PKEY_up_ref(key);
                a->list[i].key = key;
            }
        }
        EVP_PKEY_free(key);
    }
    ERR_clear_error();
}

bool cert_authorities_load(struct cert_authorities *a, const struct cert_folder *f, const char *name)
{
    char file[CERT_NAME_MAX];
    *a = (struct cert_authorities){.name = name};
    snprintf(file, sizeof file, "%s.pem", name);
    STACK_OF(X509_INFO) *all = cert_read_ca_file(f, file);
    if (all == NULL) {
        return false;
    }
    bool ok = true;
    for (int i = 0; ok && i < sk_X509_INFO_num(all); i++) {
        X509 *x = sk_X509_INFO_value(all, i)->x509;
        ok = x == NULL || take_certificate(a, x);
    }
    for (int i = 0; ok && i < sk_X509_INFO_num(all); i++) {
        X509_CRL *list = sk_X509_INFO_value(all, i)->crl;
        if (list != NULL) {
            take_list(a, list);
        }
    }
    sk_X509_INFO_pop_free(all, X509_INFO_free);
    if (ok && a->n == 0) {
        ok = false;
        cli_error("%s/%s: no certificate found", f->path, file);
    }
    /* The keys may lie elsewhere: looking needs none. */
    snprintf(file, sizeof file, "%s.key", name);
    if (ok && cert_file_exists(f, file)) {
        BIO *text = cert_file_read(f, file);
        ok = text != NULL;
        if (ok) {
            take_keys(a, text);
            BIO_free(text);
        }
    }
    if (!ok) {
        cert_authorities_free(a);
    }
    return ok;
}

static bool write_pem(const struct cert_folder *f, const char *file, BIO *text, bool ok, bool secret)
{
    ok = ok ? cert_file_write(f, file, text, secret) : cert_refuse(file);
    BIO_free(text);
    return ok;
}

bool cert_authorities_save(const struct cert_authorities *a, const struct cert_folder *f, bool keys)
{
    char file[CERT_NAME_MAX];
    if (keys) { /* first: an authority without its key would be worth nothing */
        BIO *text = BIO_new(BIO_s_mem());
        bool ok = text != NULL;
        for (unsigned i = 0; ok && i < a->n; i++) {
            ok = a->list[i].key == NULL || PEM_write_bio_PrivateKey(text, a->list[i].key, NULL, NULL, 0, NULL, NULL) == 1;
        }
        snprintf(file, sizeof file, "%s.key", a->name);
        if (!write_pem(f, file, text, ok, true)) {
            return false;
        }
    }
    BIO *text = BIO_new(BIO_s_mem());
    bool ok = text != NULL;
    for (unsigned i = 0; ok && i < a->n; i++) {
        ok = PEM_write_bio_X509(text, a->list[i].certificate) == 1;
    }
    for (unsigned i = 0; ok && i < a->n; i++) {
        ok = a->list[i].revoked == NULL || PEM_write_bio_X509_CRL(text, a->list[i].revoked) == 1;
    }
    for (int i = 0; ok && i < sk_X509_CRL_num(a->other_lists); i++) {
        ok = PEM_write_bio_X509_CRL(text, sk_X509_CRL_value(a->other_lists, i)) == 1;
    }
    snprintf(file, sizeof file, "%s.pem", a->name);
    return write_pem(f, file, text, ok, false);
}

void cert_authorities_free(struct cert_authorities *a)
{
    for (unsigned i = 0; i < a->n; i++) {
        cert_authority_free(&a->list[i]);
    }
    a->n = 0;
    sk_X509_CRL_pop_free(a->other_lists, X509_CRL_free);
    a->other_lists = NULL;
}

struct cert_authority *cert_authorities_signer(struct cert_authorities *a, X509 *x)
{
    for (unsigned i = 0; i < a->n; i++) {
        X509 *by = a->list[i].certificate;
        if (X509_check_issued(by, x) == X509_V_OK && X509_verify(x, X509_get0_pubkey(by)) == 1) {
            return &a->list[i];
        }
    }
    ERR_clear_error();
    return NULL;
}

bool cert_is_revoked(const struct cert_authority *by, X509 *x)
{
    X509_REVOKED *r;
    return by->revoked != NULL && X509_CRL_get0_by_cert(by->revoked, &r, x) == 1;
}
