/* sluice cert: authorities, certificates of nodes and users, revocation. No cluster is asked: all of it happens in a folder. */
#include "client/cli/cert/cert.h"
#include "client/cli/existing.h"

#include <ctype.h>
#include <sys/resource.h>

static const struct { const char *name, *of; } kinds[] = {{"ca", "nodes"}, {"clients-ca", "clients"}};
enum { NODES, CLIENTS, KINDS, DAYS_MAX = 36500, DAY_S = 86400, NODE_MAX = 65535 };

/* Also keeps private keys out of core dumps. */
static bool begin(struct cli *c, time_t *now)
{
    setrlimit(RLIMIT_CORE, &(struct rlimit){0});
    if (!cli_open_loop(c)) {
        return false;
    }
    *now = (time_t)(env_wall_ms(c->env) / 1000);
    return true;
}

/* --from and --days. */
static bool take_span(struct cli *c, uint64_t days_otherwise, time_t now, struct cert_span *out)
{
    const char *text = cli_value(c, "from");
    uint64_t from = 0, days;
    if (text != NULL && !cli_parse_time(c, text, &from)) {
        cli_usage(c, "--from: expected a time, not '%s'", text);
        return false;
    }
    if (!cli_duration_in(c, "days", UNITS_DAY_MS, days_otherwise, 1, DAYS_MAX, &days)) {
        return false;
    }
    time_t start = text != NULL ? (time_t)(from / 1000) : now;
    *out = (struct cert_span){text != NULL ? start : start - CERT_CLOCKS_APART_S, start + (time_t)days * DAY_S,
                              env_wall_ms(c->env)};
    return true;
}

/* What was made, for people or as JSON. */
static void tell(const struct cli *c, const struct cert_folder *f, const char *file, X509 *x, time_t now)
{
    if (c->json) {
        cli_print_json(cert_json(x, NULL, now));
        return;
    }
    char until[32];
    cli_time_text((uint64_t)cert_time(X509_get0_notAfter(x)) * 1000, until);
    fprintf(stderr, "%s/%s is valid until %s\n", f->path, file, until);
}

/* ---- authorities ---- */

/* A new one before the others of its kind, which may be none. */
static bool add_authority(struct cert_authorities *a, const char *of, const struct cert_span *span, time_t now)
{
    sluice_assert(a->n < CERT_AUTHORITIES_MAX);
    memmove(a->list + 1, a->list, a->n * sizeof a->list[0]);
    a->list[0] = (struct cert_authority){0};
    a->n++;
    return cert_make_authority(&a->list[0], of, span, now);
}

/* A kind that is there stays: a command that was interrupted can be repeated. */
static int create(struct cli *c, struct cert_folder *f, const struct cert_span *span, time_t now)
{
    unsigned made = 0;
    for (unsigned k = 0; k < KINDS; k++) {
        char pem[CERT_NAME_MAX], key[CERT_NAME_MAX];
        snprintf(pem, sizeof pem, "%s.pem", kinds[k].name);
        snprintf(key, sizeof key, "%s.key", kinds[k].name);
        if (cert_file_exists(f, pem)) {
            continue;
        }
        if (cert_file_exists(f, key)) {
            return cli_error(
                "%s/%s exists without %s: restore that file, or move the key elsewhere", f->path,
                key, pem);
        }
        struct cert_authorities a = {.name = kinds[k].name};
        bool ok = add_authority(&a, kinds[k].of, span, now) && cert_authorities_save(&a, f, true);
        if (ok) {
            tell(c, f, pem, a.list[0].certificate, now);
            made++;
        }
        cert_authorities_free(&a);
        if (!ok) {
            return CLI_FAILED;
        }
    }
    if (made == 0 && cli_flag(c, "if-not-exists")) {
        return CLI_EXISTS;
    }
    return made > 0 ? CLI_DONE
                    : cli_error("%s already has CAs; use --renew to add new ones", f->path);
}

struct dependents { struct cert_folder *folder; struct cert_authorities *authorities; time_t now; };

