/* lookup.h: finds a command by its name, and suggests one after a mistake. */
#ifndef SLUICE_CLI_LOOKUP_H
#define SLUICE_CLI_LOOKUP_H

#include "client/cli/cli.h"

enum { CLI_NAME_MAX = 64 };

/* Writes a name such as "stream create" to `name`, and returns it. */
const char *cli_command_name(const struct cli_command *k, char name[CLI_NAME_MAX]);
/* Returns the command whose name is the longest prefix of the words, or NULL. Sets *used to the
 * number of words in that name. It is defined in main.c. */
const struct cli_command *cli_command_find(char **words, int n, int *used);
/* Returns the command that the words probably mean, if they are synonyms or in the wrong order, as
 * in "stream ls" and "create stream". Otherwise returns NULL. */
const struct cli_command *cli_command_guess(char **words, int n);
/* Returns a line to append to an error in the command's arguments, or "". */
const char *cli_command_advice(const struct cli_command *k);

#endif
