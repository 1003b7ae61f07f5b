/* children.h: starts, watches and stops the child processes of `sluice dev`.
 *
 * The caller must have only one thread. Each child has its own session, so that Ctrl-C reaches only
 * the caller, which then stops the children in order. The kernel kills them if the caller dies. */
#ifndef SLUICE_CLI_DEV_CHILDREN_H
#define SLUICE_CLI_DEV_CHILDREN_H

#include <limits.h>
#include <signal.h>
#include <stdbool.h>
#include <sys/types.h>

#include "proto/util/err.h"

enum { DEV_CHILDREN_MAX = 8, DEV_INHERITED_FD = 3 };
enum { DEV_CANCEL_SIGNAL = SIGALRM }; /* makes dev_children.command kill the user's processes */

struct dev_child_options {
    const char *title;       /* in messages: "the node" */
    const char *log;         /* name of its log file, which receives its standard error */
    bool essential;          /* the cluster cannot continue without it */
    const char *const *argv; /* the program's path and arguments; NULL: call `run` instead */
    int (*run)(void *user);  /* returns the exit status */
    void *user;
    int fd;                     /* becomes its DEV_INHERITED_FD; 0: none */
    struct dev_child *replaces; /* an exited child, whose entry and log it continues; or NULL */
};

struct dev_child {
    const char *title;
    char log[PATH_MAX];
    bool essential;
    bool exit_expected;
    pid_t pid; /* 0 once it has exited */
};

struct dev_children {
    const char *log_directory;
    sigset_t signals;
    struct dev_child all[DEV_CHILDREN_MAX];
    unsigned n;
    pid_t parent;        /* see dev_children_watch_parent(); 0 if it is not watched */
    bool temporary;      /* the logs and the data are deleted at exit */
    bool stop_requested; /* by SIGINT, SIGTERM or SIGHUP, or by the parent's exit */
    bool failed;         /* an essential child has exited, and the error has been printed */
    bool interrupted;    /* the user has pressed Ctrl-C */
    bool kill_at_stop;   /* an orderly stop would only wait for timeouts */
    /* Runs the user's command (command.c); 0: none. Signals are forwarded to it, and its exit is a
     * request to stop. */
    pid_t command;
    int status; /* as in a shell: of the command, or for the signal that preceded it */
};

/* Blocks the signals that the other functions wait for. `log_directory` is not copied. */
void dev_children_init(struct dev_children *c, const char *log_directory);
/* Makes the exit of this process's parent a request to stop. */
void dev_children_watch_parent(struct dev_children *c);
/* Starts a child, and keeps its previous log with the suffix ".1". Prints an error and returns
 * false on failure. */
bool dev_children_start(struct dev_children *c, const struct dev_child_options *o);
/* Sends SIGTERM, or sends SIGKILL or SIGSTOP and waits for the effect. The resulting exit is not a
 * failure. */
void dev_child_interrupt(struct dev_child *child, int signal_number);
/* Converts a status from waitpid() to a shell's exit status. */
int dev_exit_status(int wait_status);
/* Waits for up to `ms`, and reports children that exit. Returns false if the caller should stop. */
bool dev_children_wait(struct dev_children *c, unsigned ms);
/* Runs a short command and returns its exit status, with the first line of its standard error in
 * `err`. Returns -1 if it crashes or times out, or if the caller should stop. */
int dev_children_run(struct dev_children *c, const char *const *argv, char err[ERR_MAX]);
/* Calls a function in a short-lived child that shares the standard error of this process. Returns
 * true if it returns 0. `activity` is the subject of the message about a crash or a timeout. */
bool dev_children_call(struct dev_children *c, const char *activity, int (*run)(void *user),
                       void *user);
/* Stops the children in reverse order. Kills them after a timeout or another Ctrl-C, if their data
 * is temporary, or if the first child, on which the others depend, has exited. */
void dev_children_stop(struct dev_children *c);
/* Returns c->status. If that is the result of Ctrl-C, ends this process with SIGINT instead,
 * because a shell would otherwise continue its loop or script. */
int dev_children_finish(const struct dev_children *c);

#endif
