/* lockdown.c: see lockdown.h. */
#include "client/query/engine/lockdown.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/landlock.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <seccomp.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "proto/base.h"
#include "proto/util/err.h"

enum {
    THREADS = 64,
    OPEN_FILES = 64,
    CONNECTED_FILES = 1024, /* each thread has connections of its own to all nodes */
    /* Users whom nobody else has: above those of functions (client/worker/functions/cell). Each process has its own, as
     * no two have the same number. */
    USER_FIRST = 1900100000,
    END_MS = 3000
};

/* To which ports it may connect. NULL: it may not. */
struct reach {
    const uint16_t *ports;
    size_t n;
};

/* ---- rights and limits ---- */

static bool limit(int what, rlim_t n)
{
    const struct rlimit both = {n, n};
    return setrlimit((__rlimit_resource_t)what, &both) == 0;
}

static bool lock_rights(const struct reach *to)
{
    uid_t user = USER_FIRST + (uid_t)getpid();
    bool done =
        limit(RLIMIT_CORE, 0) && limit(RLIMIT_NOFILE, to != NULL ? CONNECTED_FILES : OPEN_FILES);
    if (done && geteuid() == 0) {
        done = limit(RLIMIT_NPROC, THREADS) && setgroups(0, NULL) == 0 &&
               setresgid(user, user, user) == 0 && setresuid(user, user, user) == 0;
    }
    return done && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0;
}

/* ---- files and ports ---- */

/* By which libc finds the addresses of names. */
static const char *const names[] = {"/etc/hosts",     "/etc/resolv.conf", "/etc/nsswitch.conf",
                                    "/etc/host.conf", "/etc/gai.conf",    "/etc/services"};

/* What is not there need not be allowed. */
static bool allow_names(int rules)
{
    bool ok = true;
    for (size_t i = 0; i < ARRAY_LEN(names) && ok; i++) {
        struct landlock_path_beneath_attr file = {.allowed_access = LANDLOCK_ACCESS_FS_READ_FILE,
                                                  .parent_fd = open(names[i], O_PATH | O_CLOEXEC)};
        if (file.parent_fd >= 0) {
            ok = syscall(SYS_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &file, 0) == 0;
            close(file.parent_fd);
        }
    }
    return ok;
}

/* Landlock's fourth version: older headers lack it. */
enum { PORTS_VERSION = 4, RULE_PORT = 2, CONNECT = 1 << 1, BIND = 1 << 0 };
struct port_rule {
    uint64_t allowed, port;
};
struct rules {
    uint64_t files, ports;
};

static bool allow_ports(int rules, const struct reach *to)
{
    bool ok = true;
    for (size_t i = 0; i < to->n && ok; i++) {
        const struct port_rule port = {.allowed = CONNECT, .port = to->ports[i]};
        ok = syscall(SYS_landlock_add_rule, rules, RULE_PORT, &port, 0) == 0;
    }
    return ok;
}

static long landlock_version(void)
{
    return syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION);
}

/* All that the kernel can refuse, and no exception but those. */
static bool lock_files(const struct reach *to)
{
    static const uint64_t last[] = {0, /* by Landlock's version: the last right that it knows */
                                    LANDLOCK_ACCESS_FS_MAKE_SYM,
                                    LANDLOCK_ACCESS_FS_REFER,
                                    1ull << 14 /* truncate */,
                                    1ull << 14,
                                    1ull << 15 /* ioctl of devices */};
    long version = landlock_version();
    if (version < 1) {
        return false;
    }
    const uint64_t right = last[min_u64((uint64_t)version, ARRAY_LEN(last) - 1)];
    const bool ports = version >= PORTS_VERSION;
    const struct rules all = {.files = right | (right - 1), .ports = CONNECT | BIND};
    int rules =
        (int)syscall(SYS_landlock_create_ruleset, &all, ports ? sizeof all : sizeof all.files, 0);
    bool done = rules >= 0 && (to == NULL || allow_names(rules)) &&
                (to == NULL || !ports || allow_ports(rules, to)) &&
                syscall(SYS_landlock_restrict_self, rules, 0) == 0;
    if (rules >= 0) {
        close(rules);
    }
    return done;
}

/* ---- system calls ---- */

