/* restore_copy.h: follows the copy that `sluice cluster restore --as` has started. */
#ifndef SLUICE_CLI_RESTORE_COPY_H
#define SLUICE_CLI_RESTORE_COPY_H

#include "client/cli/cli.h"

/* Prints the progress until the stream is active or deleted. Returns the exit status. */
int restore_await_copy(struct cli *c, const char *name);

#endif
