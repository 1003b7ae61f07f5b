/* parquet_object.c: see parquet_object.h. client/query/commands/convert_command.c describes the
 * protocol on the pipes. */
#include "client/worker/delivery/parquet_object.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/worker/delivery/document.h"
#include "client/worker/delivery/sink_outcome.h"
#include "client/worker/sql_process.h"
#include "client/worker/worker.h"
#include "proto/base.h"

enum { OBJECT_MS = 120000, CANCEL_CHECK_MS = 100, END_MS = 10000, CHUNK_BYTES = 64 << 10 };

static const char not_json[] = "DataFormatConversion.ParseError";

struct parquet {
    /* header with the columns and compression, which the process reads before the rows */
    uint8_t *head;
    size_t head_len;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t ended = PTHREAD_COND_INITIALIZER;
static unsigned running;

struct parquet *parquet_open(const Sluice__DeliveryObjects *o)
{
    Sluice__DeliveryObjects format = SLUICE__DELIVERY_OBJECTS__INIT;
    format.compression = o->compression;
    format.columns = o->columns;
    format.n_columns = o->n_columns;
    struct parquet *p = xcalloc(1, sizeof *p);
    p->head_len = 4 + sluice__delivery_objects__get_packed_size(&format);
    p->head = xmalloc(p->head_len);
    put_u32(p->head, (uint32_t)(p->head_len - 4));
    sluice__delivery_objects__pack(&format, p->head + 4);
    return p;
}

void parquet_close(struct parquet *p)
{
    free(p->head);
    free(p);
}

/* ---- rows ---- */

struct parquet_row {
    struct sink_record *record;
    const char *json; /* points into the record */
    size_t len;
};

static void record_refuse(struct sink_batch *b, struct sink_record *r, const char *message)
{
    r->outcome = SINK_REFUSED;
    r->code = not_json;
    r->message = sink_format_message(b, "%s", message);
}

/* Refuses the records that are not JSON objects. Returns the number of rows that remain. */
static size_t rows_select(struct sink_batch *b, struct sink_record *const *records, size_t n,
                          struct parquet_row *rows)
{
    size_t n_rows = 0;
    for (size_t i = 0; i < n; i++) {
        struct parquet_row row = {.record = records[i]};
        json_t *object = document_read(row.record, &row.json, &row.len);
        if (object == NULL) {
            record_refuse(b, row.record, "the record is no JSON object");
        } else {
            json_decref(object);
            rows[n_rows++] = row;
        }
    }
    return n_rows;
}

/* ---- the process ---- */

static void acquire_process_slot(void)
{
    pthread_mutex_lock(&lock);
    while (running == PARQUET_PROCESSES_MAX) {
        pthread_cond_wait(&ended, &lock);
    }
    running++;
    pthread_mutex_unlock(&lock);
}

static void release_process_slot(void)
{
    pthread_mutex_lock(&lock);
    running--;
    pthread_cond_signal(&ended);
    pthread_mutex_unlock(&lock);
}

struct parquet_conversion {
    struct sql_process process;
    const atomic_bool *cancel;
    uint64_t deadline_ms;
    bool late; /* the deadline has passed, or the batch was cancelled */
    uint8_t *output;
    size_t output_len;
};

/* Waits until a pipe is ready. Returns false if the deadline passes or the batch is cancelled. */
static bool conversion_wait(struct parquet_conversion *c, int fd, short events)
{
    do {
        c->late =
            worker_now_ms() >= c->deadline_ms || (c->cancel != NULL && atomic_load(c->cancel));
    } while (!c->late &&
             poll(&(struct pollfd){.fd = fd, .events = events}, 1, CANCEL_CHECK_MS) <= 0);
    return !c->late;
}

static bool conversion_write(struct parquet_conversion *c, const void *data, size_t len)
{
    for (size_t at = 0; at < len;) {
        if (!conversion_wait(c, c->process.in, POLLOUT)) {
            return false;
        }
        ssize_t n = write(c->process.in, (const char *)data + at, len - at);
        if (n < 0 && errno != EAGAIN && errno != EINTR) {
            return false;
        }
        at += n > 0 ? (size_t)n : 0;
    }
    return true;
}

/* Writes each row on a line. Stops early if the process exits; its status then gives the reason. */
static void conversion_write_rows(struct parquet_conversion *c, const struct parquet_row *rows,
                                  size_t n)
{
    size_t longest = 0, len = 0;
    for (size_t i = 0; i < n; i++) {
        longest = max_u64(longest, rows[i].len);
    }
    char *chunk = xmalloc(CHUNK_BYTES + longest + 1);
    bool ok = true;
    for (size_t i = 0; ok && i < n; i++) {
        len += document_copy(chunk + len, rows[i].json, rows[i].len);
        chunk[len++] = '\n';
        if (len >= CHUNK_BYTES || i == n - 1) {
            ok = conversion_write(c, chunk, len);
            len = 0;
        }
    }
    free(chunk);
}

/* Reads the process's output to its end. Returns false on timeout, cancellation or error, or if it
 * is longer than `len_max`. */
static bool conversion_read(struct parquet_conversion *c, size_t len_max)
{
    size_t capacity = 0;
    while (c->output_len <= len_max && conversion_wait(c, c->process.out, POLLIN)) {
        if (c->output_len == capacity) {
            capacity = min_u64(2 * capacity + CHUNK_BYTES, len_max + 1);
            c->output = xrealloc(c->output, capacity);
        }
        ssize_t n = read(c->process.out, c->output + c->output_len, capacity - c->output_len);
        if (n == 0 || (n < 0 && errno != EINTR)) {
            return n == 0;
        }
        c->output_len += n > 0 ? (size_t)n : 0;
    }
    return false;
}

/* Starts sluice-query, sends it the rows and collects its output. Returns false and fills `err` if
 * it fails. */
static bool conversion_run(struct parquet_conversion *c, const struct parquet *p,
                           const struct parquet_row *rows, size_t n, char err[256])
{
    const struct sql_program *program = &sql_programs[SQL_CONVERT];
    const struct sql_process_options o = {.kind = SQL_CONVERT,
                                          .memory_kib = (uint64_t)program->memory_mib_max << 10};
    char reason[LAUNCH_ERR_MAX];
    if (!sql_process_start(&c->process, &o, reason)) {
        snprintf(err, 256, "sluice-query, which writes Parquet, cannot be started: %.200s", reason);
        return false;
    }
    c->deadline_ms = worker_now_ms() + OBJECT_MS;
    fcntl(c->process.in, F_SETFL, O_NONBLOCK);
    fcntl(c->process.err, F_SETFL, O_NONBLOCK);
    if (conversion_write(c, p->head, p->head_len)) {
        conversion_write_rows(c, rows, n);
    }
    close(c->process.in);
    c->process.in = -1;
    bool complete = conversion_read(c, 4 * (n + 1) + ((size_t)program->file_mib_max << 20));
    ssize_t got = read(c->process.err, reason, sizeof reason - 1);
    reason[got > 0 ? got : 0] = '\0';
    int status = sql_process_end(&c->process, complete ? END_MS : 0);
    if (c->late) {
        snprintf(err, 256, "an object in Parquet was not ready within %d s", OBJECT_MS / 1000);
    } else if (!complete || !WIFEXITED(status) || WEXITSTATUS(status) != 0) {
        reason[strcspn(reason, "\n")] = '\0';
        snprintf(err, 256, "%s", reason[0] != '\0' ? reason : "sluice-query was killed");
    } else {
        return true;
    }
    return false;
}

/* ---- building an object ---- */

/* Refuses the rows that the process left out, and moves the object from its output to `data`.
 * Returns false if the output is malformed. */
static bool conversion_finish(struct parquet_conversion *c, struct sink_batch *b,
                              const struct parquet_row *rows, size_t n, uint8_t **data, size_t *len)
{
    size_t refused = c->output_len >= 4 ? get_u32(c->output) : 0, head_len = 4 * (refused + 1);
    bool ok = refused <= n && head_len < c->output_len;
    for (size_t i = 1; ok && i <= refused; i++) {
        uint32_t row = get_u32(c->output + 4 * i);
        ok = row < n && (i == 1 || row > get_u32(c->output + 4 * (i - 1)));
    }
    if (!ok) {
        snprintf(b->error, sizeof b->error, "the output of sluice-query is malformed");
        return false;
    }
    for (size_t i = 1; i <= refused; i++) {
        record_refuse(b, rows[get_u32(c->output + 4 * i)].record,
                      "a value does not fit the type of its column");
    }
    if (refused < n) {
        *len = c->output_len - head_len;
        *data = memmove(c->output, c->output + head_len, *len);
        c->output = NULL;
    }
    return true;
}

bool parquet_convert(struct parquet *p, struct sink_batch *b, struct sink_record *const *records,
                     size_t n, uint8_t **data, size_t *len)
{
    *data = NULL;
    *len = 0;
    struct parquet_row *rows = xcalloc(n, sizeof *rows);
    size_t n_rows = rows_select(b, records, n, rows);
    bool ok = true;
    if (n_rows > 0) {
        struct parquet_conversion c = {.cancel = b->cancel};
        acquire_process_slot();
        ok = conversion_run(&c, p, rows, n_rows, b->error);
        release_process_slot();
        ok = ok && conversion_finish(&c, b, rows, n_rows, data, len);
        free(c.output);
    }
    free(rows);
    return ok;
}
