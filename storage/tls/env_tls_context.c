/* env_tls_context.c: certificates, keys and authorities from their files, and who is believed.
 *
 * Nodes and users have authorities of their own. The certificate says what it is for, and is then held against that kind's authorities alone: so those who may name users cannot make a node. */
#include "storage/tls/env_tls_impl.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "proto/base.h"
#include "storage/tls/env_tls_ca_file.h"
#include "storage/tls/env_tls_provider.h"

enum {
    PEM_FILE_MAX = 1 << 20,
    CHAIN_BYTES_MAX = 32 << 10 /* of the other side: OpenSSL makes room for what it says that it sends */
};
#define KEY_BYTES (64ull << 30) /* RFC 8446, 5.5: AES-GCM is good for 2^24.5 full records, some 380 GiB */

int tls_refuse(char err[256], const char *what)
{
    unsigned long code = ERR_peek_last_error();
    const char *reason = code != 0 ? ERR_reason_error_string(code) : NULL;
    snprintf(err, 256, reason != NULL ? "%s: %s" : "%s", what, reason);
    ERR_clear_error();
    return -EINVAL;
}

static int refuse_file(char err[256], const char *path, const char *what)
{
    char text[256];
    snprintf(text, sizeof text, "%.120s: %s", path, what);
    return tls_refuse(err, text);
}

/* ---- files ---- */

/* The whole file as memory that OpenSSL reads from; NULL with *rc and err. */
static BIO *read_pem(struct env *env, const char *path, int *rc, char err[256])
{
    struct env_file *f;
    BIO *bio = NULL;
    *rc = env_file_open(env, path, ENV_OPEN_READ, &f);
    if (*rc == 0) {
        int64_t size = env_file_size(env, f);
        char *text = xmalloc(PEM_FILE_MAX);
        ssize_t n = size > PEM_FILE_MAX ? -EFBIG : env_file_pread(env, f, text, PEM_FILE_MAX, 0);
        bio = n >= 0 ? BIO_new(BIO_s_mem()) : NULL; /* wiped when it goes: it may hold a key */
        bool copied = bio != NULL && (n == 0 || BIO_write(bio, text, (int)n) == n);
        *rc = n < 0 ? (int)n : copied ? 0 : -ENOMEM;
        if (bio != NULL) {
            BIO_set_mem_eof_return(bio, 0);
        }
        OPENSSL_cleanse(text, n > 0 ? (size_t)n : 0);
        free(text);
        env_file_close(env, f);
    }
    if (*rc != 0) {
        snprintf(err, 256, "%.150s: %s", path, strerror(-*rc));
        BIO_free(bio);
        bio = NULL;
    }
    return bio;
}

void tls_files_digest(struct env *env, const char *const *paths, unsigned n, uint8_t out[32])
{
    EVP_MD_CTX *all = EVP_MD_CTX_new();
    sluice_assert(all != NULL && EVP_DigestInit_ex(all, EVP_sha256(), NULL) == 1);
    for (unsigned i = 0; i < n; i++) {
        char *text = NULL, err[256];
        int rc = 0;
        BIO *bio = paths[i] != NULL && paths[i][0] != '\0' ? read_pem(env, paths[i], &rc, err) : NULL;
        int64_t len = bio != NULL ? BIO_get_mem_data(bio, &text) : rc;
        EVP_DigestUpdate(all, &len, sizeof len);
        EVP_DigestUpdate(all, text, len > 0 ? (size_t)len : 0);
        BIO_free(bio);
    }
    EVP_DigestFinal_ex(all, out, NULL);
    EVP_MD_CTX_free(all);
}

static int no_password(char *buf, int size, int writing, void *arg)
{
    (void)buf;
    (void)size;
    (void)writing;
    (void)arg;
    return 0;
}

