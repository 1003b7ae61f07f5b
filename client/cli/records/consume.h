/* consume.h: declarations shared by `sluice consume` and `sluice transform`. */
#ifndef SLUICE_CLI_CONSUME_H
#define SLUICE_CLI_CONSUME_H

#include <sys/types.h>

#include "client/cli/records/records.h"
#include "client/consumer/consumer.h"

struct consume_context {
    const char *command; /* command name for messages, such as "consume" */
    /* NULL-terminated argv of the user's program; NULL if records are printed */
    char *const *program;
    const char *application;
    bool json;
    bool broken; /* set by any thread after a fatal error */
    struct records_out out;
    struct kafka_bases *kafka;         /* NULL without --kafka-offsets */
    struct consume_decoders *decoders; /* NULL without --decode */
    struct consume_pipe *pipe;         /* NULL unless records are printed to a pipe or a file */
};

/* consume_pipe.c. If standard output is a pipe or a file, wraps o->process_records so that
 * checkpoints follow the pipe's reader or the disk. Otherwise returns NULL. */
struct consume_pipe *consume_pipe_open(struct sluice_consumer_options *o);
void consume_pipe_close(struct consume_pipe *p);

/* consume_decode.c. Returns NULL without --decode. */
struct consume_decoders *consume_decoders_open(const struct cli *c);
void consume_decoders_close(struct consume_decoders *all);
/* Appends the batch's decoded lines, or nothing if its stream is plain. Returns false after
 * printing an error, and the batch must then be retried. Any thread. */
bool consume_decode_batch(const struct sluice_consumer_shard *s,
                          const struct sluice_consumer_records *r, const struct kafka_base *base,
                          struct strbuf *lines);

/* Sets *base to NULL without --kafka-offsets, and otherwise to `storage` with the shard's base.
 * Returns false after a fatal error. */
bool consume_find_base(const struct sluice_consumer_shard *s, struct kafka_base *storage,
                       const struct kafka_base **base);

/* Converts a consumer record to the form that `get` and `tail` print: *one becomes a batch whose
 * only record is *v. Returns the sub-sequence number, or RECORDS_PLAIN if the record was not
 * aggregated. */
int64_t consume_convert_record(const struct sluice_consumer_shard *s,
                               const struct sluice_consumer_record *r, struct batch_record *v,
                               struct sluice_records *one);

/* Parses --start, the start position of a new application. Prints an error and returns false if it
 * is invalid. */
bool consume_parse_start(struct cli *c, struct sluice_position *start);

/* The consumer's `trouble` callback. `user` is a struct consume_context. */
void consume_on_error(const char *text, void *user);
/* Stops the command after a fatal error: it releases its leases and exits with status 1. */
void consume_abort(struct consume_context *m);

/* ---- consume_child.c: running the user's program ---- */

struct consume_child {
    pid_t pid;  /* 0 if the program is not running */
    int input;  /* pipe to the program's standard input */
    int output; /* pipe from the program's standard output; -1 if it inherits ours */
};
/* Checks, before the application is created, that the program is executable. Prints an error and
 * returns false if not. */
bool child_program_exists(const struct consume_context *m);
/* Starts the program with SLUICE_APPLICATION in its environment, plus SLUICE_STREAM and
 * SLUICE_SHARD if it serves one shard (s is not NULL). Prints an error and returns false on
 * failure. */
bool child_start(struct consume_child *c, struct consume_context *m,
                 const struct sluice_consumer_shard *s, bool pipe_output);
/* Closes the program's standard input and waits for it to exit. Returns true for exit status 0;
 * otherwise prints an error and returns false. */
bool child_finish(struct consume_child *c, const struct consume_context *m);
/* Closes the program's pipes and waits for it to exit, without printing anything. Returns the
 * waitpid() status. */
int child_wait(struct consume_child *c);

/* ---- consumer callbacks of the two protocols; s->user is a struct consume_context ---- */

int lines_process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r);

int multilang_initialize(struct sluice_consumer_shard *s,
                         const struct sluice_consumer_position *checkpoint);
int multilang_process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r);
int multilang_lost(struct sluice_consumer_shard *s);
int multilang_ended(struct sluice_consumer_shard *s);
int multilang_shutdown(struct sluice_consumer_shard *s);

#endif
