/* job.h: what the commands about jobs share: deliveries, functions, mappings. */
#ifndef SLUICE_CLI_JOB_H
#define SLUICE_CLI_JOB_H

#include "client/cli/cli.h"

/* ---- job_state.c: displays the status that the cluster computes, and a job's log ---- */

enum { CLI_JOB_STATES_MAX = 1000 }; /* in one request */

struct cli_job_state {
    const char *word;         /* "running", "stuck", "paused", "unknown", ... */
    char reason[640];         /* why it is not running, or a warning */
    bool known;               /* the cluster has reported the two fields below */
    Sluice__JobCounts sum;    /* of all shards */
    Sluice__JobStatus status; /* only its numbers and flags are set */
};
/* Requests the status of the one job in `jobs`. If that fails, the state is "unknown". */
void cli_job_state(struct cli *c, const Sluice__JobListReply *jobs, struct cli_job_state *out);
/* Like cli_job_state(), for `n` jobs of one kind; it needs the permission to list them.
 * `map_version` is that of the reply that named the jobs, or 0. The caller frees the result. */
struct cli_job_state *cli_job_states(struct cli *c, Sluice__JobKind kind, char **names, size_t n,
                                     uint64_t map_version);
/* Returns a count as JSON, or null if the counts are unknown. */
json_t *cli_job_count_json(const struct cli_job_state *s, uint64_t count);
/* Adds state, reason, all counts, records_behind and ms_behind to a JSON object. */
void cli_job_state_json(json_t *to, const struct cli_job_state *s);
void cli_job_print_state(const struct cli_job_state *s); /* "state       running" */
/* Prints "behind      12 records, 1.5 s", and the number of expired records if there are any. */
void cli_job_print_lag(const struct cli_job_state *s);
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
/* What all kinds have: name, status, version, created, owner, tags, and the settings. */
json_t *cli_job_json(const Sluice__JobInfo *job, const struct cli_job_state *s);

/* Sends the change of the job that the command line names. The exit status, with "created delivery logs" said.
 * done NULL: nothing is said. */
int cli_job_change(struct cli *c, Sluice__JobChange *m, Sluice__JobInfo *job, const char *done);
/* One that needs no settings: PAUSE, RESUME, DELETE. */
int cli_job_simply(struct cli *c, Sluice__JobKind kind, Sluice__JobChange__Change what,
                   const char *done);

/* ---- options ---- */

/* --start. *at: to `start` if it is given, else unchanged. */
bool cli_job_start(struct cli *c, Sluice__Position *start, Sluice__Position **at);

/* ---- app.c ---- */

const char *cli_duration(uint64_t ms, char out[32]); /* "1.5 s", "3 min", "7 h" */

#endif
