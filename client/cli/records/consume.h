/* consume.h: what the files of `sluice consume` and `sluice transform` share. */
#ifndef SLUICE_CLI_CONSUME_H
#define SLUICE_CLI_CONSUME_H

#include <sys/types.h>

#include "client/cli/records/records.h"
#include "client/consumer/consumer.h"

struct consume {
    const char *command;  /* "consume" */
    char *const *program; /* NULL-ended; NULL: records are printed */
    const char *application;
    bool json;
    bool broken; /* by any thread: it cannot go on */
    struct records_out out;
};

/* The record as `get` and `tail` know it: one, in `v`. Returns its place in an aggregate, or RECORDS_PLAIN. */
int64_t consume_stored(const struct sluice_consumer_shard *s,
                       const struct sluice_consumer_record *r, struct batch_record *v,
                       struct sluice_records *one);

/* --from of a new application. False: said on the standard error. */
bool consume_start(struct cli *c, struct sluice_position *start);

/* Gives everything back, and ends with status 1. */
void consume_give_up(struct consume *m);

/* ---- consume_child.c: a program of the user's ---- */

struct child {
    pid_t pid;  /* 0: it does not run */
    int input;  /* its standard input */
    int output; /* its standard output; -1: it has this program's */
};
/* Can the program be started? Asked before the application is made. False: said on the standard error. */
bool child_program_there(const struct consume *m);
/* Starts it with SLUICE_APPLICATION in its environment, and SLUICE_STREAM and SLUICE_SHARD if it is for
 * one shard (s not NULL). False: said on the standard error. */
bool child_start(struct child *c, struct consume *m, const struct sluice_consumer_shard *s,
                 bool answers);
/* Closes its standard input and waits for its end. True: exit status 0. False: said on the standard error. */
bool child_end(struct child *c, const struct consume *m);
/* The same, and says nothing. Its status as waitpid() tells it. */
int child_status(struct child *c);

/* ---- the protocols; s->user is a struct consume ---- */

int lines_process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r);

int multilang_initialize(struct sluice_consumer_shard *s,
                         const struct sluice_consumer_position *checkpoint);
int multilang_process(struct sluice_consumer_shard *s, const struct sluice_consumer_records *r);
int multilang_lost(struct sluice_consumer_shard *s);
int multilang_ended(struct sluice_consumer_shard *s);
int multilang_shutdown(struct sluice_consumer_shard *s);

#endif
