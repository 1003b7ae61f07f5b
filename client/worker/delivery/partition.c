/* The worker's side: starts the process when it is needed, and again when a record's query ended it.
 *
 *   in    queries: number, then length and text of each. Records: length and text
 *   out   records: for each query a code (0: a value), length and text
 *
 * Numbers have 4 bytes. So much is written at once as a pipe holds, then all answers are read: neither side
 * can wait for the other. */
#include "client/worker/delivery/partition.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "client/worker/process.h"
#include "proto/base.h"
#include "proto/util/err.h"

enum {
    PORTION_BYTES = 48 << 10, /* of a pipe's 64 KiB */
    ENDS_MAX = 20             /* processes that one call uses up before it gives up */
};

struct partition {
    char *program;
    char **queries;
    size_t n;
    struct process process; /* pid 0: there is none */
};

struct partition *partition_open(const char *const *queries, size_t n, const char *program)
{
    struct partition *p = xcalloc(1, sizeof *p);
    p->program = xstrdup(program != NULL ? program : "/proc/self/exe");
    p->queries = xcalloc(n, sizeof *p->queries);
    for (p->n = 0; p->n < n; p->n++) {
        p->queries[p->n] = xstrdup(queries[p->n]);
    }
    return p;
}

static void evaluator_end(struct partition *p)
{
    if (p->process.pid != 0) {
        process_end(&p->process, 0, 0);
    }
}

void partition_close(struct partition *p)
{
    evaluator_end(p);
    for (size_t i = 0; i < p->n; i++) {
        free(p->queries[i]);
    }
    free(p->queries);
    free(p->program);
    free(p);
}

static bool put(int fd, const void *data, size_t len)
{
    for (const char *at = data; len > 0;) {
        ssize_t n = write(fd, at, len);
        if (n < 0 && errno != EINTR) {
            return false;
        }
        at += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
    return true;
}

static bool get(int fd, void *data, size_t len)
{
    for (char *at = data; len > 0;) {
        ssize_t n = read(fd, at, len);
        if (n == 0 || (n < 0 && errno != EINTR)) {
            return false;
        }
        at += n > 0 ? n : 0;
        len -= n > 0 ? (size_t)n : 0;
    }
    return true;
}

static bool put_text(int fd, const void *text, size_t len)
{
    uint8_t head[4];
    put_u32(head, (uint32_t)len);
    return put(fd, head, 4) && put(fd, text, len);
}

/* Nothing of the worker goes along but standard error. */
static int evaluator_start(struct partition *p)
{
    char *const argv[] = {(char *)"sluice-worker", (char *)"--evaluate-queries", NULL};
    char *const env[] = {(char *)"TZ=UTC0", NULL};
    const struct process_options o = {.program = p->program,
                                      .argv = argv,
                                      .env = env,
                                      .in = PROCESS_PIPE,
                                      .out = PROCESS_PIPE,
                                      .err = PROCESS_OURS};
    int code = process_start(&p->process, &o);
    if (code != 0) {
        return code;
    }
    uint8_t n[4];
    put_u32(n, (uint32_t)p->n);
    bool written = put(p->process.in, n, 4);
    for (size_t i = 0; i < p->n; i++) {
        written = written && put_text(p->process.in, p->queries[i], strlen(p->queries[i]));
    }
    return 0; /* if it has ended already, the answer will be missing */
}

/* False: the process has ended. */
static bool answer_read(struct partition *p, struct partition_values *out)
{
    char **v = xcalloc(p->n, sizeof *v), *why = NULL;
    bool there = true, broken = false;
    for (size_t i = 0; i < p->n && there; i++) {
        uint8_t head[8];
        there = get(p->process.out, head, 8) && get_u32(head + 4) <= PARTITION_VALUE_MAX;
        char *text = there ? xcalloc(1, get_u32(head + 4) + 1u) : NULL;
        there = there && get(p->process.out, text, get_u32(head + 4));
        if (!there || get_u32(head) == 0) {
            v[i] = text;
        } else if (why == NULL) {
            why = text;
            broken = get_u32(head) == 2;
        } else {
            free(text);
        }
    }
    if (!there || why != NULL) {
        for (size_t i = 0; i < p->n; i++) {
            free(v[i]);
        }
        free(v);
        v = NULL;
    }
    if (!there) {
        free(why);
        return false;
    }
    *out = (struct partition_values){.v = v, .why = why, .broken = broken};
    return true;
}

static void refuse(struct partition_values *out, const char *why, bool broken)
{
    *out = (struct partition_values){.why = xstrdup(why), .broken = broken};
}

void partition_ask(struct partition *p, const struct partition_text *records, size_t n,
                   struct partition_values *out)
{
    unsigned ends = 0;
    for (size_t i = 0; i < n;) {
        int code = p->process.pid == 0 ? evaluator_start(p) : 0;
        if (code != 0) {
            char why[ERR_MAX];
            err_set(why, "cannot start the process for queries: %s", strerror(-code));
            refuse(&out[i++], why, true);
            continue;
        }
        size_t end = i, bytes = 0;
        bool there = true;
        while (there && end < n && (end == i || bytes + records[end].len + 4 <= PORTION_BYTES)) {
            bytes += records[end].len + 4;
            there = put_text(p->process.in, records[end].data, records[end].len);
            end += 1;
        }
        while (i < end && answer_read(p, &out[i])) {
            i++;
        }
        if (i == end) {
            continue;
        }
        evaluator_end(p);
        refuse(&out[i++], "the queries took more than a second of processor time, or 512 MiB",
               false);
        for (ends++; ends == ENDS_MAX && i < n; i++) {
            refuse(&out[i], "the queries took too long for many records before this one", false);
        }
    }
}

void partition_values_free(struct partition_values *v, size_t n, size_t queries)
{
    for (size_t i = 0; i < n; i++) {
        for (size_t k = 0; v[i].v != NULL && k < queries; k++) {
            free(v[i].v[k]);
        }
        free(v[i].v);
        free(v[i].why);
    }
}
