/* audit_content.h: selects the SQL and the policies of a request for the audit log. It copies only
 * the fields that it names, so a new field with a secret stays out of the log. Pure. */
#ifndef SLUICE_AUDIT_CONTENT_H
#define SLUICE_AUDIT_CONTENT_H

#include <protobuf-c/protobuf-c.h>

/* Returns the content of a native request, which the caller frees, or NULL if it has none. */
char *audit_content_of(uint8_t kind, const ProtobufCMessage *m);
/* Like audit_content_of(), for an encoded message. */
char *audit_content_of_packed(uint8_t kind, const uint8_t *message, size_t len);

#endif
