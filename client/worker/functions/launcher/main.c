/* main.c: see launcher_impl.h. The launcher runs as root, except for unprotected functions. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/common/clock.h"
#include "client/worker/functions/launcher/launcher_impl.h"
#include "proto/base.h"
#include "storage/os/local_user.h"

enum {
    MEMORY_CHECK_MS = 100,
    MEMORY_STEP_KIB = 1024,
    USAGE_REPORT_MS = 5000,
    REQUEST_TIMEOUT_S = 10,
    REPLY_TIMEOUT_S = 5
};
#define USERS_FILE "/run/sluice-function.users"

static void send_reply(enum launch_reply_type word, uint32_t value, const char *text)
{
    struct launch_reply n = {.type = word, .value = value};
    snprintf(n.text, sizeof n.text, "%s", text);
    send(0, &n, sizeof n, MSG_NOSIGNAL);
}

/* Reports totals, so the next report makes up for one that is dropped. */
static void send_usage(uint64_t peak_kib, uint64_t memory_kib_ms)
{
    const struct launch_usage usage = {usage_cpu_ms(), memory_kib_ms / 1024 / 1000};
    struct launch_reply n = {.type = LAUNCH_PEAK_MEMORY, .value = (uint32_t)peak_kib};
    memcpy(n.text, &usage, sizeof usage);
    /* A worker that does not read must not be able to stall the checks of memory. */
    send(0, &n, sizeof n, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static _Noreturn void refuse_request(const char *text)
{
    send_reply(LAUNCH_REFUSED, 0, text);
    exit(1);
}

/* ---- the request ---- */

/* One process to start. */
struct launch {
    struct launch_request request;
    int request_fd;
    struct launch_fds fds;
    struct sandbox_mounts mounts;
    /* uid of the process; 0: an unprotected function, which keeps the launcher's user */
    uid_t user;
    bool grouped;
};

/* Receives the request, and exits unless the policy allows it. */
static void launch_accept(struct launch *l, const struct launch_policy *policy)
{
    char err[LAUNCH_ERR_MAX];
    const struct launch_request *r = &l->request;
    alarm(REQUEST_TIMEOUT_S); /* an idle connection must not keep a root process alive */
    l->request_fd = receive_request(&l->fds);
    if (l->request_fd < 0 || !launch_request_read(l->request_fd, &l->request)) {
        refuse_request("the launch request is malformed");
    }
    if (!receive_check_fds(r, &l->fds)) {
        refuse_request("the launch request has the wrong descriptors");
    }
    if (!policy_check_request(policy, r, err) ||
        (r->sql == NULL && !policy_pin_mounts(policy, r, &l->mounts, err))) {
        refuse_request(err);
    }
    alarm(0);
}

/* Claims a free user id by locking its byte in USERS_FILE. The lock lasts until this program exits.
 * Refuses the request if no id is free. */
static uid_t claim_user(bool sql)
{
    int fd = open(USERS_FILE, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    unsigned first = (unsigned)getpid() % SANDBOX_USERS;
    for (unsigned i = 0; fd >= 0 && i < SANDBOX_USERS; i++) {
        struct flock byte = {.l_type = F_WRLCK,
                             .l_start = (sql ? SANDBOX_USERS : 0) + (first + i) % SANDBOX_USERS,
                             .l_len = 1};
        if (fcntl(fd, F_OFD_SETLK, &byte) == 0) {
            return SANDBOX_USER_FIRST + (uid_t)byte.l_start;
        }
    }
    refuse_request(fd < 0 ? USERS_FILE " cannot be written" : "the launcher has no free user id");
}

static int passwd_make(uid_t user)
{
    char text[256];
    int n = snprintf(text, sizeof text,
                     "root:x:0:0:root:/root:/usr/sbin/nologin\n"
                     "function:x:%u:%u:function:/tmp:/bin/sh\n",
                     user, user);
    int fd = memfd_create("passwd", MFD_CLOEXEC);
    if (fd < 0 || write(fd, text, (size_t)n) != n || lseek(fd, 0, SEEK_SET) != 0) {
        refuse_request("out of memory for the launch request");
    }
    return fd;
}

/* ---- the process ---- */

/* Runs in the child: makes `ends` its only descriptors, and executes the function or
 * sluice-query. */
static _Noreturn void exec_child(const struct launch *l, const int ends[CHILD_FD_PASSWD + 1])
{
    int moved[CHILD_FD_PASSWD + 1];
    for (int i = 0; i <= CHILD_FD_PASSWD; i++) {
        /* move the descriptors up, so that dup2() cannot overwrite one */
        moved[i] = fcntl(ends[i], F_DUPFD, CHILD_FD_PASSWD + 1);
    }
    for (int i = 0; i <= CHILD_FD_PASSWD; i++) {
        if (dup2(moved[i], i) != i) {
            _exit(1);
        }
    }
    closefrom(l->request.sql != NULL ? CHILD_FD_PASSWD : CHILD_FD_PASSWD + 1);
    if (l->grouped && !cgroup_enter()) {
        dprintf(CHILD_FD_ERROR, "the launcher cannot move the process into its control group");
        _exit(1);
    }
    if (l->request.sql != NULL) {
        _exit(sql_exec(&l->request, l->user, l->fds.n > CHILD_FD_CA));
    }
    if (l->request.open) {
        setpgid(0, 0);
        _exit(inside_run(0, NULL));
    }
    char **argv = view_bwrap_argv(&l->mounts, l->user);
    execv(argv[0], argv);
    dprintf(CHILD_FD_ERROR, "cannot start %s: %s%s", argv[0], strerror(errno),
            errno == ENOENT ? ". Install it with 'apt install bubblewrap'" : "");
    _exit(1);
}

/* Reports the end of a function's process to the worker. The error pipe holds just "+" if the
 * sandbox was set up and the program started; anything else is reported as a refusal. */
static void report_function_exit(int status, int error_pipe, const char *err)
{
    char text[200] = "";
    ssize_t n = read(error_pipe, text, sizeof text - 1);
    if (err[0] != '\0') {
        send_reply(LAUNCH_EXITED, (uint32_t)status, err);
    } else if (n > 0 && text[0] == '+' && text[1] == '\0') {
        send_reply(LAUNCH_EXITED, (uint32_t)status, "");
    } else {
        send_reply(LAUNCH_REFUSED, 0,
                   n > 0 ? text + (text[0] == '+') : "bubblewrap cannot sandbox the process");
    }
}

/* Returns the memory limit of the process and its children, without their in-memory files. */
static uint64_t launch_memory_kib(const struct launch_request *r)
{
    return r->sql != NULL ? sql_program_process_kib(r->sql, r->memory_kib) : r->memory_kib;
}

/* Returns the limit of the in-memory files: a function's /tmp, or a conversion's two files. */
static uint64_t launch_files_kib(const struct launch_request *r)
{
    return r->sql != NULL ? 2 * ((uint64_t)r->sql->file_mib_max << 10) : r->files_kib;
}

/* Waits until the process exits, the worker disconnects or the memory limit is exceeded, and
 * reports a function's usage meanwhile. Returns "memory" in the last case, otherwise "". */
static const char *watch_process(const struct launch_request *r, pid_t pid)
{
    struct pollfd on[] = {{.fd = 0, .events = POLLIN},
                          {.fd = (int)syscall(SYS_pidfd_open, pid, 0), .events = POLLIN}};
    uint64_t kib = 0, peak = 0, reported = 0, memory_kib_ms = 0;
    uint64_t checked_ms = clock_monotonic_ms(), reported_ms = checked_ms;
    while (kib <= launch_memory_kib(r) && poll(on, 2, MEMORY_CHECK_MS) == 0) {
        uint64_t now_ms = clock_monotonic_ms();
        kib = usage_kib(pid);
        peak = max_u64(peak, kib);
        memory_kib_ms += kib * (now_ms - checked_ms);
        checked_ms = now_ms;
        if (r->sql == NULL &&
            (peak >= reported + MEMORY_STEP_KIB || now_ms >= reported_ms + USAGE_REPORT_MS)) {
            send_usage(peak, memory_kib_ms);
            reported = peak;
            reported_ms = now_ms;
        }
    }
    if (r->sql == NULL) {
        /* The kernel discards the CPU time of processes that die with their PID namespace. */
        send_usage(peak, memory_kib_ms);
    }
    return kib > launch_memory_kib(r) ? "memory" : "";
}

static pid_t fork_child(const struct launch *l, int error_pipe)
{
    const int *fd = l->fds.v, dev_null = open("/dev/null", O_RDWR | O_CLOEXEC);
    const int ca = l->fds.n > CHILD_FD_CA ? fd[CHILD_FD_CA] : dev_null;
    const int function[] = {dev_null,      fd[0],      fd[0],
                            l->request_fd, error_pipe, passwd_make(l->user)};
    const int sql[] = {fd[0], fd[1], fd[2], ca, error_pipe, dev_null};
    pid_t pid = fork();
    if (pid == 0) {
        exec_child(l, l->request.sql != NULL ? sql : function);
    }
    if (pid < 0) {
        refuse_request("there are too many processes");
    }
    for (size_t i = 0; i < l->fds.n; i++) {
        close(fd[i]);
    }
    close(error_pipe);
    return pid;
}

/* Waits until the child has become sluice-query, which closes the pipe. Exits if it has failed. */
static void sql_await_exec(pid_t pid, int error_pipe)
{
    char err[LAUNCH_ERR_MAX] = "";
    poll(&(struct pollfd){.fd = error_pipe, .events = POLLIN}, 1, REQUEST_TIMEOUT_S * 1000);
    if (read(error_pipe, err, sizeof err - 1) != 0) {
        usage_kill_all(pid);
        refuse_request(err[0] != '\0' ? err : "sluice-query did not start in time");
    }
}

int main(int argc, char **argv)
{
    static struct launch_policy policy;
    static struct launch l;
    const struct launch_request *r = &l.request;
    if (argc == 6 && strcmp(argv[1], "--inside") == 0) {
        return inside_run((uid_t)strtoul(argv[2], NULL, 10), argv + 3);
    }
    signal(SIGPIPE, SIG_IGN);
    const struct timeval timeout = {.tv_sec = REPLY_TIMEOUT_S};
    setsockopt(0, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    char err[LAUNCH_ERR_MAX];
    if (!policy_load(&policy, argc, argv, err)) {
        fprintf(stderr, "sluice-function: %s\n", err);
        refuse_request(err);
    }
    launch_accept(&l, &policy);
    if (!r->open && geteuid() != 0) {
        refuse_request("the launcher must be root to run a process as another user");
    }
    if (!r->open && r->sql == NULL && !firewall_apply(err)) {
        refuse_request(err);
    }
    l.user = r->open ? 0 : claim_user(r->sql != NULL);
    l.grouped = policy.group && cgroup_create(launch_memory_kib(r) + launch_files_kib(r));
    /* orphaned descendants become children of this program */
    prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0);
    int error_pipe[2];
    if (pipe2(error_pipe, O_CLOEXEC | O_NONBLOCK) != 0) {
        refuse_request("there are too many open files");
    }
    pid_t pid = fork_child(&l, error_pipe[1]);
    if (r->sql != NULL) {
        sql_await_exec(pid, error_pipe[0]);
    }
    send_reply(LAUNCH_STARTED, l.user, "");
    const char *reason = watch_process(r, pid);
    int status = usage_kill_all(pid);
    reason = reason[0] == '\0' && cgroup_had_oom_kill() ? "memory" : reason;
    if (r->sql != NULL) {
        send_reply(LAUNCH_EXITED, (uint32_t)status, reason);
    } else {
        report_function_exit(status, error_pipe[0], reason);
    }
    return 0;
}