static int use_certificates(struct env *env, SSL_CTX *ctx, const char *path, char err[256])
{
    int rc;
    BIO *bio = read_pem(env, path, &rc, err);
    unsigned n = 0;
    for (X509 *x; rc == 0 && (x = PEM_read_bio_X509(bio, NULL, no_password, NULL)) != NULL; n++) {
        bool taken = (n == 0 ? SSL_CTX_use_certificate(ctx, x) : SSL_CTX_add1_chain_cert(ctx, x)) == 1;
        X509_free(x);
        if (!taken) {
            rc = refuse_file(err, path, "certificate: rejected by OpenSSL");
        }
    }
    BIO_free(bio);
    if (rc == 0 && (n == 0 || ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)) {
        rc = refuse_file(err, path,
                         n == 0 ? "certificate: none found"
                                : "certificate: cannot read an intermediate certificate");
    }
    ERR_clear_error();
    return rc;
}

static int use_key(struct env *env, SSL_CTX *ctx, const char *path, char err[256])
{
    int rc;
    BIO *bio = read_pem(env, path, &rc, err);
    if (rc != 0) {
        return rc;
    }
    EVP_PKEY *key = PEM_read_bio_PrivateKey(bio, NULL, no_password, NULL);
    BIO_free(bio);
    if (key == NULL) {
        return refuse_file(err, path,
                           "private key: cannot be read (it must be PEM without a password)");
    }
    if (SSL_CTX_use_PrivateKey(ctx, key) != 1 || SSL_CTX_check_private_key(ctx) != 1) {
        rc = refuse_file(err, path, "private key: does not match the certificate");
    }
    EVP_PKEY_free(key);
    return rc;
}

/* Returns why a revocation list in the store's file cannot be applied, or NULL. Such a list could
 * be that of any CA in the file, so none of them is trusted. */
static const char *get_list_error(const X509_STORE *store)
{
    return X509_STORE_get_ex_data(store, 0);
}

/* Certificates and revocation lists, in any order. */
static int read_authorities(struct env *env, X509_STORE *store, const char *path, char err[256])
{
    struct tls_ca_damage damage;
    int rc;
    BIO *bio = read_pem(env, path, &rc, err);
    if (rc != 0) {
        return rc;
    }
    unsigned n = 0, lists = 0;
    STACK_OF(X509_INFO) *all = tls_parse_ca_file(bio, &damage);
    BIO_free(bio);
    if (all == NULL) {
        return refuse_file(err, path, "cannot read the CA certificates or revocation lists");
    }
    for (int i = 0; i < sk_X509_INFO_num(all); i++) {
        const X509_INFO *info = sk_X509_INFO_value(all, i);
        n += info->x509 != NULL && X509_STORE_add_cert(store, info->x509) == 1;
        lists += info->crl != NULL && X509_STORE_add_crl(store, info->crl) == 1;
    }
    sk_X509_INFO_pop_free(all, X509_INFO_free);
    if (n == 0) {
        return refuse_file(err, path, "no CA certificate found");
    }
    if (lists > 0) {
        X509_STORE_set_flags(store, X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL); /* authorities between can be revoked, too */
    }
    const char *reason = tls_describe_ca_damage(damage);
    reason = reason != NULL ? reason : tls_describe_unusable_list(store);
    sluice_assert(X509_STORE_set_ex_data(store, 0, (void *)(uintptr_t)reason) == 1);
    ERR_clear_error();
    return 0;
}

int tls_check_ca_file(struct env *env, const char *path, char err[256])
{
    X509_STORE *store = X509_STORE_new();
    sluice_assert(store != NULL);
    int rc = read_authorities(env, store, path, err);
    const char *reason = get_list_error(store);
    X509_STORE_free(store);
    return rc == 0 && reason != NULL ? refuse_file(err, path, reason) : rc;
}

/* ---- who is believed ---- */

static bool digits(const char *p, size_t n) { return n > 0 && strspn(p, "0123456789") >= n; }

