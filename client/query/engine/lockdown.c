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
#include "proto/util/str.h"

enum {
    THREADS = 64,
    OPEN_FILES = 64,
    CONNECTED_FILES = 1024, /* each thread has its own connections to all nodes */
    /* The process's user id is this plus its pid, so no other process has it. The range is above
     * that of function sandboxes. */
    USER_FIRST = 1900100000,
    EXIT_DELAY_MS = 3000
};

/* The ports that the process may connect to. A NULL pointer to it forbids all connections. */
struct allowed_ports {
    const uint16_t *ports;
    size_t n;
};

/* ---- privileges and limits ---- */

static bool set_limit(int resource, rlim_t n)
{
    const struct rlimit both = {n, n};
    return setrlimit((__rlimit_resource_t)resource, &both) == 0;
}

static bool drop_privileges(const struct allowed_ports *to)
{
    uid_t user = USER_FIRST + (uid_t)getpid();
    bool done = set_limit(RLIMIT_CORE, 0) &&
                set_limit(RLIMIT_NOFILE, to != NULL ? CONNECTED_FILES : OPEN_FILES);
    if (done && geteuid() == 0) {
        done = set_limit(RLIMIT_NPROC, THREADS) && setgroups(0, NULL) == 0 &&
               setresgid(user, user, user) == 0 && setresuid(user, user, user) == 0;
    }
    return done && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0;
}

/* ---- files and ports ---- */

/* The files that libc reads to resolve host names. */
static const char *const resolver_files[] = {"/etc/hosts",         "/etc/resolv.conf",
                                             "/etc/nsswitch.conf", "/etc/host.conf",
                                             "/etc/gai.conf",      "/etc/services"};

/* Allows reading those of the resolver's files that exist. */
static bool allow_resolver_files(int rules)
{
    bool ok = true;
    for (size_t i = 0; i < ARRAY_LEN(resolver_files) && ok; i++) {
        struct landlock_path_beneath_attr file = {.allowed_access = LANDLOCK_ACCESS_FS_READ_FILE,
                                                  .parent_fd =
                                                      open(resolver_files[i], O_PATH | O_CLOEXEC)};
        if (file.parent_fd >= 0) {
            ok = syscall(SYS_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &file, 0) == 0;
            close(file.parent_fd);
        }
    }
    return ok;
}

/* Definitions of Landlock version 4, which older kernel headers lack. */
enum { PORTS_VERSION = 4, RULE_PORT = 2, CONNECT = 1 << 1, BIND = 1 << 0 };
struct port_rule {
    uint64_t allowed, port;
};
struct ruleset_attributes {
    uint64_t files, ports;
};

static bool allow_ports(int rules, const struct allowed_ports *to)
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

/* Denies every kind of access that the kernel's Landlock supports. With `to`, the resolver's files
 * and those ports remain accessible. Returns false if Landlock is unavailable. */
