/* policy.c: the launcher's configuration, and which requests it allows.
 *
 * The configuration is the worker's own file, provided that only root can change it. So the two
 * programs agree on directories and limits, and the worker's user has no influence on them. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/worker/functions/launcher/launcher_impl.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum {
    FUNCTION_MEMORY_MIB_MAX = 10240, /* must match the limit in proto/function.c */
    /* owner that a cache directory has on disk when systemd maps its user ids */
    UID_UNMAPPED = 65534
};

__attribute__((format(printf, 2, 3))) static bool policy_deny(char err[LAUNCH_ERR_MAX],
                                                              const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(err, LAUNCH_ERR_MAX, format, args);
    va_end(args);
    return false;
}

/* ---- the configuration ---- */

static bool policy_parse_flags(struct launch_policy *p, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--group") == 0) {
            p->group = true;
        } else if (strcmp(argv[i], "--child") == 0) {
            p->child = true;
        } else if (strcmp(argv[i], "--config") == 0 && i + 1 < argc) {
            p->config = argv[++i];
        } else if (strcmp(argv[i], "--user") == 0 && i + 1 < argc) {
            p->user = argv[++i];
        } else {
            return false;
        }
    }
    return true;
}

/* Resolves a user's name or number. Returns false if there is no such user. */
static bool user_lookup(const char *user, uid_t *uid)
{
    size_t digits = strspn(user, "0123456789");
    if (digits > 0 && digits < 10 && user[digits] == '\0') {
        *uid = (uid_t)strtoul(user, NULL, 10);
        return true;
    }
    const struct passwd *entry = getpwnam(user);
    *uid = entry != NULL ? entry->pw_uid : 0;
    return entry != NULL;
}

static bool policy_check_peer(struct launch_policy *p, char err[LAUNCH_ERR_MAX])
{
    struct ucred peer;
    socklen_t len = sizeof peer;
    if (getsockopt(0, SOL_SOCKET, SO_PEERCRED, &peer, &len) != 0) {
        return policy_deny(err, "the launcher's standard input is not a socket");
    }
    p->worker = geteuid();
    if (!p->child && !user_lookup(p->user, &p->worker)) {
        return policy_deny(err, "the launcher's --user '%.64s' does not exist", p->user);
    }
    return peer.uid == p->worker ||
           policy_deny(err, "the launcher serves uid %u, not uid %u: see its --user option",
                       p->worker, peer.uid);
}

/* Loads the worker's settings. Uses the defaults if the file is missing, or if a user other than
 * root can change it. */
static bool policy_load_settings(struct launch_policy *p, char err[LAUNCH_ERR_MAX])
{
    bool root_only;
    int fd = path_open_checked(p->config, &root_only);
    if (!root_only && fd != -ENOENT) {
        fprintf(stderr,
                "sluice-function: using the default settings, because users other than root can "
                "change %s, or it cannot be opened\n",
                p->config);
    }
    char path[PATH_MAX + 1], reason[ERR_MAX];
    snprintf(path, sizeof path, "%s%s", p->config[0] == '/' ? "" : "/", p->config);
    char *argv[] = {(char *)"sluice-function", (char *)"--config", path};
    int code = worker_settings_load(&p->settings, root_only ? 3 : 1, argv, reason);
    if (fd >= 0) {
        close(fd);
    }
    return code == 0 || policy_deny(err, "the launcher's settings are invalid: %.200s", reason);
}

bool policy_load(struct launch_policy *p, int argc, char **argv, char err[LAUNCH_ERR_MAX])
{
    *p = (struct launch_policy){.config = "/etc/sluice/worker.conf", .user = "sluice-worker"};
    if (!policy_parse_flags(p, argc, argv)) {
        return policy_deny(err, "usage: sluice-function [--group] [--config FILE] [--user USER]");
    }
    return policy_check_peer(p, err) && (p->child || policy_load_settings(p, err));
}

/* ---- requests ---- */

static bool policy_check_size(const char *what, uint64_t kib, uint64_t kib_max,
                              char err[LAUNCH_ERR_MAX])
{
    return kib <= kib_max ||
           policy_deny(err, "%s of %" PRIu64 " KiB exceeds the launcher's limit of %" PRIu64 " KiB",
                       what, kib, kib_max);
}

static bool policy_check_sql(const struct launch_policy *p, const struct launch_request *r,
                             char err[LAUNCH_ERR_MAX])
{
    const struct worker_settings *s = &p->settings;
    bool engine = r->sql == &sql_programs[SQL_ENGINE];
    bool statement = r->sql == &sql_programs[SQL_STATEMENT] || r->sql == &sql_programs[SQL_PLAN];
    if ((engine && s->query.off) || (statement && s->statements_max == 0)) {
        return policy_deny(err, "%s are off in the launcher's settings",
                           engine ? "queries" : "statements");
    }
    uint64_t kib_max = (uint64_t)r->sql->memory_mib_max << 10;
    return policy_check_size("memory", r->memory_kib,
                             engine ? min_u64(kib_max, s->query.memory_kib) : kib_max, err);
}

