/* See cell.h. As root, but for development. */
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

#include "client/worker/functions/cell/cell.h"
#include "proto/base.h"

enum {
    LOOK_MS = 100,
    MEMORY_STEP_KIB = 1024,
    REQUEST_TIMEOUT_S = 10,
    REPLY_TIMEOUT_S = 5,
    /* Users that nobody else has, above those of systemd's containers: one range for functions, and
     * the next for SQL, so that a firewall can distinguish them. Each process has its own user. */
    USER_FIRST = 1900000000,
    USERS = 4096
};
#define USERS_FILE "/run/sluice-function.users"

static void tell(enum cell_word word, uint32_t value, const char *text)
{
    struct cell_news n = {.word = word, .value = value};
    snprintf(n.text, sizeof n.text, "%s", text);
    /* A worker that does not read must not be able to stall the checks of memory. */
    send(0, &n, sizeof n, MSG_NOSIGNAL | (word == CELL_MEMORY ? MSG_DONTWAIT : 0));
}

static _Noreturn void refuse(const char *text)
{
    tell(CELL_REFUSED, 0, text);
    exit(1);
}

/* ---- the request ---------------------------------------------------------------------------------------- */

/* One process to start. */
struct launch {
    struct launch_request request;
    int request_fd;
    struct launch_fds fds;
    struct cell_mounts mounts;
    uid_t user; /* 0: an unprotected function */
    bool grouped;
};

/* Receives the request, and exits unless the policy allows it. */
static void launch_accept(struct launch *l, const struct launch_policy *policy)
{
    char err[LAUNCH_ERR_MAX];
    const struct launch_request *r = &l->request;
    alarm(REQUEST_TIMEOUT_S); /* an idle connection does not keep a root process */
    l->request_fd = receive_request(&l->fds);
    if (l->request_fd < 0 || !cell_request_read(l->request_fd, &l->request)) {
        refuse("the launch request is malformed");
    }
    if (!receive_check_fds(r, &l->fds)) {
        refuse("the launch request has the wrong descriptors");
    }
    if (!policy_check_request(policy, r, err) ||
        (r->sql == NULL && !policy_pin_mounts(policy, r, &l->mounts, err))) {
        refuse(err);
    }
    alarm(0);
}

/* The lock on a byte of the file is the claim to a user; it ends with this program. */
static uid_t user_take(bool sql)
{
    int fd = open(USERS_FILE, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    unsigned first = (unsigned)getpid() % USERS;
    for (unsigned i = 0; fd >= 0 && i < USERS; i++) {
        struct flock byte = {
            .l_type = F_WRLCK, .l_start = (sql ? USERS : 0) + (first + i) % USERS, .l_len = 1};
        if (fcntl(fd, F_OFD_SETLK, &byte) == 0) {
            return USER_FIRST + (uid_t)byte.l_start;
        }
    }
    refuse(fd < 0 ? USERS_FILE " cannot be written" : "the launcher has no free user id");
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
        refuse("there is no memory for a request");
    }
    return fd;
}

/* ---- the process ---- */

/* Runs in the child. `ends` become its only descriptors. */
static _Noreturn void run(const struct launch *l, const int ends[CELL_FD_PASSWD + 1])
{
    int away[CELL_FD_PASSWD + 1];
    for (int i = 0; i <= CELL_FD_PASSWD; i++) {
        away[i] = fcntl(ends[i], F_DUPFD, CELL_FD_PASSWD + 1); /* out of the way of dup2() */
    }
    for (int i = 0; i <= CELL_FD_PASSWD; i++) {
        if (dup2(away[i], i) != i) {
            _exit(1);
        }
    }
    closefrom(l->request.sql != NULL ? CELL_FD_PASSWD : CELL_FD_PASSWD + 1);
    if (l->grouped && !group_enter()) {
        dprintf(CELL_FD_TROUBLE, "the launcher cannot move the process into its control group");
        _exit(1);
    }
    if (l->request.sql != NULL) {
        _exit(sql_exec(&l->request, l->user, l->fds.n > CELL_FD_CA));
    }
    if (l->request.open) {
        setpgid(0, 0);
        _exit(inside_run(0, NULL));
    }
    char **words = view_words(&l->mounts, l->user);
    execv(words[0], words);
    dprintf(CELL_FD_TROUBLE, "%s cannot be started: %s%s", words[0], strerror(errno),
            errno == ENOENT ? ". 'apt install bubblewrap' brings it" : "");
    _exit(1);
}

