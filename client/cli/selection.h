/* selection.h: selects the cluster and the credentials of a command. The result is put into the
 * environment, where every client of this process and of its children finds it. */
#ifndef SLUICE_CLI_SELECTION_H
#define SLUICE_CLI_SELECTION_H

#include "client/cli/cli.h"

/* Takes the value of --profile. Returns 0 or CLI_USAGE. */
int cli_choose_profile(const struct cli *c, const char *name);
/* Applies the profile, and then a login, AWS_PROFILE or the local node's key if credentials are
 * missing. Names the cluster if the command is destructive. Returns false after printing an error.
 */
bool cli_select_cluster(struct cli *c);
/* Returns advice for a command that could not authenticate, or "". */
const char *cli_get_login_hint(void);
/* Prints the cluster to standard error, once. It prints nothing in a script that uses no profile,
 * so that its output stays as released. */
void cli_name_cluster(const struct cli *c);

/* Prints "sluice" to standard error as the start of an advised command, with the same --profile. */
void cli_print_program(void);

struct cli_key {
    const char *id, *secret;
};
/* Returns the access key for the cluster. Its fields may be NULL. The key in `c` is the one that
 * the command was started with, which is also used for S3. */
struct cli_key cli_get_cluster_key(const struct cli *c);
/* Returns true for an entry NAME=VALUE that came from AWS_PROFILE or the local node's key. A user's
 * program must not inherit it, because it would override the program's choice of AWS profile. */
bool cli_variable_is_private(const char *entry);

#endif
