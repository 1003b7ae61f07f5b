/* owner_wait.h: repeats a restore or take-over while the cluster watches the store's owner. */
#ifndef SLUICE_CLI_OWNER_WAIT_H
#define SLUICE_CLI_OWNER_WAIT_H

#include "client/cli/cli.h"

/* The owner_mark of a command's first request. */
#define OWNER_WAIT_START "start"

/* Zeroed at first. */
struct owner_wait {
    char mark[64];
    uint64_t interval_ms; /* between requests */
};

/* Returns false if `watch`, of the last reply, is NULL. Otherwise it prints what the command waits
 * for, sleeps, and points *mark to the owner_mark of the next request. */
bool owner_wait_continue(struct cli *c, struct owner_wait *w, const Sluice__OwnerWatch *watch,
                         char **mark);

#endif
