/* log_writer.h: stores a job's events in one log group (proto/log_group.h), with the job's
 * permissions. All functions block, and one thread at a time may use a writer. */
#ifndef SLUICE_WORKER_LOG_WRITER_H
#define SLUICE_WORKER_LOG_WRITER_H

#include <semaphore.h>
#include <stdatomic.h>

#include "client/worker/job.h"
#include "proto/log_group.h"

struct queued_log_event {
    STAILQ_ENTRY(queued_log_event) next;
    enum sluice_outcome outcome; /* SLUICE_REJECTED until it has been sent */
    uint64_t time_ms;
    size_t len;
    const char *stream; /* points into `message`, after the message itself */
    char message[];
};
STAILQ_HEAD(log_event_list, queued_log_event);

/* Initialize the first four fields, and set the others to zero. */
struct log_writer {
    struct job *job;
    char group[LOG_NAME_MAX + 1];
    bool creates_group;
    const atomic_uint_fast64_t *deadline_ms; /* a write is abandoned at this time; 0: never */

    char err[ERR_MAX];                  /* describes the last failure */
    struct unindexed_stream *unindexed; /* log streams whose items are out of date */
    size_t n_unindexed;

    /* the write in progress, which belongs to the job's loop */
    struct sluice_producer *producer;
    struct queued_log_event *unsent;
    size_t in_flight;
    bool writing;
    int code;
    sem_t written;
};

/* Stores the events in order, sets their outcomes, and updates the index. Returns 0 or an error
 * code. With an empty list, it only retries the update. */
int log_writer_write(struct log_writer *w, struct log_event_list *events);
/* Releases the writer's resources, before the job's client is closed. It can be used again. */
void log_writer_reset(struct log_writer *w);

#endif
