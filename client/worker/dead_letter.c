/* dead_letter.c: see dead_letter.h.
 *
 * Each write has a producer of its own, so a job without failures holds nothing. The producer is
 * not idempotent: short-lived producers would displace others from the shards' tables, and a crash
 * repeats dead letters anyway. */
#include "client/worker/dead_letter.h"

#include <semaphore.h>

#include "client/lib/producer_limits.h"
#include "client/worker/worker.h"
#include "proto/base.h"
#include "proto/record_extras.h"

enum {
    TIMEOUT_MS = 10000,
    BUFFERED_BYTES = 4 << 20,
    PART_BYTES = 720 << 10, /* in base64 and with its members, this fits into a record of 1 MiB */
    PART_BYTES_MIN = 64
};

static void set_error(struct dead_letter_write *w, int code, const char *message)
{
    if (w->err[0] == '\0') {
        err_set(w->err, "dead-letter stream '%s': %s", w->stream,
                message[0] != '\0' ? message : sluice_error_text(code));
    }
}

static void on_part_done(const struct sluice_put_result *r, void *user);

/* Puts the next part of the next letter. Returns the producer's code. */
static int put_part(struct dead_letter_write *w, size_t len)
{
    const struct dead_letter *d = &w->v[w->next];
    struct strbuf json = {0};
    dead_letter_format(d, job_application(w->job), worker_wall_ms(), w->next_offset, len, &json);
    /* The original key keeps a key's dead letters, and the parts of each, in order. */
    const struct sluice_record r = {.key = d->record.key_len > 0 ? d->record.key : "-",
                                    .key_len = max_u64(d->record.key_len, 1),
                                    .data = json.data,
                                    .data_len = json.len};
    /* The Kafka key selects the partition. A very long one would leave no space for the letter. */
    const struct batch_extras *source = d->record.extras;
    struct batch_extras x = {0};
    if (source != NULL && source->key_len <= BATCH_KEY_MAX &&
        extras_key_matches(source, r.key, r.key_len)) {
        x = (struct batch_extras){.key = source->key, .key_len = source->key_len};
    }
    int code = sluice_producer_put_extras(w->producer, &r, &x, on_part_done, w);
    strbuf_free(&json);
    return code;
}

/* Puts parts until the producer is full. Returns true if the write has ended. */
static bool put_parts(struct dead_letter_write *w)
{
    while (w->next < w->n && w->err[0] == '\0') {
        const struct sluice_consumer_record *r = &w->v[w->next].record;
        size_t left = extras_packed_size(r->extras) + r->data_len - w->next_offset;
        size_t len = min_u64(left, w->part_bytes);
        int code = put_part(w, len);
        if (code == SLUICE_E_BUSY) {
            return false;
        }
        if (code == SLUICE_E_TOO_LARGE && len > PART_BYTES_MIN) {
            w->part_bytes = len / 2;
        } else if (code != 0) {
            const char *message = "";
            sluice_producer_error(w->producer, &message);
            set_error(w, code, message);
        } else {
            w->in_flight++;
            w->next += len == left;
            w->next_offset = len == left ? 0 : w->next_offset + len;
        }
    }
    return w->in_flight == 0;
}

static void finish(struct dead_letter_write *w)
{
    sluice_producer_close(w->producer);
    w->done(w);
}

static void on_part_done(const struct sluice_put_result *r, void *user)
{
    struct dead_letter_write *w = user;
    if (r->code != 0) {
        set_error(w, r->code, r->message);
    }
    if (--w->in_flight == 0 && !w->cancelled && (w->next == w->n || w->err[0] != '\0')) {
        finish(w);
    }
}

static void on_writable(struct sluice_producer *p, void *user)
{
    (void)p;
    if (put_parts(user)) {
        finish(user);
    }
}

/* A failed write starts again from its first letter, so under a low quota it would never end. */
static bool may_wait_for_quota(void *user)
{
    const struct dead_letter_write *w = user;
    return !job_must_stop(w->job);
}

bool dead_letter_begin(struct dead_letter_write *w)
{
    w->err[0] = '\0';
    w->next = w->next_offset = w->in_flight = 0;
    w->part_bytes = PART_BYTES;
    w->cancelled = false;
    const struct sluice_producer_options o = {.not_idempotent = true,
                                              .stop_at_failure = true,
                                              .distribution = SLUICE_BY_KEYS,
                                              .buffered_bytes_max = BUFFERED_BYTES,
                                              .delivery_timeout_ms = TIMEOUT_MS,
                                              .writable = on_writable,
                                              .user = w};
    int code = sluice_producer_open(job_get_client(w->job), w->stream, &o, &w->producer);
    if (code != 0) {
        set_error(w, code, "");
        return false;
    }
    producer_wait_while_throttled(w->producer, may_wait_for_quota);
    if (put_parts(w)) {
        sluice_producer_close(w->producer);
        return false;
    }
    return true;
}

void dead_letter_cancel(struct dead_letter_write *w)
{
    w->cancelled = true;
    sluice_producer_close(w->producer);
}

/* ---- for threads ---- */

struct blocking_write {
    struct dead_letter_write write;
    sem_t ended;
};

static void wake_thread(struct dead_letter_write *w)
{
    sem_post(&container_of(w, struct blocking_write, write)->ended);
}

static int begin_on_loop(void *arg)
{
    return dead_letter_begin(arg);
}

bool dead_letter_write_all(struct job *j, const char *stream, const struct dead_letter *v, size_t n,
                           char err[ERR_MAX])
{
    struct blocking_write b = {
        .write = {.job = j, .stream = stream, .v = v, .n = n, .done = wake_thread}};
    sem_init(&b.ended, 0, 0);
    if (n > 0 && job_run_on_loop(j, begin_on_loop, &b.write)) {
        while (sem_wait(&b.ended) != 0) {
        }
    }
    sem_destroy(&b.ended);
    return b.write.err[0] == '\0' || err_fail(err, "%s", b.write.err);
}
