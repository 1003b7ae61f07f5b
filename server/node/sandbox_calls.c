/* sandbox_calls.c: the system calls that a node needs, and those that libc, libuv, OpenSSL and
 * libcurl fall back on. See sandbox.h.
 *
 * Some calls do not exist on each processor; libseccomp leaves those out. */
#include <errno.h>
#include <linux/netlink.h>
#include <sched.h>
#include <seccomp.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "proto/base.h"
#include "server/node/sandbox.h"

/* Libraries try a newer call first and take the older one if the kernel says that it lacks it; any
 * other error they would believe. */
#define REFUSED SCMP_ACT_ERRNO(ENOSYS)

static const char *const any_arguments[] = {
    /* files */
    "read", "write", "readv", "writev", "pread64", "pwrite64", "preadv", "pwritev", "preadv2",
    "pwritev2", "fsync", "fdatasync", "sync_file_range", "fallocate", "ftruncate", "fadvise64",
    "lseek", "open", "openat", "close", "fcntl", "flock", "dup", "dup3", "stat", "fstat", "lstat",
    "newfstatat", "statx", "statfs", "fstatfs", "access", "faccessat", "faccessat2", "readlink",
    "readlinkat", "getcwd", "getdents64", "mkdir", "mkdirat", "rmdir", "rename", "renameat",
    "renameat2", "unlink", "unlinkat",
    /* memory */
    "munmap", "mremap", "madvise", "brk", "mlock", "mlock2", "munlock",
    /* threads and signals; no clone3: a filter cannot see what it makes, and libc takes clone */
    "futex", "set_robust_list", "rseq", "membarrier", "sched_yield", "sched_getaffinity", "getcpu",
    "gettid", "exit", "exit_group", "rt_sigaction", "rt_sigprocmask", "rt_sigreturn",
    "rt_sigtimedwait", "sigaltstack", "pause", "restart_syscall",
    /* time */
    "clock_gettime", "clock_getres", "gettimeofday", "time", "nanosleep", "clock_nanosleep",
    "timerfd_create", "timerfd_settime", "timerfd_gettime",
    /* waiting */
    "epoll_create1", "epoll_ctl", "epoll_wait", "epoll_pwait", "epoll_pwait2", "poll", "ppoll",
    "select", "pselect6", "eventfd2", "pipe", "pipe2",
    /* connections; a pair of sockets reaches nobody else */
    "socketpair", "bind", "listen", "accept", "accept4", "connect", "shutdown", "getsockname",
    "getpeername", "getsockopt", "setsockopt", "sendto", "recvfrom", "sendmsg", "recvmsg",
    "sendmmsg", "recvmmsg",
    /* questions */
    "getrandom", "getpid", "getppid", "getuid", "geteuid", "getgid", "getegid", "getrusage",
    "uname", "sysinfo",
};

/* Calls that do more than is needed: allowed if (argument & mask) == value, in each part that has a
 * mask. Only the lower half is compared, which is all that the kernel looks at in these. */
struct condition {
    const char *call;
    struct { unsigned argument; uint32_t mask, value; } parts[2];
};

static const struct condition conditions[] = {
    {"clone", {{0, CLONE_THREAD, CLONE_THREAD}}}, /* threads, but no processes */
    {"socket", {{0, ~0u, AF_INET}, {1, 0xf, SOCK_STREAM}}},
    {"socket", {{0, ~0u, AF_INET}, {1, 0xf, SOCK_DGRAM}}},
    {"socket", {{0, ~0u, AF_INET6}, {1, 0xf, SOCK_STREAM}}},
    {"socket", {{0, ~0u, AF_INET6}, {1, 0xf, SOCK_DGRAM}}},
    {"socket", {{0, ~0u, AF_NETLINK}, {2, ~0u, NETLINK_SOCK_DIAG}}}, /* env_conn_peer_user() */
    {"mmap", {{2, PROT_WRITE, 0}}}, /* libraries are loaded, but what can be written is not run */
    {"mmap", {{2, PROT_EXEC, 0}}},
    {"mprotect", {{2, PROT_EXEC, 0}}},
    {"ioctl", {{1, ~0u, FIONBIO}}},
    {"ioctl", {{1, ~0u, FIONREAD}}},
    {"ioctl", {{1, ~0u, TIOCOUTQ}}}, /* SIOCOUTQ, for env_conn_unacked() */
    {"ioctl", {{1, ~0u, FIOCLEX}}},
    {"ioctl", {{1, ~0u, TCGETS}}}, /* isatty() */
    {"prctl", {{0, ~0u, PR_SET_NAME}}},
    {"prlimit64", {{0, ~0u, 0}}}, /* its own limits */
};

static const char *const for_token[] = {
    "socket", "ioctl", "chmod", "fchmod", "fchmodat", "umask", "link", "linkat", "symlink",
    "symlinkat", "utimensat", "semget", "semop", "semctl", "shmget", "shmat", "shmdt", "shmctl",
    "memfd_create",
};

static bool allow(scmp_filter_ctx filter, struct condition c)
{
    struct scmp_arg_cmp parts[ARRAY_LEN(c.parts)];
    unsigned n = 0;
    for (; n < ARRAY_LEN(parts) && c.parts[n].mask != 0; n++) {
        parts[n] = (struct scmp_arg_cmp){c.parts[n].argument, SCMP_CMP_MASKED_EQ, c.parts[n].mask,
                                         c.parts[n].value};
    }
    int call = seccomp_syscall_resolve_name(c.call);
    return call != __NR_SCMP_ERROR &&
           seccomp_rule_add_array(filter, SCMP_ACT_ALLOW, call, n, parts) == 0;
}

void sandbox_refuse_io_uring(void)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    if (filter != NULL && seccomp_rule_add(filter, REFUSED, SCMP_SYS(io_uring_setup), 0) == 0 &&
        seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_KILL_PROCESS) == 0) {
        seccomp_load(filter); /* sandbox_enter() reports a kernel without seccomp */
    }
    seccomp_release(filter);
}

bool sandbox_calls(bool token, bool links)
{
    scmp_filter_ctx filter = seccomp_init(REFUSED);
    if (filter == NULL) {
        return false;
    }
    /* Numbers mean other calls for 32-bit code, so that is ended. */
    bool ok = seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_KILL_PROCESS) == 0;
    for (size_t i = 0; i < ARRAY_LEN(any_arguments); i++) {
        ok = ok && allow(filter, (struct condition){.call = any_arguments[i]});
    }
    for (size_t i = 0; token && i < ARRAY_LEN(for_token); i++) {
        ok = ok && allow(filter, (struct condition){.call = for_token[i]});
    }
    for (size_t i = 0; i < ARRAY_LEN(conditions); i++) {
        ok = ok && allow(filter, conditions[i]);
    }
    ok = ok && (!links || allow(filter, (struct condition){.call = "linkat"}));
    const uint32_t self = (uint32_t)getpid();
    ok = ok && allow(filter, (struct condition){"kill", {{0, ~0u, self}}}) &&
         allow(filter, (struct condition){"tgkill", {{0, ~0u, self}}}) && seccomp_load(filter) == 0;
    seccomp_release(filter);
    return ok;
}
