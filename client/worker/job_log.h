/* job_log.h: buffers a job's log lines until job_items_save() stores them, and deletes old ones.
 * The functions that write lines are in job.h. */
#ifndef SLUICE_WORKER_JOB_LOG_H
#define SLUICE_WORKER_JOB_LOG_H

#include <pthread.h>
#include <sys/queue.h>

#include "client/worker/job.h"

enum { JOB_LOG_BUFFERED_LINES = 400 };

/* A token bucket. */
struct job_log_limit {
    uint64_t refilled_ms;
    uint64_t millitokens;
};

struct job_log {
    pthread_mutex_t lock;
    STAILQ_HEAD(, job_log_line) lines; /* not saved yet, oldest first */
    size_t n_lines, bytes;
    uint32_t next_index; /* orders lines of the same millisecond */
    /* separate limits, so that a function's output cannot crowd out the worker's messages */
    struct job_log_limit messages, output;
    uint64_t dropped; /* lines that were refused and are not reported yet */
    size_t lines_since_trim, bytes_since_trim;
};

void job_log_open(struct job *j);
void job_log_close(struct job *j);
/* Returns true if there are lines to save. */
bool job_log_is_due(struct job *j);
/* Appends a write for each buffered line to m->writes, which must have capacity for
 * JOB_LOG_BUFFERED_LINES more. Returns their number. They are valid until job_log_mark_saved(). */
size_t job_log_add_writes(struct job *j, Sluice__Items *m);
/* Frees the n oldest buffered lines, and deletes old stored lines if that is due. Blocks. */
void job_log_mark_saved(struct job *j, size_t n);

#endif