/* Checks that `path` names an entry directly in the directory that a setting specifies. */
static bool policy_check_entry(const struct launch_policy *p, const char *path, const char *setting,
                               const char *directory, char err[LAUNCH_ERR_MAX])
{
    size_t n = strlen(directory);
    const char *name = strncmp(path, directory, n) == 0 && path[n] == '/' ? path + n + 1 : "";
    return (name[0] != '\0' && name[0] != '.' && strchr(name, '/') == NULL) ||
           policy_deny(err,
                       "the directory is not in the launcher's %s, %.80s. Set that in %.60s, "
                       "which only root may be able to change",
                       setting, directory, p->config);
}

static bool policy_check_function(const struct launch_policy *p, const struct launch_request *r,
                                  char err[LAUNCH_ERR_MAX])
{
    const struct functions_options *o = &p->settings.function;
    if (o->off) {
        return policy_deny(err, "functions are off in the launcher's settings");
    }
    if (r->open) {
        return policy_deny(err, "the launcher does not start unprotected functions");
    }
    if (strcmp(r->program, SANDBOX_CODE_PATH "/bootstrap") != 0 &&
        (r->layers == NULL || strcmp(r->program, SANDBOX_LAYERS_PATH "/bootstrap") != 0) &&
        (r->runtime == NULL || strcmp(r->program, SANDBOX_RUNTIME_PATH "/bootstrap") != 0)) {
        return policy_deny(err, "the program must be the bootstrap of the code or of the runtime");
    }
    uint64_t memory_kib_max = min_u64(FUNCTION_MEMORY_MIB_MAX << 10, o->memory_kib);
    return policy_check_size("memory", r->memory_kib, memory_kib_max, err) &&
           policy_check_size("function-files", r->files_kib, o->files_kib, err) &&
           policy_check_entry(p, r->code, "function-folder", o->folder, err) &&
           (r->layers == NULL ||
            policy_check_entry(p, r->layers, "function-folder", o->folder, err)) &&
           (r->runtime == NULL ||
            policy_check_entry(p, r->runtime, "function-runtimes", o->runtimes, err));
}

bool policy_check_request(const struct launch_policy *p, const struct launch_request *r,
                          char err[LAUNCH_ERR_MAX])
{
    return p->child ||
           (r->sql != NULL ? policy_check_sql(p, r, err) : policy_check_function(p, r, err));
}

/* ---- directories ---- */

/* Opens a directory and records its identity. The descriptor stays open for as long as the launcher
 * runs, so that no other directory can get the same inode number. */
static bool policy_pin_directory(const struct launch_policy *p, const char *path,
                                 struct sandbox_mount *m, struct stat *st, char err[LAUNCH_ERR_MAX])
{
    bool root_only;
    int fd = p->child ? open(path, O_PATH | O_CLOEXEC) : path_open_checked(path, &root_only);
    if (fd < 0) {
        int code = p->child ? errno : -fd;
        return policy_deny(err, "the launcher cannot open %.150s: %s", path,
                           code == ELOOP
                               ? "it contains a symbolic link that users other than root can change"
                               : strerror(code));
    }
    char link[32];
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t n = readlink(link, m->path, sizeof m->path - 1);
    if (n <= 0 || fstat(fd, st) != 0 || !S_ISDIR(st->st_mode)) {
        return policy_deny(err, "%.200s is not a directory", path);
    }
    m->path[n] = '\0';
    sandbox_format_inode(st, m->inode);
    return true;
}

/* Pins a directory of the worker's code cache. */
static bool policy_pin_code(const struct launch_policy *p, const char *path,
                            struct sandbox_mount *m, char err[LAUNCH_ERR_MAX])
{
    struct stat st = {0};
    if (!policy_pin_directory(p, path, m, &st, err)) {
        return false;
    }
    return p->child || st.st_uid == p->worker || st.st_uid == UID_UNMAPPED ||
           policy_deny(err, "%.200s does not belong to the worker's user", path);
}

bool policy_pin_mounts(const struct launch_policy *p, const struct launch_request *r,
                       struct sandbox_mounts *m, char err[LAUNCH_ERR_MAX])
{
    struct stat st = {0};
    return policy_pin_code(p, r->code, &m->code, err) &&
           (r->layers == NULL || policy_pin_code(p, r->layers, &m->layers, err)) &&
           (r->runtime == NULL || policy_pin_directory(p, r->runtime, &m->runtime, &st, err));
}
