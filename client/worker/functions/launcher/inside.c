/* inside.c: the last steps before a function's program is executed. They run inside bubblewrap,
 * with the function's view of the file system.
 *
 * A function could use any privilege that is left here against other functions. Every step is
 * therefore mandatory: if one fails, the function does not run. */
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/landlock.h>
#include <linux/close_range.h>
#include <seccomp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "client/worker/functions/launcher/launcher_impl.h"
#include "proto/base.h"

enum {
    /* limit on processes and threads; it is per user, and each sandbox has its own user */
    PROCESSES_MAX = 512,
    OPEN_FILES_MAX = 1024,
    TMP_FILES_MAX = 65536, /* maximum number of files in /tmp */
    NICE = 5,              /* gives a node on the same machine CPU priority over functions */
    OOM_SCORE = 500
};

/* ---- files ---- */

void sandbox_format_inode(const struct stat *st, char inode[SANDBOX_INODE_MAX])
{
    snprintf(inode, SANDBOX_INODE_MAX, "%llu:%llu", (unsigned long long)st->st_dev,
             (unsigned long long)st->st_ino);
}

/* Returns true if the directory at `path` is the one that the launcher checked. */
static bool mount_has_inode(const char *path, const char *expected)
{
    struct stat st;
    char inode[SANDBOX_INODE_MAX] = "";
    if (lstat(path, &st) == 0) {
        sandbox_format_inode(&st, inode);
    }
    return strcmp(inode, expected) == 0;
}

static bool tmp_mount(const struct launch_request *r, uid_t user)
{
    char options[128];
    snprintf(options, sizeof options, "size=%lluk,nr_inodes=%d,mode=0700,uid=%u,gid=%u",
             (unsigned long long)r->files_kib, TMP_FILES_MAX, user, user);
    return mount("tmpfs", "/tmp", "tmpfs", MS_NOSUID | MS_NODEV, options) == 0;
}

/* struct landlock_ruleset_attr as of Landlock version 6, which Debian 12's headers lack. */
struct landlock_ruleset_v6 {
    uint64_t files, network, scopes;
};
/* Landlock scopes, available from ABI version 6 */
enum { SCOPE_ABSTRACT_SOCKETS = 1, SCOPE_SIGNALS = 2 };
#define FS_TRUNCATE (1ull << 14) /* available from Landlock ABI version 3 */

static bool allow_beneath(int rules, const char *directory, uint64_t access)
{
    struct landlock_path_beneath_attr rule = {.allowed_access = access,
                                              .parent_fd = open(directory, O_PATH | O_CLOEXEC)};
    bool done = rule.parent_fd >= 0 &&
                syscall(SYS_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) == 0;
    close(rule.parent_fd);
    return done;
}

/* Uses Landlock to forbid changes to files outside /tmp. Reading is limited only by what bubblewrap
 * has mounted. Returns false on failure. */
static bool apply_landlock(void)
{
    long version = syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION);
    uint64_t change = LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_REMOVE_DIR |
                      LANDLOCK_ACCESS_FS_REMOVE_FILE | LANDLOCK_ACCESS_FS_MAKE_CHAR |
                      LANDLOCK_ACCESS_FS_MAKE_DIR | LANDLOCK_ACCESS_FS_MAKE_REG |
                      LANDLOCK_ACCESS_FS_MAKE_SOCK | LANDLOCK_ACCESS_FS_MAKE_FIFO |
                      LANDLOCK_ACCESS_FS_MAKE_BLOCK | LANDLOCK_ACCESS_FS_MAKE_SYM;
    change |= version >= 2 ? LANDLOCK_ACCESS_FS_REFER : 0;
    change |= version >= 3 ? FS_TRUNCATE : 0;
    const struct landlock_ruleset_v6 all = {
        .files = change, .scopes = version >= 6 ? SCOPE_ABSTRACT_SOCKETS | SCOPE_SIGNALS : 0};
    int rules = version < 1 ? -1
                            : (int)syscall(SYS_landlock_create_ruleset, &all,
                                           version >= 6 ? sizeof all : sizeof all.files, 0);
    return rules >= 0 && allow_beneath(rules, "/tmp", change) &&
           allow_beneath(rules, "/dev", LANDLOCK_ACCESS_FS_WRITE_FILE) &&
           syscall(SYS_landlock_restrict_self, rules, 0) == 0;
}