static const char *const any_arguments[] = {
    /* what is open already */
    "read", "write", "readv", "writev", "close", "fstat", "lseek", "fcntl", "poll", "ppoll",
    /* memory */
    "munmap", "mremap", "madvise", "brk",
    /* threads and signals; no clone3: a filter cannot see what it makes, and libc takes clone */
    "futex", "set_robust_list", "rseq", "membarrier", "sched_yield", "sched_getaffinity", "getcpu",
    "gettid", "exit", "exit_group", "rt_sigaction", "rt_sigprocmask", "rt_sigreturn", "sigaltstack",
    "restart_syscall",
    /* time and questions */
    "clock_gettime", "clock_getres", "gettimeofday", "time", "nanosleep", "clock_nanosleep",
    "getrandom", "getpid", "getppid", "getuid", "geteuid", "getgid", "getegid", "getrusage",
    "uname", "sysinfo"};

/* Connections: the loop's own calls, and those of looking up a name. */
static const char *const connecting[] = {
    "epoll_create1", "epoll_ctl",  "epoll_wait", "epoll_pwait",    "eventfd2",
    "pipe2",         "connect",    "shutdown",   "getsockname",    "getpeername",
    "getsockopt",    "setsockopt", "sendto",     "recvfrom",       "sendmsg",
    "recvmsg",       "sendmmsg",   "recvmmsg",   "timerfd_create", "timerfd_settime"};

/* As if no file were there: DuckDB trips over one that it sees and cannot open. Landlock stands behind that. Who looks up
 * names needs the first ones. */
enum { READING_NAMES = 2 };
static const char *const nothing_there[] = {"open",     "openat",     "openat2", "stat",
                                            "lstat",    "access",     "statfs",  "faccessat",
                                            "readlink", "readlinkat", "getcwd",  "faccessat2"};

/* What DuckDB needs to read and write a conversion's files. Landlock refuses all other files. */
static const char *const converting_calls[] = {"open",   "openat",     "stat",     "lstat",
                                               "access", "faccessat",  "pread64",  "pwrite64",
                                               "fsync",  "newfstatat", "ftruncate"};

/* Allowed if (argument & mask) == value, in each part that has a mask. */
struct condition {
    const char *call;
    struct {
        unsigned argument;
        uint32_t mask, value;
    } parts[2];
};
static const struct condition conditions[] = {
    {"clone", {{0, CLONE_THREAD, CLONE_THREAD}}},        /* threads, but no processes */
    {"newfstatat", {{3, AT_EMPTY_PATH, AT_EMPTY_PATH}}}, /* fstat() */
    {"mmap", {{2, PROT_EXEC, 0}}},
    {"mprotect", {{2, PROT_EXEC, 0}}},
    {"ioctl", {{1, ~0u, TCGETS}}}, /* isatty() */
    {"ioctl", {{1, ~0u, FIONREAD}}},
    {"prctl", {{0, ~0u, PR_SET_NAME}}},
    {"prctl", {{0, ~0u, 0x53564d41 /* PR_SET_VMA: names of memory, by libc and jemalloc */}}},
    {"prlimit64", {{0, ~0u, 0}, {2, ~0u, 0}}}, /* its own limits can be read */
};

static const struct condition sockets[] = {{"socket", {{0, ~0u, AF_INET}, {1, 0xf, SOCK_STREAM}}},
                                           {"socket", {{0, ~0u, AF_INET}, {1, 0xf, SOCK_DGRAM}}},
                                           {"socket", {{0, ~0u, AF_INET6}, {1, 0xf, SOCK_STREAM}}},
                                           {"socket", {{0, ~0u, AF_INET6}, {1, 0xf, SOCK_DGRAM}}},
                                           {"ioctl", {{1, ~0u, FIONBIO}}}};

static bool add(scmp_filter_ctx filter, uint32_t action, struct condition c)
{
    struct scmp_arg_cmp parts[ARRAY_LEN(c.parts)];
    unsigned n = 0;
    for (; n < ARRAY_LEN(parts) && c.parts[n].mask != 0; n++) {
        parts[n] = (struct scmp_arg_cmp){c.parts[n].argument, SCMP_CMP_MASKED_EQ, c.parts[n].mask,
                                         c.parts[n].value};
    }
    int call = seccomp_syscall_resolve_name(c.call);
    return call != __NR_SCMP_ERROR && seccomp_rule_add_array(filter, action, call, n, parts) == 0;
}

