/* connection_options.c: options and validation of connections. proto/connection.h has the rules
 * for TLS and secrets. */
#include <string.h>

#include "proto/jobs/destination.h"

static const char *const credential_sources[] = {"connection", "catalog", NULL};

const struct job_option connection_options[] = {
    {"kind", "KIND", "kind of server", "kind", .type = &destination_type_kind,
     .flags = JOB_OPTION_CREATE_ONLY | JOB_OPTION_REQUIRED, .title = "a connection's kind"},
    {"address", "ADDRESS",
     "a URL, HOST:PORT/DATABASE for a database, or a relative directory for files", "address",
     .type = &job_type_string, .flags = JOB_OPTION_REQUIRED},
    {"user", "NAME", "user name or access key", "user", .type = &job_type_string},
    {"secret-file", "FILE",
     "file with the password or secret key, or - for standard input. If omitted, the secret is "
     "read from the SLUICE_SECRET environment variable or from the terminal",
     "secret", .type = &job_type_external, .refers_to = "file"},
    {"auth", "METHOD",
     "authentication method: key, session or worker for S3; authorization, signature or "
     "header:NAME for a webhook; basic, api-key, sigv4 or sigv4-serverless for OpenSearch; basic "
     "or bearer for a registry; bearer, oauth or sigv4:SERVICE for Iceberg",
     "auth", .type = &job_type_string, .max = 128, .title = "the authentication method"},
    {"region", "REGION", "region of S3, or of OpenSearch or Iceberg with SigV4", "region",
     .type = &job_type_string},
    {"warehouse", "NAME", "warehouse in an Iceberg catalog", "warehouse", .type = &job_type_string,
     .max = 512, .title = "the warehouse"},
    {"oauth-url", "URL", "token endpoint for --auth oauth", "oauth_url", .type = &job_type_string,
     .max = 512, .title = "the OAuth URL", .default_text = "that of the catalog"},
    {"oauth-scope", "SCOPE", "scope for --auth oauth", "oauth_scope", .type = &job_type_string,
     .max = 256, .title = "the OAuth scope", .default_text = "catalog"},
    {"store-credentials", "SOURCE",
     "credentials for the files of Iceberg tables: those of the S3 connection, or those that the "
     "catalog vends",
     "store_credentials", .type = &job_type_choice, .title = "the source of the credentials",
     .words = credential_sources},
    {"ca", "FILE", "PEM file with the CA certificates used to verify the server", "ca",
     .type = &job_type_string, .default_text = "the worker's CA certificates", .refers_to = "file",
     .file_kib = 16},
    {"verify", NULL, "verify the TLS server's certificate and host name (default)", "tls",
     .type = &job_type_external},
    {"no-verify", NULL, "accept any TLS certificate; an impostor could receive the secret", "tls",
     .type = &job_type_external},
    {"default", NULL, "make this the default connection of its kind", "by_default",
     .type = &job_type_flag},
    {"no-default", NULL, "stop using this connection as the default", "by_default",
     .type = &job_type_negated_flag, .flags = JOB_OPTION_UPDATE_ONLY},
    {0},
};
const char connection_internal_fields[] =
    "name account sealed created_ms updated_ms warning tls_by_default author";

enum { ADDRESS_MAX = 1024, CA_MAX = 16384, USER_MAX = 256 };

static bool plain(const char *text)
{
    for (const char *p = text; *p != '\0'; p++) {
        if ((unsigned char)*p <= ' ' || *p == 0x7f) {
            return false;
        }
    }
    return true;
}

/* The host after the scheme, without a user: secrets have a place of their own. */
static bool url_ok(const char *address, char err[ERR_MAX])
{
    size_t scheme = strncmp(address, "https://", 8) == 0  ? 8
                    : strncmp(address, "http://", 7) == 0 ? 7
                                                          : 0;
    const char *host = address + scheme;
    if (scheme == 0 || *host == '\0' || *host == '/' || *host == ':') {
        return err_fail(err, "the address must be a URL such as https://host:9000");
    }
    if (memchr(host, '@', strcspn(host, "/?#")) != NULL) {
        return err_fail(err,
                        "the address must not contain a user or password; set them separately");
    }
    return true;
}

static bool database_ok(const char *address, char err[ERR_MAX])
{
    const char *slash = strchr(address, '/');
    bool ok =
        slash != NULL && slash > address && slash[1] != '\0' && strchr(slash + 1, '/') == NULL;
    return ok || err_fail(err, "the address must be host:port/database");
}

bool connection_ok(const Sluice__Connection *c, char err[ERR_MAX])
{
    if (!job_options_check(connection_options, &c->base, err)) {
        return false;
    }
    if (strlen(c->address) > ADDRESS_MAX || !plain(c->address)) {
        return err_fail(err, "the address must have at most %d characters and no whitespace",
                        ADDRESS_MAX);
    }
    if (strlen(c->user) > USER_MAX || strlen(c->region) > 64 || !plain(c->region)) {
        return err_fail(err, "the user name is limited to %d characters and the region to 64",
                        USER_MAX);
    }
    if (strlen(c->ca) > CA_MAX) {
        return err_fail(err, "the CA certificates exceed %d bytes", CA_MAX);
    }
    if (c->ca[0] != '\0' && strstr(c->ca, "-----BEGIN CERTIFICATE-----") == NULL) {
        return err_fail(err, "the CA certificates (ca) must be in PEM format");
    }
    const struct job_destination *d = connection_kind_find(c->kind);
    if (c->auth[0] != '\0' && d->auth_level == 0) {
        return err_fail(err, "a connection of kind %s does not support --auth", d->noun);
    }
    if (c->kind != SLUICE__CONNECTION__KIND__ICEBERG &&
        (c->warehouse[0] != '\0' || c->oauth_url[0] != '\0' || c->oauth_scope[0] != '\0' ||
         c->store_credentials != 0)) {
        return err_fail(err, "--store-credentials, --warehouse, --oauth-url and --oauth-scope need "
                             "--kind iceberg");
    }
    if (c->oauth_url[0] != '\0' && (!plain(c->oauth_url) || !url_ok(c->oauth_url, err))) {
        return err_fail(err, "--oauth-url must be a URL without a user or password");
    }
    return (d->address != DESTINATION_DATABASE || database_ok(c->address, err)) &&
           (d->address != DESTINATION_URL || url_ok(c->address, err)) &&
           (d->check_connection == NULL || d->check_connection(c, err));
}
