/* role.h: the commands of `sluice role`. */
#ifndef SLUICE_CLI_ROLE_H
#define SLUICE_CLI_ROLE_H

#include "client/cli/cli.h"

extern const struct cli_command cli_role_create, cli_role_update, cli_role_list, cli_role_describe,
    cli_role_delete, cli_role_attach, cli_role_detach, cli_role_policy, cli_role_assume;

/* clang-format off */
#define OPTION_IAM_ACCOUNT {"account", "ID", "12-digit account ID (default: your own account)"}
/* clang-format on */

/* Sends a request for the account of --account. An operation on a role gets the command's first
 * word. The reply is discarded if `reply` is NULL. Returns an exit status. */
int cli_iam_send(struct cli *c, const char *operation, Sluice__IamRequest m,
                 Sluice__IamReply **reply);
/* Prints the verb and the name if `status` is CLI_DONE. Returns `status`. */
int cli_iam_report(const struct cli *c, int status, const char *verb, const char *name);

/* Prints shell variables, or JSON for AWS's credential_process. Returns the exit status. */
int cli_print_credentials(const struct cli *c, const Sluice__SessionCredentials *s);

#endif