/* What stands behind "sluice:". */
static bool parse_name(const char *p, struct tls_peer *out)
{
    if (strncmp(p, "node:", 5) == 0) {
        size_t n = strlen(p + 5);
        unsigned long node = digits(p + 5, n) && n <= 5 && p[5] != '0' ? strtoul(p + 5, NULL, 10) : 0;
        *out = (struct tls_peer){.kind = TLS_PEER_NODE, .node = (uint32_t)node};
        return node > 0 && node <= UINT16_MAX;
    }
    size_t n = strlen(p);
    const char *user = p + 5 + 13;
    if (strncmp(p, "user:", 5) != 0 || n <= 5 + 13 || !digits(p + 5, 12) || p[5 + 12] != ':') {
        return false;
    }
    n = strlen(user);
    *out = (struct tls_peer){.kind = TLS_PEER_USER};
    if (n >= sizeof out->user || strspn(user, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+=,.@_-") != n) {
        return false;
    }
    memcpy(out->account, p + 5, 12);
    memcpy(out->user, user, n + 1);
    return true;
}

static uint64_t read_not_before_ms(const X509 *x)
{
    struct tm tm = {0};
    time_t from = ASN1_TIME_to_tm(X509_get0_notBefore(x), &tm) == 1 ? timegm(&tm) : 0;
    return from > 0 ? (uint64_t)from * 1000 : 0;
}

static uint64_t read_issued_ms(const X509 *x)
{
    char text[sizeof TLS_ISSUED_COMMENT + 18] = "";
    ASN1_IA5STRING *comment = X509_get_ext_d2i(x, NID_netscape_comment, NULL, NULL);
    size_t n = comment != NULL ? (size_t)ASN1_STRING_length(comment) : 0;
    size_t skip = strlen(TLS_ISSUED_COMMENT);
    if (n > skip && n < sizeof text) {
        memcpy(text, ASN1_STRING_get0_data(comment), n);
    }
    ASN1_IA5STRING_free(comment);
    if (strncmp(text, TLS_ISSUED_COMMENT, skip) == 0 && digits(text + skip, n - skip)) {
        return strtoull(text + skip, NULL, 10);
    }
    return read_not_before_ms(x);
}

static struct tls_peer named(const X509 *x)
{
    struct tls_peer who = {0};
    GENERAL_NAMES *names = X509_get_ext_d2i(x, NID_subject_alt_name, NULL, NULL);
    unsigned n = 0;
    bool good = false;
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        int type;
        const ASN1_IA5STRING *s = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &type);
        if (type != GEN_URI || ASN1_STRING_length(s) < 7 || memcmp(ASN1_STRING_get0_data(s), "sluice:", 7) != 0) {
            continue;
        }
        char text[128];
        size_t len = (size_t)ASN1_STRING_length(s) - 7;
        n++;
        good = len < sizeof text;
        if (good) {
            memcpy(text, ASN1_STRING_get0_data(s) + 7, len);
            text[len] = '\0';
            good = strlen(text) == len && parse_name(text, &who);
        }
    }
    GENERAL_NAMES_free(names);
    who.issued_ms = who.kind == TLS_PEER_USER ? read_issued_ms(x) : 0;
    return n == 1 && good ? who : (struct tls_peer){0};
}

/* Revocation lists: see struct tls_options. */
static int judge_list(int ok, X509_STORE_CTX *v)
{
    switch (X509_STORE_CTX_get_error(v)) {
    case X509_V_ERR_UNABLE_TO_GET_CRL:
    case X509_V_ERR_CRL_HAS_EXPIRED:
    case X509_V_ERR_CRL_NOT_YET_VALID:
    case X509_V_ERR_DIFFERENT_CRL_SCOPE: /* is_on_any_list() applies these lists, too */
    case X509_V_ERR_UNHANDLED_CRITICAL_CRL_EXTENSION:
        X509_STORE_CTX_set_error(v, X509_V_OK);
        return 1;
    default:
        return ok;
    }
}

/* OpenSSL consults only one list of each issuer, so a delta list would hide its base list. */
static bool is_on_any_list(const X509_STORE_CTX *v)
{
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(v);
    bool listed = false;
    for (int i = 0; i + 1 < sk_X509_num(chain) && !listed; i++) {
        X509 *x = sk_X509_value(chain, i);
        EVP_PKEY *issuer_key = X509_get0_pubkey(sk_X509_value(chain, i + 1));
        STACK_OF(X509_CRL) *lists = X509_STORE_CTX_get1_crls(v, X509_get_issuer_name(x));
        for (int k = 0; k < sk_X509_CRL_num(lists) && !listed; k++) {
            X509_CRL *list = sk_X509_CRL_value(lists, k);
            ERR_set_mark();
            listed = X509_CRL_get0_by_cert(list, NULL, x) == 1 &&
                     X509_CRL_verify(list, issuer_key) == 1;
            ERR_pop_to_mark();
        }
        sk_X509_CRL_pop_free(lists, X509_CRL_free);
    }
    return listed;
}

