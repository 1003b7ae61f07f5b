/* store_verify.h: `sluice store verify`, and the verifications in other commands' output. */
#ifndef SLUICE_CLI_STORE_VERIFY_H
#define SLUICE_CLI_STORE_VERIFY_H

#include "client/cli/cli.h"

extern const struct cli_command cli_store_verify;

/* Returns JSON null for NULL. */
json_t *store_verification_json(Sluice__StoreVerification *v);
/* Prints the lines of `sluice store describe`. */
void store_verifications_print(Sluice__StoreReply *r);
/* Sends a change. While the cluster verifies the copy at a new location, it shows the progress, and
 * then repeats the request. Otherwise it is like cli_request(). */
int store_change_request(struct cli *c, const Sluice__StoreChange *m,
                         const struct sluice_call_options *o, Sluice__StoreReply **reply);

#endif
