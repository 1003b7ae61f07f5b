/* sql.c: turns a child of the launcher into `sluice-query`.
 *
 * The launcher provides what needs root: a user of its own, and a limit of threads for that user.
 * `sluice-query` adds Landlock and seccomp itself, once it has loaded DuckDB and before it runs any
 * SQL (client/query/engine/lockdown.h). No argument, variable or path comes from the request. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <unistd.h>

#include "client/common/program_path.h"
#include "client/worker/functions/launcher/launcher_impl.h"
#include "proto/base.h"
#include "proto/gcm_vector.h"

enum { THREADS_MAX = 64 };

static int sql_fail(const char *what, int code)
{
    dprintf(CHILD_FD_ERROR, "the launcher cannot %s: %s", what, strerror(code));
    return 1;
}

int sql_exec(const struct launch_request *r, uid_t user, bool with_ca)
{
    char path[PATH_MAX], duckdb[PATH_MAX + 16], ca[64];
    char *env[] = {(char *)"TZ=UTC0", NULL, NULL, NULL, NULL};
    size_t n = 1;
    /* from the launcher's environment, not the worker's */
    const char *library = getenv("SLUICE_DUCKDB");
    if (library != NULL) {
        snprintf(duckdb, sizeof duckdb, "SLUICE_DUCKDB=%s", library);
        env[n++] = duckdb;
    }
    const char *ipsec_mb = getenv(GCM_VECTOR_VARIABLE);
    char cipher[64];
    if (ipsec_mb != NULL) {
        snprintf(cipher, sizeof cipher, GCM_VECTOR_VARIABLE "=%s", ipsec_mb);
        env[n++] = cipher;
    }
    if (with_ca) {
        snprintf(ca, sizeof ca, "SLUICE_CA=/proc/self/fd/%d", CHILD_FD_CA);
        env[n] = ca;
    } else {
        close(CHILD_FD_CA);
    }
    if (!program_path_relative("sluice-query", path)) { /* PATH is not trusted */
        return sql_fail("locate sluice-query", errno);
    }
    fcntl(CHILD_FD_ERROR, F_SETFD, FD_CLOEXEC);
    signal(SIGPIPE, SIG_DFL);
    const pid_t launcher = getppid();
    const struct rlimit threads = {THREADS_MAX, THREADS_MAX};
    int code = sql_program_set_limits(r->sql, r->memory_kib);
    if (code != 0 || setrlimit(RLIMIT_NPROC, &threads) != 0 || setsid() < 0 || chdir("/") != 0) {
        return sql_fail("set the limits of sluice-query", code != 0 ? code : errno);
    }
    /* Changing the user clears the parent-death signal, so that is set afterwards. */
    if (!sandbox_become_user(user) || prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 ||
        getppid() != launcher) {
        return sql_fail("change the user", errno);
    }
    char *argv[] = {(char *)"sluice-query", (char *)(uintptr_t)r->sql->command,
                    (char *)(uintptr_t)r->sql->confined, NULL};
    execve(path, argv, env);
    return sql_fail(errno == ENOENT ? "find sluice-query; install the package of that name"
                                    : "execute sluice-query",
                    errno);
}