/* False: this certificate would be worth nothing without an older authority. */
static bool does_without(void *arg, const char *file)
{
    struct dependents *d = arg;
    X509 *x = cert_file_certificate(d->folder, file);
    if (x == NULL) {
        return false;
    }
    bool ok = true;
    for (unsigned k = 0; ok && k < KINDS; k++) {
        struct cert_authorities *a = &d->authorities[k];
        const struct cert_authority *by = X509_check_ca(x) == 0 ? cert_authorities_signer(a, x) : NULL;
        ok = by == NULL || by == &a->list[0] || cert_time(X509_get0_notAfter(x)) <= d->now || cert_is_revoked(by, x);
    }
    if (!ok) {
        cli_error("%s/%s is still signed by the old CA: reissue it first, or use --force",
                  d->folder->path, file);
    }
    X509_free(x);
    return ok;
}

/* Both kinds are checked before one is changed. */
static int rotate(struct cli *c, struct cert_folder *f, bool retire, const struct cert_span *span, time_t now)
{
    struct cert_authorities both[KINDS] = {0};
    bool ok = true;
    unsigned older = 0;
    for (unsigned k = 0; ok && k < KINDS; k++) {
        ok = cert_authorities_load(&both[k], f, kinds[k].name);
        older += both[k].n > 1;
    }
    if (ok && retire && older == 0) {
        ok = false;
        cli_error("%s has no old CA to retire", f->path);
    } else if (ok && !retire && older == KINDS) {
        ok = false;
        cli_error("%s still has an old CA: remove it with --retire first", f->path);
    } else if (ok && retire && !cli_flag(c, "force")) {
        ok = cert_folder_each(f, ".pem", does_without, &(struct dependents){f, both, now});
    }
    for (unsigned k = 0; ok && k < KINDS; k++) {
        struct cert_authorities *a = &both[k];
        if ((a->n > 1) != retire) {
            continue; /* an interrupted command had come so far */
        }
        if (retire) {
            cert_authority_free(&a->list[--a->n]);
        } else {
            ok = add_authority(a, kinds[k].of, span, now);
        }
        ok = ok && cert_authorities_save(a, f, true);
        if (ok) {
            char pem[CERT_NAME_MAX];
            snprintf(pem, sizeof pem, "%s.pem", a->name);
            tell(c, f, pem, a->list[0].certificate, now);
        }
    }
    for (unsigned k = 0; k < KINDS; k++) {
        cert_authorities_free(&both[k]);
    }
    return ok ? CLI_DONE : CLI_FAILED;
}

static int authority(struct cli *c)
{
    bool renew = cli_flag(c, "renew"), retire = cli_flag(c, "retire");
    if ((renew || retire) && cli_flag(c, "if-not-exists")) {
        return cli_usage(c, "--if-not-exists cannot be combined with --renew or --retire");
    }
    if (renew && retire) {
        return cli_usage(
            c, "--renew and --retire are separate steps: reissue all certificates in between");
    }
    if (retire && (cli_value(c, "days") != NULL || cli_value(c, "from") != NULL)) {
        return cli_usage(c, "--retire cannot be combined with --days or --from");
    }
    if (!retire && cli_flag(c, "force")) {
        return cli_usage(c, "--force requires --retire");
    }
    time_t now;
    struct cert_span span;
    struct cert_folder f;
    if (!begin(c, &now)) {
        return CLI_FAILED;
    }
    if (!take_span(c, 3650, now, &span)) {
        return CLI_USAGE;
    }
    if (!cert_folder_open(&f, c->words[0], !renew && !retire)) {
        return CLI_FAILED;
    }
    int status = renew || retire ? rotate(c, &f, retire, &span, now) : create(c, &f, &span, now);
    cert_folder_close(&f);
    return status;
}

const struct cli_command cli_cert_authority = {
    "cert",
    "authority",
    "DIR",
    1,
    1,
    "Create a cluster's certificate authorities. One CA signs node certificates, and the other "
    "signs user certificates. Both are stored in DIR.",
    {{"days", "N", "validity period in days (default 3650)"},
     {"from", "TIME", "start of the validity period, such as 2027-01-31T12:00:00Z (default: now)"},
     {"renew", NULL, "create new CAs that sign from now on; the old CAs remain trusted"},
     {"retire", NULL, "stop trusting the old CAs"},
     {"force", NULL,
      "with --retire: proceed even if certificates in DIR are signed by the old CAs"},
     CLI_IF_NOT_EXISTS_OPTION},
    authority};