static bool restrict_files(const struct allowed_ports *to)
{
    static const uint64_t last[] = {0, /* the highest access right of each version */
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
    const struct ruleset_attributes all = {.files = right | (right - 1), .ports = CONNECT | BIND};
    int rules =
        (int)syscall(SYS_landlock_create_ruleset, &all, ports ? sizeof all : sizeof all.files, 0);
    bool done = rules >= 0 && (to == NULL || allow_resolver_files(rules)) &&
                (to == NULL || !ports || allow_ports(rules, to)) &&
                syscall(SYS_landlock_restrict_self, rules, 0) == 0;
    if (rules >= 0) {
        close(rules);
    }
    return done;
}

/* ---- system calls ---- */

static const char *const unconditional_calls[] = {
    /* open file descriptors */
    "read", "write", "readv", "writev", "close", "fstat", "lseek", "fcntl", "poll", "ppoll",
    /* memory */
    "munmap", "mremap", "madvise", "brk",
    /* threads and signals. A filter cannot inspect clone3's flags; libc falls back to clone. */
    "futex", "set_robust_list", "rseq", "membarrier", "sched_yield", "sched_getaffinity", "getcpu",
    "gettid", "exit", "exit_group", "rt_sigaction", "rt_sigprocmask", "rt_sigreturn", "sigaltstack",
    "restart_syscall",
    /* clocks and process information */
    "clock_gettime", "clock_getres", "gettimeofday", "time", "nanosleep", "clock_nanosleep",
    "getrandom", "getpid", "getppid", "getuid", "geteuid", "getgid", "getegid", "getrusage",
    "uname", "sysinfo"};

/* The calls that the event loop and the resolver need. */
static const char *const network_calls[] = {
    "epoll_create1", "epoll_ctl",  "epoll_wait", "epoll_pwait",    "eventfd2",
    "pipe2",         "connect",    "shutdown",   "getsockname",    "getpeername",
    "getsockopt",    "setsockopt", "sendto",     "recvfrom",       "sendmsg",
    "recvmsg",       "sendmmsg",   "recvmmsg",   "timerfd_create", "timerfd_settime"};

/* These calls fail with ENOENT, because DuckDB fails on a file that exists and cannot be opened.
 * Landlock is the second line of defense. The resolver needs the first RESOLVER_CALLS of them. */
enum { RESOLVER_CALLS = 2 };
static const char *const path_calls[] = {"open",     "openat",     "openat2", "stat",
                                         "lstat",    "access",     "statfs",  "faccessat",
                                         "readlink", "readlinkat", "getcwd",  "faccessat2"};

/* The calls that DuckDB needs for a conversion's files. Landlock refuses all other files. */
static const char *const converting_calls[] = {"open",   "openat",     "stat",     "lstat",
                                               "access", "faccessat",  "pread64",  "pwrite64",
                                               "fsync",  "newfstatat", "ftruncate"};

/* A rule that applies if (argument & mask) == value, in each part that has a mask. */
struct syscall_rule {
    const char *call;
    struct {
        unsigned argument;
        uint32_t mask, value;
    } parts[2];
};
static const struct syscall_rule conditional_calls[] = {
    {"clone", {{0, CLONE_THREAD, CLONE_THREAD}}},        /* threads, but no processes */
    {"newfstatat", {{3, AT_EMPTY_PATH, AT_EMPTY_PATH}}}, /* fstat() */
    {"mmap", {{2, PROT_EXEC, 0}}},
    {"mprotect", {{2, PROT_EXEC, 0}}},
    {"ioctl", {{1, ~0u, TCGETS}}}, /* isatty() */
    {"ioctl", {{1, ~0u, FIONREAD}}},
    {"prctl", {{0, ~0u, PR_SET_NAME}}},
    {"prctl", {{0, ~0u, 0x53564d41 /* PR_SET_VMA, by which allocators name mappings */}}},
    {"prlimit64", {{0, ~0u, 0}, {2, ~0u, 0}}}, /* only to read its own limits */
};

static const struct syscall_rule socket_calls[] = {
    {"socket", {{0, ~0u, AF_INET}, {1, 0xf, SOCK_STREAM}}},
    {"socket", {{0, ~0u, AF_INET}, {1, 0xf, SOCK_DGRAM}}},
    {"socket", {{0, ~0u, AF_INET6}, {1, 0xf, SOCK_STREAM}}},
    {"socket", {{0, ~0u, AF_INET6}, {1, 0xf, SOCK_DGRAM}}},
    {"ioctl", {{1, ~0u, FIONBIO}}}};

static bool add_rule(scmp_filter_ctx filter, uint32_t action, struct syscall_rule c)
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

static bool allow_call(scmp_filter_ctx filter, struct syscall_rule c)
{
    return add_rule(filter, SCMP_ACT_ALLOW, c);
}

/* Installs the seccomp filter. Calls that it does not list fail with ENOSYS, so that libraries fall
 * back to older ones. */
static bool restrict_calls(const struct allowed_ports *to, bool converting)
{
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(ENOSYS));
    if (filter == NULL) {
        return false;
    }
    /* 32-bit code has other system call numbers, so it kills the process. */
    bool ok = seccomp_attr_set(filter, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_KILL_PROCESS) == 0;
    for (size_t i = 0; i < ARRAY_LEN(unconditional_calls); i++) {
        ok = ok && allow_call(filter, (struct syscall_rule){.call = unconditional_calls[i]});
    }
    for (size_t i = 0; to != NULL && i < ARRAY_LEN(network_calls); i++) {
        ok = ok && allow_call(filter, (struct syscall_rule){.call = network_calls[i]});
    }
    for (size_t i = 0; to != NULL && i < ARRAY_LEN(socket_calls); i++) {
        ok = ok && allow_call(filter, socket_calls[i]);
    }
    for (size_t i = 0; converting && i < ARRAY_LEN(converting_calls); i++) {
        ok = ok && allow_call(filter, (struct syscall_rule){.call = converting_calls[i]});
    }
    for (size_t i = 0; i < ARRAY_LEN(path_calls); i++) {
        if (converting &&
            str_in_list(path_calls[i], converting_calls, ARRAY_LEN(converting_calls))) {
            continue;
        }
        bool allowed = to != NULL && i < RESOLVER_CALLS; /* Landlock limits the files */
        ok = ok && add_rule(filter, allowed ? SCMP_ACT_ALLOW : SCMP_ACT_ERRNO(ENOENT),
                            (struct syscall_rule){.call = path_calls[i]});
    }
    ok = ok &&
         (converting || add_rule(filter, SCMP_ACT_ERRNO(ENOENT),
                                 (struct syscall_rule){"newfstatat", {{3, AT_EMPTY_PATH, 0}}}));
    for (size_t i = 0; i < ARRAY_LEN(conditional_calls); i++) {
        ok = ok && allow_call(filter, conditional_calls[i]);
    }
    const uint32_t self = (uint32_t)getpid(); /* abort() */
    ok = ok && allow_call(filter, (struct syscall_rule){"tgkill", {{0, ~0u, self}}}) &&
         seccomp_load(filter) == 0;
    seccomp_release(filter);
    return ok;
}