void tls_context_correct_time(struct tls_context *c, struct env *env)
{
    if (c != NULL) {
        uint64_t now_ms = env != NULL && env_wall_correction_ms(env) != 0 ? env_wall_ms(env) : 0;
        __atomic_store_n(&c->now_ms, now_ms, __ATOMIC_RELAXED);
    }
}

/* X509_V_OK, or why the certificate does not lead to an authority of the store. param may be NULL; flags: X509_V_FLAG_... */
static int judge(const struct tls_context *c, X509_STORE *store, X509 *x, STACK_OF(X509) *between,
                 const char *purpose, const X509_VERIFY_PARAM *param, unsigned long flags)
{
    X509_STORE_CTX *v = X509_STORE_CTX_new();
    int error = X509_V_ERR_OUT_OF_MEM;
    if (v != NULL && X509_STORE_CTX_init(v, store, x, between) == 1) {
        X509_STORE_CTX_set_default(v, purpose);
        if (param != NULL) {
            X509_VERIFY_PARAM_set1(X509_STORE_CTX_get0_param(v), param);
        }
        X509_STORE_CTX_set_flags(v, flags);
        uint64_t now_ms = __atomic_load_n(&c->now_ms, __ATOMIC_RELAXED);
        if (now_ms != 0 && (flags & X509_V_FLAG_NO_CHECK_TIME) == 0) {
            X509_STORE_CTX_set_time(v, 0, (time_t)(now_ms / 1000));
        }
        X509_STORE_CTX_set_verify_cb(v, judge_list);
        error = X509_verify_cert(v) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(v);
        error = X509_STORE_CTX_get_error(v) == X509_V_OK && error != X509_V_OK ? X509_V_ERR_UNSPECIFIED : error;
        bool has_lists =
            X509_VERIFY_PARAM_get_flags(X509_STORE_CTX_get0_param(v)) & X509_V_FLAG_CRL_CHECK;
        if (error == X509_V_OK && has_lists && is_on_any_list(v)) {
            error = X509_V_ERR_CERT_REVOKED;
        }
    }
    X509_STORE_CTX_free(v);
    return error;
}

static void describe(const struct tls_peer *who, char text[100])
{
    if (who->kind == TLS_PEER_NODE) {
        snprintf(text, 100, "node %u", who->node);
    } else if (who->subject != NULL) {
        snprintf(text, 100, "%.*s", (int)min_u64(strcspn(who->subject, "\"\\"), 80), who->subject);
    } else {
        snprintf(text, 100, "%s%s", who->kind == TLS_PEER_USER ? "user " : "nobody", who->user);
    }
}

/* By the authorities of ctx; puts the reason into t->error. */
static int judge_peer(struct tls *t, SSL_CTX *ctx, const struct tls_peer *who, X509 *x, STACK_OF(X509) *between, unsigned long flags)
{
    X509_STORE *store = SSL_CTX_get_cert_store(ctx);
    bool server = SSL_is_server(t->ssl) == 1;
    if (server && who->kind != TLS_PEER_NODE && who->kind != TLS_PEER_SUBJECT) {
        SSL_CTX_get0_verify_cert_store(ctx, &store);
    }
    char name[100];
    describe(who, name);
    if (store == NULL) {
        snprintf(t->error, sizeof t->error, "the certificate of %s: no client CA is configured",
                 name);
        return X509_V_ERR_APPLICATION_VERIFICATION;
    }
    int error = judge(t->context, store, x, between, server ? "ssl_client" : "ssl_server",
                      SSL_get0_param(t->ssl), flags);
    /* The full chain is tried first, because a partial one omits the root's revocation list. */
    if (who->kind == TLS_PEER_SUBJECT && error == X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT) {
        error = judge(t->context, store, x, between, "ssl_client", SSL_get0_param(t->ssl),
                      flags | X509_V_FLAG_PARTIAL_CHAIN);
    }
    if (error != X509_V_OK) {
        snprintf(t->error, sizeof t->error, "the certificate of %s: %s", name, X509_verify_cert_error_string(error));
    } else if (get_list_error(store) != NULL) {
        snprintf(t->error, sizeof t->error,
                 "the certificate of %.80s: its CA's file has an unusable revocation list", name);
        error = X509_V_ERR_CERT_REVOKED;
    }
    return error;
}

