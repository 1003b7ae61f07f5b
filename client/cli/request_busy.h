/* request_busy.h: requests whose work can take the cluster longer than one call. */
#ifndef SLUICE_CLI_REQUEST_BUSY_H
#define SLUICE_CLI_REQUEST_BUSY_H

#include "client/cli/cli.h"

/* Like cli_request(), but it reports SLUICE_E_BUSY as progress and repeats the request, for as long
 * as the cluster replies with that code. The message must have its request id. */
int cli_request_while_busy(struct cli *c, enum frame_kind kind, const ProtobufCMessage *message,
                           const struct sluice_call_options *o, void *reply_out);

#endif