/* ---- certificates ---- */

struct wish {
    unsigned kind;
    char file[80]; /* without .pem */
    struct cert_subject subject;
};

/* Takes value; a name that is there already is not put twice. */
static bool put_name(GENERAL_NAMES *names, int type, ASN1_STRING *value)
{
    GENERAL_NAME *n = value != NULL ? GENERAL_NAME_new() : NULL;
    if (n == NULL) {
        ASN1_STRING_free(value);
        return cert_refuse("cannot add a subject alternative name");
    }
    GENERAL_NAME_set0_value(n, type, value);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        if (GENERAL_NAME_cmp(sk_GENERAL_NAME_value(names, i), n) == 0) {
            GENERAL_NAME_free(n);
            return true;
        }
    }
    if (sk_GENERAL_NAME_push(names, n) == 0) {
        GENERAL_NAME_free(n);
        return cert_refuse("cannot add a subject alternative name");
    }
    return true;
}

static bool put_text(GENERAL_NAMES *names, int type, const char *text, size_t n)
{
    ASN1_STRING *value = ASN1_STRING_type_new(V_ASN1_IA5STRING);
    if (value != NULL && ASN1_STRING_set(value, text, (int)n) != 1) {
        ASN1_STRING_free(value);
        value = NULL;
    }
    return put_name(names, type, value);
}

static bool is_host_name(const char *host)
{
    bool letter = false;
    for (const char *p = host; *p != '\0'; p++) {
        if (!isalnum((unsigned char)*p) && strchr("-._", *p) == NULL) {
            return false;
        }
        letter = letter || isalpha((unsigned char)*p);
    }
    return letter && isalnum((unsigned char)host[0]); /* figures and dots alone would be an address */
}

/* "a.example,10.0.0.1,::1" */
static bool put_hosts(const struct cli *c, GENERAL_NAMES *names, const char *list)
{
    bool ok = true;
    for (const char *p = list; ok; p++) {
        char host[254];
        size_t n = strcspn(p, ",");
        snprintf(host, sizeof host, "%.*s", (int)n, p);
        ASN1_OCTET_STRING *address = a2i_IPADDRESS(host);
        ERR_clear_error();
        if (address != NULL) {
            ok = put_name(names, GEN_IPADD, address);
        } else if (n < sizeof host && is_host_name(host)) {
            ok = put_text(names, GEN_DNS, host, n);
        } else {
            ok = false;
            cli_usage(c, "'%.*s' is not a valid host name or IP address (do not include a port)",
                      (int)n, p);
        }
        p += n;
        if (*p == '\0') {
            break;
        }
    }
    return ok;
}

static bool same_names(X509 *x, GENERAL_NAMES *wanted)
{
    GENERAL_NAMES *names = X509_get_ext_d2i(x, NID_subject_alt_name, NULL, NULL);
    bool same = sk_GENERAL_NAME_num(names) == sk_GENERAL_NAME_num(wanted);
    for (int i = 0; same && i < sk_GENERAL_NAME_num(wanted); i++) {
        same = GENERAL_NAME_cmp(sk_GENERAL_NAME_value(names, i), sk_GENERAL_NAME_value(wanted, i)) == 0;
    }
    GENERAL_NAMES_free(names);
    return same;
}

/* Names the same, comes from the present authority, has its key, and a third of its time is left. */
static bool still_good(const struct cert_folder *f, const char *pem, const char *key_file, const struct wish *w, struct cert_authorities *a, time_t now)
{
    X509 *x = cert_file_certificate(f, pem);
    EVP_PKEY *key = x != NULL ? cert_file_key(f, key_file) : NULL;
    bool good = key != NULL && X509_check_private_key(x, key) == 1 && same_names(x, w->subject.names) && cert_authorities_signer(a, x) == &a->list[0] && !cert_is_revoked(&a->list[0], x);
    if (good) {
        time_t from = cert_time(X509_get0_notBefore(x)), until = cert_time(X509_get0_notAfter(x));
        good = now >= from && until - now > (until - from) / 3;
    }
    ERR_clear_error();
    EVP_PKEY_free(key);
    X509_free(x);
    return good;
}

