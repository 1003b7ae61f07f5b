/* provider.h: the commands of `sluice provider`. */
#ifndef SLUICE_CLI_PROVIDER_H
#define SLUICE_CLI_PROVIDER_H

#include "client/cli/cli.h"

extern const struct cli_command cli_provider_create, cli_provider_update, cli_provider_list,
    cli_provider_describe, cli_provider_delete;

/* Builds the trust policy for the options --provider and --claim, which the caller frees. Returns
 * an exit status. */
int provider_format_trust_policy(struct cli *c, char **document);

#endif
