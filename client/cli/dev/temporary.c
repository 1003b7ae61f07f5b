/* temporary.c: see temporary.h. */
#include "client/cli/dev/temporary.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/cli/cli.h"
#include "client/cli/dev/host.h"

enum { DELETE_ATTEMPTS = 50, DELETE_PAUSE_US = 100000, OPEN_DIRECTORIES_MAX = 16 };

static int entry_delete(const char *path, const struct stat *status, int kind, struct FTW *at)
{
    (void)status;
    (void)kind;
    (void)at;
    remove(path); /* a failure leaves the top directory in place */
    return 0;
}

static _Noreturn void cleaner_main(const char *path, int fd)
{
    /* In its own session it survives a kill of the process group. It keeps no other descriptor,
     * because the caller of `sluice dev` may be waiting for the end of the output. */
    setsid();
    prctl(PR_SET_NAME, DEV_CLEANER_NAME);
    dup2(fd, STDIN_FILENO);
    closefrom(STDIN_FILENO + 1);
    char byte;
    while (read(STDIN_FILENO, &byte, 1) < 0 && errno == EINTR) {
    }
    /* After a kill, the node may go on creating files for a moment. */
    for (int i = 0; i < DELETE_ATTEMPTS; i++) {
        nftw(path, entry_delete, OPEN_DIRECTORIES_MAX, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
        if (access(path, F_OK) != 0) {
            _exit(CLI_DONE);
        }
        usleep(DELETE_PAUSE_US);
    }
    _exit(CLI_FAILED);
}

bool dev_temporary_create(struct dev_temporary *t)
{
    const char *parent = dev_variable("TMPDIR", "/tmp");
    snprintf(t->path, sizeof t->path, "%s/sluice-dev.XXXXXX", parent);
    if (mkdtemp(t->path) == NULL) {
        cli_error("cannot create a directory in %s: %s. Choose another one with TMPDIR", parent,
                  strerror(errno));
        return false;
    }
    int ends[2];
    pid_t pid = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (pid < 0) {
        cli_error("cannot start the process that deletes %s: %s", t->path, strerror(errno));
        rmdir(t->path);
        return false;
    }
    if (pid == 0) {
        cleaner_main(t->path, ends[0]);
    }
    close(ends[0]);
    t->cleaner = pid;
    t->fd = ends[1];
    return true;
}

void dev_temporary_delete(struct dev_temporary *t)
{
    if (t->cleaner == 0) {
        return;
    }
    close(t->fd);
    waitpid(t->cleaner, NULL, 0);
    t->cleaner = 0;
    if (access(t->path, F_OK) == 0) {
        cli_error("cannot delete the temporary directory %s", t->path);
    }
}
