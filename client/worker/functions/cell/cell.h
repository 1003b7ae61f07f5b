/* cell.h: `sluice-function`, the launcher. It starts one process of a function or of SQL.
 *
 * Confining untrusted code takes privileges that a worker must not have: changing the user, and
 * mounting. So this small program has them. systemd starts it as root for each connection to its
 * socket, which becomes its standard input. It reads one request (launch_request.h), reports on the
 * process, and kills it when the connection closes.
 *
 * A worker that is root, or runs functions unprotected, starts the launcher itself with --child.
 * The launcher then has the worker's own privileges, so it accepts any well-formed request.
 *
 *   main.c     starts the process and watches it
 *   receive.c  reads the request and checks its descriptors
 *   policy.c   the configuration, and which requests it allows
 *   path.c     opens paths through directories that the worker can write
 *   view.c     which files a function sees
 *   inside.c   drops all privileges and runs a function; this part runs inside bubblewrap
 *   sql.c      drops all privileges and runs sluice-query
 *   usage.c    measures the memory of a process and its children, and kills them
 *   group.c    the same by the kernel, where systemd has delegated a control group */
#ifndef SLUICE_FUNCTION_CELL_H
#define SLUICE_FUNCTION_CELL_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/types.h>

#include "client/worker/launch_request.h"
#include "client/worker/settings.h"

/* Where a function finds its code and its runtime. */
#define CELL_CODE "/var/task"
#define CELL_RUNTIME "/var/runtime"

/* The descriptors of the launcher's child, after the standard three. TROUBLE is a pipe for an error
 * message; a function's side writes "+" to it when the sandbox is complete. SQL has the CA
 * certificates in place of the request, and no PASSWD. */
enum { CELL_FD_REQUEST = 3, CELL_FD_TROUBLE, CELL_FD_PASSWD, CELL_FD_CA = CELL_FD_REQUEST };

/* ---- receive.c ---- */

struct launch_fds {
    int v[LAUNCH_FDS_MAX];
    size_t n;
};
/* Receives a request. Returns an in-memory file with its strings, or -1 if it is malformed. */
int receive_request(struct launch_fds *fds);
/* Parses that file, once per process. Returns false if the request is malformed. */
bool cell_request_read(int fd, struct launch_request *r);
/* Returns true if the descriptors are of the number and types that the request needs. Any other
 * type could lead out of the sandbox: a directory, a terminal, or a socket. */
bool receive_check_fds(const struct launch_request *r, const struct launch_fds *fds);

/* ---- policy.c: each function returns false and fills `err` to refuse ---- */

struct launch_policy {
    bool group;         /* --group: systemd has delegated a control group */
    bool child;         /* --child: started by the worker; `settings` is not used */
    const char *config; /* --config: the worker's configuration file */
    const char *user;   /* --user: the only user who may send requests */
    uid_t worker;       /* that user's id */
    struct worker_settings settings;
};
/* Reads flags and settings, and checks who is connected. */
bool policy_load(struct launch_policy *p, int argc, char **argv, char err[LAUNCH_ERR_MAX]);
bool policy_check_request(const struct launch_policy *p, const struct launch_request *r,
                          char err[LAUNCH_ERR_MAX]);

/* A directory that was checked. bubblewrap mounts it by its path, which the worker may have
 * redirected by then, so inside_run() compares the inode that was mounted. */
enum { CELL_INODE_MAX = 48 };
struct cell_mount {
    char path[PATH_MAX]; /* empty: there is none */
    char inode[CELL_INODE_MAX];
};
struct cell_mounts {
    struct cell_mount code, runtime;
};
/* Opens and checks a function's directories. `m` must be zeroed. */
bool policy_pin_mounts(const struct launch_policy *p, const struct launch_request *r,
                       struct cell_mounts *m, char err[LAUNCH_ERR_MAX]);

/* ---- path.c ---- */

/* Opens a path with O_PATH. Follows a symbolic link only if no user but root can change the link or
 * the directories above it, and fails with -ELOOP otherwise. Sets `root_only` if the same holds for
 * the whole path. Returns the descriptor, or a negative errno. */
int path_open_checked(const char *path, bool *root_only);

/* ---- the child ---- */

/* Returns the arguments for bubblewrap, ending with NULL. */
char **view_words(const struct cell_mounts *m, uid_t uid);

/* Replaces this process with the function. Returns only on failure, after it has written the reason
 * to CELL_FD_TROUBLE. With user 0 there is no sandbox, and `inodes` is not used; otherwise it has
 * those of code and runtime. */
int inside_run(uid_t user, char *const inodes[2]);
/* Replaces this process with sluice-query. Fails as inside_run() does. */
int sql_exec(const struct launch_request *r, uid_t user, bool with_ca);

/* Changes to a user for good, without groups or capabilities. */
bool cell_become_user(uid_t user);
/* Writes a file's device and inode number as a string. */
void cell_format_inode(const struct stat *st, char inode[CELL_INODE_MAX]);

/* ---- usage.c, group.c ---- */

/* Returns the memory of a process and all its descendants. */
uint64_t usage_kib(pid_t pid);
/* Kills all descendants of this program, and returns the status of `pid`. */
int usage_end(pid_t pid);

/* Creates a control group for the process, below this program's own. Returns false if that is not
 * possible; measuring then enforces the limit. */
bool group_make(uint64_t memory_kib);
/* Moves the caller into that group. Returns false on failure. */
bool group_enter(void);
bool group_was_full(void);

#endif
