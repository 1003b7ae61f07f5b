/* children.c: see children.h. */
#include "client/cli/dev/children.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/cli/cli.h"

enum {
    POLL_MS = 100,
    COMMAND_TIMEOUT_S = 120,
    STOP_TIMEOUT_S = 30, /* a worker may take 20 s to finish its writes */
    LOG_TAIL_LINES = 20,
    LOG_TAIL_SIZE = 4096,
    EXIT_NOT_STARTED = 127,
    EXIT_SIGNAL_BASE = 128
};

void dev_children_init(struct dev_children *c, const char *log_directory)
{
    *c = (struct dev_children){.log_directory = log_directory, .status = CLI_FAILED};
    sigemptyset(&c->signals);
    sigaddset(&c->signals, SIGINT);
    sigaddset(&c->signals, SIGTERM);
    sigaddset(&c->signals, SIGCHLD);
    struct sigaction hangup;
    if (sigaction(SIGHUP, NULL, &hangup) != 0 || hangup.sa_handler != SIG_IGN) { /* honor nohup */
        sigaddset(&c->signals, SIGHUP);
    }
    signal(SIGCHLD, SIG_DFL); /* if it were ignored, exit statuses would be lost */
    sigprocmask(SIG_BLOCK, &c->signals, NULL);
}

void dev_children_watch_parent(struct dev_children *c)
{
    /* The signal only ends a wait, because it also arrives when just one thread of the parent
     * exits. */
    c->parent = getppid();
    prctl(PR_SET_PDEATHSIG, SIGCHLD);
}

/* Returns the next signal, or -1 if none arrives within `ms` or if it is for the command. */
static int signal_wait(struct dev_children *c, unsigned ms)
{
    const struct timespec timeout = {.tv_sec = ms / 1000, .tv_nsec = (long)(ms % 1000) * 1000000};
    siginfo_t info;
    int received = sigtimedwait(&c->signals, &info, &timeout);
    c->interrupted |= received == SIGINT && info.si_code == SI_KERNEL;
    if (c->command == 0 || received < 0 || received == SIGCHLD) {
        return received;
    }
    if (info.si_code != SI_KERNEL || received == SIGHUP) { /* Ctrl-C has already reached it */
        kill(c->command, received);
    }
    return -1;
}

int dev_exit_status(int wait_status)
{
    return WIFSIGNALED(wait_status) ? EXIT_SIGNAL_BASE + WTERMSIG(wait_status)
                                    : WEXITSTATUS(wait_status);
}

int dev_children_finish(const struct dev_children *c)
{
    if (c->interrupted && c->status == EXIT_SIGNAL_BASE + SIGINT) {
        signal(SIGINT, SIG_DFL);
        raise(SIGINT);
        sigprocmask(SIG_UNBLOCK, &c->signals, NULL);
    }
    return c->status;
}

/* ---- starting ---- */

static _Noreturn void child_main(const struct dev_child_options *o, pid_t parent, int error_fd)
{
    /* SIGKILL is safe for the node and the worker: both recover as they do after a crash. */
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent || setsid() < 0 ||
        dup2(error_fd, STDERR_FILENO) < 0) {
        _exit(EXIT_NOT_STARTED);
    }
    int null_fd = open("/dev/null", O_RDWR);
    if (null_fd < 0 || dup2(null_fd, STDIN_FILENO) < 0 || dup2(null_fd, STDOUT_FILENO) < 0) {
        _exit(EXIT_NOT_STARTED);
    }
    if (o->fd != 0 &&
        (dup2(o->fd, DEV_INHERITED_FD) < 0 || fcntl(DEV_INHERITED_FD, F_SETFD, 0) != 0)) {
        _exit(EXIT_NOT_STARTED);
    }
    closefrom(DEV_INHERITED_FD + (o->fd != 0));
    sigset_t none;
    sigemptyset(&none);
    signal(SIGTERM, SIG_DFL);
    sigprocmask(SIG_SETMASK, &none, NULL);
    if (o->argv == NULL) {
        sluice_assert(o->run != NULL);
        _exit(o->run(o->user));
    }
    execv(o->argv[0], (char *const *)(uintptr_t)o->argv);
    dprintf(STDERR_FILENO, "cannot run %s: %s\n", o->argv[0], strerror(errno));
    _exit(EXIT_NOT_STARTED);
}

