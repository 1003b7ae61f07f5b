/* What programs take from their environment, the same names for all of them. */
#include <stdlib.h>

#include "client/lib/zone.h"
#include "client/sluice.h"
#include "proto/hello_proof.h"
#include "proto/util/str.h"

static void from_environment(const char **text, const char *name)
{
    const char *value = getenv(name);
    if (*text == NULL && value != NULL && value[0] != '\0') {
        *text = value;
    }
}

static void read_role_credentials(struct sluice_client_options *o)
{
    const char *session = getenv("AWS_SESSION_TOKEN"), *id = getenv("AWS_ACCESS_KEY_ID");
    from_environment(&o->secret_key, "SLUICE_TOKEN_FILE");
    if (o->secret_key != NULL) {
        from_environment(&o->access_key, "SLUICE_ROLE_ARN");
        o->access_key = o->access_key != NULL ? o->access_key : HELLO_ANY_ROLE;
    } else if (session != NULL && str_has_prefix(session, HELLO_SESSION_PREFIX) && id != NULL &&
               str_has_prefix(id, "ASIA")) { /* a leftover token does not affect a user's key */
        o->access_key = session;
    }
}

void zone_read_environment(struct sluice_client *c)
{
    zone_set_name(c, getenv("SLUICE_ZONE"));
}

void sluice_client_environment(struct sluice_client_options *o)
{
    from_environment(&o->endpoints, "SLUICE_ENDPOINTS");
    from_environment(&o->ca, "SLUICE_CA");
    from_environment(&o->cert, "SLUICE_CERT");
    from_environment(&o->key, "SLUICE_KEY");
    if (o->access_key == NULL && o->secret_key == NULL) {
        read_role_credentials(o);
    }
    from_environment(&o->access_key, "AWS_ACCESS_KEY_ID");
    from_environment(&o->secret_key, "AWS_SECRET_ACCESS_KEY");
}
