/* log.h: the worker's log on standard error. A line has the time, level, subject and message.
 * Thread-safe. */
#ifndef SLUICE_WORKER_LOG_H
#define SLUICE_WORKER_LOG_H

/* In a message, precedes text that can quote a record, such as the error of a function or a
 * destination. This log is not encrypted, so it omits the rest of the message. */
#define WORKER_LOG_PRIVATE "\037"

/* Writes one log line. `subject` is "worker", or a job's application such as "delivery:logs". */
void worker_log(const char *level, const char *subject, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