/* Returns the child's pid, or -1 with errno set. */
static pid_t child_fork(const struct dev_child_options *o, int error_fd)
{
    pid_t parent = getpid(), pid = fork();
    if (pid == 0) {
        child_main(o, parent, error_fd);
    }
    return pid;
}

bool dev_children_start(struct dev_children *c, const struct dev_child_options *o)
{
    bool is_new = o->replaces == NULL;
    sluice_assert(!is_new || c->n < DEV_CHILDREN_MAX);
    struct dev_child *child = is_new ? &c->all[c->n] : o->replaces;
    *child = (struct dev_child){.title = o->title, .essential = o->essential};
    char previous[PATH_MAX + 2];
    snprintf(child->log, sizeof child->log, "%s/%s", c->log_directory, o->log);
    snprintf(previous, sizeof previous, "%s.1", child->log);
    int fd = !is_new || rename(child->log, previous) == 0 || errno == ENOENT
                 ? open(child->log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600)
                 : -1;
    if (fd < 0) {
        cli_error("cannot create %s: %s", child->log, strerror(errno));
        return false;
    }
    child->pid = child_fork(o, fd);
    if (child->pid < 0) {
        cli_error("cannot start %s: %s", o->title, strerror(errno));
        child->pid = 0;
    } else {
        c->n += is_new;
    }
    close(fd);
    return child->pid > 0;
}

void dev_child_interrupt(struct dev_child *child, int signal_number)
{
    if (child->pid == 0) {
        return;
    }
    child->exit_expected = signal_number != SIGSTOP;
    kill(child->pid, signal_number);
    if (signal_number != SIGTERM) {
        waitid(P_PID, (id_t)child->pid, &(siginfo_t){0}, WEXITED | WSTOPPED | WNOWAIT);
    }
}

/* ---- watching ---- */

/* Returns the last lines of a log, in `buffer`, or "" if the log is empty or unreadable. */
static const char *log_last_lines(const char *path, unsigned lines, char buffer[LOG_TAIL_SIZE])
{
    ssize_t n = 0;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd >= 0) {
        off_t start = lseek(fd, 0, SEEK_END) - (LOG_TAIL_SIZE - 1);
        n = pread(fd, buffer, LOG_TAIL_SIZE - 1, start > 0 ? start : 0);
        close(fd);
    }
    n = n > 0 ? n : 0;
    while (n > 0 && buffer[n - 1] == '\n') {
        n--;
    }
    buffer[n] = '\0';
    while (n > 0 && (buffer[n - 1] != '\n' || --lines > 0)) {
        n--;
    }
    return buffer + n;
}

/* Shows the end of a temporary log, and only the reason for the exit from one that is kept. */
static void child_report_exit(const struct dev_children *c, const struct dev_child *child,
                              int status)
{
    char outcome[ERR_MAX], buffer[LOG_TAIL_SIZE];
    bool has_reason = !WIFSIGNALED(status) && WEXITSTATUS(status) != 0;
    if (WIFSIGNALED(status)) {
        err_set(outcome, "was killed by signal %d (%s)", WTERMSIG(status),
                strsignal(WTERMSIG(status)));
    } else if (has_reason) {
        err_set(outcome, "exited with status %d", WEXITSTATUS(status));
    } else {
        err_set(outcome, "has stopped");
    }
    if (c->temporary) {
        cli_error("%s %s; its log ends with:\n%s", child->title, outcome,
                  log_last_lines(child->log, LOG_TAIL_LINES, buffer));
    } else {
        const char *line = has_reason ? log_last_lines(child->log, 1, buffer) : "";
        cli_error("%s %s; see %s%s%s", child->title, outcome, child->log,
                  line[0] != '\0' ? "\n  " : "", line);
    }
}

bool dev_children_wait(struct dev_children *c, unsigned ms)
{
    int received = c->stop_requested || c->failed ? -1 : signal_wait(c, ms);
    int status;
    if (received > 0 && received != SIGCHLD) {
        c->stop_requested = true;
        c->status = EXIT_SIGNAL_BASE + received;
    } else if (c->command != 0 && !c->failed && waitpid(c->command, &status, WNOHANG) > 0) {
        c->stop_requested = true;
        c->status = dev_exit_status(status);
        c->command = 0;
    }
    c->stop_requested |= c->parent != 0 && getppid() != c->parent;
    for (unsigned i = 0; i < c->n && !c->stop_requested && !c->failed; i++) {
        struct dev_child *child = &c->all[i];
        if (child->pid != 0 && waitpid(child->pid, &status, WNOHANG) == child->pid) {
            child->pid = 0;
            bool crashed = status != 0 && dev_exit_status(status) != EXIT_SIGNAL_BASE + SIGKILL;
            if (child->exit_expected && !crashed) {
                continue;
            }
            c->failed = child->essential;
            child_report_exit(c, child, status);
        }
    }
    return !c->stop_requested && !c->failed;
}

