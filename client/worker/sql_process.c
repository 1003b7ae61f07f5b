/* sql_process.c: see sql_process.h. */
#include "client/worker/sql_process.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/common/program_path.h"
#include "client/worker/launcher.h"
#include "client/worker/process.h"
#include "proto/base.h"
#include "proto/gcm_vector.h"

enum { CA_BYTES_MAX = 16 << 20 };

static struct sql_process_settings settings;

void sql_process_configure(const struct sql_process_settings *s)
{
    settings = *s;
}

/* Keeps an engine from blocking on its error pipe, which nobody reads until it has exited. */
static void error_pipe_prepare(const struct sql_process_options *o, int fd)
{
    if (o->kind == SQL_ENGINE) {
        fcntl(fd, F_SETFL, O_NONBLOCK);
    }
}

/* ---- as the worker's child ---- */

/* Sets the SQL process's limits. Runs in the child before execve(), so it makes only system
 * calls. */
static int child_prepare(void *user)
{
    const struct sql_process_options *o = user;
    error_pipe_prepare(o, 2);
    if (o->kind != SQL_ENGINE) { /* an engine outlives the thread that starts it */
        prctl(PR_SET_PDEATHSIG, SIGKILL);
    }
    return sql_program_set_limits(&sql_programs[o->kind], o->memory_kib);
}

static bool child_spawn(struct sql_process *p, const struct sql_process_options *o,
                        char err[LAUNCH_ERR_MAX])
{
    char found[PATH_MAX], duckdb[PATH_MAX + 16], ca[PATH_MAX + 16];
    if (o->program == NULL && !program_path_find("sluice-query", found)) {
        snprintf(err, LAUNCH_ERR_MAX, "install the package of that name");
        return false;
    }
    const struct sql_program *program = &sql_programs[o->kind];
    const char *mode = settings.unprotected ? program->unprotected : program->confined;
    char *argv[] = {(char *)"sluice-query", (char *)(uintptr_t)program->command,
                    (char *)(uintptr_t)mode, NULL};
    char *env[] = {(char *)"TZ=UTC0", NULL, NULL, NULL, NULL};
    size_t n = 1;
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
    if (o->ca != NULL) {
        snprintf(ca, sizeof ca, "SLUICE_CA=%s", o->ca);
        env[n] = ca;
    }
    const struct process_options options = {.program = o->program != NULL ? o->program : found,
                                            .argv = argv,
                                            .env = env,
                                            .directory = o->kind == SQL_ENGINE ? "/" : NULL,
                                            .in = PROCESS_PIPE,
                                            .out = PROCESS_PIPE,
                                            .err = PROCESS_PIPE,
                                            .prepare = child_prepare,
                                            .user = (void *)(uintptr_t)o};
    struct process child;
    int code = process_start(&child, &options);
    if (code != 0) {
        snprintf(err, LAUNCH_ERR_MAX, "%s", strerror(-code));
        return false;
    }
    p->child = child.pid;
    p->in = child.in;
    p->out = child.out;
    p->err = child.err;
    return true;
}

/* ---- through the launcher ---- */

/* Copies the CA certificates into an in-memory file, since only the worker's user may be able to
 * read the original. Returns its descriptor, or -1 with errno set. */
static int ca_copy(const char *path)
{
    int from = open(path, O_RDONLY | O_CLOEXEC);
    int to = from >= 0 ? memfd_create("ca", MFD_CLOEXEC) : -1;
    char chunk[16 << 10];
    size_t total = 0;
    for (ssize_t n; to >= 0 && (n = read(from, chunk, sizeof chunk)) != 0; total += (size_t)n) {
        errno = n > 0 ? EFBIG : errno;
        if (n < 0 || total > CA_BYTES_MAX || write(to, chunk, (size_t)n) != n) {
            process_close_fd(&to);
        }
    }
    process_close_fd(&from);
    return to;
}

/* Creates the pipes. `theirs` gets the process's ends. Returns false with errno set. */
static bool pipes_open(struct sql_process *p, int theirs[3])
{
    int *const ours[] = {&p->in, &p->out, &p->err};
    for (size_t i = 0; i < ARRAY_LEN(ours); i++) {
        int ends[2];
        if (pipe2(ends, O_CLOEXEC) != 0) {
            return false;
        }
        theirs[i] = ends[i == 0 ? 0 : 1];
        *ours[i] = ends[i == 0 ? 1 : 0];
    }
    return true;
}

