/* work_statement.c: runs SQL statements and query checks, each in a new sluice-query process.
 *
 * The process gets a ticket with which it reads streams on behalf of the statement's sender. It
 * gets none of the worker's credentials (see client/query/statement_command.c). */
#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/worker/process.h"
#include "client/worker/sql_process.h"
#include "client/worker/work_impl.h"
#include "proto/base.h"
#include "proto/utf8.h"
#include "proto/util/err.h"
#include "proto/util/strbuf.h"

enum {
    PIPE_CHUNK = 4096,     /* bytes that a writable pipe accepts without blocking */
    CANCEL_CHECK_MS = 100, /* interval between checks for cancellation */
    EXIT_WAIT_MS = 5000,   /* time allowed for the process to exit after it has closed its output */
    CHECK_MIB = 256,
    HEAD_MAX = 128 << 10,
    OUTPUT_MAX = (6 << 20) + (256 << 10)
};

struct sql_run {
    enum sql_kind kind;
    const void *in;
    size_t in_len, written;
    bool ends; /* close stdin after writing `in`; otherwise it stays open while the caller waits */
    uint64_t ms, memory_mib;
    struct strbuf out;
    char err[ERR_MAX];
    size_t err_len;
    bool timed_out, cut;
    int status; /* exit status from waitpid() */
};

/* ---- the process's pipes ---- */

/* Reads a chunk of the process's stdout, and discards what exceeds OUTPUT_MAX. Returns false at end
 * of file or on an error. */
static bool read_stdout(int fd, struct sql_run *r)
{
    char chunk[16 * PIPE_CHUNK];
    ssize_t n = read(fd, chunk, sizeof chunk);
    if (n > 0 && r->out.len + (size_t)n <= OUTPUT_MAX) {
        strbuf_add(&r->out, chunk, (size_t)n);
    }
    return n > 0 || (n < 0 && errno == EINTR);
}

static bool read_stderr(int fd, struct sql_run *r)
{
    char chunk[PIPE_CHUNK];
    ssize_t n = read(fd, chunk, sizeof chunk);
    size_t fits = n > 0 ? min_u64((size_t)n, sizeof r->err - 1 - r->err_len) : 0;
    memcpy(r->err + r->err_len, chunk, fits);
    r->err_len += fits;
    return n > 0 || (n < 0 && errno == EINTR);
}

static void write_stdin(struct sql_process *p, struct sql_run *r)
{
    size_t n = min_u64(PIPE_CHUNK, r->in_len - r->written);
    ssize_t written = write(p->in, (const char *)r->in + r->written, n);
    if (written > 0) {
        r->written += (size_t)written;
    }
    if ((written < 0 && errno != EINTR) || (r->written == r->in_len && r->ends)) {
        process_close_fd(&p->in);
    }
}

/* Writes the process's input and collects its output, until both stdout and stderr are closed, the
 * time limit passes, or the task is cancelled. */
static void pump_pipes(const struct work_task *t, struct sql_process *p, struct sql_run *r)
{
    const uint64_t until_ms = worker_now_ms() + r->ms;
    while (p->out >= 0 || p->err >= 0) {
        bool has_input = p->in >= 0 && r->written < r->in_len;
        struct pollfd on[] = {{.fd = p->out, .events = POLLIN},
                              {.fd = p->err, .events = POLLIN},
                              {.fd = has_input ? p->in : -1, .events = POLLOUT}};
        r->cut = work_is_cancelled(t);
        r->timed_out = worker_now_ms() >= until_ms;
        if (r->cut || r->timed_out) {
            return;
        }
        if (poll(on, ARRAY_LEN(on), CANCEL_CHECK_MS) <= 0) {
            continue;
        }
        if (on[0].revents != 0 && !read_stdout(p->out, r)) {
            process_close_fd(&p->out);
        }
        if (on[1].revents != 0 && !read_stderr(p->err, r)) {
            process_close_fd(&p->err);
        }
        if (on[2].revents != 0) {
            write_stdin(p, r);
        }
    }
}

/* Runs sluice-query to completion; `what` names the operation in error messages. Returns false,
 * with the task marked as failed, if it produced no result. */
