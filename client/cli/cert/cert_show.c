/* sluice cert show: what a certificate says, from a file or from a server that shows it. */
#include <arpa/inet.h>
#include <stdlib.h>

#include "client/cli/cert/cert.h"
#include "storage/tls/env_tls_peek.h"

enum { PEEK_S = 5, DAY_S = 86400 };

/* Strangers write certificates, too: nothing but plain characters goes to a terminal. */
static json_t *plain_text(const unsigned char *p, int n)
{
    char text[256];
    size_t len = 0;
    for (; n > 0 && len < sizeof text - 1; n--, p++) {
        text[len++] = *p >= ' ' && *p <= '~' ? (char)*p : '?';
    }
    return json_stringn(text, len);
}

static json_t *title_text(const X509_NAME *name)
{
    BIO *out = BIO_new(BIO_s_mem());
    char *p = NULL;
    long n = out != NULL && X509_NAME_print_ex(out, name, 0, XN_FLAG_RFC2253) >= 0 ? BIO_get_mem_data(out, &p) : 0;
    json_t *text = plain_text((const unsigned char *)p, (int)n);
    BIO_free(out);
    return text;
}

static json_t *names_json(X509 *x)
{
    json_t *all = json_array();
    GENERAL_NAMES *names = X509_get_ext_d2i(x, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        int type;
        const ASN1_STRING *value = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &type);
        if (type == GEN_DNS || type == GEN_URI || type == GEN_EMAIL) {
            json_array_append_new(all, plain_text(ASN1_STRING_get0_data(value), ASN1_STRING_length(value)));
        } else if (type == GEN_IPADD) {
            char text[INET6_ADDRSTRLEN] = "?";
            int n = ASN1_STRING_length(value);
            if (n == 4 || n == 16) {
                inet_ntop(n == 4 ? AF_INET : AF_INET6, ASN1_STRING_get0_data(value), text, sizeof text);
            }
            json_array_append_new(all, json_string(text));
        }
    }
    GENERAL_NAMES_free(names);
    return all;
}

/* null: no authority or no list of it is known. */
static json_t *revoked_json(X509 *x, const STACK_OF(X509_INFO) *authorities, X509 *by)
{
    bool has_list = false, listed = false;
    for (int i = 0; by != NULL && i < sk_X509_INFO_num(authorities); i++) {
        X509_CRL *list = sk_X509_INFO_value(authorities, i)->crl;
        X509_REVOKED *r;
        if (list != NULL && X509_NAME_cmp(X509_CRL_get_issuer(list), X509_get_subject_name(by)) == 0 && X509_CRL_verify(list, X509_get0_pubkey(by)) == 1) {
            has_list = true;
            listed = listed || X509_CRL_get0_by_cert(list, &r, x) == 1;
        }
    }
    return has_list ? json_boolean(listed) : json_null();
}

static X509 *authority_of(X509 *x, const STACK_OF(X509_INFO) *authorities)
{
    for (int i = 0; i < sk_X509_INFO_num(authorities); i++) {
        X509 *by = sk_X509_INFO_value(authorities, i)->x509;
        if (by != NULL && X509_check_issued(by, x) == X509_V_OK && X509_verify(x, X509_get0_pubkey(by)) == 1) {
            return by;
        }
    }
    return NULL;
}

char *cert_serial(const X509 *x)
{
    BIGNUM *number = ASN1_INTEGER_to_BN(X509_get0_serialNumber(x), NULL);
    char *serial = number != NULL ? BN_bn2hex(number) : NULL;
    BN_free(number);
    return serial;
}

json_t *cert_json(X509 *x, STACK_OF(X509_INFO) *authorities, time_t now)
{
    char from[32], until[32];
    time_t end = cert_time(X509_get0_notAfter(x));
    cli_time_text((uint64_t)cert_time(X509_get0_notBefore(x)) * 1000, from);
    cli_time_text((uint64_t)end * 1000, until);
    char *serial = cert_serial(x);
    X509 *by = authority_of(x, authorities);
    time_t left = end - now;
    json_t *j = json_pack("{s:o, s:o, s:s, s:s, s:I, s:o, s:o, s:o, s:s}", "subject", title_text(X509_get_subject_name(x)), "names", names_json(x), "from", from, "until", until, "days_left",
                          (json_int_t)(left >= 0 ? left / DAY_S : -((DAY_S - 1 - left) / DAY_S)), "authority", title_text(X509_get_issuer_name(x)), "trusted",
                          authorities != NULL ? json_boolean(by != NULL) : json_null(), "revoked", revoked_json(x, authorities, by), "serial", serial != NULL ? serial : "");
    OPENSSL_free(serial);
    ERR_clear_error();
    return j;
}

static const char *text_of(const json_t *j, const char *key) { return json_string_value(json_object_get(j, key)); }