/* ---- entering the sandbox ---- */

static bool enter_sandbox(const struct allowed_ports *to, bool converting, char err[ERR_MAX])
{
#ifdef SLUICE_SANITIZED
    (void)drop_privileges, (void)restrict_files, (void)restrict_calls;
    (void)to, (void)converting, (void)err;
    return true;
#else
    const bool landlock = !converting || landlock_version() >= 1;
    const char *missing = !drop_privileges(to)              ? "a separate user and resource limits"
                          : landlock && !restrict_files(to) ? "Landlock (Linux 5.13 or later)"
                          : !restrict_calls(to, converting) ? "a system call filter (seccomp)"
                                                            : NULL;
    if (missing != NULL) {
        err_set(err, "cannot sandbox the SQL engine: this machine does not provide %s", missing);
    }
    return missing == NULL;
#endif
}

bool lockdown_enter(char err[ERR_MAX])
{
    return enter_sandbox(NULL, false, err);
}

bool lockdown_enter_converting(char err[ERR_MAX])
{
    return enter_sandbox(NULL, true, err);
}

bool lockdown_enter_connected(const uint16_t *ports, size_t n, char err[ERR_MAX])
{
    return enter_sandbox(&(struct allowed_ports){ports, n}, false, err);
}

static void *exit_after_caller(void *unused)
{
    struct pollfd on = {.fd = 0};
    while (poll(&on, 1, -1) < 0 && errno == EINTR) {
    }
    poll(NULL, 0, EXIT_DELAY_MS); /* a grace period for pending requests */
    _exit(0);
    return unused;
}

void lockdown_end_with_caller(void)
{
    pthread_t thread;
    if (pthread_create(&thread, NULL, exit_after_caller, NULL) == 0) {
        pthread_detach(thread);
    }
}