/* Waits for a command to exit, and sets *status. Kills it and returns false if it times out or the
 * caller should stop. */
static bool command_wait(struct dev_children *c, pid_t pid, int *status)
{
    for (unsigned ms = 0; ms < COMMAND_TIMEOUT_S * 1000 && dev_children_wait(c, POLL_MS);
         ms += POLL_MS) {
        if (waitpid(pid, status, WNOHANG) == pid) {
            return true;
        }
    }
    kill(-pid, SIGKILL); /* its own children */
    kill(pid, SIGKILL);
    waitpid(pid, status, 0);
    return false;
}

int dev_children_run(struct dev_children *c, const char *const *argv, char err[ERR_MAX])
{
    int status, result = -1, fd = memfd_create("stderr", MFD_CLOEXEC);
    pid_t pid = fd >= 0 ? child_fork(&(struct dev_child_options){.argv = argv}, fd) : -1;
    if (pid < 0) {
        err_set(err, "cannot run %s: %s", argv[0], strerror(errno));
    } else if (!command_wait(c, pid, &status)) {
        err_set(err, "%s did not finish within %d s", argv[0], COMMAND_TIMEOUT_S);
    } else if (WIFSIGNALED(status)) {
        err_set(err, "%s was killed by signal %d", argv[0], WTERMSIG(status));
    } else {
        ssize_t n = pread(fd, err, ERR_MAX - 1, 0);
        err[n > 0 ? n : 0] = '\0';
        err[strcspn(err, "\n")] = '\0';
        result = WEXITSTATUS(status);
    }
    if (fd >= 0) {
        close(fd);
    }
    return result;
}

bool dev_children_call(struct dev_children *c, const char *activity, int (*run)(void *user),
                       void *user)
{
    int status;
    pid_t pid = child_fork(&(struct dev_child_options){.run = run, .user = user}, STDERR_FILENO);
    if (pid < 0) {
        cli_error("%s failed: %s", activity, strerror(errno));
    } else if (!command_wait(c, pid, &status)) {
        if (dev_children_wait(c, 0)) {
            cli_error("%s did not finish within %d s", activity, COMMAND_TIMEOUT_S);
        }
    } else if (WIFSIGNALED(status)) {
        cli_error("%s was ended by signal %d", activity, WTERMSIG(status));
    } else {
        return WEXITSTATUS(status) == 0;
    }
    return false;
}

/* ---- stopping ---- */

/* Sends SIGTERM and waits. Returns false if the child is still running after the timeout, or if the
 * user pressed Ctrl-C again, which sets *interrupted. */
static bool child_terminate(struct dev_children *c, const struct dev_child *child,
                            bool *interrupted)
{
    kill(child->pid, SIGTERM);
    for (unsigned ms = 0; ms < STOP_TIMEOUT_S * 1000; ms += POLL_MS) {
        if (waitpid(child->pid, NULL, WNOHANG) == child->pid) {
            return true;
        }
        if (signal_wait(c, POLL_MS) == SIGINT) {
            *interrupted = true;
            return false;
        }
    }
    cli_error("%s did not stop within %d s and was killed", child->title, STOP_TIMEOUT_S);
    return false;
}

void dev_children_stop(struct dev_children *c)
{
    if (c->command != 0) {
        kill(c->command, DEV_CANCEL_SIGNAL);
        kill(c->command, SIGCONT);
        waitpid(c->command, NULL, 0);
        c->command = 0;
    }
    /* Without the node, the other children would only wait for their requests to time out. */
    bool at_once = c->temporary || c->kill_at_stop || (c->n > 0 && c->all[0].pid == 0);
    while (c->n > 0) {
        const struct dev_child *child = &c->all[--c->n];
        if (child->pid != 0 && (at_once || !child_terminate(c, child, &at_once))) {
            kill(child->pid, SIGKILL);
            waitpid(child->pid, NULL, 0);
        }
    }
}
