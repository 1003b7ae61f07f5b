/* store_window.h: the question before `sluice store set` shortens what the backup keeps. */
#ifndef SLUICE_CLI_STORE_WINDOW_H
#define SLUICE_CLI_STORE_WINDOW_H

#include "client/cli/cli.h"

/* On a terminal, counts the restore points and deleted streams that the change gives up, and asks.
 * Returns CLI_DONE if the command may go on, and otherwise its exit status. */
int store_window_confirm(struct cli *c, const Sluice__StoreChange *m);

#endif
