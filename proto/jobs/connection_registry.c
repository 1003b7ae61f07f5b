/* connection_registry.c: connections to a schema registry. They are no destination. */
#include <string.h>

#include "proto/jobs/destination.h"
#include "proto/record_formats.h"

static bool check_connection(const Sluice__Connection *c, char err[ERR_MAX])
{
    bool bearer = strcmp(c->auth, REGISTRY_AUTH_BEARER) == 0;
    if (!bearer && c->auth[0] != '\0' && strcmp(c->auth, "basic") != 0) {
        return err_fail(err, "--auth of a registry must be basic or bearer");
    }
    if (bearer && c->user[0] != '\0') {
        return err_fail(err, "--auth bearer sends only the secret: omit --user");
    }
    if (!bearer && c->user[0] == '\0' && (c->auth[0] != '\0' || c->secret[0] != '\0')) {
        return err_fail(err, "a registry's secret needs --user, or --auth bearer for a token");
    }
    return strpbrk(c->address, "?#") == NULL ||
           err_fail(err, "a registry's address must not have a query or a fragment");
}

const struct job_destination connection_registry = {
    .kind = SLUICE__CONNECTION__KIND__REGISTRY,
    .noun = "registry",
    .title = "Schema registry",
    .feature_level = RECORD_FORMATS_LEVEL,
    .address = DESTINATION_URL,
    .secret_needs_user = true,
    .auth_level = RECORD_FORMATS_LEVEL,
    .check_connection = check_connection,
};
