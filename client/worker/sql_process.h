/* sql_process.h: a process of `sluice-query`, with three pipes. All use of DuckDB starts here.
 *
 *   worker                             started by    runs as
 *   unprivileged, with a launcher      the launcher  a user that no other process has
 *   root                               the worker    the same: the lockdown changes the user
 *   unprivileged, without a launcher   the worker    the worker's user, if the settings allow that
 *   with `queries = unprotected`       the worker    the worker's user, without the lockdown
 *
 * A launcher that refuses a request, or does not reply, is an error: the worker never falls back
 * to its own user because of that. */
#ifndef SLUICE_WORKER_SQL_PROCESS_H
#define SLUICE_WORKER_SQL_PROCESS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "client/worker/launch_request.h"

struct sql_process_settings {
    const char *launcher;   /* path of the launcher's socket; NULL: no launcher */
    bool launcher_required; /* a missing or inaccessible socket is an error */
    bool unprotected;       /* run without the lockdown, for development */
};
/* Sets how SQL processes are started. Call it before any thread starts one; the socket path must
 * stay valid. Without this call, processes are children of the caller and have the lockdown. */
void sql_process_configure(const struct sql_process_settings *s);

struct sql_process_options {
    enum sql_kind kind;
    uint64_t memory_kib; /* memory limit of DuckDB; the whole process may use more */
    const char *ca;      /* SQL_STATEMENT: file with the nodes' CA certificates, or NULL */
    /* executable to run, for tests; NULL: sluice-query, in this program's directory or in PATH */
    const char *program;
};

struct sql_process {
    bool running;
    int in, out, err; /* blocking pipes; the caller may close one and set it to -1 */
    int control;      /* connection to the launcher; -1: the process is the worker's child */
    pid_t child;
};

/* Starts the process; sql_process_end() must follow. Except for SQL_ENGINE, the calling thread must
 * outlive it. Returns false and fills `err` if it cannot be started. Thread-safe. */
bool sql_process_start(struct sql_process *p, const struct sql_process_options *o,
                       char err[LAUNCH_ERR_MAX]);

/* Closes the pipes, waits up to `ms` for the process to exit, and then kills it. Returns its status
 * as waitpid() does. */
int sql_process_end(struct sql_process *p, unsigned ms);

#endif
