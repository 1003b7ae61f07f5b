/* temporary.h: a directory that is deleted when this process ends, even if it is killed. */
#ifndef SLUICE_CLI_DEV_TEMPORARY_H
#define SLUICE_CLI_DEV_TEMPORARY_H

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

#define DEV_CLEANER_NAME "sluice-cleaner"

/* Zero-initialized: there is no directory. */
struct dev_temporary {
    char path[PATH_MAX];
    pid_t cleaner; /* deletes the directory when `fd` is closed */
    int fd;
};

/* Creates the directory in TMPDIR. Prints an error and returns false on failure. The cleaner
 * inherits the signal mask, which should block the signals that stop this process. */
bool dev_temporary_create(struct dev_temporary *t);
/* Waits until the directory is deleted, and prints an error if that fails. */
void dev_temporary_delete(struct dev_temporary *t);

#endif
