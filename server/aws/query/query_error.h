/* query_error.h: error responses of AWS's query protocol. */
#ifndef SLUICE_QUERY_ERROR_H
#define SLUICE_QUERY_ERROR_H

#include "server/aws/endpoint/call.h"

/* Sends an XML error with any code, such as "NoSuchEntity". `message` may be NULL. */
void query_fail_code(struct call *c, unsigned status, const char *code, const char *message);
/* Sends an XML error with the query protocol's code and status for `e`. For call.fail. */
void query_fail_xml(struct call *c, enum aws_error e, const char *message);
/* Fails a JSON or CBOR call, adding the query protocol's error code, which SDKs use in their
 * exceptions. For call.fail. */
void query_fail_compatible(struct call *c, enum aws_error e, const char *message);

#endif
