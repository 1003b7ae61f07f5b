/* What a function sees: the system's programs and libraries, its code, its runtime, a /tmp of its own, and the
 * processes that it started itself. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/worker/functions/cell/cell.h"
#include "proto/base.h"

enum { WORDS_MAX = 160 };

/* For names, certificates and times. */
static const char *const settings[] = {
    "/etc/alternatives",  "/etc/ca-certificates", "/etc/gai.conf",    "/etc/host.conf",
    "/etc/hosts",         "/etc/ld.so.cache",     "/etc/localtime",   "/etc/mime.types",
    "/etc/nsswitch.conf", "/etc/protocols",       "/etc/resolv.conf", "/etc/services",
    "/etc/ssl/certs",     "/etc/ssl/openssl.cnf"};

/* Folders that Debian has in /usr; elsewhere they may be folders of their own. */
static const char *const system_folders[] = {"/bin", "/sbin", "/lib", "/lib64"};

/* Made first, since bubblewrap would make them for root alone. */
static const char *const open_folders[] = {"/etc", "/etc/ssl", "/var", "/run", "/tmp"};

struct words {
    char *v[WORDS_MAX];
    size_t n;
};

static void add(struct words *w, const char *first, const char *second, const char *third)
{
    const char *const words[] = {first, second, third};
    for (size_t i = 0; i < 3 && words[i] != NULL; i++) {
        sluice_assert(w->n < WORDS_MAX - 1);
        w->v[w->n++] = xstrdup(words[i]);
    }
}

static void add_system(struct words *w)
{
    add(w, "--ro-bind", "/usr", "/usr");
    for (size_t i = 0; i < ARRAY_LEN(system_folders); i++) {
        char target[PATH_MAX];
        ssize_t n = readlink(system_folders[i], target, sizeof target - 1);
        if (n > 0) {
            target[n] = '\0';
            add(w, "--symlink", target, system_folders[i]);
        } else {
            add(w, "--ro-bind-try", system_folders[i], system_folders[i]);
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(settings); i++) {
        add(w, "--ro-bind-try", settings[i], settings[i]);
    }
}

char **view_words(const struct cell_mounts *m, uid_t uid)
{
    struct words *w = xcalloc(1, sizeof *w);
    char self[PATH_MAX], passwd[16], user[16];
    ssize_t n = readlink("/proc/self/exe", self, sizeof self - 1);
    self[n > 0 ? n : 0] = '\0';
    snprintf(passwd, sizeof passwd, "%d", CELL_FD_PASSWD);
    snprintf(user, sizeof user, "%u", uid);
    add(w, "/usr/bin/bwrap", "--die-with-parent", "--new-session");
    add(w, "--unshare-pid", "--unshare-ipc", "--unshare-uts");
    for (size_t i = 0; i < ARRAY_LEN(open_folders); i++) {
        add(w, "--perms", "0755", NULL);
        add(w, "--dir", open_folders[i], NULL);
    }
    add_system(w);
    add(w, "--perms", "0444", NULL);
    add(w, "--ro-bind-data", passwd, "/etc/passwd");
    add(w, "--proc", "/proc", NULL);
    add(w, "--dev", "/dev", NULL);
    add(w, "--ro-bind", m->code.path, CELL_CODE);
    if (m->runtime.path[0] != '\0') {
        add(w, "--ro-bind", m->runtime.path, CELL_RUNTIME);
    }
    add(w, "--ro-bind", self, "/run/sluice-function");
    add(w, "--remount-ro", "/", NULL);
    add(w, "/run/sluice-function", "--inside", user);
    add(w, m->code.inode, m->runtime.inode, NULL);
    return w->v;
}
