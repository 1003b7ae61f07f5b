/* env_uv.h: the real world behind env.h: libuv loops, helper threads, files and TCP sockets. */
#ifndef SLUICE_ENV_UV_H
#define SLUICE_ENV_UV_H

#include "env.h"

#ifdef __cplusplus
extern "C" {
#endif

/* Opens the first loop of a process; standard files that are closed are taken by /dev/null, unusable. *out is freed by env_uv_close(). 0 or -errno. */
int env_uv_open(struct env **out);
/* Runs until env_stop(); returns 0. After fork() the loop stays with the parent: in the child this
 * logs an error and returns -ECHILD, and nothing is sent or closed. Only if the parent exits within
 * a second without using the loop again, as in daemon(), does the child take it over. */
int env_uv_run(struct env *env);
/* After env_uv_run() returned. Ends helper threads; handles left open are abandoned. */
void env_uv_close(struct env *env);
/* How long a loop polls without blocking while traffic is on (microseconds; 0, the default: not at all). A loop that was
 * idle for 1 ms blocks, so that an idle node takes no processor time. */
void env_uv_set_spin(struct env *env, unsigned spin_us);
/* Makes the listeners of this loop, and of the lanes that it starts later, close the connections
 * that other users make to a loopback address. */
void env_uv_admit_only_owner(struct env *env);
/* The process kills itself at the given passage (from 1) of a place, on whatever thread that is, and says so on stderr by `name`. Before any other loop is started. */
void env_uv_crash_at(struct env *env, enum env_point at, uint64_t passage, const char *name);
/* Processors that this process may use, by its affinity and the quota of its cgroups; at least 1. */
unsigned env_uv_processors(void);
/* Returns the bytes of memory that this process may use: the machine's, limited by its cgroups. */
uint64_t env_uv_memory(void);
/* For tests: returns `limit` lowered to the cgroups' memory limits. See env_uv_quota(). */
uint64_t env_uv_memory_limit(const char *cgroups_of_process, const char *mount, uint64_t limit);
/* For tests: the quota alone, by a file like /proc/self/cgroup and a folder like /sys/fs/cgroup; at most `limit`. */
unsigned env_uv_quota(const char *cgroups_of_process, const char *mount, unsigned limit);
/* How what env_uv and the layers below the node have to say (env_warn(), the reason of a fatal end, lines that were dropped) becomes a line of the log: written to `line`, at most n bytes, no
 * newline; returns its length. Any thread. Until it is set, such text is a line as it is. Before any other loop is started; `arg` lives as long as the process. */
typedef size_t (*env_uv_wording)(void *arg, char *line, size_t n, bool fatal, const char *text);
void env_uv_log_wording(env_uv_wording wording, void *arg);

#ifdef __cplusplus
}
#endif
#endif
