/* Checkpoints for `sluice consume | program` and `sluice consume >file`.
 *
 * A pipe has no acknowledgments, and its reader may exit with records in the pipe or in its own
 * buffer. Output therefore counts as processed only if the reader has taken it and still runs
 * SETTLE_MS later. If more output is waiting, the reader must also have returned for some of it.
 *
 * A checkpoint survives a power failure, so output to a file counts once it is on disk. The file is
 * synchronized every SETTLE_MS, because a flush for each batch would limit the throughput. */
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/cli/records/consume.h"
#include "client/common/clock.h"

enum {
    SETTLE_MS = 500,
    IDLE_MS = 1000,
    LOCK_WAIT_MS = 100,
    POLL_US = 20000,
    STALL_MS = 3000, /* after this long without progress, a shard's last callback does not wait */
    THREADS = 16     /* a thread blocks while it saves a checkpoint */
};

/* Positions count the bytes of the output. */
struct consume_pipe {
    pthread_mutex_t lock; /* also protects the output */
    int (*print)(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r);
    bool is_file;
    uint64_t taken, sampled_ms; /* how far the reader had read, and when */
    uint64_t processed;
    uint64_t progress_ms; /* when the reader was last seen to keep up or to advance */
    bool repeats;         /* a shard was released with printed records after its checkpoint */
};

struct printed_record {
    struct sluice_consumer_record record; /* only its position is valid */
    uint64_t end;                         /* in the output; 0 if there is no such record */
};

struct pipe_shard {
    struct printed_record due;  /* the next checkpoint */
    struct printed_record last; /* the last record of the last batch */
};

/* Some file systems cannot synchronize, which is no error. The caller holds the lock. */
static void sync_file(struct consume_context *m)
{
    if (m->out.broken || m->pipe->processed == m->out.written) {
        return;
    }
    if (fdatasync(STDOUT_FILENO) == 0 || errno == EINVAL || errno == ENOTSUP || errno == ENOSYS) {
        __atomic_store_n(&m->pipe->processed, m->out.written, __ATOMIC_RELAXED);
        m->pipe->sampled_ms = clock_monotonic_ms();
    } else {
        cli_error("cannot write the output: %s", strerror(errno));
        m->out.broken = true;
        consume_abort(m);
    }
}

/* Updates how much of the output is processed. The caller holds the lock. */
static void sample_output(struct consume_context *m)
{
    struct consume_pipe *p = m->pipe;
    int unread = 0;
    uint64_t now_ms = clock_monotonic_ms();
    if (now_ms < p->sampled_ms + SETTLE_MS) {
        return;
    }
    if (p->is_file) {
        sync_file(m);
        return;
    }
    m->out.broken |= ioctl(STDOUT_FILENO, FIONREAD, &unread) != 0 || records_out_gone();
    uint64_t taken = m->out.written - min_u64(m->out.written, (uint64_t)unread);
    if (!m->out.broken && (unread == 0 || taken > p->taken)) {
        __atomic_store_n(&p->processed, p->taken, __ATOMIC_RELAXED);
        p->taken = taken;
        p->progress_ms = now_ms;
    }
    p->sampled_ms = now_ms;
}

/* Returns true if the output is processed up to `end`. Sets *stalled if waiting is useless. */
static bool is_processed(struct consume_context *m, uint64_t end, bool *stalled)
{
    struct consume_pipe *p = m->pipe;
    pthread_mutex_lock(&p->lock);
    if (p->is_file && end > p->processed) {
        sync_file(m);
    }
    sample_output(m);
    bool processed = end <= p->processed;
    *stalled = m->out.broken || clock_monotonic_ms() > p->progress_ms + STALL_MS;
    pthread_mutex_unlock(&p->lock);
    return processed;
}

static bool try_lock_output(struct consume_pipe *p)
{
    uint64_t ms = clock_read_ms(CLOCK_REALTIME) + LOCK_WAIT_MS;
    const struct timespec deadline = {(time_t)(ms / 1000), (long)(ms % 1000) * 1000000};
    return pthread_mutex_timedlock(&p->lock, &deadline) == 0;
}

static int open_pipe_shard(struct sluice_consumer_shard *s,
                           const struct sluice_consumer_position *checkpoint)
{
    (void)checkpoint;
    s->state = xcalloc(1, sizeof(struct pipe_shard));
    return 0;
}