/* Is the file NAME.SERIAL.old? */
static bool is_old_of(const char *file, const char *name)
{
    size_t n = strlen(name);
    return strncmp(file, name, n) == 0 && file[n] == '.' && strcmp(file + n + 1 + strcspn(file + n + 1, "."), ".old") == 0;
}

struct replaced { const struct cert_folder *folder; const char *name; time_t now; };

static bool drop_expired(void *arg, const char *file)
{
    const struct replaced *r = arg;
    X509 *x = is_old_of(file, r->name) ? cert_file_certificate(r->folder, file) : NULL;
    bool ok = x == NULL || cert_time(X509_get0_notAfter(x)) > r->now || cert_file_remove(r->folder, file);
    X509_free(x);
    return ok;
}

/* The certificate that is about to be replaced can still be used by whoever has it, so it must be there to be revoked. */
static bool keep_old(const struct cert_folder *f, const char *pem, const char *name, struct cert_authorities *a, time_t now)
{
    X509 *x = cert_file_certificate(f, pem);
    const struct cert_authority *by = x != NULL ? cert_authorities_signer(a, x) : NULL;
    bool ok = true; /* one that cannot be read can be used by nobody */
    if (by != NULL && !cert_is_revoked(by, x) && cert_time(X509_get0_notAfter(x)) > now) {
        char old[CERT_NAME_MAX];
        char *serial = cert_serial(x);
        BIO *text = serial != NULL ? BIO_new(BIO_s_mem()) : NULL;
        ok = text != NULL && PEM_write_bio_X509(text, x) == 1;
        snprintf(old, sizeof old, "%s.%s.old", name, serial != NULL ? serial : "");
        ok = ok ? cert_file_write(f, old, text, false) : cert_refuse(old);
        BIO_free(text);
        OPENSSL_free(serial);
    }
    X509_free(x);
    return ok && cert_folder_each(f, ".old", drop_expired, &(struct replaced){f, name, now});
}

static bool save(const struct cert_folder *f, const char *pem, const char *key_file, X509 *x, EVP_PKEY *key)
{
    BIO *text = BIO_new(BIO_s_mem()), *secret = BIO_new(BIO_s_mem());
    bool ok = text != NULL && secret != NULL && PEM_write_bio_X509(text, x) == 1 && PEM_write_bio_PrivateKey(secret, key, NULL, NULL, 0, NULL, NULL) == 1;
    ok = ok ? cert_file_write(f, key_file, secret, true) && cert_file_write(f, pem, text, false) : cert_refuse(pem);
    BIO_free(text);
    BIO_free(secret);
    return ok;
}

static int sign(struct cli *c, const struct cert_folder *f, const struct wish *w, const struct cert_span *span, time_t now)
{
    char pem[CERT_NAME_MAX], key_file[CERT_NAME_MAX];
    snprintf(pem, sizeof pem, "%s.pem", w->file);
    snprintf(key_file, sizeof key_file, "%s.key", w->file);
    struct cert_authorities a;
    if (!cert_authorities_load(&a, f, kinds[w->kind].name)) {
        return CLI_FAILED;
    }
    bool has_pem = cert_file_exists(f, pem), has_key = cert_file_exists(f, key_file), if_needed = cli_flag(c, "if-needed");
    int status = CLI_FAILED;
    if (cli_flag(c, "if-not-exists") && (if_needed || cli_flag(c, "force"))) {
        status = cli_usage(c, "--if-not-exists cannot be combined with --if-needed or --force");
    } else if (cli_flag(c, "if-not-exists") && has_pem && has_key) {
        status = CLI_EXISTS;
    } else if (if_needed && has_pem && has_key && still_good(f, pem, key_file, w, &a, now)) {
        status = CLI_DONE;
    } else if ((has_pem || has_key) && !if_needed && !cli_flag(c, "force")) {
        cli_error("%s/%s already exists: use --force to replace it, or --if-needed to replace it "
                  "only when necessary",
                  f->path, has_pem ? pem : key_file);
    } else if (a.list[0].key == NULL) {
        cli_error("%s/%s.key does not contain the private key of the CA in %s.pem", f->path, a.name,
                  a.name);
    } else {
        EVP_PKEY *key = cert_make_key();
        X509 *x = key != NULL ? cert_make(&a.list[0], &w->subject, key, span) : NULL;
        if (x != NULL && (!has_pem || keep_old(f, pem, w->file, &a, now)) && save(f, pem, key_file, x, key)) {
            tell(c, f, pem, x, now);
            status = CLI_DONE;
        }
        X509_free(x);
        EVP_PKEY_free(key);
    }
    cert_authorities_free(&a);
    return status;
}

