/* sandbox.h: a process of a function, locked up.
 *
 * It has a user of its own, sees the system's programs, its code and its runtime, and can write in its /tmp alone.
 * Its memory, files and processes have limits, and nothing of it stays when it ends. `sluice-function` does that
 * (cell/cell.h): started by this worker if that is root, else by systemd. */
#ifndef SLUICE_FUNCTION_SANDBOX_H
#define SLUICE_FUNCTION_SANDBOX_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "client/worker/process.h"
#include "proto/util/err.h"

struct sandbox_options {
    bool open;           /* for development: no own user, and every file is open to it */
    const char *service; /* systemd's socket; not needed by root */
    const char *code;    /* folder */
    const char *runtime; /* folder; NULL: the code is all it needs */
    bool own;            /* its program is the code's "bootstrap", not the runtime's */
    uint64_t memory_kib, files_kib;
    char *const *env; /* as of execve(). Folders are in sandbox_folders() */
};

struct sandbox {
    struct process child; /* pid 0: systemd has it */
    int control;          /* to be polled for reading; then sandbox_look() */
    int output;           /* what the function prints; reading does not block */
    uid_t user;           /* 0: it has none of its own */
    uint64_t memory_kib;  /* the most that was seen */
    bool ended, refused;  /* refused: it has never begun */
    int status;           /* of its end, as of waitpid() */
    char why[ERR_MAX];    /* what ended it, or empty */
};

/* Where the process finds its code and runtime. */
const char *sandbox_code(const struct sandbox_options *o);
const char *sandbox_runtime(const struct sandbox_options *o);

/* 0, or -1 and why; then nothing is left. */
int sandbox_start(struct sandbox *s, const struct sandbox_options *o, char why[ERR_MAX]);
/* Takes what there is to know of it now. */
void sandbox_look(struct sandbox *s);
/* Ends it with all that it started, and waits for that. */
void sandbox_end(struct sandbox *s);

#endif
