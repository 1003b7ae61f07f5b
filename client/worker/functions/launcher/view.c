/* view.c: builds bubblewrap's arguments. A function sees the system's programs and libraries, its
 * code, its runtime, a private /tmp, and only the processes that it started. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/common/program_path.h"
#include "client/worker/functions/launcher/launcher_impl.h"
#include "proto/base.h"

enum { ARGS_MAX = 160 };

/* System files that a function needs, mainly for name resolution, CA certificates and the time
 * zone. Debian's Java does not start without its configuration. */
static const char *const etc_files[] = {
    "/etc/alternatives",   "/etc/ca-certificates", "/etc/gai.conf",    "/etc/host.conf",
    "/etc/hosts",          "/etc/ld.so.cache",     "/etc/localtime",   "/etc/mime.types",
    "/etc/nsswitch.conf",  "/etc/protocols",       "/etc/resolv.conf", "/etc/services",
    "/etc/ssl/certs",      "/etc/ssl/openssl.cnf", "/etc/os-release",  "/etc/java-17-openjdk",
    "/etc/java-21-openjdk"};

/* Directories that are symbolic links into /usr on Debian, but may be real directories
 * elsewhere. */
static const char *const system_directories[] = {"/bin", "/sbin", "/lib", "/lib64"};

/* Directories that are created first with mode 0755, since bubblewrap would make them accessible
 * only to root. */
static const char *const public_directories[] = {"/etc", "/etc/ssl", "/var", "/run", "/tmp"};

struct bwrap_args {
    char *v[ARGS_MAX];
    size_t n;
};

static void add_args(struct bwrap_args *w, const char *first, const char *second, const char *third)
{
    const char *const args[] = {first, second, third};
    for (size_t i = 0; i < 3 && args[i] != NULL; i++) {
        sluice_assert(w->n < ARGS_MAX - 1);
        w->v[w->n++] = xstrdup(args[i]);
    }
}

/* In Lambda, /bin/sh is bash, and AWS's own examples of a bootstrap rely on that. The file to which
 * the link points is replaced, so this is done only if that file is nothing but a shell. */
static void add_shell(struct bwrap_args *w)
{
    char shell[PATH_MAX];
    if (realpath("/bin/sh", shell) != NULL && strcmp(strrchr(shell, '/'), "/dash") == 0) {
        add_args(w, "--ro-bind-try", "/bin/bash", shell);
    }
}

static void add_system(struct bwrap_args *w)
{
    add_args(w, "--ro-bind", "/usr", "/usr");
    for (size_t i = 0; i < ARRAY_LEN(system_directories); i++) {
        char target[PATH_MAX];
        ssize_t n = readlink(system_directories[i], target, sizeof target - 1);
        if (n > 0) {
            target[n] = '\0';
            add_args(w, "--symlink", target, system_directories[i]);
        } else {
            add_args(w, "--ro-bind-try", system_directories[i], system_directories[i]);
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(etc_files); i++) {
        add_args(w, "--ro-bind-try", etc_files[i], etc_files[i]);
    }
}

char **view_bwrap_argv(const struct sandbox_mounts *m, uid_t uid)
{
    struct bwrap_args *w = xcalloc(1, sizeof *w);
    char self[PATH_MAX], passwd[16], user[16];
    program_path_self(self); /* on failure, bwrap rejects the empty path */
    snprintf(passwd, sizeof passwd, "%d", CHILD_FD_PASSWD);
    snprintf(user, sizeof user, "%u", uid);
    add_args(w, "/usr/bin/bwrap", "--die-with-parent", "--new-session");
    add_args(w, "--unshare-pid", "--unshare-ipc", "--unshare-uts");
    for (size_t i = 0; i < ARRAY_LEN(public_directories); i++) {
        add_args(w, "--perms", "0755", NULL);
        add_args(w, "--dir", public_directories[i], NULL);
    }
    add_system(w);
    add_shell(w);
    add_args(w, "--perms", "0444", NULL);
    add_args(w, "--ro-bind-data", passwd, "/etc/passwd");
    add_args(w, "--proc", "/proc", NULL);
    add_args(w, "--dev", "/dev", NULL);
    add_args(w, "--ro-bind", m->code.path, SANDBOX_CODE_PATH);
    if (m->runtime.path[0] != '\0') {
        add_args(w, "--ro-bind", m->runtime.path, SANDBOX_RUNTIME_PATH);
        /* Node.js resolves `import` only in the parent directories of the code. */
        add_args(w, "--symlink", SANDBOX_RUNTIME_PATH "/node_modules", "/node_modules");
    }
    if (m->layers.path[0] != '\0') {
        add_args(w, "--ro-bind", m->layers.path, SANDBOX_LAYERS_PATH);
    }
    add_args(w, "--ro-bind", self, "/run/sluice-function");
    add_args(w, "--remount-ro", "/", NULL);
    add_args(w, "/run/sluice-function", "--inside", user);
    add_args(w, m->code.inode, m->runtime.inode, m->layers.inode);
    return w->v;
}