static int close_pipe_shard(struct sluice_consumer_shard *s)
{
    const struct consume_context *m = s->user;
    const struct pipe_shard *shard = s->state;
    if (shard != NULL && shard->due.end != 0) {
        __atomic_store_n(&m->pipe->repeats, true, __ATOMIC_RELAXED);
    }
    free(s->state);
    s->state = NULL;
    return 0;
}

/* The caller holds the lock. */
static int print_batch(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    const struct consume_context *m = s->user;
    struct pipe_shard *shard = s->state;
    if (m->pipe->taken == m->out.written) {
        m->pipe->progress_ms = clock_monotonic_ms(); /* the reader had nothing to read until now */
    }
    int code = sluice_consumer_holds(s) ? m->pipe->print(s, r) : SLUICE_CONSUMER_AGAIN;
    if (code == 0) {
        shard->last = (struct printed_record){r->v[r->n - 1], m->out.written};
        shard->due = shard->due.end != 0 ? shard->due : shard->last;
    }
    return code;
}

static int print_to_pipe(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r)
{
    struct consume_context *m = s->user;
    struct pipe_shard *shard = s->state;
    struct consume_pipe *p = m->pipe;
    if (try_lock_output(p)) {
        int code = r->n > 0 ? print_batch(s, r) : 0;
        sample_output(m);
        pthread_mutex_unlock(&p->lock);
        if (code != 0) {
            return code;
        }
    } else {
        /* The batch is offered again, unless the shard is released. A stop thus waits for a slow
         * reader to take one batch, instead of one for each thread. */
        sluice_consumer_shorten_batch(s, 0);
    }
    uint64_t processed = __atomic_load_n(&p->processed, __ATOMIC_RELAXED);
    if (shard->due.end != 0 && shard->last.end <= processed) {
        shard->due = shard->last;
    }
    if (shard->due.end != 0 && shard->due.end <= processed &&
        sluice_consumer_checkpoint(s, &shard->due.record) == 0) {
        shard->due = shard->last.end > shard->due.end ? shard->last : (struct printed_record){0};
    }
    return 0;
}

/* Waits for the reader, and saves a checkpoint after all of the shard's records. */
static int save_last_checkpoint(struct sluice_consumer_shard *s)
{
    struct pipe_shard *shard = s->state;
    bool stalled;
    while (!is_processed(s->user, shard->last.end, &stalled)) {
        if (stalled) {
            return SLUICE_CONSUMER_AGAIN;
        }
        usleep(POLL_US);
    }
    int code = sluice_consumer_checkpoint(s, NULL);
    if (code == 0) {
        shard->due.end = 0;
    }
    return code;
}

static int end_pipe_shard(struct sluice_consumer_shard *s)
{
    int code = save_last_checkpoint(s);
    return code == 0 ? close_pipe_shard(s) : code;
}

struct consume_pipe *consume_pipe_open(struct sluice_consumer_options *o)
{
    struct stat output;
    if (fstat(STDOUT_FILENO, &output) != 0 ||
        !(S_ISFIFO(output.st_mode) || S_ISREG(output.st_mode))) {
        return NULL;
    }
    struct consume_pipe *p = xcalloc(1, sizeof *p);
    pthread_mutex_init(&p->lock, NULL);
    p->is_file = S_ISREG(output.st_mode);
    p->print = o->process_records;
    p->progress_ms = clock_read_ms(CLOCK_MONOTONIC);
    o->initialize = open_pipe_shard;
    o->process_records = print_to_pipe;
    o->shutdown_requested = save_last_checkpoint;
    o->shard_ended = end_pipe_shard;
    o->lease_lost = close_pipe_shard;
    o->checkpoints = SLUICE_CONSUMER_MANUAL;
    o->idle_ms = IDLE_MS;
    o->threads = THREADS;
    return p;
}

void consume_pipe_close(struct consume_pipe *p)
{
    if (p == NULL) {
        return;
    }
    if (p->repeats && !p->is_file) {
        cli_error("consume: the pipe's reader may not have processed the last records, so they "
                  "will be delivered again. To acknowledge each batch, use '-- COMMAND'");
    }
    pthread_mutex_destroy(&p->lock);
    free(p);
}