bool tls_still(struct tls *t, int64_t now_s)
{
    struct tls_context *c = t->context;
    unsigned renewed = __atomic_load_n(&c->renewed, __ATOMIC_ACQUIRE);
    X509 *x = SSL_get0_peer_certificate(t->ssl);
    if (x == NULL || (renewed == t->judged && now_s < t->peer_ends_s)) {
        return true;
    }
    t->judged = renewed;
    CRYPTO_THREAD_read_lock(c->lock);
    SSL_CTX *ctx = c->ctx;
    SSL_CTX_up_ref(ctx);
    CRYPTO_THREAD_unlock(c->lock);
    int error = judge_peer(t, ctx, &t->peer, x, SSL_get_peer_cert_chain(t->ssl), t->peer.kind == TLS_PEER_NODE ? X509_V_FLAG_NO_CHECK_TIME : 0);
    SSL_CTX_free(ctx);
    ERR_clear_error();
    return error == X509_V_OK;
}

/* Verifies a client of a context with `subjects`. A user's certificate stays one, also if it is
 * revoked or has expired. */
static int verify_user_or_subject(struct tls *t, struct tls_peer *who, X509 *x,
                                  STACK_OF(X509) *between)
{
    SSL_CTX *ctx = SSL_get_SSL_CTX(t->ssl);
    if (who->kind == TLS_PEER_NODE) {
        *who = (struct tls_peer){0};
    }
    int as_user = judge_peer(t, ctx, who, x, between, 0);
    if ((as_user == X509_V_OK && who->kind == TLS_PEER_USER) ||
        as_user == X509_V_ERR_CERT_REVOKED || as_user == X509_V_ERR_CERT_HAS_EXPIRED) {
        return as_user;
    }
    free(t->subject);
    t->subject = tls_format_subject(x);
    const struct tls_peer subject = {
        .kind = TLS_PEER_SUBJECT, .issued_ms = read_not_before_ms(x), .subject = t->subject};
    int error = judge_peer(t, ctx, &subject, x, between, 0);
    if (error == X509_V_OK) {
        *who = subject;
    } else if (as_user != X509_V_OK) {
        return error;
    }
    ERR_clear_error();
    t->error[0] = '\0';
    return X509_V_OK;
}

/* Instead of OpenSSL's own: the other side's certificate, and what came with it. */
static int verify(X509_STORE_CTX *asked, void *arg)
{
    (void)arg;
    SSL *ssl = X509_STORE_CTX_get_ex_data(asked, SSL_get_ex_data_X509_STORE_CTX_idx());
    struct tls *t = SSL_get_app_data(ssl);
    SSL_CTX *ctx = SSL_get_SSL_CTX(ssl);
    X509 *x = X509_STORE_CTX_get0_cert(asked);
    struct tls_peer who = named(x);
    char name[100];
    describe(&who, name);
    STACK_OF(X509) *between = X509_STORE_CTX_get0_untrusted(asked);
    int error = t->context->subjects ? verify_user_or_subject(t, &who, x, between)
                                     : judge_peer(t, ctx, &who, x, between, 0);
    if (error == X509_V_OK && t->node != 0 && (who.kind != TLS_PEER_NODE || (t->node != TLS_ANY_NODE && who.node != t->node))) {
        error = X509_V_ERR_APPLICATION_VERIFICATION;
        if (t->node == TLS_ANY_NODE) {
            snprintf(t->error, sizeof t->error, "the certificate names %s, not a node", name);
        } else {
            snprintf(t->error, sizeof t->error, "the certificate names %s, not node %u", name, (uint32_t)t->node);
        }
    }
    if (error != X509_V_OK && t->context->strangers) {
        ERR_clear_error();
        t->error[0] = '\0';
        who = (struct tls_peer){0};
        error = X509_V_OK;
    }
    X509_STORE_CTX_set_error(asked, error);
    t->peer = who;
    return error == X509_V_OK;
}