/* Takes the names of the wish. */
static int make(struct cli *c, struct wish *w, bool named)
{
    time_t now;
    struct cert_span span;
    struct cert_folder f;
    int status = CLI_FAILED;
    if (!named || (cli_flag(c, "force") && cli_flag(c, "if-needed"))) {
        status = named ? cli_usage(c, "--force cannot be combined with --if-needed") : CLI_USAGE;
    } else if (begin(c, &now)) {
        if (!take_span(c, 365, now, &span)) {
            status = CLI_USAGE;
        } else if (cert_folder_open(&f, c->words[0], false)) {
            status = sign(c, &f, w, &span, now);
            cert_folder_close(&f);
        }
    }
    GENERAL_NAMES_free(w->subject.names);
    return status;
}

static int node(struct cli *c)
{
    uint64_t n;
    if (!cli_parse_number(c->words[1], &n) || n == 0 || n > NODE_MAX) {
        return cli_usage(c, "expected a node ID from 1 to %d, not '%s'", NODE_MAX, c->words[1]);
    }
    char title[32], uri[32];
    snprintf(title, sizeof title, "node %u", (unsigned)n);
    snprintf(uri, sizeof uri, "sluice:node:%u", (unsigned)n);
    struct wish w = {.kind = NODES, .subject = {.title = title, .names = sk_GENERAL_NAME_new_null(), .server = true}};
    snprintf(w.file, sizeof w.file, "node-%u", (unsigned)n);
    GENERAL_NAMES *names = w.subject.names;
    return make(c, &w, names != NULL && put_text(names, GEN_URI, uri, strlen(uri)) && put_hosts(c, names, c->words[2]) && put_hosts(c, names, "localhost,127.0.0.1,::1"));
}

const struct cli_command cli_cert_node = {
    "cert",
    "node",
    "DIR NODE HOST[,HOST...]",
    3,
    3,
    "Create a node certificate. The command writes DIR/node-NODE.pem and its private key, "
    "DIR/node-NODE.key. HOST is a name or address at which clients and other nodes reach the node. "
    "The loopback address is always included.",
    {{"days", "N", "validity period in days (default 365)"},
     {"from", "TIME", "start of the validity period (default: now)"},
     {"force", NULL, "replace an existing certificate"},
     {"if-needed", NULL,
      "replace an existing certificate only if its hosts differ, it is signed by an old CA, it was "
      "revoked, or less than a third of its validity period remains"},
     CLI_IF_NOT_EXISTS_OPTION},
    node};

static int user(struct cli *c)
{
    const char *account = cli_value(c, "account") != NULL ? cli_value(c, "account") : "000000000000", *name = c->words[1];
    if (strlen(account) != 12 || strspn(account, "0123456789") != 12) {
        return cli_usage(c, "--account: expected 12 digits, not '%s'", account);
    }
    size_t n = strlen(name);
    if (n == 0 || n > 64 || strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+=,.@_-") != n) {
        return cli_usage(c, "expected a user name of 1 to 64 letters, digits or +=,.@_-, not '%s'",
                         name);
    }
    char uri[96];
    snprintf(uri, sizeof uri, "sluice:user:%s:%s", account, name);
    struct wish w = {.kind = CLIENTS, .subject = {.title = name, .names = sk_GENERAL_NAME_new_null()}};
    snprintf(w.file, sizeof w.file, "user-%s", name);
    return make(c, &w, w.subject.names != NULL && put_text(w.subject.names, GEN_URI, uri, strlen(uri)));
}

