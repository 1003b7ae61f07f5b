/* function_identity.h: what a function's settings imply for the AWS requests of its code. */
#ifndef SLUICE_PROTO_FUNCTION_IDENTITY_H
#define SLUICE_PROTO_FUNCTION_IDENTITY_H

#include <stdbool.h>

#include "sluice.pb-c.h"

enum function_credentials {
    FUNCTION_CREDENTIALS_NONE,
    FUNCTION_CREDENTIALS_TEST, /* an access key that AWS cannot have issued, such as "test" */
    FUNCTION_CREDENTIALS_OWN   /* any other identity, usually in AWS itself */
};

/* Classifies the credentials in the function's own variables. */
enum function_credentials function_get_credentials(const Sluice__Function *f);

/* Returns true if the function's own variables give one endpoint for all services. */
bool function_has_general_endpoint(const Sluice__Function *f);

/* Returns a warning if the function appears to be meant for this cluster, but gets no endpoints
 * from a worker with function-endpoints = role. Otherwise returns NULL. `f` is a version of the
 * job. */
const char *function_check_endpoints(const Sluice__JobInfo *job, const Sluice__Function *f);

#endif
