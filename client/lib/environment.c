/* What programs take from their environment, the same names for all of them. */
#include <stdlib.h>

#include "client/sluice.h"

static void from_environment(const char **text, const char *name)
{
    const char *value = getenv(name);
    if (*text == NULL && value != NULL && value[0] != '\0') {
        *text = value;
    }
}

void sluice_client_environment(struct sluice_client_options *o)
{
    from_environment(&o->endpoints, "SLUICE_ENDPOINTS");
    from_environment(&o->ca, "SLUICE_CA");
    from_environment(&o->cert, "SLUICE_CERT");
    from_environment(&o->key, "SLUICE_KEY");
    from_environment(&o->access_key, "AWS_ACCESS_KEY_ID");
    from_environment(&o->secret_key, "AWS_SECRET_ACCESS_KEY");
}
