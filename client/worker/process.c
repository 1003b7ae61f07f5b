/* process.c: see process.h.
 *
 * The child is created by clone() with CLONE_VM and CLONE_VFORK, as in posix_spawn(): it runs in
 * the parent's memory on its own stack, while the calling thread waits. fork() would copy all page
 * tables, and posix_spawn() cannot set resource limits. */
#include "client/worker/process.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "proto/base.h"

enum { STACK_BYTES = 64 << 10 };

#ifdef SLUICE_SANITIZED
/* ThreadSanitizer treats clone() as fork(), so the child would reset the lock state of the parent
 * thread, whose memory it shares. It also confuses the child's descriptors with the parent's.
 * Therefore clone() and dup2() bypass its interceptors. */
int __clone(int (*run)(void *), void *stack, int flags, void *arg, ...);
#define clone __clone
#define dup2(from, to) (int)syscall(SYS_dup3, from, to, 0)
#endif

struct process_child {
    const struct process_options *o;
    int ends[3]; /* descriptors that become the child's 0, 1 and 2 */
    int code;    /* errno of the call that failed; 0: the program was started */
};

/* Runs in the child: sets it up and calls execve(). Makes only system calls, because other threads
 * may hold any lock. */
static int child_run(void *arg)
{
    struct process_child *c = arg;
    const struct process_options *o = c->o;
    for (int i = 1; i < NSIG; i++) {
        signal(i, SIG_DFL);
    }
    bool ok = setpgid(0, 0) == 0;
    int ends[3];
    for (int i = 0; ok && i < 3; i++) {
        /* move the descriptors above 2, so that dup2() cannot overwrite one */
        ends[i] = fcntl(c->ends[i], F_DUPFD, 3);
        ok = ends[i] >= 0;
    }
    for (int i = 0; ok && i < 3; i++) {
        ok = dup2(ends[i], i) == i;
    }
    if (ok) {
        closefrom(3);
    }
    ok = ok && (o->directory == NULL || chdir(o->directory) == 0);
    c->code = ok ? 0 : errno;
    if (ok && o->prepare != NULL) {
        c->code = o->prepare(o->user);
    }
    if (c->code == 0) {
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        execve(o->program, o->argv, o->env);
        c->code = errno;
    }
    return 127;
}

void process_close_fd(int *fd)
{
    if (*fd >= 0) {
        close(*fd);
    }
    *fd = -1;
}

/* Opens standard stream `i` for the child and stores its descriptor in *child_end. Sets *parent_end
 * only for a pipe or socket. Returns false with errno set. */
static bool stream_open(enum process_stream kind, int i, int output, int *child_end,
                        int *parent_end)
{
    int ends[2];
    switch (kind) {
    case PROCESS_PIPE:
    case PROCESS_SOCKET:
        if ((kind == PROCESS_PIPE
                 ? pipe2(ends, O_CLOEXEC)
                 : socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends)) != 0) {
            return false;
        }
        *child_end = ends[i == 0 ? 0 : 1];
        *parent_end = ends[i == 0 ? 1 : 0];
        return true;
    case PROCESS_INHERIT:
        *child_end = fcntl(i, F_DUPFD_CLOEXEC, 3);
        break;
    case PROCESS_TO_STDOUT:
        *child_end = fcntl(output, F_DUPFD_CLOEXEC, 3);
        break;
    default:
        *child_end = open("/dev/null", O_RDWR | O_CLOEXEC);
        break;
    }
    return *child_end >= 0;
}

/* Clones the child with all signals blocked, as posix_spawn() does, since a signal handler could
 * otherwise run in the child. Returns its pid, or -1. */
static pid_t child_start(struct process_child *c)
{
    char *stack = xmalloc(STACK_BYTES);
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    pid_t pid = clone(child_run, stack + STACK_BYTES, CLONE_VM | CLONE_VFORK | SIGCHLD, c);
    if (pid < 0) {
        c->code = errno;
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    free(stack);
    return pid;
}

static int reap_child(pid_t pid)
{
    int status = 0;
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {
    }
    return status;
}

int process_start(struct process *p, const struct process_options *o)
{
    struct process_child c = {.o = o, .ends = {-1, -1, -1}};
    *p = (struct process){.in = -1, .out = -1, .err = -1};
    bool ok = stream_open(o->in, 0, -1, &c.ends[0], &p->in) &&
              stream_open(o->out, 1, -1, &c.ends[1], &p->out) &&
              stream_open(o->err, 2, c.ends[1], &c.ends[2], &p->err);
    if (ok) {
        p->pid = child_start(&c);
    } else {
        c.code = errno;
    }
    for (int i = 0; i < 3; i++) {
        process_close_fd(&c.ends[i]);
    }
    if (c.code != 0) {
        if (p->pid > 0) {
            reap_child(p->pid);
        }
        process_close_fd(&p->in);
        process_close_fd(&p->out);
        process_close_fd(&p->err);
        p->pid = 0;
    }
    return -c.code;
}

static bool has_ended(pid_t pid)
{
    siginfo_t info = {0};
    return waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 && info.si_pid == pid;
}

int process_end(struct process *p, int signal, unsigned ms)
{
    process_close_fd(&p->in);
    process_close_fd(&p->out);
    process_close_fd(&p->err);
    if (signal != 0) {
        kill(-p->pid, signal);
    }
    for (unsigned waited = 0; waited < ms && !has_ended(p->pid); waited++) {
        poll(NULL, 0, 1);
    }
    kill(-p->pid, SIGKILL); /* kill the group before reaping, while its id cannot be reused */
    int status = reap_child(p->pid);
    p->pid = 0;
    return status;
}
