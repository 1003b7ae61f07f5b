/* cert.h: what the files of `sluice cert` share: the folder, its authorities, and the certificates that they sign.
 *
 * DIR/ca.pem          the authority of the nodes, maybe an older one behind it, and then the revocation list of each
 * DIR/ca.key          their private keys
 * DIR/clients-ca.*    the same for users
 * DIR/node-N.*, DIR/user-NAME.*   certificates and their keys
 * DIR/node-N.SERIAL.old ...       what another one took the place of: it is kept until it has expired, so that it can be revoked
 *
 * Whom a certificate is for stands in its alternative names: storage/env_tls.h. Functions that fail have told why on stderr. */
#ifndef SLUICE_CLI_CERT_H
#define SLUICE_CLI_CERT_H

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <time.h>

#include "client/cli/cli.h"

/* ---- files (cert_files.c) ---- */

struct cert_folder { const char *path; int fd; };
/* Locked until it is closed: one command at a time changes a folder. */
bool cert_folder_open(struct cert_folder *f, const char *path, bool create);
void cert_folder_close(struct cert_folder *f);
/* Not a folder's, but named by the user: cert_file_read() and cert_file_exists() take it. */
extern const struct cert_folder cert_anywhere;

enum { CERT_FILE_MAX = 1 << 20, CERT_NAME_MAX = 160 }; /* bytes that nodes read of such a file; a file's name */
bool cert_file_exists(const struct cert_folder *f, const char *name);
BIO *cert_file_read(const struct cert_folder *f, const char *name); /* wiped when it is freed */
/* All of it or nothing, on the disk when this returns. secret: for the owner's eyes only. */
bool cert_file_write(const struct cert_folder *f, const char *name, BIO *text, bool secret);
bool cert_file_remove(const struct cert_folder *f, const char *name);
/* The names of all files that end so, until one returns false, which is then the answer. */
bool cert_folder_each(const struct cert_folder *f, const char *ending, bool (*each)(void *arg, const char *name), void *arg);
/* The first certificate or private key of a file, or NULL. */
X509 *cert_file_certificate(const struct cert_folder *f, const char *name);
EVP_PKEY *cert_file_key(const struct cert_folder *f, const char *name);

/* ---- making (cert_make.c) ---- */

struct cert_span { time_t from, until; uint64_t issued_ms; };
enum { CERT_CLOCKS_APART_S = 3600 }; /* what is made now begins so much earlier: a node whose clock is behind takes it, too */
time_t cert_time(const ASN1_TIME *t);
/* "what: why", with OpenSSL's reason. Returns false. */
bool cert_refuse(const char *what);

struct cert_authority {
    X509 *certificate;
    EVP_PKEY *key;     /* NULL: it is not in the folder */
    X509_CRL *revoked; /* NULL: there is no list */
};
bool cert_make_authority(struct cert_authority *out, const char *of, const struct cert_span *span, time_t now);
void cert_authority_free(struct cert_authority *a);
/* Puts the certificate on the list (NULL: nothing new), which is signed anew. */
bool cert_make_list(struct cert_authority *a, const X509 *revoke, time_t now);

struct cert_subject { const char *title; GENERAL_NAMES *names; bool server; }; /* title: for people; server: for both sides of a connection */
/* Ends with its authority at the latest. */
X509 *cert_make(const struct cert_authority *by, const struct cert_subject *s, EVP_PKEY *key, const struct cert_span *span);
EVP_PKEY *cert_make_key(void);

/* ---- authorities of a folder (cert_authorities.c) ---- */

/* Returns a file's CA certificates and revocation lists, or NULL unless it can read them all. */
STACK_OF(X509_INFO) *cert_read_ca_file(const struct cert_folder *f, const char *file);

enum { CERT_AUTHORITIES_MAX = 2 };
struct cert_authorities {
    const char *name;                                 /* "ca" or "clients-ca" */
    unsigned n;
    struct cert_authority list[CERT_AUTHORITIES_MAX]; /* the newest first: it signs */
    STACK_OF(X509_CRL) *other_lists;                  /* saved unchanged; may be NULL */
};
bool cert_authorities_load(struct cert_authorities *a, const struct cert_folder *f, const char *name);
/* keys: theirs, too. */
bool cert_authorities_save(const struct cert_authorities *a, const struct cert_folder *f, bool keys);
void cert_authorities_free(struct cert_authorities *a);
/* Who signed it, or NULL. */
struct cert_authority *cert_authorities_signer(struct cert_authorities *a, X509 *x);
bool cert_is_revoked(const struct cert_authority *by, X509 *x);

/* ---- showing (cert_show.c) ---- */

/* In hexadecimal digits; OPENSSL_free() it. NULL: no memory. */
char *cert_serial(const X509 *x);
/* By the authorities and lists that were read from PEM files; NULL: nothing is known of them. */
json_t *cert_json(X509 *x, STACK_OF(X509_INFO) *authorities, time_t now);

#endif
