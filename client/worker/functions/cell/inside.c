/* The last steps before the function's own program, as the function's user sees the system already.
 *
 * Whatever is given here the function may use against its neighbours. So each step is a must: if one cannot
 * be had, the function does not run. */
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

#include "client/worker/functions/cell/cell.h"
#include "proto/base.h"

enum {
    PROCESSES = 512, /* and threads: no other process has this user */
    OPEN_FILES = 1024,
    FILES = 65536, /* in /tmp */
    NICE = 5,      /* the node beside goes first */
    OOM_SCORE = 500
};

/* ---- files ------------------------------------------------------------------------------------------------ */

void cell_format_inode(const struct stat *st, char inode[CELL_INODE_MAX])
{
    snprintf(inode, CELL_INODE_MAX, "%llu:%llu", (unsigned long long)st->st_dev,
             (unsigned long long)st->st_ino);
}

/* Returns true if the directory at `path` is the one that the launcher checked. */
static bool mount_has_inode(const char *path, const char *expected)
{
    struct stat st;
    char inode[CELL_INODE_MAX] = "";
    if (lstat(path, &st) == 0) {
        cell_format_inode(&st, inode);
    }
    return strcmp(inode, expected) == 0;
}

static bool tmp_mount(const struct launch_request *r, uid_t user)
{
    char options[128];
    snprintf(options, sizeof options, "size=%lluk,nr_inodes=%d,mode=0700,uid=%u,gid=%u",
             (unsigned long long)r->files_kib, FILES, user, user);
    return mount("tmpfs", "/tmp", "tmpfs", MS_NOSUID | MS_NODEV, options) == 0;
}

/* As in later headers than Debian 12's. */
struct ruleset {
    uint64_t files, network, scopes;
};
enum { SCOPE_ABSTRACT_SOCKETS = 1, SCOPE_SIGNALS = 2 }; /* version 6 */
#define FS_TRUNCATE (1ull << 14)                        /* version 3 */

static bool allow(int rules, const char *folder, uint64_t access)
{
    struct landlock_path_beneath_attr rule = {.allowed_access = access,
                                              .parent_fd = open(folder, O_PATH | O_CLOEXEC)};
    bool done = rule.parent_fd >= 0 &&
                syscall(SYS_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) == 0;
    close(rule.parent_fd);
    return done;
}

/* Nothing can be changed but in /tmp. What can be read is what bubblewrap has put there. */
static bool lock_files(void)
{
    long version = syscall(SYS_landlock_create_ruleset, NULL, 0, LANDLOCK_CREATE_RULESET_VERSION);
    uint64_t change = LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_REMOVE_DIR |
                      LANDLOCK_ACCESS_FS_REMOVE_FILE | LANDLOCK_ACCESS_FS_MAKE_CHAR |
                      LANDLOCK_ACCESS_FS_MAKE_DIR | LANDLOCK_ACCESS_FS_MAKE_REG |
                      LANDLOCK_ACCESS_FS_MAKE_SOCK | LANDLOCK_ACCESS_FS_MAKE_FIFO |
                      LANDLOCK_ACCESS_FS_MAKE_BLOCK | LANDLOCK_ACCESS_FS_MAKE_SYM;
    change |= version >= 2 ? LANDLOCK_ACCESS_FS_REFER : 0;
    change |= version >= 3 ? FS_TRUNCATE : 0;
    const struct ruleset all = {
        .files = change, .scopes = version >= 6 ? SCOPE_ABSTRACT_SOCKETS | SCOPE_SIGNALS : 0};
    int rules = version < 1 ? -1
                            : (int)syscall(SYS_landlock_create_ruleset, &all,
                                           version >= 6 ? sizeof all : sizeof all.files, 0);
    return rules >= 0 && allow(rules, "/tmp", change) &&
           allow(rules, "/dev", LANDLOCK_ACCESS_FS_WRITE_FILE) &&
           syscall(SYS_landlock_restrict_self, rules, 0) == 0;
}

/* ---- system calls ------------------------------------------------------------------------------------------- */

