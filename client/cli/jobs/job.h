/* job.h: what the commands about jobs share: deliveries, functions, mappings. */
#ifndef SLUICE_CLI_JOB_H
#define SLUICE_CLI_JOB_H

#include "client/cli/cli.h"

/* ---- job_state.c: what workers tell of a job ---- */

struct cli_job_state {
    char word[24];        /* "running", "stuck", "paused", ... */
    char reason[600];     /* why, if it is not running */
    Sluice__JobState sum; /* of all shards; its texts are not set */
    size_t shards;
};
/* The exit status. */
int cli_job_state(struct cli *c, const Sluice__JobInfo *job, struct cli_job_state *out);
void cli_job_print_state(const struct cli_job_state *s); /* "state       running" */
void cli_job_print_origin(
    const Sluice__JobInfo *job); /* when it was made, and whose rights it has */
/* `sluice NOUN logs`, with its options. */
int cli_job_logs(struct cli *c, Sluice__JobKind kind);
#define CLI_JOB_LOGS_OPTIONS \
    {"limit", "N", "only the last N"}, \
    { \
        "follow", NULL, "go on with new lines" \
    }

/* ---- job.c: looking at jobs, and changing them ---- */

/* 0 and the answer (cli_free), or the exit status. With a name it has one job. */
int cli_job_fetch(struct cli *c, Sluice__JobKind kind, const char *name, const char *after,
                  Sluice__JobListReply **reply);
/* A list: a row for each job, with its state in the last column. */
struct cli_job_list {
    Sluice__JobKind kind;
    const char *titles[6]; /* without STATE; ended by NULL */
    void (*cells)(struct cli_table *t, const Sluice__JobInfo *job);
    json_t *(*json)(const Sluice__JobInfo *job, const struct cli_job_state *s);
};
int cli_job_list(struct cli *c, const struct cli_job_list *l);
/* What all kinds have: name, state, reason, version, created, owner, tags. */
json_t *cli_job_json(const Sluice__JobInfo *job, const struct cli_job_state *s);

/* Sends the change of the job that the command line names. The exit status, with "created delivery logs" said.
 * done NULL: nothing is said. */
int cli_job_change(struct cli *c, Sluice__JobChange *m, Sluice__JobInfo *job, const char *done);
/* One that needs no settings: PAUSE, RESUME, DELETE. */
int cli_job_simply(struct cli *c, Sluice__JobKind kind, Sluice__JobChange__Change what,
                   const char *done);

/* ---- options ---- */

/* "90", "90s", "5m", "2h". *ms stays if the option is absent. False: said on stderr, end with CLI_USAGE. */
bool cli_job_time(struct cli *c, const char *option, uint64_t *ms);
/* --start. *at: to `start` if it is given, else unchanged. */
bool cli_job_start(struct cli *c, Sluice__Position *start, Sluice__Position **at);

/* ---- app.c: how far an application or job is behind ---- */

struct cli_lag {
    uint64_t records, millis;
    bool known;
    size_t workers, shards;
};
int cli_lag_read(struct cli *c, const char *application, struct cli_lag *out);
/* Nothing is known of a job that is still being created. */
int cli_lag_of_job(struct cli *c, const Sluice__JobInfo *job, struct cli_lag *out);
void cli_lag_json(json_t *to, const struct cli_lag *lag); /* records_behind, ms_behind */
void cli_lag_print(
    const struct cli_lag *lag); /* "behind      12 records, 1.5 s"; nothing if it is not known */
const char *cli_duration(uint64_t ms, char out[32]); /* "1.5 s", "3 min", "7 h" */

#endif
