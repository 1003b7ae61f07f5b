/* s3_connection.c: see s3_connection.h. */
#include "client/worker/s3_connection.h"

#include <stdlib.h>

#include "client/worker/delivery/sink_outcome.h"
#include "proto/base.h"
#include "proto/jobs/s3_auth.h"

struct s3_grant {
    const char *connection, *address, *bucket;
};

/* Splits one entry of the setting in place. Returns false if it is invalid. */
static bool parse_grant(char *entry, struct s3_grant *out)
{
    char *equals = strchr(entry, '='), *slash = strrchr(entry, '/');
    if (equals == NULL || equals == entry || slash == NULL || slash < equals || slash[1] == '\0') {
        return false;
    }
    *equals = *slash = '\0';
    *out = (struct s3_grant){.connection = entry, .address = equals + 1, .bucket = slash + 1};
    size_t scheme = strncmp(out->address, "https://", 8) == 0  ? 8
                    : strncmp(out->address, "http://", 7) == 0 ? 7
                                                               : 0;
    const char *const names[] = {out->connection, out->bucket};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        const char *star = strchr(names[i], '*');
        if (star != NULL && star[1] != '\0') {
            return false;
        }
    }
    return scheme > 0 && out->address[scheme] != '\0' && strchr(out->address, '*') == NULL;
}

bool s3_role_check_grants(const char *grants, char err[ERR_MAX])
{
    char *copy = xstrdup(grants), *rest = copy, *entry;
    struct s3_grant grant;
    bool ok = true;
    while (ok && (entry = strsep(&rest, ", ")) != NULL) {
        int len = (int)strlen(entry);
        ok = len == 0 || parse_grant(entry, &grant) ||
             err_fail(err,
                      "s3-role-buckets: '%.*s' is not of the form CONNECTION=https://HOST/BUCKET",
                      len, grants + (entry - copy));
    }
    free(copy);
    return ok;
}

static bool name_matches(const char *pattern, const char *name)
{
    size_t n = strcspn(pattern, "*");
    return strncmp(pattern, name, n) == 0 && (pattern[n] == '*' || name[n] == '\0');
}

static bool address_matches(const char *granted, const char *address)
{
    size_t n = strlen(granted);
    return strncmp(granted, address, n) == 0 &&
           (address[n] == '\0' || strcmp(address + n, "/") == 0);
}

static bool is_granted(const char *grants, const Sluice__Connection *c, const char *bucket)
{
    char *copy = xstrdup(grants), *rest = copy, *entry;
    struct s3_grant grant;
    bool granted = false;
    while (!granted && (entry = strsep(&rest, ", ")) != NULL) {
        granted = parse_grant(entry, &grant) && name_matches(grant.connection, c->name) &&
                  address_matches(grant.address, c->address) &&
                  (bucket == NULL || name_matches(grant.bucket, bucket));
    }
    free(copy);
    return granted;
}

static bool authorize_role(const Sluice__Connection *c, const char *bucket,
                           const struct s3_role *role, char err[ERR_MAX])
{
    /* The controller refuses these, too. They would let another server pose as the address. */
    if (c->ca[0] != '\0' || c->tls == SLUICE__CONNECTION__TLS__NO_VERIFY) {
        return err_fail(err, "connection '%.60s': --auth worker excludes --ca and --no-verify",
                        c->name);
    }
    if (role != NULL && is_granted(role->grants, c, bucket)) {
        return true;
    }
    size_t n = strlen(c->address);
    return err_fail(err,
                    "connection '%s' may not use this worker's credentials: the worker's setting "
                    "s3-role-buckets must include %s=%.*s/%s",
                    c->name, c->name, (int)(n - (n > 0 && c->address[n - 1] == '/')), c->address,
                    bucket != NULL ? bucket : "BUCKET");
}

char *s3_connection_copy_secret(const Sluice__Connection *c, const char **token)
{
    char *secret = xstrdup(c->secret);
    char *colon = s3_auth_get(c) == S3_AUTH_SESSION ? strchr(secret, ':') : NULL;
    if (colon != NULL) {
        *colon = '\0';
    }
    *token = colon != NULL ? colon + 1 : NULL;
    return secret;
}

struct s3 *s3_connection_open(const Sluice__Connection *c, const char *bucket,
                              const struct s3_role *role, uint32_t timeout_ms, char err[ERR_MAX])
{
    enum s3_auth auth = s3_auth_get(c);
    if (auth == S3_AUTH_UNKNOWN && c->auth[0] != '\0') {
        err_set(err, "this worker does not support --auth %s: upgrade it", c->auth);
        return NULL;
    }
    if (auth == S3_AUTH_WORKER && !authorize_role(c, bucket, role, err)) {
        return NULL;
    }
    struct remote_options options = sink_remote_options(c);
    char *secret = s3_connection_copy_secret(c, &options.session_token);
    options.secret = secret;
    options.timeout_ms = timeout_ms;
    const char *problem = "";
    struct s3 *s3 = NULL;
    if (s3_open_with(&options, auth == S3_AUTH_WORKER ? role->credentials : NULL, &s3, &problem) !=
        0) {
        err_set(err, "connection '%.60s': %.180s", c->name, problem);
    }
    explicit_bzero(secret, strlen(c->secret));
    free(secret);
    return s3;
}