/* ---- contexts ---- */

static int choose_alpn(SSL *ssl, const unsigned char **out, unsigned char *out_len, const unsigned char *in, unsigned in_len, void *arg)
{
    (void)arg;
    const struct tls_context *c = ((const struct tls *)SSL_get_app_data(ssl))->context;
    unsigned char *chosen;
    if (SSL_select_next_proto(&chosen, out_len, c->alpn, c->alpn_len, in, in_len) != OPENSSL_NPN_NEGOTIATED) {
        return SSL_TLSEXT_ERR_ALERT_FATAL; /* RFC 7301: a client that speaks none of ours learns it now */
    }
    *out = chosen;
    return SSL_TLSEXT_ERR_OK;
}

static int set_up(SSL_CTX *ctx, const struct tls_options *o, char err[256])
{
    if (SSL_CTX_set_min_proto_version(ctx, o->old_clients ? TLS1_2_VERSION : TLS1_3_VERSION) != 1 || SSL_CTX_set_cipher_list(ctx, "ECDHE+AESGCM:ECDHE+CHACHA20") != 1 ||
        SSL_CTX_set_ciphersuites(ctx, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256") != 1) {
        return tls_refuse(err, "TLS 1.2 and 1.3 cannot be set up");
    }
    SSL_CTX_set_options(ctx, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_NO_AUTO_CHAIN); /* idle connections hold little */
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_session_id_context(ctx, (const unsigned char *)"sluice", 6);
    SSL_CTX_set_max_cert_list(ctx, CHAIN_BYTES_MAX);
    if (o->alpn != NULL) {
        SSL_CTX_set_alpn_select_cb(ctx, choose_alpn, NULL);
    }
    return 0;
}

/* Browsers offer their users the certificates that come from these. */
static void name_authorities(SSL_CTX *ctx, X509_STORE *store)
{
    STACK_OF(X509) *all = X509_STORE_get1_all_certs(store);
    for (int i = 0; i < sk_X509_num(all); i++) {
        SSL_CTX_add_client_CA(ctx, sk_X509_value(all, i));
    }
    sk_X509_pop_free(all, X509_free);
}

static int use_authorities(struct env *env, struct tls_context *c, const struct tls_options *o,
                           char err[256])
{
    SSL_CTX *ctx = c->ctx;
    if (o->system && SSL_CTX_set_default_verify_paths(ctx) != 1) {
        return tls_refuse(err, "cannot read the system's CA certificates");
    }
    X509_STORE *store = SSL_CTX_get_cert_store(ctx);
    int rc = o->system ? 0 : read_authorities(env, store, o->authorities, err);
    /* Rejecting all nodes would stop a cluster, so a running node keeps its previous file. */
    if (rc == 0 && !o->subjects && get_list_error(store) != NULL) {
        rc = refuse_file(err, o->authorities, get_list_error(store));
    }
    if (rc == 0 && o->users != NULL && o->users[0] != '\0') {
        X509_STORE *users = X509_STORE_new();
        rc = users == NULL ? tls_refuse(err, "out of memory")
                           : read_authorities(env, users, o->users, err);
        if (rc == 0) {
            SSL_CTX_set1_verify_cert_store(ctx, users);
        }
        if (rc == 0 && o->strangers) {
            name_authorities(ctx, users);
        }
        X509_STORE_free(users);
    }
    SSL_CTX_set_cert_verify_callback(ctx, verify, NULL);
    SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_num_tickets(ctx, 0); /* a resumed connection would not ask again whether the certificate still counts */
    return rc;
}

int tls_context_open(struct env *env, struct tls_context **out, const struct tls_options *o, char err[256])
{
    ERR_clear_error();
    struct tls_context *c = xcalloc(1, sizeof *c);
    *c = (struct tls_context){.refs = 1, .lock = CRYPTO_THREAD_lock_new(), .ctx = tls_provider_create_context(), .method = tls_bio_method(),
                              .alpn = o->alpn, .alpn_len = o->alpn_len, .strangers = o->strangers, .broken = o->broken, .key_bytes = o->key_bytes != 0 ? o->key_bytes : KEY_BYTES};
    c->subjects = o->subjects;
    tls_context_correct_time(c, env);
    bool certificate = o->certificate != NULL && o->certificate[0] != '\0';
    bool authorities = o->system || (o->authorities != NULL && o->authorities[0] != '\0');
    int rc = c->lock != NULL && c->ctx != NULL && c->method != NULL ? set_up(c->ctx, o, err) : tls_refuse(err, "TLS cannot be set up");
    if (rc == 0 && certificate != (o->key != NULL && o->key[0] != '\0')) {
        snprintf(err, 256, "a certificate and its private key must be specified together");
        rc = -EINVAL;
    }
    if (rc == 0 && certificate) {
        rc = use_certificates(env, c->ctx, o->certificate, err);
        rc = rc == 0 ? use_key(env, c->ctx, o->key, err) : rc;
    }
    if (rc == 0 && authorities) {
        rc = use_authorities(env, c, o, err);
    }
    if (rc != 0) {
        tls_context_unref(c);
        return rc;
    }
    *out = c;
    return 0;
}

struct tls_context *tls_context_ref(struct tls_context *c)
{
    __atomic_add_fetch(&c->refs, 1, __ATOMIC_RELAXED);
    return c;
}

void tls_context_unref(struct tls_context *c)
{
    if (c != NULL && __atomic_sub_fetch(&c->refs, 1, __ATOMIC_ACQ_REL) == 0) {
        SSL_CTX_free(c->ctx);
        BIO_meth_free(c->method);
        CRYPTO_THREAD_lock_free(c->lock);
        free(c);
    }
}

void tls_context_renew(struct tls_context *c, struct tls_context *newer)
{
    SSL_CTX_up_ref(newer->ctx);
    CRYPTO_THREAD_write_lock(c->lock);
    SSL_CTX *old = c->ctx;
    c->ctx = newer->ctx;
    __atomic_add_fetch(&c->renewed, 1, __ATOMIC_RELEASE);
    CRYPTO_THREAD_unlock(c->lock);
    SSL_CTX_free(old);
}

int64_t tls_certificate_ends(const X509 *x)
{
    struct tm tm = {0};
    return ASN1_TIME_to_tm(X509_get0_notAfter(x), &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}

int tls_context_keep(struct tls_context *c, struct tls_context *old, char err[256])
{
    STACK_OF(X509) *between = NULL;
    CRYPTO_THREAD_read_lock(old->lock);
    SSL_CTX *from = old->ctx;
    SSL_CTX_up_ref(from);
    CRYPTO_THREAD_unlock(old->lock);
    SSL_CTX_get0_chain_certs(from, &between);
    bool ok = SSL_CTX_use_cert_and_key(c->ctx, SSL_CTX_get0_certificate(from), SSL_CTX_get0_privatekey(from), between, 1) == 1;
    SSL_CTX_free(from);
    return ok ? 0 : tls_refuse(err, "the old certificate cannot be kept");
}

int tls_context_self(struct tls_context *c, struct tls_peer *who, bool ended_too, int64_t *ends_s, char err[256])
{
    X509 *x = SSL_CTX_get0_certificate(c->ctx);
    STACK_OF(X509) *between = NULL;
    *who = (struct tls_peer){0};
    *ends_s = 0;
    if (x == NULL) {
        snprintf(err, 256, "there is no certificate");
        return -EINVAL;
    }
    *who = named(x);
    *ends_s = tls_certificate_ends(x);
    SSL_CTX_get0_chain_certs(c->ctx, &between);
    /* As the others will: when they are called, and when they are called by it. */
    unsigned long flags = ended_too ? X509_V_FLAG_NO_CHECK_TIME : 0;
    int error = judge(c, SSL_CTX_get_cert_store(c->ctx), x, between, "ssl_server", NULL, flags);
    if (error == X509_V_OK) {
        error = judge(c, SSL_CTX_get_cert_store(c->ctx), x, between, "ssl_client", NULL, flags);
    }
    if (error != X509_V_OK) {
        snprintf(err, 256, "the other nodes would reject the certificate: %s",
                 X509_verify_cert_error_string(error));
        return -EINVAL;
    }
    return 0;
}