/* ---- system calls ---- */

/* System calls that fail with EPERM. A function does not need them, and they are common ways out of
 * a sandbox. shmget, like memfd_create, would allocate memory that the process's usage does not
 * show. */
static const int denied_syscalls[] = {SCMP_SYS(acct),
                                      SCMP_SYS(add_key),
                                      SCMP_SYS(adjtimex),
                                      SCMP_SYS(bpf),
                                      SCMP_SYS(chroot),
                                      SCMP_SYS(clock_adjtime),
                                      SCMP_SYS(clock_settime),
                                      SCMP_SYS(delete_module),
                                      SCMP_SYS(fanotify_init),
                                      SCMP_SYS(finit_module),
                                      SCMP_SYS(fsconfig),
                                      SCMP_SYS(fsmount),
                                      SCMP_SYS(fsopen),
                                      SCMP_SYS(fspick),
                                      SCMP_SYS(init_module),
                                      SCMP_SYS(ioperm),
                                      SCMP_SYS(iopl),
                                      SCMP_SYS(kcmp),
                                      SCMP_SYS(kexec_file_load),
                                      SCMP_SYS(kexec_load),
                                      SCMP_SYS(keyctl),
                                      SCMP_SYS(lookup_dcookie),
                                      SCMP_SYS(mount),
                                      SCMP_SYS(mount_setattr),
                                      SCMP_SYS(move_mount),
                                      SCMP_SYS(move_pages),
                                      SCMP_SYS(name_to_handle_at),
                                      SCMP_SYS(nfsservctl),
                                      SCMP_SYS(open_by_handle_at),
                                      SCMP_SYS(open_tree),
                                      SCMP_SYS(perf_event_open),
                                      SCMP_SYS(pidfd_getfd),
                                      SCMP_SYS(pivot_root),
                                      SCMP_SYS(process_vm_readv),
                                      SCMP_SYS(process_vm_writev),
                                      SCMP_SYS(ptrace),
                                      SCMP_SYS(quotactl),
                                      SCMP_SYS(reboot),
                                      SCMP_SYS(request_key),
                                      SCMP_SYS(setdomainname),
                                      SCMP_SYS(sethostname),
                                      SCMP_SYS(setns),
                                      SCMP_SYS(settimeofday),
                                      SCMP_SYS(shmget),
                                      SCMP_SYS(swapoff),
                                      SCMP_SYS(swapon),
                                      SCMP_SYS(syslog),
                                      SCMP_SYS(umount2),
                                      SCMP_SYS(unshare),
                                      SCMP_SYS(userfaultfd),
                                      SCMP_SYS(vhangup)};
/* System calls that fail with ENOSYS, because programs then fall back to others. */
static const int hidden_syscalls[] = {SCMP_SYS(clone3),         SCMP_SYS(io_uring_setup),
                                      SCMP_SYS(io_uring_enter), SCMP_SYS(io_uring_register),
                                      SCMP_SYS(memfd_create),   SCMP_SYS(memfd_secret)};
static const int families[] = {AF_UNIX, AF_INET, AF_INET6, AF_NETLINK};