static bool run_query(struct work_task *t, struct sql_run *r, const char *what)
{
    struct sql_process p;
    const struct sql_process_options o = {.kind = r->kind,
                                          .memory_kib = r->memory_mib << 10,
                                          .ca = r->kind == SQL_STATEMENT ? t->worker->client.ca
                                                                         : NULL};
    char err[LAUNCH_ERR_MAX];
    if (!sql_process_start(&p, &o, err)) {
        work_set_error(t, SLUICE_E_REFUSED, "this worker cannot run sluice-query: %s", err);
        return false;
    }
    pump_pipes(t, &p, r);
    bool ended = !r->cut && !r->timed_out;
    r->status = sql_process_end(&p, ended ? EXIT_WAIT_MS : 0);
    utf8_tame(r->err, r->err_len, "\t\n");
    while (r->err_len > 0 && r->err[r->err_len - 1] == '\n') {
        r->err[--r->err_len] = '\0';
    }
    if (r->timed_out) {
        work_set_error(t, SLUICE_E_REFUSED, "%s took longer than %.3g s, and was terminated", what,
                       (double)r->ms / 1000);
    } else if (r->cut) {
        work_set_error(t, SLUICE_E_SHUTTING_DOWN,
                       "the worker is shutting down: run the statement again");
    } else if (WIFSIGNALED(r->status)) {
        work_set_error(t, SLUICE_E_REFUSED,
                       "%s was terminated by signal %d. It may have exceeded its memory limit",
                       what, WTERMSIG(r->status));
    } else if (WEXITSTATUS(r->status) != 0) {
        work_set_error(t, WEXITSTATUS(r->status) == 1 ? SLUICE_E_INVALID : SLUICE_E_REFUSED, "%s",
                       r->err[0] != '\0' ? r->err : "sluice-query failed without an error message");
    } else {
        return true;
    }
    return false;
}

/* ---- statements and query checks ---- */

/* Serializes `m` after a 4-byte length. Returns a buffer of *n bytes, which the caller frees. */
static uint8_t *pack_work(const Sluice__Work *m, size_t *n)
{
    *n = 4 + sluice__work__get_packed_size(m);
    uint8_t *packed = xmalloc(*n);
    put_u32(packed, (uint32_t)(*n - 4));
    sluice__work__pack(m, packed + 4);
    return packed;
}

void work_statement_run(struct work_task *t)
{
    size_t n;
    uint8_t *in = pack_work(t->m, &n);
    struct sql_run r = {.kind = SQL_STATEMENT,
                        .in = in,
                        .in_len = n,
                        .ms = t->m->statement->time_ms,
                        .memory_mib = t->m->statement->memory_mib};
    bool ok = run_query(t, &r, "the statement");
    explicit_bzero(in, n); /* the input contains the ticket, which is a secret */
    free(in);
    t->output = r.out.data;
    size_t head = ok && r.out.len >= 4 ? get_u32(r.out.data) : SIZE_MAX;
    if (head <= HEAD_MAX && head <= r.out.len - 4) {
        /* nodes accept no message longer than HEAD_MAX */
        t->unpacked = sluice__statement_reply__unpack(NULL, head, (uint8_t *)r.out.data + 4);
    }
    if (t->unpacked != NULL) {
        t->done.statement = t->unpacked;
        t->reply_payload = r.out.data + 4 + head;
        t->reply_payload_len = r.out.len - 4 - head;
    } else if (ok) {
        work_set_error(t, SLUICE_E_INTERNAL, "the output of sluice-query is malformed");
    }
}

void work_check_run(struct work_task *t)
{
    struct sql_run r = {.kind = SQL_PLAN,
                        .in = t->payload,
                        .in_len = t->len,
                        .ends = true,
                        .ms = t->m->deadline_ms,
                        .memory_mib = CHECK_MIB};
    bool ok = run_query(t, &r, "the validation of the query");
    t->output = r.out.data;
    if (ok) {
        sluice__statement_reply__init(&t->statement);
        t->done.statement = &t->statement;
        t->reply_payload = r.out.data;
        t->reply_payload_len = r.out.len;
    }
}