static void print(const json_t *j, bool early)
{
    long long left = json_integer_value(json_object_get(j, "days_left"));
    const json_t *names = json_object_get(j, "names"), *trusted = json_object_get(j, "trusted"), *revoked = json_object_get(j, "revoked");
    printf("subject    %s\n", text_of(j, "subject"));
    for (size_t i = 0; i < json_array_size(names); i++) {
        printf("%-10s %s\n", i == 0 ? "names" : "", json_string_value(json_array_get(names, i)));
    }
    printf("from       %s%s\n", text_of(j, "from"), early ? " (not yet valid)" : "");
    printf(left < 0 ? "until      %s (expired %lld days ago)\n" : "until      %s (%lld days left)\n", text_of(j, "until"), left < 0 ? -left : left);
    printf("authority  %s%s\n", text_of(j, "authority"),
           json_is_false(trusted) ? " (unknown CA)" : "");
    printf("revoked    %s\n", json_is_null(revoked)   ? "unknown"
                              : json_is_true(revoked) ? "yes"
                                                      : "no");
    printf("serial     %s\n", text_of(j, "serial"));
}

/* Adds what a file says to the list. */
static bool add_authorities(STACK_OF(X509_INFO) *all, const struct cert_folder *f, const char *file)
{
    STACK_OF(X509_INFO) *more = cert_read_ca_file(f, file);
    bool ok = more != NULL;
    while (sk_X509_INFO_num(more) > 0) {
        sluice_assert(sk_X509_INFO_push(all, sk_X509_INFO_shift(more)) > 0);
    }
    sk_X509_INFO_free(more);
    return ok;
}

/* --ca; else for a file what lies beside it, and for a server $SLUICE_CA. False: told on stderr. */
static bool find_authorities(const struct cli *c, const char *beside, STACK_OF(X509_INFO) *all)
{
    if (cli_value(c, "ca") != NULL) {
        return add_authorities(all, &cert_anywhere, cli_value(c, "ca"));
    }
    if (beside == NULL) {
        struct sluice_client_options o = {0};
        sluice_client_environment(&o);
        return o.ca == NULL || add_authorities(all, &cert_anywhere, o.ca);
    }
    const char *slash = strrchr(beside, '/');
    const char *const names[] = {"ca.pem", "clients-ca.pem"};
    bool ok = true;
    for (size_t i = 0; ok && i < ARRAY_LEN(names); i++) {
        size_t size = strlen(beside) + 16;
        char *path = xmalloc(size);
        snprintf(path, size, "%.*s%s", slash != NULL ? (int)(slash + 1 - beside) : 0, beside, names[i]);
        ok = !cert_file_exists(&cert_anywhere, path) || add_authorities(all, &cert_anywhere, path);
        free(path);
    }
    return ok;
}

static BIO *fetch(struct cli *c, const char *address)
{
    char *pem, err[256];
    if (c->env == NULL && env_uv_open(&c->env) != 0) {
        cli_error("cannot open an event loop");
        return NULL;
    }
    if (tls_peek(c->env, address, PEEK_S, &pem, err) != 0) {
        cli_error("%s", err);
        return NULL;
    }
    BIO *text = BIO_new(BIO_s_mem());
    if (text != NULL) {
        BIO_puts(text, pem);
    }
    free(pem);
    return text;
}

static int show(struct cli *c)
{
    const char *what = c->words[0], *colon = strrchr(what, ':');
    uint64_t port;
    bool server = !cert_file_exists(&cert_anywhere, what) && colon != NULL && strchr(what, '/') == NULL && cli_parse_number(colon + 1, &port);
    BIO *text = server ? fetch(c, what) : cert_file_read(&cert_anywhere, what);
    STACK_OF(X509_INFO) *authorities = sk_X509_INFO_new_null();
    if (text == NULL || authorities == NULL || !find_authorities(c, server ? NULL : what, authorities) || (c->env == NULL && env_uv_open(&c->env) != 0)) {
        BIO_free(text);
        sk_X509_INFO_pop_free(authorities, X509_INFO_free);
        return CLI_FAILED;
    }
    time_t now = (time_t)(env_wall_ms(c->env) / 1000);
    int status = CLI_DONE;
    unsigned n = 0;
    for (X509 *x; (x = PEM_read_bio_X509(text, NULL, NULL, (void *)"")) != NULL; n++) {
        json_t *j = cert_json(x, sk_X509_INFO_num(authorities) > 0 ? authorities : NULL, now);
        bool early = now < cert_time(X509_get0_notBefore(x));
        if (early || now > cert_time(X509_get0_notAfter(x)) || json_is_true(json_object_get(j, "revoked"))) {
            status = CLI_FAILED;
        }
        if (c->json) {
            cli_print_json(json_incref(j));
        } else {
            fputs(n > 0 ? "\n" : "", stdout);
            print(j, early);
        }
        json_decref(j);
        X509_free(x);
    }
    ERR_clear_error();
    BIO_free(text);
    sk_X509_INFO_pop_free(authorities, X509_INFO_free);
    return n > 0 ? status : cli_error("%s: no certificate found", what);
}

const struct cli_command cli_cert_show = {
    "cert",
    "show",
    "FILE|HOST:PORT",
    1,
    1,
    "Show the certificates of a file or server. The command fails if a certificate has expired, is "
    "not yet valid, or has been revoked.",
    {{"ca", "FILE",
      "CA certificates and revocation lists to check against (default: those in the directory of "
      "FILE, or $SLUICE_CA for a server)"}},
    show};