static bool apply_seccomp(void)
{
    enum { NAMESPACE_FLAGS = 0x7e020080 }; /* all CLONE_NEW* flags, which create namespaces */
    scmp_filter_ctx f = seccomp_init(SCMP_ACT_ALLOW);
    bool done = f != NULL;
    for (size_t i = 0; done && i < ARRAY_LEN(denied_syscalls); i++) {
        done = seccomp_rule_add(f, SCMP_ACT_ERRNO(EPERM), denied_syscalls[i], 0) == 0;
    }
    for (size_t i = 0; done && i < ARRAY_LEN(hidden_syscalls); i++) {
        done = seccomp_rule_add(f, SCMP_ACT_ERRNO(ENOSYS), hidden_syscalls[i], 0) == 0;
    }
    for (int bit = 7; done && bit < 31; bit++) {
        done = (NAMESPACE_FLAGS >> bit & 1) == 0 ||
               seccomp_rule_add(f, SCMP_ACT_ERRNO(EPERM), SCMP_SYS(clone), 1,
                                SCMP_A0(SCMP_CMP_MASKED_EQ, 1u << bit, 1u << bit)) == 0;
    }
    for (int family = 0; done && family < AF_MAX; family++) {
        bool allowed = false;
        for (size_t i = 0; i < ARRAY_LEN(families); i++) {
            allowed = allowed || families[i] == family;
        }
        done = allowed || seccomp_rule_add(f, SCMP_ACT_ERRNO(EAFNOSUPPORT), SCMP_SYS(socket), 1,
                                           SCMP_A0(SCMP_CMP_EQ, (scmp_datum_t)family, 0)) == 0;
    }
    done = done && seccomp_load(f) == 0;
    seccomp_release(f);
    return done;
}

/* ---- starting the function ---- */

static bool set_limit(int what, rlim_t n)
{
    const struct rlimit both = {n, n};
    return setrlimit((__rlimit_resource_t)what, &both) == 0;
}

bool sandbox_become_user(uid_t user)
{
    return setgroups(0, NULL) == 0 && setresgid(user, user, user) == 0 &&
           setresuid(user, user, user) == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0;
}

static void raise_oom_score(void) /* makes this process the OOM killer's first choice */
{
    int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    dprintf(fd, "%d", OOM_SCORE);
    close(fd);
}

/* Applies all restrictions to this process. Returns NULL, or the name of the protection that could
 * not be applied. */
static const char *confine_process(const struct launch_request *r, uid_t user)
{
    return !tmp_mount(r, user)                       ? "a private /tmp"
           : !set_limit(RLIMIT_NPROC, PROCESSES_MAX) ? "a process limit"
           : !sandbox_become_user(user)              ? "a separate user"
           : !apply_landlock()                       ? "Landlock (Linux 5.13 or later)"
           : !apply_seccomp()                        ? "a system call filter (seccomp)"
                                                     : NULL;
}

static int report_failure(const char *what, const char *err)
{
    dprintf(CHILD_FD_ERROR, "%s: %s", what, err);
    return 1;
}

int inside_run(uid_t user, char *const inodes[3])
{
    struct launch_request r;
    if (!launch_request_read(CHILD_FD_REQUEST, &r) || r.open != (user == 0)) {
        return report_failure("the function's process", "cannot read the launch request");
    }
    if (!r.open && (!mount_has_inode(SANDBOX_CODE_PATH, inodes[0]) ||
                    !mount_has_inode(SANDBOX_RUNTIME_PATH, inodes[1]) ||
                    !mount_has_inode(SANDBOX_LAYERS_PATH, inodes[2]))) {
        return report_failure("the function's code or runtime",
                              "it was replaced while the process started");
    }
    close_range(CHILD_FD_REQUEST, ~0u, CLOSE_RANGE_CLOEXEC);
    raise_oom_score();
    setpriority(PRIO_PROCESS, 0, NICE);
    set_limit(RLIMIT_CORE, 0);
    set_limit(RLIMIT_NOFILE, OPEN_FILES_MAX);
    const char *missing = r.open ? NULL : confine_process(&r, user);
    if (missing != NULL) {
        return report_failure(
            "cannot sandbox the function, because this machine lacks a required feature", missing);
    }
    if (chdir(r.open ? r.code : SANDBOX_CODE_PATH) != 0) {
        return report_failure("cannot read the function's code", strerror(errno));
    }
    char *const argv[] = {(char *)(uintptr_t)r.program, NULL};
    dprintf(CHILD_FD_ERROR, "+");
    execve(r.program, argv, r.env);
    return report_failure(r.program, errno == EACCES
                                         ? "the file is not executable: set its x permission"
                                         : strerror(errno));
}
