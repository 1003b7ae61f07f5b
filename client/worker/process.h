/* process.h: runs another program as a child process, with pipes.
 *
 * The child inherits only what the options specify: no descriptor above 2, no environment variable,
 * and no ignored or blocked signal. It leads a process group, which is killed with it. Starting a
 * child is safe in a multithreaded program, and copies no memory, so its cost does not depend on
 * the parent's size. */
#ifndef SLUICE_WORKER_PROCESS_H
#define SLUICE_WORKER_PROCESS_H

#include <stdbool.h>
#include <sys/types.h>

enum process_stream {
    PROCESS_DEV_NULL, /* connect the stream to /dev/null */
    PROCESS_PIPE,     /* a pipe, whose other end is in `struct process` */
    PROCESS_SOCKET,   /* a bidirectional socket pair, whose other end is in `struct process` */
    PROCESS_INHERIT,  /* inherit the parent's descriptor */
    PROCESS_TO_STDOUT /* for `err` only: redirect it to `out` */
};

struct process_options {
    const char *program;   /* path of the executable; see program_path_find() */
    char *const *argv;     /* program name and arguments, terminated by NULL */
    char *const *env;      /* environment as "NAME=value" strings, terminated by NULL */
    const char *directory; /* working directory; NULL: the parent's */
    enum process_stream in, out, err;
    /* Optional hook that runs in the child just before execve(), to set limits. Returns 0, or an
     * errno that process_start() passes on. The child still shares the parent's memory, so the hook
     * may only make system calls: no locks, malloc() or setuid(). */
    int (*prepare)(void *user);
    void *user;
};

struct process {
    pid_t pid;
    /* the parent's ends of the pipes, in blocking mode; -1: none. The caller may close one and set
     * it to -1 */
    int in, out, err;
};

/* Starts the child. Returns 0, after which process_end() must be called, or a negative errno with
 * nothing to clean up. A caller that writes to `in` must ignore SIGPIPE. Thread-safe. */
int process_start(struct process *p, const struct process_options *o);

/* Closes *fd unless it is negative, and sets it to -1. */
void process_close_fd(int *fd);

/* Closes the pipes, sends `signal` (0: none) and waits up to `ms` for the child to exit. Then kills
 * its whole process group. Returns the status from waitpid(). Call it once, from any thread. */
int process_end(struct process *p, int signal, unsigned ms);

#endif
