#include "client/agent/send_queue.h"

#include <stdlib.h>
#include <unistd.h>

#include "client/agent/line_report.h"
#include "proto/base.h"
#include "proto/md5.h"
#include "proto/util/array.h"
#include "proto/util/backoff.h"
#include "proto/util/err.h"

enum { RETRY_MS = 1000, RETRY_MAX_MS = 15000 };

struct queued_record { /* a record of a batch */
    struct send_batch *batch;
    uint64_t position; /* offset of the record in its file */
    uint32_t at, n;    /* offset and length of the record in the batch's buffer */
    int code;          /* result code of the put; -1 while it is pending */
};

struct send_batch {
    struct send_batch *next;
    struct send_queue *queue;
    struct logfile *file;
    struct read_position end;
    struct strbuf text;
    struct queued_record *v;
    size_t n, capacity;
    uint32_t waiting; /* number of records without a result; shared with the publisher's thread */
    uint64_t retry_due_ms; /* time of the next retry; 0 if the batch is in flight or done */
    bool done;
    uint32_t attempts;
    char err[ERR_MAX]; /* error message of the first record that failed in this attempt */
};

struct send_batch *send_batch_new(void)
{
    return xcalloc(1, sizeof(struct send_batch));
}

void send_batch_free(struct send_batch *p)
{
    if (p != NULL) {
        strbuf_free(&p->text);
        free(p->v);
        free(p);
    }
}

static size_t batch_memory(const struct send_batch *p)
{
    return sizeof *p + p->text.len + p->n * sizeof *p->v;
}

size_t send_batch_bytes(const struct send_batch *p)
{
    return p->text.len;
}

size_t send_batch_records(const struct send_batch *p)
{
    return p->n;
}

const char *send_batch_record(const struct send_batch *p, size_t i, size_t *n)
{
    *n = p->v[i].n;
    return p->text.data + p->v[i].at;
}

void send_batch_add(struct send_batch *p, const char *data, size_t n, uint64_t position,
                    size_t joined, bool separate)
{
    bool join = joined > 0 && p->n > 0 && p->v[p->n - 1].n + separate + n <= joined;
    strbuf_add(&p->text, "\n", join && separate);
    strbuf_add(&p->text, data, n);
    if (join) {
        p->v[p->n - 1].n += (uint32_t)(separate + n);
        return;
    }
    ARRAY_GROW(p->v, p->n, p->capacity, 64);
    p->v[p->n++] = (struct queued_record){.batch = p,
                                          .position = position,
                                          .at = (uint32_t)(p->text.len - n),
                                          .n = (uint32_t)n,
                                          .code = -1};
}

/* Callback for the result of a put. Runs on the publisher's thread, or inside
 * sluice_publisher_put(). */
static void put_done(const struct sluice_put_result *r, void *user)
{
    struct queued_record *s = user;
    struct send_batch *p = s->batch;
    s->code = r->code;
    if (r->code != 0 && p->err[0] == '\0') {
        err_set(p->err, "%s%s%s", sluice_error_text(r->code), r->message[0] != '\0' ? ": " : "",
                r->message);
    }
    int wake = p->queue->wake_fd;
    if (__atomic_sub_fetch(&p->waiting, 1, __ATOMIC_ACQ_REL) == 0) {
        /* the batch may be freed from here on */
        ssize_t written = write(wake, &(uint64_t){1}, sizeof(uint64_t));
        (void)written; /* fails only if the counter is full, and then a wakeup is pending */
    }
}

/* Writes a random partition key of ten hex digits, to spread records over the shards. Returns its
 * length. */
static size_t random_key(struct send_queue *w, char key[32])
{
    w->random += 0x9e3779b97f4a7c15u; /* splitmix64 */
    uint64_t x = w->random;
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u;
    x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
    x ^= x >> 31;
    return (size_t)(hex_write(key, &x, 5) - key);
}

