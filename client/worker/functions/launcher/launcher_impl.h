/* launcher_impl.h: `sluice-function`, the launcher. It starts one process of a function or of SQL.
 *
 * Confining untrusted code takes privileges that a worker must not have: changing the user, and
 * mounting. This small program has them instead. systemd starts it as root for each connection to
 * its socket, which becomes its standard input. It reads one request (launch_request.h), reports on
 * the process, and kills it when the connection closes.
 *
 * A worker that is root, or runs functions unprotected, starts the launcher itself with --child.
 * The launcher then has the worker's own privileges, so it accepts any well-formed request.
 *
 *   main.c     starts the process and watches it
 *   receive.c  reads the request and checks its descriptors
 *   policy.c   the configuration, and which requests it allows
 *   path.c     opens paths through directories that the worker can write
 *   view.c     which files a function sees
 *   firewall.c which addresses a function cannot reach
 *   inside.c   drops all privileges and runs a function; this part runs inside bubblewrap
 *   sql.c      drops all privileges and runs sluice-query
 *   usage.c    measures the memory of a process and its children, and kills them
 *   group.c    has the kernel enforce the limits, where systemd has delegated a control group */
#ifndef SLUICE_CELL_LAUNCHER_IMPL_H
#define SLUICE_CELL_LAUNCHER_IMPL_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "client/worker/launch_request.h"
#include "client/worker/settings.h"

/* The paths of a function's code, runtime and layers inside the sandbox. */
#define SANDBOX_CODE_PATH "/var/task"
#define SANDBOX_RUNTIME_PATH "/var/runtime"
#define SANDBOX_LAYERS_PATH "/opt"

/* The descriptors of the launcher's child, after the standard three. CHILD_FD_ERROR is a pipe for
 * an error message; a function's child writes "+" to it when the sandbox is complete. SQL has the
 * CA certificates in place of the request, and no CHILD_FD_PASSWD. */
enum { CHILD_FD_REQUEST = 3, CHILD_FD_ERROR, CHILD_FD_PASSWD, CHILD_FD_CA = CHILD_FD_REQUEST };

/* ---- receive.c ---- */

struct launch_fds {
    int v[LAUNCH_FDS_MAX];
    size_t n;
};
/* Receives a request. Returns an in-memory file with its strings, or -1 if it is malformed. */
int receive_request(struct launch_fds *fds);
/* Parses the in-memory file from receive_request(); call it once per process. Returns false if the
 * request is malformed. */
bool launch_request_read(int fd, struct launch_request *r);
/* Returns true if the descriptors are of the number and types that the request needs. Any other
 * type could lead out of the sandbox: a directory, a terminal, or a socket. */
bool receive_check_fds(const struct launch_request *r, const struct launch_fds *fds);

/* ---- policy.c: each function returns false and fills `err` to refuse ---- */

struct launch_policy {
    bool group;         /* --group: systemd has delegated a control group */
    bool child;         /* --child: started by the worker; `settings` is not used */
    const char *config; /* --config: the worker's configuration file */
    const char *user;   /* --user: the only user who may send requests */
    uid_t worker;       /* uid of `user` */
    struct worker_settings settings;
};
/* Loads the launcher's flags and settings, and checks which user is connected. */
bool policy_load(struct launch_policy *p, int argc, char **argv, char err[LAUNCH_ERR_MAX]);
bool policy_check_request(const struct launch_policy *p, const struct launch_request *r,
                          char err[LAUNCH_ERR_MAX]);

/* A directory that was checked. bubblewrap mounts it by its path, which the worker may have
 * redirected by then, so inside_run() compares the inode that was mounted. */
enum { SANDBOX_INODE_MAX = 48 };
struct sandbox_mount {
    char path[PATH_MAX]; /* path of the directory; empty: nothing to mount */
    char inode[SANDBOX_INODE_MAX];
};
struct sandbox_mounts {
    struct sandbox_mount code, runtime, layers;
};
/* Opens and checks a function's directories. `m` must be zeroed. */
bool policy_pin_mounts(const struct launch_policy *p, const struct launch_request *r,
                       struct sandbox_mounts *m, char err[LAUNCH_ERR_MAX]);

/* ---- path.c ---- */

/* Opens a path with O_PATH. Follows a symbolic link only if no user but root can change the link or
 * the directories above it, and fails with -ELOOP otherwise. Sets `root_only` if the same holds for
 * the whole path. Returns the descriptor, or a negative errno. */
int path_open_checked(const char *path, bool *root_only);

/* ---- firewall.c ---- */

/* Installs the rules for all functions. Returns false and fills `err` on failure. */
bool firewall_apply(char err[LAUNCH_ERR_MAX]);

/* ---- the child ---- */

/* Returns the arguments for bubblewrap, ending with NULL. */
char **view_bwrap_argv(const struct sandbox_mounts *m, uid_t uid);

/* Replaces this process with the function. Returns only on failure, after writing the reason to
 * CHILD_FD_ERROR. With user 0 there is no sandbox, and `inodes` is not used; otherwise it has the
 * expected inodes of the code, the runtime and the layers. */
int inside_run(uid_t user, char *const inodes[3]);
/* Replaces this process with sluice-query. Fails as inside_run() does. */
int sql_exec(const struct launch_request *r, uid_t user, bool with_ca);

/* Switches permanently to a user, without groups or capabilities. Returns false on failure. */
bool sandbox_become_user(uid_t user);
/* Writes a file's device and inode number as a string. */
void sandbox_format_inode(const struct stat *st, char inode[SANDBOX_INODE_MAX]);

/* ---- usage.c, group.c ---- */

/* Returns the memory that a process and all its descendants use. */
uint64_t usage_kib(pid_t pid);
/* Returns the CPU time of this program's descendants, including those that have been waited for. */
uint64_t usage_cpu_ms(void);
/* Kills all descendants of this program, and returns the status of `pid`. */
int usage_kill_all(pid_t pid);

/* Creates a control group for the process, below this program's own. Returns false if that is not
 * possible; polling with usage_kib() then enforces the limit. */
bool cgroup_create(uint64_t memory_kib);
/* Moves the calling process into the group from cgroup_create(). Returns false on failure. */
bool cgroup_enter(void);
bool cgroup_had_oom_kill(void);

#endif