const struct cli_command cli_cert_user = {
    "cert",
    "user",
    "DIR NAME",
    2,
    2,
    "Create a client certificate for a user. The command writes DIR/user-NAME.pem and its private "
    "key, DIR/user-NAME.key.",
    {{"account", "ID", "the user's 12-digit account ID (default 000000000000)"},
     {"days", "N", "validity period in days (default 365)"},
     {"from", "TIME", "start of the validity period (default: now)"},
     {"force", NULL, "replace an existing certificate"},
     {"if-needed", NULL,
      "replace an existing certificate only if its account differs, it is signed by an old CA, it "
      "was revoked, or less than a third of its validity period remains"},
     CLI_IF_NOT_EXISTS_OPTION},
    user};

/* ---- revoking ---- */

static int revoke_by(const struct cert_folder *f, struct cert_authorities *a, struct cert_authority *by, X509 *x, const char *file, time_t now)
{
    if (cert_is_revoked(by, x)) {
        fprintf(stderr, "%s is already revoked\n", file);
        return CLI_DONE;
    }
    if (by->key == NULL) {
        return cli_error("%s/%s.key does not contain the private key of the issuing CA", f->path,
                         a->name);
    }
    if (!cert_make_list(by, x, now) || !cert_authorities_save(a, f, false)) {
        return CLI_FAILED;
    }
    fprintf(stderr, "revoked %s; copy the updated %s/%s.pem to every node\n", file, f->path,
            a->name);
    return CLI_DONE;
}

struct revoking { struct replaced of; struct cert_authorities *authorities; };

/* Those that the certificate took the place of, as long as somebody could use them. */
static bool revoke_old(void *arg, const char *file)
{
    const struct revoking *r = arg;
    X509 *x = is_old_of(file, r->of.name) ? cert_file_certificate(r->of.folder, file) : NULL;
    struct cert_authority *by = x != NULL && cert_time(X509_get0_notAfter(x)) > r->of.now ? cert_authorities_signer(r->authorities, x) : NULL;
    bool ok = by == NULL || cert_is_revoked(by, x) || revoke_by(r->of.folder, r->authorities, by, x, file, r->of.now) == CLI_DONE;
    X509_free(x);
    return ok;
}

/* "certs/node-1.pem": "node-1". */
static void name_of(const char *path, char name[CERT_NAME_MAX])
{
    const char *slash = strrchr(path, '/'), *file = slash != NULL ? slash + 1 : path;
    size_t n = strlen(file);
    snprintf(name, CERT_NAME_MAX, "%.*s", (int)(n > 4 && strcmp(file + n - 4, ".pem") == 0 ? n - 4 : n), file);
}

static int revoke(struct cli *c)
{
    time_t now;
    struct cert_folder f;
    if (!begin(c, &now) || !cert_folder_open(&f, c->words[0], false)) {
        return CLI_FAILED;
    }
    X509 *x = cert_file_certificate(&cert_anywhere, c->words[1]);
    bool ok = x != NULL, found = false;
    int status = CLI_FAILED;
    char name[CERT_NAME_MAX];
    name_of(c->words[1], name);
    for (unsigned k = 0; ok && !found && k < KINDS; k++) {
        struct cert_authorities a;
        ok = cert_authorities_load(&a, &f, kinds[k].name);
        struct cert_authority *by = ok && X509_check_ca(x) == 0 ? cert_authorities_signer(&a, x) : NULL;
        if (by != NULL) {
            found = true;
            status = revoke_by(&f, &a, by, x, c->words[1], now);
            if (status == CLI_DONE && !cert_folder_each(&f, ".old", revoke_old, &(struct revoking){{&f, name, now}, &a})) {
                status = CLI_FAILED;
            }
        }
        cert_authorities_free(&a);
    }
    if (ok && !found) {
        cli_error("%s was not issued by a CA in %s", c->words[1], f.path);
    }
    X509_free(x);
    cert_folder_close(&f);
    return status;
}

const struct cli_command cli_cert_revoke = {
    "cert",
    "revoke",
    "DIR FILE",
    2,
    2,
    "Revoke a certificate and any certificates it replaced. "
    "The command updates the revocation list in "
    "DIR/ca.pem or DIR/clients-ca.pem. Copy that file to every node.",
    {{.name = NULL}},
    revoke};