/* What the part inside has said: "+" when all was ready. */
static void tell_end(int status, int trouble, const char *why)
{
    char text[200] = "";
    ssize_t n = read(trouble, text, sizeof text - 1);
    if (why[0] != '\0') {
        tell(CELL_ENDED, (uint32_t)status, why);
    } else if (n > 0 && text[0] == '+' && text[1] == '\0') {
        tell(CELL_ENDED, (uint32_t)status, "");
    } else {
        tell(CELL_REFUSED, 0,
             n > 0 ? text + (text[0] == '+') : "bubblewrap cannot lock up its process");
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

/* Until it ends, or is to end. Returns why it has to, or "". */
static const char *watch(const struct launch_request *r, pid_t pid)
{
    struct pollfd on[] = {{.fd = 0, .events = POLLIN},
                          {.fd = (int)syscall(SYS_pidfd_open, pid, 0), .events = POLLIN}};
    uint64_t most = 0, told = 0;
    while (poll(on, 2, LOOK_MS) == 0) {
        uint64_t now = usage_kib(pid);
        most = max_u64(most, now);
        if (r->sql == NULL && most >= told + MEMORY_STEP_KIB) {
            tell(CELL_MEMORY, (uint32_t)most, "");
            told = most;
        }
        if (now > launch_memory_kib(r)) {
            return "memory";
        }
    }
    return "";
}

static pid_t start(const struct launch *l, int trouble)
{
    const int *fd = l->fds.v, nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
    const int ca = l->fds.n > CELL_FD_CA ? fd[CELL_FD_CA] : nothing;
    const int function[] = {nothing, fd[0], fd[0], l->request_fd, trouble, passwd_make(l->user)};
    const int sql[] = {fd[0], fd[1], fd[2], ca, trouble, nothing};
    pid_t pid = fork();
    if (pid == 0) {
        run(l, l->request.sql != NULL ? sql : function);
    }
    if (pid < 0) {
        refuse("there are too many processes");
    }
    for (size_t i = 0; i < l->fds.n; i++) {
        close(fd[i]);
    }
    close(trouble);
    return pid;
}

/* Waits until the child has become sluice-query, which closes the pipe. Exits if it has failed. */
static void sql_await_exec(pid_t pid, int error_pipe)
{
    char err[LAUNCH_ERR_MAX] = "";
    poll(&(struct pollfd){.fd = error_pipe, .events = POLLIN}, 1, REQUEST_TIMEOUT_S * 1000);
    if (read(error_pipe, err, sizeof err - 1) != 0) {
        usage_end(pid);
        refuse(err[0] != '\0' ? err : "sluice-query did not start in time");
    }
}

int main(int argc, char **argv)
{
    static struct launch_policy policy;
    static struct launch l;
    const struct launch_request *r = &l.request;
    if (argc == 5 && strcmp(argv[1], "--inside") == 0) {
        return inside_run((uid_t)strtoul(argv[2], NULL, 10), argv + 3);
    }
    signal(SIGPIPE, SIG_IGN);
    const struct timeval timeout = {.tv_sec = REPLY_TIMEOUT_S};
    setsockopt(0, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
    char err[LAUNCH_ERR_MAX];
    if (!policy_load(&policy, argc, argv, err)) {
        fprintf(stderr, "sluice-function: %s\n", err);
        refuse(err);
    }
    launch_accept(&l, &policy);
    if (!r->open && geteuid() != 0) {
        refuse("the launcher must be root to run a process as another user");
    }
    l.user = r->open ? 0 : user_take(r->sql != NULL);
    l.grouped = policy.group && group_make(launch_memory_kib(r) + launch_files_kib(r));
    prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0,
          0); /* what it leaves behind becomes a child of this program */
    int trouble[2];
    if (pipe2(trouble, O_CLOEXEC | O_NONBLOCK) != 0) {
        refuse("there are too many open files");
    }
    pid_t pid = start(&l, trouble[1]);
    if (r->sql != NULL) {
        sql_await_exec(pid, trouble[0]);
    }
    tell(CELL_RUNS, l.user, "");
    const char *why = watch(r, pid);
    int status = usage_end(pid);
    why = why[0] == '\0' && group_was_full() ? "memory" : why;
    if (r->sql != NULL) {
        tell(CELL_ENDED, (uint32_t)status, why);
    } else {
        tell_end(status, trouble[0], why);
    }
    return 0;
}
