/* request_busy.h: requests that may have to be repeated. */
#ifndef SLUICE_CLI_REQUEST_BUSY_H
#define SLUICE_CLI_REQUEST_BUSY_H

#include "client/cli/cli.h"

/* Like cli_request(), but it reports SLUICE_E_BUSY as progress and repeats the request, for as long
 * as the cluster replies with that code. The message must have its request id. */
int cli_request_while_busy(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message,
                           const struct sluice_call_options *o, void *reply_out);

/* Like cli_request(), but for SLUICE_E_REFUSED it prints nothing and returns CLI_REFUSED. A change
 * of an outdated version gets that code. */
enum { CLI_REFUSED = -2 };
int cli_request_unless_refused(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message,
                               void *reply_out);

#endif