static void put_record(struct send_queue *w, struct queued_record *s)
{
    char key[32];
    uint8_t sum[16];
    struct sluice_record r = {.key = key, .data = s->batch->text.data + s->at, .data_len = s->n};
    if (w->deterministic_keys) {
        md5(r.data, r.data_len, sum);
        r.key_len = (size_t)(hex_write(key, sum, sizeof sum) - key);
    } else {
        r.key_len = random_key(w, key);
    }
    s->code = -1;
    int code = sluice_publisher_put(w->stream, &r, put_done, s);
    if (code != 0) {
        /* put_done() is not called; the caller's extra count keeps `waiting` above 0 */
        s->code = code;
        __atomic_sub_fetch(&s->batch->waiting, 1, __ATOMIC_ACQ_REL);
    }
}

/* Sends the batch's records that are not stored. Holds one extra count in p->waiting meanwhile, so
 * that the batch cannot complete early. */
static void send_unacked(struct send_queue *w, struct send_batch *p)
{
    p->retry_due_ms = 0;
    p->err[0] = '\0';
    p->attempts++;
    __atomic_store_n(&p->waiting, 1, __ATOMIC_RELEASE);
    for (size_t i = 0; i < p->n; i++) {
        if (p->v[i].code != 0) {
            __atomic_add_fetch(&p->waiting, 1, __ATOMIC_ACQ_REL);
            put_record(w, &p->v[i]);
        }
    }
    if (__atomic_sub_fetch(&p->waiting, 1, __ATOMIC_ACQ_REL) == 0) {
        ssize_t written = write(w->wake_fd, &(uint64_t){1}, sizeof(uint64_t));
        (void)written;
    }
}

void send_queue_add(struct send_queue *w, struct send_batch *p, struct logfile *c,
                    const struct read_position *end)
{
    p->queue = w;
    p->file = c;
    p->end = *end;
    c->batches_in_flight++;
    if (w->first == NULL) {
        w->last = &w->first;
    }
    *w->last = p;
    w->last = &p->next;
    w->bytes += batch_memory(p);
    send_unacked(w, p);
}

/* Returns true if a batch other than `except` has failed records. */
static bool has_retry(const struct send_queue *w, const struct send_batch *except)
{
    for (const struct send_batch *p = w->first; p != NULL; p = p->next) {
        if (p != except && !p->done && (p->retry_due_ms != 0 || p->attempts > 1)) {
            return true;
        }
    }
    return false;
}

/* Handles a batch whose records all have a result: schedules a retry with backoff if any failed,
 * and otherwise marks the batch as done. Even a rejected record is retried, because the stream's
 * owner can remove the cause. */
static void process_results(struct send_queue *w, struct send_batch *p, uint64_t now_ms)
{
    size_t unsent = 0;
    for (size_t i = 0; i < p->n; i++) {
        int code = p->v[i].code;
        unsent += code != 0;
        if (code == SLUICE_E_TOO_LARGE || code == SLUICE_E_INVALID) {
            w->refused++;
            line_report(p->file, LINE_REJECTED, p->v[i].position, sluice_error_text(code), now_ms);
        }
    }
    w->stuck = unsent > 0 || (w->stuck && (p->n == 0 || has_retry(w, p)));
    if (unsent > 0) {
        err_set(w->err, "%s", p->err);
        uint64_t pause = backoff_delay(RETRY_MS, RETRY_MAX_MS, p->attempts - 1);
        p->retry_due_ms = now_ms + pause;
        w->retried += unsent;
        return;
    }
    w->records += p->n;
    p->done = true;
}

bool send_queue_collect(struct send_queue *w, uint64_t now_ms)
{
    bool advanced = false;
    for (struct send_batch *p = w->first; p != NULL; p = p->next) {
        if (p->done || __atomic_load_n(&p->waiting, __ATOMIC_ACQUIRE) > 0) {
            continue;
        }
        if (p->retry_due_ms == 0) {
            process_results(w, p, now_ms);
        } else if (now_ms >= p->retry_due_ms) {
            send_unacked(w, p);
        }
    }
    for (struct send_batch *p; (p = w->first) != NULL && p->done;) {
        p->file->acked = p->end;
        p->file->batches_in_flight--;
        w->bytes -= batch_memory(p);
        w->first = p->next;
        send_batch_free(p);
        advanced = true;
    }
    return advanced;
}

void send_queue_free(struct send_queue *w)
{
    for (struct send_batch *p; (p = w->first) != NULL;) {
        w->first = p->next;
        send_batch_free(p);
    }
}