/* Of no use to a function, and often the way out of a sandbox. memfd_create and shmget: their memory would not
 * be seen in the process. */
static const int refused[] = {SCMP_SYS(acct),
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
/* Programs go on without these, if the kernel seems not to have them. */
static const int unknown[] = {SCMP_SYS(clone3),         SCMP_SYS(io_uring_setup),
                              SCMP_SYS(io_uring_enter), SCMP_SYS(io_uring_register),
                              SCMP_SYS(memfd_create),   SCMP_SYS(memfd_secret)};
static const int families[] = {AF_UNIX, AF_INET, AF_INET6, AF_NETLINK};

static bool lock_calls(void)
{
    enum { NEW_SPACES = 0x7e020080 }; /* CLONE_NEW...: namespaces */
    scmp_filter_ctx f = seccomp_init(SCMP_ACT_ALLOW);
    bool done = f != NULL;
    for (size_t i = 0; done && i < ARRAY_LEN(refused); i++) {
        done = seccomp_rule_add(f, SCMP_ACT_ERRNO(EPERM), refused[i], 0) == 0;
    }
    for (size_t i = 0; done && i < ARRAY_LEN(unknown); i++) {
        done = seccomp_rule_add(f, SCMP_ACT_ERRNO(ENOSYS), unknown[i], 0) == 0;
    }
    for (int bit = 7; done && bit < 31; bit++) {
        done = (NEW_SPACES >> bit & 1) == 0 ||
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

/* ---- all of it ------------------------------------------------------------------------------------------------ */

static bool limit(int what, rlim_t n)
{
    const struct rlimit both = {n, n};
    return setrlimit((__rlimit_resource_t)what, &both) == 0;
}

bool cell_become_user(uid_t user)
{
    return setgroups(0, NULL) == 0 && setresgid(user, user, user) == 0 &&
           setresuid(user, user, user) == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0;
}

static void end_first(void) /* when the machine has no memory left */
{
    int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    dprintf(fd, "%d", OOM_SCORE);
    close(fd);
}

/* NULL, or what cannot be had. */
static const char *lock_up(const struct launch_request *r, uid_t user)
{
    return !tmp_mount(r, user)               ? "a /tmp of its own"
           : !limit(RLIMIT_NPROC, PROCESSES) ? "a limit of processes"
           : !cell_become_user(user)         ? "a user of its own"
           : !lock_files()                   ? "Landlock (Linux 5.13 or later)"
           : !lock_calls()                   ? "a filter of system calls"
                                             : NULL;
}

static int fail(const char *what, const char *why)
{
    dprintf(CELL_FD_TROUBLE, "%s: %s", what, why);
    return 1;
}

int inside_run(uid_t user, char *const inodes[2])
{
    struct launch_request r;
    if (!cell_request_read(CELL_FD_REQUEST, &r) || r.open != (user == 0)) {
        return fail("the function's process", "the request cannot be read");
    }
    if (!r.open &&
        (!mount_has_inode(CELL_CODE, inodes[0]) || !mount_has_inode(CELL_RUNTIME, inodes[1]))) {
        return fail("the function's code or runtime", "it was replaced while the process started");
    }
    close_range(CELL_FD_REQUEST, ~0u, CLOSE_RANGE_CLOEXEC);
    end_first();
    setpriority(PRIO_PROCESS, 0, NICE);
    limit(RLIMIT_CORE, 0);
    limit(RLIMIT_NOFILE, OPEN_FILES);
    const char *missing = r.open ? NULL : lock_up(&r, user);
    if (missing != NULL) {
        return fail("the function cannot be locked up, as this machine does not give it", missing);
    }
    if (chdir(r.open ? r.code : CELL_CODE) != 0) {
        return fail("the function's code cannot be read", strerror(errno));
    }
    char *const words[] = {(char *)(uintptr_t)r.program, NULL};
    dprintf(CELL_FD_TROUBLE, "+");
    execve(r.program, words, r.env);
    return fail(r.program,
                errno == EACCES ? "it may not be executed: its mode lacks x" : strerror(errno));
}