static bool allow(scmp_filter_ctx filter, struct condition c)
{
    return add(filter, SCMP_ACT_ALLOW, c);
}

static bool call_is_for_converting(const char *call)
{
    for (size_t i = 0; i < ARRAY_LEN(converting_calls); i++) {
        if (strcmp(converting_calls[i], call) == 0) {
            return true;
        }
    }
    return false;
}

/* What is not allowed fails as in a kernel that lacks it: libraries then try something older. */
static bool lock_calls(const struct reach *to, bool converting)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(ENOSYS));
    if (filter == NULL) {
        return false;
    }
    /* Numbers mean other calls for 32-bit code, so that is ended. */
    bool ok = seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_KILL_PROCESS) == 0;
    for (size_t i = 0; i < ARRAY_LEN(any_arguments); i++) {
        ok = ok && allow(filter, (struct condition){.call = any_arguments[i]});
    }
    for (size_t i = 0; to != NULL && i < ARRAY_LEN(connecting); i++) {
        ok = ok && allow(filter, (struct condition){.call = connecting[i]});
    }
    for (size_t i = 0; to != NULL && i < ARRAY_LEN(sockets); i++) {
        ok = ok && allow(filter, sockets[i]);
    }
    for (size_t i = 0; converting && i < ARRAY_LEN(converting_calls); i++) {
        ok = ok && allow(filter, (struct condition){.call = converting_calls[i]});
    }
    for (size_t i = 0; i < ARRAY_LEN(nothing_there); i++) {
        if (converting && call_is_for_converting(nothing_there[i])) {
            continue;
        }
        bool read = to != NULL && i < READING_NAMES; /* Landlock says which */
        ok = ok && add(filter, read ? SCMP_ACT_ALLOW : SCMP_ACT_ERRNO(ENOENT),
                       (struct condition){.call = nothing_there[i]});
    }
    ok = ok && (converting || add(filter, SCMP_ACT_ERRNO(ENOENT),
                                  (struct condition){"newfstatat", {{3, AT_EMPTY_PATH, 0}}}));
    for (size_t i = 0; i < ARRAY_LEN(conditions); i++) {
        ok = ok && allow(filter, conditions[i]);
    }
    const uint32_t self = (uint32_t)getpid(); /* abort() */
    ok = ok && allow(filter, (struct condition){"tgkill", {{0, ~0u, self}}}) &&
         seccomp_load(filter) == 0;
    seccomp_release(filter);
    return ok;
}

/* ---- all of it ---- */

static bool lock(const struct reach *to, bool converting, char why[ERR_MAX])
{
#ifdef SLUICE_SANITIZED
    (void)lock_rights, (void)lock_files, (void)lock_calls;
    (void)to, (void)converting, (void)why;
    return true;
#else
    const bool landlock = !converting || landlock_version() >= 1;
    const char *missing = !lock_rights(to)              ? "a user and limits of its own"
                          : landlock && !lock_files(to) ? "Landlock (Linux 5.13 or later)"
                          : !lock_calls(to, converting) ? "a filter of system calls (seccomp)"
                                                        : NULL;
    if (missing != NULL) {
        err_set(why, "the engine cannot be locked up, as this machine does not give it %s",
                missing);
    }
    return missing == NULL;
#endif
}

bool lockdown_enter(char why[ERR_MAX])
{
    return lock(NULL, false, why);
}

bool lockdown_enter_converting(char why[ERR_MAX])
{
    return lock(NULL, true, why);
}

bool lockdown_enter_connected(const uint16_t *ports, size_t n, char why[ERR_MAX])
{
    return lock(&(struct reach){ports, n}, false, why);
}

static void *wait_for_end(void *unused)
{
    struct pollfd on = {.fd = 0};
    while (poll(&on, 1, -1) < 0 && errno == EINTR) {
    }
    poll(NULL, 0, END_MS); /* what was asked before may still be answered */
    _exit(0);
    return unused;
}

void lockdown_end_with_caller(void)
{
    pthread_t thread;
    if (pthread_create(&thread, NULL, wait_for_end, NULL) == 0) {
        pthread_detach(thread);
    }
}