/* Receives one reply from the launcher. Returns false if none arrives within `ms`, or the launcher
 * has closed the connection. */
static bool reply_receive(int control, unsigned ms, struct launch_reply *reply)
{
    struct pollfd on = {.fd = control, .events = POLLIN};
    int ready;
    while ((ready = poll(&on, 1, (int)ms)) < 0 && errno == EINTR) {
    }
    return ready == 1 && recv(control, reply, sizeof *reply, MSG_DONTWAIT) == sizeof *reply;
}

static bool launch_send(struct sql_process *p, const struct sql_process_options *o,
                        char err[LAUNCH_ERR_MAX])
{
    int fds[LAUNCH_FDS_MAX] = {-1, -1, -1, -1};
    bool ok = false;
    if (!pipes_open(p, fds)) {
        snprintf(err, LAUNCH_ERR_MAX, "cannot create pipes: %s", strerror(errno));
    } else if (o->ca != NULL && (fds[3] = ca_copy(o->ca)) < 0) {
        snprintf(err, LAUNCH_ERR_MAX, "cannot read %.150s: %s", o->ca, strerror(errno));
    } else {
        char text[128];
        int len = snprintf(text, sizeof text, "sql=%s%cmemory=%" PRIu64,
                           sql_programs[o->kind].command, '\0', o->memory_kib);
        error_pipe_prepare(o, fds[2]);
        /* If this fails, the launcher's reply or its absence gives the reason. */
        launcher_send(p->control, text, (size_t)len + 1, fds, o->ca != NULL ? 4 : 3);
        ok = true;
    }
    for (size_t i = 0; i < LAUNCH_FDS_MAX; i++) {
        process_close_fd(&fds[i]);
    }
    return ok;
}

static bool launch_await(struct sql_process *p, char err[LAUNCH_ERR_MAX])
{
    struct launch_reply reply;
    if (!reply_receive(p->control, LAUNCHER_START_MS, &reply)) {
        snprintf(err, LAUNCH_ERR_MAX, "the launcher at %.150s did not reply", settings.launcher);
        return false;
    }
    if (reply.type != LAUNCH_STARTED) {
        snprintf(err, LAUNCH_ERR_MAX, "%.*s", LAUNCH_ERR_MAX - 1, reply.text);
        return false;
    }
    return true;
}

/* ---- common to both ---- */

static void pipes_close(struct sql_process *p)
{
    process_close_fd(&p->in);
    process_close_fd(&p->out);
    process_close_fd(&p->err);
}

/* Returns true if the error of connect() means that no launcher is set up for this worker. */
static bool launcher_is_absent(int code)
{
    return code == -ENOENT || code == -ENOTDIR || code == -EACCES;
}

bool sql_process_start(struct sql_process *p, const struct sql_process_options *o,
                       char err[LAUNCH_ERR_MAX])
{
    *p = (struct sql_process){.in = -1, .out = -1, .err = -1, .control = -1};
    bool direct = settings.launcher == NULL || settings.unprotected || geteuid() == 0;
    int control = direct ? -1 : launcher_connect(settings.launcher);
    if (direct || (launcher_is_absent(control) && !settings.launcher_required)) {
        p->running = child_spawn(p, o, err);
    } else if (control < 0) {
        snprintf(err, LAUNCH_ERR_MAX,
                 "cannot connect to the launcher at %.108s: %s. Start sluice-function.socket",
                 settings.launcher, strerror(-control));
    } else {
        p->control = control;
        p->running = launch_send(p, o, err) && launch_await(p, err);
    }
    if (!p->running) {
        pipes_close(p);
        process_close_fd(&p->control);
    }
    return p->running;
}

int sql_process_end(struct sql_process *p, unsigned ms)
{
    sluice_assert(p->running);
    p->running = false;
    pipes_close(p);
    if (p->control < 0) {
        struct process child = {.pid = p->child, .in = -1, .out = -1, .err = -1};
        return process_end(&child, 0, ms);
    }
    struct launch_reply reply;
    bool ended = reply_receive(p->control, ms, &reply);
    if (!ended) {
        shutdown(p->control, SHUT_WR); /* the launcher kills the process */
        ended = reply_receive(p->control, LAUNCHER_END_MS, &reply);
    }
    process_close_fd(&p->control);
    /* If the launcher has died, the kernel has killed its child. */
    return ended && reply.type == LAUNCH_EXITED ? (int)reply.value : W_EXITCODE(0, SIGKILL);
}
